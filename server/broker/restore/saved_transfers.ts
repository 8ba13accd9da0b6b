/**
 * Completes the transfers that were in transit between queues when a backup was taken, so that each
 * message is in exactly one queue before the restore.
 *
 * This works as in a cluster (`server/broker/reconcilers/outbox_reconciler.ts`), but on the
 * backup's state machines. A message without a target queue is dropped; a missing dead-letter queue
 * is created. Pending copies are delivered too, unless they are restored with the queue or topic
 * they wait in.
 *
 * @module
 */

import { isReplyQueue, type QueueInfo, type Transfer } from "../../queue/mod.ts";
import { deadLetterQueueOf } from "../../../format/queue_name.ts";
import { keepsUnroutable } from "../../../format/rules/dead_letter_route.ts";
import { entriesOf } from "../../../format/transfer.ts";
import {
  checkpointIn,
  commandPartitionId,
  decodeMessage,
  encodeTransfer,
  type MessageBounds,
  messageBoundsIn,
  nextPartitionOfKey,
  PublishArena,
  PublishBatch,
  readMessageDetails,
} from "../../../lib/wire/mod.ts";
import { DelayedCopies } from "../common/delayed_routes.ts";
import { addTransferred, isReturn } from "../reconcilers/transferred_message.ts";
import { PendingCopies, UNSENT_ID } from "../backup/pending_copies.ts";
import { completeTasks } from "./catalog_tasks.ts";
import { unrestorableError } from "./scratch_cluster.ts";
import type { RestoreScope } from "./restore_scope.ts";
import type { SavedEntry, SavedShard } from "./saved_shard.ts";
import { diversionOf, mayBeDiverted } from "../reconcilers/routed_dead_letters.ts";
import { deadLetterQueueCreation } from "../reconcilers/outbox_reconciler.ts";
import type { SavedTransfer } from "../backup/backup_reader.ts";
import { ANY_PUBLISHER } from "../../../format/users.ts";

/**
 * The fake source shard of rerouted messages, so that the target does not drop them as duplicates.
 */
const REROUTED = 0xffff;

export class SavedTransfers {
  readonly #shards: readonly SavedShard[];
  #transfers: readonly SavedTransfer[];
  /** By shard: the entries that hold the messages. */
  readonly #entries: readonly Set<number>[];
  /** By shard: the ID of the last known transfer. */
  readonly #newestIds: number[];
  /** By shard: the number of pending copies that are collected, and the last entry with any. */
  readonly #collected: { count: number; index: number }[];
  readonly #delayedCopies = new DelayedCopies(() => this.#shards[0]!.machine.catalog);
  #reroutedId = 0;

  /** Quiesces the shards, and collects the saved transfers plus any that quiescing creates. */
  constructor(shards: readonly SavedShard[], transfers: Iterable<SavedTransfer>) {
    this.#shards = shards;
    this.#newestIds = shards.map(({ machine }) => machine.outbox.newestId);
    this.#collected = shards.map(() => ({ count: 0, index: 0 }));
    const all = [...transfers];
    const isUnsent = ({ transfer }: SavedTransfer) => transfer.id === UNSENT_ID;
    // Sort by ID to keep the order: if the target queue has grown, transfers for different
    // partitions can end up in the same one.
    const saved = all.filter((one) => !isUnsent(one)).sort((a, b) => a.transfer.id - b.transfer.id);
    const level = Math.max(...shards.map(({ machine }) => machine.level));
    for (const shard of shards) {
      shard.detachSessions();
      // During an upgrade, a transfer may need a level that its target has yet to reach.
      shard.apply({ kind: "raiseLevel", level });
    }
    // A partition is restored with the settings in the catalog, so its state must match them.
    this.#completeTasks();
    for (const shard of shards) shard.quiesce();
    // Finish the deletions that had not reached the catalog.
    for (
      const { queueName, queueId } of shards.flatMap((one) => [...one.machine.retired.values()])
    ) {
      shards[0]!.apply({ kind: "deleteQueue", name: queueName, queueId });
    }
    this.#transfers = [...saved, ...all.filter(isUnsent).sort(inLogOrder), ...this.#newTransfers()];
    const entries = shards.map(() => new Set<number>());
    for (const { shard, transfer } of this.#transfers) {
      for (const index of entriesOf(transfer)) entries[shard]!.add(index);
      const { death, target } = transfer;
      // The restore is planned before any message is read, so it must allow for a failed route.
      const needed = death?.route ? this.#fallbackOf(transfer) : death && target.queue;
      if (needed !== undefined) this.#createQueue(needed, death!.queue);
    }
    this.#entries = entries;
  }

