/**
 * Limits the memory and disk space that no request can be refused for, by throttling partitions
 * (`docs/internals/design/jobs.md#throttles`).
 *
 * A partition that admission refuses records nothing optional. Further beyond its share, its
 * deliveries are granted in portions, which double while its size does not grow.
 *
 * @module
 */

import type { CommandOf, PartitionView } from "../../queue/mod.ts";
import { Counts } from "../../queue/structures/counts.ts";
import type { Demand } from "../common/demand.ts";
import { Reconciler } from "./reconciler.ts";

type Change = CommandOf<"throttlePartition">;

/** The state of a partition whose deliveries admission refuses. */
interface Pace {
  /** Whether the disk is short, so that the size includes what the partition keeps in the log. */
  readonly countsLog: boolean;
  /** A size above this counts as growth. */
  peakBytes: number;
  /** The delivery counter at the first portion since the memory last grew. */
  levelFrom?: number | undefined;
  pauseMs: number;
  grantedAtMs: number;
}

/** A throttle ends only at these checks, so that it does not flap. */
const RECHECK_MS = 1_000;

/** More partitions take turns, so that their number does not slow the shard. */
const RECHECKS_MAX = 1_000;

/** A new leader checks all partitions, and must keep sending heartbeats meanwhile. */
const CHECKS_PER_TURN = 256;

const PORTION_MIN = 8;

/** The pause after a portion doubles up to this while each one adds memory. */
const PAUSE_MS_MAX = 16_000;

/**
 * A partition may first grow by a sixteenth, up to this, for the leases of consumers that drain it.
 */
const SLACK_BYTES_MAX = 256 << 10;

export class ThrottleReconciler extends Reconciler<Change> {
  protected override readonly failureMessage = "Failed to throttle a partition; retrying";
  protected override readonly tasksMax = 256;
  readonly #paces = new Map<number, Pace>();
  /** The partitions that consist mostly of history. Their share can fall while they are idle. */
  readonly #histories = new Set<number>();
  /** The partitions whose next check may end their throttle. */
  #rechecked = new Set<number>();
  /** The partitions that wait for their turn to be checked. */
  #round: number[] = [];
  #recheckAtMs = 0;
  /** The memory of the records of pending purges. */
  #purgeBytes = 0;
  /** By partition: the pending purges whose records do not fit. */
  readonly #unrecordedPurges = new Counts<number>();

  protected override reset(): void {
    this.#paces.clear();
  }

