/**
 * The history events of a partition's messages, in log order.
 *
 * Events are stored in columns of typed arrays, in chunks that start small. They are immutable: new
 * events are appended, and old ones are skipped until their whole chunk can be freed. A capture can
 * therefore share the chunks.
 *
 * @module
 */

import { type HistoryEventsSnapshot, PART_LEASES_MAX } from "../../../format/machine_snapshot.ts";
import type { HappeningName } from "../../../format/views/message_view.ts";
import { LargeMap } from "../structures/large_collections.ts";

/** The event kinds. Stored as one byte, so the numbers must not change. */
export const HistoryEventKind = {
  /** Covers `count` messages. */
  published: 1,
  /** Delivered to a consumer. */
  leased: 2,
  acked: 3,
  /** A consumer reported a failure; the detail is its reason. */
  nacked: 4,
  /** A consumer rejected the message, so it is not retried; the detail is its reason. */
  rejected: 5,
  /**
   * Released without a failure, explicitly or by a graceful close of its consumer; the detail is
   * the reason.
   */
  returned: 6,
  leaseExpired: 7,
  sessionTimedOut: 8,
  /** Dead-lettered; the detail is the reason. */
  dead: 9,
  expired: 10,
  dropped: 11,
  /** Removed by its id. */
  removed: 12,
  /** A purge, which removed the waiting messages among the `count` covered. */
  purged: 13,
  /** A replay sent a copy back to the queue. */
  replayed: 14,
  /** Canceled, while waiting or leased. */
  canceled: 15,
  /** Replaced by a debounced message; the detail is the id of that message. */
  replaced: 16,
} as const satisfies Record<HappeningName, number>;
export type HistoryEventKind = (typeof HistoryEventKind)[keyof typeof HistoryEventKind];

/** A history event. */
export interface HistoryEvent {
  readonly kind: HistoryEventKind;
  /** The message, or the first of several. */
  readonly offset: number;
  /** The number of messages that it covers. */
  readonly count: number;
  /** The log index of the command that caused it. */
  readonly index: number;
  /** In log time. */
  readonly atMs: number;
  /** The session that caused it; 0 for none. */
  readonly sessionId: number;
  /** The consumer that caused it; 0 for none. */
  readonly consumerId: number;
  /** The delivery that it refers to; 0 for none. */
  readonly deliveryCount: number;
  /** A human-readable reason, such as the error of a nack. */
  readonly detail?: string;
}

/** The approximate memory use of an event, excluding its detail. */
export const EVENT_BYTES = 50;

const CHUNK_MIN = 16;
const CHUNK_MAX = 1_024;

/** Holds the events `start <= i < length`. `start` is 0 in all chunks but the first. */
interface Chunk extends Omit<HistoryEventsSnapshot, "kind" | "details"> {
  /** The details of the events that have one, by position in the chunk; allocated on first use. */
  details: Map<number, string> | undefined;
  length: number;
}

/** The history events of one partition, oldest first. */
export class HistoryEvents {
  #chunks: Chunk[] = [];
  /** The position of the oldest event in the first chunk. */
  #start = 0;
  #size = 0;
  /** A copy of the first chunk that no capture shares. */
  #unshared: Chunk | undefined;

  get size(): number {
    return this.#size;
  }

  /** The time of the oldest event, if any. */
  get firstMs(): number | undefined {
    return this.#size === 0 ? undefined : this.#chunks[0]!.atMs[this.#start];
  }

