/**
 * Finds a message's publish time. It is the timestamp of its entry, unless the message moved from
 * another shard and kept its original date.
 *
 * @module
 */

import type { ShardMachine } from "../../queue/mod.ts";
import { commandTimestampMs, movedPublishTime } from "../../../lib/wire/mod.ts";

/** The publish time of a message in an entry, in log time. */
export function publishedAtMs(
  { machine }: { readonly machine: ShardMachine },
  data: Uint8Array,
  position: number,
): number {
  const date = movedPublishTime(data, position);
  return date === undefined ? commandTimestampMs(data) : date - machine.calendarAheadMs;
}
