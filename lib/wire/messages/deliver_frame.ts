/**
 * The `deliver` push: messages from one partition for one consumer.
 *
 * ```text
 *  0 u32 consumerId | 4 u32 partitionId | 8 u32 count | 12 u32 the low 32 bits of the leader's term
 * then for each message:
 *  0 u64 offset | 8 u32 deliveryCount | 12 u32 messageBytes | 16 u64 term | 24 u64 index
 * 32 u64 publishedAtMs | 40 the message record, as in publish_batch.ts
 * ```
 *
 * The leader's term in the frame header lets a consumer detect frames from a deposed leader, whose
 * messages may already have been acked through the new one.
 *
 * @module
 */

import { getU64, readU32, setU64, viewOf, writeU32, writeU64 } from "../format/bytes.ts";
import { PushType } from "./client_messages.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { frameHeaderBytes, writeFrameHeader } from "../format/frame.ts";
import { newBytes } from "../format/new_bytes.ts";

/**
 * The share of a lease that is left when its delivery is sent, unless a `leaseNotice` precedes it.
 */
export const deliveredLeaseShareMin = 7 / 8;

const deliverHeadBytes = 16;
const deliveryHeadBytes = 40;

/** The most bytes that one allocation reserves for messages not yet added. */
const reservedBytesMax = 1 << 20;
const noBytes = new Uint8Array(0);
/** With fewer deliveries, creating a `DataView` takes longer than its faster stores save. */
const viewCountMin = 8;
/** Up to this length, a loop is faster than a view and `set()`. */
const loopBytesMax = 48;
const two32 = 0x1_0000_0000;

/** The consumer that a deliver frame is for, and the leader that sends it. */
export interface DeliverTarget {
  /** The shard of the partition. */
  readonly shard: number;
  /** The term of the leader that sends it. */
  readonly term: number;
  /** The client-assigned consumer id. */
  readonly consumerId: number;
  readonly partitionId: number;
}

/**
 * Builds a deliver frame: each message is copied once, from the entry it was published in.
 *
 * @example Usage
 * ```ts
 * import { DeliverBuilder } from "./deliver_frame.ts";
 *
 * const builder = new DeliverBuilder({ shard: 0, term: 2, consumerId: 1, partitionId: 3 });
 * builder.add(17, 1, 2, 100, 1_700_000_000_000, new Uint8Array([0, 65]), 0, 2);
 * const frame = builder.finish();
 * if (frame.length !== 12 + 16 + 40 + 2) throw new Error("not the layout");
 * ```
 */
export class DeliverBuilder {
  readonly #target: DeliverTarget;
  readonly #expectedCount: number;
  #frame: Uint8Array;
  #view: DataView | undefined;
  #length = frameHeaderBytes + deliverHeadBytes;
  #count = 0;
  /** The last source, and its `buffer`, whose getter is slow. */
  #source: Uint8Array = noBytes;
  #sourceBuffer: ArrayBufferLike = noBytes.buffer;

  /**
   * Begins a frame.
   *
   * @param expectedCount The expected message count. Space is reserved up front, assuming that all
   *   are as long as the first, up to a megabyte.
   * @param memory A buffer to build the frame in, until it no longer fits. It need not be zeroed,
   *   because every byte of the frame is written.
   */
  constructor(target: DeliverTarget, expectedCount = 1, memory?: Uint8Array) {
    this.#frame = memory ?? noBytes;
    if (memory !== undefined) this.#view = viewOf(memory);
    this.#target = target;
    this.#expectedCount = expectedCount;
  }

  /** The number of messages added so far. */
  get count(): number {
    return this.#count;
  }

  /** The current length of the frame. */
  get byteLength(): number {
    return this.#length;
  }

