/**
 * The headers of batch jobs, and the command that creates a job batch. The command has the layout
 * of a publish command of one message, the completion job:
 *
 * ```text
 *  0  the command header, see command_header.ts
 * 16  u64 expiresInMs
 * 24  u32 the position of its rules in `RULES`
 * 28  u32 bytes of the deduplication key, 0 without one
 * 32  as a publish command, with the message
 *     the token, as 32 hex digits
 *     the deduplication key
 * ```
 *
 * @module
 */

import { COMMANDS } from "../../../format/command_table.ts";
import type { CreateBatchCommand } from "../../../format/commands.ts";
import {
  BATCH_FAILURE_RULES,
  BATCH_TOKEN_LENGTH,
  type BatchRules,
  batchRulesOf,
  formatMembership,
  JobBatchHeader,
  parseMembership,
  renameBatchId,
  renameTicket,
} from "../../../format/job_batch.ts";
import { customIdOf } from "../../../format/job_record.ts";
import type { TransferTarget } from "../../../format/transfer.ts";
import {
  concatBytes,
  decodeUtf8,
  encodeUtf8,
  includesBytes,
  readU32,
  readU64,
} from "../format/bytes.ts";
import { MalformedFrameError } from "../format/errors.ts";
import { commandHeaderBytes, commandPartitionId } from "./command_header.ts";
import { CommandLabels } from "./message_labels.ts";
import { encodeMessageOptions } from "./message_options.ts";
import { encodeHeaders, type MessageHeaders } from "./message_record.ts";
import {
  publishAreaBytes,
  PublishArena,
  PublishBatch,
  publishCount,
  publishDetails,
  publishersIn,
  publishTableOffset,
} from "./publish_batch.ts";

const RULES: readonly BatchRules[] = [
  { onFailure: "continue" },
  { onFailure: "cancel" },
  ...BATCH_FAILURE_RULES.map(batchRulesOf),
];

/** Encodes a `createBatch` command with timestamp 0. */
export function encodeCreateBatch(
  head: Omit<CreateBatchCommand, "kind" | "bytes">,
  body: Uint8Array,
  headers: MessageHeaders,
): Uint8Array {
  const { partitionId, token, unique = "", onFailure, rule, expiresInMs, priority } = head;
  const key = encodeUtf8(unique);
  const batch = new PublishBatch(new PublishArena());
  const marked = { ...withoutBatchHeaders(headers), [JobBatchHeader.completion]: "" };
  batch.add(body, undefined, encodeHeaders(marked), encodeMessageOptions({ priority }));
  const rules = RULES.findIndex((one) => rule ? one.rule === rule : one.onFailure === onFailure);
  const baseSequence = rules + key.length * 2 ** 32;
  const publish = batch.encodeCommand(
    { shard: 0, partitionId, sessionId: expiresInMs, baseSequence },
    head.publisher === undefined ? [] : [head.publisher],
  );
  publish[0] = COMMANDS.createBatch.code;
  return concatBytes([publish, encodeUtf8(token), key]);
}

/**
 * Decodes a `createBatch` command; its message stays in the bytes.
 *
 * @throws {MalformedFrameError} if the bytes are malformed.
 */
export function decodeCreateBatch(bytes: Uint8Array): CreateBatchCommand {
  const keyAt = bytes.length - readU32(bytes, commandHeaderBytes + 12);
  const publish = bytes.subarray(0, Math.max(0, keyAt - BATCH_TOKEN_LENGTH));
  const isValid = publish.length > publishTableOffset && publishCount(publish) === 1 &&
    publishAreaBytes(publish) > 0;
  if (!isValid) {
    throw new MalformedFrameError(`Cannot read a createBatch command of ${bytes.length} bytes`);
  }
  const customId = customIdOf(new CommandLabels(publish).headersOf(0));
  const publisher = publishersIn(publish)?.[0];
  return {
    kind: "createBatch",
    partitionId: commandPartitionId(bytes),
    token: decodeUtf8(bytes.subarray(publish.length, keyAt)),
    ...(keyAt === bytes.length ? {} : { unique: decodeUtf8(bytes.subarray(keyAt)) }),
    ...RULES[readU32(bytes, commandHeaderBytes + 8)] ?? RULES[0]!,
    expiresInMs: readU64(bytes, commandHeaderBytes),
    bytes: publishAreaBytes(publish),
    priority: publishDetails(publish)?.at(0).priority ?? 0,
    ...(customId !== undefined && { customId }),
    ...(publisher !== undefined && { publisher }),
  };
}

/**
 * Removes the batch headers, so that a message with the headers of a job does not join its batch.
 *
 * @returns The same object if there is nothing to remove.
 */
export function withoutBatchHeaders(headers: MessageHeaders): MessageHeaders {
  const { member, completion } = JobBatchHeader;
  // Untyped callers can pass any value. It passes through here, and encoding rejects it.
  if (headers?.[member] === undefined && headers?.[completion] === undefined) return headers;
  const { [member]: _member, [completion]: _completion, ...others } = headers;
  return others;
}

/**
 * The headers for a dead letter, replay or copy of a message. It is not a member, and that of a
 * completion job names its batch.
 *
 * @returns The same object if there is nothing to change.
 */
export function forwardedBatchHeaders(
  headers: MessageHeaders,
  origin: TransferTarget & { readonly offset: number } | undefined,
): MessageHeaders {
  const { member, completion } = JobBatchHeader;
  if (headers[member] !== undefined) return withoutBatchHeaders(headers);
  if (headers[completion] !== "" || origin === undefined) return headers;
  return { ...headers, [completion]: `${origin.queue}/${origin.partition}/${origin.offset}` };
}

/**
 * Renames the completion queue in the batch headers, for a restore. A member whose completion
 * queue is not restored loses its header.
 *
 * @returns The same object if there is nothing to change.
 */
export function renamedBatchHeaders(
  headers: MessageHeaders,
  nameOf: (queue: string) => string | undefined,
): MessageHeaders {
  const { member, completion } = JobBatchHeader;
  const own = parseMembership(headers[member]);
  if (own !== undefined && renameTicket(own.ticket, nameOf) === undefined) {
    return withoutBatchHeaders(headers);
  }
  const [name, value] = own === undefined
    ? [completion, headers[completion] && renameBatchId(headers[completion], nameOf)]
    : [member, formatMembership({ ...own, ticket: renameTicket(own.ticket, nameOf)! })];
  return value === undefined || value === headers[name] ? headers : { ...headers, [name]: value };
}

const MEMBER_NAME = encodeUtf8(JobBatchHeader.member);

/** A quick test of encoded headers, without false negatives. */
export function mayHaveMemberHeader(bytes: Uint8Array, start: number, end: number): boolean {
  return includesBytes(bytes, start, end, MEMBER_NAME);
}
