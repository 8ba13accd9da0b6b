/**
 * What a dead letter says about its death: headers beside those that the message was published with.
 *
 * @module
 */

import { messageTimeMsMax } from "../format/limits.ts";
import type { MessageHeaders } from "./message_record.ts";
import { DEATH_REASONS } from "../messages/redrive_messages.ts";
import type { Death, DeathReason } from "../../queue/format/transfer.ts";
import type { QueueSettings } from "../../queue/format/settings.ts";
import { deadLetterQueueOf } from "../../queue/format/queue_name.ts";
export { deadLetterQueueOf, isDeadLetterQueue } from "../../queue/format/queue_name.ts";
export { DEATH_REASONS };

const prefix = "flowmq-dead-";

/** The headers of a dead letter. */
export const DeadLetterHeader = {
  /** `maxDeliveries`, `rejected` or `expired`. */
  reason: `${prefix}reason`,
  /** The queue it was in. */
  queue: `${prefix}queue`,
  /** The partition there. */
  partition: `${prefix}partition`,
  /** Its offset there. */
  offset: `${prefix}offset`,
  /** How often it had been delivered. */
  deliveries: `${prefix}deliveries`,
  /** When it died: ISO 8601. */
  at: `${prefix}at`,
  /** What the consumer said about it last; not always there. */
  detail: `${prefix}detail`,
  /** The stack trace of the last error, if the consumer passed an `Error`. */
  stack: `${prefix}stack`,
  /** How long it was to live, if it said so itself: a dead letter does not expire by that. */
  ttlMs: `${prefix}ttl-ms`,
  /** When it was published to the queue that it was in: ISO 8601. */
  publishedAt: `${prefix}published-at`,
  /** The text by which it was unique; not always there. */
  unique: `${prefix}unique`,
  /** The id of its partition, which no other has in the whole life of the cluster. */
  partitionId: `${prefix}partition-id`,
} as const;

/** What a dead letter tells of the message that it was. */
export interface FormerMessage {
  /** How long the message was to live, where it said so itself. */
  readonly ttlMs?: number;
  /** When it was published to that queue, in milliseconds since 1970. Letters from before 0.3.0 do not tell it. */
  readonly publishedAtMs?: number;
  /** The text by which it was unique. */
  readonly unique?: string;
  /** The id of its partition: no other has it, also when the queue is gone. Letters from before 0.3.0 do not tell it. */
  readonly partitionId?: number;
}

/** What became of a message, as its headers tell. */
export interface DeathNote extends FormerMessage {
  /** Why it died. */
  readonly reason: DeathReason;
  /** The queue that it was in. */
  readonly queue: string;
  /** The partition there. */
  readonly partition: number;
  /** Its place there. */
  readonly offset: number;
  /** How often it was delivered; 0 if it expired waiting. */
  readonly deliveryCount: number;
  /** When it died, in milliseconds since 1970. */
  readonly atMs: number;
  /** The last reason that a consumer gave. */
  readonly detail?: string;
  /** The stack trace of that reason, if it was an `Error`: the names and top frames of the error and its causes. */
  readonly stack?: string;
}

/** Writes down a death in the headers of a message. */
export function withDeathNote(
  headers: MessageHeaders,
  death: Omit<Death, "entryIndex" | "position">,
  was: { readonly [Name in keyof FormerMessage]: FormerMessage[Name] | undefined } = {},
): MessageHeaders {
  const { queue, partition, offset, deliveryCount, reason, detail, stack, atMs } = death;
  const { ttlMs, publishedAtMs, unique, partitionId } = was;
  return {
    ...withoutDeathNote(headers),
    [DeadLetterHeader.reason]: reason,
    [DeadLetterHeader.queue]: queue,
    [DeadLetterHeader.partition]: String(partition),
    [DeadLetterHeader.offset]: String(offset),
    [DeadLetterHeader.deliveries]: String(deliveryCount),
    [DeadLetterHeader.at]: new Date(atMs).toISOString(),
    ...(detail === undefined ? {} : { [DeadLetterHeader.detail]: detail }),
    ...(stack === undefined ? {} : { [DeadLetterHeader.stack]: stack }),
    ...(ttlMs === undefined ? {} : { [DeadLetterHeader.ttlMs]: String(ttlMs) }),
    ...(publishedAtMs === undefined
      ? {}
      : { [DeadLetterHeader.publishedAt]: new Date(publishedAtMs).toISOString() }),
    ...(unique === undefined ? {} : { [DeadLetterHeader.unique]: unique }),
    ...(partitionId === undefined ? {} : { [DeadLetterHeader.partitionId]: String(partitionId) }),
  };
}

