/**
 * Selects the seeds of the cluster simulator that have given features. Most runs omit most
 * features, and drawing a seed's settings takes far less time than running it.
 *
 * @module
 */

import { planOf, type RunOptions, type RunPlan } from "../simulation/simulation.ts";

/** Many short runs find more than a few long ones. */
export const CLUSTER_RUN: RunOptions = { faultsMs: 8_000 };

const FEATURES = {
  replicas: ({ cluster }) => cluster.nodes > 1,
  threads: ({ cluster: { threads = 1 } }) => threads > 1,
  addedShards: ({ cluster: { shards, shardsLater = 0 } }) => shardsLater > shards,
  smallWindows: ({ cluster }) => cluster.limits.inflightBytesMax !== undefined,
  shortLog: ({ cluster: { storage: { segmentBytesMax = Infinity }, limits } }) =>
    Math.max(segmentBytesMax, limits.snapshotBytes ?? Infinity) <= 4 << 10,
  logProbes: ({ cluster }) => cluster.probesLogs === true,
  moves: ({ cluster, workload }) => workload.moves && cluster.shards > 1,
  management: ({ workload }) => workload.managed && workload.managePauseMs < 300,
  readers: ({ workload }) => workload.readers > 0,
  receivers: ({ workload }) => workload.receivers > 0,
  producers: ({ workload }) => workload.producers > 0,
  schedules: ({ workload }) => workload.schedulers > 0,
  releases: ({ workload }) => workload.releaseChance > 0,
  extensions: ({ workload }) => workload.extendChance > 0,
  deduplication: ({ workload }) => workload.asks.unique > 0,
  priorities: ({ workload }) => workload.asks.priority > 0,
  delays: ({ workload }) => workload.asks.delay > 0,
  ttl: ({ workload }) => workload.asks.ttl > 0,
  keyOrder: ({ workload: { asks, queues } }) =>
    asks.key > 0 && queues.some(({ order }) => order === "key"),
  blockedKeys: ({ workload }) => workload.deletesDeadLetters === true,
  queueDelay: ({ workload }) => workload.queues.some(({ delayMs }) => delayMs > 0),
  deliveryLimit: ({ workload }) => workload.queues.some(({ maxDeliveries }) => maxDeliveries > 0),
  history: ({ workload }) => workload.queues.some(({ historyMs }) => historyMs > 0),
  fanOut: ({ workload }) => workload.queues.some(({ feeds }) => feeds.length > 0),
  rateLimit: ({ workload }) =>
    workload.queues.some((queue) => queue.ratePerSecond > 0 && queue.partitions > 1),
  concurrencyLimit: ({ workload }) =>
    workload.queues.some((queue) => queue.maxConcurrency > 0 && queue.partitions > 1),
  jobResults: ({ workload }) => workload.jobs.watchers > 0,
  cancellation: ({ workload }) => workload.jobs.cancelers > 0,
  batches: ({ workload }) => workload.jobs.batchers > 0,
  freezes: ({ workload }) => workload.freezesClients === true,
  topics: ({ workload }) => workload.usesTopics === true,
} satisfies Record<string, (plan: RunPlan) => boolean>;

export type Feature = keyof typeof FEATURES;

/** The search gives up after this many seeds in a row without the features. */
const GAP_MAX = 10_000;

const plans = new Map<number, RunPlan>();

/** Yields the seeds from `first` on that have all the features. */
export function* seedsWith(features: readonly Feature[], first: number): Generator<number> {
  for (let seed = first, last = first; seed - last < GAP_MAX; seed++) {
    if (features.every((feature) => FEATURES[feature](cachedPlanOf(seed)))) yield last = seed;
  }
}

function cachedPlanOf(seed: number): RunPlan {
  if (!plans.has(seed)) plans.set(seed, planOf(seed, CLUSTER_RUN));
  return plans.get(seed)!;
}
