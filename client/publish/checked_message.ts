/**
 * Client-side validation of messages before they are published.
 *
 * @module
 */

import {
  argumentRangeError,
  argumentTypeError,
  borrowCbor,
  checkHeaders,
  type DedupWindowOptions,
  encodeHeaders,
  keyBytesMax,
  measureMessage,
  type MessageHeaders,
  type QueueInfo,
  type ReplyAddress,
  RequestHeader,
  TYPE_HEADER,
  utf8Length,
  withoutBatchHeaders,
  withoutDeathHistory,
  withoutRequestHeaders,
} from "../../lib/wire/mod.ts";
import { isBytes } from "../../lib/runtime/realms.ts";
import { newBytes } from "../../lib/wire/format/new_bytes.ts";
import type { ClientCore } from "../cluster/core.ts";
import { MessageTooLargeError } from "../common/errors.ts";
import { checkType } from "../common/options.ts";
import { encodeBody, type MessageBody } from "../typed/message_body.ts";
import { typeMarkOf, withTypeMark } from "../typed/type_mark.ts";
import {
  encodeProperties,
  type MessageProperties,
  ownJobId,
  uniqueTimeOf,
} from "./message_properties.ts";
import type { Membership } from "../../format/job_batch.ts";
import { encodeMembership, membershipOf, withMembership } from "./batch_membership.ts";
import { routedHeaders } from "../topics/routing_key.ts";
import { withJobId } from "../common/job_id.ts";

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
  /** Whether it joins a job batch. */
  readonly isBatchMember: boolean;
  /** The deduplication options, if the message has `uniqueForMs`, `uniqueUntil` or `debounceMs`. */
  readonly time: DedupWindowOptions | undefined;
  /** The same message without the trace headers that the client has added, if it has any. */
  readonly untraced?: CheckedMessage | undefined;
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
  membership: Membership | undefined = membershipOf(properties.batchTicket),
): CheckedMessage {
  const mark = markOf(core, given, properties);
  const own = core.tracing?.untraced(properties);
  if (own !== undefined) {
    const untraced = checkMessage(core, given, own, request, membership);
    const headers = headersOf(properties, mark, request, membership);
    return fitted({ ...untraced, headers, untraced }, core.cluster.messageBytesMax);
  }
  const { key, unique } = properties;
  const headers = headersOf(properties, mark, request, membership);
  const body = encodeBody(given);
  if (key !== undefined) checkType("a key", key, "string");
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
  return {
    body,
    key,
    headers,
    options,
    place: key ?? unique,
    isUnique,
    isBatchMember: membership !== undefined,
    time,
    untraced: undefined,
  };
}

/**
 * Copies the bytes of a message that must wait for a batch, because the caller may reuse its
 * buffer. A gateway never does.
 */
export function withOwnBody(core: ClientCore, message: CheckedMessage): CheckedMessage {
  if (typeof message.body === "string" || core.isGateway) return message;
  const body = new Uint8Array(message.body);
  return { ...message, body, untraced: message.untraced && { ...message.untraced, body } };
}

/**
 * Drops the added trace headers of a message that exceeds a size limit with them. 0 is no limit.
 */
export function fitted(message: CheckedMessage, bytesMax: number): CheckedMessage {
  const { untraced } = message;
  if (untraced === undefined || bytesMax === 0) return message;
  const { body, key, headers } = message;
  return measureMessage(body, key, headers, bytesMax) > bytesMax ? untraced : message;
}

/**
 * The type mark of a new message. A stored message that is republished keeps its own, and so does
 * an exported one that a gateway publishes.
 */
export function markOf(
  core: ClientCore,
  body: unknown,
  message: Pick<MessageProperties, "headers">,
): string | undefined {
  const isStored = "offset" in message || "death" in message;
  if (isStored && isBytes(body)) return (message as { typeMark?: string }).typeMark;
  return core.isGateway ? message.headers?.[TYPE_HEADER] : typeMarkOf(body);
}

function headersOf(
  properties: MessageProperties,
  mark: string | undefined,
  request: ReplyAddress | undefined,
  membership: Membership | undefined,
): Uint8Array | undefined {
  const given = withTypeMark(withJobId(routedHeaders(properties), ownJobId(properties)), mark);
  if (membership !== undefined && given === undefined && request === undefined) {
    return encodeMembership(membership);
  }
  let headers = given && withoutDeathHistory(withoutBatchHeaders(given));
  if (membership !== undefined) headers = withMembership(headers ?? {}, membership);
  if (request !== undefined) return encodeHeaders(withRequestNote(headers ?? {}, request));
  return headers === undefined ? undefined : encodeShared(withoutRequestHeaders(headers));
}

/** Like `encodeHeaders`, without an allocation of its own: the bytes are soon copied to a batch. */
function encodeShared(headers: MessageHeaders): Uint8Array {
  const encoded = borrowCbor(checkHeaders(headers));
  const bytes = newBytes(encoded.length);
  bytes.set(encoded);
  return bytes;
}

function withRequestNote(headers: MessageHeaders, note: ReplyAddress): MessageHeaders {
  const { replyTo, id } = RequestHeader;
  return { ...headers, [replyTo]: note.replyTo, [id]: note.id };
}

/** Whether a topic or a `feedsOnly` queue passes each message on, and keeps no copy. */
export function keepsNoMessages({ topic, settings }: QueueInfo): boolean {
  return topic !== undefined || settings.feedsOnly && settings.feeds.length > 0;
}

/** How often a refused message looks up its queue again, whose `feedsOnly` may be turned off. */
const REFUSAL_REFRESH_MS = 1_000;

/**
 * The error for a message that needs its queue to keep messages, if the queue has been looked up
 * and keeps none: a batch waits for its member, and `unique` is compared with waiting messages. The
 * cluster itself refuses to debounce there.
 */
export function fanOutRefusal(
  { queues }: ClientCore,
  queue: string,
  { isUnique, isBatchMember, time }: Partial<CheckedMessage>,
): Error | undefined {
  const mustBeKept = isBatchMember || isUnique && time?.debounceMs === undefined;
  const info = mustBeKept ? queues.cached(queue) : undefined;
  if (info === undefined || !keepsNoMessages(info)) return undefined;
  queues.refreshIfOlder(queue, REFUSAL_REFRESH_MS);
  const kind = info.topic === undefined ? "a queue with feedsOnly" : "a topic";
  return argumentTypeError(
    isBatchMember
      ? `Cannot add a batch member to ${
        JSON.stringify(queue)
      }: ${kind} only fans out, and a batch ` +
        "cannot wait for the copies. Add a member to each target queue"
      : `Cannot publish to ${
        JSON.stringify(queue)
      } with unique alone: ${kind} keeps no messages to ` +
        "compare. Call publish() with unique and uniqueForMs, or remove unique",
  );
}

/**
 * Throws a `TypeError` if the message has `uniqueForMs`, `uniqueUntil` or `debounceMs`, for callers
 * that do not support them.
 */
export function assertNoDedupWindow(message: CheckedMessage, context: string): CheckedMessage {
  if (message.time === undefined) return message;
  const [option] = Object.keys(message.time);
  throw argumentTypeError(
    `Cannot publish ${context} using ${option}: only Queue.publish() and publishBatch() support it`,
  );
}
