/**
 * What a partition does while its queue is getting more partitions.
 *
 * An old partition is drained: the messages that were in it when the queue grew have to end. Until all old partitions are
 * drained, the new ones hold back messages with a key, as older ones of the same key may be elsewhere. They also learn
 * which texts the old ones remember.
 *
 * @module
 */

import type { PartitionShard } from "./history.ts";
import { invariant } from "../structures/invariant.ts";
import type { PartitionPart } from "../format/machine_snapshot.ts";
import { MessageState } from "../messages/message_table.ts";
import type { Messages } from "../messages/messages.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";
import type { RememberedText } from "../messages/remembered_texts.ts";
import type { UniqueMessages } from "../messages/unique_messages.ts";

/** The partition, while `growingFrom` says how many partitions its queue had. */
interface Owner {
  readonly identity: PartitionIdentity;
}

/** The fields of the growth in the partition's own part of a snapshot. */
type GrowthPart = Pick<PartitionPart, "drainTo" | "inheritedFrom">;

/** The growth of a queue, as one of its partitions sees it. */
export class PartitionGrowth {
  readonly #partition: Owner;
  readonly #messages: Messages;
  readonly #uniques: UniqueMessages;
  readonly #shard: Pick<PartitionShard, "nowMs" | "level">;
  /** In an old partition: messages with lower offsets have to end. */
  #drainTo: number | undefined;
  /** In a new partition: the old ones that have passed all their texts on. */
  readonly #inheritedFrom = new Set<number>();

  /** The queue begins to grow. */
  constructor(
    partition: Owner,
    messages: Messages,
    uniques: UniqueMessages,
    shard: Pick<PartitionShard, "nowMs" | "level">,
  ) {
    this.#partition = partition;
    this.#messages = messages;
    this.#uniques = uniques;
    this.#shard = shard;
    if (!this.isNew) this.#drainTo = messages.nextOffset;
  }

  /** Whether the partition is one of those that its queue is getting. */
  get isNew(): boolean {
    const { number, growingFrom } = this.#partition.identity;
    return number >= growingFrom!;
  }

  /** Whether other partitions wait until its messages from before the queue grew have ended. */
  get isToDrain(): boolean {
    return this.#drainTo !== undefined;
  }

  /**
   * Whether its messages from before the queue grew have ended. Those that were published with a delay need not: they
   * have no place in the order of their key. But a message that is unique by a text has to, as it must be found where it
   * is.
   */
  get isDrained(): boolean {
    const end = this.#drainTo;
    if (end === undefined) return false;
    const messages = this.#messages;
    if (messages.lowOffset >= end) return true;
    // The quick checks come first: the last one may go over all delayed messages.
    const { nowMs } = this.#shard;
    if (this.#uniques.areAliveBelow(end, nowMs)) return false;
    // What only waits as its queue says has its place in the order of its key.
    const { delayMs } = this.#partition.identity.settings;
    const untilMs = delayMs > 0 ? nowMs + delayMs : 0;
    const { table } = messages;
    return messages.oldestReady >= end &&
      table.offsets(0, end).every((offset) =>
        table.stateOf(offset) === MessageState.delayed && table.deliveryCountOf(offset) === 0 &&
        table.dueMsOf(offset)! > untilMs
      );
  }

  /** Whether it takes messages that are unique for a time: a new partition first has to know the texts of all old ones. */
  get knowsTexts(): boolean {
    return !this.isNew || this.#inheritedFrom.size === this.#partition.identity.growingFrom;
  }

  /**
   * Takes over texts that an old partition remembers. After the last ones, what comes once more is late: the time of these
   * texts may be over.
   */
  inherit(from: number, texts: Iterable<RememberedText>, isLast: boolean): void {
    if (!this.isNew || this.#inheritedFrom.has(from)) return;
    this.#uniques.inherit(texts, this.#shard.nowMs, this.#shard.level);
    if (isLast) this.#inheritedFrom.add(from);
  }

  /** Its fields in the partition's own part of a snapshot. */
  get part(): GrowthPart {
    const from = this.#inheritedFrom;
    return {
      ...(this.#drainTo === undefined ? {} : { drainTo: this.#drainTo }),
      ...(from.size === 0 ? {} : { inheritedFrom: Uint32Array.from(from) }),
    };
  }

  /** Takes over the fields of the partition's own part of a snapshot. */
  restore({ drainTo, inheritedFrom = new Uint32Array() }: GrowthPart): void {
    this.#drainTo = drainTo;
    for (const number of inheritedFrom) this.#inheritedFrom.add(number);
  }

  /** Checks what must hold between two commands. */
  checkInvariants(): void {
    invariant(
      this.#messages.isHolding === this.isNew && !(this.isNew && this.isToDrain),
      "Of a queue that grows, a partition holds messages back or is to be drained",
    );
  }
}
