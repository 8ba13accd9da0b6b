/**
 * Errors that apply to individual messages of a rejected batch.
 *
 * @module
 */

import { ErrorCode, type PublishBatch } from "../../lib/wire/mod.ts";
import { type FlowMQError, MessageTooLargeError } from "../common/errors.ts";
import { upgradeError } from "../common/upgrade_error.ts";

/** Returns the error for one message of a batch, or `undefined` if it is valid. */
export type ErrorOfMessage = (messages: PublishBatch, at: number) => FlowMQError | undefined;

/** Fails messages that exceed the queue's size limit. */
export function largerThan(bytesMax: number, queue: string): ErrorOfMessage {
  return (messages, at) => {
    const bytes = messages.contentBytesAt(at);
    return bytes > bytesMax ? new MessageTooLargeError(bytes, bytesMax, queue) : undefined;
  };
}

/** Fails messages with `uniqueForMs` or `uniqueUntil`, when some node does not support them. */
export function unsupportedDedupWindow(cause: FlowMQError): ErrorOfMessage {
  const error = upgradeError("publish with uniqueForMs or uniqueUntil", "0.3.0", cause);
  return (messages, at) => messages.dedupWindowAt(at) === undefined ? undefined : error;
}

/**
 * Fails messages with `failWhenFull` or a priority over 9, when some node does not support them.
 */
export function unsupportedExtension(cause: FlowMQError): ErrorOfMessage {
  const failing = upgradeError("publish with failWhenFull", "0.4.0", cause);
  const priority = upgradeError("publish with a priority over 9", "0.4.0", cause);
  return (messages, at) =>
    messages.failsWhenFull ? failing : messages.hasHighPriorityAt(at) ? priority : undefined;
}

/** Fails debounced messages, when some node or their queue does not support them. */
export function unsupportedDebounce(cause: FlowMQError): ErrorOfMessage {
  const error = cause.code !== ErrorCode.unknownRequest
    ? cause
    : upgradeError("publish with debounceMs", "0.4.0", cause);
  return (messages, at) => messages.dedupWindowAt(at)?.debounceMs === undefined ? undefined : error;
}