  /**
   * Throttles a partition ahead of a purge whose records would not fit, because they are added
   * faster than the checks run. Returns a function to call when the purge has ended.
   */
  beforePurge(partitionId: number): (() => void) | undefined {
    const { machine } = this.shard;
    const jobs = machine.activityOf(partitionId)?.jobs;
    if (jobs === undefined) return undefined;
    const { ready, delayed } = machine.stats(partitionId)!;
    const bytes = jobs.purgeBytes(ready + delayed);
    // The queue's other partitions are purged at the same time, possibly in other shards.
    const { partitions, maxResults } = machine.identity(partitionId)!.settings;
    const memoryBytes = Math.max(bytes * partitions, bytes + this.#purgeBytes);
    // More records than the queue keeps would only displace those of the jobs that have run.
    const isKept = ready + delayed <= (maxResults || Infinity);
    if (isKept && !this.shard.admission.preview({ source: "record", partitionId, memoryBytes })) {
      this.#purgeBytes += bytes;
      return () => void (this.#purgeBytes -= bytes);
    }
    this.shard.proposeOwn(changeOf(partitionId, true, this.#allowanceOf(partitionId)));
    this.#unrecordedPurges.add(partitionId, 1);
    return () => this.#unrecordedPurges.add(partitionId, -1);
  }

  /** The demand whose refusal throttles a partition; `undefined` if it records nothing optional. */
  #recordDemand(partitionId: number): Demand | undefined {
    const optionalBytes = this.shard.machine.activityOf(partitionId)?.optionalBytes;
    if (optionalBytes === undefined) return undefined;
    // Optional data stops early, so that it alone never makes publishers wait.
    return { source: "record", partitionId, memoryBytes: optionalBytes / 4 };
  }

  protected override *tasks(): Generator<Change> {
    const { throttles, changedPartitions: changed } = this.shard.machine;
    if (throttles.size + this.#paces.size + this.#histories.size > 0) {
      const nowMs = this.host.clock.monotonic();
      if (nowMs >= this.#recheckAtMs) {
        this.#recheckAtMs = nowMs + RECHECK_MS;
        if (this.#round.length === 0) {
          this.#round = [
            ...new Set([...throttles.keys(), ...this.#paces.keys(), ...this.#histories]),
          ];
        }
        const isLimited = (id: number): boolean =>
          throttles.has(id) || this.#paces.has(id) || !this.#mayRecord(id);
        this.#rechecked = new Set(this.#round.splice(0, RECHECKS_MAX).filter(isLimited));
        for (const id of this.#rechecked) changed.add(id);
      }
      this.checkIn(this.#recheckAtMs - nowMs);
    }
    // Timers and the replay of the log add memory faster than the periodic check measures it.
    if (changed.size > 0) this.host.memory.measureState();
    let checks = 0;
    for (const id of changed) {
      if (this.isBusy(id)) continue;
      if (++checks > CHECKS_PER_TURN) return this.checkIn(0);
      changed.delete(id);
      const mayEnd = this.#rechecked.delete(id);
      const allowance = this.#allowanceOf(id);
      const next = this.#pace(id, allowance);
      const wasThrottled = throttles.has(id);
      // If a throttle ended during a purge, the remaining jobs would keep their records and custom
      // ids.
      const staysThrottled = this.#unrecordedPurges.of(id) > 0 ||
        wasThrottled && (!mayEnd || !!this.shard.machine.activityOf(id)?.jobs?.isPurging);
      const isThrottled = next < Infinity || staysThrottled || !this.#mayRecord(id);
      const historyBytes = this.#shortenedHistory(id);
      if (mayEnd && historyBytes !== undefined) yield { ...changeOf(id, true, next), historyBytes };
      else if (isThrottled !== wasThrottled || next !== allowance) {
        yield changeOf(id, isThrottled, next);
      }
    }
  }

  protected override keyOf({ partitionId }: Change): number {
    return partitionId;
  }

  protected override execute(change: Change): Promise<void> {
    return this.proposeOwn(change);
  }

  #allowanceOf(partitionId: number): number {
    const { machine } = this.shard;
    const deliveredMax = machine.throttles.get(partitionId)?.deliveredMax;
    if (deliveredMax === undefined) return Infinity;
    return Math.max(0, deliveredMax - (machine.activityOf(partitionId)?.delivered ?? 0));
  }

  #mayRecord(partitionId: number): boolean {
    const demand = this.#recordDemand(partitionId);
    if (demand === undefined) this.#histories.delete(partitionId);
    return demand === undefined || !this.shard.admission.preview(demand);
  }

  /** The size to cut a history to, if it is about to make publishers wait. */
  #shortenedHistory(partitionId: number): number | undefined {
    const { memory } = this.shard.machine;
    const isRecording = this.shard.machine.activityOf(partitionId)?.optionalBytes !== undefined;
    const { historyBytes = 0 } = isRecording ? memory.retainedBy(partitionId) : {};
    if (historyBytes === 0 || historyBytes < memory.bytesOf(partitionId) / 2) {
      this.#histories.delete(partitionId);
      return undefined;
    }
    this.#histories.add(partitionId);
    this.checkIn(RECHECK_MS);
    const refusal = this.shard.admission.preview({
      source: "record",
      partitionId,
      memoryBytes: historyBytes / 8,
    });
    // A node that is low on memory also refuses owners within their quotas.
    const isAboveShare = refusal?.resource === "memory" && refusal.owner.kind !== "node";
    return isAboveShare ? Math.floor(historyBytes * 7 / 8) : undefined;
  }

  /** How many deliveries a partition may make from now on, if it has `allowance` left. */
  #pace(partitionId: number, allowance: number): number {
    const { machine } = this.shard;
    const activity = machine.activityOf(partitionId);
    const table = activity?.leaseReserveBytes
      ? () => machine.memory.rows.checkpoints(partitionId)
      : undefined;
    const refusal = activity &&
      this.shard.admission.admit({ source: "delivery", partitionId, table });
    if (activity === undefined || refusal === undefined) {
      this.#paces.delete(partitionId);
      return Infinity;
    }
    const countsLog = refusal.resource === "disk";
    const bytes = machine.memory.bytesOf(partitionId) +
      (countsLog ? logBytesOf(machine.partition(partitionId)!) : 0);
    let pace = this.#paces.get(partitionId);
    if (pace?.countsLog !== countsLog) {
      const slackBytes = allowance === Infinity ? Math.min(SLACK_BYTES_MAX, bytes / 16) : 0;
      const peakBytes = bytes + slackBytes;
      pace = { countsLog, peakBytes, pauseMs: RECHECK_MS / 2, grantedAtMs: -Infinity };
      this.#paces.set(partitionId, pace);
    }
    if (bytes > pace.peakBytes) {
      pace.peakBytes = bytes;
      pace.levelFrom = undefined;
      if (allowance > PORTION_MIN) return 0;
    }
    if (allowance > 0) return allowance;
    const { delivered, leased } = activity;
    const { levelFrom: from } = pace;
    // Only settled deliveries show what they cost. Each that has added nothing earns two more.
    const earned = from === undefined ? 0 : delivered - from - 2 * leased;
    const nowMs = this.host.clock.monotonic();
    if (earned >= PORTION_MIN) {
      pace.pauseMs = RECHECK_MS;
      pace.grantedAtMs = nowMs;
      return earned;
    }
    if (nowMs < pace.grantedAtMs + pace.pauseMs) return 0;
    pace.pauseMs = from === undefined ? Math.min(PAUSE_MS_MAX, 2 * pace.pauseMs) : RECHECK_MS;
    pace.grantedAtMs = nowMs;
    pace.levelFrom ??= delivered;
    return PORTION_MIN;
  }
}

/**
 * An estimate that follows each ack at once. A result may take the space of the message that it
 * frees.
 */
function logBytesOf(partition: PartitionView): number {
  const { ready, leased, delayed, published, bytesPublished } = partition.stats();
  const messageBytes = bytesPublished / Math.max(1, published);
  return partition.storedBytes + Math.floor((ready + leased + delayed) * messageBytes);
}

function changeOf(partitionId: number, isThrottled: boolean, deliveries: number): Change {
  const pace = deliveries < Infinity && { deliveries };
  return { kind: "throttlePartition", partitionId, isThrottled, ...pace };
}
