/**
 * What a partition records about its jobs while its queue has a `resultTtlMs`: see
 * `docs/internals/design/jobs.md`.
 *
 * A live job has a **note** only once it has an error or progress, or was redriven. A finished job
 * has a **record** (`job_records.ts`) until the TTL has passed. In a queue with `maxResults`, it is
 * dropped earlier when that many newer jobs have finished, or when the leader evicts it.
 *
 * @module
 */

import {
  FACTS_BYTES,
  INLINE_RESULT_BYTES_MAX,
  JOB_ID_HEADER,
  type JobEnding,
  type JobNote,
  jobOrigin,
  type JobRecord,
  type JobResult,
  placeOfId,
  type RecordRange,
  type RecordsPause,
  type StoredResult,
  storedResultsIn,
} from "../../../format/job_record.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import type { CopiedRecords } from "./copied_records.ts";
import { JobBudget, JobBytes, type JobUse } from "./job_budget.ts";
import type { MessageLabels } from "../../../format/feeds.ts";
import { PART_ITEMS_MAX, type PartOf, type Throttles } from "../../../format/machine_snapshot.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import { invariant } from "../structures/invariant.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import type { Messages } from "../messages/messages.ts";
import { countStep, type SlicedShard, sliceOf } from "../structures/work.ts";
import { type PurgedJob, PurgedJobs } from "./purged_jobs.ts";
import { groupRecords, JobRecords, RECORD_BYTES, type RecordObserver } from "./job_records.ts";
import type { DeathReason } from "../../../format/transfer.ts";
import { CustomIds, type CustomIdsCapture, ENTRIES_MAX, partsOfCustomIds } from "./custom_ids.ts";
import { type FactsPart, LiveFacts } from "./job_facts.ts";
import { LargeMap } from "../structures/large_collections.ts";

/** The offset in `Effects.jobsEnded` that stands for any job of the partition. */
export const ANY_JOB = -1;

/** Records expire at multiples of this time, so that expiry needs at most one tick per second. */
const STEP_MS = 1_000;

/**
 * A record is not evicted this soon, so that a client that waits through a failover can read it.
 */
const EVICTION_DELAY_MS = 5_000;

/** The approximate memory use of a note without its text, and of the link to a redriven job. */
const NOTE_BYTES = 120;
const LINK_BYTES = 120;

/** The memory that a lease reserves for its job's progress. */
export const PROGRESS_BYTES: number = NOTE_BYTES + COMMAND_BOUNDS.progressBytesMax;

const FEW_JOBS = 1_000;

const NO_RESULT = new Uint8Array(0);

const BULK_ENDINGS: ReadonlySet<JobEnding> = new Set([
  "discarded",
  "dropped",
  "removed",
  "forwarded",
  "replaced",
]);

/**
 * Only a delivery leads to these. A throttle paces deliveries, so it need not skip their records.
 */
const DELIVERY_FAILURES: ReadonlySet<JobEnding | undefined> = new Set<JobEnding>([
  "rejected",
  "maxDeliveries",
]);

/** The endings of dead letters. */
export function isFailure(ending: JobEnding): ending is DeathReason {
  return ending === "maxDeliveries" || ending === "rejected" || ending === "expired" ||
    ending === "overflow";
}

/** The shard state that a job table depends on. */
export interface JobShard extends SlicedShard {
  readonly nowMs: number;
  readonly jobBudget: JobBudget;
  readonly throttles: Throttles;
  readonly effects: { readonly jobsEnded: { push(partitionId: number, offset: number): unknown } };
}

interface JobPartition {
  readonly identity: PartitionIdentity;
  isParked(offset: number): boolean;
}

export type JobPart = PartOf<"jobNotes" | "jobRecords" | "purgedJobs" | "customIds">;

/** A captured job table. */
export interface JobsCapture {
  readonly notes: readonly (readonly [offset: number, note: JobNote])[];
  readonly records: Iterable<Uint8Array>;
  /** Set instead of `records` if a move has copied them in advance. */
  readonly copied: RecordRange | undefined;
  readonly storedBytes: number;
  readonly pause: RecordsPause | undefined;
  readonly purges: readonly Iterable<JobPart>[];
  readonly customIds: CustomIdsCapture | undefined;
  readonly facts: Iterable<FactsPart>;
}

