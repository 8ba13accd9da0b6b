/**
 * Single messages, by their ids: inspection, history, removal and promotion.
 *
 * @module
 */

import {
  argumentTypeError,
  type Departure,
  ErrorCode,
  type FoundMessage,
  type MessageHappening,
  type ReplyTo,
  type TypedRequest,
} from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { FlowMQError, hasCode } from "../common/errors.ts";
import { formatMessageId, type MessagePlace, parseMessageId } from "../common/message_id.ts";
import type { WaitOptions } from "../common/options.ts";
import { partitionOf } from "../cluster/partitions.ts";
import { parseJobId } from "../common/job_id.ts";
import { placeOfJob } from "../jobs/job_lookup.ts";
import { PeekedMessage } from "./peek.ts";

/** The state of one message. */
export interface MessageReport extends MessagePlace {
  /** The message id, such as `orders/0/17`. */
  readonly id: string;
  /**
   * `acked`: acked, and still in the queue's history. `gone`: acked or otherwise removed, and not
   * retained. `unpublished`: the message does not exist yet. Any other state means that it is in
   * the queue.
   */
  readonly state: FoundMessage["state"];
  /** The offset of the next message published to the partition. */
  readonly nextOffset: number;
  /** The current time on the shard's leader. */
  readonly nowMs: number;
  /** The message; `undefined` if it is gone or unpublished. */
  readonly message: PeekedMessage | undefined;
  /** For a dead letter still in transit: its destination, and why it is blocked. */
  readonly departure?: Departure;
}

/** The history of one message. */
export interface MessageHistoryReport extends MessagePlace {
  /** The message id, such as `orders/0/17`. */
  readonly id: string;
  /**
   * `acked`: acked, and available for replay. `gone`: acked or otherwise removed, and not available
   * for replay. `unpublished`: the message does not exist yet. Any other state means that it is in
   * the queue.
   */
  readonly state: FoundMessage["state"];
  /** The queue's history retention; 0 if history is disabled. */
  readonly historyMs: number;
  /** The start of the retained history, in milliseconds since the epoch. */
  readonly sinceMs: number;
  /** The current time on the shard's leader. */
  readonly nowMs: number;
  /** The message's history events since `sinceMs`, oldest first. */
  readonly happenings: readonly MessageHappening[];
}

/**
 * The result of removing a message. In each case it is no longer delivered.
 *
 * - `removed`: this call removed it.
 * - `gone`: it had already been acked or otherwise removed.
 * - `unknown`: it is gone, but a response was lost, so this call may or may not have removed it.
 */
export type Removal = "removed" | "gone" | "unknown";

/**
 * The result of promoting a message. In each case it is not delayed any more.
 *
 * - `promoted`: it was delayed or in a retry backoff, and is now ready.
 * - `ready`, `leased`, `gone`: it was in this state already, and nothing changed.
 * - `unknown`: a response was lost, so this call may or may not have promoted it.
 */
export type Promotion = "promoted" | "ready" | "leased" | "gone" | "unknown";

/**
 * Restricts a request to the queue with this `queueId`, so that it cannot affect a queue that was
 * deleted and recreated since the caller listed it.
 */
export interface MessagePrecondition {
  readonly queueId?: number | undefined;
}

/** Parses a message id, or throws a `TypeError`. */
export function messagePlace(id: string): MessagePlace {
  const place = parseMessageId(id);
  if (place !== undefined) return place;
  throw argumentTypeError(
    `Cannot find message ${JSON.stringify(id)}: invalid id, expected QUEUE/PARTITION/OFFSET`,
  );
}

/** Like `messagePlace()`, but a custom job id is valid too, and names its job's message. */
export function findPlace(
  core: ClientCore,
  id: string,
  options: WaitOptions,
): Promise<MessagePlace> {
  return placeOfJob(core, parseJobId(id) ?? messagePlace(id), options);
}

