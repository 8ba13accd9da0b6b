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
  #isActive = false;
  #isClosed = false;

  constructor(runtime: ClientRuntime) {
    this.#runtime = runtime;
  }

  get isActive(): boolean {
    return this.#isActive;
  }

  /** Keeps the process alive until {@linkcode releaseIfIdle} finds nothing pending. */
  acquire(): void {
    if (this.#isActive || this.#isClosed) return;
    this.#isActive = true;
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
    if (this.#waitCount > 0 || !this.#isActive) return;
    this.#isActive = false;
    this.#runtime.keepAlive?.(false);
  }

  /**
   * Permanently lets the process exit. After the close, no sweep calls {@linkcode releaseIfIdle}.
   */
  close(): void {
    this.#isClosed = true;
    this.#isActive = false;
    this.#runtime.keepAlive?.(false);
  }
}
