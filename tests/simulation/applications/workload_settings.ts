/**
 * The seed-dependent settings of a run's applications: their queues and how they misbehave. Most
 * runs omit most features, so that each feature dominates some runs.
 *
 * @module
 */

import type { QueueSettings } from "../../../server/queue/mod.ts";
import type { Random } from "../world/random.ts";

/** A queue that applications use. */
export type QueuePlan =
  & { readonly name: string }
  & Pick<
    QueueSettings,
    | "partitions"
    | "leaseMs"
    | "maxDeliveries"
    | "backoffFirstMs"
    | "backoffMaxMs"
    | "ttlMs"
    | "deadLetterExpired"
    | "starvationLimit"
    | "maxMessages"
    | "maxBytes"
    | "overflow"
    | "order"
    | "keyConcurrency"
    | "keyRatePerSecond"
    | "fairKeys"
    | "historyMs"
    | "delayMs"
    | "ratePerSecond"
    | "maxConcurrency"
    | "deadLetterQueue"
    | "feeds"
    | "feedsOnly"
  >
  & Partial<
    Pick<
      QueueSettings,
      | "resultTtlMs"
      | "maxReady"
      | "maxPriority"
      | "singleActiveConsumer"
      | "deadLetterTopic"
      | "deadLetterForward"
      | "deadLetterRoutingKey"
      | "deadLetterOverflow"
      | "discardDeadLetters"
    >
  >;

/** A dead-letter queue that several queues share. */
export const SHARED_DEAD_QUEUE = "morgue";

/** A queue without consumers, so its batch members end only if they are canceled. */
export const UNCONSUMED_QUEUE = "extra-unconsumed";

/** How the applications of a run behave. */
export interface WorkloadSettings {
  readonly queues: readonly QueuePlan[];
  readonly publishers: number;
  readonly consumers: number;
  readonly readers: number;
  readonly schedulers: number;
  /** Number of named producers, which resume from their last sequence number after a restart. */
  readonly producers: number;
  /** Whether the producers share one name and therefore fence each other. */
  readonly producersShareName: boolean;
  /** Number of applications that redrive dead letters. */
  readonly redrivers: number;
  /** Whether the redrivers also delete dead letters. */
  readonly deletesDeadLetters?: boolean;
  /** Number of applications that use sessionless receives. */
  readonly receivers: number;
  /** Whether consumers also consume dead letters before wind-down. */
  readonly deadLettersAreConsumed: boolean;
  /** Mean pause between two reads of queue counts or of the queue list. */
  readonly readPauseMs: number;
  readonly requestTimeoutMs: number;
  readonly sessionTimeoutMs: number;
  /** Mean pause between two bursts of messages from a publisher. */
  readonly publishPauseMs: number;
  readonly batchMax: number;
  readonly bodyBytesMax: number;
  readonly asks: PublishOptionChances;
  readonly prefetchMax: number;
  /** Probability that a consumer uses batches. */
  readonly batchChance: number;
  /** Mean processing time per message. */
  readonly workMs: number;
  readonly nackChance: number;
  /** Probability that a message is released, which does not count as a failure. */
  readonly releaseChance: number;
  readonly rejectChance: number;
  readonly forgetChance: number;
  /** Probability that an ack also publishes messages. */
  readonly forwardChance: number;
  readonly extendChance: number;
  /** Probability that a consumer sets its own lease duration. */
  readonly ownLeaseChance: number;
  /** Probability that a consumer is closed after a message. */
  readonly closeChance: number;
  /**
   * Whether an application runs management operations, such as editing, pausing and purging queues.
   */
  readonly managed: boolean;
  /** Pause between two management operations. */
  readonly managePauseMs: number;
  /** Whether queues move between shards, and the pause between two moves. */
  readonly moves: boolean;
  readonly movePauseMs: number;
  /** Whether publishers create missing queues. */
  readonly create: boolean;
  /**
   * In a secured cluster, the number of extra publisher-consumer pairs that run as non-admin users
   * with changing permissions.
   */
  readonly guests: number;
  readonly jobs: JobFeatures;
  /** Whether applications publish to topics and change their subscriptions. */
  readonly usesTopics?: boolean;
  /** Whether the run has the features of `queue_options.ts`. */
  readonly usesQueueOptions?: boolean;
  /** Whether an operator takes backups, each of which is restored. */
  readonly takesBackups?: boolean;
  /** Whether consumers and workers are frozen at random times. */
  readonly freezesClients?: boolean;
}

