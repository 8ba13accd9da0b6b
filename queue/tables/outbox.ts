/**
 * Messages on their way from this shard to queues that may be in others: dead letters, messages that were
 * published together with an ack, copies for queues that are fed, and acked messages that go back to their partition.
 *
 * A transfer says where the message is in the log of this shard, and where it goes. It holds no body, so the
 * entry stays in the log. A keeper beside the leader (`broker/keepers/outbox_keeper.ts`) brings transfers to the
 * shard of their target, in the order of their ids, and has them removed here when they have arrived:
 *
 * ```text
 *   this shard                            shard of the target
 *   bury, settleAndPublish ─▶ transfer 7
 *                             transfer 8 ──▶ transfer {7, 8}: stored, mark of this shard is 8
 *   (removed) ◀── transferDone {7, 8} ◀───── "taken up to 8"
 * ```
 *
 * The target remembers, for each partition, the highest id that it has taken from each shard
 * (`transfer_marks.ts`). Messages up to that mark are not stored again. So every step may happen twice,
 * under different leaders. For that, the target of a transfer changes only after that target has rejected it for
 * good, because its key has moved (`reroute`).
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import type { Death, Transfer, TransferTarget } from "../format/transfer.ts";

/** The transfers to one partition. */
export interface TransferLane {
  readonly target: TransferTarget;
  /** In the order of their ids. */
  readonly transfers: ReadonlyMap<number, Transfer>;
}

/**
 * The transfers of one shard.
 *
 * @example A message dies
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const outbox = new Outbox(100);
 * const isTaken = outbox.bury({
 *   queue: "mail", partition: 0, offset: 17, entryIndex: 230, position: 1,
 *   deliveryCount: 10, reason: "maxDeliveries", detail: "no such address", atMs: 1_000,
 * }, "mail.dead");
 * assertEquals(isTaken, true);
 * assertEquals([...outbox.values()][0]?.target, { queue: "mail.dead", partition: 0 });
 * ```
 */
