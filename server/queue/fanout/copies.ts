/**
 * Fan-out: copies of a partition's messages for other queues.
 *
 * The targets are chosen at publish time, from a queue's `feeds` (`feed_copies.ts`) or a topic's
 * subscriptions (`topic_copies.ts`). Copies go through the shard's outbox (`outbox.ts`), which
 * accepts a limited number per target partition. The rest wait here, as ordered offsets per target
 * partition (a lane), until earlier copies have arrived. Their entries stay in the log.
 *
 * ```text
 *   published ──▶ outbox ──────────────▶ a new message in the target queue
 *       └──▶ waiting ──▶ outbox ──▶ …
 * ```
 *
 * When a target queue gains partitions, a copy that waits for an old partition may have the same
 * key as a later copy for a new one. To keep the key's order, the later copy waits until the
 * earlier one has entered the outbox, and the outbox keeps that order.
 *
 * @module
 */

import type { MessageLabels } from "../../../format/feeds.ts";
import type { CopiesPart } from "../../../format/machine_snapshot.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import type { TransferTarget } from "../../../format/transfer.ts";
import { invariant } from "../structures/invariant.ts";
import { OffsetSet, PAGE_BYTES } from "../structures/offset_set.ts";
import { laneKey, type Outbox } from "../tables/outbox.ts";

export type CopyOutbox = Pick<Outbox, "copy" | "isFullAbove" | "isFullForCopies">;

/** Copies that wait for outbox capacity. */
export interface WaitingCopies {
  readonly target: TransferTarget;
  readonly offsets: OffsetSet;
  /**
   * Offsets below this one were routed before the target queue last gained partitions. Absent if
   * none of those copies is still pending.
   */
  grownAt?: number;
}

/** The messages that a command has just appended. */
export interface NewBatch {
  readonly firstOffset: number;
  readonly count: number;
  readonly entryIndex: number;
  readonly labels: Omit<MessageLabels, "keyOf"> & Partial<Pick<MessageLabels, "keyOf">>;
  publisherOf(offset: number): number;
  /** `false` for a message that was deduplicated or replaced. */
  isStored(offset: number): boolean;
  /** Called for each stored message, in order, once it has been copied. */
  routed(offset: number, isMatched: boolean): void;
}

/** Returns a message's log location and publisher. */
export type PlaceOf = (
  offset: number,
) => { readonly entryIndex: number; readonly position: number; readonly publisher: number };

const NO_LANES: ReadonlySet<WaitingCopies> = new Set();

/** The fan-out state of one partition. A subclass chooses the targets, and the lanes to resume. */
export abstract class Copies {
  protected readonly outbox: CopyOutbox;
  /** The name of the topic, if the partition belongs to one. */
  readonly #topic: string | undefined;
  /** By target partition, in the order in which they started to wait. */
  readonly #waiting = new Map<string, WaitingCopies>();
  readonly #byQueue = new Map<string, Set<WaitingCopies>>();
  /** The number of lanes with copies that were routed with an outdated partition count. */
  #outdatedCount = 0;
  /** The lowest offsets of the lanes, and the number of lanes that start at each. */
  readonly #heads = new OffsetSet();
  readonly #headCounts = new Map<number, number>();
  #size = 0;
  #pageCount = 0;
  /** The offsets of all lanes. Built on demand, and discarded by any change. */
  #union: OffsetSet | undefined;

  constructor(outbox: CopyOutbox, topic?: string) {
    this.outbox = outbox;
    this.#topic = topic;
  }

  /** Whether the partition no longer needs this state. */
  abstract get isUnused(): boolean;

  /** Whether so many copies wait that the partition must reject messages. */
  abstract get isFull(): boolean;

  /** Applies a change of the partition's queue. */
  abstract applySettings(identity: PartitionIdentity, nextOffset: number, level: number): void;

  /** Copies new messages to their matching targets. */
  abstract copy(batch: NewBatch): void;

  /**
   * Moves pending copies to the outbox while it has capacity.
   *
   * @param freed The queues whose transfers have left the outbox; `undefined` if that is unknown.
   */
  abstract flush(placeOf: PlaceOf, freed: readonly string[] | undefined): void;

