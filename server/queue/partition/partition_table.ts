/**
 * The partitions of a shard, by id.
 *
 * With many partitions, most are **idle**: they have no consumers and no live messages. The
 * snapshot header of such a partition is its entire state, and takes a tenth of the memory. The
 * table keeps only that header, and rebuilds the partition when a command needs it.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import type { PartitionPart } from "../../../format/machine_snapshot.ts";
import type { JobCounts, PartitionFlow } from "../../../format/views/message_view.ts";
import { Partition } from "./partition.ts";
import type { PartitionState } from "./partition_capture.ts";
import { FailureMeter } from "./failure_meter.ts";
import { flowOf, type PartitionStats, statsOf } from "../../../format/views/partition_stats.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import { sharedSettings } from "../../../format/settings.ts";
import { hasFeatureFields } from "./features.ts";
import { LargeMap, LargeSet } from "../structures/large_collections.ts";

/**
 * The failure meters of idle partitions. An idle partition is stored as a snapshot part, which must
 * not contain unreplicated state.
 */
const idleFailures = new WeakMap<PartitionPart, FailureMeter>();

export class PartitionTable {
  /** In the order of their creation in this shard. */
  readonly #partitions = new LargeMap<number, Partition | PartitionPart>();
  /** The partitions that are not idle. The order is not significant. */
  readonly #busy = new LargeSet<Partition>();
  readonly #restore: (part: PartitionPart) => Partition;
  readonly #onBusy: ((partition: Partition) => void) | undefined;

  /** `onBusy` is called whenever a partition starts to take more memory than its idle form. */
  constructor(restore: (part: PartitionPart) => Partition, onBusy?: (one: Partition) => void) {
    this.#restore = restore;
    this.#onBusy = onBusy;
  }

  get size(): number {
    return this.#partitions.size;
  }

  has(id: number): boolean {
    return this.#partitions.has(id);
  }

  /** The partitions that are not idle, including any that the current command has woken. */
  get busy(): ReadonlySet<Partition> {
    return this.#busy;
  }

  /** The highest next offset of any partition. */
  get highestOffset(): number {
    return this.#partitions.values().reduce((high, one) => Math.max(high, one.nextOffset), 0);
  }

  /** Returns a partition, unless it is idle. */
  findBusy(id: number): Partition | undefined {
    const found = this.#partitions.get(id);
    return found instanceof Partition ? found : undefined;
  }

  /** Returns a partition for reading, without waking it. */
  peek(id: number): Partition | undefined {
    const found = this.#partitions.get(id);
    if (found === undefined || found instanceof Partition) return found;
    const partition = this.#restore(found);
    partition.lifecycle.failures = idleFailures.get(found);
    return partition;
  }

  identity(id: number): PartitionIdentity | undefined {
    const found = this.#partitions.get(id);
    return found instanceof Partition ? found.identity : found;
  }

  stats(id: number): PartitionStats | undefined {
    const found = this.#partitions.get(id);
    if (found === undefined) return undefined;
    return found instanceof Partition ? found.stats() : statsOf(found, found);
  }

  delivered(id: number): number {
    return this.#partitions.get(id)?.delivered ?? 0;
  }

  failuresOf(id: number): FailureMeter | undefined {
    const one = this.#partitions.get(id);
    return one instanceof Partition ? one.lifecycle.failures : one && idleFailures.get(one);
  }

  /**
   * The counts that are not part of a partition's stats. `acked` is that of its stats.
   *
   * @param quarantined The partition, if a quarantine has taken it out of this table.
   */
  jobCounts(id: number, acked: number, quarantined?: Partition): JobCounts {
    const busy = quarantined ?? this.findBusy(id);
    // The bug behind a quarantine may have left a negative count, which clients would reject.
    const retrying = Math.max(0, busy?.lifecycle.messages.retrying ?? 0);
    // The failures of retrying jobs may be older than the snapshot that this node has loaded.
    if (retrying > 0) busy!.lifecycle.failures ??= new FailureMeter();
    const failures = busy?.lifecycle.failures ?? this.failuresOf(id);
    return {
      retrying,
      failedAttempts: failures?.count ?? 0,
      ...failures?.isFailing(busy?.lifecycle, acked) && { isFailing: true },
      ...(busy?.identity ?? this.identity(id))?.settings.resultTtlMs && {
        completedRecords: busy?.jobs?.records.countOf("completed") ?? 0,
        canceledRecords: busy?.jobs?.records.countOf("canceled") ?? 0,
      },
    };
  }

