/**
 * The job batch state of one partition: the batches whose completion jobs it has, and its members
 * of any batches. It exists only while there is either.
 *
 * A completion job is **gated**: delayed until the expiry date of its batch. When the batch
 * completes, the job becomes ready. When the batch fails, expires or is canceled, the job is
 * dead-lettered. The record stays until `BATCH_RETENTION_MS` after the job has ended, or until the
 * leader needs its memory.
 *
 * @module
 */

import {
  describeBatchEnd,
  type JobBatchPart,
  type JobBatchSnapshot,
  type SourceReport,
} from "../../../format/job_batch.ts";
import type { Messages } from "../messages/messages.ts";
import { DeadlineHeap } from "../structures/deadline_heap.ts";
import { invariant } from "../structures/invariant.ts";
import { BatchMembers, type MembersOwner, PART_COUNTS_MAX } from "./batch_members.ts";
import { JobBatch } from "./job_batch.ts";
import { MemberCounts, type MemberOutcome } from "./member_counts.ts";
import { MemberPlaces } from "./member_places.ts";
import { LargeMap, LargeSet } from "../structures/large_collections.ts";
import { groupsOf } from "../structures/groups.ts";

export const BATCH_RETENTION_MS: number = 7 * 24 * 60 * 60 * 1_000;

/** The retention of a keyed or canceled batch when memory is short. */
const RETENTION_MS_MIN = 10 * 60 * 1_000;

/** The memory of a batch's record. `PLACE_BYTES` is added for each partition with members. */
const RECORD_BYTES = 1_500;
const PLACE_BYTES = 100;

/** The batches whose completion jobs have ended, and about how much memory they use. */
export interface Evictable {
  readonly records: number;
  readonly bytes: number;
  /** Whether {@linkcode JobBatches.dropFinished} would drop the oldest. */
  readonly canDrop: boolean;
}

interface BatchesOwner extends MembersOwner {
  releaseGated(offset: number): void;
  rejectGated(offset: number, error: string): void;
}

interface Clock {
  readonly nowMs: number;
  readonly calendarAheadMs: number;
}

export class JobBatches {
  readonly members: BatchMembers;
  readonly places = new MemberPlaces();
  /** The finished batches whose sources do not have their verdict yet. */
  readonly unannounced = new LargeSet<JobBatch>();
  readonly #partition: BatchesOwner;
  readonly #messages: Messages;
  readonly #clock: Clock;
  /** By offset, ascending. */
  readonly #batches = new LargeMap<number, JobBatch>();
  readonly #byToken = new LargeMap<string, JobBatch>();
  readonly #byUnique = new LargeMap<string, JobBatch>();
  /** The batches whose completion jobs are live. */
  readonly #live = new LargeMap<number, JobBatch>();
  /** The other batches, by when they are dropped. */
  readonly #retained = new DeadlineHeap();
  #reportCount = 0;
  #gatedCount = 0;

  constructor(partition: BatchesOwner, messages: Messages, clock: Clock) {
    this.members = new BatchMembers(partition, messages);
    this.#partition = partition;
    this.#messages = messages;
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#batches.size === 0 && this.members.sources.size === 0 &&
      this.members.lists.bytes === 0;
  }

  get memoryBytes(): number {
    return this.retainedBytes + this.members.rangeCount * 120;
  }

