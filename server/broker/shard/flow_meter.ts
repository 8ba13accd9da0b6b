/**
 * Measures message rates in the partitions of a shard that this node leads.
 *
 * Every few seconds the meter samples the state machine's partition counts. A rate is computed
 * against the second-newest sample, so it averages over one to two intervals. Each change also goes
 * into the one-hour trend.
 *
 * @module
 */

import { type PartitionFlow, type ShardMachine, Tally } from "../../queue/mod.ts";
import type { JobCounts } from "../../../format/views/message_view.ts";
import type { FlowRates, PartitionStats } from "../../../lib/wire/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { WallClock } from "../cluster/cluster_clock.ts";
import { PartitionCounters } from "./partition_counters.ts";
import { Trend } from "./trend.ts";

/** The sampling interval. It divides a minute evenly, so that each minute starts with a sample. */
const INTERVAL_MS = 5_000;

/**
 * The shortest period that a rate is averaged over. A shorter one would inflate the rate, because
 * clients send a burst of buffered requests to a new leader.
 */
const WINDOW_MS_MIN = 1_000;

/** `changesAfter()` reuses a sample younger than this, so it may miss the most recent changes. */
const SAMPLE_TTL_MS = 900;

/** Changes are tracked for this long after the last query. */
const WATCHED_MS = 60_000;

/** A sample of the counts of all partitions. */
interface Sample {
  readonly atMs: number;
  /** The index of the last log entry that the counts reflect. */
  readonly index: number;
  readonly flows: Map<number, PartitionFlow>;
}

/** The partitions that have changed since a log entry. */
export interface FlowChanges {
  /**
   * The index of the last log entry that the result reflects. Pass it to the next `changesAfter()`
   * call.
   */
  readonly index: number;
  includes(partitionId: number): boolean;
}

const ZERO_FLOW: PartitionFlow = {
  published: 0,
  delivered: 0,
  acked: 0,
  dead: 0,
  ready: 0,
  leased: 0,
  delayed: 0,
  consumers: 0,
  failedAttempts: 0,
};

const NO_FLOWS: ReadonlyMap<number, PartitionFlow> = new Map();

/** Measures rates while the node leads. */
export class FlowMeter {
  /** Message totals over all terms in which this node led. */
  readonly tally = new Tally();
  /** The same totals by partition. */
  readonly partitions = new PartitionCounters();
  /** Per-minute history of the last hour. */
  readonly trend = new Trend();
  readonly #clock: Clock;
  readonly #clusterClock: WallClock;
  /** The last two interval samples, oldest first. */
  #samples: readonly Sample[] = [];
  /** The interval in which the last sample was taken, counted from the epoch. */
  #interval = 0;
  #newest: Sample | undefined;
  /**
   * By partition: the log index of the last sample that showed a change. Tracked only while
   * queried.
   */
  #changes: Map<number, number> | undefined;
  /** The log index since which changes are tracked. */
  #changesSince = 0;
  #watchedAtMs = 0;
  /**
   * By partition with ready messages: when it last made progress (see `#recordProgress`), on the
   * cluster clock.
   */
  readonly #progressAtMs = new Map<number, number>();
  /** By partition: the counts at the start of this node's term, if any attempt had failed. */
  #flowsBefore = new Map<number, PartitionFlow>();

  constructor(clock: Clock, clusterClock: WallClock = clock) {
    this.#clock = clock;
    this.#clusterClock = clusterClock;
  }

  /** The counts of each partition, at most a few seconds old. */
  get flows(): ReadonlyMap<number, PartitionFlow> {
    return this.#newest?.flows ?? NO_FLOWS;
  }

  /**
   * Restarts from the current counts. Call once this node leads and has applied all earlier
   * entries, so that a log replay after a restart is not counted as traffic.
   */
  begin(machine: ShardMachine): void {
    const nowMs = this.#clusterClock.now();
    this.#interval = intervalAt(nowMs);
    this.#newest = undefined;
    this.#changes = undefined;
    this.#progressAtMs.clear();
    this.#samples = [this.#sample(machine)];
    this.#flowsBefore = new Map(this.flows.entries().filter(([, one]) => one.failedAttempts > 0));
    this.trend.clear(nowMs);
    machine.setTally(this.tally);
    this.partitions.begin(machine);
  }

  /** Clears the rates when this node loses leadership. */
  end(machine: ShardMachine): void {
    this.#samples = [];
    this.#newest = undefined;
    this.#changes = undefined;
    this.#progressAtMs.clear();
    this.trend.clear(0);
    machine.setTally();
    this.partitions.end();
  }

