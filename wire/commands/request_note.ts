/**
 * What makes a message a request: headers that say where the answer goes.
 *
 * @module
 */

import { isReplyQueue } from "../../queue/format/reply_queue.ts";
import type { MessageHeaders } from "./message_record.ts";
export { isReplyQueue, replyQueueOf } from "../../queue/format/reply_queue.ts";

/** The headers of a request. */
export const RequestHeader = {
  /** The queue for the answer. */
  replyTo: "flowmq-reply-to",
  /** Tells the answers to a client's requests apart. The answer has it, too. */
  id: "flowmq-request-id",
} as const;

/** The headers of a reply besides the request id. Workers before 0.4.0 set only `content-type`, and only for JSON. */
export const ReplyHeader = {
  /** The id of the message that the worker processed, as in `prices/0/17`. */
  messageId: "flowmq-reply-for",
  /** `application/json` or `application/octet-stream`; absent for a string. */
  contentType: "content-type",
  /** Present if the reply is `undefined`. */
  noValue: "flowmq-reply-empty",
} as const;

/** Where the answer to a request goes. */
export interface RequestNote {
  readonly replyTo: string;
  readonly id: string;
}

/**
 * Reads where the answer to a message goes.
 *
 * Answers go to reply queues only. Otherwise a request could have a worker publish to any queue that the worker may use,
 * and the one who asks may not.
 *
 * @returns What the headers say; `undefined` where the message is no request.
 */
export function requestNoteOf(headers: MessageHeaders): RequestNote | undefined {
  const replyTo = headers[RequestHeader.replyTo];
  const id = headers[RequestHeader.id];
  if (replyTo === undefined || id === undefined || !isReplyQueue(replyTo)) return undefined;
  return { replyTo, id };
}

/**
 * Makes an ordinary message of a request. A handler that passes on the headers of its job must not create a second request
 * with the same id.
 *
 * @returns The same headers where there is nothing to leave out.
 */
export function withoutRequestNote(headers: MessageHeaders): MessageHeaders {
  // Programs without type checks can pass anything. Encoding rejects it.
  if (headers?.[RequestHeader.replyTo] === undefined) return headers;
  const { [RequestHeader.replyTo]: _replyTo, [RequestHeader.id]: _id, ...others } = headers;
  return others;
}