  /** Adds the pending copies that the restore needs. Call this before any entry is read. */
  collectCopies(scope: RestoreScope): void {
    const copies = this.#newCopies(scope);
    for (const { shard, transfer } of copies) this.#entries[shard]!.add(transfer.entryIndex);
    this.#transfers = this.#transfers.concat(copies);
  }

  /** Retains an entry if it holds messages in transit. */
  retainIfNeeded(shard: number, entry: SavedEntry): void {
    if (this.#entries[shard]!.has(entry.index)) this.#shards[shard]!.keep(entry);
  }

  /** Delivers all transfers. Every entry must have been passed to `retainIfNeeded()` first. */
  deliverAll(scope: RestoreScope): void {
    for (let transfers = this.#transfers; transfers.length > 0;) {
      for (const { shard, transfer } of transfers) this.#deliver(scope, shard, transfer);
      transfers = this.#newTransfers().concat(this.#newCopies(scope));
    }
  }

  /**
   * Returns the pending copies to deliver that were added since the last call. They also stay in
   * their source, which is not restored.
   */
  #newCopies({ mustDeliver }: RestoreScope): readonly SavedTransfer[] {
    return this.#shards.flatMap(({ machine }, shard) => {
      const before = this.#collected[shard]!;
      const count = machine.pendingCopies()
        .filter(({ source, target }) => mustDeliver(source.id, target.queue))
        .reduce((sum, { count }) => sum + count, 0);
      if (count === before.count) return [];
      this.#collected[shard] = { count, index: machine.appliedIndex };
      const copies = new PendingCopies(mustDeliver);
      return Iterator.from(machine.capture().parts()).flatMap((part) => copies.take(part))
        .flatMap(({ transfers }) => transfers).filter(({ entryIndex }) => entryIndex > before.index)
        .map((transfer) => ({ shard, transfer })).toArray().sort(inLogOrder);
    });
  }

  /**
   * Returns the transfers added since the last call: a delivered message may fan out to further
   * queues.
   */
  #newTransfers(): readonly SavedTransfer[] {
    return this.#shards.flatMap(({ machine: { outbox } }, shard) => {
      const before = this.#newestIds[shard]!;
      if (outbox.newestId === before) return [];
      this.#newestIds[shard] = outbox.newestId;
      return [...outbox.lanes].flatMap(({ transfers }) => [...transfers.values()])
        .filter(({ id }) => id > before).sort((a, b) => a.id - b.id)
        .map((transfer) => ({ shard, transfer }));
    });
  }

  #deliver(scope: RestoreScope, sourceShard: number, transfer: Transfer, isDiverted = false): void {
    const { target, id, entryIndex, position } = transfer;
    const queue = this.#find(target.queue);
    const source = this.#shards[sourceShard]!;
    const { data } = source.entry(entryIndex);
    if (!transfer.death?.route?.byKey) scope.noteTransfer(commandPartitionId(data), target.queue);
    const hasTarget = queue !== undefined;
    if (mayBeDiverted(transfer) && this.#divert(scope, sourceShard, transfer, hasTarget)) return;
    if (queue?.partitions[target.partition] === undefined) return;
    const messages = new PublishBatch(new PublishArena());
    const bounds: MessageBounds = { start: 0, end: 0 };
    messageBoundsIn(data, position, bounds);
    const checkpointIndex = transfer.death?.checkpointIndex;
    addTransferred(
      messages,
      source,
      transfer,
      data,
      bounds,
      queue.partitions[0]!.id,
      this.#delayedCopies,
      checkpointIndex === undefined ? undefined : checkpointIn(source.entry(checkpointIndex).data),
    );
    const head = {
      comesBack: isReturn(transfer),
      publishers: [transfer.publisher ?? ANY_PUBLISHER],
    };
    let from = isDiverted || id === UNSENT_ID
      ? this.#nextRerouted()
      : { sourceShard, firstId: id, lastId: id };
    for (let { partition } = target;;) {
      const place = queue.partitions[partition]!;
      const shard = this.#shards[place.shard]!;
      // The shard keeps the command. Copy it, or its whole arena would stay in memory.
      const command = encodeTransfer({ partitionId: place.id, ...from, ...head }, messages)
        .slice();
      const unrouted = (): number => queue.topic ? shard.machine.stats(place.id)!.dropped : 0;
      const unroutedBefore = unrouted();
      const reply = shard.propose(command);
      if (reply.kind === "refused") throw unrestorableError(reply.message, queue.name);
      if (unrouted() > unroutedBefore) return this.#keep(scope, sourceShard, transfer);
      if (reply.kind !== "transferred" || reply.grownTo === undefined) return;
      partition = nextPartitionOfKey(readMessageDetails(data, bounds.start).key!, partition);
      from = this.#nextRerouted();
    }
  }

  #nextRerouted(): { sourceShard: number; firstId: number; lastId: number } {
    return { sourceShard: REROUTED, firstId: ++this.#reroutedId, lastId: this.#reroutedId };
  }

  /** Handles a dead letter that does not go to its current target. Returns whether it did. */
  #divert(scope: RestoreScope, shard: number, transfer: Transfer, hasTarget: boolean): boolean {
    const { data } = this.#shards[shard]!.entry(transfer.entryIndex);
    const bounds: MessageBounds = { start: 0, end: 0 };
    messageBoundsIn(data, transfer.position, bounds);
    const { headers } = decodeMessage(data, bounds.start, bounds.end);
    const diversion = diversionOf(transfer, headers, hasTarget);
    if (diversion === undefined) return false;
    // A dead letter stays in `NAME.dead`, even if it has been there before.
    if (!diversion.queue && transfer.target.queue === this.#fallbackOf(transfer)) return false;
    if (diversion.queue === undefined) this.#keep(scope, shard, transfer);
    else this.#redirect(scope, shard, transfer, diversion.queue);
    return true;
  }

  /** Delivers a dead letter that cannot take its route to `NAME.dead`, if its queue keeps it. */
  #keep(scope: RestoreScope, shard: number, transfer: Transfer): void {
    const fallback = this.#fallbackOf(transfer);
    if (fallback !== undefined) this.#redirect(scope, shard, transfer, fallback);
  }

  #fallbackOf({ death }: Transfer): string | undefined {
    const source = death?.route && this.#find(death.queue);
    return source && keepsUnroutable(source.settings) ? deadLetterQueueOf(source.name) : undefined;
  }

  #redirect(scope: RestoreScope, shard: number, transfer: Transfer, queue: string): void {
    const { byKey: _, ...route } = transfer.death!.route!;
    const death = { ...transfer.death!, route };
    this.#deliver(scope, shard, { ...transfer, target: { queue, partition: 0 }, death }, true);
  }

  #find(name: string): QueueInfo | undefined {
    const queue = this.#shards[0]!.machine.catalog!.find(name);
    // A queue that was being restored has no partitions yet, and is skipped.
    return queue?.state === "deleting" || queue?.restoration !== undefined ? undefined : queue;
  }

  /** Completes the catalog's pending changes of one queue, or of all. */
  #completeTasks(name?: string): void {
    const catalog = this.#shards[0]!.machine.catalog!;
    completeTasks(
      this.#shards,
      ({ queueName }) =>
        (name ?? queueName) === queueName && catalog.find(queueName)?.restoration === undefined,
    );
  }

  #createQueue(name: string, diedIn: string): void {
    if (isReplyQueue(name) || this.#find(name) !== undefined) return;
    // A queue of this name may be in deletion.
    this.#completeTasks(name);
    // In a cluster, dead letters would wait while a policy has its maximum number of queues. Here
    // they would be lost.
    for (const policy of this.#shards[0]!.machine.catalog!.policies.of(name)) {
      this.#shards[0]!.apply({ kind: "setPolicy", policy: { ...policy, maxQueues: 0 } });
    }
    this.#shards[0]!.apply(deadLetterQueueCreation(name, diedIn, this.#shards.length));
    this.#completeTasks(name);
  }
}

/** The order of publishing, which a key keeps even if its copies wait for different partitions. */
function inLogOrder({ transfer: a }: SavedTransfer, { transfer: b }: SavedTransfer): number {
  return a.entryIndex - b.entryIndex || a.position - b.position;
}
