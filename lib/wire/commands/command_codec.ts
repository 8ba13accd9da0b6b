/**
 * Encodes state machine commands for Raft proposals and decodes them from the log.
 *
 * Most commands are the header, then a CBOR map of the fields that `format/command_table.ts`
 * declares, without `partitionId`, which is in the header. Those without declared fields are
 * packed: each has a binary layout and a codec of its own.
 *
 * @module
 */

import {
  type CommandDeclaration,
  COMMANDS,
  type FieldTypes,
} from "../../../format/command_table.ts";
import type {
  Command,
  CommandOf,
  PackedCommand,
  PublishCommand,
  SettleCommand,
} from "../../../format/commands.ts";
import { FEATURE_LEVEL } from "../../../format/feature_level.ts";
import { nonDefaultSettings, sharedSettings } from "../../../format/settings.ts";
import { borrowCbor, decodeCborMap } from "../format/cbor.ts";
import { LaterVersionError, MalformedFrameError } from "../format/errors.ts";
import { BatchMemberLabels, CommandLabels } from "./message_labels.ts";
import { deathReason, skippedDeadLetters } from "../messages/redrive_messages.ts";
import { newBytes } from "../format/new_bytes.ts";
import {
  boolean,
  bytes as byteString,
  type Fields,
  integer,
  type Reader,
  readerOf,
  text,
  uint,
  word,
} from "../format/readers.ts";
import { storedToken, storedUser } from "../messages/access_messages.ts";
import { policy } from "../messages/policy_messages.ts";
import { partialSettings } from "../messages/queue_messages.ts";
import { scheduledMessage, scheduleTiming } from "../messages/schedule_messages.ts";
import { ifExists, subscription, topicOptions } from "../messages/topic_messages.ts";
import { listedNode } from "../format/member_list.ts";
import { decodeArriveMessages, decodeArriveResults, decodeArriveState } from "./arrival_codec.ts";
import {
  commandHeaderBytes,
  commandLayoutVersion,
  commandPartitionId,
  writeCommandHeader,
} from "./command_header.ts";
import {
  failsWhenFull,
  hasBatchMembers,
  publishAreaBytes,
  publishBaseSequence,
  publishCount,
  publishDetails,
  publishersIn,
  publishPartitionCount,
  publishSessionId,
  publishTableOffset,
} from "./publish_batch.ts";
import { decodeFireSchedule } from "./schedule_codec.ts";
import { decodeSettle, decodeSettleGroup, encodeSettle } from "./settle_codec.ts";
import { decodeSettleAndPublish, decodeTransfer } from "./transfer_codec.ts";
import { decodeCreateBatch } from "./job_batch_codec.ts";

/** Commands that consist of fields only. Commands that carry messages have their own encoders. */
export type EncodableCommand = Exclude<Command, PackedCommand> | SettleCommand;

/**
 * Encodes a command with timestamp 0. The leader fills in the time when it proposes the command.
 */
export function encodeCommand(command: EncodableCommand): Uint8Array {
  if (command.kind === "settle") return encodeSettle(command);
  const { kind, ...rest } = command;
  const { partitionId = 0, ...fields } = rest as { partitionId?: number };
  // Omit default settings, which the decoder restores. An edit keeps them, because there a missing
  // setting means "unchanged".
  const hasAllSettings = "settings" in command && command.kind !== "editQueue";
  const body = borrowCbor(
    hasAllSettings ? { ...fields, settings: nonDefaultSettings(command.settings) } : fields,
  );
  const bytes = newBytes(commandHeaderBytes + body.length);
  writeCommandHeader(bytes, 0, COMMANDS[kind].code, partitionId);
  bytes.set(body, commandHeaderBytes);
  return bytes;
}

/**
 * Decodes a command from the log. For a publish command, only the numeric fields are decoded; the
 * messages stay in the buffer.
 *
 * @param bytes The data of an entry, not empty.
 * @throws {MalformedFrameError} if the bytes are not a command that this version supports.
 */
export function decodeCommand(bytes: Uint8Array): Command {
  if (bytes.length < commandHeaderBytes || bytes[1] !== commandLayoutVersion) {
    throw new MalformedFrameError(
      `Cannot read a command of ${bytes.length} bytes and layout version ${bytes[1]}`,
    );
  }
  const decode = decoders[bytes[0]!];
  if (decode === undefined) {
    throw new MalformedFrameError(`Cannot read a command of unknown kind: ${bytes[0]}`);
  }
  return decode(bytes);
}

