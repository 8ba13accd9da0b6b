/**
 * Validates SQS messages and converts them to FlowMQ messages.
 *
 * @module
 */

import { hash } from "node:crypto";
import type { MessageProperties, OutgoingMessage } from "../../../../../client/mod.ts";
import { badValue, missing, type SqsError } from "../protocol/errors.ts";
import type { MessageToSend, SentMessage } from "../protocol/shapes.ts";
import { checkAttributes, type CheckedAttributes, digestOfTrace, TRACE } from "./attributes.ts";
import type { QueueRules } from "./queue_rules.ts";
import { badContents, isSqsText } from "./sqs_text.ts";

const DELAY_S_MAX = 900;

/** The SQS deduplication window. */
const DEDUPLICATION_MS = 300_000;

const FIFO_ID = /^[!-~]{1,128}$/;

/** A validated message. */
export interface CheckedMessage {
  readonly message: OutgoingMessage<Uint8Array>;
  /** The size by SQS rules. */
  readonly bytes: number;
  /** The digests for the response. */
  readonly digests: SentMessage;
}

const encoder = new TextEncoder();

/**
 * Validates a message.
 *
 * @param trace The trace header of the request. The message can override it.
 * @throws {SqsError} If SQS would reject the message.
 */
export function checkMessage(
  given: MessageToSend,
  rules: QueueRules,
  trace?: string,
): CheckedMessage {
  const { MessageBody: text = "", MessageAttributes, MessageSystemAttributes } = given;
  if (text === "") throw missing("MessageBody");
  if (!isSqsText(text)) throw badContents();
  const body = encoder.encode(text);
  const attributes = MessageAttributes === undefined
    ? undefined
    : checkAttributes(MessageAttributes);
  const ownTrace = MessageSystemAttributes === undefined
    ? undefined
    : traceOf(MessageSystemAttributes);
  const { isFifo } = rules;
  return {
    message: {
      body,
      ...headersOf(attributes, ownTrace ?? trace),
      ...(isFifo ? fifoOptions(given, body, rules) : standardOptions(given)),
    },
    bytes: body.length + (attributes?.bytes ?? 0),
    digests: {
      MD5OfMessageBody: hash("md5", body),
      ...(attributes === undefined ? {} : { MD5OfMessageAttributes: attributes.digest }),
      ...(ownTrace === undefined ? {} : { MD5OfMessageSystemAttributes: digestOfTrace(ownTrace) }),
    },
  };
}

function headersOf(
  attributes: CheckedAttributes | undefined,
  trace: string | undefined,
): MessageProperties {
  if (trace === undefined) return attributes === undefined ? {} : { headers: attributes.headers };
  return { headers: { ...attributes?.headers, [TRACE]: trace } };
}

function traceOf(
  { AWSTraceHeader: trace, ...others }: NonNullable<MessageToSend["MessageSystemAttributes"]>,
): string | undefined {
  const [other] = Object.keys(others);
  if (other !== undefined) throw badValue(`Message system attribute name '${other}' is invalid.`);
  if (trace === undefined) return undefined;
  const { DataType, StringValue: text } = trace;
  if (DataType === "String" && text && isSqsText(text)) return text;
  throw badValue(
    "Message system attribute 'AWSTraceHeader' must contain a non-empty value of type 'String'.",
  );
}

function standardOptions(
  { DelaySeconds, MessageGroupId, MessageDeduplicationId }: MessageToSend,
): MessageProperties {
  if (MessageDeduplicationId !== undefined) {
    throw invalidForQueueType("MessageDeduplicationId", MessageDeduplicationId);
  }
  if (DelaySeconds !== undefined && !(DelaySeconds >= 0 && DelaySeconds <= DELAY_S_MAX)) {
    throw badValue(
      `Value ${DelaySeconds} for parameter DelaySeconds is invalid. Reason: DelaySeconds must be >= 0 and <= ${DELAY_S_MAX}.`,
    );
  }
  return {
    ...(MessageGroupId === undefined ? {} : { key: checkId("MessageGroupId", MessageGroupId) }),
    ...(DelaySeconds === undefined ? {} : { delayMs: DelaySeconds * 1_000 }),
  };
}

/**
 * Checks that a message for a FIFO queue has a group ID and can be deduplicated.
 *
 * @throws {SqsError} If an ID is missing.
 */
export function requireFifoIds(given: MessageToSend, { isContentBased }: QueueRules): void {
  if (given.MessageGroupId === undefined) throw missing("MessageGroupId");
  if (given.MessageDeduplicationId !== undefined || isContentBased) return;
  throw badValue(
    "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly",
  );
}

function fifoOptions(
  given: MessageToSend,
  body: Uint8Array,
  rules: QueueRules,
): MessageProperties {
  const { DelaySeconds, MessageGroupId, MessageDeduplicationId } = given;
  if (DelaySeconds) throw invalidForQueueType("DelaySeconds", DelaySeconds);
  requireFifoIds(given, rules);
  const key = checkId("MessageGroupId", MessageGroupId!);
  const id = MessageDeduplicationId === undefined
    ? hash("sha256", body)
    : checkId("MessageDeduplicationId", MessageDeduplicationId);
  const unique = rules.isDeduplicatedByGroup ? `${key} ${id}` : id;
  return { key, unique, uniqueForMs: DEDUPLICATION_MS };
}

/**
 * Extracts the SQS deduplication id from a deduplication key, which is `ID` or `GROUP ID`. Ids
 * contain no spaces, so the two forms cannot be confused.
 */
export function deduplicationIdOf(unique: string, key = ""): string {
  return unique.startsWith(`${key} `) ? unique.slice(key.length + 1) : unique;
}

function checkId(name: "MessageGroupId" | "MessageDeduplicationId", id: string): string {
  if (FIFO_ID.test(id)) return id;
  throw badValue(
    `Value ${id} for parameter ${name} is invalid. Reason: ${name} can only include alphanumeric and punctuation ` +
      "characters. 1 to 128 in length.",
  );
}

function invalidForQueueType(name: string, value: string | number): SqsError {
  return badValue(
    `Value ${value} for parameter ${name} is invalid. Reason: The request include parameter that is not valid for this ` +
      "queue type.",
  );
}
