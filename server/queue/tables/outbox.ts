/**
 * Messages in transit from this shard to queues in any shard, such as dead letters, messages
 * published with an ack, fan-out copies, and redriven or replayed messages.
 *
 * A transfer has a message's location in this shard's log, and its target. It has no body, so the
 * entry stays in the log. A reconciler on the leader
 * (`server/broker/reconcilers/outbox_reconciler.ts`) sends transfers to their target shard in id
 * order, and removes them here once they are stored:
 *
 * ```text
 * this shard                            target shard
 * dead letter, publish ───▶ transfer 7
 *                           transfer 8 ──▶ transfer {7, 8}: stored, mark of this shard is 8
 * (removed) ◀── transferDone {7, 8} ◀───── "stored up to 8"
 * ```
 *
 * The target records the highest id that each partition has stored from each shard
 * (`transfer_marks.ts`), and ignores messages up to that mark. Every step can therefore be
 * repeated, even under different leaders. This requires that a transfer's target changes only after
 * that target has permanently rejected it because its key has moved (`reroute`).
 *
 * Every target queue has an equal share, whatever the kind of its transfers (`#freeShare`). It does
 * not depend on how many transfers other targets have, so blocked targets never stop another one.
 * The share also limits the bytes that the transfers keep in the log (`#hasBytesFor`).
 * Below feature level 4, each kind has its own quota of a common capacity.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import { invariant } from "../structures/invariant.ts";
import type { DeadLetterRecord, Transfer, TransferTarget } from "../../../format/transfer.ts";
import { ANY_PUBLISHER } from "../../../format/users.ts";

/** The transfers to one partition. */
export interface TransferLane {
  readonly target: TransferTarget;
  /** Sorted by id. */
  readonly transfers: ReadonlyMap<number, Transfer>;
  /** The sum of their `bytes`. */
  readonly bytes: number;
}

interface Lane extends TransferLane {
  readonly transfers: Map<number, Transfer>;
  bytes: number;
}

const NO_LANES: ReadonlyMap<number, Lane> = new Map();

/**
 * The transfers of one shard.
 *
 * @example Dead-letter a message
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const outbox = new Outbox(100);
 * const isTaken = outbox.deadLetter({
 *   queue: "mail", partition: 0, offset: 17, entryIndex: 230, position: 1,
 *   deliveryCount: 10, reason: "maxDeliveries", detail: "no such address", atMs: 1_000,
 * }, "mail.dead");
 * assertEquals(isTaken, true);
 * assertEquals([...outbox.values()][0]?.target, { queue: "mail.dead", partition: 0 });
 * ```
 */
export class Outbox {
  readonly #capacity: number;
  readonly #deadLettersMax: number;
  readonly #queueBytesMax: number;
  readonly #shard: { readonly level: number };
  /** By id. Ids increase, so insertion order is id order. */
  readonly #transfers = new Map<number, Transfer>();
  /** By target, each with its oldest transfer first. */
  readonly #lanes = new Map<string, Lane>();
  /** The same lanes, by queue and partition. */
  readonly #byQueue = new Map<string, Map<number, Lane>>();
  /** The number of copies from each topic that has any. */
  readonly #topicCounts = new Map<string, number>();
  #nextId = 1;
  #bytes = 0;
  #onNewLane: ((target: TransferTarget) => void) | undefined;

  /**
   * @param deadLettersMax The limit per dead-letter queue: see `admitsDeadLetter`.
   * @param queueBytesMax The share of each target queue in bytes.
   */
  constructor(
    capacity: number,
    deadLettersMax = capacity,
    shard = { level: 0 },
    queueBytesMax = Infinity,
  ) {
    this.#queueBytesMax = queueBytesMax;
    this.#shard = shard;
    this.#capacity = capacity;
    this.#deadLettersMax = deadLettersMax;
  }

  get size(): number {
    return this.#transfers.size;
  }

  get nextId(): number {
    return this.#nextId;
  }

