/**
 * The idempotence state of one session and partition: the next sequence number, and the responses
 * to the last batches, so that a retry gets the original response.
 *
 * A batch that is rejected permanently consumes its sequence numbers like any other, and the
 * rejection is recorded. Later batches are already in flight, and must neither wait for it nor take
 * its place.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import type { ProducerWindowSnapshot } from "../../../format/machine_snapshot.ts";
import { packDuplicates, RUN_FIELDS, unpackDuplicates } from "./duplicate_runs.ts";
import type { Duplicate, RejectionReason } from "../../../format/replies.ts";

/** V8 allocates typed arrays of up to 64 bytes on its heap, which is much cheaper. */
const CAPACITY_MIN = 3;
/** The fields stored per batch: base sequence, outcome, entry index, term, publish time. */
const FIELDS = 5;
const INDEX_FIELD = 2;
const TIME_FIELD = 4;
/**
 * The maximum number of runs of deduplicated messages (`duplicate_runs.ts`) per window. Above it,
 * the oldest batches are evicted.
 */
const RUNS_MAX = 131_072;

/**
 * The rejections that a window records. The outcome of a batch is its first offset or, if it was
 * rejected, -1 minus the index of the reason in this list. These numbers are in snapshots: append
 * only. `invalidArgument` marks a batch that `flowmq log skip` removed.
 */
const RECORDED_REJECTIONS = [
  "partitionNotFound",
  "invalidArgument",
] as const satisfies readonly RejectionReason[];

/** A permanent rejection of a batch. */
export type RecordedRejection = (typeof RECORDED_REJECTIONS)[number];

/** The original response to a batch. */
export type RecordedResponse =
  | {
    readonly kind: "published";
    readonly firstOffset: number;
    readonly index: number;
    readonly term: number;
    readonly publishedAtMs: number;
    readonly repeats?: readonly Duplicate[];
  }
  | { readonly kind: "refused"; readonly reason: RecordedRejection };

/** How a batch relates to the window. */
export type BatchVerdict =
  /** The expected batch: apply it, then record it. */
  | { readonly kind: "next" }
  /** A retry. */
  | { readonly kind: "repeat"; readonly answer: RecordedResponse }
  /** An earlier batch is missing. */
  | { readonly kind: "gap" }
  /** Older than the window, so its outcome is unknown. */
  | { readonly kind: "tooOld" }
  /** Its sequence numbers overlap earlier batches without matching one. */
  | { readonly kind: "mismatch" };

/** The batches that were stored after a point of the shard's log, up to its last entry. */
export interface RecentRange {
  readonly afterIndex: number;
  readonly afterMs: number;
  /**
   * The end of this shard's log. A batch with a higher index was stored in another shard, before
   * the partition moved here.
   */
  readonly lastIndex: number;
}

const NEXT: BatchVerdict = { kind: "next" };
const NO_BATCHES = new Int32Array(0);

/** The last batches of one producer, in a ring buffer. */
export class ProducerWindow {
  /** Owned by `PublisherTable`: the memory that is charged for it. */
  chargedBytes = 0;
  /**
   * Owned by `PublisherTable`: set while the window is listed for trimming. The flag saves a map
   * lookup for each batch.
   */
  isTrimCandidate = false;
  readonly #capacityMax: number;
  #nextSequence: number;
  /**
   * Has 32-bit fields until a number does not fit, because windows are most of a shard's memory.
   */
  #ring: Int32Array | Float64Array = NO_BATCHES;
  /** Publish times are stored relative to this time. 0 once the ring has 64-bit fields. */
  #originMs = 0;
  /** The ring position of the oldest batch. */
  #start = 0;
  #size = 0;
  /** Whether a capture shares the ring. */
  #isShared = false;
  /**
   * The runs of deduplicated messages, by the batch's base sequence, oldest first. Most batches
   * have none.
   */
  #duplicates: Map<number, Float64Array> | undefined;
  #runCount = 0;

  constructor(capacityMax: number, nextSequence = 0) {
    this.#capacityMax = capacityMax;
    this.#nextSequence = nextSequence;
  }

  /** The base sequence of the next batch. */
  get nextSequence(): number {
    return this.#nextSequence;
  }

  /** The number of recorded batches. */
  get size(): number {
    return this.#size;
  }

  /** The number of recorded runs of deduplicated messages. */
  get runCount(): number {
    return this.#runCount;
  }