  /** Takes a sample if one is due. Call frequently. */
  check(machine: ShardMachine): void {
    const last = this.#samples.at(-1);
    if (last === undefined) return;
    const nowMs = this.#clusterClock.now();
    if (intervalAt(nowMs) === this.#interval) return;
    this.#interval = intervalAt(nowMs);
    const sample = this.#sample(machine);
    this.#samples = [last, sample];
    this.trend.pass(nowMs);
    if (sample.atMs - this.#watchedAtMs > WATCHED_MS) this.#changes = undefined;
  }

  /**
   * Advances the time of the last sample to now, without rereading the counts. Call while the shard
   * is quiesced, when they cannot change.
   */
  skipIdleTime(): void {
    const last = this.#samples.at(-1);
    if (last === undefined) return;
    const nowMs = this.#clusterClock.now();
    this.#interval = intervalAt(nowMs);
    this.#samples = [{ ...last, atMs: this.#clock.monotonic() }];
    this.trend.pass(nowMs);
  }

  /** Excludes the past traffic of a partition that has moved here from another shard. */
  arrived(machine: ShardMachine, partitionId: number): void {
    const now = machine.partition(partitionId)?.flow();
    if (now === undefined) return;
    for (const { flows } of this.#samples) flows.set(partitionId, now);
    this.#newest?.flows.set(partitionId, now);
    this.#changes?.set(partitionId, machine.appliedIndex);
    this.#recordProgress(partitionId, ZERO_FLOW, now);
    this.#flowsBefore.delete(partitionId);
    this.trend.arrived(partitionId);
    this.partitions.arrived(partitionId);
  }

  /**
   * When a partition with ready messages last made progress, accurate to one interval. Until a new
   * leader observes progress, this is the time at which it began to lead.
   */
  progressAtMs(partitionId: number): number | undefined {
    return this.#progressAtMs.get(partitionId);
  }

  /**
   * The job counts of a partition, with only the failed attempts of this term. Nodes differ in
   * their totals, and a jump to a higher one at a failover would look like a burst of failures.
   */
  jobCounts(machine: ShardMachine, stats: PartitionStats): JobCounts {
    const counts = machine.jobCounts(stats);
    const before = this.#flowsBefore.get(stats.partitionId)?.failedAttempts ?? 0;
    return { ...counts, failedAttempts: Math.max(0, counts.failedAttempts - before) };
  }

  /** The average rates of a partition since the oldest sample. */
  rates(machine: ShardMachine, partitionId: number): FlowRates {
    const [since] = this.#samples;
    const now = machine.partition(partitionId)?.flow();
    if (since === undefined || now === undefined) {
      return { published: 0, delivered: 0, acked: 0, failed: 0, windowMs: 0 };
    }
    const windowMs = Math.max(WINDOW_MS_MIN, this.#clock.monotonic() - since.atMs);
    // A partition created after the sample started at zero.
    const then = since.flows.get(partitionId) ?? ZERO_FLOW;
    // The counters of a quarantined partition may be damaged.
    const rate = (count: keyof PartitionFlow) =>
      Math.max(0, now[count] - then[count]) * 1_000 / windowMs;
    return {
      published: rate("published"),
      delivered: rate("delivered"),
      acked: rate("acked"),
      failed: rate("failedAttempts"),
      windowMs,
    };
  }

  /**
   * Returns the partitions that changed after a log entry, for callers that poll. If the entry is
   * too old or predates this leader, all partitions count as changed.
   */
  changesAfter(machine: ShardMachine, index: number): FlowChanges {
    const nowMs = this.#clock.monotonic();
    this.#watchedAtMs = nowMs;
    let newest = this.#newest;
    if (newest === undefined) return { index: 0, includes: () => true };
    if (newest.index < machine.appliedIndex && nowMs - newest.atMs >= SAMPLE_TTL_MS) {
      newest = this.#sample(machine);
    }
    if (this.#changes === undefined) {
      this.#changes = new Map();
      this.#changesSince = newest.index;
    }
    const changes = this.#changes;
    const isKnown = index >= this.#changesSince;
    return { index: newest.index, includes: (id) => !isKnown || (changes.get(id) ?? 0) > index };
  }

  #sample(machine: ShardMachine): Sample {
    const before = this.#newest?.flows;
    const index = machine.appliedIndex;
    const flows = new Map<number, PartitionFlow>();
    let left = before?.size ?? 0;
    for (const [id, flow] of machine.flows()) {
      const known = before?.get(id);
      if (known !== undefined) left--;
      const isChanged = known === undefined || !isSame(known, flow);
      flows.set(id, isChanged ? flow : known);
      if (isChanged) this.#recordProgress(id, known ?? ZERO_FLOW, flow);
      if (!isChanged || before === undefined) continue;
      this.trend.changed(id, known ?? ZERO_FLOW, flow);
      this.#changes?.set(id, index);
    }
    if (left > 0 && this.#changes !== undefined) {
      // These partitions were deleted, or lost their last consumer without ever having a message.
      for (const id of before!.keys()) if (!flows.has(id)) this.#changes.set(id, index);
    }
    for (const id of left > 0 ? this.#progressAtMs.keys() : []) {
      if (!flows.has(id)) this.#progressAtMs.delete(id);
    }
    return this.#newest = { atMs: this.#clock.monotonic(), index, flows };
  }

  /**
   * Progress is an ack, a dead letter, or the start of a backlog or of work on it. Redeliveries are
   * not progress.
   */
  #recordProgress(partitionId: number, before: PartitionFlow, now: PartitionFlow): void {
    const hasProgressed = now.acked !== before.acked || now.dead !== before.dead ||
      before.ready === 0 || before.leased === 0 && now.leased > 0;
    if (now.ready === 0) this.#progressAtMs.delete(partitionId);
    else if (hasProgressed) {
      this.#progressAtMs.set(partitionId, Math.floor(this.#clusterClock.now()));
    }
  }
}

function intervalAt(ms: number): number {
  return Math.floor(ms / INTERVAL_MS);
}

function isSame(a: PartitionFlow, b: PartitionFlow): boolean {
  return a.published === b.published && a.delivered === b.delivered && a.acked === b.acked &&
    a.dead === b.dead && a.ready === b.ready && a.leased === b.leased &&
    a.delayed === b.delayed && a.consumers === b.consumers && a.failedAttempts === b.failedAttempts;
}
