/**
 * Messages in transit to a queue: dead letters, messages published with an ack, and replayed
 * messages. They stay in the source shard's outbox until they arrive.
 *
 * @module
 */

import { boolean, bytes, type Reader, record, text, type TypeOf, uint } from "../format/readers.ts";
import type { DeathReason } from "../../../format/transfer.ts";

/** A message that has left its queue and is in transit to another. */
export interface Departure {
  /** The destination queue. */
  readonly queue: string;
  /** Why the message was dead-lettered. */
  readonly reason: DeathReason;
  /** The last failure reason from its consumer. */
  readonly detail?: string;
  /** Why the last transfer attempt failed, if it did. */
  readonly obstacle?: string;
}

export const departure: Reader<Departure> = record({
  queue: text,
  // A newer broker may send other reasons. They are for display only.
  reason: text as Reader<DeathReason>,
  "detail?": text,
  "obstacle?": text,
});

/** The messages in transit from one shard to a queue that is full or slow. */
export interface TransitBacklog {
  /** The target queue. */
  readonly queue: string;
  /** The number of messages, including copies that still wait in their source. */
  readonly count: number;
  /** Why the last transfer attempt failed, if it did. */
  readonly obstacle?: string;
  /**
   * Present if corrupt messages block the others: their number. No reachable node can read them.
   */
  readonly corrupt?: number;
  /** Up to 10 of the queues and topics (`topic:NAME`) that the messages come from. */
  readonly sources: readonly string[];
}

/** The messages in transit from a shard. */
export interface TransitStatus {
  /** The number of messages in its outbox. */
  readonly messages: number;
  /** The number of copies that wait in their topic or queue for room in the outbox. */
  readonly waitingCopies: number;
  /**
   * The number of queues that have rejected transfers for 5 seconds. Only the leader counts them.
   */
  readonly blockedQueues: number;
  /** Up to 10 of those queues, the largest backlog first. */
  readonly blocked: readonly TransitBacklog[];
}

const transitBacklog: Reader<TransitBacklog> = record({
  queue: text,
  count: uint,
  "obstacle?": text,
  "corrupt?": uint,
  sources: [text],
});

export const transitStatus: Reader<TransitStatus> = record({
  messages: uint,
  waitingCopies: uint,
  blockedQueues: uint,
  blocked: [transitBacklog],
});

const incomingRecord = {
  /** The message's id in the source shard's outbox. Later messages have higher ids. */
  id: uint,
  /** The destination partition number. */
  partition: uint,
  /** The message record as it will arrive (`message_record.ts`). */
  record: bytes,
} as const;

export const incomingRequests = {
  /** Lists the messages in transit from a shard to a queue. */
  incoming: [
    56,
    {
      /** The queue that the messages go to. */
      queue: text,
      /** Messages with lower ids are skipped. */
      fromId: uint,
      /** The page size limit; a shorter page may not be the last. 0 returns only the total. */
      count: uint,
      /** Only dead letters from this source queue. */
      "diedIn?": text,
    },
    "incomingReply",
    "reads",
  ],
  /** Lists the queues that reject this shard's transfers, or for which copies wait. */
  transit: [89, { "source?": text, "target?": text }, "transitReply", "reads"],
  /** Removes the messages in transit from a shard to a queue, or only the `corrupt` ones. */
  purgeIncoming: [79, { queue: text, "corrupt?": boolean }, "purged"],
} as const;

export const incomingReplies = {
  incomingReply: [184, {
    /** The total number of matching messages, across all pages. */
    total: uint,
    /** Why the last transfer attempt failed, if it did. */
    "obstacle?": text,
    /** In the order in which they were sent. */
    messages: [incomingRecord],
    /** The cursor for the next page; absent on the last page. */
    "nextId?": uint,
  }],
  /** Up to 1,000 queues, the largest backlog first. With `source`, only those that block it. */
  transitReply: [187, { queues: [transitBacklog] }],
} as const;

/** A query for the messages in transit from a shard to a queue. */
export type IncomingQuery = TypeOf<(typeof incomingRequests)["incoming"][1]>;

/** A page of messages in transit from a shard to a queue. */
export type IncomingPage = TypeOf<(typeof incomingReplies)["incomingReply"][1]>;
