/**
 * The deduplication keys (`text`) of a partition's messages that have no deduplication window.
 *
 * The table is not notified when a message is gone: lookups check whether the key still applies, so
 * acks cost nothing here. Stale entries are swept incrementally: each new key examines the two
 * oldest entries, and drops them or moves them to the end of the list. There are therefore never
 * many more entries than live messages with a key. A queue that waits for memory gets no new keys,
 * so ended messages sweep too, once most entries are stale.
 *
 * ```text
 *          start                                        end
 *   …swept │ oldest, checked next …   │ … newest         │
 *          └──────── entries, in append-only chunks ─────┘
 * ```
 *
 * The order of the list is determined by the log, and is part of the state.
 *
 * @module
 */

import { type DedupKeyOwner, KeyRows, type PackedKey, packKey } from "../dedup/key_rows.ts";
import { chunkIdOf, handleOf, NO_ROW, rowOf, WindowIndex } from "../dedup/window_index.ts";
import { invariant } from "../structures/invariant.ts";
import { LargeMap } from "../structures/large_collections.ts";
import { isBlockToken } from "../../../format/transfer.ts";
import type { DedupKeySnapshot } from "../../../format/machine_snapshot.ts";

export type { DedupKeyOwner };

const PART_ENTRIES = 256;
const SWEPT_AT_ONCE = 2;

/** `shrink` sweeps this many entries, unless the list is short. */
const SWEPT_TO_SHRINK = 8;
const SIZE_KEPT = 256;

/** A new chunk has this much space, or a sixteenth of the table's, so small tables stay small. */
const CHUNK_BYTES_MIN = 1_024;

/** The measured memory of an empty table without its index. */
const TABLE_BYTES = 600;

/** The memory of a token with its entry in `tokens`. */
const TOKEN_BYTES = 120;

/** A point-in-time capture of the list. */
export interface DedupKeyCapture {
  parts(): Iterable<DedupKeySnapshot>;
}

export class DedupKeyTable {
  /** By offset: the keys that are tokens of blocked keys (`blocked_keys.ts`). */
  tokens: LargeMap<number, string> | undefined;
  /** In list order. */
  readonly #chunks: KeyRows[] = [];
  readonly #chunksById: (KeyRows | undefined)[] = [undefined];
  readonly #freeIds: number[] = [];
  /** The entries that are not superseded. */
  readonly #index = new WindowIndex<string>(this.#chunksById);
  /** The number of swept entries in the first chunk. */
  #start = 0;
  #size = 0;
  #chunkBytes = 0;

  /** Includes the swept entries of the first chunk. */
  get memoryBytes(): number {
    return TABLE_BYTES + this.#chunkBytes + this.#index.memoryBytes + 16 * this.#chunksById.length +
      TOKEN_BYTES * (this.tokens?.size ?? 0);
  }

  /** The length of the list. */
  get size(): number {
    return this.#size;
  }

  /** The last message stored with a deduplication key. The message may be gone. */
  find(text: string): DedupKeyOwner | undefined {
    const handle = this.#index.find(text, packKey(text).hash);
    return this.#chunksById[chunkIdOf(handle)]?.owner(rowOf(handle));
  }

  /**
   * Makes a new message the owner of a key. That message counts as active in this call's sweep,
   * because its expiry time may not be recorded yet.
   */
  add(text: string, message: DedupKeyOwner, isActive: (message: DedupKeyOwner) => boolean): void {
    const olderCount = this.#size;
    this.#assign(text, message);
    for (let swept = 0; swept < SWEPT_AT_ONCE && this.#size > 1; swept++) {
      this.#sweep(swept < olderCount ? isActive : () => true);
    }
  }

  /** Sweeps a few entries, if there are many more than the partition's `liveCount` messages. */
  shrink(liveCount: number, isLive: (message: DedupKeyOwner) => boolean): void {
    for (let swept = 0; swept < SWEPT_TO_SHRINK && this.size > SIZE_KEPT + 2 * liveCount; swept++) {
      this.#sweep(isLive);
    }
  }

