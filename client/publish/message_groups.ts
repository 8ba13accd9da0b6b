/**
 * Divides the messages of one `publishBatch()` into batches, if possible one for each partition.
 *
 * @module
 */

import { partitionOfKey } from "../../lib/wire/mod.ts";
import type { CheckedMessage } from "./checked_message.ts";
import { clientLimits } from "../common/options.ts";

/** Messages of one call that share a batch. `positions` are their indexes in the call. */
export interface MessageGroup {
  readonly partition: number;
  readonly positions: number[];
  bytes: number;
}

/**
 * Groups messages by partition. `unkeyed` is the partition for messages without a partitioning key.
 */
export function groupMessages(
  messages: readonly CheckedMessage[],
  unkeyed: number,
  partitionCount: number,
  batchCountMax: number,
): Iterable<readonly MessageGroup[]> {
  const groups = new Map<number, MessageGroup[]>();
  let parts: MessageGroup[] | undefined;
  for (let position = 0; position < messages.length; position++) {
    const message = messages[position]!;
    const { place } = message;
    const partition = place === undefined ? unkeyed : partitionOfKey(place, partitionCount);
    if (parts?.[0]?.partition !== partition) parts = groups.get(partition);
    if (parts === undefined) {
      groups.set(partition, parts = [{ partition, positions: [], bytes: 0 }]);
    }
    let part = parts[parts.length - 1]!;
    const bytes = bytesMaxOf(message);
    if (
      part.positions.length === batchCountMax ||
      part.positions.length > 0 && part.bytes + bytes > clientLimits.batchBytesMax
    ) parts.push(part = { partition, positions: [], bytes: 0 });
    part.positions.push(position);
    part.bytes += bytes;
  }
  return groups.values();
}

/** An upper bound on a message's size: three bytes per UTF-16 code unit, plus framing. */
function bytesMaxOf({ body, key, headers, options }: CheckedMessage): number {
  const bodyBytes = typeof body === "string" ? body.length * 3 : body.length;
  return bodyBytes + (key === undefined ? 0 : key.length * 3) +
    (headers === undefined ? 0 : headers.length) + (options === undefined ? 0 : options.length) +
    16;
}
