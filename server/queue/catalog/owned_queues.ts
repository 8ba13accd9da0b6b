/**
 * Temporary queues. Each belongs to a session of shard 0, and is deleted by the command that closes
 * or expires that session. Sessions survive a failover, so these queues do too.
 *
 * @module
 */

import type { QueueInfo } from "../../../format/queue_info.ts";
import { refused, type Reply } from "../../../format/replies.ts";
import type { CatalogQueue } from "./catalog_queue.ts";

/** The temporary queues that are not being deleted, by owner. */
export class OwnedQueues {
  readonly #byOwner = new Map<number, Set<CatalogQueue>>();

  /** The queues of a session, in creation order. */
  of(sessionId: number): CatalogQueue[] {
    return [...this.#byOwner.get(sessionId) ?? []];
  }

  add(queue: CatalogQueue): void {
    const { owner, state } = queue.info;
    if (owner === undefined || state === "deleting") return;
    this.#byOwner.set(owner, (this.#byOwner.get(owner) ?? new Set<CatalogQueue>()).add(queue));
  }

  remove(queue: CatalogQueue): void {
    const { owner } = queue.info;
    if (owner === undefined) return;
    const queues = this.#byOwner.get(owner)!;
    queues.delete(queue);
    if (queues.size === 0) this.#byOwner.delete(owner);
  }
}

/** Rejects the creation of a queue that exists with another owner, or with none. */
export function ownerRejection({ name, owner }: QueueInfo, wanted?: number): Reply | undefined {
  if (owner === wanted) return undefined;
  const problem = owner === undefined
    ? "already exists, and is not temporary"
    : wanted === undefined
    ? "already exists as a temporary queue"
    : "is a temporary queue of another client";
  return refused("queueLocked", `Queue "${name}" ${problem}. Choose another name`);
}
