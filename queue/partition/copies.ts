/**
 * Fan-out: copies of a partition's messages for other queues.
 *
 * The targets are chosen at publish time. Copies go through the shard's outbox (`outbox.ts`), which
 * accepts a limited number per target partition. The rest wait here, as ordered offsets per target
 * partition, until earlier copies have arrived. Their entries stay in the log.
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

import { hasFeature } from "../format/feature_level.ts";
import type { Feed, MessageLabels } from "../format/feeds.ts";
import { invariant } from "../structures/invariant.ts";
import { matches } from "../routing/glob.ts";
import type { CopiesPart } from "../format/machine_snapshot.ts";
import type { MessageLocation } from "./message_view.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { laneKey, type Outbox } from "../tables/outbox.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";
import type { TransferTarget } from "../format/transfer.ts";

/** A fan-out target. */
interface FanOutTarget {
  readonly queue: string;
  readonly partitions: number;
  /** A message that matches any of these filters is copied once. */
  readonly feeds: Feed[];
}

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

/** The fan-out state of one partition. */
export class Copies {
  readonly #outbox: Pick<Outbox, "copy" | "isFullAbove">;
  #targets: readonly FanOutTarget[] = [];
  /** By target partition, in the order in which they started to wait. */
  readonly #waiting = new Map<string, WaitingCopies>();
  /** The entries of `#waiting` with copies that were routed with an outdated partition count. */
  readonly #outdated = new Set<WaitingCopies>();

  constructor(outbox: Pick<Outbox, "copy" | "isFullAbove">) {
    this.#outbox = outbox;
  }

  /** Whether there is no existing target and no pending copy. */
  get isUnused(): boolean {
    return this.#targets.length === 0 && this.#waiting.size === 0;
  }

  /** The pending copies, grouped by target partition. */
  get waiting(): Iterable<WaitingCopies> {
    return this.#waiting.values();
  }

  get hasPending(): boolean {
    return this.#waiting.size > 0;
  }

  /**
   * Applies the queue's settings and the targets' partition counts. A missing target gets no
   * copies.
   */
  applySettings(
    { settings: { feeds }, feedPartitions = [] }: PartitionIdentity,
    nextOffset: number,
    level: number,
  ): void {
    const targets = new Map<string, FanOutTarget>();
    for (const [at, feed] of feeds.entries()) {
      const { queue } = feed;
      const partitions = feedPartitions[at] ?? 0;
      if (partitions === 0) continue;
      const known = targets.get(queue);
      if (known === undefined) targets.set(queue, { queue, partitions, feeds: [feed] });
      else known.feeds.push(feed);
    }
    for (const waiting of hasFeature(level, "keyRouting") ? this.#waiting.values() : []) {
      const { queue } = waiting.target;
      const before = this.#targets.find((one) => one.queue === queue)?.partitions ?? 0;
      if ((targets.get(queue)?.partitions ?? 0) <= before) continue;
      waiting.grownAt = nextOffset;
      this.#outdated.add(waiting);
    }
    this.#targets = [...targets.values()];
  }

  /**
   * Copies a new message to the matching targets. Returns `false` if none matches.
   *
   * @param labels The labels of the message's whole batch.
   */
  copy({ offset, entryIndex, position }: MessageLocation, labels: MessageLabels): boolean {
    let isMatched = false;
    for (const { queue, partitions, feeds } of this.#targets) {
      if (!feeds.some((feed) => matchesFilter(feed, labels, position))) continue;
      isMatched = true;
      // Messages without a key are distributed round-robin.
      const partition = labels.partitionOf(position, partitions) ?? offset % partitions;
      const target = { queue, partition };
      const lane = laneKey(target);
      const waiting = this.#waiting.get(lane);
      if (waiting !== undefined) waiting.offsets.add(offset);
      else if (
        offset >= this.#barrierOf(target) || !this.#outbox.copy(target, entryIndex, position)
      ) {
        const offsets = new OffsetSet();
        offsets.add(offset);
        this.#waiting.set(lane, { target, offsets });
      }
    }
    return isMatched;
  }

