/**
 * The acks, nacks and rejections of a channel that the cluster has not confirmed yet.
 *
 * @module
 */

export class PendingSettles {
  readonly #batches = new Set<Promise<void>>();

  /** @param batch Must not reject. */
  add(batch: Promise<void>): void {
    this.#batches.add(batch);
    void batch.then(() => this.#batches.delete(batch));
  }

  /** Resolves when those that are pending now are done. `undefined` if there are none. */
  whenDone(): Promise<unknown> | undefined {
    return this.#batches.size === 0 ? undefined : Promise.all(this.#batches);
  }
}
