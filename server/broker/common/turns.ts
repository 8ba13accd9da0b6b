/**
 * Round-robin order for background work: tenants take turns, then the queues of each tenant, and
 * then the tasks of each queue.
 *
 * @module
 */

/** How many entries of a table are examined for each task that is taken. */
const SCAN_STEP = 64;

/**
 * A FIFO queue with constant amortized cost, unlike `Array.shift()` or the first key of a `Map`.
 */
class FifoQueue<T> {
  #items: T[] = [];
  #next = 0;

  get isEmpty(): boolean {
    return this.#items.length === 0;
  }

  push(item: T): void {
    this.#items.push(item);
  }

  /** The queue must not be empty. */
  shift(): T {
    const item = this.#items[this.#next++]!;
    if (2 * this.#next >= this.#items.length) {
      this.#items = this.#items.slice(this.#next);
      this.#next = 0;
    }
    return item;
  }
}

/** Owners that take turns. An owner is dropped with its last item, and rejoins at the back. */
class Rotation<Key, Item, Owner extends { readonly isEmpty: boolean; shift(): Item }> {
  readonly #owners = new Map<Key, Owner>();
  readonly #order = new FifoQueue<Key>();

  constructor(readonly create: () => Owner) {}

  get isEmpty(): boolean {
    return this.#order.isEmpty;
  }

  /** The caller must add an item to the owner. */
  of(key: Key): Owner {
    let owner = this.#owners.get(key);
    if (owner === undefined) {
      this.#owners.set(key, owner = this.create());
      this.#order.push(key);
    }
    return owner;
  }

  shift(): Item {
    const key = this.#order.shift();
    const owner = this.#owners.get(key)!;
    const item = owner.shift();
    if (owner.isEmpty) this.#owners.delete(key);
    else this.#order.push(key);
    return item;
  }
}

/** Tasks that wait for their turn. The queues without a tenant count as one tenant. */
export class Turns<T> {
  readonly #tenants = new Rotation<number | undefined, T, Rotation<string, T, FifoQueue<T>>>(
    () => new Rotation(() => new FifoQueue()),
  );

  get isEmpty(): boolean {
    return this.#tenants.isEmpty;
  }

  add(tenant: number | undefined, queue: string, task: T): void {
    this.#tenants.of(tenant).of(queue).push(task);
  }

  /** Removes the task whose turn it is. There must be one. */
  shift(): T {
    return this.#tenants.shift();
  }
}

/** A table of tasks that all queues share. */
export interface TaskTable<T> {
  /** The pending tasks. The iterator is read in steps, while the table changes. */
  scan(): Iterable<T>;
  keyOf(task: T): unknown;
  /** The queue that a task works for; `undefined` if the task cannot start, or is obsolete. */
  queueOf(task: T): string | undefined;
  tenantOf(queue: string): number | undefined;
}

/**
 * Serves a table in turns. The scan continues where it stopped, so a task at the end of the table
 * is found even if the head never runs out of work, and no call has to read a whole busy table.
 */
export class TableTurns<T> {
  readonly #table: TaskTable<T>;
  #turns = new Turns<T>();
  /** The keys of the tasks in `#turns`. */
  readonly #keys = new Set<unknown>();
  #scan: Iterator<T> | undefined;

  constructor(table: TaskTable<T>) {
    this.#table = table;
  }

  /**
   * Yields tasks for as long as the caller has capacity. A task that stays pending comes up again.
   */
  *take(): Generator<T, undefined> {
    // A scan in progress may have passed tasks that were added since, so a whole one follows it.
    let scans = this.#scan === undefined ? 1 : 2;
    while (scans > 0 || !this.#turns.isEmpty) {
      if (scans > 0 && !this.#scanSome()) scans--;
      if (this.#turns.isEmpty) continue;
      const task = this.#turns.shift();
      this.#keys.delete(this.#table.keyOf(task));
      if (this.#table.queueOf(task) !== undefined) yield task;
    }
  }

  clear(): void {
    if (this.#scan === undefined && this.#turns.isEmpty) return;
    this.#turns = new Turns();
    this.#keys.clear();
    this.#scan = undefined;
  }

  /** Returns `false` at the end of the table. */
  #scanSome(): boolean {
    const table = this.#table;
    this.#scan ??= table.scan()[Symbol.iterator]();
    for (let count = 0; count < SCAN_STEP; count++) {
      const { done, value: task } = this.#scan.next();
      if (done) {
        this.#scan = undefined;
        return false;
      }
      const key = table.keyOf(task);
      const queue = this.#keys.has(key) ? undefined : table.queueOf(task);
      if (queue === undefined) continue;
      this.#keys.add(key);
      this.#turns.add(table.tenantOf(queue), queue, task);
    }
    return true;
  }
}
