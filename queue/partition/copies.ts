/**
 * Copies of the messages of a partition, for the queues that its queue feeds.
 *
 * Who gets one is decided when the message is published. The copies take the way through the outbox of the shard
 * (`outbox.ts`), which takes only some at a time for each partition that they go to. The others wait here: as offsets, in
 * their order, for each such partition. Their entries stay in the log. They go on when earlier ones have arrived.
 *
 * ```text
 *   published ──▶ outbox ──────────────▶ a new message in the queue that is fed
 *       └──▶ waiting ──▶ outbox ──▶ …
 * ```
 *
 * When a target queue grows, a copy that waits for one partition may have the key of a later copy for a newer partition.
 * The later one then enters the outbox after it, and the outbox keeps that order.
 *
 * @module
 */

import { hasFeature } from "../format/feature_level.ts";
import type { Feed, MessageLabels } from "../format/feeds.ts";
import { invariant } from "../structures/invariant.ts";
import { matches } from "../tables/access.ts";
import type { CopiesPart } from "../format/machine_snapshot.ts";
import type { MessagePlace } from "./message_view.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { laneKey, type Outbox } from "../tables/outbox.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";
import type { TransferTarget } from "../format/transfer.ts";

/** A queue that is fed. */
interface Fed {
  readonly queue: string;
  readonly partitions: number;
  /** A message that fits one of them gets there, once. */
  readonly feeds: Feed[];
}

/** Copies that wait for room in the outbox. */
export interface WaitingCopies {
  readonly target: TransferTarget;
  readonly offsets: OffsetSet;
  /** The offsets below this one were routed before the target queue last grew. Absent if none of them waits. */
  grownAt?: number;
}

/** The copies that one partition makes. */
export class Copies {
  readonly #outbox: Pick<Outbox, "copy" | "isFullAbove">;
  #fed: readonly Fed[] = [];
  /** By partition that they go to, in the order in which these had to begin to wait. */
  readonly #waiting = new Map<string, WaitingCopies>();
  /** The ones with `grownAt`. */
  readonly #outdated = new Set<WaitingCopies>();

  constructor(outbox: Pick<Outbox, "copy" | "isFullAbove">) {
    this.#outbox = outbox;
  }

  /** Whether its queue feeds none that exists, and nothing waits. */
  get isOver(): boolean {
    return this.#fed.length === 0 && this.#waiting.size === 0;
  }

  /** What waits, by the partition that it goes to. */
  get waiting(): Iterable<WaitingCopies> {
    return this.#waiting.values();
  }

  /** Whether something waits. */
  get areWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** Follows the settings of its queue, and what the catalog knows of the others. A missing queue gets nothing. */
  follow(
    { settings: { feeds }, feedPartitions = [] }: PartitionIdentity,
    nextOffset: number,
    level: number,
  ): void {
    const fed = new Map<string, Fed>();
    for (const [at, feed] of feeds.entries()) {
      const { queue } = feed;
      const partitions = feedPartitions[at] ?? 0;
      if (partitions === 0) continue;
      const known = fed.get(queue);
      if (known === undefined) fed.set(queue, { queue, partitions, feeds: [feed] });
      else known.feeds.push(feed);
    }
    for (const waiting of hasFeature(level, "keyRouting") ? this.#waiting.values() : []) {
      const { queue } = waiting.target;
      const before = this.#fed.find((one) => one.queue === queue)?.partitions ?? 0;
      if ((fed.get(queue)?.partitions ?? 0) <= before) continue;
      waiting.grownAt = nextOffset;
      this.#outdated.add(waiting);
    }
    this.#fed = [...fed.values()];
  }

  /**
   * Sends a new message to the queues that it is for. Gives `false` where there is none.
   *
   * @param labels Of all messages that were published with it.
   */
  copy({ offset, entryIndex, position }: MessagePlace, labels: MessageLabels): boolean {
    let isTaken = false;
    for (const { queue, partitions, feeds } of this.#fed) {
      if (!feeds.some((feed) => fits(feed, labels, position))) continue;
      isTaken = true;
      // Messages without a key are dealt out in turns.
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
    return isTaken;
  }

  /** Sends on what waits, as far as there is room. */
  sendOn(placeOf: (offset: number) => Pick<MessagePlace, "entryIndex" | "position">): void {
    for (const [lane, waiting] of this.#waiting) {
      const { target, offsets, grownAt } = waiting;
      // Rerouting makes room in this lane, so outdated copies would otherwise pile up in a full one.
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

  /** The lowest waiting offset whose key may have moved to a partition since it was routed; `Infinity` for none. */
  #barrierOf({ queue, partition }: TransferTarget): number {
    let barrier = Infinity;
    if (this.#outdated.size === 0) return barrier;
    for (const { target, offsets } of this.#outdated) {
      if (target.queue !== queue || target.partition >= partition) continue;
      barrier = Math.min(barrier, offsets.lowest);
    }
    return barrier;
  }

  /** How many wait. A message counts for each partition that it goes to. */
  get size(): number {
    return this.#sets.reduce((sum, { size }) => sum + size, 0);
  }

  /** The lowest offset that waits; `Infinity` for none. */
  get lowest(): number {
    return Math.min(Infinity, ...this.#sets.map(({ lowest }) => lowest));
  }

  /** Finds the lowest message that waits, from one offset up to another; `Infinity` where there is none. */
  nextKept(from: number, end: number): number {
    return Math.min(Infinity, ...this.#sets.map((set) => set.next(from, end)));
  }

  /** The offsets that wait. One may come several times. */
  *offsets(): Generator<number> {
    for (const set of this.#sets) yield* set;
  }

  /** Takes hold of what waits. */
  capture(): readonly WaitingCopies[] {
    return Array.from(
      this.#waiting.values(),
      (waiting) => ({ ...waiting, offsets: waiting.offsets.capture() }),
    );
  }

  /** Takes over a part of a snapshot. */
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

  /** Checks what must hold between two commands. */
  checkInvariants(nextOffset: number): void {
    invariant(!this.isOver, "Copies that are over are not kept");
    for (const { offsets } of this.#waiting.values()) {
      offsets.checkInvariants();
      invariant(offsets.size > 0, "Only what waits is kept");
      invariant(offsets.next(nextOffset, Infinity) === Infinity, "Only messages are copied");
    }
  }

  get #sets(): OffsetSet[] {
    return Array.from(this.#waiting.values(), ({ offsets }) => offsets);
  }
}

/** Whether a message is for a feed. */
function fits({ key, headers }: Feed, labels: MessageLabels, position: number): boolean {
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
