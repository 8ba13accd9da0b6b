/**
 * The packed layouts of two more commands that carry messages: `settleAndPublish`, an atomic ack
 * and publish from a client, and `transfer`, which moves messages from a shard's outbox to a
 * partition.
 *
 * `settleAndPublish`:
 *
 * ```text
 *  0  the command header, see command_header.ts, with the partition of the acked messages
 * 16  u64 sessionId
 * 24  u64 sequence
 * 32  u64 answeredBelow
 * 40  u32 consumerId
 * 44  u32 count of acked messages
 * 48  u32 targetBytes
 * 52  u32 resultBytes, 0 without results
 * 56  u64 × count   offsets, ascending
 *     u32 × count   delivery counts
 *     CBOR map {targets: [[queue, partition], …]}, one for each message, targetBytes long
 *     a result list (job_results.ts), resultBytes long
 *     the messages, as a complete publish command (publish_batch.ts) whose partition and sequence
 *     are 0. The leader overwrites its session with the publisher, or with 0
 * ```
 *
 * A transfer has the layout of a publish command, so that a reader finds the message in an entry
 * without knowing which command it is:
 *
 * ```text
 *  0  the command header; its u16 at offset 2 is the source shard
 * 16  u64 lastId
 * 24  u64 firstId
 * 32  as in a publish command; feature 8 marks redriven or replayed messages, which skip fan-out
 * ```
 *
 * @module
 */

import { COMMANDS } from "../../../format/command_table.ts";
import type { SettleAndPublishCommand, TransferCommand } from "../../../format/commands.ts";
import { isReplyQueue } from "../../../format/reply_queue.ts";
import { ANY_PUBLISHER } from "../../../format/users.ts";
import {
  emptyBytes,
  readU16,
  readU32,
  readU64,
  writeU16,
  writeU32,
  writeU64,
} from "../format/bytes.ts";
import { decodeCborMap, encodeCbor } from "../format/cbor.ts";
import {
  commandHeaderBytes,
  commandLayoutVersion,
  commandPartitionId,
  writeCommandHeader,
} from "./command_header.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { settleCountMax, type WireLimits } from "../format/limits.ts";
import { BatchMemberLabels, CommandLabels } from "./message_labels.ts";
import { pair, readerOf, text, uint } from "../format/readers.ts";
import { readSettleList, settleItemBytes, writeSettleList } from "./settle_codec.ts";
import {
  batchMembersFeature,
  checkPublishCommand,
  hasBatchMembers,
  hasDedupWindows,
  type MessageBounds,
  messageBounds,
  publishAreaBytes,
  type PublishBatch,
  publishCount,
  publishDetails,
  publishersIn,
  publishSessionId,
  publishTableOffset,
} from "./publish_batch.ts";
import { isTrimmed, trimmedBounds } from "./trimmed_entry.ts";
import { encodeResultList, readResultList, resultTableBytes } from "./job_results.ts";

const sequenceOffset = commandHeaderBytes + 8;
const answeredOffset = commandHeaderBytes + 16;
const consumerOffset = commandHeaderBytes + 24;
const ackCountOffset = commandHeaderBytes + 28;
const targetBytesOffset = commandHeaderBytes + 32;
const resultBytesOffset = commandHeaderBytes + 36;
/** The end of the fixed fields of a `settleAndPublish` command. */
export const ackListOffset = commandHeaderBytes + 40;

const sourceShardOffset = 2;

const featuresOffset = commandHeaderBytes + 20;
const skipsFanOutFeature = 8;

const readTargets = readerOf({ targets: [pair(text, uint)] });

/** A `settleAndPublish` command without its messages. */
export type SettleAndPublishHead = Omit<
  SettleAndPublishCommand,
  "kind" | "bytes" | "replies" | "publisher"
>;

/**
 * Encodes a `settleAndPublish` command.
 *
 * @param head The deliveries to ack, and the target partition of each new message.
 * @param messages One for each target, in their order.
 */
