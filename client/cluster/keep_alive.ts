/**
 * Keeps the process alive while the client has pending work, and lets it exit otherwise.
 *
 * @module
 */

import type { ClientRuntime } from "../../runtime/runtime.ts";

export class KeepAlive {
  readonly #runtime: ClientRuntime;
  /** The number of pending `during` calls. */
  #waitCount = 0;
  #isAwake = false;
  #isClosed = false;

  constructor(runtime: ClientRuntime) {
    this.#runtime = runtime;
  }

  /** Keeps the process alive until {@linkcode rest} finds nothing pending. */
  wake(): void {
    if (this.#isAwake || this.#isClosed) return;
    this.#isAwake = true;
    this.#runtime.keepAlive?.(true);
  }

  /** Keeps the process alive until `work` settles. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    this.#waitCount++;
    this.wake();
    try {
      return await work();
    } finally {
      this.#waitCount--;
    }
  }

  /** Lets the process exit, unless a `during` call is pending. */
  rest(): void {
    if (this.#waitCount > 0 || !this.#isAwake) return;
    this.#isAwake = false;
    this.#runtime.keepAlive?.(false);
  }

  /** Permanently lets the process exit. After the close, no sweep calls {@linkcode rest}. */
  close(): void {
    this.#isClosed = true;
    this.#isAwake = false;
    this.#runtime.keepAlive?.(false);
  }
}