  /** Moves pending copies to the outbox while it has capacity. */
  flush(placeOf: (offset: number) => Pick<MessageLocation, "entryIndex" | "position">): void {
    for (const [lane, waiting] of this.#waiting) {
      const { target, offsets, grownAt } = waiting;
      // Copies with an outdated route are rerouted to newer partitions, which frees capacity in
      // this lane. Pause while one of those is full, or they would pile up there without limit.
      if (grownAt !== undefined && this.#outbox.isFullAbove(target)) continue;
      const barrier = this.#barrierOf(target);
      while (offsets.size > 0 && offsets.lowest < barrier) {
        const { entryIndex, position } = placeOf(offsets.lowest);
        if (!this.#outbox.copy(target, entryIndex, position)) break;
        offsets.delete(offsets.lowest);
      }
      if (grownAt !== undefined && (offsets.size === 0 || offsets.lowest >= grownAt)) {
        delete waiting.grownAt;
        this.#outdated.delete(waiting);
      }
      if (offsets.size === 0) this.#waiting.delete(lane);
    }
  }

  /**
   * The offset from which copies for a target partition must wait: that of the oldest pending copy
   * for an older partition, whose key may have moved to this one. `Infinity` for none.
   */
  #barrierOf({ queue, partition }: TransferTarget): number {
    let barrier = Infinity;
    if (this.#outdated.size === 0) return barrier;
    for (const { target, offsets } of this.#outdated) {
      if (target.queue !== queue || target.partition >= partition) continue;
      barrier = Math.min(barrier, offsets.lowest);
    }
    return barrier;
  }

  /** The number of pending copies. A message counts once per target partition. */
  get size(): number {
    return this.#sets.reduce((sum, { size }) => sum + size, 0);
  }

  /** The lowest pending offset; `Infinity` for none. */
  get lowest(): number {
    return Math.min(Infinity, ...this.#sets.map(({ lowest }) => lowest));
  }

  /** The lowest pending offset in `[from, end)`; `Infinity` for none. */
  nextKept(from: number, end: number): number {
    return Math.min(Infinity, ...this.#sets.map((set) => set.next(from, end)));
  }

  /** The pending offsets, possibly with duplicates. */
  *offsets(): Generator<number> {
    for (const set of this.#sets) yield* set;
  }

  capture(): readonly WaitingCopies[] {
    return Array.from(
      this.#waiting.values(),
      (waiting) => ({ ...waiting, offsets: waiting.offsets.capture() }),
    );
  }

  restore({ queue, partition, grownAt, ...runs }: CopiesPart): void {
    const target = { queue, partition };
    const waiting: WaitingCopies = this.#waiting.get(laneKey(target)) ??
      { target, offsets: new OffsetSet() };
    this.#waiting.set(laneKey(target), waiting);
    waiting.offsets.restore(runs);
    if (grownAt === undefined) return;
    waiting.grownAt = grownAt;
    this.#outdated.add(waiting);
  }

  checkInvariants(nextOffset: number): void {
    invariant(!this.isUnused, "Unused fan-out state is discarded");
    for (const { offsets } of this.#waiting.values()) {
      offsets.checkInvariants();
      invariant(offsets.size > 0, "A set of pending copies is not empty");
      invariant(
        offsets.next(nextOffset, Infinity) === Infinity,
        "Pending copies refer to published messages",
      );
    }
  }

  get #sets(): OffsetSet[] {
    return Array.from(this.#waiting.values(), ({ offsets }) => offsets);
  }
}

/** Whether a message matches a fan-out filter. */
function matchesFilter({ key, headers }: Feed, labels: MessageLabels, position: number): boolean {
  if (key !== undefined) {
    const own = labels.keyOf(position);
    if (own === undefined || !matches(key, own)) return false;
  }
  if (headers === undefined) return true;
  const own = labels.headersOf(position);
  return Object.entries(headers).every(([name, value]) =>
    Object.hasOwn(own, name) && matches(value, own[name]!)
  );
}
