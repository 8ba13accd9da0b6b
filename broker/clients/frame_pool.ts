/**
 * Memory for long deliver frames, which is used again once a frame was sent.
 *
 * New memory for each frame has to be filled with zeros, and soon makes V8 search its whole heap
 * (`docs/design/process.md`). The pool is small: if slow clients hold all of it, frames get memory of their own.
 *
 * @module
 */

/** See the module comment. */
export class FramePool {
  readonly #countMax: number;
  readonly #bufferBytes: number;
  /** Weak, so that a node without deliveries gives the memory back. */
  readonly #free: WeakRef<Uint8Array>[] = [];
  #takenCount = 0;

  constructor(countMax: number, bufferBytes: number) {
    this.#countMax = countMax;
    this.#bufferBytes = bufferBytes;
  }

  /** Hands out a buffer, which may have the bytes of an earlier frame; `undefined` where all are in use. */
  take(): Uint8Array | undefined {
    if (this.#takenCount === this.#countMax) return undefined;
    this.#takenCount++;
    return this.#free.pop()?.deref() ?? new Uint8Array(this.#bufferBytes);
  }

  /** Takes back a buffer that nobody reads any more. */
  giveBack(buffer: Uint8Array): void {
    this.#takenCount--;
    this.#free.push(new WeakRef(buffer));
  }
}
