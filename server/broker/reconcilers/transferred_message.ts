/**
 * Converts a message in transit into the form that its target stores.
 *
 * @module
 */

import { batchIdOfTicket, JobBatchHeader, parseMembership } from "../../../format/job_batch.ts";
import { TOPIC_HEADER } from "../../../format/topic.ts";
import {
  isBlockToken,
  originOf,
  type Transfer,
  type TransferKind,
} from "../../../format/transfer.ts";
import { declarationOf, isReplyQueue } from "../../queue/mod.ts";
import { requestedDelayMs, withAppliedDelay } from "../../../format/rules/exchange_delay.ts";
import {
  checkpointHeaderOf,
  commandPartitionId,
  commandTimestampMs,
  DeadLetterHeader,
  decodeCommand,
  decodeMessage,
  decodeUtf8,
  encodeHeaders,
  encodeMessageOptions,
  findBody,
  forwardedBatchHeaders,
  mayHaveMemberHeader,
  type MessageBounds,
  type MessageOptions,
  movedPublishTime,
  parseDeadLetterHeaders,
  type PublishBatch,
  redrivenHeaders,
  withDeadLetterHeaders,
  withoutJobId,
  withoutRequestHeaders,
  withReplayHeader,
} from "../../../lib/wire/mod.ts";
import type { DelayedCopies } from "../common/delayed_routes.ts";
import type { LogDates } from "../common/running_shard.ts";
import { withRouteHeaders } from "./routed_dead_letters.ts";

/** The parts of a message that one kind of transfer keeps, besides key, body and user headers. */
interface Kept {
  /** Whether the target fans it out. A message that returns to its queue was fanned out before. */
  readonly fanOut: boolean;
  /** The request headers. A request gets one reply, from the queue that it was sent to. */
  readonly request: boolean;
  /** The header that makes it a member of a job batch. */
  readonly batch: boolean;
  readonly options: "all" | ((options: MessageOptions) => MessageOptions);
}

const KEPT: { readonly [Kind in TransferKind]: Kept } = {
  publish: { fanOut: true, request: true, batch: false, options: "all" },
  member: { fanOut: true, request: true, batch: true, options: "all" },
  copy: { fanOut: true, request: false, batch: false, options: allButDeduplicationKey },
  deadLetter: { fanOut: true, request: false, batch: false, options: priorityOnly },
  return: { fanOut: false, request: true, batch: false, options: "all" },
  redrive: { fanOut: false, request: true, batch: true, options: priorityOnly },
  replay: { fanOut: false, request: false, batch: false, options: priorityAndTtl },
};

/** An earlier copy with the same key may still be in the target, but this is another message. */
function allButDeduplicationKey(options: MessageOptions): MessageOptions {
  if (options.unique === undefined) return options;
  const { unique: _, ...others } = options;
  return others;
}

function priorityOnly({ priority = 0 }: MessageOptions): MessageOptions {
  return { priority };
}

function priorityAndTtl({ priority = 0, ttlMs }: MessageOptions): MessageOptions {
  return ttlMs === undefined ? { priority } : { priority, ttlMs };
}

/** Whether a message is returning to a queue, in which case it is not fanned out again. */
export function isReturn(transfer: Transfer): boolean {
  return !KEPT[originOf(transfer).kind].fanOut;
}

/**
 * Adds a message to a batch: the parts that its kind keeps, and the headers that its kind adds.
 *
 * @param source The shard that the message comes from.
 * @param data The log entry that holds the message.
 * @param firstPartitionId The id of the target queue's partition 0; see `redrivenHeaders()`.
 * @param delayedCopies Without it, no copy gets the delay of an AMQP exchange.
 * @param checkpoint For a dead letter: the checkpoint that its `checkpointIndex` names.
 */