/** Takes out what the headers of a message say of its death. */
export function withoutDeathNote(headers: MessageHeaders): MessageHeaders {
  return Object.fromEntries(
    Object.entries(headers).filter(([name]) => !name.startsWith(prefix)),
  );
}

/**
 * Reads what became of a message.
 *
 * @returns What they say, or `undefined` where it was not brought here by its death.
 */
export function deathNoteOf(headers: MessageHeaders): DeathNote | undefined {
  const queue = headers[DeadLetterHeader.queue];
  const reason = headers[DeadLetterHeader.reason];
  if (queue === undefined || !isDeathReason(reason)) return undefined;
  const detail = headers[DeadLetterHeader.detail];
  const stack = headers[DeadLetterHeader.stack];
  const unique = headers[DeadLetterHeader.unique];
  // Whoever can publish to a dead-letter queue can write any text there.
  const ttlMs = Number(headers[DeadLetterHeader.ttlMs]);
  const publishedAtMs = Date.parse(headers[DeadLetterHeader.publishedAt] ?? "");
  const partitionId = Number(headers[DeadLetterHeader.partitionId]);
  return {
    reason,
    queue,
    partition: Number(headers[DeadLetterHeader.partition]),
    offset: Number(headers[DeadLetterHeader.offset]),
    deliveryCount: Number(headers[DeadLetterHeader.deliveries]),
    atMs: Date.parse(headers[DeadLetterHeader.at] ?? ""),
    ...(detail === undefined ? {} : { detail }),
    ...(stack === undefined ? {} : { stack }),
    ...(ttlMs >= 1 && ttlMs <= messageTimeMsMax && Number.isInteger(ttlMs) ? { ttlMs } : {}),
    ...(Number.isNaN(publishedAtMs) ? {} : { publishedAtMs }),
    ...(unique === undefined ? {} : { unique }),
    ...(partitionId >= 1 && Number.isSafeInteger(partitionId) ? { partitionId } : {}),
  };
}

function isDeathReason(text: string | undefined): text is DeathReason {
  return DEATH_REASONS.includes(text as DeathReason);
}

/**
 * Whether a message in a dead-letter queue belongs to the queue `origin`; always true without one. A message that was
 * published directly to `NAME.dead` belongs to NAME.
 */
export function belongsTo(
  origin: string | undefined,
  death: DeathNote | undefined,
  deadLetterQueue: string,
): boolean {
  if (origin === undefined) return true;
  return death === undefined
    ? deadLetterQueueOf(origin) === deadLetterQueue
    : death.queue === origin;
}

/** The counts of a partition that its capacity depends on. */
interface Backlog {
  readonly ready: number;
  readonly leased: number;
  readonly delayed: number;
  readonly bytesHeld?: number | undefined;
}

/** How much a redrive can add to a queue before it is full. An estimate, because others publish to it, too. */
export function freeCapacity(
  { maxMessages, maxBytes }: QueueSettings,
  partitions: readonly Backlog[],
  growingFrom: number | undefined,
): { messages: number; bytes: number } {
  const free = (max: number, used: (partition: Backlog) => number): number => {
    if (max === 0) return Infinity;
    const share = Math.max(1, Math.floor(max / (growingFrom ?? partitions.length)));
    return partitions.reduce((sum, one) => sum + Math.max(0, share - used(one)), 0);
  };
  return {
    messages: free(maxMessages, ({ ready, leased, delayed }) => ready + leased + delayed),
    bytes: free(maxBytes, ({ bytesHeld = 0 }) => bytesHeld),
  };
}
