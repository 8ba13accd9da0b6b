/**
 * The outgoing frames of a connection. The frames of one turn, and all that are added during a
 * write, go out in one write.
 *
 * @module
 */

import type { ByteStream, Clock } from "../../../../lib/runtime/runtime.ts";
import { soon } from "../../../../lib/runtime/soon.ts";
import { FrameWriter, NO_BYTES } from "../codec/mod.ts";

/** A larger buffer is not kept for reuse. */
const KEPT_BYTES_MAX = 1024 * 1024;

export interface OutputEvents {
  /** Called before and after each write, when `unsentBytes` has changed. */
  progressed(): void;
  failed(error: unknown): void;
}

export class Output {
  /** When the oldest unsent bytes were passed to the socket, on the monotonic clock. */
  waitingSinceMs: number | undefined;
  /** When the socket last accepted bytes. */
  wroteAtMs: number;
  /** Lowers the size of a buffer that is kept for reuse, which no limit counts. */
  keptBytesMax: number = Infinity;
  readonly #stream: ByteStream;
  readonly #clock: Clock;
  readonly #events: OutputEvents;
  readonly #frames = new FrameWriter(NO_BYTES);
  #spare = NO_BYTES;
  /** The bytes that remain of the current write. */
  #writingBytes = 0;
  #isFlushing = false;
  #isClosed = false;
  #onFlushed: (() => void) | undefined;

  constructor(stream: ByteStream, clock: Clock, events: OutputEvents) {
    this.#stream = stream;
    this.#clock = clock;
    this.#events = events;
    this.wroteAtMs = clock.monotonic();
  }

  get unsentBytes(): number {
    return this.#frames.length + this.#writingBytes;
  }

  set frameMax(bytes: number) {
    this.#frames.frameMax = bytes;
  }

  /** Returns the buffer to append frames to, and schedules its write. */
  frames(): FrameWriter {
    if (!this.#isFlushing) {
      this.#isFlushing = true;
      soon(this.#flush);
    }
    return this.#frames;
  }

  /** Calls back once everything is written. Replaces an earlier callback. */
  whenFlushed(callback: () => void): void {
    if (this.#isFlushing) this.#onFlushed = callback;
    else callback();
  }

  /** Frees the buffers, unless they are in use. */
  trim(): void {
    if (!this.#isFlushing) this.#frames.bytes = this.#spare = NO_BYTES;
  }

  /** Drops all unsent and future frames. */
  close(): void {
    this.#isClosed = true;
    this.#frames.length = this.#writingBytes = 0;
    this.#frames.bytes = this.#spare = NO_BYTES;
  }

  readonly #flush = async (): Promise<void> => {
    const frames = this.#frames;
    try {
      while (frames.length > 0 && !this.#isClosed) {
        const { bytes, length } = frames;
        frames.bytes = this.#spare;
        frames.length = 0;
        this.#spare = NO_BYTES;
        this.#writingBytes = length;
        this.waitingSinceMs = this.#clock.monotonic();
        this.#events.progressed();
        while (this.#writingBytes > 0) {
          const count = await this.#stream.write(
            bytes.subarray(length - this.#writingBytes, length),
          );
          if (this.#isClosed) return;
          this.#writingBytes -= count;
          this.wroteAtMs = this.#clock.monotonic();
          if (this.#writingBytes > 0) this.#events.progressed();
        }
        if (bytes.length <= Math.min(this.keptBytesMax, KEPT_BYTES_MAX)) this.#spare = bytes;
        this.waitingSinceMs = undefined;
        this.#events.progressed();
      }
    } catch (error) {
      this.close();
      this.#events.failed(error);
    } finally {
      frames.length = 0;
      this.#isFlushing = false;
      this.#onFlushed?.();
    }
  };
}
