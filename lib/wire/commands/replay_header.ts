/**
 * The header that identifies the origin of a replayed message.
 *
 * @module
 */

import type { MessageHeaders } from "./message_record.ts";
import type { Transfer } from "../../../format/transfer.ts";

/** The header of a replayed message that holds its original id, `QUEUE/PARTITION/OFFSET`. */
export const REPLAYED_FROM_HEADER = "flowmq-replayed-from";

/**
 * Adds the replay header.
 *
 * @param replayOf The previous location of the message.
 */
export function withReplayHeader(
  headers: MessageHeaders,
  { queue, partition, offset }: NonNullable<Transfer["replayOf"]>,
): MessageHeaders {
  return { ...headers, [REPLAYED_FROM_HEADER]: `${queue}/${partition}/${offset}` };
}
