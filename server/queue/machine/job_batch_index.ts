/**
 * The active partitions of a shard that have job batch state: their totals, for the limits, and
 * their pending work, for the batch reconciler. It is derived from the partitions after each
 * command.
 *
 * @module
 */

import type { MemberSource } from "../batches/batch_members.ts";
import type { JobBatch } from "../batches/job_batch.ts";
import type { Evictable } from "../batches/job_batches.ts";
import type { MemberPlace } from "../../../format/job_batch.ts";
import type { Partition } from "../partition/partition.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import { BATCHES } from "../features/batches.ts";

/** Table sizes. */
interface Usage {
  /** Batches whose completion jobs are live. */
  live: number;
  /** Batches whose completion jobs have ended. */
  retained: number;
  /** Counts that the partitions keep for the batches of their members. */
  sources: number;
  /** Counts that the batches have received. */
  reports: number;
  /** The places of the members of finished batches. */
  places: number;
  /** The memory of the member lists. */
  listBytes: number;
}

/** Counts to report to a batch, or the verdict of a finished batch to send to its sources. */
export type JobBatchTask =
  & { readonly identity: PartitionIdentity }
  & ({ readonly source: MemberSource } | { readonly batch: JobBatch });

const UNUSED: Usage = { live: 0, retained: 0, sources: 0, reports: 0, places: 0, listBytes: 0 };

export class JobBatchIndex {
  readonly usage: Usage = { ...UNUSED };
  readonly #partitions = new Map<Partition, Usage>();
  /** The partitions that may have tasks. */
  readonly #pending = new Set<Partition>();
  readonly #find: (id: number) => Partition | undefined;

  constructor(find: (id: number) => Partition | undefined) {
    this.#find = find;
  }

  get isEmpty(): boolean {
    return this.#partitions.size === 0;
  }

  /** The partition that uses the most of a table. */
  largest(table: keyof Usage): Partition | undefined {
    let most: Partition | undefined;
    let mostCount = 0;
    for (const [partition, { [table]: count }] of this.#partitions) {
      const isLower = most !== undefined && partition.identity.id < most.identity.id;
      if (count > mostCount || (count === mostCount && isLower)) {
        [most, mostCount] = [partition, count];
      }
    }
    return most;
  }

  /** What each partition keeps of finished batches. */
  *evictable(nowMs: number): Generator<Evictable & { readonly identity: PartitionIdentity }> {
    for (const { identity, jobBatches } of this.#partitions.keys()) {
      yield { identity, ...jobBatches!.evictable(nowMs) };
    }
  }

  /** A partition's batches by offset, ascending. */
  batchesOf(partitionId: number): ReadonlyMap<number, JobBatch> {
    return this.#find(partitionId)?.jobBatches?.batches ?? new Map();
  }

  /** A partition's counts for the batches of its members. */
  sourcesOf(partitionId: number): MemberSource[] {
    return [...this.#find(partitionId)?.jobBatches?.members.sources.values() ?? []];
  }

  /** The partitions that have had members of a batch, if they are known. */
  placesOf(partitionId: number, offset: number): readonly MemberPlace[] | undefined {
    return this.#find(partitionId)?.jobBatches?.places.of(offset);
  }

  /** The offsets of a source's members from `fromOffset` on, if it has a list. */
  membersOf(
    partitionId: number,
    batchId: string,
    source: string,
    fromOffset: number,
  ): Generator<number> | undefined {
    return this.#find(partitionId)?.jobBatches?.members.lists.offsets(batchId, source, fromOffset);
  }

  /** Call after a command has changed a partition that has job batch state. */
  update(partition: Partition): void {
    const state = partition.jobBatches!;
    if (state.isEmpty) {
      this.remove(partition);
      return partition.features.discard(BATCHES);
    }
    const usage = {
      live: state.batches.size - state.retainedCount,
      retained: state.retainedCount,
      sources: state.members.sources.size,
      reports: state.reportCount,
      places: state.places.finishedCount,
      listBytes: state.members.lists.bytes,
    };
    this.#replace(partition, usage);
    this.#partitions.set(partition, usage);
    if (state.members.changed.size + state.unannounced.size > 0) this.#pending.add(partition);
  }

  remove(partition: Partition): void {
    this.#replace(partition, UNUSED);
    this.#partitions.delete(partition);
    this.#pending.delete(partition);
  }

  *tasks(): Generator<JobBatchTask> {
    for (const partition of this.#pending) {
      const { identity } = partition;
      const { members: { changed }, unannounced } = partition.jobBatches!;
      if (changed.size + unannounced.size === 0) this.#pending.delete(partition);
      for (const batch of unannounced) yield { identity, batch };
      for (const source of changed) yield { identity, source };
    }
  }

  /** Whether a task that `tasks()` yielded earlier is still to be done. */
  isPending(task: JobBatchTask): boolean {
    const state = this.#find(task.identity.id)?.jobBatches;
    if (state === undefined) return false;
    return "batch" in task
      ? state.unannounced.has(task.batch)
      : state.members.changed.has(task.source);
  }

  /** Sets whether a source needs a report. This changes no replicated state. */
  setChanged(partitionId: number, source: MemberSource, isChanged: boolean): void {
    const partition = this.#find(partitionId);
    const members = partition?.jobBatches?.members;
    if (members?.sources.get(source.ticket) !== source) return;
    if (!isChanged || source.canceledAtMs !== undefined) return void members.changed.delete(source);
    members.changed.add(source);
    this.#pending.add(partition!);
  }

  /** Marks all sources as needing a report. */
  setAllChanged(): void {
    for (const partition of this.#partitions.keys()) {
      for (const source of partition.jobBatches!.members.sources.values()) {
        this.setChanged(partition.identity.id, source, true);
      }
    }
  }

  #replace(partition: Partition, after: Usage): void {
    const before = this.#partitions.get(partition) ?? UNUSED;
    this.usage.live += after.live - before.live;
    this.usage.retained += after.retained - before.retained;
    this.usage.sources += after.sources - before.sources;
    this.usage.reports += after.reports - before.reports;
    this.usage.places += after.places - before.places;
    this.usage.listBytes += after.listBytes - before.listBytes;
  }
}