export function encodeSettleAndPublish(
  head: SettleAndPublishHead,
  messages: PublishBatch,
): Uint8Array {
  const { offsets } = head;
  const targets = encodeCbor({
    targets: head.targets.map(({ queue, partition }) => [queue, partition]),
  });
  const publish = messages.encodeCommand(
    { shard: 0, partitionId: 0, sessionId: 0, baseSequence: 0 },
  );
  const targetsStart = ackListOffset + settleItemBytes * offsets.length;
  const results = head.results === undefined ? emptyBytes : encodeResultList(head.results);
  const bytes = new Uint8Array(targetsStart + targets.length + results.length + publish.length);
  writeCommandHeader(bytes, 0, COMMANDS.settleAndPublish.code, head.partitionId);
  writeU64(bytes, commandHeaderBytes, head.sessionId);
  writeU64(bytes, sequenceOffset, head.sequence);
  writeU64(bytes, answeredOffset, head.answeredBelow);
  writeU32(bytes, consumerOffset, head.consumerId);
  writeU32(bytes, ackCountOffset, offsets.length);
  writeU32(bytes, targetBytesOffset, targets.length);
  writeU32(bytes, resultBytesOffset, results.length);
  const at = writeSettleList(bytes, ackListOffset, head);
  bytes.set(targets, at);
  bytes.set(results, at + targets.length);
  bytes.set(publish, at + targets.length + results.length);
  return bytes;
}

/**
 * Fully validates a `settleAndPublish` command from a client.
 *
 * @returns The position of the first message that is over the limit, or -1.
 * @throws {MalformedFrameError} when it is not such a command.
 */
export function checkSettleAndPublish(
  command: Uint8Array,
  limits: Pick<WireLimits, "messageBytesMax" | "batchCountMax">,
): number {
  const { targets } = decodeSettleAndPublish(command);
  const messages = publishedWith(command);
  const tooLarge = checkPublishCommand(messages, limits);
  if (hasDedupWindows(messages)) {
    throw new MalformedFrameError("Cannot publish a message with a deduplication window in an ack");
  }
  if (publishCount(messages) !== targets.length) {
    throw new MalformedFrameError(
      `Cannot read ${publishCount(messages)} messages for ${targets.length} targets`,
    );
  }
  return tooLarge;
}

/**
 * Decodes a `settleAndPublish` command. The messages stay in the buffer.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function decodeSettleAndPublish(bytes: Uint8Array): SettleAndPublishCommand {
  const isValid = bytes.length >= ackListOffset &&
    bytes[0] === COMMANDS.settleAndPublish.code && bytes[1] === commandLayoutVersion &&
    readU16(bytes, 2) === 0 &&
    readU32(bytes, ackCountOffset) > 0 && readU32(bytes, ackCountOffset) <= settleCountMax &&
    messagesStart(bytes) + publishTableOffset <= bytes.length;
  if (!isValid) {
    throw new MalformedFrameError(
      `Cannot read a settleAndPublish command of ${bytes.length} bytes, kind ${bytes[0]}`,
    );
  }
  const map = decodeCborMap(bytes.subarray(targetsStart(bytes), resultsStart(bytes)));
  const { targets } = readTargets(map, "targets");
  const publisher = publishSessionId(publishedWith(bytes));
  const command = {
    kind: "settleAndPublish",
    sessionId: readU64(bytes, commandHeaderBytes),
    consumerId: readU32(bytes, consumerOffset),
    partitionId: commandPartitionId(bytes),
    ...readSettleList(bytes, ackListOffset, readU32(bytes, ackCountOffset)),
    sequence: readU64(bytes, sequenceOffset),
    answeredBelow: readU64(bytes, answeredOffset),
    targets: targets.map(([queue, partition]) => ({ queue, partition })),
    bytes: bytes.length,
    ...publisher !== 0 && { publisher },
    ...publishesWithResults(bytes) && {
      results: readResultList(
        bytes.subarray(resultsStart(bytes), messagesStart(bytes)),
        readU32(bytes, ackCountOffset),
      ),
      resultsAt: resultsStart(bytes) + resultTableBytes(readU32(bytes, ackCountOffset)),
    },
  } as const;
  if ((readU32(bytes, messagesStart(bytes) + featuresOffset) & batchMembersFeature) !== 0) {
    return { ...command, batchMembers: new BatchMemberLabels(publishedWith(bytes)) };
  }
  const replyQueue = targets[0]?.[0] ?? "";
  const areReplies = isReplyQueue(replyQueue) &&
    targets.every(([queue, partition]) => queue === replyQueue && partition === 0);
  if (!areReplies) return command;
  const messages = publishedWith(bytes);
  if (publishDetails(messages) !== undefined) return command;
  const replies = { bytes: publishAreaBytes(messages), labels: new CommandLabels(messages) };
  return { ...command, replies };
}

/** Writes the publisher into a `settleAndPublish` command that has not been proposed yet. */
export function stampPublisher(command: Uint8Array, publisher: number): void {
  writeU64(publishedWith(command), commandHeaderBytes, publisher);
}

