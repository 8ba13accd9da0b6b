/**
 * A cluster overview of queue statistics, nodes and shards, limited to what the user may see.
 * `/v1/watch`, `flowmq top` and the dashboard poll it.
 *
 * Callers with the same client share results. An overview reuses the unchanged objects of the
 * previous one, so finding changes is cheap.
 *
 * @module
 */

import type {
  Client,
  ClusterNode,
  NodeInfo,
  NodeStatus,
  QueueReport,
} from "../../../../client/mod.ts";
import type { LiveReports } from "../../../../client/internal.ts";
import { healthOf } from "../../../../lib/health/cluster_health.ts";
import {
  blockedFinding,
  type Finding,
  findingsOf,
  findingsOfMap,
} from "../../../../lib/health/findings.ts";
import {
  conditionOf,
  consumersOf,
  isFailing,
  isFull,
  LIVE_COUNTS,
} from "../../../../lib/health/queue_health.ts";
import type { LiveClusterStats, LiveNodeStats, LiveQueueStats } from "./shapes.ts";
import { omitUndefined, pickDefined } from "../../../../lib/runtime/omit_undefined.ts";
import { describeRoute, routeTargetOf } from "../../../../format/rules/dead_letter_route.ts";
import { DeadLetterCollectors } from "./dead_letter_collectors.ts";

/** The minimum time for which queue statistics are cached, in milliseconds. */
const CACHE_TTL_MS_MIN = 1_000;

/**
 * Statistics for many queues are slow to collect, so polling slows down until collecting takes at
 * most this fraction of the time.
 */
const POLL_DUTY_CYCLE = 0.1;

/**
 * The polling interval for node status, in milliseconds. An overview is refreshed at least this
 * often, however slow the queue statistics are.
 */
const NODES_INTERVAL_MS = 5_000;

/** Tolerance for timers that fire early. */
const EARLY_MS = 20;

/** The timeout for a node's status, in milliseconds. A slower node is shown without details. */
const STATUS_TIMEOUT_MS = 2_000;

/** The timeout for queue statistics, in milliseconds. */
const QUEUES_TIMEOUT_MS = 5_000;

/**
 * Rates are reported as 0 if the previous statistics are older than this many refresh intervals.
 */
const RATE_INTERVALS_MAX = 10;

export interface Overview extends LiveClusterStats {
  /** The creation time, by the wall clock and by the monotonic `performance.now()`. */
  readonly atMs: number;
  readonly monotonicMs: number;
  /** How long the queue statistics took to collect, and until when they are cached. */
  readonly tookMs: number;
  readonly countedUntilMs: number;
  /** The earliest time of the next overview, by `performance.now()`. */
  readonly untilMs: number;
  /** By queue name. */
  readonly queues: ReadonlyMap<string, LiveQueueStats>;
}

/** Node statuses and cluster membership. */
interface NodeReports {
  readonly statuses: ReadonlyMap<number, NodeStatus>;
  readonly members: ReadonlyMap<number, ClusterNode>;
  /** The blocked tenants of a user who cannot read the statuses. */
  readonly blocked: readonly Finding[];
}

/** Polls the cluster for all callers that share a client. */
export class Overviews {
  readonly #client: Client;
  readonly #now: () => number;
  readonly #reports: LiveReports;
  readonly #collectors: DeadLetterCollectors;
  #newest: Overview | undefined;
  #newestReports: readonly QueueReport[] = [];
  #pending: Promise<Overview> | undefined;
  #nodeReports: NodeReports | undefined;
  #polledAtMs = -Infinity;
  /**
   * The connections and leaders at the last status request. When they change, the statuses are
   * stale.
   */
  #polledTopology = "";
  /** Rounds of status requests, counted so that a slow one does not overwrite a newer one. */
  readonly #rounds = { started: 0, applied: 0 };

  /** @param now A monotonic clock, like `performance.now()`. */
  constructor(client: Client, now: () => number = () => performance.now()) {
    this.#client = client;
    this.#now = now;
    this.#reports = client.liveReports();
    this.#collectors = new DeadLetterCollectors(client);
  }

