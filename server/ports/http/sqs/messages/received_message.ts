/**
 * Converts received messages to the SQS format.
 *
 * @module
 */

import { hash } from "node:crypto";
import type { LeasedMessage, MessageHeaders } from "../../../../../client/mod.ts";
import { parseLeaseId } from "../../../../../client/internal.ts";
import {
  type DeathNote,
  parseDeadLetterHeaders,
  withoutDeadLetterHeaders,
} from "../../../../../lib/wire/commands/dead_letter.ts";
import { COMMAND_BOUNDS } from "../../../../../format/limits.ts";
import type { Call } from "../protocol/call.ts";
import { ACCOUNT } from "../protocol/queue_url.ts";
import type { InputOf, MessageToReceive } from "../protocol/shapes.ts";
import {
  attributeFilter,
  type ResponseAttributes,
  toResponseAttributes,
  TRACE,
} from "./attributes.ts";
import { deduplicationIdOf } from "./checked_message.ts";
import { messageId, sequenceNumber } from "./message_id.ts";
import { isSqsText } from "./sqs_text.ts";

/**
 * Marks a body that is Base64-encoded because it is not valid SQS text. Named after the MIME
 * header.
 */
const BODY_ENCODING = "content-transfer-encoding";

/** The inputs from which a message's system attributes are computed. */
interface MessageContext {
  readonly message: LeasedMessage;
  readonly id: string;
  readonly death: DeathNote | undefined;
  readonly isFifo: boolean;
  arnOf(queue: string): string;
}

/**
 * The SQS system attributes. Each getter returns `undefined` if the message lacks the attribute.
 */
const SYSTEM: Readonly<Record<string, (context: MessageContext) => string | undefined>> = {
  SenderId: () => ACCOUNT,
  SentTimestamp: ({ message, death }) => String(death?.publishedAtMs ?? message.publishedAtMs),
  ApproximateReceiveCount: ({ message, death }) =>
    String(message.deliveryCount + (death?.deliveryCount || 0)),
  ApproximateFirstReceiveTimestamp: () => String(Date.now()),
  SequenceNumber: ({ message, isFifo }) =>
    isFifo ? sequenceNumber(message.partition, message.offset) : undefined,
  MessageGroupId: ({ message }) => message.key,
  MessageDeduplicationId({ message: { key, options }, id, death, isFifo }) {
    const unique = death?.unique ?? options.unique;
    if (unique !== undefined) return deduplicationIdOf(unique, key);
    // FIFO consumers expect a deduplication id even on messages that were redriven or published
    // without SQS, so use the message id.
    return isFifo ? id : undefined;
  },
  AWSTraceHeader: ({ message }) => message.headers[TRACE],
  DeadLetterQueueSourceArn: ({ death, arnOf }) => death && arnOf(death.queue),
};

/** Returns a function that converts the messages of one response. */
export function messageView(
  call: Call<InputOf<"ReceiveMessage">>,
  isFifo: boolean,
): (message: LeasedMessage) => MessageToReceive {
  const { input, isJson, host: { node: { clusterId } } } = call;
  const system = systemAttributes(input, isJson);
  const isWanted = attributeFilter(input.MessageAttributeNames);
  const arnOf = (queue: string) => call.arnOf(queue);
  return (message) => {
    const { headers, leaseId } = message;
    const death = deathOf(headers);
    const text = textOf(message);
    const body = text ?? message.body.toBase64();
    const id = messageId(clusterId, originalLocationOf(message, death));
    const ownHeaders = death === undefined ? headers : withoutDeadLetterHeaders(headers);
    return {
      MessageId: id,
      ReceiptHandle: leaseId,
      MD5OfBody: hash("md5", body),
      Body: body,
      ...attributesIn(system, { message, id, death, isFifo, arnOf }),
      ...attributesOf(ownHeaders, isWanted, text === undefined),
    };
  };
}

/**
 * Parses the dead-letter headers; `undefined` if they are absent or out of range, because senders
 * can set them to anything.
 */
function deathOf(headers: MessageHeaders): DeathNote | undefined {
  const death = parseDeadLetterHeaders(headers);
  if (death === undefined) return undefined;
  const { offset, deliveryCount, partitionId = 0 } = death;
  const isReal =
    [offset, deliveryCount].every((number) => number >= 0 && Number.isSafeInteger(number)) &&
    partitionId <= COMMAND_BOUNDS.u32Max;
  return isReal ? death : undefined;
}

/**
 * The location of a message, or the original location of a dead letter, so that it keeps its SQS
 * message id. Dead letters that were stored below feature level 2 lack it, and use their
 * current location.
 */
function originalLocationOf(
  { leaseId }: LeasedMessage,
  { partitionId, offset }: Partial<DeathNote> = {},
): { readonly partitionId: number; readonly offset: number } {
  if (partitionId === undefined || offset === undefined) return parseLeaseId(leaseId)!;
  return { partitionId, offset };
}

/** The body, if it is valid SQS text. */
function textOf(message: LeasedMessage): string | undefined {
  try {
    const text = message.text();
    return isSqsText(text) ? text : undefined;
  } catch {
    return undefined;
  }
}

/** The requested system attributes. */
function systemAttributes(
  { AttributeNames: old = [], MessageSystemAttributeNames: names = [] }: InputOf<"ReceiveMessage">,
  isJson: boolean,
): readonly string[] {
  // Both lists accept the same names. The query protocol uses the new list only if the old one is
  // empty.
  const wanted = isJson ? [...old, ...names] : old.length > 0 ? old : names;
  if (wanted.includes("All")) return Object.keys(SYSTEM);
  return [...new Set(wanted)].filter((name) => Object.hasOwn(SYSTEM, name));
}

function attributesIn(
  names: readonly string[],
  context: MessageContext,
): Pick<MessageToReceive, "Attributes"> {
  if (names.length === 0) return {};
  const attributes: Record<string, string> = {};
  for (const name of names) {
    const value = SYSTEM[name]!(context);
    // A key from a non-SQS publisher may contain characters that XML does not allow.
    if (value !== undefined && isSqsText(value)) attributes[name] = value;
  }
  return { Attributes: attributes };
}

function attributesOf(
  headers: MessageHeaders,
  isWanted: ((name: string) => boolean) | undefined,
  isBase64: boolean,
): ResponseAttributes | undefined {
  if (isBase64) {
    const marked = { ...headers, [BODY_ENCODING]: "base64" };
    return toResponseAttributes(
      marked,
      (name) => name === BODY_ENCODING || isWanted?.(name) === true,
    );
  }
  return isWanted && toResponseAttributes(headers, isWanted);
}