  /** The pending copies, grouped by target partition. */
  get waiting(): Iterable<WaitingCopies> {
    return this.#waiting.values();
  }

  get hasPending(): boolean {
    return this.#waiting.size > 0;
  }

  /** The number of pending copies. A message counts once per target partition. */
  get size(): number {
    return this.#size;
  }

  get memoryBytes(): number {
    return this.#pageCount * PAGE_BYTES + this.#waiting.size * 400;
  }

  /** The lowest pending offset; `Infinity` for none. */
  get lowest(): number {
    return this.#heads.lowest;
  }

  /** The number of pending copies for a queue. */
  sizeFor(queue: string): number {
    return this.lanesTo(queue).values().reduce((sum, { offsets }) => sum + offsets.size, 0);
  }

  /** Discards the pending copies for a queue, and returns their number. */
  discard(queue: string): number {
    const { size } = this;
    for (const lane of this.lanesTo(queue)) this.#change(lane, () => lane.offsets.clear());
    return size - this.size;
  }

  /** The lowest pending offset in `[from, end)`; `Infinity` for none. */
  nextKept(from: number, end: number): number {
    return this.offsets().next(from, end);
  }

  /** The offsets with pending copies. Valid until the next change. */
  offsets(): Pick<OffsetSet, "next" | typeof Symbol.iterator> {
    if (this.#union !== undefined) return this.#union;
    const union = this.#union = new OffsetSet();
    for (const { offsets } of this.#waiting.values()) union.addAll(offsets);
    return union;
  }

  capture(): readonly WaitingCopies[] {
    return Array.from(this.#waiting.values(), captureLane);
  }

  restore({ queue, partition, grownAt, firstOffset, steps }: CopiesPart): void {
    const target = { queue, partition };
    const lane = this.#waiting.get(laneKey(target)) ?? this.#open(target);
    this.#change(lane, () => lane.offsets.restore({ firstOffset, steps }));
    if (grownAt !== undefined) this.#markOutdated(lane, grownAt);
  }

  checkInvariants(nextOffset: number): void {
    invariant(!this.isUnused, "Unused fan-out state is discarded");
    let [size, pageCount, outdatedCount, lowest] = [0, 0, 0, Infinity];
    for (const lane of this.#waiting.values()) {
      const { target, offsets, grownAt } = lane;
      offsets.checkInvariants();
      invariant(offsets.size > 0, "A set of pending copies is not empty");
      invariant(
        offsets.next(nextOffset, Infinity) === Infinity,
        "Pending copies refer to published messages",
      );
      invariant(this.lanesTo(target.queue).has(lane), "A lane is indexed by its queue");
      size += offsets.size;
      pageCount += offsets.pageCount;
      outdatedCount += Number(grownAt !== undefined);
      lowest = Math.min(lowest, offsets.lowest);
    }
    invariant(
      size === this.#size && pageCount === this.#pageCount && lowest === this.lowest &&
        outdatedCount === this.#outdatedCount,
      "The totals of the pending copies match their lanes",
    );
  }

  /** The pages of the lanes' bitsets, which account for nearly all their memory. */
  protected get pageCount(): number {
    return this.#pageCount;
  }

  /** The queues that have pending copies. */
  protected get queues(): Iterable<string> {
    return this.#byQueue.keys();
  }

  lanesTo(queue: string): ReadonlySet<WaitingCopies> {
    return this.#byQueue.get(queue) ?? NO_LANES;
  }

  /**
   * Copies messages of a batch to a partition: into the outbox if nothing waits before them and it
   * has capacity, and otherwise into the lane.
   *
   * @param positions Ascending positions in the batch.
   */
  protected send(
    target: TransferTarget,
    { firstOffset, entryIndex, publisherOf }: NewBatch,
    positions: readonly number[],
  ): void {
    let lane = this.#waiting.size === 0 ? undefined : this.#waiting.get(laneKey(target));
    let at = 0;
    if (lane === undefined && this.#barrierOf(target) === Infinity) {
      for (; at < positions.length; at++) {
        const publisher = publisherOf(firstOffset + positions[at]!);
        if (!this.outbox.copy(target, entryIndex, positions[at]!, this.#topic, publisher)) break;
      }
    }
    if (at === positions.length) return;
    const { offsets } = lane ??= this.#open(target);
    const [first, last] = [positions[at]!, positions.at(-1)!];
    this.#change(lane, () => {
      if (last - first === positions.length - 1 - at) {
        offsets.addRange(firstOffset + first, firstOffset + last + 1);
      } else for (; at < positions.length; at++) offsets.add(firstOffset + positions[at]!);
    });
  }

  /** Moves the copies of a lane to the outbox while it has capacity. */
  protected resume(lane: WaitingCopies, placeOf: PlaceOf): void {
    const { target, offsets, grownAt } = lane;
    // Copies with an outdated route are rerouted to newer partitions, which frees capacity in
    // this lane. Pause while one of those is full, or they would pile up there without limit.
    if (grownAt !== undefined && this.outbox.isFullAbove(target)) return;
    const barrier = this.#barrierOf(target);
    this.#change(lane, () => {
      while (offsets.size > 0 && offsets.lowest < barrier) {
        const { entryIndex, position, publisher } = placeOf(offsets.lowest);
        if (!this.outbox.copy(target, entryIndex, position, this.#topic, publisher)) break;
        offsets.delete(offsets.lowest);
      }
    });
  }

  /** Records that the pending copies for a queue were routed before it gained partitions. */
  protected markGrown(queue: string, nextOffset: number): void {
    for (const lane of this.lanesTo(queue)) this.#markOutdated(lane, nextOffset);
  }

  /**
   * The offset from which copies for a target partition must wait: that of the oldest pending copy
   * for an older partition, whose key may have moved to this one. `Infinity` for none.
   */
  #barrierOf({ queue, partition }: TransferTarget): number {
    let barrier = Infinity;
    if (this.#outdatedCount === 0) return barrier;
    for (const { target, offsets, grownAt } of this.lanesTo(queue)) {
      if (grownAt === undefined || target.partition >= partition) continue;
      barrier = Math.min(barrier, offsets.lowest);
    }
    return barrier;
  }

  #markOutdated(lane: WaitingCopies, grownAt: number): void {
    if (lane.grownAt === undefined) this.#outdatedCount++;
    lane.grownAt = grownAt;
  }

  #open(target: TransferTarget): WaitingCopies {
    const lane = { target, offsets: new OffsetSet() };
    this.#waiting.set(laneKey(target), lane);
    const lanes = this.#byQueue.get(target.queue);
    if (lanes === undefined) this.#byQueue.set(target.queue, new Set([lane]));
    else lanes.add(lane);
    return lane;
  }

  /** Changes the offsets of a lane, updates the totals, and removes the lane if it is empty. */
  #change(lane: WaitingCopies, change: () => void): void {
    const { target, offsets } = lane;
    const { size, pageCount, lowest } = offsets;
    change();
    if (offsets.size === size && size > 0) return;
    this.#union = undefined;
    this.#size += offsets.size - size;
    this.#pageCount += offsets.pageCount - pageCount;
    if (offsets.lowest !== lowest) {
      this.#countHead(offsets.lowest, 1);
      this.#countHead(lowest, -1);
    }
    if (lane.grownAt !== undefined && offsets.lowest >= lane.grownAt) {
      delete lane.grownAt;
      this.#outdatedCount--;
    }
    if (offsets.size > 0) return;
    this.#waiting.delete(laneKey(target));
    const lanes = this.#byQueue.get(target.queue)!;
    lanes.delete(lane);
    if (lanes.size === 0) this.#byQueue.delete(target.queue);
  }

  #countHead(offset: number, change: 1 | -1): void {
    if (offset === Infinity) return;
    const before = this.#headCounts.get(offset) ?? 0;
    if (before === 0) this.#heads.add(offset);
    if (before + change > 0) return void this.#headCounts.set(offset, before + change);
    this.#headCounts.delete(offset);
    this.#heads.delete(offset);
  }
}

export function captureLane(lane: WaitingCopies): WaitingCopies {
  return { ...lane, offsets: lane.offsets.capture() };
}
