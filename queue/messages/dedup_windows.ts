/**
 * The deduplication windows of a partition: each deduplication key (`text`) with the first message
 * that had it.
 *
 * A window starts at that message and outlives it. Duplicates do not extend it. Entries are
 * therefore immutable, and those that expire within the same ten seconds form one append-only list
 * that is dropped as a whole. Snapshots share the lists.
 *
 * ```text
 *   ends by …:10  …:20  …:30        …:10 of next week
 *          ┌────┐┌────┐┌────┐      ┌────┐
 *          │    ││    ││    │  …   │    │
 *          └────┘└────┘└────┘      └────┘
 * ```
 *
 * The order of the lists and their entries is determined by the log, and is part of the state.
 * Lookups check the expiry time, so a window ends at its exact millisecond; only its memory is
 * freed later.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { hashKey } from "../structures/key_hash.ts";
import { type DedupWindowSnapshot, PART_ITEMS_MAX } from "../format/machine_snapshot.ts";
import { jobOrigin } from "../format/job_record.ts";
import { unscopedKey } from "./member_keys.ts";

/** Lists expire at multiples of this. */
const STEP_MS = 10_000;

/** The approximate memory use of an entry, excluding the characters of its key and digest. */
const ENTRY_BYTES = 180;

/**
 * Resizing a map blocks the shard in proportion to its size, so the keys are split across several.
 */
const TABLES = 16;

/** A deduplication key, and the first message that had it. */
export interface DedupWindow {
  readonly text: string;
  /**
   * The message's `uniqueDigest`, which detects reuse of the key for other content; empty for none.
   */
  readonly digest: string;
  /** When the window ends. */
  readonly endsMs: number;
  /** Maps the key to a partition, for any partition count. */
  readonly placeHash: number;
  /** The partition that stored the message. */
  readonly partition: number;
  readonly offset: number;
  readonly index: number;
  readonly term: number;
}

/** The memory budget for a shard's deduplication windows. */
export class DedupBudget {
  readonly #bytesMax: number;
  bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Whether another entry fits. */
  fits(one: Pick<DedupWindow, "text" | "digest">): boolean {
    return this.bytes + bytesOf(one) <= this.#bytesMax;
  }
}

/** Entries that expire at about the same time. */
interface Span {
  /** When the entries can be dropped. */
  readonly dueMs: number;
  readonly entries: DedupWindow[];
  /** The number of leading entries that were already dropped. */
  start: number;
}

/** A point-in-time capture of the entries. */
export interface DedupWindowCapture {
  parts(): Iterable<DedupWindowSnapshot>;
  entries(): Iterable<DedupWindow>;
}

/** The deduplication windows of one partition. */
export class DedupWindows {
  readonly #budget: DedupBudget;
  /** The newest entry for each key. */
  readonly #tables: Map<string, DedupWindow>[] = [];
  /** Sorted by `dueMs`. */
  readonly #spans: Span[] = [];
  /** The entries of job batch members, by the `jobOrigin` of their message. */
  readonly #scoped = new Map<number, DedupWindow>();
  /** Its usage of the memory budget. */
  #bytes = 0;

  constructor(budget: DedupBudget) {
    this.#budget = budget;
  }

  get memoryBytes(): number {
    return this.#bytes;
  }

  get isEmpty(): boolean {
    return this.#spans.length === 0;
  }

  /** When the next entries can be dropped; `Infinity` if there are none. */
  get firstDeadlineMs(): number {
    return this.#spans[0]?.dueMs ?? Infinity;
  }

  /** The entry for a key, unless its window has ended. */
  find(text: string, nowMs: number): DedupWindow | undefined {
    const found = this.#tableOf(text).get(text);
    return found !== undefined && found.endsMs > nowMs ? found : undefined;
  }

  /** Starts a deduplication window. It supersedes any earlier window of the same key. */
  add(one: DedupWindow): void {
    const dueMs = Math.ceil(one.endsMs / STEP_MS) * STEP_MS;
    const at = this.#placeOf(dueMs);
    if (this.#spans[at]?.dueMs !== dueMs) {
      this.#spans.splice(at, 0, { dueMs, entries: [], start: 0 });
    }
    this.#spans[at]!.entries.push(one);
    this.#tableOf(one.text).set(one.text, one);
    if (unscopedKey(one.text) !== undefined) this.#scoped.set(originOf(one), one);
    this.#charge(bytesOf(one));
  }

