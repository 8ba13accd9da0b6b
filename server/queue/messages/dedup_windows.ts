/**
 * The deduplication windows that a partition opened below feature level 4: each key (`text`) with
 * the first message that had it. Later ones are in `hashed_windows.ts`.
 *
 * Entries are immutable, and their lists (`expiry_lists.ts`) are append-only, so snapshots share
 * them.
 *
 * @module
 */

import { appendTo, type ExpiryList } from "../dedup/expiry_lists.ts";
import type { FirstMessage } from "../dedup/window_rows.ts";
import { invariant } from "../structures/invariant.ts";
import { hashKey } from "../structures/key_hash.ts";
import { type DedupWindowSnapshot, PART_ITEMS_MAX } from "../../../format/machine_snapshot.ts";
import { jobOrigin } from "../../../format/job_record.ts";
import { unscopedKey } from "./member_keys.ts";
import { LargeMap, LargeSet } from "../structures/large_collections.ts";
import { groupsOf } from "../structures/groups.ts";

/** The approximate memory use of an entry, excluding the characters of its key and digest. */
const ENTRY_BYTES = 180;

/**
 * Resizing a map blocks the shard in proportion to its size, so the keys are split across several.
 */
const TABLES = 16;

/**
 * The `placeHash` of a window that stands for several message keys, whose partitions are unknown.
 */
export const EVERY_PLACE = 0xffff_ffff;

/** A deduplication key, and the first message that had it. */
export interface DedupWindow extends FirstMessage {
  readonly text: string;
}

/** The memory budget for a shard's deduplication windows below feature level 4. */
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
interface Span extends ExpiryList<DedupWindow> {
  /** The number of leading entries that were already dropped. @default {0} */
  start?: number;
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
  readonly #scoped = new LargeMap<number, DedupWindow>();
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
    appendTo(this.#spans, one.endsMs, one);
    this.#tableOf(one.text).set(one.text, one);
    if (unscopedKey(one.text) !== undefined) this.#scoped.set(originOf(one), one);
    this.#charge(bytesOf(one));
  }

  /** The entry of a job batch member, unless its window has ended. */
  findMember(partition: number, offset: number, nowMs: number): DedupWindow | undefined {
    const one = this.#scoped.get(jobOrigin(partition, offset));
    return one !== undefined && this.find(one.text, nowMs) === one ? one : undefined;
  }

  /** Drops up to `countMax` expired entries, and returns their number. */
  dropExpired(nowMs: number, countMax: number): number {
    let count = 0;
    for (; count < countMax && this.firstDeadlineMs <= nowMs; count++) {
      const span = this.#spans[0]!;
      span.start ??= 0;
      const one = span.items[span.start++]!;
      const table = this.#tableOf(one.text);
      // A newer message may have the key by now.
      if (table.get(one.text) === one) table.delete(one.text);
      if (this.#scoped.get(originOf(one)) === one) this.#scoped.delete(originOf(one));
      this.#charge(-bytesOf(one));
      if (span.start === span.items.length) this.#spans.shift();
    }
    return count;
  }

  /** Releases its memory budget when the partition leaves the shard. */
  releaseBudget(): void {
    this.#charge(-this.#bytes);
  }

  capture(): DedupWindowCapture {
    const lists = this.#spans.map(({ items: entries, start = 0 }) => ({
      entries,
      start,
      end: entries.length,
    }));
    const entries = function* (): Generator<DedupWindow> {
      for (const { entries, start, end } of lists) {
        for (let at = start; at < end; at++) yield entries[at]!;
      }
    };
    return { entries, parts: () => groupsOf(entries(), PART_ITEMS_MAX).map(columnsOf) };
  }

  /** Appends the entries of a snapshot part. */
  restore(part: DedupWindowSnapshot): void {
    for (const one of entriesOf(part)) this.add(one);
  }

  /** Checks the lists, and that every key is indexed. */
  checkInvariants(): void {
    let bytes = 0;
    let dueMs = -1;
    const texts = new LargeSet<string>();
    for (const span of this.#spans) {
      invariant(span.dueMs > dueMs, "Window lists are sorted by expiry");
      invariant((span.start ?? 0) < span.items.length, "A window list is not empty");
      dueMs = span.dueMs;
      for (const one of span.items.slice(span.start)) {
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
    return this.#tables[hashKey(text) % TABLES] ??= new LargeMap();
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