/** How a run uses job records, cancellation and job batches. */
export interface JobFeatures {
  /** Whether it uses any of them. */
  readonly areUsed: boolean;
  /** Number of applications that read and await jobs. With any, most queues keep records. */
  readonly watchers: number;
  readonly cancelers: number;
  readonly batchers: number;
  /** Number of applications that consume with `work()`. */
  readonly workers: number;
  /** Whether the management operations change `resultTtlMs`. */
  readonly changesTtl: boolean;
  /** Mean pause between two requests about jobs. */
  readonly pauseMs: number;
}

/** Probability of each publish option. */
export interface PublishOptionChances {
  readonly key: number;
  readonly unique: number;
  /** Number of distinct deduplication keys. */
  readonly uniques: number;
  readonly priority: number;
  readonly delay: number;
  readonly delayMsMax: number;
  readonly ttl: number;
  readonly ttlMsMax: number;
}

/** Approximate number of bytes published per run. More would find no more bugs. */
const BYTES_MAX = 2 << 20;

/** Approximate maximum number of reads per run. More would find no more bugs. */
const READS_MAX = 300;

/** Draws the workload of a run. */
export function drawWorkload(random: Random, faultsMs: number): WorkloadSettings {
  const leaseMs = Math.round(random.magnitude(500, 30_000));
  const count = random.integer(1, 3);
  const publishers = random.integer(1, 3);
  const messages = random.magnitude(200, random.chance(0.1) ? 5_000 : 1_500);
  const batchMax = Math.round(random.magnitude(1, 200));
  const queues = Array.from({ length: count }, (_, i) => ({
    name: `queue-${i}`,
    partitions: random.pick([1, 1, 2, 3, 4]),
    leaseMs,
    maxDeliveries: random.chance(0.5) ? random.integer(2, 5) : 0,
    backoffFirstMs: random.pick([0, 10, 100, 1_000]),
    backoffMaxMs: 5_000,
    ttlMs: random.chance(0.15) ? Math.round(random.magnitude(200, 20_000)) : 0,
    deadLetterExpired: random.chance(0.5),
    starvationLimit: random.pick([0, 0, 1, 5]),
    maxMessages: random.chance(0.3) ? Math.round(random.magnitude(4, 2_000)) : 0,
    maxBytes: random.chance(0.2) ? Math.round(random.magnitude(100, 500_000)) : 0,
    overflow: random.pick(["reject", "reject", "dropOldest"] as const),
    ...drawKeys(random),
    historyMs: random.pick([0, 0, 2_000, 60_000]),
    resultTtlMs: 0,
    delayMs: random.chance(0.15) ? Math.round(random.magnitude(10, 3_000)) : 0,
    // The rate limit is high enough to drain the final backlog within a minute or two, even from
    // one partition.
    ratePerSecond: random.chance(0.2) ? Math.ceil(messages / 15) : 0,
    maxConcurrency: random.chance(0.15) ? Math.max(8, Math.ceil(messages / 50)) : 0,
    deadLetterQueue: random.chance(0.15) ? SHARED_DEAD_QUEUE : "",
    feeds: drawFanOutTargets(random, i, count),
    feedsOnly: random.chance(0.3),
  }));
  const consumers = random.integer(1, 4);
  const readers = random.pick([0, 1, 2, 3]);
  const requestTimeoutMs = Math.round(random.magnitude(2_000, 30_000));
  const sessionTimeoutMs = Math.round(random.magnitude(1_000, 30_000));
  const bodyBytesMax = Math.round(random.magnitude(20, random.chance(0.1) ? 200_000 : 2_000));
  const settings = {
    queues,
    publishers,
    consumers,
    requestTimeoutMs,
    sessionTimeoutMs,
    publishPauseMs: faultsMs * publishers * (batchMax / 2) /
      Math.min(messages, BYTES_MAX / (bodyBytesMax / 2)),
    batchMax,
    bodyBytesMax,
    asks: drawAsks(random),
    prefetchMax: Math.round(random.magnitude(1, 300)),
    batchChance: random.pick([0, 0.3, 1]),
    workMs: random.magnitude(0.5, 500),
    nackChance: random.pick([0, 0.05, 0.3]),
    releaseChance: random.pick([0, 0, 0.1]),
    rejectChance: random.pick([0, 0, 0.02, 0.2]),
    forgetChance: random.pick([0, 0.02, 0.2]),
    extendChance: random.pick([0, 0.1]),
    ownLeaseChance: random.pick([0, 0, 0.5]),
    forwardChance: random.pick([0, 0.1, 0.5]),
    closeChance: random.pick([0, 0.005, 0.05]),
    create: random.chance(0.2),
    readers,
    readPauseMs: Math.max(random.magnitude(5, 500), faultsMs * readers / READS_MAX),
    managed: random.chance(0.5),
    managePauseMs: random.magnitude(20, 2_000),
    schedulers: random.pick([0, 1, 1, 2]),
    producers: random.pick([0, 0, 1, 2]),
    producersShareName: random.chance(0.5),
    redrivers: random.pick([0, 0, 1]),
    deadLettersAreConsumed: random.chance(0.5),
    guests: random.pick([0, 1, 1, 2]),
    moves: random.chance(0.4),
    movePauseMs: random.magnitude(10, 2_000),
    receivers: random.pick([0, 0, 1, 3]),
  };
  const jobs = drawJobFeatures(random, faultsMs);
  if (!jobs.areUsed) return { ...settings, jobs };
  return {
    ...settings,
    jobs,
    queues: queues.map((queue) =>
      jobs.watchers === 0 ? queue : { ...queue, resultTtlMs: drawResultTtl(random) }
    ),
    redrivers: random.pick([0, 1]),
    // Behind a long backlog, few jobs would run before the faults end.
    publishPauseMs: 4 * settings.publishPauseMs,
    workMs: Math.min(settings.workMs, 50),
    batchChance: Math.min(settings.batchChance, 0.3),
  };
}

