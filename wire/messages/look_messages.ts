/**
 * Looking into a queue, and at single messages. Nothing is changed by it.
 *
 * @module
 */

import type { KeyCounts } from "../../queue/keys/key_counts.ts";
import type { HistoryReport } from "../../queue/partition/history.ts";
import type {
  KeyWait,
  LiveState,
  MessageHappening,
  SeenState,
} from "../../queue/partition/message_view.ts";
import { type Departure, departure } from "./incoming_messages.ts";
import type { MessageOf } from "./message_table.ts";
import {
  amount,
  boolean,
  bytes,
  map,
  orNull,
  type Reader,
  readerOf,
  record,
  text,
  type TypeOf,
  u32,
  uint,
  uintOr0,
  word,
} from "../format/readers.ts";

/** A consumer of a partition. */
export interface ConsumerReport {
  /** The session of its client. */
  readonly sessionId: number;
  /** Its number in that session. */
  readonly consumerId: number;
  /** What its client calls itself. */
  readonly clientName: string;
  /**
   * Where its client is connected, perhaps by way of another node; `null` while it is not connected to
   * the leader of the shard.
   */
  readonly address: string | null;
  /** Whether deliveries go to it: it and its session are attached. */
  readonly receiving: boolean;
  /** How many messages it may hold. */
  readonly prefetch: number;
  /** How many it does. */
  readonly held: number;
  /** Since when it has held the one it has held longest: its lease began or was extended last. */
  readonly heldSinceMs?: number;
  /** Of a client that is not connected: when its session ends, and what it holds is given back. */
  readonly sessionEndsAtMs?: number;
}

/** How a message is leased. */
export interface LeaseReport {
  /** Who holds it. */
  readonly consumer: ConsumerReport;
  /** When the lease began or was extended last. A new leader extends all of them. */
  readonly sinceMs: number;
  /** When it ends unless it is extended. */
  readonly endsAtMs: number;
}

/** What a ready message waits for, besides a consumer. */
export type KeyBlockReport =
  | KeyWait
  /** A consumer has a message of its key; of several, this one for the longest time. */
  | { readonly by: "leased"; readonly offset: number; readonly lease: LeaseReport };

/** A message as a node looks at it. */
export interface PeekedRecord {
  /** Its place in the partition. */
  readonly offset: number;
  /** What has become of it. */
  readonly state: SeenState;
  /** How often it was delivered, the delivery under way included. */
  readonly deliveryCount: number;
  /** Term of the log entry that holds it. */
  readonly term: number;
  /** Index of the log entry that holds it. */
  readonly index: number;
  /** When it was published, by the clock of the leader, in milliseconds since 1970. */
  readonly publishedAtMs: number;
  /** Who holds it, if it is leased. */
  readonly lease?: LeaseReport;
  /** When it is due, if it is delayed. */
  readonly dueAtMs?: number;
  /** When its TTL expires, if it has one. Nodes before 0.4.0 do not report it. */
  readonly expiresAtMs?: number;
  /** What it waits for, if it is ready but others of its key, or a rate, hold it back. */
  readonly block?: KeyBlockReport;
  /** Of a message with a unique text: whether that still counts, and for how long. Older nodes do not say. */
  readonly uniqueTime?: {
    /** Whether another message with the text would be a repeat of this one. */
    readonly counts: boolean;
    /** So much longer, whatever becomes of the message. */
    readonly uniqueForMs?: number;
    /** Until it is first delivered. Without both, it is as long as the message waits or is leased. */
    readonly uniqueUntil?: "delivery";
    /** With `uniqueForMs`: another message with the text is a repeat only if it has the same digest. */
    readonly uniqueDigest?: string;
  };
  /** The message itself: key, headers, options and body. */
  readonly record: Uint8Array;
}

/**
 * One message: `acked` is what was acked and is kept by the history of its queue, `gone` what was acked or
 * came to another end, `unpublished` what is still to come.
 */
export interface FoundMessage {
  /** The leader's time. */
  readonly nowMs: number;
  /** What has become of it. */
  readonly state: SeenState | "gone" | "unpublished";
  /** The offset that the next published message gets. */
  readonly nextOffset: number;
  /** The message, unless it is gone or still to come. */
  readonly message?: PeekedRecord;
  /** Of a message that died, and has not arrived in the dead-letter queue yet. */
  readonly departure?: Departure;
}

/** How fast messages go through a partition: an average over the last few seconds. */
export interface FlowRates {
  /** Messages published a second. */
  readonly published: number;
  /** Deliveries a second. */
  readonly delivered: number;
  /** Messages acked a second. */
  readonly acked: number;
  /** The time that was measured. */
  readonly windowMs: number;
}

/** What goes on in a partition. */
export interface PartitionInspection {
  /** The id of the partition. */
  readonly partitionId: number;
  /** Whether its queue is paused: nothing is delivered. */
  readonly paused: boolean;
  /** When the oldest message that is not gone was published; absent when there is none. */
  readonly oldestAtMs?: number;
  /** How fast messages go through. */
  readonly rates: FlowRates;
  /** Where keys take turns: what there is of them. */
  readonly keys?: KeyCounts;
  /** How many consumers it has. */
  readonly consumerCount: number;
  /** Its sessionless receivers, as in `PartitionCounts`. */
  readonly receivers?: number;
  /** The first consumers, in the order in which they attached; a thousand at most, fewer of many partitions. */
  readonly consumers: readonly ConsumerReport[];
  /** Where the queue keeps one. */
  readonly history?: HistoryReport;
}

export const consumer: Reader<ConsumerReport> = record({
  sessionId: uint,
  consumerId: uint,
  clientName: text,
  address: orNull(text),
  receiving: boolean,
  prefetch: uint,
  held: uint,
  "heldSinceMs?": uint,
  "sessionEndsAtMs?": uint,
});

