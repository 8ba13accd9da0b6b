/**
 * Plain data types for inspecting a partition: its messages, keys, consumers and history.
 *
 * @module
 */

/**
 * - `ready`: waits for a consumer;
 * - `leased`: is leased to a consumer;
 * - `delayed`: waits for its due time.
 */
export type LiveState = "ready" | "leased" | "delayed";

/** The state of an inspected message. An `acked` message is retained only by the history. */
export type SeenState = LiveState | "acked";

/** Where a message is in the log. */
export interface MessageLocation {
  readonly offset: number;
  /** The log index of the entry that contains the message. */
  readonly entryIndex: number;
  /** Its position among the messages of that entry. */
  readonly position: number;
}

/** The two candidates for the ready message that has waited longest for a consumer. */
export interface LongestWait {
  /** The oldest message that has been ready since its publish. Its log entry has that time. */
  readonly published: MessageLocation | undefined;
  /**
   * The earliest time at which a message became ready after a delay or a lease; `Infinity` if there
   * is none.
   */
  readonly requeuedAtMs: number;
}

/** A message that is live, or retained by the history. */
export interface MessageView extends MessageLocation {
  readonly state: SeenState;
  /** The number of deliveries, including one in progress. */
  readonly deliveryCount: number;
  /** For a leased message: the holder and expiry. */
  readonly lease?: LeaseView;
  /** For a delayed message: the due time. */
  readonly dueAtMs?: number;
  /** For a ready message: what blocks its delivery, if anything. */
  readonly block?: KeyBlockView;
}

/** What blocks the delivery of a ready message, other than a lack of consumers. */
export type KeyBlockView =
  /** A message with the same key is leased. If several are, this is the one leased longest. */
  | { readonly by: "leased"; readonly offset: number; readonly lease: LeaseView }
  | KeyWait;

/** What blocks the delivery of a ready message, other than a lease. */
export type KeyWait =
  /**
   * A message with the same key was requeued with a delay. With `isDeadLetter`, it has run out of
   * attempts instead, and `untilMs` has no meaning.
   */
  | {
    readonly by: "returned";
    readonly offset: number;
    readonly untilMs: number;
    readonly isDeadLetter?: boolean;
  }
  /**
   * The key's rate limit is reached or, with `ofQueue`, the partition's. With `isCooldown`, a
   * cooldown is the cause instead.
   */
  | {
    readonly by: "rate";
    readonly untilMs: number;
    readonly ofQueue?: boolean;
    readonly isCooldown?: boolean;
  }
  /**
   * Partitions are being added to the queue, and older messages with the same key may be in another
   * partition.
   */
  | { readonly by: "growing" };

export interface LeaseView {
  /** 0 for a sessionless lease. */
  readonly sessionId: number;
  readonly consumerId: number;
  /** When it last started, was extended, or was renewed by a new leader. */
  readonly sinceMs: number;
  readonly endsAtMs: number;
}

/** The filters and limits for one scan of a partition. */
export interface ScanOptions {
  /** The first offset to scan. */
  readonly fromOffset: number;
  /** Only messages in this state. */
  readonly state?: LiveState;
  /**
   * Skips messages known to have another key. Keys are tracked only with round-robin by key, so the
   * caller must still check the rest.
   */
  readonly key?: string;
  /** Only messages with this priority. */
  readonly priority?: number;
  readonly messagesMax: number;
  /** The maximum number of offsets to scan, including those of messages that are gone. */
  readonly offsetsMax: number;
}

/** A page of messages, sorted by offset. */
export interface MessagePage {
  readonly messages: readonly MessageView[];
  /** The start of the next page; `undefined` at the end. */
  readonly nextOffset: number | undefined;
}

/** A partition's cumulative counters and current counts. */
export interface PartitionFlow {
  readonly published: number;
  /** Includes redeliveries. */
  readonly delivered: number;
  readonly acked: number;
  readonly dead: number;
  readonly ready: number;
  readonly leased: number;
  readonly delayed: number;
  readonly consumers: number;
  /** Since this node loaded the partition. */
  readonly failedAttempts: number;
}

/** The retries, failures and job records of a partition. */
export interface JobCounts {
  /** The delayed messages that wait for another attempt. */
  readonly retrying: number;
  /** Nacks, rejections and lost leases. The count restarts at a failover. */
  readonly failedAttempts: number;
  /** Set if a job has failed five times, or if most recent attempts have failed. */
  readonly isFailing?: boolean;
  /** The records of completed jobs; absent if the queue keeps no job records. */
  readonly completedRecords?: number;
  /** The records of canceled jobs; absent if the queue keeps no job records. */
  readonly canceledRecords?: number;
}

/** A consumer of a partition. */
export interface ConsumerInfo {
  readonly sessionId: number;
  readonly clientName: string;
  readonly consumerId: number;
  /** 0 if it is paused, stopped or on standby. */
  readonly prefetch: number;
  /** The number of leased messages. */
  readonly held: number;
  /**
   * The earliest `LeaseView.sinceMs` of its leases. An extension resets it, so it is not a job's
   * start.
   */
  readonly heldSinceMs: number | undefined;
  /** Whether it gets messages: it and its session are attached, and it is not unresponsive. */
  readonly receiving: boolean;
}

/** The kind of an event in a message's history. */
export type HappeningName =
  | "published"
  | "leased"
  | "acked"
  | "nacked"
  | "rejected"
  | "returned"
  | "leaseExpired"
  | "sessionTimedOut"
  | "dead"
  | "expired"
  | "dropped"
  | "removed"
  | "purged"
  | "replayed"
  | "canceled"
  | "replaced";

/** An event in a message's history. */
export interface MessageHappening {
  /** The kind of event. */
  readonly what: HappeningName;
  /** When it happened, in log time. */
  readonly atMs: number;
  /** The log index of the command that caused it. */
  readonly index: number;
  /** The session that caused it; absent for a timeout or the queue itself. */
  readonly sessionId?: number;
  /** The client name of that session. */
  readonly clientName?: string;
  /** The id of the consumer within that session. */
  readonly consumerId?: number;
  /** The delivery that the event refers to. */
  readonly deliveryCount?: number;
  /** The reason, if one was given. */
  readonly detail?: string;
}

/** The recorded history of a message. */
export interface MessageHistory {
  /** Events before this time are not available. */
  readonly sinceMs: number;
  /** The events, oldest first. */
  readonly happenings: readonly MessageHappening[];
}

/** Statistics of a history. */
export interface HistoryReport {
  /** The history is complete from this time on. */
  readonly sinceMs: number;
  /** The number of events. */
  readonly happenings: number;
  /** Their approximate memory use, in bytes. */
  readonly bytes: number;
  /** Acked messages that can be replayed. */
  readonly replayable: number;
  /** Messages being replayed that are not in the outbox yet. */
  readonly replaying: number;
}

/** A leased message, with the data needed to resend it. */
export interface HeldMessage extends MessageLocation {
  readonly deliveryCount: number;
}
