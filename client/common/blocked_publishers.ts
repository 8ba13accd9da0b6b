/**
 * Tracks whether any publisher of a client waits for disk space or memory, for the `onBlocked` option.
 *
 * @module
 */

export class BlockedPublishers {
  readonly #blocked = new Set<object>();
  readonly #listener: (reason: Error | undefined) => void;

  constructor(listener: (reason: Error | undefined) => void) {
    this.#listener = listener;
  }

  has(publisher: object): boolean {
    return this.#blocked.has(publisher);
  }

  /** Records why a publisher waits, or that it does not. */
  set(publisher: object, reason: Error | undefined): void {
    const wasBlocked = this.#blocked.size > 0;
    if (reason === undefined) this.#blocked.delete(publisher);
    else this.#blocked.add(publisher);
    // Deferred, so that a listener that throws cannot interrupt the client's sweep.
    if (wasBlocked !== this.#blocked.size > 0) queueMicrotask(() => this.#listener(reason));
  }
}