/** Whether the acks of a `settleAndPublish` command have results. */
export function publishesWithResults(command: Uint8Array): boolean {
  return readU32(command, resultBytesOffset) > 0;
}

/** The publish command that is embedded in a `settleAndPublish` command. */
export function publishedWith(command: Uint8Array): Uint8Array {
  return command.subarray(messagesStart(command));
}

/** Locates a message in any kind of command that carries messages. */
export function messageBoundsIn(
  command: Uint8Array,
  position: number,
  bounds: MessageBounds,
): void {
  if (isTrimmed(command)) return trimmedBounds(command, position, bounds);
  if (command[0] !== COMMANDS.settleAndPublish.code) {
    return messageBounds(command, position, bounds);
  }
  const start = messagesStart(command);
  messageBounds(command.subarray(start), position, bounds);
  bounds.start += start;
  bounds.end += start;
}

/** A transfer without its messages. */
export type TransferHead =
  & Omit<TransferCommand, "kind" | "count" | "bytes" | "details" | "labels" | "keys" | "returning">
  & {
    /**
     * Whether the messages are redriven or replayed, and so skip fan-out. Requires feature level
     * 2. @default {false}
     */
    readonly comesBack?: boolean;
  };

/** Encodes a transfer. */
export function encodeTransfer(
  { partitionId, sourceShard, firstId, lastId, comesBack = false, publishers }: TransferHead,
  messages: PublishBatch,
): Uint8Array {
  const command = messages.encodeCommand({
    shard: 0,
    partitionId,
    sessionId: lastId,
    baseSequence: firstId,
  }, publishers?.some((one) => one !== ANY_PUBLISHER) ? publishers : []);
  command[0] = COMMANDS.transfer.code;
  writeU16(command, sourceShardOffset, sourceShard);
  if (comesBack) {
    writeU32(command, featuresOffset, readU32(command, featuresOffset) | skipsFanOutFeature);
  }
  return command;
}

/**
 * Decodes a transfer; its messages stay in the bytes.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function decodeTransfer(bytes: Uint8Array): TransferCommand {
  if (bytes.length < publishTableOffset || publishAreaBytes(bytes) < 0) {
    throw new MalformedFrameError(`Cannot read a transfer of ${bytes.length} bytes`);
  }
  const details = publishDetails(bytes);
  const labels = new CommandLabels(bytes);
  const publishers = publishersIn(bytes);
  const comesBack = (readU32(bytes, featuresOffset) & skipsFanOutFeature) !== 0;
  return {
    kind: "transfer",
    partitionId: commandPartitionId(bytes),
    sourceShard: readU16(bytes, sourceShardOffset),
    firstId: readU64(bytes, commandHeaderBytes + 8),
    lastId: readU64(bytes, commandHeaderBytes),
    count: publishCount(bytes),
    bytes: publishAreaBytes(bytes),
    ...(details === undefined ? {} : { details, keys: labels }),
    ...(hasBatchMembers(bytes) ? { batchMembers: new BatchMemberLabels(bytes) } : {}),
    ...publishers && { publishers },
    ...(comesBack ? { returning: labels } : { labels }),
  };
}

function targetsStart(command: Uint8Array): number {
  return ackListOffset + settleItemBytes * readU32(command, ackCountOffset);
}

function messagesStart(command: Uint8Array): number {
  return resultsStart(command) + readU32(command, resultBytesOffset);
}

function resultsStart(command: Uint8Array): number {
  return targetsStart(command) + readU32(command, targetBytesOffset);
}
