/**
 * Which messages in transit a restore keeps (`docs/internals/design/backups.md`). A message belongs
 * to its target, so it is kept if the target is restored, whether or not its source is.
 *
 * @module
 */

import { isReplyQueue, type QueueInfo, type ShardMachine } from "../../queue/mod.ts";
import { addCount } from "../../queue/structures/counts.ts";

export class RestoreScope {
  readonly #names: ReadonlySet<string>;
  readonly #partitionIds: ReadonlySet<number>;
  /** The restored queues, and the queues that fan out to them, directly or not. */
  readonly #upstream: Set<string>;
  readonly #skipped = new Map<string, number>();

  /** Both lists have the names and ids of the backup. */
  constructor(restored: readonly QueueInfo[], all: readonly QueueInfo[]) {
    this.#names = new Set(restored.map(({ name }) => name));
    this.#partitionIds = new Set(restored.flatMap((one) => one.partitions.map(({ id }) => id)));
    this.#upstream = new Set(this.#names);
    const feeds = all.flatMap(({ name, settings }) =>
      settings.feeds.map(({ queue }) => ({ name, queue }))
    );
    const sources = Map.groupBy(feeds, ({ queue }) => queue);
    for (const queue of this.#upstream) {
      for (const { name } of sources.get(queue) ?? []) this.#upstream.add(name);
    }
  }

  /** Whether pending copies must be delivered beforehand, because their source is not restored. */
  readonly mustDeliver = (sourceId: number, queue: string): boolean =>
    !this.#partitionIds.has(sourceId) && this.#upstream.has(queue);

  /** Records a message in transit, in case it leaves the restored queues. */
  noteTransfer(sourceId: number, queue: string): void {
    if (this.#isSkipped(sourceId, queue)) addCount(this.#skipped, queue, 1);
  }

  /** Counts the pending copies that are restored with their source, and continue to wait there. */
  waitingIn(machines: readonly ShardMachine[]): number {
    return machines.flatMap((machine) => machine.pendingCopies())
      .filter(({ source, target }) =>
        this.#partitionIds.has(source.id) && this.#names.has(target.queue)
      )
      .reduce((sum, { count }) => sum + count, 0);
  }

  /** By target: the messages in transit from restored queues or topics to others. */
  skippedIn(machines: readonly ShardMachine[]): ReadonlyMap<string, number> {
    const skipped = new Map(this.#skipped);
    for (const { source, target, count } of machines.flatMap((one) => one.pendingCopies())) {
      if (this.#isSkipped(source.id, target.queue)) addCount(skipped, target.queue, count);
    }
    return skipped;
  }

  /** No client waits for a reply from before the backup. */
  #isSkipped(sourceId: number, queue: string): boolean {
    return this.#partitionIds.has(sourceId) && !this.#names.has(queue) && !isReplyQueue(queue);
  }
}
