/**
 * State that the handlers attach to a channel or a connection.
 *
 * @module
 */

/** A class with one instance for each owner. The instance may have a `close()` method. */
export type PartClass<Owner, T extends object> = new (owner: Owner) => T;

interface Part {
  close?(): void | Promise<void>;
}

/** The parts of one owner. */
export class Parts<Owner> {
  readonly #owner: Owner;
  readonly #parts = new Map<PartClass<Owner, object>, Part>();

  constructor(owner: Owner) {
    this.#owner = owner;
  }

  get size(): number {
    return this.#parts.size;
  }

  get<T extends object>(type: PartClass<Owner, T>): T {
    let part = this.#parts.get(type);
    if (part === undefined) this.#parts.set(type, part = new type(this.#owner));
    return part as T;
  }

  /** Closes all parts concurrently, so that a slow or failing one does not delay the others. */
  async close(onError: (error: unknown) => void): Promise<void> {
    const close = async (part: Part): Promise<void> => await part.close?.();
    await Promise.all([...this.#parts.values()].map((part) => close(part).catch(onError)));
  }
}