  /** The memory that remains after its messages have ended. */
  get retainedBytes(): number {
    return this.#batches.size * RECORD_BYTES +
      (this.members.sources.size + this.#reportCount) * 800 +
      this.places.finishedCount * PLACE_BYTES + this.members.lists.bytes;
  }

  /** The batches by offset, ascending. */
  get batches(): ReadonlyMap<number, JobBatch> {
    return this.#batches;
  }

  /** The number of batches whose completion jobs have ended. */
  get retainedCount(): number {
    return this.#retained.size;
  }

  /** The number of batches that have not finished. */
  get gatedCount(): number {
    return this.#gatedCount;
  }

  /** The total number of sources that its batches know. */
  get reportCount(): number {
    return this.#reportCount;
  }

  get firstDeadlineMs(): number {
    return Math.min(
      this.#retained.firstDeadlineMs ?? Infinity,
      this.members.firstDeadlineMs,
      this.members.lists.firstDeadlineMs,
    );
  }

  evictable(nowMs: number): Evictable {
    const records = this.retainedCount;
    const bytes = records * RECORD_BYTES + this.places.finishedCount * PLACE_BYTES;
    return { records, bytes: records > 0 ? bytes : 0, canDrop: this.#canDropOldest(nowMs) };
  }

  withToken(token: string): JobBatch | undefined {
    return this.#byToken.get(token);
  }

  withUnique(unique: string): JobBatch | undefined {
    return this.#byUnique.get(unique);
  }

  /** Whether a message is the completion job of a batch that has not finished. */
  isGated(offset: number): boolean {
    return this.#live.get(offset)?.isFinished === false;
  }

  /** Attaches a batch to a message that is delayed until `expiresAtMs`. */
  open(
    fields: Pick<
      JobBatchSnapshot,
      "offset" | "token" | "unique" | "onFailure" | "rule" | "expiresAtMs"
    >,
  ): JobBatch {
    const counts = new MemberCounts().encode();
    return this.#put(new JobBatch({ ...fields, state: "open", createdAtMs: this.#dateMs, counts }));
  }

  /** Finishes an open batch without running its completion job, and frees its key. */
  replace(batch: JobBatch): void {
    this.#close(batch, "replaced");
    this.#freeKey(batch);
    this.#partition.cancel(batch.offset);
  }

  seal(batch: JobBatch, count: number): void {
    batch.state = "sealed";
    batch.sealedCount = count;
    this.#finishIfDone(batch);
  }

  report(batch: JobBatch, report: SourceReport): void {
    if (!batch.sources.has(report.source)) this.#reportCount++;
    batch.take(report);
    this.#finishIfDone(batch);
  }

  /** Finishes a running batch, and releases or rejects its completion job. */
  finish(batch: JobBatch, state: "completed" | "failed" | "canceled", reason?: string): void {
    this.#close(batch, state);
    batch.reason = reason;
    if (state === "completed" || batch.rules.rule === undefined) {
      this.#partition.releaseGated(batch.offset);
    } else this.#rejectCompletion(batch);
  }

  /** Drops the sources of a finished batch. */
  forgetSources(batch: JobBatch): void {
    this.#reportCount -= batch.sources.size;
    batch.sources.clear();
    this.unannounced.delete(batch);
  }

  /** Call when a delayed message is due. */
  due(offset: number): void {
    if (!this.isGated(offset)) return;
    const batch = this.#live.get(offset)!;
    this.#close(batch, "expired");
    if (batch.rules.rule !== undefined) this.#rejectCompletion(batch);
  }

  /** Call when a message ends. */
  ending(offset: number, outcome: MemberOutcome): void {
    this.members.ended(offset, outcome);
    const batch = this.#live.get(offset);
    if (batch !== undefined) this.#retain(batch);
  }

  /** Call before all waiting messages are removed. */
  purging(outcome: MemberOutcome): void {
    this.members.purging(outcome);
    for (const [offset, batch] of this.#live) {
      if (this.#messages.isWaiting(offset)) this.#retain(batch);
    }
  }

  /** Does up to `countMax` steps of due work, and returns their number. */
  advanceTime(nowMs: number, countMax: number): number {
    let count = this.members.advanceTime(nowMs, countMax);
    for (; count < countMax && (this.#retained.firstDeadlineMs ?? Infinity) <= nowMs; count++) {
      this.dropOldest();
    }
    return count + this.members.lists.dropExpired(nowMs, countMax - count);
  }

  /** Drops the batch whose completion job ended first. There must be one. */
  dropOldest(): void {
    const batch = this.#batches.get(this.#retained.firstId!)!;
    this.forgetSources(batch);
    this.#retained.delete(batch.offset);
    this.#batches.delete(batch.offset);
    this.places.delete(batch.offset);
    this.#byToken.delete(batch.token);
    this.#freeKey(batch);
  }

  /** Drops up to this number of batches whose completion jobs have ended, oldest first. */
  dropFinished(records: number): void {
    const { nowMs } = this.#clock;
    for (let left = records; left > 0 && this.#canDropOldest(nowMs); left--) this.dropOldest();
  }

  capture(): JobBatchPart[] {
    const parts: JobBatchPart[] = [];
    const all = [...this.#batches.values()];
    for (const some of groupsOf(all, PART_COUNTS_MAX)) {
      parts.push({ kind: "jobBatches", batches: some.map((batch) => batch.capture()) });
    }
    const reports = all.flatMap(({ offset, sources }) =>
      Array.from(sources, ([source, { queue, partition, counts }]) => {
        return { offset, source, queue, partition, counts: counts.encode() };
      })
    );
    for (const some of groupsOf(reports, PART_COUNTS_MAX)) {
      parts.push({ kind: "batchReports", reports: some });
    }
    return [
      ...parts,
      ...this.members.capture(),
      ...this.places.capture(),
      ...this.members.lists.capture(),
    ];
  }

  restore(part: JobBatchPart): void {
    if (part.kind === "jobBatches") {
      for (const saved of part.batches) this.#put(new JobBatch(saved));
    } else if (part.kind === "batchReports") {
      for (const { offset, source, queue, partition, counts } of part.reports) {
        const batch = this.#batches.get(offset);
        invariant(batch !== undefined, "A snapshot lists batches before their reports");
        batch.sources.set(source, { queue, partition, counts: MemberCounts.decode(counts) });
        this.#reportCount++;
        if (batch.isFinished) this.unannounced.add(batch);
      }
    } else if (part.kind === "memberPlaces") {
      for (const { offset, places } of part.batches) {
        const batch = this.#batches.get(offset);
        invariant(batch !== undefined, "A snapshot lists batches before their places");
        this.places.restore(offset, places, batch.isFinished);
      }
    } else if (part.kind === "memberLists") this.members.lists.restore(part.lists);
    else this.members.restore(part);
  }

  checkInvariants(): void {
    this.members.checkInvariants();
    this.#retained.checkInvariants();
    invariant(
      this.#gatedCount === [...this.#live.keys()].filter((offset) => this.isGated(offset)).length,
      "The gated completion jobs are counted",
    );
    for (const { offset, isFinished } of this.#batches.values()) {
      invariant(
        this.#live.has(offset) === this.#messages.has(offset),
        "A batch is retained exactly when its completion job has ended",
      );
      invariant(
        isFinished || this.#messages.table.dueMsOf(offset) !== undefined,
        "The completion job of a running batch is delayed",
      );
    }
  }

  get #dateMs(): number {
    return Math.max(0, this.#clock.nowMs + this.#clock.calendarAheadMs);
  }

  /**
   * Whether the oldest finished batch may be dropped early. Without its record, the members of a
   * canceled batch would run, and the retry of a handler would create a keyed batch again. Both
   * kinds therefore stay long enough for late members and retries.
   */
  #canDropOldest(nowMs: number): boolean {
    if (this.#retained.size === 0) return false;
    const oldest = this.#batches.get(this.#retained.firstId!)!;
    const cancels = oldest.verdict === "cancel";
    if (!cancels && oldest.unique === undefined) return true;
    if (cancels && this.unannounced.has(oldest)) return false;
    return nowMs >= oldest.dropAtMs! - BATCH_RETENTION_MS + RETENTION_MS_MIN;
  }

  #put(batch: JobBatch): JobBatch {
    this.#batches.set(batch.offset, batch);
    this.#byToken.set(batch.token, batch);
    if (!batch.isFinished) this.#gatedCount++;
    if (batch.unique !== undefined) this.#byUnique.set(batch.unique, batch);
    if (batch.dropAtMs === undefined) this.#live.set(batch.offset, batch);
    else this.#retained.set(batch.offset, batch.dropAtMs);
    return batch;
  }

  #freeKey(batch: JobBatch): void {
    if (batch.unique !== undefined) this.#byUnique.delete(batch.unique);
    batch.unique = undefined;
  }

  #finishIfDone(batch: JobBatch): void {
    const { result } = batch;
    if (result !== undefined) this.finish(batch, result.state, result.reason);
  }

  #rejectCompletion(batch: JobBatch): void {
    this.#partition.rejectGated(batch.offset, `The batch ${describeBatchEnd(batch)}`);
  }

  #close(batch: JobBatch, state: JobBatch["state"]): void {
    this.#gatedCount--;
    batch.state = state;
    batch.finishedAtMs = this.#dateMs;
    batch.counts.collapse();
    this.places.finish(batch.offset);
    if (batch.sources.size > 0) this.unannounced.add(batch);
  }

  #retain(batch: JobBatch): void {
    if (!batch.isFinished) this.#close(batch, "removed");
    batch.dropAtMs = this.#clock.nowMs + BATCH_RETENTION_MS;
    this.#live.delete(batch.offset);
    this.#retained.set(batch.offset, batch.dropAtMs);
  }
}
