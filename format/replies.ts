/**
 * The machine's responses to commands.
 *
 * @module
 */

import type { CancelReply } from "./cancellation.ts";
import type { UserRecord } from "./users.ts";
import type { ListedNode } from "./member_list.ts";
import type { QueueInfo } from "./queue_info.ts";
import type { Redrive } from "./redrive.ts";
import type { Schedule } from "./schedule.ts";
import type { BatchReport, MemberVerdict } from "./job_batch.ts";

/** Why a command was rejected. `lib/wire/format/error_codes.ts` has the same names. */
export type RejectionReason =
  | "queueNotFound"
  | "queueExists"
  | "topicNotFound"
  | "topicExists"
  /** The topic has subscriptions or pending copies. */
  | "topicInUse"
  /** A queue with this name is being deleted. Retryable. */
  | "queueDeleting"
  /** Partitions are being added to the queue. Retry when that is complete. */
  | "queueGrowing"
  /** The publisher chose this partition with an outdated partition count. */
  | "queueGrown"
  /** The queue is moving to other shards. Retry after the move. */
  | "queueMoving"
  | "queueNameInvalid"
  /** The queue exists, and has another owner or none. */
  | "queueLocked"
  | "queueNotEmpty"
  | "queueInUse"
  | "queueProtected"
  | "settingsInvalid"
  /** A setting or the number of queues is above the limit of a policy. */
  | "policyViolation"
  | "partitionNotFound"
  | "sessionNotFound"
  | "consumerNotFound"
  /** No message was ever published at that offset. */
  | "messageNotFound"
  /** The message is gone: it was acked, dead-lettered, expired, dropped or removed. */
  | "messageGone"
  | "messageLeased"
  /** The message is ready, not delayed. */
  | "messageReady"
  /** The message would overtake an earlier one of its key. */
  | "messageBlocked"
  /** The result of a job exceeds its queue's limit. */
  | "messageTooLarge"
  | "noJobRecords"
  | "jobRecordsFull"
  /** The queue keeps no history. */
  | "noHistory"
  | "sequenceGap"
  /** The partition is at its queue's size limit. Retryable. */
  | "queueFull"
  | "sequenceTooOld"
  /** A field has a value that no correct client sends. The error message names it. */
  | "invalidArgument"
  | "limitReached"
  | "scheduleNotFound"
  /** A different schedule with this id exists. */
  | "scheduleExists"
  /** A redrive of the queue is already running. */
  | "redriveRunning"
  | "redriveNotFound"
  | "batchNotFound"
  /** The batch is sealed with another count. */
  | "batchSealed"
  /** The message is the completion job of a batch that has not finished. */
  | "batchRunning"
  /** The queue has an exclusive consumer, or other consumers prevent one. */
  | "exclusiveConsumer"
  | "userNotFound"
  /** A different user with this name exists. */
  | "userExists"
  | "tokenNotFound"
  | "permissionDenied"
  /** The partition is quarantined, or the command is paused. */
  | "shardHalted"
  /** Temporarily out of capacity. Retryable. */
  | "overloaded";

/** A producer's next sequence number for a partition. */
export interface ProducerPosition {
  readonly partitionId: number;
  readonly nextSequence: number;
}

/**
 * Why a single message of a batch was rejected. Append only: see {@linkcode encodeDuplicateDetail}.
 */
const DEDUP_REJECTIONS = [
  /** An earlier message has the same deduplication key but a different digest. */
  "uniqueConflict",
  /** The shard's memory for deduplication windows is used up. */
  "limitReached",
  /** The message does not fit, and its command has `failsWhenFull`. */
  "queueFull",
] as const;

/** A message of a batch that was not stored, and the original that has its deduplication key. */
export interface Duplicate {
  /** Its position in the batch. Its offset stays unused. */
  readonly position: number;
  /** The offset of the original. */
  readonly offset: number;
  /**
   * The log index of the original's entry: its current one for a key without a window, and
   * otherwise the one in which it was first published.
   */
  readonly index: number;
  readonly term: number;
  /** The original's partition, if it differs because the queue has grown since. */
  readonly partition?: number;
  /**
   * Set if the message was rejected rather than deduplicated. All numbers except `position` are
   * then 0.
   */
  readonly refusal?: (typeof DEDUP_REJECTIONS)[number];
}

/** Detail values from this number on encode the original's partition. */
const PARTITIONS_FROM = 256;

/**
 * Encodes `partition` or `refusal` as one number, for snapshots and the wire; 0 if neither is set.
 */
export function encodeDuplicateDetail({ partition, refusal }: Duplicate): number {
  if (refusal !== undefined) return DEDUP_REJECTIONS.indexOf(refusal) + 1;
  return partition === undefined ? 0 : PARTITIONS_FROM + partition;
}

/**
 * Decodes {@linkcode encodeDuplicateDetail}. An unknown rejection reason reads as `limitReached`.
 */
