/**
 * Read-only requests that inspect queues and messages.
 *
 * @module
 */

import type { JobMemory, Verdict } from "../../../format/resources.ts";
import type { Cooldown } from "../../../format/machine_snapshot.ts";
import type { KeyCounts } from "../../../format/views/key_counts.ts";
import type {
  HistoryReport,
  KeyWait,
  LiveState,
  MessageHappening,
  SeenState,
} from "../../../format/views/message_view.ts";
import { type CorruptData, corruptData, jobMemory } from "./cluster_messages.ts";
import { type Departure, departure } from "./incoming_messages.ts";
import type { MessageOf } from "./message_table.ts";
import { verdict } from "./verdicts.ts";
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
  word,
} from "../format/readers.ts";

/** A consumer of a partition. */
export interface ConsumerReport {
  /** The session of its client. */
  readonly sessionId: number;
  /** The consumer id within the session. */
  readonly consumerId: number;
  /** The name that the client reported. */
  readonly clientName: string;
  /**
   * The client's address, possibly relayed by another node; `null` while the client is not
   * connected to the shard leader.
   */
  readonly address: string | null;
  /**
   * Whether the consumer can receive deliveries: both it and its session are attached, and it has
   * responded since its last lease expired.
   */
  readonly receiving: boolean;
  /** The maximum number of messages that it can lease. */
  readonly prefetch: number;
  /** The number of messages that it has leased. */
  readonly held: number;
  /** When the lease on its longest-held message began or was last extended. */
  readonly heldSinceMs?: number;
  /** For a disconnected client: when its session expires and its leases are released. */
  readonly sessionEndsAtMs?: number;
}

/** The lease on a message. */
export interface LeaseReport {
  /** The lease holder. */
  readonly consumer: ConsumerReport;
  /** When the lease began or was last extended. A failover extends all leases. */
  readonly sinceMs: number;
  /** When the lease expires unless it is extended. */
  readonly endsAtMs: number;
}

/** Why a ready message cannot be delivered even if a consumer is available. */
export type KeyBlockReport =
  | KeyWait
  /**
   * A message with the same key is leased. If there are several, this one has been leased longest.
   */
  | { readonly by: "leased"; readonly offset: number; readonly lease: LeaseReport };

/** A peeked message. */
export interface PeekedRecord {
  /** The offset in the partition. */
  readonly offset: number;
  /** The message state. */
  readonly state: SeenState;
  /** The delivery count, including the current delivery. */
  readonly deliveryCount: number;
  /** Term of the log entry that holds it. */
  readonly term: number;
  /** Index of the log entry that holds it. */
  readonly index: number;
  /** When it was published, by the clock of the leader, in milliseconds since 1970. */
  readonly publishedAtMs: number;
  /** The lease, if the message is leased. */
  readonly lease?: LeaseReport;
  /** When the current delivery began, if the message is leased. */
  readonly startedAtMs?: number;
  /** The progress of its job as JSON, if it has any. */
  readonly progress?: string;
  /** When it is due, if it is delayed. */
  readonly dueAtMs?: number;
  /** When its TTL expires, if it has one. */
  readonly expiresAtMs?: number;
  /** Set if the message is ready but blocked by other messages with its key or by a rate limit. */
  readonly block?: KeyBlockReport;
  /**
   * For a message with a deduplication key: whether that key is still active, and for how long.
   */
  readonly uniqueTime?: {
    /** Whether a new message with the same key would be a duplicate of this one. */
    readonly counts: boolean;
    /**
     * The time left in the deduplication window, which lasts even if the message is acked or
     * removed.
     */
    readonly uniqueForMs?: number;
    /**
     * The deduplication key is active until the first delivery. If neither this nor `uniqueForMs`
     * is set, it is active while the message is waiting or leased.
     */
    readonly uniqueUntil?: "delivery";
    /**
     * With `uniqueForMs`: a message with the same key is a duplicate only if its digest also
     * matches.
     */
    readonly uniqueDigest?: string;
  };
  /** The message itself: key, headers, options and body. */
  readonly record: Uint8Array;
}

/**
 * The result of a message lookup. `acked`: acked and retained in the queue's history. `gone`: acked
 * or otherwise removed. `unpublished`: the offset is not assigned yet.
 */
