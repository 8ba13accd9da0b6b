/**
 * The state that a partition retains for messages that are gone.
 *
 * The history can replay acked messages, and fan-out copies may still be pending. Both need the
 * message's log location, and its entry must stay in the log. All other state of ended messages is
 * freed.
 *
 * @module
 */

import type { Copies } from "../fanout/copies.ts";
import { FeedCopies } from "../fanout/feed_copies.ts";
import { TopicCopies } from "../fanout/topic_copies.ts";
import { History, type PartitionShard } from "../features/history.ts";
import { invariant } from "../structures/invariant.ts";
import type { MessageLocation } from "./message_view.ts";
import type { IsNeeded, MessageRanges } from "../messages/message_ranges.ts";
import type { Messages } from "../messages/messages.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";

interface Owner {
  readonly identity: PartitionIdentity;
}

export class Retention {
  readonly #partition: Owner;
  readonly #shard: PartitionShard;
  readonly #ranges: MessageRanges;
  readonly #messages: Messages;
  #history: History | undefined;
  #copies: Copies | undefined;

  constructor(
    partition: Owner,
    ranges: MessageRanges,
    messages: Messages,
    shard: PartitionShard,
  ) {
    this.#partition = partition;
    this.#shard = shard;
    this.#ranges = ranges;
    this.#messages = messages;
  }

  /** Set while history is enabled, or a replay is in progress. */
  get history(): History | undefined {
    return this.#history;
  }

  /** Set in a topic, and while the queue has fan-out targets or copies are pending. */
  get copies(): Copies | undefined {
    return this.#copies;
  }

  /** Returns the history, creating it if needed. */
  ensureHistory(): History {
    return this.#history ??= new History(this.#shard, () => this.#dropUnneeded());
  }

  /** Returns the fan-out state, creating it if needed. */
  ensureCopies(): Copies {
    const { isTopic, queueName } = this.#partition.identity;
    return this.#copies ??= isTopic
      ? new TopicCopies(this.#shard, queueName)
      : new FeedCopies(this.#shard.outbox);
  }

  /** Applies the queue's settings. */
  applySettings(): void {
    const { identity } = this.#partition;
    const { historyMs, feeds } = identity.settings;
    if (historyMs > 0) this.ensureHistory();
    if (feeds.length > 0 || identity.isTopic) this.ensureCopies();
    this.#history?.setWindow(historyMs);
    this.#copies?.applySettings(identity, this.#messages.nextOffset, this.#shard.level);
    this.#discardUnused();
  }

  /** Evicts expired history events, and advances a replay. */
  advanceTime(countMax: number): number {
    if (this.#history === undefined) return 0;
    this.#history.evictExpired();
    const { queueName: queue, number: partition } = this.#partition.identity;
    // `countMax` is negative if expiry already exceeded the limit per command.
    const count = this.#history.drainReplay(Math.max(0, countMax), (offset) => {
      const { entryIndex, position } = this.#locate(offset);
      return this.#shard.outbox.replay({ queue, partition }, offset, entryIndex, position);
    });
    this.#discardUnused();
    return count;
  }

  /** Moves pending fan-out copies to the outbox while it has capacity: see `Copies.flush`. */
  sendCopies(freed: readonly string[] | undefined): void {
    this.#copies?.flush((offset) => this.#locate(offset), freed);
    this.#discardUnused();
  }

  /**
   * Frees state that is no longer needed. `hasMoved` is whether the lowest live offset advanced.
   */
  freeEnded(hasMoved: boolean): void {
    const history = this.#history;
    const copies = this.#copies;
    if (hasMoved || history !== undefined || copies !== undefined) this.#dropUnneeded();
    const keptCount = (history?.kept ?? 0) + (copies?.size ?? 0);
    if (this.#ranges.hasGaps(this.#messages.count + keptCount)) this.#dropGaps();
  }

  /** Releases its share of the shard's memory budget. */
  releaseBudget(): void {
    this.#history?.releaseBudget();
  }

  checkInvariants(): void {
    const messages = this.#messages;
    const { nextOffset } = messages;
    this.#history?.checkInvariants((offset) => messages.hasEnded(offset));
    this.#copies?.checkInvariants(nextOffset);
    const { firstOffset } = this.#ranges.batches;
    const keptOffset = this.#keptOffset;
    invariant(
      keptOffset === nextOffset ? firstOffset === Infinity : firstOffset <= keptOffset,
      "Retained messages have log locations, and an empty partition has none",
    );
  }

  /** Returns a message's log location, valid until the next lookup. */
  #locate(offset: number): Pick<MessageLocation, "entryIndex" | "position"> {
    const { batches } = this.#ranges;
    batches.locate(offset);
    return batches;
  }

  /** Discards the history and the fan-out state once they are disabled and empty. */
  #discardUnused(): void {
    if (this.#history?.isUnused) this.#history = undefined;
    if (this.#copies?.isUnused) this.#copies = undefined;
    this.#dropUnneeded();
  }

  /** Drops the log locations that are no longer needed. */
  #dropUnneeded(): void {
    const { lowOffset, nextOffset } = this.#messages;
    this.#ranges.dropBelow(lowOffset, this.#keptOffset, nextOffset);
  }

  /** Drops the ranges that contain no needed message. */
  #dropGaps(): void {
    const messages = this.#messages;
    const known = Float64Array.from([
      ...messages.table.offsets(),
      ...this.#history?.keptOffsets() ?? [],
      ...this.#copies?.offsets() ?? [],
    ]).sort();
    const isNeeded = (): IsNeeded => {
      let next = 0;
      return (start, end) => {
        while (next < known.length && known[next]! < start) next++;
        return known[next]! < end || messages.nextFresh(start, end) < end;
      };
    };
    this.#ranges.dropGaps(isNeeded, messages.nextOffset);
  }

  /** The lowest offset whose log location is needed. */
  get #keptOffset(): number {
    const { lowOffset } = this.#messages;
    const keptOffset = this.#history?.lowestKept(lowOffset) ?? lowOffset;
    return this.#copies === undefined ? keptOffset : Math.min(keptOffset, this.#copies.lowest);
  }
}