export class JobTable implements RecordObserver {
  readonly facts: LiveFacts;
  readonly #partition: JobPartition;
  readonly #shard: JobShard;
  #records = new JobRecords(this);
  readonly #notes = new LargeMap<number, JobNote>();
  /** By origin: the redriven messages of that job that have a note or a record. */
  readonly #links = new LargeMap<number, number[]>();
  /** Absent while there are none, because its index takes memory. */
  #customIds: CustomIds | undefined;
  /** Oldest first. */
  readonly #purges: PurgedJobs[] = [];
  #budget: JobBudget;
  readonly #bytes = new JobBytes();
  #noteBytes = 0;
  /** The number and the memory of the notes with the error of a job that will be retried. */
  readonly retryErrors = { count: 0, bytes: 0 };
  /** See {@linkcode pinnedBytes}. */
  #forwardedBytes = 0;
  #pause: RecordsPause | undefined;

  constructor(partition: JobPartition, shard: JobShard) {
    this.#partition = partition;
    this.#shard = shard;
    this.#budget = shard.jobBudget;
    this.facts = new LiveFacts(shard);
  }

  get isEmpty(): boolean {
    return this.#records.isEmpty && !this.#hasLiveState && !this.isPurging && this.facts.isEmpty;
  }

  /** Whether purged jobs wait for their records. */
  get isPurging(): boolean {
    return this.#purges.length > 0;
  }

  /** Its part of the shard's budget. */
  get bytes(): Readonly<JobBytes> {
    return this.#bytes;
  }