const lease: Reader<LeaseReport> = record({ consumer, sinceMs: uint, endsAtMs: uint });

const keyBlocker = word("leased", "returned", "rate", "growing");
const leased = readerOf({ offset: uint, lease });
const returned = readerOf({ offset: uint, untilMs: uint });
const rate = readerOf({ untilMs: uint, "ofQueue?": boolean });

const keyBlock: Reader<KeyBlockReport> = (value, field) => {
  const by = keyBlocker(map(value, field)["by"], "by");
  switch (by) {
    case "leased":
      return { by, ...leased(value, field) };
    case "returned":
      return { by, ...returned(value, field) };
    case "rate":
      return { by, ...rate(value, field) };
    case "growing":
      return { by };
  }
};

const liveState: Reader<LiveState> = word("ready", "leased", "delayed");
export const seenState: Reader<SeenState> = word("ready", "leased", "delayed", "acked");
export const foundState: Reader<FoundMessage["state"]> = word(
  "ready",
  "leased",
  "delayed",
  "acked",
  "gone",
  "unpublished",
);

const uniqueTime: Reader<NonNullable<PeekedRecord["uniqueTime"]>> = record({
  counts: boolean,
  "uniqueForMs?": uint,
  "uniqueUntil?": word("delivery"),
  "uniqueDigest?": text,
});

const peekedRecord: Reader<PeekedRecord> = record({
  offset: uint,
  state: seenState,
  deliveryCount: uint,
  term: uint,
  index: uint,
  publishedAtMs: uint,
  "lease?": lease,
  "dueAtMs?": uint,
  "block?": keyBlock,
  "expiresAtMs?": uint,
  "uniqueTime?": uniqueTime,
  /** As in `publish_batch.ts`. */
  record: bytes,
});

const foundMessage: Reader<FoundMessage> = record({
  nowMs: uint,
  state: foundState,
  nextOffset: uint,
  "message?": peekedRecord,
  "departure?": departure,
});

export const happening: Reader<MessageHappening> = record({
  // A later broker may know of more that can happen: that is for people, and shown as it is.
  what: text as Reader<MessageHappening["what"]>,
  atMs: uint,
  index: uint,
  "sessionId?": uint,
  "clientName?": text,
  "consumerId?": uint,
  "deliveryCount?": uint,
  "detail?": text,
});

export const partitionInspection: Reader<PartitionInspection> = record({
  partitionId: uint,
  paused: boolean,
  "oldestAtMs?": uint,
  rates: record<FlowRates>({
    published: amount,
    delivered: amount,
    acked: amount,
    windowMs: amount,
  }),
  "keys?": record<KeyCounts>({ keys: uint, blocked: uint }),
  consumerCount: uint,
  "receivers?": uint,
  consumers: [consumer],
  "history?": record<HistoryReport>({
    sinceMs: uint,
    happenings: uint,
    bytes: uint,
    replayable: uint,
    replaying: uint,
  }),
});

export const lookRequests = {
  /** Shows messages of a partition that are not gone, in the order of their offsets. */
  peek: [
    50,
    {
      partitionId: u32,
      /** Messages below are passed over. */
      fromOffset: uint,
      /** The most messages to answer with: there may be fewer, and more to come. */
      count: u32,
      /** Only messages in this state. */
      "state?": liveState,
      /** Only messages with this key. */
      "key?": text,
      /** Only messages published at this time or later. */
      "fromMs?": uint,
      /** Only messages published before this time. */
      "toMs?": uint,
    },
    "peekReply",
    "reads",
  ],
  /** Shows one message. */
  findMessage: [51, { partitionId: u32, offset: uint }, "findMessageReply", "reads"],
  /** Shows what goes on in partitions: their consumers, and how fast messages go through. */
  inspect: [52, { partitionIds: [uint] }, "inspectReply", "reads"],
  /** Shows what happened to one message, as far as that is remembered. */
  messageHistory: [54, { partitionId: u32, offset: uint }, "messageHistoryReply", "reads"],
} as const;

export const lookReplies = {
  peekReply: [178, {
    /** The leader's time. */
    nowMs: uint,
    messages: [peekedRecord],
    /** Where to go on; absent when there is nothing more. */
    "nextOffset?": uint,
  }],
  findMessageReply: [179, foundMessage],
  inspectReply: [180, {
    /** The leader's time. */
    nowMs: uint,
    /** All up to this entry of the log is in the answer. An older broker says 0. */
    index: uintOr0,
    partitions: [partitionInspection],
  }],
  messageHistoryReply: [182, {
    /** The leader's time. */
    nowMs: uint,
    state: foundState,
    /** The offset that the next published message gets. */
    nextOffset: uint,
    /** For how long the queue remembers; 0 for not at all. */
    historyMs: uint,
    /** Nothing is known of what happened before. */
    sinceMs: uint,
    /** Oldest first. */
    happenings: [happening],
  }],
} as const;

/** Everything there is to ask. */
export type LookRequest = MessageOf<typeof lookRequests>;

/** Everything there is to answer. */
export type LookReply = MessageOf<typeof lookReplies>;

/** Which messages to show. */
export type PeekQuery = TypeOf<(typeof lookRequests)["peek"][1]>;

/** Some messages of a partition. */
export type PeekedPage = TypeOf<(typeof lookReplies)["peekReply"][1]>;

/** What happened to one message. */
export type FoundHistory = TypeOf<(typeof lookReplies)["messageHistoryReply"][1]>;

export type { HistoryReport, KeyCounts, LiveState, MessageHappening, SeenState };