/** Makes keyed messages run out of attempts, and leaves their dead letters to a redriver. */
export function withBlockedKeys(settings: WorkloadSettings): WorkloadSettings {
  const ordered = {
    order: "key",
    keyConcurrency: 0,
    maxDeliveries: 2,
    backoffFirstMs: 10,
  } as const;
  return {
    ...settings,
    queues: settings.queues.map((queue) => ({ ...queue, ...ordered })),
    asks: { ...settings.asks, key: 1 },
    nackChance: 0.3,
    redrivers: 1,
    deletesDeadLetters: true,
    deadLettersAreConsumed: false,
  };
}

function drawJobFeatures(random: Random, faultsMs: number): JobFeatures {
  const areUsed = random.chance(0.35);
  const count = (...counts: number[]) => areUsed ? random.pick(counts) : 0;
  return {
    areUsed,
    watchers: count(0, 1, 2),
    cancelers: count(0, 0, 1, 2),
    batchers: count(0, 1),
    workers: count(0, 1),
    changesTtl: count(0, 0, 1) === 1,
    pauseMs: faultsMs / random.magnitude(50, 400),
  };
}

/** Draws a `resultTtlMs`, usually longer than the run. */
export function drawResultTtl(random: Random): number {
  return random.pick([0, 1_000, 5_000, ...Array(5).fill(3_600_000)]);
}

function drawAsks(random: Random): PublishOptionChances {
  return {
    key: random.pick([0, 0.3, 1]),
    unique: random.pick([0, 0, 0.1, 0.5]),
    uniques: Math.round(random.magnitude(2, 200)),
    priority: random.pick([0, 0, 0.1, 1]),
    delay: random.pick([0, 0, 0.1, 0.5]),
    delayMsMax: random.magnitude(50, 10_000),
    ttl: random.pick([0, 0, 0, 0.05, 0.3]),
    ttlMsMax: random.magnitude(100, 20_000),
  };
}

/**
 * Draws fan-out targets: a queue with a higher number, which prevents cycles, and `extra-0`, which
 * is repeatedly created and deleted.
 */
export function drawFanOutTargets(
  random: Random,
  queue: number,
  count: number,
): QueueSettings["feeds"] {
  const feeds = [
    ...(queue + 1 < count ? [{ queue: `queue-${random.integer(queue + 1, count - 1)}` }] : []),
    { queue: "extra-0" },
  ];
  return random.chance(0.7) ? [] : feeds.filter(() => random.chance(0.7))
    .map((feed) => random.chance(0.3) ? { ...feed, key: `key-${random.below(5)}` } : feed);
}

/** Draws a queue's key settings, usually the defaults. */
export function drawKeys(random: Random) {
  return {
    order: random.pick(["fifo", "key"] as const),
    keyConcurrency: random.pick([0, 0, 0, 1, 3]),
    keyRatePerSecond: random.pick([0, 0, 0, 20, 500]),
    fairKeys: random.chance(0.2),
  };
}