export function addTransferred(
  messages: PublishBatch,
  source: LogDates,
  transfer: Transfer,
  data: Uint8Array,
  bounds: MessageBounds,
  firstPartitionId = 0,
  delayedCopies?: DelayedCopies,
  checkpoint?: Uint8Array,
): void {
  const origin = originOf(transfer);
  const kept = KEPT[origin.kind];
  if (kept.options === "all") return addAsPublished(messages, data, bounds, kept.batch);

  const { queue } = transfer.target;
  const message = decodeMessage(data, bounds.start, bounds.end);
  let { headers, options: original } = message;
  if (!kept.request && !isReplyQueue(queue)) headers = withoutRequestHeaders(headers);
  if (headers !== message.headers) {
    // A request's TTL is its reply timeout. Drop it, or a redriven dead letter would soon expire.
    const { ttlMs: _, ...others } = original;
    original = others;
  }
  if (!kept.batch) {
    headers = forwardedBatchHeaders(headers, "from" in origin ? origin.from : undefined);
  }
  let options = kept.options(original);

  switch (origin.kind) {
    case "copy": {
      const delayMs = requestedDelayMs(headers);
      if (delayMs !== undefined && delayedCopies?.isDelayed(transfer, headers)) {
        const { atMs: _, ...others } = options;
        options = { ...others, delayMs };
        headers = withAppliedDelay(headers, delayMs);
      }
      if (origin.topic !== undefined && headers[TOPIC_HEADER] !== origin.topic) {
        headers = { ...headers, [TOPIC_HEADER]: origin.topic };
      }
      break;
    }
    case "deadLetter": {
      const { ttlMs } = original;
      const unique = isBlockToken(original.unique) ? undefined : original.unique;
      const { blockToken } = origin.from;
      if (blockToken !== undefined) options = { ...options, unique: blockToken };
      const publishedAtMs = movedPublishTime(data, transfer.position) ??
        source.dateOf(commandTimestampMs(data));
      const before = { ttlMs, publishedAtMs, unique, partitionId: partitionIdOf(data) };
      // A job that has saved no checkpoint in this queue has its last one as a header.
      const saved = checkpoint ? decodeUtf8(checkpoint) : checkpointHeaderOf(headers);
      const kept = isReplyQueue(queue) ? undefined : saved;
      const ticket = parseMembership(message.headers[JobBatchHeader.member])?.ticket;
      const annotated = {
        ...withDeadLetterHeaders(headers, origin.from, before, kept),
        // The id names the batch for a listing. The ticket would let a reader add members.
        ...ticket && { [DeadLetterHeader.batch]: batchIdOfTicket(ticket) },
      };
      headers = withRouteHeaders(annotated, transfer, headers, ttlMs);
      break;
    }
    case "redrive": {
      const ttlMs = parseDeadLetterHeaders(headers)?.ttlMs;
      if (ttlMs !== undefined) options = { ...options, ttlMs };
      if (isBlockToken(original.unique)) options = { ...options, unique: original.unique };
      headers = redrivenHeaders(headers, queue, firstPartitionId);
      break;
    }
    case "replay":
      headers = withReplayHeader(withoutJobId(headers), origin.from);
  }

  if (headers === message.headers && options === message.options) {
    return void messages.addRecord(data.subarray(bounds.start, bounds.end));
  }
  const encoded = Object.keys(headers).length === 0 ? undefined : encodeHeaders(headers);
  messages.add(message.body, message.key, encoded, encodeMessageOptions(options));
}

/** Adds a message without decoding it, unless it may have a member header to remove. */
function addAsPublished(
  messages: PublishBatch,
  data: Uint8Array,
  { start, end }: MessageBounds,
  isBatchMember: boolean,
): void {
  const dedupWindow = scheduledDedupWindow(data);
  if (isBatchMember) messages.markBatchMembers();
  if (isBatchMember || !mayHaveMemberHeader(data, start, findBody(data, start, end))) {
    return void messages.addRecord(data.subarray(start, end), dedupWindow);
  }
  const { key, headers, options, body } = decodeMessage(data, start, end);
  const encoded = encodeHeaders(forwardedBatchHeaders(headers, undefined));
  messages.add(body, key, encoded, encodeMessageOptions(options), dedupWindow);
}

/** The `uniqueUntil` of a scheduled message, which is stored outside its record. */
function scheduledDedupWindow(data: Uint8Array): { uniqueUntil: "delivery" } | undefined {
  if (data[0] !== declarationOf("fireSchedule").code) return undefined;
  const command = decodeCommand(data);
  const uniqueUntil = command.kind === "fireSchedule" && command.details?.at(0).uniqueUntil;
  return uniqueUntil ? { uniqueUntil } : undefined;
}

/** The partition that a log entry published to, if it names one. */
function partitionIdOf(data: Uint8Array): number | undefined {
  // A reply that bypassed the outbox is in its request's ack, which names another partition.
  return data[0] === declarationOf("settleAndPublish").code ? undefined : commandPartitionId(data);
}
