/**
 * Rebuilds a log entry for a partial backup. The new entry starts empty, and gets only the messages
 * and results that the backup references. They keep their positions, so the state needs no change,
 * and a reader needs no other format.
 *
 * @module
 */

import { COMMANDS } from "../../../format/command_table.ts";
import { SettleOperation } from "../../../format/commands.ts";
import type { Transfer } from "../../../format/transfer.ts";
import {
  ackListOffset,
  commandHeaderBytes,
  commandPartitionId,
  commandTimestampMs,
  concatBytes,
  emptyBytes,
  encodeArriveMessages,
  encodeSettle,
  endedRecord,
  type MessageBounds,
  messageBoundsIn,
  movedPublishTime,
  PublishArena,
  PublishBatch,
  publishCount,
  publishedWith,
  stampCommand,
} from "../../../lib/wire/mod.ts";
import type { LogDates } from "../common/running_shard.ts";
import { addTransferred } from "../reconcilers/transferred_message.ts";

/** The bytes of a job result in its entry. */
export interface ResultReference {
  readonly partitionId: number;
  readonly position: number;
  readonly end: number;
}

/** The parts of one log entry that a partial backup references. */
export interface References {
  /** Set for a checkpoint, and if one partition needs all messages of the entry. */
  readonly isComplete: boolean;
  /** The positions of messages that are needed as they are stored. */
  readonly messages: ReadonlySet<number>;
  /** The positions of messages that are needed for fan-out copies. */
  readonly copies: ReadonlySet<number>;
  /** Sorted by position. */
  readonly results: readonly ResultReference[];
}

/** A copy lacks the batch ticket, the reply address and the deduplication key of its original. */
const COPY: Transfer = {
  id: 0,
  target: { queue: "", partition: 0 },
  entryIndex: 0,
  position: 0,
  as: "copy",
};

/** Returns `data` itself if all of it is referenced. */
export function redactedEntry(data: Uint8Array, needed: References, dates: LogDates): Uint8Array {
  const { isComplete, messages, copies, results } = needed;
  if (data[0] === COMMANDS.settleAndPublish.code) {
    const batch = publishedWith(data);
    const ack = onlyResults(data, results, data.length - batch.length);
    // These fields are numbers, which locate the messages.
    ack.set(data.subarray(0, ackListOffset));
    const all = isComplete && { messages: new Set(Array(publishCount(batch)).keys()) };
    return concatBytes([ack, onlyMessages(data, { ...needed, ...all }, dates)]);
  }
  if (results.length > 0) return onlyResults(data, results, results.at(-1)!.end);
  if (isComplete || messages.size === publishCount(data)) return data;
  return onlyMessages(data, { messages, copies }, dates);
}

/** Builds a batch in which every unreferenced message is an empty record. */
function onlyMessages(
  data: Uint8Array,
  { messages, copies }: Pick<References, "messages" | "copies">,
  dates: LogDates,
): Uint8Array {
  const batch = new PublishBatch(new PublishArena());
  const bounds: MessageBounds = { start: 0, end: 0 };
  for (const position of [...messages.union(copies)].sort((a, b) => a - b)) {
    while (batch.count < position) batch.addRecord(endedRecord);
    messageBoundsIn(data, position, bounds);
    if (messages.has(position)) batch.addRecord(data.subarray(bounds.start, bounds.end));
    else addTransferred(batch, dates, COPY, data, bounds);
  }
  if (batch.count === 0) return emptyBytes;
  const partitionId = commandPartitionId(data);
  const command = data[0] === COMMANDS.arriveMessages.code
    ? encodeArriveMessages(
      { partitionId, revision: 0, after: 0, firstOffset: 0 },
      batch,
      Array.from({ length: batch.count }, (_, position) => movedPublishTime(data, position)!),
    )
    : batch.encodeCommand({ shard: 0, partitionId, sessionId: 0, baseSequence: 0 });
  stampCommand(command, commandTimestampMs(data));
  return command;
}

/** Copies the command header and the results into `length` zeros. */
function onlyResults(
  data: Uint8Array,
  results: readonly ResultReference[],
  length: number,
): Uint8Array {
  const entry = new Uint8Array(length);
  entry.set(data.subarray(0, commandHeaderBytes));
  if (data[0] === COMMANDS.settleGroup.code) {
    // A restore decodes a group to find its partitions, so an ack must enclose the results of each.
    let start = commandHeaderBytes;
    for (const [at, { partitionId, end }] of results.entries()) {
      if (results[at + 1]?.partitionId === partitionId) continue;
      entry.set(blankAck(partitionId, end - start - blankAck(partitionId, 0).length), start);
      start = end;
    }
  }
  for (const { position, end } of results) entry.set(data.subarray(position, end), position);
  return entry;
}

function blankAck(partitionId: number, resultBytes: number): Uint8Array {
  return encodeSettle({
    kind: "settle",
    operation: SettleOperation.ack,
    sessionId: 0,
    consumerId: 0,
    partitionId,
    offsets: [0],
    deliveryCounts: [0],
    results: [new Uint8Array(resultBytes)],
  });
}
