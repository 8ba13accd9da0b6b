/**
 * What there is to see of a partition, as plain data: its messages, keys and consumers, and what happened.
 *
 * @module
 */

import type { HappeningName } from "./happenings.ts";

/**
 * - `ready`: waits for a consumer;
 * - `leased`: is with a consumer;
 * - `delayed`: waits for a time.
 */
export type LiveState = "ready" | "leased" | "delayed";

/** `acked`: it has ended, and the history keeps it. */
export type SeenState = LiveState | "acked";

/** Where a message is in the log. */
export interface MessagePlace {
  readonly offset: number;
  /** The log index of the publish command that holds it. */
  readonly entryIndex: number;
  /** Its place in that command. */
  readonly position: number;
}

/** The two candidates for the ready message that has waited longest for a consumer. */
export interface LongestWait {
  /** The oldest message that has been ready since its publish. Its log entry has that time. */
  readonly published: MessagePlace | undefined;
  /** The earliest time at which a message became ready after a delay or a lease; `Infinity` if there is none. */
  readonly requeuedAtMs: number;
}

/** A message that is alive, or that the history keeps. */
export interface MessageView extends MessagePlace {
  readonly state: SeenState;
  /** How often it was delivered, including the delivery under way. */
  readonly deliveryCount: number;
  /** Of a leased message: who holds it, and until when. */
  readonly lease?: LeaseView;
  /** Of a delayed message: when it is due. */
  readonly dueAtMs?: number;
  /** Of a ready message that waits for something besides a consumer: what that is. */
  readonly block?: KeyBlockView;
}

/** What a ready message waits for, besides a consumer. */
export type KeyBlockView =
  /** A consumer has a message of its key; of several, this one for the longest time. */
  | { readonly by: "leased"; readonly offset: number; readonly lease: LeaseView }
  | KeyWait;

/** What a ready message waits for, if that has nothing to do with a consumer. */
export type KeyWait =
  /** A message of its key has come back, and is delayed. */
  | { readonly by: "returned"; readonly offset: number; readonly untilMs: number }
  /** As many messages of its key were delivered lately as are allowed; `ofQueue`: of its whole partition. */
  | { readonly by: "rate"; readonly untilMs: number; readonly ofQueue?: boolean }
  /** Its queue is getting more partitions: messages of its key may be in another one. */
  | { readonly by: "growing" };

export interface LeaseView {
  /** 0 where the lease belongs to no session. */
  readonly sessionId: number;
  readonly consumerId: number;
  /** When it began, was extended, or was renewed by a new leader, whichever was last. */
  readonly sinceMs: number;
  readonly endsAtMs: number;
}

/** Which messages of a partition to look at, and how far to look at once. */
export interface LookOptions {
  /** Only messages from here on. */
  readonly fromOffset: number;
  /** Only messages in this state. */
  readonly state?: LiveState;
  /** Leaves out messages that are known to have another key: nearly all of them, where keys take turns. */
  readonly key?: string;
  /** Only messages with this priority. */
  readonly priority?: number;
  readonly messagesMax: number;
  /** How many offsets to go over, including those of messages that have ended. */
  readonly offsetsMax: number;
}

/** Some messages, in the order of their offsets. */
export interface MessagesSeen {
  readonly messages: readonly MessageView[];
  /** Where to go on, `undefined` where there is nothing more. */
  readonly nextOffset: number | undefined;
}

/** What has gone through a partition, ever, and what is in it. */
export interface PartitionFlow {
  readonly published: number;
  /** Each delivery of a message counts. */
  readonly delivered: number;
  readonly acked: number;
  readonly dead: number;
  readonly ready: number;
  readonly leased: number;
  readonly delayed: number;
  readonly consumers: number;
}

/** A consumer of a partition. */
export interface ConsumerInfo {
  readonly sessionId: number;
  readonly clientName: string;
  readonly consumerId: number;
  readonly prefetch: number;
  /** How many messages it holds. */
  readonly held: number;
  /** Since when it has held the message that it has held longest: see `LeaseView`. */
  readonly heldSinceMs: number | undefined;
  /** Whether it gets messages: it and its session are attached. */
  readonly receiving: boolean;
}

/** Something that happened to a message. */
export interface MessageHappening {
  /** What has happened. */
  readonly what: HappeningName;
  /** The time of the log. */
  readonly atMs: number;
  /** The log index of the command by which it happened. */
  readonly index: number;
  /** The session of the client that did it, absent where time or the queue did. */
  readonly sessionId?: number;
  /** The name that this client gave itself. */
  readonly clientName?: string;
  /** Which of its consumers. */
  readonly consumerId?: number;
  /** The delivery that it is about. */
  readonly deliveryCount?: number;
  /** Why, if somebody said so. */
  readonly detail?: string;
}

/** What is known of a message. */
export interface MessageHistory {
  /** Nothing is known of the time before. */
  readonly sinceMs: number;
  /** Oldest first. */
  readonly happenings: readonly MessageHappening[];
}

/** A message that a consumer holds, so that it can be sent again. */
export interface HeldMessage {
  readonly offset: number;
  readonly deliveryCount: number;
  /** The log index of the publish command that holds it. */
  readonly entryIndex: number;
  /** Its place in that command. */
  readonly position: number;
}
