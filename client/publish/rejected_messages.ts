/**
 * Errors that apply to individual messages of a rejected batch.
 *
 * @module
 */

import type { PublishBatch } from "../../lib/wire/mod.ts";
import { type FlowMQError, MessageTooLargeError } from "../common/errors.ts";

/** Returns the error for one message of a batch, or `undefined` if it is valid. */
export type ErrorOfMessage = (messages: PublishBatch, at: number) => FlowMQError | undefined;

/** Fails messages that exceed the queue's size limit. */
export function largerThan(bytesMax: number, queue: string): ErrorOfMessage {
  return (messages, at) => {
    const bytes = messages.contentBytesAt(at);
    return bytes > bytesMax ? new MessageTooLargeError(bytes, bytesMax, queue) : undefined;
  };
}

/** Fails debounced messages, when their queue does not support them. */
export function unsupportedDebounce(error: FlowMQError): ErrorOfMessage {
  return (messages, at) => messages.dedupWindowAt(at)?.debounceMs === undefined ? undefined : error;
}