export function decodeDuplicateDetail(detail: number): Pick<Duplicate, "partition" | "refusal"> {
  if (detail >= PARTITIONS_FROM) return { partition: detail - PARTITIONS_FROM };
  return detail === 0 ? {} : { refusal: DEDUP_REJECTIONS[detail - 1] ?? "limitReached" };
}

/** A message with a sessionless lease. */
export interface ReceivedMessage {
  readonly offset: number;
  readonly deliveryCount: number;
  /** The log index of the entry that holds it. */
  readonly entryIndex: number;
  /** Its position in that entry. */
  readonly position: number;
}

/** The response to a command. The broker adds the command's term and index. */
export type Reply =
  | { readonly kind: "ok" }
  | { readonly kind: "refused"; readonly reason: RejectionReason; readonly message: string }
  | {
    readonly kind: "published";
    /** The messages have `firstOffset … firstOffset + count - 1`. */
    readonly firstOffset: number;
    readonly count: number;
    /** The entry that holds the messages. For a retried publish, the original entry. */
    readonly index: number;
    readonly term: number;
    /** The timestamp of that entry, so that a retry gets the same receipt. */
    readonly publishedAtMs: number;
    readonly duplicate: boolean;
    /** Messages that deduplication did not store; absent if there are none. */
    readonly repeats?: readonly Duplicate[];
  }
  | { readonly kind: "settled"; readonly statuses: Uint8Array }
  /** The reply to each settle of a group. */
  | { readonly kind: "settledGroup"; readonly replies: readonly Reply[] }
  /** These messages have sessionless leases until `endsAtMs`, in log time. */
  | {
    readonly kind: "received";
    readonly messages: readonly ReceivedMessage[];
    readonly endsAtMs: number;
  }
  /** The partition has stored all transfers from that outbox up to `takenId`. */
  | {
    readonly kind: "transferred";
    readonly takenId: number;
    /** The offset of the first message; absent if they were already stored. */
    readonly firstOffset?: number;
    /**
     * Set if nothing was stored because a key has moved to a newer partition. It is the queue's new
     * partition count.
     */
    readonly grownTo?: number;
    /** Set if nothing was stored because only this many of the messages fit. */
    readonly capacity?: number;
  }
  /** The progress of a partition that is moving here. */
  | {
    readonly kind: "arriving";
    /** All needed messages below this offset have arrived. */
    readonly copiedTo: number;
    /** The number of state parts that have arrived. */
    readonly parts: number;
    /**
     * The copy is complete: the partition is or was active here, or awaits the commit of its
     * restore.
     */
    readonly isThere: boolean;
  }
  | {
    readonly kind: "sessionOpened";
    readonly sessionId: number;
    /** For a named producer: its next sequence number for each partition. */
    readonly producers?: readonly ProducerPosition[];
  }
  | CancelReply
  | { readonly kind: "purged"; readonly count: number }
  /** When the cooldown ends, in log time. */
  | { readonly kind: "cooldown"; readonly untilMs: number }
  | { readonly kind: "cooldownsLifted"; readonly count: number }
  /** The number of messages being replayed. */
  | { readonly kind: "replayed"; readonly count: number }
  | { readonly kind: "queue"; readonly queue: QueueInfo; readonly created: boolean }
  /** Whether a policy was added, replaced or deleted. */
  | { readonly kind: "policy"; readonly changed: boolean }
  /** Whether a subscription was added or removed. */
  | { readonly kind: "subscription"; readonly changed: boolean }
  | { readonly kind: "schedule"; readonly schedule: Schedule; readonly created: boolean }
  | { readonly kind: "redrive"; readonly redrive: Redrive }
  /** With `duplicate`, nothing was created, and `batch` is the one that has the key. */
  | { readonly kind: "jobBatch"; readonly batch: BatchReport; readonly duplicate?: true }
  | { readonly kind: "batchVerdict"; readonly verdict: MemberVerdict }
  | { readonly kind: "user"; readonly user: UserRecord }
  /** The revision of the users that the shard has now. */
  | { readonly kind: "usersCopied"; readonly revision: number }
  /** The member list entry of the joining node, including its id. */
  | { readonly kind: "nodeAdded"; readonly node: ListedNode }
  /** Whether the node may bootstrap the new shards. */
  | { readonly kind: "founding"; readonly isFounder: boolean };

export const OK: Reply = Object.freeze({ kind: "ok" });

export function refused(reason: RejectionReason, message: string): Reply {
  return { kind: "refused", reason, message };
}

export function sessionNotFound(sessionId: number): Reply {
  return refused("sessionNotFound", `Session ${sessionId} not found`);
}

export function partitionNotFound(partitionId: number): Reply {
  return refused("partitionNotFound", `Partition ${partitionId} not found in this shard`);
}

export function limitReached(what: string, limit: number): Reply {
  return refused("limitReached", `The number of ${what} has reached its limit of ${limit}`);
}
