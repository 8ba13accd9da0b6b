/**
 * The command that fires a schedule. It has the layout of a publish command of one message, so that
 * a reader finds the message in an entry without knowing which command it is:
 *
 * ```text
 *  0  the command header, see command_header.ts
 * 16  u64 number of the schedule
 * 24  u64 dueMs
 * 32  as a publish command, with the message
 *     u64 nextMs
 * ```
 *
 * @module
 */

import { COMMANDS } from "../../../format/command_table.ts";
import type { FireScheduleCommand } from "../../../format/commands.ts";
import type { Schedule } from "../../../format/schedule.ts";
import { readU64, writeU64 } from "../format/bytes.ts";
import { commandHeaderBytes, commandPartitionId } from "./command_header.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { CommandLabels } from "./message_labels.ts";
import { messageTimeMsMax } from "../format/limits.ts";
import { encodeMessageOptions } from "./message_options.ts";
import { encodeHeaders } from "./message_record.ts";
import {
  publishAreaBytes,
  PublishArena,
  PublishBatch,
  publishCount,
  publishDetails,
  publishTableOffset,
} from "./publish_batch.ts";

const dueOffset = commandHeaderBytes + 8;
const nextBytes = 8;

/** The headers of a message that a schedule published. */
export const ScheduleHeader = {
  /** The schedule id. */
  id: "flowmq-schedule",
  /** The due time, in ISO 8601. */
  dueAt: "flowmq-schedule-due-at",
} as const;

/**
 * Encodes a `fireSchedule` command with timestamp 0.
 *
 * @param nextMs The next due time, or 0 if there is none.
 */
export function encodeFireSchedule(
  { partitionId, id, number, message }: Schedule,
  dueMs: number,
  nextMs: number,
): Uint8Array {
  const headers = encodeHeaders({
    ...message.headers,
    [ScheduleHeader.id]: id,
    [ScheduleHeader.dueAt]: new Date(dueMs).toISOString(),
  });
  const batch = new PublishBatch(new PublishArena());
  const { ttlMs, priority = 0, delayMs, unique, uniqueUntil } = message;
  // The state machine accepts longer durations in a schedule than a message can encode
  // (`COMMAND_BOUNDS`), so cap them.
  const options = encodeMessageOptions({
    ...(ttlMs === undefined ? {} : { ttlMs: Math.min(ttlMs, messageTimeMsMax) }),
    priority,
    ...(delayMs === undefined ? {} : { delayMs: Math.min(delayMs, messageTimeMsMax) }),
    ...(unique === undefined ? {} : { unique }),
  });
  const time = uniqueUntil && { uniqueUntil };
  batch.add(message.body, message.key, headers, options, time);
  const publish = batch.encodeCommand(
    { shard: 0, partitionId, sessionId: number, baseSequence: dueMs },
  );
  const command = new Uint8Array(publish.length + nextBytes);
  command.set(publish);
  command[0] = COMMANDS.fireSchedule.code;
  writeU64(command, publish.length, nextMs);
  return command;
}

/**
 * Decodes a command that fires a schedule; its message stays in the bytes.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function decodeFireSchedule(bytes: Uint8Array): FireScheduleCommand {
  const publish = bytes.subarray(0, Math.max(0, bytes.length - nextBytes));
  const isValid = publish.length > publishTableOffset && publishCount(publish) === 1 &&
    publishAreaBytes(publish) > 0;
  if (!isValid) {
    throw new MalformedFrameError(`Cannot read a fireSchedule command of ${bytes.length} bytes`);
  }
  const details = publishDetails(publish);
  return {
    kind: "fireSchedule",
    partitionId: commandPartitionId(bytes),
    number: readU64(bytes, commandHeaderBytes),
    dueMs: readU64(bytes, dueOffset),
    nextMs: readU64(bytes, bytes.length - nextBytes),
    bytes: publishAreaBytes(publish),
    labels: new CommandLabels(publish),
    ...(details === undefined ? {} : { details }),
  };
}
