/**
 * The headers for request/reply.
 *
 * @module
 */

import { CANCELED_REQUEST } from "../../../format/cancellation.ts";
import { isReplyQueue } from "../../../format/reply_queue.ts";
import type { DeadLetterRecord } from "../../../format/transfer.ts";
import type { MessageHeaders } from "./message_record.ts";
export { isReplyQueue, replyQueueOf } from "../../../format/reply_queue.ts";

/** The headers of a request. */
export const RequestHeader = {
  /** The reply queue. */
  replyTo: "flowmq-reply-to",
  /** Correlates a reply with its request. The reply carries the same header. */
  id: "flowmq-request-id",
} as const;

/**
 * The headers of a reply besides the request id.
 */
export const ReplyHeader = {
  /** The id of the message that the worker processed, as in `prices/0/17`. */
  messageId: "flowmq-reply-for",
  /** `application/json` or `application/octet-stream`; absent for a string. */
  contentType: "content-type",
  /** Present if the reply is `undefined`. */
  noValue: "flowmq-reply-empty",
} as const;

/**
 * The name of the reply queue that a message is published to. It proves that the publisher knows
 * the name, which replaces the permission to publish.
 */
export const REPLY_QUEUE_HEADER = "flowmq-reply-queue";

/** Where to send the reply to a request. */
export interface ReplyAddress {
  readonly replyTo: string;
  readonly id: string;
}

/**
 * Parses the request headers of a message.
 *
 * Replies go only to reply queues. Otherwise a requester could use a worker's permissions to
 * publish to queues that it cannot access itself.
 *
 * @returns `undefined` if the message is not a request.
 */
export function parseRequestHeaders(headers: MessageHeaders): ReplyAddress | undefined {
  const replyTo = headers[RequestHeader.replyTo];
  const id = headers[RequestHeader.id];
  if (replyTo === undefined || id === undefined || !isReplyQueue(replyTo)) return undefined;
  return { replyTo, id };
}

/**
 * Removes the request headers. A handler that forwards the headers of its job must not create a
 * second request with the same id.
 *
 * @returns The same object if there is nothing to remove.
 */
export function withoutRequestHeaders(headers: MessageHeaders): MessageHeaders {
  // Untyped callers can pass `null` or any other value. It passes through here, and encoding
  // rejects it.
  if (headers?.[RequestHeader.replyTo] === undefined) return headers;
  const { [RequestHeader.replyTo]: _replyTo, [RequestHeader.id]: _id, ...others } = headers;
  return others;
}

/** Whether a dead letter reports the cancellation of a request. */
export function isCanceledRequest(
  { reason, deliveryCount, detail }: Pick<DeadLetterRecord, keyof typeof CANCELED_REQUEST>,
): boolean {
  return reason === CANCELED_REQUEST.reason && deliveryCount === CANCELED_REQUEST.deliveryCount &&
    detail === CANCELED_REQUEST.detail;
}