/** Inspects one message. */
export async function findMessage(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
): Promise<MessageReport> {
  const { message, ...found } = await requestForMessage(
    core,
    place,
    "find",
    "findMessage",
    options,
  );
  const { queue, partition } = place;
  return {
    id: formatMessageId(place),
    ...place,
    ...found,
    message: message && new PeekedMessage(queue, partition, message),
  };
}

export async function messageHistory(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
): Promise<MessageHistoryReport> {
  const { nextOffset: _nextOffset, ...history } = await requestForMessage(
    core,
    place,
    "get the history of",
    "messageHistory",
    options,
  );
  return { id: formatMessageId(place), ...place, ...history };
}

/** Removes a message from its queue, unless it is leased. */
export async function removeMessage(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
  precondition?: MessagePrecondition,
): Promise<Removal> {
  try {
    await requestForMessage(core, place, "remove", "removeMessage", options, precondition);
    return "removed";
  } catch (error) {
    if (!hasCode(error, ErrorCode.messageGone)) throw error;
    return error.maybeApplied ? "unknown" : "gone";
  }
}

const NOT_DELAYED = [
  [ErrorCode.messageReady, "ready"],
  [ErrorCode.messageLeased, "leased"],
  [ErrorCode.messageGone, "gone"],
] as const;

/** Makes a delayed message ready now. */
export async function promoteMessage(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
  precondition?: MessagePrecondition,
): Promise<Promotion> {
  try {
    await requestForMessage(core, place, "promote", "promoteMessage", options, precondition);
    return "promoted";
  } catch (error) {
    for (const [code, state] of NOT_DELAYED) {
      if (hasCode(error, code)) return error.maybeApplied ? "unknown" : state;
    }
    throw error;
  }
}

/** The permissions that allow each action on a message. */
const ACTION_VERBS = {
  "find": ["consume"],
  "get the history of": ["consume"],
  "promote": ["manage"],
  "remove": ["cancel", "manage"],
  "cancel": ["cancel", "manage"],
} as const;

/** Sends a request about a message to its shard. */
async function requestForMessage<
  K extends "findMessage" | "messageHistory" | "removeMessage" | "promoteMessage",
>(
  core: ClientCore,
  place: MessagePlace,
  verb: keyof typeof ACTION_VERBS,
  kind: K,
  options: WaitOptions,
  precondition?: MessagePrecondition,
): Promise<ReplyTo<K>> {
  const { what, shard, ...message } = await locateMessage(core, place, verb, options, precondition);
  return await core.shards.request(what, { kind, ...message } as TypedRequest<K>, options, shard);
}

/**
 * Finds the shard and the partition id of a message. `what` describes the request in errors. For a
 * cancellation they may be stale: see `withFreshQueue()`.
 */
export async function locateMessage(
  core: ClientCore,
  place: MessagePlace,
  verb: keyof typeof ACTION_VERBS,
  options: WaitOptions,
  { queueId }: MessagePrecondition = {},
): Promise<{ what: string; shard: number; partitionId: number; offset: number }> {
  // Applications cancel jobs in bulk, and a lookup costs the node more than a cancellation.
  const cached = verb === "cancel" && queueId === undefined && core.queues.cached(place.queue);
  const queue = cached || await core.queues.refresh(place.queue, options, ...ACTION_VERBS[verb]);
  // This check cannot race with a re-creation: the request names a partition id, and those
  // are never reused.
  if (queueId !== undefined && queueId !== queue.id) {
    throw new FlowMQError(
      `Cannot ${verb} ${formatMessageId(place)}: the queue was deleted and recreated ` +
        `(its id is ${queue.id}, not ${queueId}). List its messages again`,
      { code: ErrorCode.messageNotFound },
    );
  }
  const { id: partitionId, shard } = partitionOf(queue, place.partition);
  return { what: `${verb} ${formatMessageId(place)}`, shard, partitionId, offset: place.offset };
}