export interface FoundMessage {
  /** The leader's time. */
  readonly nowMs: number;
  /** The message state. */
  readonly state: SeenState | "gone" | "unpublished";
  /** The offset that the next published message gets. */
  readonly nextOffset: number;
  /** The message, unless the state is `gone` or `unpublished`. */
  readonly message?: PeekedRecord;
  /** Set for a dead-lettered message that has not reached the dead-letter queue yet. */
  readonly departure?: Departure;
}

/** The throughput of a partition, averaged over the last few seconds. */
export interface FlowRates {
  /** Messages published per second. */
  readonly published: number;
  /** Deliveries per second. */
  readonly delivered: number;
  /** Messages acked per second. */
  readonly acked: number;
  /** Failed attempts per second. */
  readonly failed?: number;
  /** The length of the measurement window. */
  readonly windowMs: number;
}

/** The current activity of a partition. */
export interface PartitionInspection {
  /** The id of the partition. */
  readonly partitionId: number;
  /** Whether its queue is paused: nothing is delivered. */
  readonly paused: boolean;
  /** When the oldest remaining message was published; absent if there is none. */
  readonly oldestAtMs?: number;
  /** The throughput. */
  readonly rates: FlowRates;
  /** Key counts, if the queue schedules deliveries by key. */
  readonly keys?: KeyCounts;
  /** The total number of consumers. `consumers` may list fewer. */
  readonly consumerCount: number;
  /**
   * An estimate of its sessionless receivers (HTTP, SQS, `receive()`); absent if there are none.
   */
  readonly receivers?: number;
  /**
   * How many of the `receivers` are workers that wait for messages of this partition without a
   * consumer in it; absent if there are none.
   */
  readonly pollingWorkers?: number;
  /**
   * The first consumers, in attach order. At most 1,000, and fewer when many partitions are
   * inspected.
   */
  readonly consumers: readonly ConsumerReport[];
  /** Present if the queue keeps a history. */
  readonly history?: HistoryReport;
  /** Present if the queue has a concurrency limit (`maxConcurrency`). */
  readonly concurrency?: {
    /** The number of leased messages. */
    readonly leased: number;
    /** The partition's share of the limit. 0 while a new partition waits for the older ones. */
    readonly share: number;
  };
  /**
   * The shard's memory for job records, if any is in use. Only the first partition with job records
   * in each shard has it.
   */
  readonly jobMemory?: JobMemory;
  /** Present while publishes to the partition wait for memory. */
  readonly memoryShortage?: {
    /** The error that publishers get. */
    readonly message: string;
  };
  /** The same for disk space. */
  readonly diskShortage?: NonNullable<PartitionInspection["memoryShortage"]>;
  /** Present while publishes to the partition are refused, for any resource. */
  readonly refusal?: Verdict;
  /** Present while the partition is quarantined after a bug. */
  readonly isQuarantined?: boolean;
  /** Its data that no reachable node can read, if any. */
  readonly corruptData?: readonly CorruptData[];
  /**
   * Its longest cooldowns, if any. Those of keys need permission to consume or manage.
   */
  readonly cooldowns?: readonly Cooldown[];
  /** The number of further cooldowns, if any. */
  readonly unlistedCooldowns?: number;
  /** The number of messages that wait for another attempt, if any. */
  readonly retrying?: number;
  /** Present while dead letters wait in the partition. They count as delayed. */
  readonly parked?: {
    /** The number of dead letters. */
    readonly count: number;
    /** Their dead-letter queue. */
    readonly queue: string;
    /** Why the last transfer to that queue failed, if it did. */
    readonly obstacle?: string;
  };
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
const returned = readerOf({ offset: uint, untilMs: uint, "isDeadLetter?": boolean });
const rate = readerOf({ untilMs: uint, "ofQueue?": boolean, "isCooldown?": boolean });

export const keyBlock: Reader<KeyBlockReport> = (value, field) => {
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
  "startedAtMs?": uint,
  "progress?": text,
  "dueAtMs?": uint,
  "block?": keyBlock,
  "expiresAtMs?": uint,
  "uniqueTime?": uniqueTime,
  /** The message record (`message_record.ts`). */
  record: bytes,
});

const foundMessage: Reader<FoundMessage> = record({
  nowMs: uint,
  state: foundState,
  nextOffset: uint,
  "message?": peekedRecord,
  "departure?": departure,
});

