/**
 * What a partition keeps of messages that have ended.
 *
 * The history can bring acked messages back, and copies for other queues may still wait. Both need to know where such a
 * message is in the log, and that its entry stays there. All else about ended messages is forgotten.
 *
 * @module
 */

import { Copies } from "./copies.ts";
import { History, type PartitionShard } from "./history.ts";
import { invariant } from "../structures/invariant.ts";
import type { MessagePlace } from "./message_view.ts";
import type { IsNeeded, MessageRanges } from "../messages/message_ranges.ts";
import type { Messages } from "../messages/messages.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";

/** The partition whose messages these were. */
interface Owner {
  readonly identity: PartitionIdentity;
}

/** What one partition keeps. */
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

  /** Where the settings ask for a history, or some of its messages are still being brought back. */
  get history(): History | undefined {
    return this.#history;
  }

  /** Where its queue feeds others, or some copies still wait. */
  get copies(): Copies | undefined {
    return this.#copies;
  }

  /** Gives the history, and begins one where there is none. */
  beginHistory(): History {
    return this.#history ??= new History(this.#shard, () => this.#dropUnneeded());
  }

  /** Gives the copies, and begins with them where there are none. */
  beginCopies(): Copies {
    return this.#copies ??= new Copies(this.#shard.outbox);
  }

  /** Follows the settings of the queue. */
  follow(): void {
    const { identity } = this.#partition;
    const { historyMs, feeds } = identity.settings;
    if (historyMs > 0) this.beginHistory();
    if (feeds.length > 0) this.beginCopies();
    this.#history?.setWindow(historyMs);
    this.#copies?.follow(identity, this.#messages.nextOffset, this.#shard.level);
    this.#endWhatIsOver();
  }

  /** Forgets what has fallen out of the window of the history, and brings messages back that somebody replays. */
  passTime(countMax: number): number {
    if (this.#history === undefined) return 0;
    this.#history.passTime();
    const { queueName: queue, number: partition } = this.#partition.identity;
    // More messages may have expired than one command may end.
    const count = this.#history.feed(Math.max(0, countMax), (offset) => {
      const { entryIndex, position } = this.#locate(offset);
      return this.#shard.outbox.revive({ queue, partition }, offset, entryIndex, position);
    });
    this.#endWhatIsOver();
    return count;
  }

  /** Sends copies on that wait, as far as there is room in the outbox. */
  sendCopies(): void {
    this.#copies?.sendOn((offset) => this.#locate(offset));
    this.#endWhatIsOver();
  }

  /** Forgets what nobody will ask for any more. `hasMoved` says whether the oldest messages that were alive have ended. */
  dropGone(hasMoved: boolean): void {
    const history = this.#history;
    const copies = this.#copies;
    if (hasMoved || history !== undefined || copies !== undefined) this.#dropUnneeded();
    const keptCount = (history?.kept ?? 0) + (copies?.size ?? 0);
    if (this.#ranges.hasGaps(this.#messages.count + keptCount)) this.#dropGaps();
  }

  /** Gives back what it has of the shard's memory. */
  leave(): void {
    this.#history?.leave();
  }

  /** Checks what must hold between two commands. */
  checkInvariants(): void {
    const messages = this.#messages;
    const { nextOffset } = messages;
    this.#history?.checkInvariants((offset) => messages.hasEnded(offset));
    this.#copies?.checkInvariants(nextOffset);
    const { firstOffset } = this.#ranges.batches;
    const keptOffset = this.#keptOffset;
    invariant(
      keptOffset === nextOffset ? firstOffset === Infinity : firstOffset <= keptOffset,
      "The batches of messages that are kept are recorded, and none when there is no message",
    );
  }

  /** Finds a message in the log. It is good until the next search. */
  #locate(offset: number): Pick<MessagePlace, "entryIndex" | "position"> {
    const { batches } = this.#ranges;
    batches.locate(offset);
    return batches;
  }

  /** Ends what is not wanted any more, and keeps nothing. */
  #endWhatIsOver(): void {
    if (this.#history?.isOver) this.#history = undefined;
    if (this.#copies?.isOver) this.#copies = undefined;
    this.#dropUnneeded();
  }

  /** Forgets where messages are in the log that nobody will ask for any more. */
  #dropUnneeded(): void {
    const { lowOffset, nextOffset } = this.#messages;
    this.#ranges.dropBelow(lowOffset, this.#keptOffset, nextOffset);
  }

  /** Forgets what is known of ranges without a message that is needed. */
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

  /** The lowest offset whose place in the log is needed. */
  get #keptOffset(): number {
    const { lowOffset } = this.#messages;
    const keptOffset = this.#history?.lowestKept(lowOffset) ?? lowOffset;
    return this.#copies === undefined ? keptOffset : Math.min(keptOffset, this.#copies.lowest);
  }
}
