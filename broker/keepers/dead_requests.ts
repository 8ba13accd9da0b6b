/**
 * Requests that have died: their dead letters go on to who has asked.
 *
 * A letter first arrives in the dead-letter queue, as any other. Then the outbox gets it once more, for the reply queue: so
 * whoever has asked hears of the death when the letter can be seen, and exactly once.
 *
 * @module
 */

import type { Transfer } from "../../queue/mod.ts";
import { decodeMessage, isReplyQueue, type MessageBounds, requestNoteOf } from "../../wire/mod.ts";

/**
 * Finds the reply queue of a dead letter.
 *
 * @param data The entry that has the message.
 * @returns Nothing where the message was no request, or is on its way to a reply queue already.
 */
export function replyQueueFor(
  { target, death }: Transfer,
  data: Uint8Array,
  { start, end }: MessageBounds,
): string | undefined {
  if (death === undefined || isReplyQueue(target.queue)) return undefined;
  return requestNoteOf(decodeMessage(data, start, end).headers)?.replyTo;
}