  /**
   * Returns the newest overview that differs from `before`, which the caller has already seen.
   *
   * @param timeoutMs The timeout for queue statistics.
   */
  async get(before?: Overview, timeoutMs: number = QUEUES_TIMEOUT_MS): Promise<Overview> {
    if (this.#pending !== undefined) return await this.#pending;
    const newest = this.#newest;
    if (newest !== undefined && newest !== before && this.#now() < newest.untilMs) {
      return newest;
    }
    this.#pending = this.#collect(newest, timeoutMs);
    try {
      return this.#newest = await this.#pending;
    } finally {
      this.#pending = undefined;
    }
  }

  /**
   * Reports only the nodes and shards. The connected node answers from its own state, so this works
   * even while shards have no leader.
   */
  async cluster(): Promise<LiveClusterStats> {
    const { nodes, shards } = await this.#client.cluster.metadata({ timeoutMs: STATUS_TIMEOUT_MS });
    const nowMs = this.#now();
    const map = JSON.stringify([nodes.map(({ id, connected }) => [id, connected]), shards]);
    if (nowMs - this.#polledAtMs >= NODES_INTERVAL_MS || map !== this.#polledTopology) {
      this.#polledAtMs = nowMs;
      this.#polledTopology = map;
      // Not awaited, because a node may be unresponsive.
      void this.#pollNodes(nodes);
    }
    const leaderless = shards.filter(({ leader }) => leader === 0).map(({ id }) => id);
    const assessed = assess(nodes, leaderless, this.#nodeReports);
    return {
      nodes: assessed.nodes.map((node) => ({
        ...node,
        leads: shards.filter(({ leader }) => leader === node.id).length,
      })),
      shards: { count: shards.length, leaderless },
      findings: assessed.findings,
    };
  }

  async #collect(before: Overview | undefined, timeoutMs: number): Promise<Overview> {
    const startMs = this.#now();
    if (before !== undefined && startMs < before.countedUntilMs - EARLY_MS) {
      const untilMs = Math.min(before.countedUntilMs, startMs + NODES_INTERVAL_MS);
      return { ...before, ...await this.cluster(), atMs: Date.now(), untilMs };
    }
    // Starts fetching node statuses, so that they arrive while the queue statistics are collected.
    await this.cluster();
    const reports = await this.#reports.next({ timeoutMs });
    const collectors = await this.#collectors.find(reports, startMs);
    const cluster = await this.cluster();
    const monotonicMs = this.#now();
    const tookMs = monotonicMs - startMs;
    // Use the faster of the last two rounds. A single slow one is normal, because the full queue
    // list is occasionally fetched again.
    const ttlMs = Math.max(
      CACHE_TTL_MS_MIN,
      Math.min(tookMs, before?.tookMs ?? 0) / POLL_DUTY_CYCLE,
    );
    const passedMs = monotonicMs - (before?.monotonicMs ?? -Infinity);
    const seconds = passedMs < RATE_INTERVALS_MAX * ttlMs ? passedMs / 1_000 : Infinity;
    const atMs = Date.now();
    const queues = reports.map((report, i) => {
      const known = before?.queues.get(report.name);
      const isUnchanged = known !== undefined && report === this.#newestReports[i] &&
        isSteady(known) && !collectors.has(report.name) && known.condition !== "deadLetters";
      return [
        report.name,
        isUnchanged
          ? known
          : queueStatsOf(report, known, seconds, atMs, collectors.has(report.name)),
      ] as const;
    });
    this.#newestReports = reports;
    const countedUntilMs = startMs + ttlMs;
    return {
      atMs,
      monotonicMs,
      tookMs,
      countedUntilMs,
      untilMs: Math.min(countedUntilMs, startMs + NODES_INTERVAL_MS),
      queues: new Map(queues),
      ...cluster,
    };
  }

  async #pollNodes(nodes: readonly NodeInfo[]): Promise<void> {
    const options = { timeoutMs: STATUS_TIMEOUT_MS };
    const round = ++this.#rounds.started;
    const members = this.#client.cluster.nodes(options).catch(() => []);
    const statuses = await Promise.all(nodes.map(({ id: nodeId }) => {
      return this.#client.cluster.nodeStatus(undefined, { nodeId, ...options }).catch(() =>
        undefined
      );
    }));
    const policies = statuses.some(Boolean)
      ? []
      : await this.#client.policies.list(options).catch(() => []);
    const nodeReports: NodeReports = {
      blocked: policies.flatMap(({ blocked = [] }) => blocked.map(blockedFinding)),
      statuses: new Map(statuses.flatMap((one) => one === undefined ? [] : [[one.nodeId, one]])),
      members: new Map((await members).map((one) => [one.nodeId, one])),
    };
    if (round < this.#rounds.applied) return;
    this.#rounds.applied = round;
    this.#nodeReports = nodeReports;
  }
}

