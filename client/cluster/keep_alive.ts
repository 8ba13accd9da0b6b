/**
 * Keeps the process alive while the client has pending work, and lets it exit otherwise.
 *
 * @module
 */

import type { ClientRuntime } from "../../lib/runtime/runtime.ts";

export class KeepAlive {
  readonly #runtime: ClientRuntime;
  /** The number of pending `during` calls. */
  #waitCount = 0;
  #isHeld = false;
  #isClosed = false;

  constructor(runtime: ClientRuntime) {
    this.#runtime = runtime;
  }

  get isHeld(): boolean {
    return this.#isHeld;
  }

  /** Keeps the process alive until {@linkcode releaseIfIdle} finds nothing pending. */
  acquire(): void {
    if (this.#isHeld || this.#isClosed) return;
    this.#isHeld = true;
    this.#runtime.keepAlive?.(true);
  }

  /** Keeps the process alive until `work` settles. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    this.#waitCount++;
    this.acquire();
    try {
      return await work();
    } finally {
      this.#waitCount--;
    }
  }

  /** Lets the process exit, unless a `during` call is pending. */
  releaseIfIdle(): void {
    if (this.#waitCount > 0 || !this.#isHeld) return;
    this.#isHeld = false;
    this.#runtime.keepAlive?.(false);
  }

  /** Permanently lets the process exit. After the close, no sweep calls {@linkcode releaseIfIdle}. */
  close(): void {
    this.#isClosed = true;
    this.#isHeld = false;
    this.#runtime.keepAlive?.(false);
  }
}