  /** Adds the message whose record is `source[start..end)`. */
  add(
    offset: number,
    deliveryCount: number,
    term: number,
    index: number,
    publishedAtMs: number,
    source: Uint8Array,
    start: number,
    end: number,
  ): void {
    const at = this.#length;
    this.#length = at + deliveryHeadBytes + end - start;
    if (this.#length > this.#frame.length) this.#grow(this.#length - at);
    const frame = this.#frame;
    const view = this.#view;
    if (view === undefined) {
      writeU64(frame, at, offset);
      writeU32(frame, at + 8, deliveryCount);
      writeU32(frame, at + 12, end - start);
      writeU64(frame, at + 16, term);
      writeU64(frame, at + 24, index);
      writeU64(frame, at + 32, publishedAtMs);
    } else {
      setU64(view, at, offset);
      view.setUint32(at + 8, deliveryCount, true);
      view.setUint32(at + 12, end - start, true);
      setU64(view, at + 16, term);
      setU64(view, at + 24, index);
      setU64(view, at + 32, publishedAtMs);
    }
    this.#copy(source, start, end, at + deliveryHeadBytes);
    this.#count++;
  }

  #copy(source: Uint8Array, start: number, end: number, at: number): void {
    // The view below spans the whole buffer, which may hold the messages of other queues.
    if (start < 0 || end > source.length) throw outsideSource(source, start, end);
    const frame = this.#frame;
    if (end - start <= loopBytesMax) {
      for (let i = start, j = at; i < end; i++, j++) frame[j] = source[i]!;
      return;
    }
    if (source !== this.#source) {
      this.#source = source;
      this.#sourceBuffer = source.buffer;
    }
    // Faster than `subarray()`.
    frame.set(new Uint8Array(this.#sourceBuffer, source.byteOffset + start, end - start), at);
  }

  /**
   * Completes the frame. The builder cannot be reused.
   *
   * @param tailBytes The length of the last message's record, if that message was added with an
   *   empty range. The caller sends the record after the returned bytes.
   */
  finish(tailBytes = 0): Uint8Array {
    if (this.#length > this.#frame.length) this.#grow(0);
    const frame = this.#frame;
    const { shard, term, consumerId, partitionId } = this.#target;
    const payloadBytes = this.#length + tailBytes - frameHeaderBytes;
    if (tailBytes > 0) writeU32(frame, this.#length - deliveryHeadBytes + 12, tailBytes);
    writeFrameHeader(frame, 0, PushType.deliver, shard, 0, payloadBytes);
    writeU32(frame, frameHeaderBytes, consumerId);
    writeU32(frame, frameHeaderBytes + 4, partitionId);
    writeU32(frame, frameHeaderBytes + 8, this.#count);
    writeU32(frame, frameHeaderBytes + 12, term % two32);
    return frame.length === this.#length ? frame : frame.subarray(0, this.#length);
  }

  /** Grows the buffer for this delivery and those that are likely to follow. */
  #grow(deliveryBytes: number): void {
    const likelyBytes = deliveryBytes * Math.max(0, this.#expectedCount - 1 - this.#count);
    const reserved = Math.min(Math.max(likelyBytes, this.#frame.length), reservedBytesMax);
    const larger = newBytes(this.#length + reserved);
    if (this.#count > 0) larger.set(this.#frame);
    this.#frame = larger;
    this.#view = this.#expectedCount < viewCountMin ? undefined : viewOf(larger);
  }
}

/** Called for each delivery of a deliver frame. Its message record is `payload[start..end)`. */
export type DeliveryVisitor = (
  offset: number,
  deliveryCount: number,
  term: number,
  index: number,
  publishedAtMs: number,
  start: number,
  end: number,
) => void;

/**
 * The consumer that a deliver frame is for.
 *
 * @throws {MalformedFrameError} if the frame header is truncated.
 */
export function deliverConsumerId(payload: Uint8Array): number {
  checkHead(payload);
  return readU32(payload, 0);
}

/** Whether a deliver frame comes from a leader with a term before `term`. */
export function isFromFormerLeader(payload: Uint8Array, term: number): boolean {
  return readU32(payload, 12) < term % two32;
}

/** Overwrites the leader term of a deliver frame. */
export function setDeliverTerm(payload: Uint8Array, term: number): void {
  writeU32(payload, 12, term % two32);
}

/**
 * How many deliveries a deliver frame has.
 *
 * @throws {MalformedFrameError} if the frame header is truncated.
 */
export function deliverCount(payload: Uint8Array): number {
  checkHead(payload);
  return readU32(payload, 8);
}

function checkHead(payload: Uint8Array): void {
  if (payload.length < deliverHeadBytes) {
    throw new MalformedFrameError(`Cannot read a deliver frame of ${payload.length} bytes`);
  }
}

/**
 * Iterates over the deliveries of a frame without allocating an object for each.
 *
 * @param visit Called for each delivery, in order.
 * @throws {MalformedFrameError} if a delivery is truncated, or the frame has trailing bytes.
 */
export function visitDeliveries(payload: Uint8Array, visit: DeliveryVisitor): void {
  const count = deliverCount(payload);
  const view = viewOf(payload);
  let at = deliverHeadBytes;
  for (let i = 0; i < count; i++) {
    const start = at + deliveryHeadBytes;
    const end = start > payload.length ? start : start + view.getUint32(at + 12, true);
    if (end > payload.length || start === end) {
      throw new MalformedFrameError(`Cannot read delivery ${i} of ${count}: it is truncated`);
    }
    visit(
      getU64(view, at),
      view.getUint32(at + 8, true),
      getU64(view, at + 16),
      getU64(view, at + 24),
      getU64(view, at + 32),
      start,
      end,
    );
    at = end;
  }
  if (at !== payload.length) {
    throw new MalformedFrameError(
      `Cannot read a deliver frame with ${payload.length - at} trailing bytes`,
    );
  }
}

function outsideSource(source: Uint8Array, start: number, end: number): Error {
  return new Error(`The record ${start}..${end} is outside its ${source.length} source bytes`);
}