  /** Whether any message matches. Scans all of them. */
  some(isWanted: (message: DedupKeyOwner) => boolean): boolean {
    return entriesOf(this.#chunks, this.#start, this.#size)
      .some(({ chunk, row }) => !chunk.isSuperseded(row) && isWanted(chunk.owner(row)));
  }

  capture(): DedupKeyCapture {
    const [chunks, start, size] = [this.#chunks.slice(), this.#start, this.#size];
    return { parts: () => partsOf(entriesOf(chunks, start, size), size) };
  }

  /** Appends the entries of a snapshot part. */
  restore({ texts, offset, term, untilDelivery, burstAtMs }: DedupKeySnapshot): void {
    for (let at = 0; at < texts.length; at++) {
      const burstMs = burstAtMs?.[at] ?? Infinity;
      const burst = burstMs === Infinity ? {} : { burstAtMs: burstMs };
      const message = { offset: offset[at]!, term: term[at]!, ...burst };
      const isShort = untilDelivery?.[at] === 1;
      this.#assign(texts[at]!, isShort ? { ...message, endsAtDelivery: true } : message);
    }
  }

  /** Checks that every key is at its position in the list. */
  checkInvariants(): void {
    let count = 0;
    for (const { chunk, row } of entriesOf(this.#chunks, this.#start, this.#size)) {
      if (chunk.isSuperseded(row)) continue;
      count++;
      const handle = this.#index.find(chunk.text(row), chunk.word(row));
      invariant(handle === handleOf(chunk.id, row), "A key is at its indexed position");
    }
    invariant(count === this.#index.size, "Every indexed key is in the list");
  }

  #assign(text: string, message: DedupKeyOwner): void {
    const key = packKey(text);
    const old = this.#index.find(text, key.hash);
    if (old !== NO_ROW) {
      this.#index.remove(old);
      const chunk = this.#chunksById[chunkIdOf(old)]!;
      this.tokens?.delete(chunk.owner(rowOf(old)).offset);
      chunk.supersede(rowOf(old));
    }
    this.#append(key, message);
    if (isBlockToken(text)) (this.tokens ??= new LargeMap()).set(message.offset, text);
  }

  #append(key: PackedKey, message: DedupKeyOwner): void {
    let chunk = this.#chunks.at(-1);
    if (!chunk?.fits(key)) {
      const id = this.#freeIds.pop() ?? this.#chunksById.length;
      chunk = new KeyRows(id, key, Math.max(CHUNK_BYTES_MIN, Math.floor(this.#chunkBytes / 16)));
      this.#chunks.push(this.#chunksById[id] = chunk);
      this.#chunkBytes += chunk.memoryBytes;
    }
    this.#index.add(handleOf(chunk.id, chunk.append(key, message)));
    this.#size++;
  }

  /** Drops the oldest entry, or moves it to the end of the list if its key still applies. */
  #sweep(isActive: (message: DedupKeyOwner) => boolean): void {
    const chunk = this.#chunks[0]!;
    const row = this.#start++;
    this.#size--;
    if (!chunk.isSuperseded(row)) {
      this.#index.remove(handleOf(chunk.id, row));
      const message = chunk.owner(row);
      if (isActive(message)) this.#append(chunk.key(row), message);
      else this.tokens?.delete(message.offset);
    }
    if (this.#start < chunk.count) return;
    this.#chunks.shift();
    this.#chunksById[chunk.id] = undefined;
    this.#freeIds.push(chunk.id);
    this.#chunkBytes -= chunk.memoryBytes;
    this.#start = 0;
  }
}

type Entries = Generator<{ readonly chunk: KeyRows; readonly row: number }>;

/** Generates `count` entries, from a row of the first chunk on. */
function* entriesOf(chunks: readonly KeyRows[], row: number, count: number): Entries {
  for (const chunk of chunks) {
    for (; row < chunk.count && count > 0; row++, count--) yield { chunk, row };
    row = 0;
  }
}

/**
 * Generates equally sized parts regardless of chunk boundaries, so that they match on every
 * replica.
 */
function* partsOf(entries: Entries, count: number): Generator<DedupKeySnapshot> {
  for (; count > 0; count -= PART_ENTRIES) {
    const texts: string[] = [];
    const messages: DedupKeyOwner[] = [];
    while (texts.length < Math.min(count, PART_ENTRIES)) {
      const { chunk, row } = entries.next().value;
      texts.push(chunk.text(row));
      messages.push(chunk.owner(row));
    }
    yield {
      texts,
      offset: Float64Array.from(messages, ({ offset }) => offset),
      term: Float64Array.from(messages, ({ term }) => term),
      ...(messages.some(({ endsAtDelivery }) => endsAtDelivery)
        ? { untilDelivery: Uint8Array.from(messages, (one) => one.endsAtDelivery ? 1 : 0) }
        : {}),
      ...(messages.some(({ burstAtMs }) => burstAtMs !== undefined)
        ? { burstAtMs: Float64Array.from(messages, (one) => one.burstAtMs ?? Infinity) }
        : {}),
    };
  }
}
