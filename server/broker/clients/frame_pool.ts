/**
 * A pool of reusable buffers for large delivery frames.
 *
 * A new buffer per frame must be zero-filled, and soon triggers a full garbage collection in V8
 * (`docs/internals/design/process.md`). The pool is small; if slow clients hold all of it, frames
 * are allocated individually.
 *
 * @module
 */

export class FramePool {
  readonly #countMax: number;
  readonly #bufferBytes: number;
  /** Weak references, so that an idle node releases the memory. */
  readonly #free: WeakRef<Uint8Array>[] = [];
  #takenCount = 0;

  constructor(countMax: number, bufferBytes: number) {
    this.#countMax = countMax;
    this.#bufferBytes = bufferBytes;
  }

  /** Returns a buffer, which may contain an earlier frame; `undefined` if all are in use. */
  acquire(): Uint8Array | undefined {
    if (this.#takenCount === this.#countMax) return undefined;
    this.#takenCount++;
    return this.#free.pop()?.deref() ?? new Uint8Array(this.#bufferBytes);
  }

  /** Returns a buffer to the pool. It must no longer be read. */
  release(buffer: Uint8Array): void {
    this.#takenCount--;
    this.#free.push(new WeakRef(buffer));
  }
}
