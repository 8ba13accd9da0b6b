/**
 * Messages that were on their way from queue to queue when a backup was made. They arrive before anything is restored, so
 * that each is in one queue.
 *
 * This happens as in a cluster (`broker/keepers/outbox_keeper.ts`), but in the machines of the backup. What has no queue
 * to go to is dropped, as there; for dead letters, a queue is made.
 *
 * @module
 */

import {
  deadLetterQueueOf,
  isReplyQueue,
  type QueueInfo,
  queueSettings,
  SHARED_DEAD_SETTINGS,
  type Transfer,
} from "../../queue/mod.ts";
import {
  encodeTransfer,
  type MessageBounds,
  messageBoundsIn,
  nextPartitionOfKey,
  PublishArena,
  PublishBatch,
  readMessageDetails,
} from "../../wire/mod.ts";
import { addTransferred, isReturn } from "../keepers/outbox_keeper.ts";
import type { SavedEntry, SavedShard } from "./saved_shard.ts";

/** A message on its way, and the shard that it comes from. */
export interface SavedTransfer {
  readonly shard: number;
  readonly transfer: Transfer;
}

/** Rerouted messages are numbered as if they came from this shard, so that no mark makes them count as repeats. */
const REROUTED = 0xffff;

/** See the module comment. */
export class SavedTransfers {
  readonly #shards: readonly SavedShard[];
  readonly #transfers: readonly SavedTransfer[];
  /** By shard: the entries that have the messages. */
  readonly #entries: readonly ReadonlySet<number>[];
  /** By shard: the last transfer that is known. */
  readonly #newestIds: number[];
  #reroutedId = 0;

  /** Has everything in the shards come to rest but these transfers. */
  constructor(shards: readonly SavedShard[], transfers: Iterable<SavedTransfer>) {
    this.#shards = shards;
    this.#newestIds = shards.map(({ machine }) => machine.outbox.newestId);
    // Lanes of a queue that has grown can end in the same partition.
    const saved = [...transfers].sort((a, b) => a.transfer.id - b.transfer.id);
    for (const shard of shards) shard.rest();
    this.#transfers = [...saved, ...this.#newTransfers()];
    const entries = shards.map(() => new Set<number>());
    for (const { shard, transfer } of this.#transfers) {
      entries[shard]!.add(transfer.entryIndex);
      const { death, target } = transfer;
      if (death !== undefined) this.#makeQueue(target.queue, death.queue);
    }
    this.#entries = entries;
  }

  /** Keeps an entry if it has messages on their way. */
  notice(shard: number, entry: SavedEntry): void {
    if (this.#entries[shard]!.has(entry.index)) this.#shards[shard]!.keep(entry);
  }

  /** Lets all arrive. By then, every entry must have come by. */
  arrive(): void {
    for (let transfers = this.#transfers; transfers.length > 0; transfers = this.#newTransfers()) {
      for (const { shard, transfer } of transfers) this.#deliver(shard, transfer);
    }
  }

  /** What has arrived may go on to a queue that is fed. */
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

  #deliver(sourceShard: number, transfer: Transfer): void {
    const { target, id, entryIndex, position } = transfer;
    const queue = this.#find(target.queue);
    if (queue?.partitions[target.partition] === undefined) return;
    const messages = new PublishBatch(new PublishArena());
    const source = this.#shards[sourceShard]!;
    const { data } = source.entry(entryIndex);
    const bounds: MessageBounds = { start: 0, end: 0 };
    messageBoundsIn(data, position, bounds);
    addTransferred(messages, source, transfer, data, bounds);
    const comesBack = isReturn(transfer);
    let from = { sourceShard, firstId: id, lastId: id };
    for (let { partition } = target;;) {
      const place = queue.partitions[partition]!;
      const shard = this.#shards[place.shard]!;
      shard.ensurePartition(queue, place.id);
      const command = encodeTransfer({ partitionId: place.id, ...from, comesBack }, messages);
      let reply = shard.propose(command);
      if (reply.kind === "refused") {
        // The queue is full, which must not cost a message.
        shard.liftLimits(place.id);
        reply = shard.propose(command);
      }
      if (reply.kind !== "transferred" || reply.grownTo === undefined) return;
      partition = nextPartitionOfKey(readMessageDetails(data, bounds.start).key!, partition);
      from = { sourceShard: REROUTED, firstId: ++this.#reroutedId, lastId: this.#reroutedId };
    }
  }

  #find(name: string): QueueInfo | undefined {
    const queue = this.#shards[0]!.machine.catalog!.find(name);
    return queue?.state === "deleting" ? undefined : queue;
  }

  #makeQueue(name: string, diedIn: string): void {
    if (isReplyQueue(name) || this.#find(name) !== undefined) return;
    const isOwn = deadLetterQueueOf(diedIn) === name;
    this.#shards[0]!.apply({
      kind: "createQueue",
      name,
      settings: isOwn ? queueSettings({ maxDeliveries: 0 }) : SHARED_DEAD_SETTINGS,
      shardCount: this.#shards.length,
      acceptExisting: true,
    });
  }
}
