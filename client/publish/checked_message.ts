/**
 * Client-side validation of messages before they are published.
 *
 * @module
 */

import {
  argumentRangeError,
  argumentTypeError,
  type DedupWindowOptions,
  encodeHeaders,
  keyBytesMax,
  measureMessage,
  type MessageHeaders,
  type ReplyAddress,
  RequestHeader,
  utf8Length,
  withoutRequestHeaders,
} from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { MessageTooLargeError } from "../common/errors.ts";
import { encodeBody, type MessageBody } from "../typed/message_body.ts";
import { encodeProperties, type MessageProperties, uniqueTimeOf } from "./message_properties.ts";

/** A validated message, with encoded headers and options. */
export interface CheckedMessage {
  readonly body: string | Uint8Array;
  readonly key: string | undefined;
  readonly headers: Uint8Array | undefined;
  readonly options: Uint8Array | undefined;
  /** The partitioning key, if any: the key, or else `unique`. */
  readonly place: string | undefined;
  /**
   * Whether it is deduplicated against messages that are still in the queue, rather than for a time
   * window.
   */
  readonly isUnique: boolean;
  /** The deduplication options, if the message has `uniqueForMs` or `uniqueUntil`. */
  readonly time: DedupWindowOptions | undefined;
}

/**
 * Validates and encodes a message.
 *
 * @param request The reply address, if the message is a request. It is added to the headers.
 * @throws {TypeError} when a value has the wrong type.
 * @throws {RangeError} when a value is out of range.
 * @throws {MessageTooLargeError} when the message exceeds the broker's size limit.
 */
export function checkMessage(
  core: ClientCore,
  given: MessageBody,
  properties: MessageProperties,
  request?: ReplyAddress,
): CheckedMessage {
  const { key, headers: plain, unique } = properties;
  let headers: Uint8Array | undefined;
  if (request !== undefined) headers = encodeHeaders(withRequestNote(plain ?? {}, request));
  else if (plain !== undefined) headers = encodeHeaders(withoutRequestHeaders(plain));
  const body = encodeBody(given);
  if (key !== undefined && typeof key !== "string") {
    throw argumentTypeError(
      `Cannot publish a key that is not a string: current type is ${typeof key}`,
    );
  }
  if (key !== undefined && key.length * 3 > keyBytesMax && utf8Length(key) > keyBytesMax) {
    throw argumentRangeError(
      `Cannot publish a key over ${keyBytesMax} bytes: current length is ${utf8Length(key)}`,
    );
  }
  const bytesMax = core.cluster.messageBytesMax;
  const bytes = measureMessage(body, key, headers, bytesMax);
  if (bytes > bytesMax) throw new MessageTooLargeError(bytes, bytesMax);
  const options = encodeProperties(properties, core.runtime.clock);
  const time = uniqueTimeOf(properties);
  const isUnique = unique !== undefined && time?.uniqueForMs === undefined;
  return { body, key, headers, options, place: key ?? unique, isUnique, time };
}

function withRequestNote(headers: MessageHeaders, note: ReplyAddress): MessageHeaders {
  const { replyTo, id } = RequestHeader;
  return { ...headers, [replyTo]: note.replyTo, [id]: note.id };
}

/**
 * Throws a `TypeError` if the message has `uniqueForMs` or `uniqueUntil`, for callers that do not
 * support them.
 */
export function assertNoDedupWindow(message: CheckedMessage, context: string): CheckedMessage {
  if (message.time === undefined) return message;
  const option = message.time.uniqueForMs === undefined ? "uniqueUntil" : "uniqueForMs";
  throw argumentTypeError(
    `Cannot publish ${context} using ${option}: only Queue.publish() and publishBatch() support it`,
  );
}
