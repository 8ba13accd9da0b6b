/**
 * A value that can be replaced while in use, such as a certificate.
 *
 * @module
 */

/** Holds a value and notifies watchers when it is renewed. */
export class Renewable<T> {
  #current: T;
  readonly #watchers = new Set<() => void>();

  constructor(first: T) {
    this.#current = first;
  }

  get current(): T {
    return this.#current;
  }

  /** Replaces the value. */
  renew(next: T): void {
    this.#current = next;
    for (const renewed of this.#watchers) renewed();
  }

  /** Registers a callback for each renewal. Returns a function that unregisters it. */
  watch(renewed: () => void): () => void {
    this.#watchers.add(renewed);
    return () => this.#watchers.delete(renewed);
  }
}
