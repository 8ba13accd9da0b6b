/**
 * A group of acks with `publish`, sent as one command.
 *
 * The cluster applies all of them or none. A rejection may be caused by just one (a lost lease, or
 * a missing permission for its target queue), so each is then resent individually.
 *
 * @module
 */

import { PublishArena, PublishBatch, type TransferTarget } from "../../lib/wire/mod.ts";
import { clientLimits } from "../common/options.ts";

/** Encoded messages and their targets. */
export interface PreparedMessages {
  readonly targets: readonly TransferTarget[];
  readonly messages: PublishBatch;
}

/**
 * The buffer pool for encoding messages that are published with an ack. Shared, because one per ack
 * would cause heavy garbage collection.
 */
export const ackPublishArena: PublishArena = new PublishArena(64 * 1024);

/**
 * The number of messages beyond which no further ack joins a group. A larger command might not fit
 * into a nearly full outbox.
 */
const countSoft = 256;

export class AckPublishGroup {
  /** The messages of each ack. */
  readonly parts: PreparedMessages[] = [];
  #count = 0;
  #bytes = 0;

  constructor(
    /** The command's sequence number in its session; see `SettleSequence`. */
    readonly sequence: number,
  ) {}

  hasCapacityFor({ targets, messages }: PreparedMessages): boolean {
    return this.#count + targets.length <= countSoft &&
      this.#bytes + messages.bytes <= clientLimits.batchBytesMax;
  }

  get hasSeveralQueues(): boolean {
    const first = this.parts[0]?.targets[0]?.queue;
    return this.parts.some(({ targets }) => targets.some(({ queue }) => queue !== first));
  }

  add(part: PreparedMessages): void {
    this.parts.push(part);
    this.#count += part.targets.length;
    this.#bytes += part.messages.bytes;
  }

  /** All messages, in the order of the acks. */
  join(): PreparedMessages {
    const { parts } = this;
    if (parts.length === 1) return parts[0]!;
    const all = new PublishBatch(ackPublishArena);
    for (const { messages } of parts) {
      if (messages.hasBatchMembers) all.markBatchMembers();
      for (let i = 0; i < messages.count; i++) all.addRecord(messages.recordAt(i));
    }
    return { targets: parts.flatMap(({ targets }) => targets), messages: all };
  }
}
