/**
 * Messages that a publisher holds back while its queue is adding partitions.
 *
 * New partitions reject messages with `unique` until the old ones are drained, because those may
 * contain duplicates. Such messages wait here, along with later messages that have the same keys.
 * All others are sent. Once the queue's info lists the held keys, `unique` waits only for those.
 *
 * Most queues finish growing within a second. During that time, every message for a partition waits
 * behind its buffered messages, which preserves the call order in each partition.
 *
 * @module
 */

import { fnv1a, PublishArena } from "../../lib/wire/mod.ts";
import type { Completion } from "./completions.ts";
import type { Group, MessageRouting, Unsent } from "./redistribution.ts";

/**
 * How long all messages for a partition wait behind its buffered ones. After that, only those with
 * the same key do.
 */
const STRICT_ORDER_MS = 1_000;

/** Messages of one call that wait for one partition. */
interface Buffered extends Unsent {
  /** Their keys and deduplication keys. */
  readonly places: readonly string[];
}

export class GrowthBuffer {
  /** Whether the publisher is polling for the end of the growth. */
  isAwaited = false;
  readonly #arena = new PublishArena();
  readonly #strictUntilMs: number;
  #buffered: Buffered[] = [];
  /** The partitions and partitioning keys of the buffered messages. */
  readonly #partitions = new Set<number>();
  readonly #partitioningKeys = new Set<string>();
  #isStrictOrder = true;
  /** The hashes of the only partitioning keys whose messages with `unique` must wait, if known. */
  #held: ReadonlySet<number> | undefined;

  /** @param nowMs The monotonic time. */
  constructor(
    /** The partition count before the growth. Partitions below this number accept every message. */
    readonly from: number,
    nowMs: number,
  ) {
    this.#strictUntilMs = nowMs + STRICT_ORDER_MS;
  }

  get isEmpty(): boolean {
    return this.#buffered.length === 0;
  }

  /**
   * Whether messages are buffered, and all later messages for their partitions must still wait
   * behind them.
   */
  get isStrictOrder(): boolean {
    return this.#isStrictOrder && !this.isEmpty;
  }

  /**
   * Stops preserving the full order once `STRICT_ORDER_MS` has passed. Returns whether this call
   * did so.
   */
  relaxOrder(nowMs: number): boolean {
    if (!this.#isStrictOrder || nowMs < this.#strictUntilMs) return false;
    this.#isStrictOrder = false;
    return true;
  }

  /** Adopts the queue's `heldKeyHashes`, which only shrink. Returns whether that released a key. */
  holdOnly(hashes: readonly number[] | undefined): boolean {
    const held = hashes && new Set(hashes);
    if (held === undefined || held.size >= (this.#held?.size ?? Infinity)) return false;
    this.#held = held;
    return true;
  }

  /** Whether a message for this partition may have to wait. */
  concerns({ place, isUnique }: MessageRouting, partition = Infinity): boolean {
    return partition >= this.from && (isUnique || place !== undefined && !this.isEmpty);
  }

  mustWait({ partition, messages }: Group): boolean {
    if (partition < this.from) return false;
    return this.#isStrictOrder && this.#partitions.has(partition) ||
      messages.some(({ place, isUnique }) =>
        isUnique && (this.#held?.has(fnv1a(place!)) ?? true) ||
        place !== undefined && this.#partitioningKeys.has(place)
      );
  }

  keep(group: Group): void {
    const batch = group.messages[0]!.batch.emptyLike(this.#arena);
    for (const { batch: before, at } of group.messages) batch.copyFrom(before, at);
    const places = group.messages.flatMap(({ place }) => place ?? []);
    const buffered = { batch, partition: group.partition, places };
    this.#buffered.push(buffered);
    this.#note(buffered);
  }

  /** Removes and returns all buffered messages, in order. */
  take(): Buffered[] {
    return this.#remove(() => true);
  }

  /** Removes and returns the messages that have timed out. */
  takeTimedOut(nowMs: number): Buffered[] {
    return this.#remove(({ batch }) => batch.deadlineMs <= nowMs);
  }

  /** Drops the messages of an aborted call. */
  drop(call: Completion): void {
    this.#remove(({ batch }) => batch.callOf(0) === call);
  }

  #remove(matches: (buffered: Buffered) => boolean): Buffered[] {
    const removed: Buffered[] = [];
    const left: Buffered[] = [];
    for (const one of this.#buffered) {
      if (matches(one)) removed.push(one);
      else left.push(one);
    }
    if (removed.length === 0) return removed;
    this.#buffered = left;
    this.#partitions.clear();
    this.#partitioningKeys.clear();
    for (const one of left) this.#note(one);
    return removed;
  }

  #note({ partition, places }: Buffered): void {
    this.#partitions.add(partition);
    for (const place of places) this.#partitioningKeys.add(place);
  }
}