  /**
   * The memory to charge to its queue. At feature level 4 nothing limits acks, so it includes the
   * future records of the live jobs.
   */
  memoryBytes(liveCount: number): number {
    const { ackedBytes, otherBytes, packedIdBytes } = this.#bytes;
    let bytes = ackedBytes + otherBytes + packedIdBytes + this.facts.memoryBytes;
    for (const purge of this.#purges) bytes += purge.memoryBytes;
    if (this.#hasThrottles || !this.#hasShares) return bytes;
    const count = Math.min(liveCount, this.#partition.identity.settings.maxResults || Infinity);
    return bytes + count * (RECORD_BYTES + INLINE_RESULT_BYTES_MAX);
  }

  /** The memory of the records, with their proportion of the custom ids. */
  finishedBytes(liveCount: number): number {
    const { ackedBytes, otherBytes, packedIdBytes } = this.#bytes;
    const fraction = this.recordCount / (this.recordCount + liveCount || 1);
    return ackedBytes + otherBytes - this.#noteBytes + Math.floor(fraction * packedIdBytes);
  }

  /** The most memory that a purge of `count` jobs adds. */
  purgeBytes(count: number): number {
    return count * (RECORD_BYTES + (this.facts.isEnabled ? FACTS_BYTES : 0));
  }

  /** Whether messages with a custom id are accepted. */
  get admitsCustomIds(): boolean {
    if (this.#hasThrottles) return (this.#customIds?.size ?? 0) < ENTRIES_MAX;
    return this.#budget.admitsCustomIds(this.#bytes);
  }

  /** The read-only part of the records, for moves and listings. */
  get records(): Pick<
    JobRecords,
    "range" | "runAfter" | "fractionUpTo" | "countOf" | "select" | "offsets"
  > {
    return this.#records;
  }

  get recordCount(): number {
    return this.#records.size;
  }

  /**
   * The number of records to report. It omits those that `maxResults` is about to drop, so that a
   * limit that is suggested from this count is below the current one.
   */
  get retainedCount(): number {
    const { maxResults, partitions } = this.#partition.identity.settings;
    return Math.min(this.recordCount, Math.floor((maxResults || Infinity) / partitions));
  }

  /** The size of the results that it keeps in the log. */
  get storedBytes(): number {
    return this.#records.storedBytes;
  }

  /**
   * About how much of the log its results keep, with the messages that their acks have published.
   * Those count only since this replica started, so no command may depend on it.
   */
  get pinnedBytes(): number {
    return this.storedBytes === 0 ? 0 : this.storedBytes + this.#forwardedBytes;
  }

  /** Call for an ack that publishes, if one of its results stays in the log. */
  pinEntry(bytes: number): void {
    this.#forwardedBytes += bytes;
  }

  /** The oldest log entry with a result, if any. */
  get firstEntryIndex(): number | undefined {
    return this.storedBytes === 0 ? undefined : this.storedResults(0).next().value?.entryIndex;
  }

  /** The results in the log entries from `fromIndex` on, in log order. */
  storedResults(fromIndex: number): Generator<StoredResult, undefined> {
    return this.#records.storedResults(fromIndex);
  }

  /** When the oldest record expires; `Infinity` if there is none. */
  get firstDeadlineMs(): number {
    const { resultTtlMs, maxResults, partitions } = this.#partition.identity.settings;
    const isExcess = maxResults > 0 && this.#records.size > Math.ceil(maxResults / partitions);
    // An excess record stays for one step, so that clients that wait for its job get the result.
    const ttlMs = isExcess ? Math.min(resultTtlMs, STEP_MS) : resultTtlMs;
    const { firstEndedMs } = this.#records;
    const pause = this.#activePause;
    const fromMs = pause ? Math.min(firstEndedMs + pause.forMs, pause.untilMs) : firstEndedMs;
    return Math.ceil((fromMs + ttlMs) / STEP_MS) * STEP_MS;
  }

  /** Set while there are records from before a restore. */
  get #activePause(): RecordsPause | undefined {
    const pause = this.#pause;
    return pause && this.#records.firstEndedMs < pause.untilMs ? pause : undefined;
  }

  noteOf(offset: number): JobNote | undefined {
    return this.#notes.get(offset);
  }

  recordOf(offset: number): JobRecord | undefined {
    const record = this.#records.get(offset);
    if (record !== undefined || !this.isPurging) return record;
    const job = this.#purges.values().map((purge) => purge.get(offset)).find((one) => one);
    const note = this.#notes.get(offset);
    if (job === undefined || job.wasParked && note === undefined) return undefined;
    const { attempts, endedMs } = job;
    return {
      ...note,
      ...this.facts.get(offset),
      offset,
      attempts,
      endedMs,
      ending: note?.ending ?? "removed",
      result: NO_RESULT,
    };
  }

  /** The newest message in this partition that a redrive created for a job. */
  linkOf(origin: number): number | undefined {
    return this.#links.get(origin)?.reduce((a, b) => Math.max(a, b));
  }

  /** The jobs that have a custom id, oldest first. */
  offsetsOf(customId: string): readonly number[] {
    return this.#customIds?.offsetsOf(customId) ?? [];
  }

  /**
   * Like {@linkcode offsetsOf}, but `undefined` if there are so many that a scan finds a page
   * sooner.
   */
  fewOffsetsOf(customId: string): readonly number[] | undefined {
    const offsets = this.#customIds?.offsetsOf(customId, FEW_JOBS + 1) ?? [];
    return offsets.length > FEW_JOBS ? undefined : offsets;
  }

  customIdOf(offset: number): string | undefined {
    return this.#customIds?.idOf(offset);
  }

  /** Records the custom id of a new job, which must be live or have a record. */
  identify(offset: number, customId: string): void {
    this.#chargeCustomIds((this.#customIds ??= new CustomIds()).add(offset, customId));
  }

  /** Adopts the custom ids of the live jobs. Returns `false` if the table already has ids. */
  adoptIds(ids: CustomIds): boolean {
    if (this.#customIds !== undefined) return false;
    this.#customIds = ids;
    this.#chargeCustomIds(ids.chargedBytes);
    return true;
  }

  /** Changes the note of a live job. Returns `false` if there is no memory for it. */
  annotate(offset: number, change: JobNote, use: JobUse = "failures"): boolean {
    const before = this.#notes.get(offset);
    const note = { ...before, ...change };
    const added = bytesOf(note) - (before === undefined ? 0 : bytesOf(before));
    if (added > 0 && !this.#fits(added, use, change.ending)) return false;
    this.#setNote(offset, note);
    return true;
  }

  /** Records the reason of a failed attempt, if it has one. */
  failed(offset: number, error: string | undefined): void {
    if (error !== undefined && error !== "") this.annotate(offset, { error });
  }

  /**
   * Call when a job stays live after its lease has ended. The lease had reserved the memory for the
   * job's progress, so the progress is dropped unless the table has capacity for it.
   */
  leaseEnded(offset: number): void {
    const note = this.#notes.get(offset);
    if (note?.progress === undefined || !hasFeature(this.#shard.level, "reservedSteps")) return;
    if (this.#fits(0, "failures", undefined)) return;
    this.#dropDetail(offset, note, "progress");
  }

  /** The jobs of {@linkcode retryErrors}, about oldest first. Replicas differ in the order. */
  *withRetryErrors(): Generator<number> {
    for (const [offset, note] of this.#notes) if (hasRetryError(note)) yield offset;
  }

  /** Drops the last error of a job that will be retried. Its next failure records one again. */
  evictError(offset: number): void {
    const note = this.#notes.get(offset);
    if (note !== undefined && hasRetryError(note)) this.#dropDetail(offset, note, "error");
  }

  #dropDetail(offset: number, note: JobNote, detail: "error" | "progress"): void {
    const { [detail]: _, ...rest } = note;
    if (Object.keys(rest).length > 0) this.#setNote(offset, rest);
    else this.#dropNote(offset, note);
  }

  /** Records that a job has failed for good, although its dead letter has not left yet. */
  parked(offset: number, ending: JobEnding): void {
    this.annotate(offset, { ending });
    this.wake(offset);
  }

  /** Replaces the note of a job with its record. Returns `false` if there is no memory for it. */
  end(
    offset: number,
    ending: JobEnding,
    attempts: number,
    result: JobResult = NO_RESULT,
    purged?: PurgedJob,
  ): boolean {
    const note = this.#notes.size === 0 ? undefined : this.#notes.get(offset);
    if (note !== undefined) this.#dropNote(offset, note);
    const { key, batchId, publishedMs, startedMs } = this.facts.get(offset);
    this.facts.delete(offset);
    this.wake(offset);
    // A parked dead letter has been reported as failed, whatever removes it.
    if (ending === "removed") ending = note?.ending ?? ending;
    if (ending !== "acked") {
      const use = BULK_ENDINGS.has(ending) ? "bulk" : "failures";
      const isLost = ending === "removed" && (purged?.wasParked ?? this.#lacksReason(offset));
      // A note takes more memory than its record, so that record always fits.
      if (
        note === undefined && (isLost || !this.#fits(RECORD_BYTES + result.length, use, ending))
      ) {
        this.#dropCustomId(offset);
        return false;
      }
    }
    const keepsDetails = note !== undefined && this.#keepsDetails(note, ending);
    const { error, progress } = keepsDetails ? note : NO_NOTE;
    const origin = note?.origin;
    const endedMs = purged?.endedMs ?? this.#shard.nowMs;
    this.#records.add({
      offset,
      endedMs,
      ending,
      attempts,
      result,
      error,
      progress,
      origin,
      key,
      batchId,
      publishedMs,
      startedMs,
    });
    return true;
  }

  /** Ends the waiting jobs in a purge, as many as there is memory for. Call it before the purge. */
  purge(messages: Messages): void {
    if (hasFeature(this.#shard.level, "slicedPurges") && messages.count > sliceOf(this.#shard)) {
      const purge = new PurgedJobs(messages.captureWaiting(), this.#shard.nowMs);
      if (!purge.isEmpty) this.#purges.push(purge);
      return this.wake(ANY_JOB);
    }
    let isFull = false;
    for (const offset of messages.offsets()) {
      if (isFull && !this.#hasLiveState) break;
      if (!messages.isWaiting(offset)) continue;
      if (isFull && !this.#notes.has(offset)) {
        this.#dropCustomId(offset);
        this.facts.delete(offset);
      } else if (!this.end(offset, "removed", messages.deliveryCountOf(offset))) {
        isFull = !this.#lacksReason(offset);
      }
    }
    this.wake(ANY_JOB);
  }

  /** Writes the records of up to `countMax` purged jobs, and returns their number. */
  recordPurged(countMax: number): number {
    // None of them would get a record.
    if (this.isPurging && this.#isThrottled && !this.#hasLiveState) this.#purges.length = 0;
    let count = 0;
    while (count < countMax && this.isPurging) {
      const purge = this.#purges[0]!;
      for (const job of purge.take(countMax - count)) {
        this.end(job.offset, "removed", job.attempts, NO_RESULT, job);
        count++;
      }
      if (purge.isEmpty) this.#purges.shift();
    }
    return count;
  }

  /**
   * Links redriven messages to the jobs that their headers name. A job of this partition is linked
   * only if it has failed, as far as the records show.
   */
  link(
    firstOffset: number,
    count: number,
    labels: Pick<MessageLabels, "headersOf">,
    hasEnded: (offset: number) => boolean,
  ): void {
    const { queueName, number } = this.#partition.identity;
    for (let position = 0; position < count; position++) {
      const place = placeOfId(queueName, labels.headersOf(position)[JOB_ID_HEADER]);
      // A full queue may have dropped the message already.
      if (place === undefined || hasEnded(firstOffset + position)) continue;
      const { partition, offset } = place;
      const origin = jobOrigin(partition, offset);
      const last = this.linkOf(origin) ?? (partition === number ? offset : undefined);
      const ending = last === undefined ? undefined : this.recordOf(last)?.ending;
      const isFree = last === undefined ||
        hasEnded(last) && (ending === undefined || isFailure(ending));
      if (isFree) this.annotate(firstOffset + position, { origin }, "links");
    }
  }

  /** Wakes the clients that wait for a job. */
  wake(offset: number): void {
    this.#shard.effects.jobsEnded.push(this.#partition.identity.id, offset);
  }

  /** Drops up to `countMax` expired records, and returns their number. The rest stay readable. */
  dropExpired(countMax: number): number {
    let count = 0;
    for (; count < countMax && this.firstDeadlineMs <= this.#shard.nowMs; count++) {
      this.#dropOldest();
    }
    return count;
  }

  /** Whether {@linkcode evict} would drop the oldest record at this time. */
  canEvict(nowMs: number): boolean {
    return this.#partition.identity.settings.maxResults > 0 &&
      this.#records.firstEndedMs + EVICTION_DELAY_MS <= nowMs;
  }

  /**
   * Drops up to `countMax` of the oldest records before they expire. Returns the time before which
   * the table has no records of finished jobs.
   */
  evict(countMax: number): number {
    const { nowMs } = this.#shard;
    for (let left = countMax; left > 0 && this.canEvict(nowMs); left--) this.#dropOldest();
    return Math.min(this.#records.firstEndedMs, nowMs - EVICTION_DELAY_MS);
  }

  #dropOldest(): void {
    countStep();
    this.#forwardedBytes -= this.#forwardedBytes / this.#records.size;
    this.#records.shift();
  }

  /** Leaves the shard's budget and wakes all waiters, as when its partition is deleted or moves. */
  close(): void {
    this.wake(ANY_JOB);
    this.#budget.release(this.#bytes);
    this.#budget = new JobBudget(this.#budget.bytesMax);
  }

  counted(
    offset: number,
    origin: number,
    isAcked: boolean,
    bytes: number,
    detailBytes: number,
  ): void {
    this.#charge(isAcked, bytes);
    if (isAcked) {
      this.#bytes.detailBytes += detailBytes;
      this.#budget.detailBytes += detailBytes;
    }
    if (bytes < 0) this.#dropCustomId(offset);
    if (origin >= 0) this.#countLink(offset, origin, Math.sign(bytes));
  }

  /** Adopts the records that a move has copied in advance. The table must be empty. */
  adopt({ records, bytes, origins }: CopiedRecords, shiftMs: number): void {
    invariant(this.#records.isEmpty, "A job table adopts all of its records");
    records.handOver(this, shiftMs);
    this.#records = records;
    this.#charge(true, bytes.ackedBytes);
    this.#charge(false, bytes.otherBytes);
    this.#bytes.detailBytes += bytes.detailBytes;
    this.#budget.detailBytes += bytes.detailBytes;
    for (const [offset, origin] of origins) this.#countLink(offset, origin, 1);
  }

  capture(omitsRecords: boolean): JobsCapture {
    const customIds = this.#customIds?.capture();
    return {
      notes: [...this.#notes],
      records: omitsRecords ? [] : this.#records.capture(),
      copied: omitsRecords ? this.#records.range : undefined,
      storedBytes: this.storedBytes,
      pause: this.#activePause,
      purges: this.#purges.map((purge) => purge.capture()),
      customIds,
      facts: this.facts.capture(),
    };
  }

  restore(part: JobPart): void {
    if (part.kind === "customIds") {
      return part.id.forEach((id, at) => this.identify(part.offset[at]!, id));
    }
    if (part.kind === "purgedJobs") {
      if (part.purge !== undefined) this.#purges.push(PurgedJobs.restore(part.purge));
      return this.#purges.at(-1)?.restore(part);
    }
    if (part.kind === "jobRecords") {
      this.#pause = part.pause;
      return this.#records.restore(part.records);
    }
    for (const { offset, ...note } of part.notes) this.#setNote(offset, note);
  }

  checkInvariants(messages: Messages): void {
    this.#records.checkInvariants((offset) => messages.hasEnded(offset));
    for (const purge of this.#purges) purge.checkInvariants((offset) => messages.hasEnded(offset));
    const awaitsRecord = (offset: number): boolean =>
      messages.has(offset) || this.#purges.some((purge) => purge.get(offset) !== undefined);
    this.facts.checkInvariants(awaitsRecord, (offset) => messages.leaseOf(offset) !== NO_SLOT);
    for (const offset of this.#notes.keys()) {
      invariant(awaitsRecord(offset), "Only jobs without a record have a note");
    }
    for (const offset of this.#customIds?.offsets() ?? []) {
      invariant(
        awaitsRecord(offset) || this.#records.has(offset),
        "Only live and recorded jobs have a custom id",
      );
    }
    invariant(
      !this.isEmpty || this.memoryBytes(0) === 0 && this.#links.size === 0,
      "An empty job table uses no memory",
    );
  }

  /** Whether the end of a job may have anything to drop. */
  get #hasLiveState(): boolean {
    return this.#notes.size > 0 || this.#customIds !== undefined || this.facts.hasLabels;
  }

  get #hasShares(): boolean {
    return hasFeature(this.#shard.level, "storedResults");
  }

  get #hasThrottles(): boolean {
    return hasFeature(this.#shard.level, "throttles");
  }

  get #isThrottled(): boolean {
    return this.#shard.throttles.has(this.#partition.identity.id);
  }

  /** Whether a job has failed without a note, so that no true record of its removal is possible. */
  #lacksReason(offset: number): boolean {
    return this.#hasThrottles && this.#partition.isParked(offset) && !this.#notes.has(offset);
  }

  #fits(bytes: number, use: JobUse, ending: JobEnding | undefined): boolean {
    if (use === "progress" && hasFeature(this.#shard.level, "reservedSteps")) return true;
    if (this.#hasThrottles) {
      if (this.#notes.size >= ENTRIES_MAX) return false;
      // Without its link, a redriven job would still be reported as failed.
      if (use === "links") return this.#links.size < ENTRIES_MAX;
      return !this.#isThrottled || DELIVERY_FAILURES.has(ending);
    }
    const budget = this.#budget;
    return this.#hasShares ? budget.fitsShare(this.#bytes, bytes, use) : budget.fits(bytes, use);
  }

  #keepsDetails(note: JobNote, ending: JobEnding): boolean {
    if (this.#hasThrottles) return !this.#isThrottled || isFailure(ending);
    if (ending !== "acked") return true;
    return !this.#hasShares || this.#budget.fitsDetails(this.#bytes, bytesOf(note) - NOTE_BYTES);
  }

  #setNote(offset: number, note: JobNote): void {
    const before = this.#notes.get(offset);
    if (before !== undefined) this.#countNote(offset, before, -1);
    this.#notes.set(offset, note);
    this.#countNote(offset, note, 1);
  }

  #dropNote(offset: number, note: JobNote): void {
    this.#notes.delete(offset);
    this.#countNote(offset, note, -1);
  }

  #countNote(offset: number, note: JobNote, sign: number): void {
    const bytes = sign * bytesOf(note);
    this.#noteBytes += bytes;
    if (hasRetryError(note)) {
      this.retryErrors.count += sign;
      this.retryErrors.bytes += bytes;
    }
    this.#charge(false, bytes);
    if (note.origin !== undefined) this.#countLink(offset, note.origin, sign);
  }

  #countLink(offset: number, origin: number, sign: number): void {
    this.#charge(false, sign * LINK_BYTES);
    const others = this.#links.get(origin)?.filter((other) => other !== offset) ?? [];
    if (sign > 0) this.#links.set(origin, others.concat(offset));
    else if (others.length > 0) this.#links.set(origin, others);
    else this.#links.delete(origin);
  }

  #dropCustomId(offset: number): void {
    if (this.#customIds !== undefined) this.#chargeCustomIds(-this.#customIds.delete(offset));
  }

  #chargeCustomIds(bytes: number): void {
    if (this.#customIds?.size === 0) this.#customIds = undefined;
    const packedBytes = (this.#customIds?.memoryBytes ?? 0) - this.#bytes.packedIdBytes;
    for (const total of [this.#bytes, this.#budget]) {
      total.customIdBytes += bytes;
      total.packedIdBytes += packedBytes;
    }
  }

  #charge(isAcked: boolean, bytes: number): void {
    const budget = this.#budget;
    if (isAcked) {
      this.#bytes.ackedBytes += bytes;
      budget.ackedBytes += bytes;
    } else {
      this.#bytes.otherBytes += bytes;
      budget.otherBytes += bytes;
    }
  }
}

const NO_NOTE: JobNote = {};

function hasRetryError({ error, ending }: JobNote): boolean {
  return error !== undefined && ending === undefined;
}

/** Counts three bytes per character outside ASCII, which covers both the string and its UTF-8. */
function bytesOf({ error = "", progress = "" }: JobNote): number {
  const textBytes = (text: string) => /^[\0-\x7f]*$/.test(text) ? text.length : 3 * text.length;
  return NOTE_BYTES + textBytes(error) + textBytes(progress);
}

/** Generates the snapshot parts for a captured table. */
export function* partsOfJobs(
  { notes, records, copied, storedBytes, pause, purges, customIds, facts }: JobsCapture,
): Generator<JobPart | FactsPart> {
  const sorted = notes.toSorted(([a], [b]) => a - b);
  for (let at = 0; at < sorted.length; at += PART_ITEMS_MAX) {
    yield {
      kind: "jobNotes",
      notes: sorted.slice(at, at + PART_ITEMS_MAX).map(([offset, note]) => ({
        offset,
        ...(note.error === undefined ? {} : { error: note.error }),
        ...(note.progress === undefined ? {} : { progress: note.progress }),
        ...(note.origin === undefined ? {} : { origin: note.origin }),
        ...(note.ending === undefined ? {} : { ending: note.ending }),
      })),
    };
  }
  if (copied) {
    yield { kind: "jobRecords", records: new Uint8Array(), ...pause && { pause }, copied };
  }
  for (const group of groupRecords(records)) {
    yield {
      kind: "jobRecords",
      records: group,
      ...pause && { pause },
      ...storedBytes > 0 && { storedBytes },
    };
    if (storedBytes > 0) { for (const { length } of storedResultsIn(group)) storedBytes -= length; }
  }
  for (const parts of purges) yield* parts;
  if (customIds !== undefined) yield* partsOfCustomIds(customIds);
  yield* facts;
}