  get memoryBytes(): number {
    const duplicateBytes = (this.#duplicates?.size ?? 0) * 250 + this.#runCount * RUN_FIELDS * 8;
    return 480 + this.#ring.length * this.#ring.BYTES_PER_ELEMENT + duplicateBytes;
  }

  /** Classifies a batch by its sequence numbers. */
  classify(baseSequence: number, count: number): BatchVerdict {
    if (baseSequence === this.#nextSequence) return NEXT;
    if (baseSequence > this.#nextSequence) return { kind: "gap" };
    if (this.#size === 0 || baseSequence < this.#baseAt(0)) return { kind: "tooOld" };
    let low = 0;
    let high = this.#size - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#baseAt(middle) <= baseSequence) low = middle;
      else high = middle - 1;
    }
    const end = low + 1 < this.#size ? this.#baseAt(low + 1) : this.#nextSequence;
    if (this.#baseAt(low) !== baseSequence || end !== baseSequence + count) {
      return { kind: "mismatch" };
    }
    return { kind: "repeat", answer: this.#responseAt(low) };
  }

  /** Records the next batch as published, with the messages that were not stored. */
  recordPublished(
    count: number,
    firstOffset: number,
    index: number,
    term: number,
    publishedAtMs: number,
    repeats?: readonly Duplicate[],
  ): void {
    if (repeats !== undefined) this.#recordDuplicates(this.#nextSequence, packDuplicates(repeats));
    this.#push(this.#nextSequence, firstOffset, index, term, publishedAtMs);
    this.#nextSequence += count;
  }

  /** Records the next batch as rejected. */
  recordRejected(count: number, reason: RecordedRejection): void {
    this.#push(this.#nextSequence, -1 - RECORDED_REJECTIONS.indexOf(reason), 0, 0, 0);
    this.#nextSequence += count;
  }

  /** Keeps the last `keptCount` batches and the recent ones before them, and frees the others. */
  trim(keptCount: number, recent: RecentRange): void {
    let size = Math.min(keptCount, this.#size);
    while (size < this.#size && this.#isRecent(this.#size - 1 - size, recent)) size++;
    while (this.#size > size) this.#evictOldest();
    // Leave spare capacity, so that an active window does not allocate a new ring after each trim.
    if (this.#ring.length > 2 * size * FIELDS) this.#resize(Math.ceil(1.5 * size));
  }

  /** Captures the window. The ring is shared until this window overwrites a batch. */
  capture(): ProducerWindow {
    const capture = new ProducerWindow(this.#capacityMax, this.#nextSequence);
    capture.#ring = this.#ring;
    capture.#originMs = this.#originMs;
    capture.#start = this.#start;
    capture.#size = this.#size;
    if (this.#duplicates !== undefined) capture.#duplicates = new Map(this.#duplicates);
    capture.#runCount = this.#runCount;
    this.#isShared = true;
    return capture;
  }

  /** Copies the window into plain data. */
  snapshot(): ProducerWindowSnapshot {
    const batches = this.#copyTo(new Float64Array(this.#size * FIELDS), this.#originMs);
    const repeats = this.#duplicates === undefined ? undefined : [...this.#duplicates];
    return { nextSequence: this.#nextSequence, batches, ...(repeats && { repeats }) };
  }

  static restore(capacityMax: number, snapshot: ProducerWindowSnapshot): ProducerWindow {
    const window = new ProducerWindow(capacityMax, snapshot.nextSequence);
    const { batches, repeats = [] } = snapshot;
    for (let at = 0; at < batches.length; at += FIELDS) {
      window.#push(
        batches[at]!,
        batches[at + 1]!,
        batches[at + 2]!,
        batches[at + 3]!,
        batches[at + 4]!,
      );
    }
    for (const [base, runs] of repeats) window.#recordDuplicates(base, runs);
    return window;
  }

  /** Checks that the batches are in sequence. */
  checkInvariants(): void {
    invariant(this.#size <= this.#capacityMax, "A producer window stays within its capacity");
    for (let at = 0; at < this.#size; at++) {
      const end = at + 1 < this.#size ? this.#baseAt(at + 1) : this.#nextSequence;
      invariant(
        this.#baseAt(at) < end,
        "The batches of a producer window are sorted by sequence number",
      );
    }
    for (const base of this.#duplicates?.keys() ?? []) {
      invariant(
        base >= this.#baseAt(0),
        "Duplicates are recorded only for batches in the window",
      );
    }
  }

  #placeOf(at: number): number {
    const place = this.#start + at * FIELDS;
    return place < this.#ring.length ? place : place - this.#ring.length;
  }

  #baseAt(at: number): number {
    return this.#ring[this.#placeOf(at)]!;
  }

  #isRecent(at: number, { afterIndex, afterMs, lastIndex }: RecentRange): boolean {
    const place = this.#placeOf(at);
    const index = this.#ring[place + INDEX_FIELD]!;
    return index > afterIndex && index <= lastIndex &&
      this.#ring[place + TIME_FIELD]! + this.#originMs > afterMs;
  }

  #responseAt(at: number): RecordedResponse {
    const place = this.#placeOf(at);
    const outcome = this.#ring[place + 1]!;
    if (outcome < 0) {
      const reason = RECORDED_REJECTIONS[-1 - outcome];
      invariant(reason !== undefined, "A recorded rejection has a known reason");
      return { kind: "refused", reason };
    }
    const repeats = this.#duplicates?.get(this.#ring[place]!);
    return {
      kind: "published",
      firstOffset: outcome,
      index: this.#ring[place + INDEX_FIELD]!,
      term: this.#ring[place + 3]!,
      publishedAtMs: this.#ring[place + TIME_FIELD]! + this.#originMs,
      ...(repeats === undefined ? {} : { repeats: unpackDuplicates(repeats) }),
    };
  }

  #push(base: number, outcome: number, index: number, term: number, publishedAtMs: number): void {
    if (this.#ring === NO_BATCHES) this.#originMs = Math.floor(publishedAtMs);
    const fits = isInt32(base) && isInt32(outcome) && isInt32(index) && isInt32(term) &&
      isInt32(publishedAtMs - this.#originMs);
    if (!fits && this.#ring instanceof Int32Array) this.#widen();
    if (this.#size * FIELDS === this.#ring.length) {
      if (this.#size < this.#capacityMax) {
        this.#resize(Math.max(CAPACITY_MIN, this.#size * 2));
      } else {
        this.#evictOldest();
      }
    }
    const place = this.#placeOf(this.#size);
    const ring = this.#ring;
    ring[place] = base;
    ring[place + 1] = outcome;
    ring[place + INDEX_FIELD] = index;
    ring[place + 3] = term;
    ring[place + TIME_FIELD] = publishedAtMs - this.#originMs;
    this.#size++;
  }

  #evictOldest(): void {
    // The evicted slot is about to be overwritten, so copy the ring if a capture shares it.
    if (this.#isShared) {
      this.#ring = this.#ring.slice();
      this.#isShared = false;
    }
    if (this.#duplicates !== undefined) {
      const base = this.#baseAt(0);
      this.#runCount -= runsIn(this.#duplicates.get(base));
      this.#duplicates.delete(base);
      if (this.#duplicates.size === 0) this.#duplicates = undefined;
    }
    this.#start = this.#placeOf(1);
    this.#size--;
  }

  #recordDuplicates(base: number, runs: Float64Array): void {
    const count = runsIn(runs);
    while (this.#runCount > 0 && this.#runCount + count > RUNS_MAX) this.#evictOldest();
    this.#duplicates ??= new Map();
    this.#duplicates.set(base, runs);
    this.#runCount += count;
  }

  #resize(capacity: number): void {
    const Ring = this.#ring instanceof Int32Array ? Int32Array : Float64Array;
    this.#replaceRing(new Ring(Math.min(this.#capacityMax, capacity) * FIELDS), 0);
  }

  #widen(): void {
    this.#replaceRing(new Float64Array(this.#ring.length), this.#originMs);
    this.#originMs = 0;
  }

  #replaceRing(ring: Int32Array | Float64Array, laterMs: number): void {
    this.#ring = this.#copyTo(ring, laterMs);
    this.#start = 0;
    this.#isShared = false;
  }

  /** Copies the batches, oldest first, and adds `laterMs` to their publish times. */
  #copyTo<T extends Int32Array | Float64Array>(to: T, laterMs: number): T {
    const ring = this.#ring;
    for (let at = 0; at < this.#size; at++) {
      const place = this.#placeOf(at);
      for (let field = 0; field < TIME_FIELD; field++) {
        to[at * FIELDS + field] = ring[place + field]!;
      }
      to[at * FIELDS + TIME_FIELD] = ring[place + TIME_FIELD]! + laterMs;
    }
    return to;
  }
}

function isInt32(number: number): boolean {
  return (number | 0) === number;
}

function runsIn(runs: Float64Array | undefined): number {
  return runs === undefined ? 0 : runs.length / RUN_FIELDS;
}