  /** The counters of each partition, except those of topics and those that never had a message. */
  *flows(): Generator<readonly [id: number, flow: PartitionFlow]> {
    for (const [id, one] of this.#partitions) {
      if (!(one instanceof Partition) && one.nextOffset === (one.skipped ?? 0)) continue;
      // Their messages are counted where the copies arrive.
      if ((one instanceof Partition ? one.identity : one).isTopic) continue;
      yield [id, flowOf(this.stats(id)!, one.delivered, this.failuresOf(id)?.count)];
    }
  }

  /** All partitions for reading, in the order of their creation in this shard. */
  all(): IteratorObject<Partition, undefined> {
    return this.#partitions.keys().map((id) => this.peek(id)!);
  }

  /** Returns a partition, and keeps it fully in memory until `quiesce`. */
  wake(id: number): Partition | undefined {
    const partition = this.peek(id);
    if (partition !== undefined && !partition.isBusy) this.put(partition);
    return partition;
  }

  /** Adds a partition, or replaces its idle form. */
  put(partition: Partition): void {
    const { id } = partition.identity;
    invariant(this.findBusy(id) === undefined, "A partition is added once");
    this.#partitions.set(id, partition);
    this.#busy.add(partition);
    partition.isBusy = true;
    this.#onBusy?.(partition);
  }

  create(identity: PartitionIdentity): void {
    const zeroCounters = {
      nextOffset: 0,
      freshOffset: 0,
      bytesPublished: 0,
      redelivered: 0,
      delivered: 0,
    };
    this.putIdle({ kind: "partition", ...identity, ...zeroCounters });
    // Wake it to create its history now, so that the history is complete from the partition's
    // creation.
    if (identity.settings.historyMs > 0) this.wake(identity.id);
  }

  /** Adds a partition in its idle form, from a snapshot header. */
  putIdle(part: PartitionPart): void {
    this.#partitions.set(part.id, { ...part, settings: sharedSettings(part.settings) });
    // The reconcilers poll growing and moving partitions, and find only those that are awake.
    if (part.growingFrom !== undefined || part.movingTo !== undefined) this.wake(part.id);
    // The state of a feature may have deadlines.
    else if (hasFeatureFields(part)) this.wake(part.id);
  }

  /** Reduces a partition to its snapshot header, if it is idle. */
  quiesce(partition: Partition): boolean {
    const { idlePart: quietPart } = partition;
    if (quietPart === undefined) return false;
    this.#partitions.set(quietPart.id, quietPart);
    const { failures } = partition.lifecycle;
    if (failures !== undefined) idleFailures.set(quietPart, failures);
    this.#busy.delete(partition);
    partition.isBusy = false;
    return true;
  }

  delete(partition: Partition): void {
    this.#partitions.delete(partition.identity.id);
    this.#busy.delete(partition);
    partition.isBusy = false;
  }

  capture(nowMs: number): (PartitionState | PartitionPart)[] {
    return Array.from(
      this.#partitions.values(),
      (one) => one instanceof Partition ? one.capture(nowMs) : one,
    );
  }

  /** Checks that each partition is stored under its id. */
  checkInvariants(isDeleted: (id: number) => boolean): void {
    let busy = 0;
    for (const [id, one] of this.#partitions) {
      const isBusy = one instanceof Partition;
      if (isBusy) busy++;
      invariant((isBusy ? one.identity.id : one.id) === id, "A partition is indexed by its id");
      invariant(
        !isBusy || (one.isBusy && this.#busy.has(one)),
        "Every busy partition is in the busy set",
      );
      invariant(!isDeleted(id), "A deleted partition is not in the table");
    }
    invariant(busy === this.#busy.size, "The busy set has no stale entries");
  }
}
