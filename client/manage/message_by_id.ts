/**
 * Single messages, by their ids: inspection, history, removal and promotion.
 *
 * @module
 */

import {
  type Departure,
  ErrorCode,
  type FoundMessage,
  type MessageHappening,
  type ReplyTo,
  type RequestToAsk,
} from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { FlowMQError, hasCode } from "../common/errors.ts";
import { formatMessageId, type MessagePlace, parseMessageId } from "../common/message_id.ts";
import type { WaitOptions } from "../common/options.ts";
import { partitionOf } from "../cluster/partitions.ts";
import { PeekedMessage } from "./peek.ts";

/** What the cluster knows of a message. */
export interface MessageReport extends MessagePlace {
  /** As in `orders/0/17`. */
  readonly id: string;
  /**
   * `acked`: it was acked, and the history of its queue keeps it. `gone`: it was acked or ended otherwise,
   * and is not kept. `unpublished`: there is no such message yet. Otherwise it is in the queue.
   */
  readonly state: FoundMessage["state"];
  /** The offset that the next message of the partition gets. */
  readonly nextOffset: number;
  /** The time of the node that leads the shard. */
  readonly nowMs: number;
  /** The message; `undefined` if it is gone or unpublished. */
  readonly message: PeekedMessage | undefined;
  /** Where a dead letter goes that has not arrived in the dead-letter queue yet, and why it waits. */
  readonly departure?: Departure;
}

/** What the history of a queue tells of a message. */
export interface MessageHistoryReport extends MessagePlace {
  /** As in `orders/0/17`. */
  readonly id: string;
  /**
   * `acked`: it was acked, and a replay can bring it back. `gone`: it was acked or ended otherwise, and
   * cannot come back. `unpublished`: there is no such message yet. Otherwise it is in the queue.
   */
  readonly state: FoundMessage["state"];
  /** How long the queue keeps its history; 0 for not at all. */
  readonly historyMs: number;
  /** The history begins at this time, in milliseconds since 1970. */
  readonly sinceMs: number;
  /** The time of the node that leads the shard. */
  readonly nowMs: number;
  /** What happened to the message since `sinceMs`, oldest first. */
  readonly happenings: readonly MessageHappening[];
}

/**
 * What became of a message that was to be removed. In each case it is not delivered any more.
 *
 * - `removed`: it waited in the queue, and was removed.
 * - `gone`: it was acked before, or had ended otherwise.
 * - `unknown`: one of the two. The message is gone, but an answer was lost, so this very call may have
 *   removed it.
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

/** A queue that is deleted and recreated reuses its message ids. `queueId` restricts a request to one of the two. */
export interface MessagePrecondition {
  readonly queueId?: number | undefined;
}

/** Reads the id of a message; throws a `TypeError` if it is none. */
export function messagePlace(id: string): MessagePlace {
  const place = parseMessageId(id);
  if (place !== undefined) return place;
  throw new TypeError(
    `Cannot find message ${JSON.stringify(id)} as that is no id: it takes QUEUE/PARTITION/OFFSET`,
  );
}

/** Looks at one message. */
export async function findMessage(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
): Promise<MessageReport> {
  const { message, ...found } = await ask(core, place, "find", "findMessage", options);
  const { queue, partition } = place;
  return {
    id: formatMessageId(place),
    ...place,
    ...found,
    message: message && new PeekedMessage(queue, partition, message),
  };
}

/** Tells what happened to a message. */
export async function messageHistory(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
): Promise<MessageHistoryReport> {
  const { nextOffset: _nextOffset, ...history } = await ask(
    core,
    place,
    "get the history of",
    "messageHistory",
    options,
  );
  return { id: formatMessageId(place), ...place, ...history };
}

/** Removes a message from its queue, unless a consumer holds it. */
export async function removeMessage(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
  precondition?: MessagePrecondition,
): Promise<Removal> {
  try {
    await ask(core, place, "remove", "removeMessage", options, precondition);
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
    await ask(core, place, "promote", "promoteMessage", options, precondition);
    return "promoted";
  } catch (error) {
    for (const [code, state] of NOT_DELAYED) {
      if (hasCode(error, code)) return error.maybeApplied ? "unknown" : state;
    }
    throw error;
  }
}

/** Asks the shard of a message. */
async function ask<K extends "findMessage" | "messageHistory" | "removeMessage" | "promoteMessage">(
  core: ClientCore,
  place: MessagePlace,
  verb: string,
  kind: K,
  options: WaitOptions,
  { queueId }: MessagePrecondition = {},
): Promise<ReplyTo<K>> {
  const queue = await core.queues.refresh(place.queue, options);
  // Partition ids are never reused, so the request below cannot reach a later queue either.
  if (queueId !== undefined && queueId !== queue.id) {
    throw new FlowMQError(
      `Cannot ${verb} ${formatMessageId(place)}: the queue was deleted and recreated ` +
        `(its id is ${queue.id}, not ${queueId}). List its messages again`,
      { code: ErrorCode.messageNotFound },
    );
  }
  const { id: partitionId, shard } = partitionOf(queue, place.partition);
  const request = { kind, partitionId, offset: place.offset } as RequestToAsk<K>;
  return await core.shards.ask(`${verb} ${formatMessageId(place)}`, request, options, shard);
}