/** Merges the cluster metadata with the statuses that the nodes reported. */
function assess(
  nodes: readonly NodeInfo[],
  leaderless: readonly number[],
  nodeReports: NodeReports | undefined,
): { nodes: Omit<LiveNodeStats, "leads">[]; findings: Finding[] } {
  const known = nodes.map(({ id, address, connected }) => ({ id, address, connected }));
  // There are no statuses before the first poll completes, or if the user lacks permission to read
  // them.
  if (nodeReports === undefined || nodeReports.statuses.size === 0) {
    return {
      nodes: known,
      findings: [...findingsOfMap(nodes, leaderless), ...nodeReports?.blocked ?? []],
    };
  }
  const health = healthOf(nodes.map(({ id, address, connected: isConnected }) => {
    // The last status of a disconnected node is stale.
    const status = isConnected ? nodeReports.statuses.get(id) : undefined;
    return { id, address, status, isReachable: true, refusal: undefined };
  }));
  const detailed = known.map((node, i) => {
    const { state, status } = health.nodes[i]!;
    const member = nodeReports.members.get(node.id);
    return {
      ...node,
      state,
      ...(member && { membership: member.state, isDrained: member.isDrained }),
      ...status &&
        pickDefined(status, ["version", "uptimeMs", "memoryBytes", "diskFreeBytes", "isDiskLow"]),
    };
  });
  // The cluster metadata is newer than the statuses, so it decides which shards have a leader.
  return { nodes: detailed, findings: findingsOf({ ...health, leaderless }, Date.now()) };
}

/** The statistics of a queue. Returns the previous object if nothing changed. */
function queueStatsOf(
  report: QueueReport,
  before: LiveQueueStats | undefined,
  seconds: number,
  nowMs: number,
  collectsDeadLetters: boolean,
): LiveQueueStats {
  const rateOf = (name: "published" | "acked" | "failedAttempts") => {
    // The counters of a recreated queue restart at 0.
    const change = Math.max(0, report[name] - (before?.[name] ?? Infinity));
    return change === 0 ? 0 : Math.round(change / seconds * 10) / 10;
  };
  const { name, settings, oldestAtMs } = report;
  const { deadLetterQueue, forDeadLetters } = settings;
  const deadLetterRoute = describeRoute(settings);
  const deadLetterTarget = routeTargetOf(settings);
  const rates = {
    published: rateOf("published"),
    acked: rateOf("acked"),
    failed: rateOf("failedAttempts"),
  };
  const numbers: LiveQueueStats = {
    name,
    condition: conditionOf(
      collectsDeadLetters ? { ...report, collectsDeadLetters } : report,
      rates,
      nowMs,
    ),
    ...pickDefined(report, LIVE_COUNTS),
    consumers: consumersOf(report),
    ...(oldestAtMs === undefined ? {} : { oldestAt: new Date(oldestAtMs).toISOString() }),
    ...(deadLetterQueue === "" ? {} : { deadLetterQueue }),
    ...omitUndefined({ deadLetterRoute, deadLetterTarget }),
    ...(isFull(report) ? { isFull: true } : {}),
    ...(isFailing(report, rates) ? { isFailing: true } : {}),
    ...(forDeadLetters ? { forDeadLetters } : {}),
    rates,
  };
  return before !== undefined && isSame(numbers, before) ? before : numbers;
}

/**
 * Whether the statistics can change only if the report does. A busy or failing queue can become
 * stalled as time passes.
 */
function isSteady({ rates: { published, acked, failed }, condition }: LiveQueueStats): boolean {
  return published === 0 && acked === 0 && failed === 0 && condition !== "busy" &&
    condition !== "failing";
}

function isSame(one: LiveQueueStats, other: LiveQueueStats): boolean {
  return LIVE_COUNTS.every((name) => one[name] === other[name]) &&
    one.condition === other.condition && one.oldestAt === other.oldestAt &&
    one.deadLetterQueue === other.deadLetterQueue &&
    one.deadLetterRoute === other.deadLetterRoute &&
    one.isFull === other.isFull && one.isFailing === other.isFailing &&
    one.rates.failed === other.rates.failed &&
    one.forDeadLetters === other.forDeadLetters &&
    one.rates.published === other.rates.published && one.rates.acked === other.rates.acked;
}
