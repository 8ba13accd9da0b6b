/**
 * Frames over a byte stream: a read loop and a coalescing writer.
 *
 * The writer starts in a microtask, so everything sent in one turn of the event loop, or during a
 * pending write, goes out together. Small parts are copied into one write, because a system call
 * costs more than the copy. Large parts are written without copying.
 *
 * @module
 */

import { soon } from "../../runtime/soon.ts";
import { type Frame, FrameParser, type FrameParserOptions } from "./frame.ts";

/** What {@linkcode readFrames} reads from. */
export interface FrameSource {
  /** Reads up to `buffer.length` bytes; `null` at the end. */
  read(buffer: Uint8Array): Promise<number | null>;
}

/** What a {@linkcode FrameWriter} writes to. */
export interface FrameSink {
  /** Writes some bytes and returns how many were written. */
  write(bytes: Uint8Array): Promise<number>;
}

/** Options of {@linkcode readFrames}: the parser's limits, and callbacks after each read. */
export interface ReadFramesOptions extends FrameParserOptions {
  /**
   * Called after each read, when all frames that it completed have been handed out. If it returns a
   * promise, nothing more is read until that resolves. `longFrameBytes` is the length of an
   * incomplete frame that needs memory of its own, else 0.
   */
  readonly onChunkEnd?: (longFrameBytes: number) => Promise<void> | undefined | void;
  /**
   * Called after each read that ended within a frame. It shows that the sender is alive, although
   * its pings are queued behind that frame.
   */
  readonly onPart?: () => void;
  /**
   * Calls `parse` when the frames of a read may be handed out. After a full read, the next one may
   * return without a turn of the event loop.
   */
  readonly schedule?: (parse: () => void, isFull: boolean) => Promise<void> | void;
}

/**
 * Reads frames until the stream ends.
 *
 * @param onFrame Called for each frame, in order. An exception ends the loop.
 * @param options Limits, and a callback after each read.
 * @returns Resolves at the end of the stream. A truncated final frame is dropped.
 * @throws {MalformedFrameError} when a length is out of its range, and whatever `read` or `onFrame`
 *   throws.
 */
export async function readFrames(
  source: FrameSource,
  onFrame: (frame: Frame) => void,
  options: ReadFramesOptions = {},
): Promise<void> {
  const parser = new FrameParser(onFrame, options);
  for (;;) {
    const space = parser.space();
    const count = await source.read(space);
    if (count === null) return;
    const turn = options.schedule === undefined
      ? parser.filled(count)
      : options.schedule(() => parser.filled(count), count === space.length);
    if (turn !== undefined) await turn;
    if (parser.pendingBytes > 0) options.onPart?.();
    const pause = options.onChunkEnd?.(parser.longFrameBytes);
    if (pause !== undefined) await pause;
  }
}

const gatherBytesMax = 256 * 1024;
const gatherBytesFirst = 4 * 1024;

/** Parts of at least this size are written without copying. */
const bigPartBytes = 32 * 1024;

/** Sends frames in order and coalesces small writes. */
export class FrameWriter {
  readonly #sink: FrameSink;
  readonly #onFailed: ((error: unknown) => void) | undefined;
  readonly #onWritten: ((bytes: number) => void) | undefined;
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  #takenBytes = 0;
  /** The coalescing buffer. It grows on demand and is reused after each write. */
  #scratch: Uint8Array | undefined;
  #running = false;
  #failed = false;
  /**
   * The pending `flushed()` calls in order, each with the value of `takenBytes` that resolves it.
   */
  readonly #flushWaiters: { readonly takenBytes: number; readonly resolve: () => void }[] = [];

  /**
   * The writer must have exclusive use of `sink`.
   *
   * @param onFailed Called once when a write fails. Later sends are dropped.
   * @param onWritten Called after each write, with the bytes that the stream has accepted.
   */
  constructor(
    sink: FrameSink,
    onFailed?: (error: unknown) => void,
    onWritten?: (bytes: number) => void,
  ) {
    this.#onWritten = onWritten;
    this.#sink = sink;
    this.#onFailed = onFailed;
  }

  /** Bytes queued but not yet accepted by the stream. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /** Bytes accepted by the stream so far. Progress shows that the peer is alive. */
  get takenBytes(): number {
    return this.#takenBytes;
  }

  /** Whether a write has failed. */
  get failed(): boolean {
    return this.#failed;
  }

  /**
   * Sends bytes: a whole frame, or the first part of one.
   *
   * @param head Must not be modified afterward.
   * @param body The rest of the frame, if it is in a separate buffer. Must not be modified
   *   afterward.
   */
  send(head: Uint8Array, body?: Uint8Array): void {
    if (this.#failed) return;
    this.#waiting.push(head);
    this.#waitingBytes += head.length;
    if (body !== undefined) {
      this.#waiting.push(body);
      this.#waitingBytes += body.length;
    }
    if (!this.#running) {
      this.#running = true;
      soon(this.#start);
    }
  }

  /**
   * Waits until the stream has accepted everything sent so far, or has failed.
   *
   * @returns Resolves immediately if nothing is queued.
   */
  flushed(): Promise<void> {
    if (!this.#running) return Promise.resolve();
    const takenBytes = this.#takenBytes + this.#waitingBytes;
    return new Promise((resolve) => this.#flushWaiters.push({ takenBytes, resolve }));
  }

  /** Frees the coalescing buffer, so that an idle connection has none. Call periodically. */
  trim(): void {
    this.#scratch = undefined;
  }

  /** Returning the promise to `soon()` would cost another promise and two microtasks. */
  readonly #start = (): void => void this.#run();

  async #run(): Promise<void> {
    try {
      for (let bytes = this.#next(); bytes !== undefined; bytes = this.#next()) {
        for (let at = 0; at < bytes.length;) {
          const count = await this.#sink.write(at === 0 ? bytes : bytes.subarray(at));
          at += count;
          this.#waitingBytes -= count;
          this.#takenBytes += count;
          this.#onWritten?.(count);
        }
        while (this.#flushWaiters.length > 0) {
          if (this.#flushWaiters[0]!.takenBytes > this.#takenBytes) break;
          this.#flushWaiters.shift()!.resolve();
        }
      }
    } catch (error) {
      this.#failed = true;
      this.#waiting = [];
      this.#waitingBytes = 0;
      this.#onFailed?.(error);
    }
    this.#running = false;
    if (this.#flushWaiters.length === 0) return;
    for (const { resolve } of this.#flushWaiters.splice(0)) resolve();
  }

  /**
   * Dequeues the bytes for the next write, valid until the next call. Returns `undefined` if
   * nothing is queued.
   */
  #next(): Uint8Array | undefined {
    let total = 0;
    let count = 0;
    for (const { length } of this.#waiting) {
      if (length >= bigPartBytes || total + length > gatherBytesMax) break;
      total += length;
      count++;
    }
    if (count <= 1) return this.#waiting.shift();
    const scratch = this.#scratchOf(total);
    const waiting = this.#waiting;
    for (let i = 0, at = 0; i < count; i++) {
      scratch.set(waiting[i]!, at);
      at += waiting[i]!.length;
    }
    this.#waiting = count === waiting.length ? [] : waiting.slice(count);
    return scratch.subarray(0, total);
  }

  #scratchOf(length: number): Uint8Array {
    let size = this.#scratch?.length ?? gatherBytesFirst;
    while (size < length) size *= 2;
    if (this.#scratch?.length !== size) this.#scratch = new Uint8Array(size);
    return this.#scratch;
  }
}