export class Outbox {
  readonly #capacity: number;
  /** By id. Ids rise, so the order of insertion is the order of ids. */
  readonly #transfers = new Map<number, Transfer>();
  /** By target, each with its oldest transfer first. */
  readonly #lanes = new Map<string, { target: TransferTarget; transfers: Map<number, Transfer> }>();
  #nextId = 1;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get size(): number {
    return this.#transfers.size;
  }

  get nextId(): number {
    return this.#nextId;
  }

  /** The id of the transfer that came last, 0 before the first. */
  get newestId(): number {
    return this.#nextId - 1;
  }

  /** The transfers by partition. */
  get lanes(): IteratorObject<TransferLane> {
    return this.#lanes.values();
  }

  /** How many more transfers it takes. */
  get room(): number {
    return this.#capacity - this.#transfers.size;
  }

  /** Finds the transfers to a partition, if there are any. */
  lane(target: TransferTarget): TransferLane | undefined {
    return this.#lanes.get(laneKey(target));
  }

  /**
   * Takes over a message that died, for the dead-letter queue. The caller takes it out
   * of its partition in the same command; its entry stays in the log for the outbox. Gives `false`
   * when the outbox is full. Then the message stays where it is, waits for `FULL_RETRY_MS`, and
   * dies later.
   */
  bury(death: Death, deadLetterQueue: string): boolean {
    if (this.room <= 0) return false;
    const target = { queue: deadLetterQueue, partition: 0 };
    const { queue, partition, offset, entryIndex, position } = death;
    const { deliveryCount, reason, detail, stack, atMs } = death;
    this.#add({
      id: this.#nextId++,
      target,
      entryIndex,
      position,
      death: {
        queue,
        partition,
        offset,
        deliveryCount,
        reason,
        ...(detail === undefined ? {} : { detail }),
        ...(stack === undefined ? {} : { stack }),
        atMs,
      },
    });
    return true;
  }

  /**
   * Takes over a message that was published with an ack, or a dead letter that is redriven. There must be room for it.
   */
  post(
    target: TransferTarget,
    entryIndex: number,
    position: number,
    as?: "return" | "redrive",
  ): void {
    invariant(this.room > 0, "Whoever posts a message has looked for room");
    const kind = as === undefined ? {} : { as };
    this.#add({ id: this.#nextId++, target, entryIndex, position, ...kind });
  }

  /**
   * How many more messages for a partition it takes that can wait where they are: copies, and dead letters that are
   * redriven. Half of the outbox is kept free of them, and each partition has a small share of what is left of the other
   * half. So partitions that take nothing always leave room for others. There will be room when something has arrived.
   */
  roomFor(target: TransferTarget): number {
    const left = this.#capacity / 2 - this.#transfers.size;
    const waiting = this.lane(target)?.transfers.size ?? 0;
    return Math.max(0, Math.ceil(left / LANES_WITH_ROOM - waiting));
  }

  /** Takes over a copy for a queue that is fed. Gives `false` when there is no room. */
  copy(target: TransferTarget, entryIndex: number, position: number): boolean {
    if (this.roomFor(target) === 0) return false;
    this.#add({ id: this.#nextId++, target, entryIndex, position, as: "copy" });
    return true;
  }

  /**
   * Takes over an acked message that goes back to its partition. Gives `false` when there is no
   * room: half of the outbox is kept free of these messages.
   */
  revive(target: TransferTarget, offset: number, entryIndex: number, position: number): boolean {
    if (this.#transfers.size * 2 >= this.#capacity) return false;
    const replayOf = { ...target, offset };
    this.#add({ id: this.#nextId++, target, entryIndex, position, replayOf });
    return true;
  }

  /**
   * A dead letter has arrived that was a request: now it goes to who has asked. Does nothing if the transfer is gone, as
   * that was done before.
   */
  answer(id: number, target: TransferTarget): void {
    const transfer = this.#transfers.get(id);
    if (transfer === undefined) return;
    this.done(id);
    const answer = { ...transfer, id: this.#nextId++, target };
    if (transfer.death?.stack === undefined) return this.#add(answer);
    // The requester may have no permission to read dead letters, so it gets no details of the worker's code.
    const { stack: _, ...death } = transfer.death;
    this.#add({ ...answer, death });
  }

  /**
   * Moves transfers to the lane of another partition. They keep their ids, and so their order, unless that partition has
   * stored a higher id (`takenId`) and would discard them as repeats. Only a keeper of an older version, or a recovery from
   * a lost majority, causes that. Transfers that are no longer in the lane of `from` are skipped.
   */
  reroute(from: TransferTarget, partition: number, ids: readonly number[], takenId: number): void {
    const target = { queue: from.queue, partition };
    const source = this.#lanes.get(laneKey(from));
    const moved: Transfer[] = [];
    for (const id of ids) {
      const transfer = source?.transfers.get(id);
      if (transfer === undefined) continue;
      source!.transfers.delete(id);
      if (id <= takenId) this.#transfers.delete(id);
      const rerouted = { ...transfer, id: id <= takenId ? this.#nextId++ : id, target };
      this.#transfers.set(rerouted.id, rerouted);
      moved.push(rerouted);
    }
    if (moved.length === 0) return;
    if (source!.transfers.size === 0) this.#lanes.delete(laneKey(from));
    const all = [...this.lane(target)?.transfers.values() ?? [], ...moved]
      .sort((a, b) => a.id - b.id);
    const transfers = new Map(all.map((transfer) => [transfer.id, transfer]));
    this.#lanes.set(laneKey(target), { target, transfers });
  }

  /** Whether a partition with a higher number than the target has no room for more copies. */
  isFullAbove({ queue, partition }: TransferTarget): boolean {
    return this.lanes.some(({ target }) =>
      target.queue === queue && target.partition > partition && this.roomFor(target) === 0
    );
  }

  /** Removes a transfer that has arrived, unless that was done before. */
  done(id: number): void {
    const transfer = this.#transfers.get(id);
    if (transfer === undefined) return;
    this.#transfers.delete(id);
    const key = laneKey(transfer.target);
    const { transfers } = this.#lanes.get(key)!;
    transfers.delete(id);
    if (transfers.size === 0) this.#lanes.delete(key);
  }

  /** Goes over the transfers in the order of their ids. */
  values(): IterableIterator<Transfer> {
    return this.#transfers.values();
  }

  /** The oldest entry of the log that a transfer needs, `undefined` where there is none. */
  get firstEntryIndex(): number | undefined {
    let first: number | undefined;
    for (const { entryIndex } of this.#transfers.values()) {
      if (entryIndex < (first ?? Infinity)) first = entryIndex;
    }
    return first;
  }

  restoreNextId(nextId: number): void {
    this.#nextId = nextId;
  }

  /** Adds a transfer of a snapshot. They come in the order of their ids. */
  restore(transfer: Transfer): void {
    this.#add(transfer);
  }

  /** Checks everything that must hold between two commands. */
  checkInvariants(): void {
    invariant(this.#transfers.size <= this.#capacity, "An outbox holds no more than it may");
    let lastId = 0;
    for (const [id, transfer] of this.#transfers) {
      invariant(transfer.id === id && id > lastId, "Transfers are in the order of their ids");
      invariant(
        this.#lanes.get(laneKey(transfer.target))?.transfers.get(id) === transfer,
        "A transfer is in the lane of its target",
      );
      lastId = id;
    }
    invariant(lastId < this.#nextId, "The next id is a new one");
    let inLanes = 0;
    for (const { transfers } of this.#lanes.values()) {
      invariant(transfers.size > 0, "Only lanes with transfers are kept");
      let lastOfLane = 0;
      for (const id of transfers.keys()) {
        invariant(id > lastOfLane, "The transfers of a lane are in the order of their ids");
        lastOfLane = id;
      }
      inLanes += transfers.size;
    }
    invariant(inLanes === this.#transfers.size, "Every lane holds transfers of the outbox");
  }

  #add(transfer: Transfer): void {
    const { id, target } = transfer;
    this.#transfers.set(id, transfer);
    const key = laneKey(target);
    const lane = this.#lanes.get(key);
    if (lane === undefined) this.#lanes.set(key, { target, transfers: new Map([[id, transfer]]) });
    else lane.transfers.set(id, transfer);
  }
}

/** So many partitions can hold up messages before the others have half as much room. */
const LANES_WITH_ROOM = 50;

/** How long a message waits that should die while the outbox is full. */
export const FULL_RETRY_MS = 1_000;

/** Tells one partition that messages go to from the others. */
export function laneKey({ queue, partition }: TransferTarget): string {
  return `${partition}/${queue}`;
}