export const historyEventReader: Reader<MessageHappening> = record({
  // A newer broker may send other event types. They are displayed as they are.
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
    "failed?": amount,
    windowMs: amount,
  }),
  "keys?": record<KeyCounts>({ keys: uint, blocked: uint }),
  consumerCount: uint,
  "receivers?": uint,
  "pollingWorkers?": uint,
  consumers: [consumer],
  "history?": record<HistoryReport>({
    sinceMs: uint,
    happenings: uint,
    bytes: uint,
    replayable: uint,
    replaying: uint,
  }),
  "concurrency?": record<NonNullable<PartitionInspection["concurrency"]>>({
    leased: uint,
    share: uint,
  }),
  "jobMemory?": jobMemory,
  "memoryShortage?": record({ message: text }),
  "diskShortage?": record({ message: text }),
  "refusal?": verdict,
  "isQuarantined?": boolean,
  "corruptData?": [corruptData],
  "cooldowns?": [record<Cooldown>({ "key?": text, untilMs: uint })],
  "unlistedCooldowns?": uint,
  "retrying?": uint,
  "parked?": record<NonNullable<PartitionInspection["parked"]>>({
    count: uint,
    queue: text,
    "obstacle?": text,
  }),
});

export const inspectRequests = {
  /** Lists the remaining messages of a partition in offset order. */
  peek: [
    50,
    {
      partitionId: u32,
      /** Lower offsets are skipped. */
      fromOffset: uint,
      /** The page size limit. A shorter page may not be the last. */
      count: u32,
      /** Only messages in this state. */
      "state?": liveState,
      /** Only messages with this key. */
      "key?": text,
      /** Only messages published at this time or later. */
      "fromMs?": uint,
      /** Only messages published before this time. */
      "toMs?": uint,
      /** Lists the messages that no node can read in `corrupt`, instead of failing. */
      "skipsCorrupt?": boolean,
    },
    "peekReply",
    "reads",
  ],
  /** Looks up one message by its offset. */
  findMessage: [51, { partitionId: u32, offset: uint }, "findMessageReply", "reads"],
  /** Reports the consumers and throughput of partitions. */
  inspect: [52, { partitionIds: [uint] }, "inspectReply", "reads"],
  /** Returns the retained history events of a message. */
  messageHistory: [54, { partitionId: u32, offset: uint }, "messageHistoryReply", "reads"],
  /** Reports whether a deduplication key has an open window. */
  findDedupWindow: [77, { partitionId: u32, unique: text }, "dedupWindowReply", "reads"],
} as const;

export const inspectReplies = {
  peekReply: [178, {
    /** The offsets of the messages that were skipped as corrupt, if any. */
    "corrupt?": [uint],
    /** The leader's time. */
    nowMs: uint,
    messages: [peekedRecord],
    /** The cursor for the next page; absent on the last page. */
    "nextOffset?": uint,
  }],
  findMessageReply: [179, foundMessage],
  inspectReply: [180, {
    /** The leader's time. */
    nowMs: uint,
    /** The response reflects the log up to this index. */
    index: uint,
    partitions: [partitionInspection],
  }],
  messageHistoryReply: [182, {
    /** The leader's time. */
    nowMs: uint,
    state: foundState,
    /** The offset that the next published message gets. */
    nextOffset: uint,
    /** The history retention; 0 if history is disabled. */
    historyMs: uint,
    /** No events before this time are retained. */
    sinceMs: uint,
    /** Oldest first. */
    happenings: [historyEventReader],
  }],
  dedupWindowReply: [195, { isOpen: boolean }],
} as const;

/** Any inspection request. */
export type InspectRequest = MessageOf<typeof inspectRequests>;

/** Any inspection reply. */
export type InspectReply = MessageOf<typeof inspectReplies>;

/** The filters and page size of a `peek` request. */
export type PeekQuery = TypeOf<(typeof inspectRequests)["peek"][1]>;

/** One page of peeked messages. */
export type PeekedPage = TypeOf<(typeof inspectReplies)["peekReply"][1]>;

/** The history of one message. */
export type FoundHistory = TypeOf<(typeof inspectReplies)["messageHistoryReply"][1]>;

export type { HistoryReport, KeyCounts, LiveState, MessageHappening, SeenState };
