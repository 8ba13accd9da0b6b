/**
 * The memory behind messages that arrived in one frame.
 *
 * Copying each body would cost a consumer 10% or more of its throughput, so bodies are views into
 * shared copies. The application may transfer a body's buffer to another thread, which detaches
 * every view of that copy. Later reads therefore use the original bytes, which the client keeps
 * private.
 *
 * @module
 */

/**
 * The size of one copy: large enough to be fast, small enough that retaining one body wastes little
 * memory.
 */
const copyBytes = 32_768;

export class MessageMemory {
  #copy = emptyBytes;
  /** The buffer of the copy, once a view has needed it. */
  #buffer: ArrayBuffer | undefined;
  /** The offset of the copy in `records`. */
  #start = 0;

  constructor(
    /** The message records. Never exposed to the application. */
    readonly records: Uint8Array,
  ) {}

  /** Returns a view of a copy of this range, safe to expose to the application. */
  safeView(start: number, end: number): Uint8Array {
    const { length } = this.#copy;
    // A length of 0 means that there is no copy yet, or that the application transferred its
    // buffer.
    if (length === 0 || start < this.#start || end > this.#start + length) {
      this.#copy = this.records.slice(start, Math.max(end, start + copyBytes));
      this.#buffer = undefined;
      this.#start = start;
      if (this.#copy.length === end - start) return this.#copy;
    }
    // Faster than `subarray()`.
    return new Uint8Array(this.#buffer ??= this.#copy.buffer, start - this.#start, end - start);
  }
}

const emptyBytes = new Uint8Array();
