/**
 * Replies to requests. A reply is published atomically with the ack of its request.
 *
 * @module
 */

import {
  type MessageHeaders,
  parseRequestHeaders,
  ReplyHeader,
  RequestHeader,
} from "../../lib/wire/mod.ts";
import { encodeBody, SerializedBody } from "../typed/message_body.ts";
import { textOrBytesOf, valueOf } from "../typed/type_mark.ts";
import type { ReceivedMessage } from "./received_message.ts";

const BYTES_TYPE = "application/octet-stream";
export const JSON_TYPE = /^application\/([^;]+\+)?json\s*(;|$)/i;

/** A reply, addressed to a reply queue. */
export interface OutgoingReply {
  readonly queue: string;
  readonly body: SerializedBody;
  readonly headers: MessageHeaders;
}

/**
 * Builds the reply to a message.
 *
 * @param result Strings and bytes are sent unchanged, `undefined` as an empty reply, anything else
 *   as JSON.
 * @returns `undefined` if the message is not a request, in which case `result` is ignored.
 * @throws {TypeError} when the result would not arrive as it is.
 */
export function buildReply(
  message: { readonly id: string; readonly headers: MessageHeaders },
  result: unknown,
): OutgoingReply | undefined {
  const request = parseRequestHeaders(message.headers);
  if (request === undefined) return undefined;
  const body = encodeBody(result === undefined ? "" : result, { role: "reply", job: message });
  const headers: Record<string, string> = {
    [RequestHeader.id]: request.id,
    [ReplyHeader.messageId]: message.id,
  };
  if (result === undefined) headers[ReplyHeader.noValue] = "true";
  else if (body !== result) headers[ReplyHeader.contentType] = "application/json";
  else if (typeof body !== "string") headers[ReplyHeader.contentType] = BYTES_TYPE;
  return { queue: request.replyTo, body: new SerializedBody(body), headers };
}

/**
 * Decodes a reply into the value that was passed to {@linkcode buildReply}, preserving its type.
 */
export function replyValueOf(reply: ReceivedMessage): unknown {
  const { [ReplyHeader.contentType]: type = "", [ReplyHeader.noValue]: noValue } = reply.headers;
  if (noValue !== undefined) return undefined;
  if (type === BYTES_TYPE) return reply.body;
  return JSON_TYPE.test(type) ? valueOf(reply) : textOrBytesOf(reply);
}
