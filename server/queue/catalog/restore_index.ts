/**
 * The catalog's index of restores in progress (`docs/internals/design/backups.md`).
 *
 * A restore stages its queues, fills their partitions, and commits all of them with one command. A
 * staged queue whose name is free reserves that name in the catalog. One that replaces another
 * queue is a **shadow**: it has partitions, but no lookup finds it. The commit swaps the two, and
 * the replaced queue is the shadow until its partitions are deleted.
 *
 * ```text
 *                 state      restoration  tasks
 *   staged        creating   set          none
 *   committed     creating   set          create, once the replaced queues are deleted
 *   replaced      deleting   set          delete
 *   aborted       deleting                delete
 * ```
 *
 * @module
 */

import type { CatalogQueue } from "./catalog_queue.ts";
import { Counts } from "../structures/counts.ts";

/** A restore that is neither committed nor aborted. */
export interface OpenRestore {
  /** Sorted by id. */
  readonly queues: ReadonlySet<CatalogQueue>;
  /**
   * Whether its client must renew a lease, or else the leader aborts the restore. A restore by
   * `restoreQueue` has no lease.
   */
  readonly isLeased: boolean;
}

/** Whether a queue belongs to a restore that is not committed. */
export function isStaged({ info, tasks }: CatalogQueue): boolean {
  return info.restoration !== undefined && tasks.size === 0;
}

/** Staged and replaced queues. */
export class RestoreIndex {
  /** By name. */
  readonly shadows = new Map<string, CatalogQueue>();
  readonly #open = new Map<string, { queues: Set<CatalogQueue>; isLeased: boolean }>();
  /** By restore id: the number of replaced queues that still have partitions. */
  readonly #replaced = new Counts<string>();

  /** The restores that are neither committed nor aborted, by id. */
  get open(): ReadonlyMap<string, OpenRestore> {
    return this.#open;
  }

  isShadow(queue: CatalogQueue): boolean {
    return this.shadows.get(queue.info.name) === queue;
  }

  /** Whether queues that a committed restore replaces are still being deleted. */
  isReplacing(restoration: string | undefined): boolean {
    return restoration !== undefined && this.#replaced.of(restoration) !== 0;
  }

  addStaged(queue: CatalogQueue, isLeased: boolean): void {
    const id = queue.info.restoration!;
    const open = this.#open.get(id) ?? { queues: new Set<CatalogQueue>(), isLeased };
    this.#open.set(id, open);
    open.queues.add(queue);
  }

  /** Removes a queue from its open restore. Does nothing unless the queue is staged. */
  removeStaged(queue: CatalogQueue): void {
    const { restoration: id } = queue.info;
    if (id === undefined) return;
    const queues = this.#open.get(id)?.queues;
    if (queues?.delete(queue) && queues.size === 0) this.#open.delete(id);
  }

  addShadow(queue: CatalogQueue): void {
    this.shadows.set(queue.info.name, queue);
    this.#countReplaced(queue, 1);
  }

  removeShadow(queue: CatalogQueue): void {
    this.shadows.delete(queue.info.name);
    this.#countReplaced(queue, -1);
  }

  #countReplaced({ info: { state, restoration } }: CatalogQueue, change: number): void {
    if (state === "deleting" && restoration !== undefined) this.#replaced.add(restoration, change);
  }
}
