/**
 * What the machine answers to a command.
 *
 * @module
 */

import type { UserRecord } from "../format/users.ts";
import type { ListedNode } from "./member_list.ts";
import type { QueueInfo } from "./queue_info.ts";
import type { Redrive } from "./redrive.ts";
import type { Schedule } from "./schedule.ts";

/** Why a command changed nothing. `wire/format/error_codes.ts` has the same names. */
export type RefusalReason =
  | "queueNotFound"
  | "queueExists"
  /** The queue of this name is being deleted. Try again. */
  | "queueDeleting"
  /** The queue is getting more partitions. Try again when it has them. */
  | "queueGrowing"
  /** The queue has more partitions than the publisher knew of when it chose this one. */
  | "queueGrown"
  /** The queue is moving to other shards. Try again when it is there. */
  | "queueMoving"
  | "queueNameInvalid"
  | "settingsInvalid"
  | "partitionNotFound"
  | "sessionNotFound"
  | "consumerNotFound"
  /** No message of that offset was ever published. */
  | "messageNotFound"
  /** The message has ended: acked, dead, expired, dropped or removed. */
  | "messageGone"
  /** A consumer holds the message. */
  | "messageLeased"
  /** The message is ready, not delayed. */
  | "messageReady"
  /** The message would overtake an earlier one of its key. */
  | "messageBlocked"
  /** The queue keeps no history. */
  | "noHistory"
  | "sequenceGap"
  /** The partition has as many messages as its queue allows. Try again. */
  | "queueFull"
  | "sequenceTooOld"
  /** A field has a value that no correct client sends. The message says which. */
  | "invalidArgument"
  | "limitReached"
  | "scheduleNotFound"
  /** A schedule of this id exists that does something else. */
  | "scheduleExists"
  /** Dead letters of the queue are being brought back already. */
  | "redriveRunning"
  | "redriveNotFound"
  | "userNotFound"
  /** A user of that name exists that is another one. */
  | "userExists"
  | "tokenNotFound"
  | "permissionDenied"
  /** There is no room at the moment. Try again. */
  | "overloaded";

/** How far a producer has come in a partition. */
export interface ProducerPosition {
  readonly partitionId: number;
  /** The number of its next message. */
  readonly nextSequence: number;
}

/** Why a single message of a batch was refused. Only add reasons at the end: see {@linkcode detailOfRepeat}. */
const UNIQUE_REFUSALS = [
  /** A message with its unique text and another digest was published before. */
  "uniqueConflict",
  /** There is no room to remember its unique text. */
  "limitReached",
] as const;

/** A message of a batch that was not stored, and the message that has its unique text. */
export interface Repeat {
  /** Its place in the batch. Its offset stays unused. */
  readonly position: number;
  /** The offset of the other message. */
  readonly offset: number;
  /** The log index of the entry that held the other message when it was published, or holds it while it is alive. */
  readonly index: number;
  readonly term: number;
  /** The partition that has the other message, where it is not this one: the queue has grown since. */
  readonly partition?: number;
  /** Why it was refused, if it is no repeat. Then all numbers but its place are 0. */
  readonly refusal?: (typeof UNIQUE_REFUSALS)[number];
}

/** From this number on, it says which partition has the other message. */
const PARTITIONS_FROM = 256;

/** What a repeat has besides its numbers, as one number, in snapshots and on the wire; 0 for nothing. */
export function detailOfRepeat({ partition, refusal }: Repeat): number {
  if (refusal !== undefined) return UNIQUE_REFUSALS.indexOf(refusal) + 1;
  return partition === undefined ? 0 : PARTITIONS_FROM + partition;
}

/** Reads what {@linkcode detailOfRepeat} gives. A refusal for a reason that is not known here is one for want of room. */
export function repeatDetails(detail: number): Pick<Repeat, "partition" | "refusal"> {
  if (detail >= PARTITIONS_FROM) return { partition: detail - PARTITIONS_FROM };
  return detail === 0 ? {} : { refusal: UNIQUE_REFUSALS[detail - 1] ?? "limitReached" };
}

/** A message that was leased to no session. */
export interface ReceivedMessage {
  readonly offset: number;
  readonly deliveryCount: number;
  /** The log index of the entry that holds it. */
  readonly entryIndex: number;
  /** Its place in that entry. */
  readonly position: number;
}

/** The answer to a command. The broker adds the term and the index of the command. */
export type Reply =
  | { readonly kind: "ok" }
  | { readonly kind: "refused"; readonly reason: RefusalReason; readonly message: string }
  | {
    readonly kind: "published";
    /** The messages have `firstOffset … firstOffset + count - 1`. */
    readonly firstOffset: number;
    readonly count: number;
    /** Where the messages are: for a repeated publish, the place of the first one. */
    readonly index: number;
    readonly term: number;
    /** The timestamp of that entry, so that a repeat gets the whole of the first receipt. */
    readonly publishedAtMs: number;
    readonly duplicate: boolean;
    /** Messages that were not stored, as one with the same unique text counts; absent for none. */
    readonly repeats?: readonly Repeat[];
  }
  | { readonly kind: "settled"; readonly statuses: Uint8Array }
  /** These messages are leased to no session until `endsAtMs`, by the time of the log. */
  | {
    readonly kind: "received";
    readonly messages: readonly ReceivedMessage[];
    readonly endsAtMs: number;
  }
  /** The partition has all messages of the outbox concerned up to `takenId`. */
  | {
    readonly kind: "transferred";
    readonly takenId: number;
    /** Where the first of the messages is now; absent where they were here before. */
    readonly firstOffset?: number;
    /** Nothing was stored, because a key has moved to a newer partition: the partition count of the queue. */
    readonly grownTo?: number;
  }
  /** How far a partition has come that moves here. */
  | {
    readonly kind: "arriving";
    /** All of its messages below that are needed are here. */
    readonly copiedTo: number;
    /** So many parts of its state are here. */
    readonly parts: number;
    /** It lives here, or did: nothing more is to come. */
    readonly isThere: boolean;
  }
  | {
    readonly kind: "sessionOpened";
    readonly sessionId: number;
    /** Of a named producer: how far it is in each partition. */
    readonly producers?: readonly ProducerPosition[];
  }
  | { readonly kind: "purged"; readonly count: number }
  /** So many messages are on their way back. */
  | { readonly kind: "replayed"; readonly count: number }
  | { readonly kind: "queue"; readonly queue: QueueInfo; readonly created: boolean }
  | { readonly kind: "schedule"; readonly schedule: Schedule; readonly created: boolean }
  | { readonly kind: "redrive"; readonly redrive: Redrive }
  | { readonly kind: "user"; readonly user: UserRecord }
  /** The revision of the users that the shard has now. */
  | { readonly kind: "usersCopied"; readonly revision: number }
  /** The number of a node that joins, and what else is written down of it. */
  | { readonly kind: "nodeAdded"; readonly node: ListedNode }
  /** Whether the node may found the new shards. */
  | { readonly kind: "founding"; readonly isFounder: boolean };

export const OK: Reply = Object.freeze({ kind: "ok" });

export function refused(reason: RefusalReason, message: string): Reply {
  return { kind: "refused", reason, message };
}

export function sessionNotFound(sessionId: number): Reply {
  return refused("sessionNotFound", `There is no session ${sessionId}`);
}

export function partitionNotFound(partitionId: number): Reply {
  return refused("partitionNotFound", `There is no partition ${partitionId} in this shard`);
}

export function limitReached(what: string, limit: number): Reply {
  return refused("limitReached", `The number of ${what} has reached its limit of ${limit}`);
}