  /**
   * Extends the window of a job batch member to all messages, unless they have one. An ack cannot be
   * rejected for this, so the copies can take as much memory again as the budget.
   */
  share(partition: number, offset: number, nowMs: number): void {
    const one = this.#scoped.get(jobOrigin(partition, offset));
    if (one === undefined || this.find(one.text, nowMs) !== one) return;
    const text = unscopedKey(one.text)!;
    if (this.find(text, nowMs) === undefined) this.add({ ...one, text });
  }

  /** Drops up to `countMax` expired entries, and returns their number. */
  dropExpired(nowMs: number, countMax: number): number {
    let count = 0;
    for (; count < countMax && this.firstDeadlineMs <= nowMs; count++) {
      const span = this.#spans[0]!;
      const one = span.entries[span.start++]!;
      const table = this.#tableOf(one.text);
      // A newer message may have the key by now.
      if (table.get(one.text) === one) table.delete(one.text);
      if (this.#scoped.get(originOf(one)) === one) this.#scoped.delete(originOf(one));
      this.#charge(-bytesOf(one));
      if (span.start === span.entries.length) this.#spans.shift();
    }
    return count;
  }

  /** Releases its memory budget when the partition leaves the shard. */
  releaseBudget(): void {
    this.#charge(-this.#bytes);
  }

  capture(): DedupWindowCapture {
    const lists = this.#spans.map(({ entries, start }) => ({
      entries,
      start,
      end: entries.length,
    }));
    const entries = function* (): Generator<DedupWindow> {
      for (const { entries, start, end } of lists) {
        for (let at = start; at < end; at++) yield entries[at]!;
      }
    };
    return { entries, parts: () => partsOf(entries()) };
  }

  /** Appends the entries of a snapshot part. */
  restore(part: DedupWindowSnapshot): void {
    for (const one of entriesOf(part)) this.add(one);
  }

  /** Checks the lists, and that every key is indexed. */
  checkInvariants(): void {
    let bytes = 0;
    let dueMs = -1;
    const texts = new Set<string>();
    for (const span of this.#spans) {
      invariant(span.dueMs > dueMs, "Window lists are sorted by expiry");
      invariant(span.start < span.entries.length, "A window list is not empty");
      dueMs = span.dueMs;
      for (const one of span.entries.slice(span.start)) {
        invariant(one.endsMs <= dueMs, "A window ends before its list is dropped");
        bytes += bytesOf(one);
        texts.add(one.text);
      }
    }
    const found = this.#tables.reduce((sum, { size }) => sum + size, 0);
    invariant(texts.size === found, "Every deduplication key is indexed");
    invariant(bytes === this.#bytes, "The memory usage matches the windows");
  }

  #tableOf(text: string): Map<string, DedupWindow> {
    return this.#tables[hashKey(text) % TABLES] ??= new Map();
  }

  /** The index of the first list that does not expire before this time. */
  #placeOf(dueMs: number): number {
    let low = 0;
    let high = this.#spans.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#spans[middle]!.dueMs < dueMs) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #charge(bytes: number): void {
    this.#bytes += bytes;
    this.#budget.bytes += bytes;
  }
}

function originOf({ partition, offset }: DedupWindow): number {
  return jobOrigin(partition, offset);
}

function bytesOf({ text, digest }: Pick<DedupWindow, "text" | "digest">): number {
  return ENTRY_BYTES + text.length + digest.length;
}

function* partsOf(entries: Iterable<DedupWindow>): Generator<DedupWindowSnapshot> {
  let group: DedupWindow[] = [];
  for (const one of entries) {
    if (group.push(one) < PART_ITEMS_MAX) continue;
    yield columnsOf(group);
    group = [];
  }
  if (group.length > 0) yield columnsOf(group);
}

/** Converts entries to columns, for a snapshot or another partition. */
export function columnsOf(entries: readonly DedupWindow[]): DedupWindowSnapshot {
  return {
    texts: entries.map(({ text }) => text),
    digests: entries.map(({ digest }) => digest),
    endsMs: entries.map(({ endsMs }) => endsMs),
    placeHash: entries.map(({ placeHash }) => placeHash),
    partition: entries.map(({ partition }) => partition),
    offset: entries.map(({ offset }) => offset),
    index: entries.map(({ index }) => index),
    term: entries.map(({ term }) => term),
  };
}

/** The inverse of {@linkcode columnsOf}. */
export function entriesOf(part: DedupWindowSnapshot): DedupWindow[] {
  return part.texts.map((text, at) => ({
    text,
    digest: part.digests[at]!,
    endsMs: part.endsMs[at]!,
    placeHash: part.placeHash[at]!,
    partition: part.partition[at]!,
    offset: part.offset[at]!,
    index: part.index[at]!,
    term: part.term[at]!,
  }));
}