  /** The id of the last transfer; 0 before the first. */
  get newestId(): number {
    return this.#nextId - 1;
  }

  /** The transfers, grouped by target partition. */
  get lanes(): IteratorObject<TransferLane> {
    return this.#lanes.values();
  }

  /** Whether every target queue has its own share. */
  get hasShares(): boolean {
    return hasFeature(this.#shard.level, "transitShares");
  }

  /** The remaining capacity. With shares, there is no common limit. */
  get freeCapacity(): number {
    return this.hasShares ? Infinity : this.#capacity - this.#transfers.size;
  }

  /**
   * How many more transfers a partition may get. The queues with transfers divide a tenth of the
   * capacity, and each divides its part among its partitions. A queue that is blocked keeps what it
   * got while there were fewer, so `n` queues have at most `1 + 1/2 + … + 1/n` times that tenth.
   *
   * A partition without transfers always has room. A source that waits can therefore rely on a
   * transfer to its own target to complete.
   *
   * @param extra Added to the queue's part.
   * @param max A limit for the partition's share.
   */
  #freeShare({ queue, partition }: TransferTarget, extra = 0, max = Infinity): number {
    const lanes = this.#byQueue.get(queue);
    const waiting = lanes?.get(partition)?.transfers.size ?? 0;
    const queues = this.#byQueue.size + Number(lanes === undefined);
    const partitions = (lanes?.size ?? 0) + Number(waiting === 0);
    const share = Math.min(max, (this.#capacity / 10 / queues + extra) / partitions);
    return Math.max(0, Math.max(1, Math.floor(share)) - waiting);
  }

  /**
   * Whether a partition is below a fraction of its share in bytes. The transfer that reaches the
   * share may exceed it, so a message of any size passes. Messages that wait in line get half, and
   * leave the rest to acks.
   *
   * Copies are exempt. They keep the same bytes while they wait in their source, which has its own
   * limit for both.
   */
  #hasBytesFor({ queue, partition }: TransferTarget, fraction = 1 / 2): boolean {
    const lanes = this.#byQueue.get(queue);
    const bytes = lanes?.get(partition)?.bytes ?? 0;
    return bytes === 0 || bytes * lanes!.size < fraction * this.#queueBytesMax;
  }

  /** Whether any queue may be congested. It saves looking for one. */
  get mayBeCongested(): boolean {
    return 2 * this.#bytes >= this.#queueBytesMax;
  }

  /** Whether a queue has used half of its share in bytes. */
  isCongested(queue: string): boolean {
    return 2 * this.lanesTo(queue).reduce((sum, { bytes }) => sum + bytes, 0) >=
      this.#queueBytesMax;
  }

  /**
   * Whether a queue's first partition has used the whole share in bytes. Dead letters that cannot
   * be parked still enter, so whatever causes them must wait.
   */
  isSaturated(queue: string): boolean {
    return (this.#byQueue.get(queue)?.get(0)?.bytes ?? 0) >= this.#queueBytesMax;
  }

  /**
   * The first target that has no room for its messages of an ack, if any. An ack cannot be divided,
   * and does not wait in line, so it may exceed the share that waiting copies keep filled.
   */
  fullTargetOf(targets: readonly TransferTarget[]): TransferTarget | undefined {
    const extra = Math.min(COMMAND_BOUNDS.settlePublishCountMax, this.#capacity / 10);
    const counts = new Map<TransferLane, number>();
    for (const target of targets) {
      const lane = this.lane(target);
      if (lane !== undefined) counts.set(lane, (counts.get(lane) ?? 0) + 1);
    }
    for (const [{ target }, count] of counts) {
      if (count > this.#freeShare(target, extra) || !this.#hasBytesFor(target, 1)) return target;
    }
    return undefined;
  }

  /** The transfers to a partition, if any. */
  lane(target: TransferTarget): TransferLane | undefined {
    return this.#byQueue.get(target.queue)?.get(target.partition);
  }

  /** The transfers to a queue, grouped by partition. */
  lanesTo(queue: string): IteratorObject<TransferLane> {
    return (this.#byQueue.get(queue) ?? NO_LANES).values();
  }

  /**
   * Sets the function that is called when a target gets its first transfer. It runs in the middle
   * of a command, and must not change the state.
   */
  watch(onNewLane: ((target: TransferTarget) => void) | undefined): void {
    this.#onNewLane = onNewLane;
  }

  /**
   * Adds a dead letter. The caller removes the message from its partition in the same command; its
   * entry stays in the log for the outbox. Returns `false` if the outbox is full. The message then
   * stays where it is (`server/queue/partition/lifecycle.ts`).
   */
  deadLetter(
    death: DeadLetterRecord,
    deadLetterQueue: string,
    bytes = 0,
    publisher = ANY_PUBLISHER,
  ): boolean {
    if (this.freeCapacity <= 0) return false;
    const target = { queue: deadLetterQueue, partition: 0 };
    const { queue, partition, offset, entryIndex, position } = death;
    const { deliveryCount, reason, detail, stack, origin, checkpointIndex, route, atMs } = death;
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
        ...(origin === undefined ? {} : { origin }),
        ...(checkpointIndex === undefined ? {} : { checkpointIndex }),
        ...(death.blockToken === undefined ? {} : { blockToken: death.blockToken }),
        ...(route === undefined ? {} : { route }),
        atMs,
      },
      ...this.#sized(bytes),
    }, publisher);
    return true;
  }

  /**
   * Whether a dead letter may enter. Without shares, each dead-letter queue has a quota, and never
   * more than half of what the others leave.
   *
   * @param canWait `false` for one that is otherwise lost. It may exceed the share, while the
   *   outbox is less than half full.
   */
  admitsDeadLetter(deadLetterQueue: string, canWait = true): boolean {
    const target = { queue: deadLetterQueue, partition: 0 };
    const waiting = this.lane(target)?.transfers.size ?? 0;
    if (waiting >= this.#deadLettersMax) return false;
    if (!this.hasShares) return waiting < this.freeCapacity;
    if (this.#freeShare(target) > 0 && (!canWait || this.#hasBytesFor(target))) return true;
    return !canWait && waiting < this.#capacity / 2 - this.size;
  }

  /**
   * Adds a message published with an ack, a redriven dead letter, or a scheduled message for
   * another partition. The caller must check the capacity.
   */
  post(
    target: TransferTarget,
    entryIndex: number,
    position: number,
    bytes = 0,
    as?: "return" | "redrive" | "member",
    publisher = ANY_PUBLISHER,
  ): void {
    invariant(this.freeCapacity > 0, "The caller checks the outbox capacity first");
    const kind = as === undefined ? {} : { as };
    this.#add(
      { id: this.#nextId++, target, entryIndex, position, ...kind, ...this.#sized(bytes) },
      publisher,
    );
  }

  /** The remaining capacity for redriven or scheduled messages to one target partition. */
  freeCapacityFor(target: TransferTarget): number {
    return this.#hasBytesFor(target) ? this.#freeCountFor(target) : 0;
  }

  /**
   * The remaining count for messages to one target partition that can wait: fan-out copies and
   * redriven dead letters. They follow as soon as a transfer completes, so they need no more than a
   * hundredth of the capacity.
   *
   * Without shares, they may use only half of the outbox, and each target gets a small part of what
   * is left of that half.
   */
  #freeCountFor(target: TransferTarget): number {
    if (this.hasShares) return this.#freeShare(target, 0, this.#capacity / 100);
    const left = this.#capacity / 2 - this.#transfers.size;
    const waiting = this.lane(target)?.transfers.size ?? 0;
    return Math.max(0, Math.ceil(left / LANE_SHARES - waiting));
  }

  /** Whether no target has capacity for a copy. Otherwise, every target without transfers has. */
  get isFullForCopies(): boolean {
    return !this.hasShares && this.#transfers.size * 2 >= this.#capacity;
  }

  /**
   * The same as `#freeCountFor`, for the copies of topics. Without shares, thousands of subscribers
   * may stall at once, so only the first quarter of the outbox is handed out in large shares. The
   * second gives a few transfers to each of more than 10,000 targets.
   */
  #freeCapacityForTopics(target: TransferTarget): number {
    if (this.hasShares) return this.#freeCountFor(target);
    const { size } = this.#transfers;
    const large = (this.#capacity / 4 - size) / LANE_SHARES;
    const small = (this.#capacity / 2 - size) / SMALL_LANE_SHARES;
    const waiting = this.lane(target)?.transfers.size ?? 0;
    return Math.max(0, Math.ceil(Math.max(large, small) - waiting));
  }

  /**
   * Adds a copy from a queue's `feeds`, or from a topic. Returns `false` if there is no capacity.
   */
  copy(
    target: TransferTarget,
    entryIndex: number,
    position: number,
    topic?: string,
    publisher = ANY_PUBLISHER,
  ): boolean {
    if (topic === undefined) {
      if (this.#freeCountFor(target) === 0) return false;
      this.#add({ id: this.#nextId++, target, entryIndex, position, as: "copy" }, publisher);
    } else {
      if (this.#freeCapacityForTopics(target) === 0) return false;
      this.#add({ id: this.#nextId++, target, entryIndex, position, as: "copy", topic }, publisher);
    }
    return true;
  }

  /** The number of copies from a topic. */
  copiesFrom(topic: string): number {
    return this.#topicCounts.get(topic) ?? 0;
  }

  /** Drops the selected transfers to a queue, and returns their number. */
  drop(queue: string, isSelected: (transfer: Transfer) => boolean): number {
    const { size } = this;
    for (const { transfers } of this.lanesTo(queue)) {
      for (const transfer of transfers.values()) if (isSelected(transfer)) this.done(transfer.id);
    }
    return size - this.size;
  }

  /**
   * Adds a replayed message. Returns `false` if there is no capacity. Without shares, replays may
   * use half of the outbox.
   */
  replay(
    target: TransferTarget,
    offset: number,
    entryIndex: number,
    position: number,
    bytes = 0,
    publisher = ANY_PUBLISHER,
  ): boolean {
    if (!this.#hasBytesFor(target)) return false;
    if (this.hasShares ? this.#freeShare(target) === 0 : this.isFullForCopies) return false;
    const replayOf = { ...target, offset };
    this.#add({
      id: this.#nextId++,
      target,
      entryIndex,
      position,
      replayOf,
      ...this.#sized(bytes),
    }, publisher);
    return true;
  }

  /**
   * Forwards a dead-lettered request to the requester, once the dead letter is stored. Idempotent:
   * does nothing if the transfer no longer exists. A requester whose reply queue is saturated is
   * not notified, and times out.
   */
  forwardToRequester(id: number, target: TransferTarget): void {
    const transfer = this.#transfers.get(id);
    if (transfer === undefined) return;
    this.done(id);
    if (this.isSaturated(target.queue)) return;
    const forwarded = { ...transfer, id: this.#nextId++, target };
    if (transfer.death === undefined) return this.#add(forwarded);
    // Omit the stack trace and the checkpoint: they reveal the worker's code and data, and the
    // requester may have no permission to read dead letters.
    const { stack: _, checkpointIndex: __, blockToken: ___, ...death } = transfer.death;
    this.#add({ ...forwarded, death });
  }

  /**
   * Gives a dead letter the queue that its routing key names. Returns `false` if that queue's quota
   * is used up. Idempotent, because the transfer gets a new id.
   */
  resolve(id: number, queue: string): boolean {
    const transfer = this.#transfers.get(id);
    if (transfer?.death?.route === undefined) return true;
    const target = { queue, partition: 0 };
    // It takes no further capacity, so a full outbox must not stop it.
    if (this.lane(target) !== undefined && !this.admitsDeadLetter(queue)) return false;
    this.done(id);
    const { byKey: _, ...route } = transfer.death.route;
    this.#add({ ...transfer, id: this.#nextId++, target, death: { ...transfer.death, route } });
    return true;
  }

  has(id: number): boolean {
    return this.#transfers.has(id);
  }

  /**
   * Moves transfers to the lane of another partition. They keep their ids, and so their order,
   * unless that partition has stored a higher id (`takenId`) and would discard them as duplicates.
   * Only an entry of a lower feature level, or a recovery from a lost majority, causes that.
   * Transfers that are no longer in the lane of `from` are skipped.
   */
  reroute(from: TransferTarget, partition: number, ids: readonly number[], takenId: number): void {
    const target = { queue: from.queue, partition };
    const source = this.#lanes.get(laneKey(from));
    const moved: Transfer[] = [];
    for (const id of ids) {
      const transfer = source?.transfers.get(id);
      if (transfer === undefined) continue;
      source!.transfers.delete(id);
      source!.bytes -= transfer.bytes ?? 0;
      if (id <= takenId) this.#transfers.delete(id);
      const rerouted = { ...transfer, id: id <= takenId ? this.#nextId++ : id, target };
      this.#transfers.set(rerouted.id, rerouted);
      moved.push(rerouted);
    }
    if (moved.length === 0) return;
    if (source!.transfers.size === 0) this.#deleteLane(from);
    const all = [...this.lane(target)?.transfers.values() ?? [], ...moved]
      .sort((a, b) => a.id - b.id);
    const transfers = new Map(all.map((transfer) => [transfer.id, transfer]));
    this.#setLane({ target, transfers, bytes: bytesOf(all) });
  }

  /** Whether any partition with a higher number than the target has no capacity for copies. */
  isFullAbove({ queue, partition }: TransferTarget): boolean {
    return this.lanesTo(queue).some(({ target }) =>
      target.partition > partition && this.#freeCountFor(target) === 0
    );
  }

  /** The queues that these transfers go to, each once. Unknown ids are ignored. */
  queuesOf(ids: Iterable<number>): string[] {
    const queues = new Set<string>();
    for (const id of ids) {
      const transfer = this.#transfers.get(id);
      if (transfer !== undefined) queues.add(transfer.target.queue);
    }
    return [...queues];
  }

  /** Removes a completed transfer. Idempotent. */
  done(id: number): void {
    const transfer = this.#transfers.get(id);
    if (transfer === undefined) return;
    this.#transfers.delete(id);
    if (transfer.topic !== undefined) this.#countCopy(transfer.topic, -1);
    const { queue, partition } = transfer.target;
    const lane = this.#byQueue.get(queue)!.get(partition)!;
    lane.transfers.delete(id);
    lane.bytes -= transfer.bytes ?? 0;
    this.#bytes -= transfer.bytes ?? 0;
    if (lane.transfers.size === 0) this.#deleteLane(transfer.target);
  }

  /** The transfers, sorted by id. */
  values(): IterableIterator<Transfer> {
    return this.#transfers.values();
  }

  /** The oldest log entry that a transfer needs, if any. */
  get firstEntryIndex(): number | undefined {
    let first: number | undefined;
    for (const { entryIndex, death } of this.#transfers.values()) {
      first = Math.min(first ?? Infinity, entryIndex, death?.checkpointIndex ?? Infinity);
    }
    return first;
  }

  restoreNextId(nextId: number): void {
    this.#nextId = nextId;
  }

  /** Restores a transfer from a snapshot. Transfers must be restored in id order. */
  restore(transfer: Transfer): void {
    this.#add(transfer);
  }

  checkInvariants(): void {
    invariant(this.freeCapacity >= 0, "The outbox stays within its capacity");
    let lastId = 0;
    for (const [id, transfer] of this.#transfers) {
      invariant(transfer.id === id && id > lastId, "Transfers are sorted by id");
      invariant(
        this.#lanes.get(laneKey(transfer.target))?.transfers.get(id) === transfer,
        "A transfer is in the lane of its target",
      );
      lastId = id;
    }
    invariant(lastId < this.#nextId, "The next transfer id is unused");
    const copies = this.#transfers.values().filter(({ topic }) => topic !== undefined);
    const byTopic = Map.groupBy(copies, ({ topic }) => topic!);
    invariant(
      byTopic.size === this.#topicCounts.size &&
        byTopic.entries().every(([topic, { length }]) => this.copiesFrom(topic) === length),
      "The copies of each topic are counted",
    );
    invariant(this.#bytes === bytesOf(this.values()), "The outbox counts its bytes");
    let inLanes = 0;
    for (const { target, transfers, bytes } of this.#lanes.values()) {
      invariant(bytes === bytesOf(transfers.values()), "A lane counts its bytes");
      invariant(this.lane(target)?.transfers === transfers, "A lane is indexed by its queue");
      invariant(transfers.size > 0, "Only lanes with transfers are kept");
      let lastOfLane = 0;
      for (const id of transfers.keys()) {
        invariant(id > lastOfLane, "The transfers of a lane are sorted by id");
        lastOfLane = id;
      }
      inLanes += transfers.size;
    }
    invariant(
      inLanes === this.#transfers.size,
      "The lanes have exactly the transfers of the outbox",
    );
  }

  #sized(bytes: number): Pick<Transfer, "bytes"> | undefined {
    return bytes > 0 && hasFeature(this.#shard.level, "transitBytes") ? { bytes } : undefined;
  }

  #add(given: Transfer, publisher = ANY_PUBLISHER): void {
    const transfer = publisher === ANY_PUBLISHER ? given : { ...given, publisher };
    const { id, target, bytes = 0 } = transfer;
    this.#bytes += bytes;
    this.#transfers.set(id, transfer);
    if (transfer.topic !== undefined) this.#countCopy(transfer.topic, 1);
    const lane = this.#byQueue.get(target.queue)?.get(target.partition);
    if (lane === undefined) {
      return this.#setLane({ target, transfers: new Map([[id, transfer]]), bytes });
    }
    lane.transfers.set(id, transfer);
    lane.bytes += bytes;
  }

  #countCopy(topic: string, change: 1 | -1): void {
    const count = this.copiesFrom(topic) + change;
    if (count === 0) this.#topicCounts.delete(topic);
    else this.#topicCounts.set(topic, count);
  }

  #setLane(lane: Lane): void {
    const { target } = lane;
    this.#lanes.set(laneKey(target), lane);
    const lanes = this.#byQueue.get(target.queue);
    if (lanes === undefined) this.#byQueue.set(target.queue, new Map([[target.partition, lane]]));
    else lanes.set(target.partition, lane);
    this.#onNewLane?.(target);
  }

  #deleteLane(target: TransferTarget): void {
    this.#lanes.delete(laneKey(target));
    const lanes = this.#byQueue.get(target.queue)!;
    lanes.delete(target.partition);
    if (lanes.size === 0) this.#byQueue.delete(target.queue);
  }
}

function bytesOf(transfers: Iterable<Transfer>): number {
  let sum = 0;
  for (const { bytes = 0 } of transfers) sum += bytes;
  return sum;
}

/** Roughly how many partitions can stall before the others have half their capacity. */
const LANE_SHARES = 50;

/** The same for the small shares of topics. */
const SMALL_LANE_SHARES = 5_000;

/**
 * The retry delay when the outbox is full: for a replay, and for a dead letter that is not parked.
 */
export const FULL_RETRY_MS = 1_000;

/** The same for a replay with shares, which are smaller than half of the outbox. */
export const SHARE_RETRY_MS = 100;

/** The map key for a target partition. */
export function laneKey({ queue, partition }: TransferTarget): string {
  return `${partition}/${queue}`;
}
