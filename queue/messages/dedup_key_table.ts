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

import { invariant } from "../structures/invariant.ts";
import { stringBytes } from "../structures/string_bytes.ts";
import type { DedupKeySnapshot } from "../format/machine_snapshot.ts";

const CHUNK = 256;
const SWEPT_AT_ONCE = 2;

/** `shrink` sweeps this many entries, unless the list is short. */
const SWEPT_TO_SHRINK = 8;
const SIZE_KEPT = CHUNK;

/** The measured memory of an entry without its key, with the map at its emptiest. */
const ENTRY_BYTES = 130;

/** A message with a deduplication key. */
export interface DedupKeyOwner {
  readonly offset: number;
  /** The Raft term of the log entry that contains the message. */
  readonly term: number;
  /** Whether its key applies only until its first delivery. */
  readonly endsAtDelivery?: true;
  /** If it is debounced: when the first message of its burst was published. */
  readonly burstAtMs?: number;
}

/** Consecutive entries of the list. New ones are appended to the last chunk. */
interface Chunk {
  readonly texts: string[];
  readonly messages: DedupKeyOwner[];
  bytes: number;
}

/** A point-in-time capture of the list. */
export interface DedupKeyCapture {
  parts(): Iterable<DedupKeySnapshot>;
}

export class DedupKeyTable {
  /** The position of each key in the list. */
  readonly #places = new Map<string, number>();
  readonly #chunks: Chunk[] = [];
  /** The position of the first chunk's first entry. */
  #base = 0;
  #start = 0;
  #end = 0;
  #bytes = 0;

  /** Includes the swept entries of the first chunk. */
  get memoryBytes(): number {
    return this.#bytes;
  }

  /** The length of the list. */
  get size(): number {
    return this.#end - this.#start;
  }

  /** The last message stored with a deduplication key. The message may be gone. */
  find(text: string): DedupKeyOwner | undefined {
    const place = this.#places.get(text);
    return place === undefined ? undefined : this.#messageAt(place);
  }

  /** Makes a new message the owner of a key. */
  add(text: string, message: DedupKeyOwner, isActive: (message: DedupKeyOwner) => boolean): void {
    this.#append(text, message);
    for (let swept = 0; swept < SWEPT_AT_ONCE && this.#start < this.#end - 1; swept++) {
      this.#sweep(isActive);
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
    return this.#places.values().some((place) => isWanted(this.#messageAt(place)));
  }

  capture(): DedupKeyCapture {
    const chunks = this.#chunks.slice();
    const start = this.#start - this.#base;
    const end = this.#end - this.#base;
    return { parts: () => partsOf(chunks, start, end) };
  }

  /** Appends the entries of a snapshot part. */
  restore({ texts, offset, term, untilDelivery, burstAtMs }: DedupKeySnapshot): void {
    for (let at = 0; at < texts.length; at++) {
      const burstMs = burstAtMs?.[at] ?? Infinity;
      const burst = burstMs === Infinity ? {} : { burstAtMs: burstMs };
      const message = { offset: offset[at]!, term: term[at]!, ...burst };
      const isShort = untilDelivery?.[at] === 1;
      this.#append(texts[at]!, isShort ? { ...message, endsAtDelivery: true } : message);
    }
  }

  /** Checks that every key is at its position in the list. */
  checkInvariants(): void {
    invariant(this.#places.size <= this.size, "Each deduplication key has its own position");
    for (const [text, place] of this.#places) {
      invariant(place >= this.#start && place < this.#end, "A key's position is within the list");
      const chunk = this.#chunks[Math.floor((place - this.#base) / CHUNK)]!;
      invariant(
        chunk.texts[(place - this.#base) % CHUNK] === text,
        "A key is at its indexed position",
      );
    }
  }

  #messageAt(place: number): DedupKeyOwner {
    const at = place - this.#base;
    return this.#chunks[Math.floor(at / CHUNK)]!.messages[at % CHUNK]!;
  }

  #append(text: string, message: DedupKeyOwner): void {
    const at = this.#end - this.#base;
    if (at % CHUNK === 0) this.#chunks.push({ texts: [], messages: [], bytes: 0 });
    const chunk = this.#chunks[this.#chunks.length - 1]!;
    chunk.texts.push(text);
    chunk.messages.push(message);
    const bytes = ENTRY_BYTES + stringBytes(text);
    chunk.bytes += bytes;
    this.#bytes += bytes;
    this.#places.set(text, this.#end++);
  }

  /** Drops the oldest entry, or moves it to the end of the list if its key still applies. */
  #sweep(isActive: (message: DedupKeyOwner) => boolean): void {
    const place = this.#start++;
    const { texts, messages } = this.#chunks[0]!;
    const at = place - this.#base;
    const text = texts[at]!;
    const message = messages[at]!;
    // A newer message may have taken over the key, which makes this entry stale.
    const isCurrent = this.#places.get(text) === place;
    if (isCurrent && isActive(message)) this.#append(text, message);
    else if (isCurrent) this.#places.delete(text);
    if (at === CHUNK - 1) {
      this.#bytes -= this.#chunks.shift()!.bytes;
      this.#base += CHUNK;
    }
  }
}

/**
 * Generates equally sized parts regardless of chunk boundaries, so that they match on every
 * replica.
 */
function* partsOf(
  chunks: readonly Chunk[],
  start: number,
  end: number,
): Generator<DedupKeySnapshot> {
  for (let first = start; first < end; first += CHUNK) {
    const texts: string[] = [];
    const messages: DedupKeyOwner[] = [];
    for (let at = first; at < Math.min(first + CHUNK, end); at++) {
      const chunk = chunks[Math.floor(at / CHUNK)]!;
      texts.push(chunk.texts[at % CHUNK]!);
      messages.push(chunk.messages[at % CHUNK]!);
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