  add(event: HistoryEvent): void {
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || chunk.length === chunk.what.length) {
      chunk = newChunk(Math.min(CHUNK_MAX, Math.max(CHUNK_MIN, this.#size >> 1)));
      this.#chunks.push(chunk);
    }
    const at = chunk.length++;
    chunk.what[at] = event.kind;
    chunk.offset[at] = event.offset;
    chunk.count[at] = event.count;
    chunk.index[at] = event.index;
    chunk.atMs[at] = event.atMs;
    chunk.sessionId[at] = event.sessionId;
    chunk.consumerId[at] = event.consumerId;
    chunk.deliveryCount[at] = event.deliveryCount;
    if (event.detail !== undefined) {
      (chunk.details ??= new LargeMap()).set(at, event.detail);
    }
    this.#size++;
  }

  /** Removes and returns the oldest event, which must exist. */
  shift(): HistoryEvent {
    const chunk = this.#chunks[0]!;
    const oldest = eventAt(chunk, this.#start++);
    this.#size--;
    if (this.#start === chunk.length) {
      this.#chunks.shift();
      this.#start = 0;
      this.#unshared = undefined;
    } else if (oldest.detail !== undefined) {
      // The details of one chunk can take a megabyte, which is no longer charged.
      this.#chunks[0] = this.#unshared ??= { ...chunk, details: new LargeMap(chunk.details) };
      this.#unshared.details!.delete(this.#start - 1);
    }
    return oldest;
  }

  clear(): void {
    this.#chunks = [];
    this.#unshared = undefined;
    this.#start = 0;
    this.#size = 0;
  }

  /** Yields the events of a message. */
  *of(offset: number): Generator<HistoryEvent, void> {
    for (const [chunk, start] of this.#filled()) {
      for (let at = start; at < chunk.length; at++) {
        const isAbout = offset >= chunk.offset[at]! &&
          offset < chunk.offset[at]! + chunk.count[at]!;
        if (isAbout) yield eventAt(chunk, at);
      }
    }
  }

  /**
   * Yields the acks at or after `sinceMs` and at a log index up to `untilIndex`, in order.
   */
  *acked(
    sinceMs: number,
    untilIndex: number,
  ): Generator<Pick<HistoryEvent, "offset" | "atMs">, undefined> {
    for (const [chunk, start] of this.#filled()) {
      if (chunk.atMs[chunk.length - 1]! < sinceMs) continue;
      for (let at = start; at < chunk.length; at++) {
        if (chunk.index[at]! > untilIndex) return;
        if (chunk.what[at] === HistoryEventKind.acked && chunk.atMs[at]! >= sinceMs) {
          yield { offset: chunk.offset[at]!, atMs: chunk.atMs[at]! };
        }
      }
    }
  }

  *[Symbol.iterator](): Generator<HistoryEvent, void> {
    for (const [chunk, start] of this.#filled()) {
      for (let at = start; at < chunk.length; at++) yield eventAt(chunk, at);
    }
  }

  capture(): HistoryEventsCapture {
    this.#unshared = undefined;
    return new HistoryEventsCapture(this.#chunks.slice(), this.#start, this.#size);
  }

  /** Appends the events of a snapshot part. */
  restore({ details = [], kind: _, ...columns }: HistoryEventsSnapshot): void {
    const texts = new LargeMap(details);
    for (let at = 0; at < columns.what.length; at++) {
      this.add(eventAt({ ...columns, details: texts }, at));
    }
  }

  *#filled(): Generator<readonly [chunk: Chunk, start: number], void> {
    for (const [at, chunk] of this.#chunks.entries()) yield [chunk, at === 0 ? this.#start : 0];
  }
}

/** A point-in-time capture of a partition's events. */
export class HistoryEventsCapture {
  readonly #chunks: readonly Chunk[];
  readonly #start: number;
  readonly #size: number;

  /**
   * `start` is the first position in the first chunk. The last chunk may grow after the capture.
   */
  constructor(chunks: readonly Chunk[], start: number, size: number) {
    this.#chunks = chunks;
    this.#start = start;
    this.#size = size;
  }

  /** Generates snapshot parts. They depend only on the events, not on the chunk layout. */
  *parts(): Generator<HistoryEventsSnapshot> {
    let chunkAt = 0;
    let at = this.#start;
    for (let left = this.#size; left > 0;) {
      const size = Math.min(left, PART_LEASES_MAX);
      left -= size;
      const part = newChunk(size);
      const details: [number, string][] = [];
      for (let i = 0; i < size; i++) {
        if (at === this.#chunks[chunkAt]!.what.length) {
          chunkAt++;
          at = 0;
        }
        copyEvent(this.#chunks[chunkAt]!, at, part, i);
        const detail = this.#chunks[chunkAt]!.details?.get(at);
        if (detail !== undefined) details.push([i, detail]);
        at++;
      }
      const { details: _, length: _length, ...columns } = part;
      yield { kind: "happenings", ...columns, ...(details.length === 0 ? {} : { details }) };
    }
  }
}

function newChunk(capacity: number): Chunk {
  return {
    what: new Uint8Array(capacity),
    offset: new Float64Array(capacity),
    count: new Float64Array(capacity),
    index: new Float64Array(capacity),
    atMs: new Float64Array(capacity),
    sessionId: new Float64Array(capacity),
    consumerId: new Uint32Array(capacity),
    deliveryCount: new Uint32Array(capacity),
    details: undefined,
    length: 0,
  };
}

function copyEvent(from: Chunk, at: number, to: Chunk, place: number): void {
  to.what[place] = from.what[at]!;
  to.offset[place] = from.offset[at]!;
  to.count[place] = from.count[at]!;
  to.index[place] = from.index[at]!;
  to.atMs[place] = from.atMs[at]!;
  to.sessionId[place] = from.sessionId[at]!;
  to.consumerId[place] = from.consumerId[at]!;
  to.deliveryCount[place] = from.deliveryCount[at]!;
}

function eventAt(chunk: Omit<Chunk, "length">, at: number): HistoryEvent {
  const detail = chunk.details?.get(at);
  return {
    kind: chunk.what[at]! as HistoryEventKind,
    offset: chunk.offset[at]!,
    count: chunk.count[at]!,
    index: chunk.index[at]!,
    atMs: chunk.atMs[at]!,
    sessionId: chunk.sessionId[at]!,
    consumerId: chunk.consumerId[at]!,
    deliveryCount: chunk.deliveryCount[at]!,
    ...(detail === undefined ? {} : { detail }),
  };
}