function decodePublish(bytes: Uint8Array): PublishCommand {
  if (bytes.length < publishTableOffset || publishAreaBytes(bytes) < 0) {
    throw new MalformedFrameError(`Cannot read a publish command of ${bytes.length} bytes`);
  }
  const fields = {
    kind: "publish",
    sessionId: publishSessionId(bytes),
    partitionId: commandPartitionId(bytes),
    baseSequence: publishBaseSequence(bytes),
    count: publishCount(bytes),
    bytes: publishAreaBytes(bytes),
    partitionCount: publishPartitionCount(bytes),
    labels: new CommandLabels(bytes),
  } as const;
  const publisher = publishersIn(bytes)?.[0];
  const command = publisher === undefined ? fields : { ...fields, publisher };
  const details = publishDetails(bytes);
  if (failsWhenFull(bytes)) {
    return { ...command, ...(details === undefined ? {} : { details }), failsWhenFull: true };
  }
  if (details === undefined) return command;
  return hasBatchMembers(bytes)
    ? { ...command, details, batchMembers: new BatchMemberLabels(bytes) }
    : { ...command, details };
}

type Decoder<C> = (bytes: Uint8Array) => C;

const packedDecoders: { readonly [K in PackedCommand["kind"]]: Decoder<CommandOf<K>> } = {
  publish: decodePublish,
  settle: decodeSettle,
  settleGroup: decodeSettleGroup,
  settleAndPublish: decodeSettleAndPublish,
  transfer: decodeTransfer,
  fireSchedule: decodeFireSchedule,
  createBatch: decodeCreateBatch,
  arriveMessages: decodeArriveMessages,
  arriveResults: decodeArriveResults,
  arriveState: decodeArriveState,
};

const fieldReaders: { readonly [T in keyof FieldTypes]: Reader<FieldTypes[T]> } = {
  uint,
  uints: readerOf([uint]),
  integer,
  boolean,
  text,
  texts: readerOf([text]),
  bytes: byteString,
  level(value, field) {
    const level = uint(value, field);
    if (level <= FEATURE_LEVEL) return level;
    throw new LaterVersionError(level, FEATURE_LEVEL);
  },
  settings: (value, field) => sharedSettings(partialSettings(value, field)),
  someSettings: partialSettings,
  partitionAction: word("create", "update", "delete", "cancel", "drain"),
  timing: scheduleTiming,
  message: scheduledMessage,
  token: storedToken,
  users: readerOf([storedUser]),
  nodes: readerOf([listedNode]),
  letters: readerOf([{ queue: text, offsets: [uint], partitions: [uint] }]),
  skipped: readerOf([skippedDeadLetters]),
  deathReason,
  topicOptions,
  policy,
  ifExists,
  subscription,
  subscriptions: readerOf([subscription]),
  rememberedTexts: readerOf({
    texts: [text],
    digests: [text],
    endsMs: [uint],
    placeHash: [uint],
    partition: [uint],
    offset: [uint],
    index: [uint],
    term: [uint],
  }),
};

/** Builds the decoder for a CBOR command. */
function mapDecoder(kind: string, fields: CommandDeclaration["fields"] & object): Decoder<Command> {
  const readers = Object.entries(fields).map(([name, type]) => {
    const present = type.replace("?", "") as keyof FieldTypes;
    return [present === type ? name : `${name}?`, fieldReaders[present]];
  });
  const read = readerOf(Object.fromEntries(readers) as Fields);
  return (bytes) => {
    const map: Record<string, unknown> = decodeCborMap(bytes.subarray(commandHeaderBytes));
    map["partitionId"] = commandPartitionId(bytes);
    return { kind, ...read(map, kind) } as Command;
  };
}

/** Indexed by the first byte of the command. */
const decoders: (Decoder<Command> | undefined)[] = [];
for (const [kind, { code, fields }] of Object.entries<CommandDeclaration>(COMMANDS)) {
  decoders[code] = fields === undefined
    ? packedDecoders[kind as PackedCommand["kind"]]
    : mapDecoder(kind, fields);
}
