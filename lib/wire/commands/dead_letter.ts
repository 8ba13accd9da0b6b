/**
 * The headers that are added to a message when it is dead-lettered.
 *
 * @module
 */

import { messageTimeMsMax } from "../format/limits.ts";
import type { MessageHeaders } from "./message_record.ts";
import { DEATH_REASONS } from "../messages/redrive_messages.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import { deadLetterQueueOf } from "../../../format/queue_name.ts";
import {
  CHECKPOINT_HEADER,
  customIdOf,
  JOB_ID_HEADER,
  placeOfId,
  placeOfOrigin,
} from "../../../format/job_record.ts";
import {
  type DeadLetterRecord,
  DEATH_HISTORY_HEADER,
  deathHistoryOf,
  type DeathReason,
} from "../../../format/transfer.ts";
import { ROUTING_KEY_HEADER, TOPIC_HEADER } from "../../../format/topic.ts";
export { deadLetterQueueOf, isDeadLetterQueue } from "../../../format/queue_name.ts";
export { DEATH_REASONS };

const prefix = "flowmq-dead-";

/** The headers of a dead letter. */
export const DeadLetterHeader = {
  /** `maxDeliveries`, `rejected`, `expired` or `overflow`. */
  reason: `${prefix}reason`,
  /** The source queue. */
  queue: `${prefix}queue`,
  /** The source partition. */
  partition: `${prefix}partition`,
  /** The offset in the source partition. */
  offset: `${prefix}offset`,
  /** The delivery count. */
  deliveries: `${prefix}deliveries`,
  /** When the message was dead-lettered, in ISO 8601. */
  at: `${prefix}at`,
  /** The last failure reason from a consumer, if any. */
  detail: `${prefix}detail`,
  /** The stack trace of the last error, if the consumer passed an `Error`. */
  stack: `${prefix}stack`,
  /** The original per-message TTL, if any. It does not apply to the dead letter. */
  ttlMs: `${prefix}ttl-ms`,
  /** When the message was published to the source queue, in ISO 8601. */
  publishedAt: `${prefix}published-at`,
  /** The deduplication key, if any. */
  unique: `${prefix}unique`,
  /** The id of the source partition. The cluster never reuses these ids. */
  partitionId: `${prefix}partition-id`,
  /** If the source queue keeps job records: `PARTITION/OFFSET` of the job's first message. */
  job: `${prefix}job`,
  /** The id of the job batch of which it was a member. */
  batch: `${prefix}batch`,
  /** The job's checkpoint, if it had one. Clients hide it, and a redrive restores it. */
  checkpoint: `${prefix}checkpoint`,
} as const;

/** Properties of the original message that a dead letter preserves. */
export interface FormerMessage {
  /** The per-message TTL, if one was set. */
  readonly ttlMs?: number;
  /**
   * When the message was published to the source queue, in milliseconds since 1970. Absent in dead
   * letters from below feature level 2.
   */
  readonly publishedAtMs?: number;
  /** The deduplication key. */
  readonly unique?: string;
  /**
   * The id of the source partition, which is never reused, even after the queue is deleted. Absent
   * in dead letters from below feature level 2.
   */
  readonly partitionId?: number;
}

/** Why, when and where a message was dead-lettered, as recorded in its headers. */
export interface DeathNote extends FormerMessage {
  /** Why the message was dead-lettered. */
  readonly reason: DeathReason;
  /** The source queue. */
  readonly queue: string;
  /** The source partition. */
  readonly partition: number;
  /** The offset in the source partition. */
  readonly offset: number;
  /** The delivery count; 0 if the message expired before its first delivery. */
  readonly deliveryCount: number;
  /** When the message was dead-lettered, in milliseconds since 1970. */
  readonly atMs: number;
  /** The last reason that a consumer gave. */
  readonly detail?: string;
  /**
   * The stack trace of that reason, if it was an `Error`: the names and top frames of the error and
   * its causes.
   */
  readonly stack?: string;
}

/** Adds the dead-letter headers. */
export function withDeadLetterHeaders(
  headers: MessageHeaders,
  death: Omit<DeadLetterRecord, "entryIndex" | "position">,
  original: { readonly [Name in keyof FormerMessage]: FormerMessage[Name] | undefined } = {},
  checkpoint?: string,
): MessageHeaders {
  const { queue, partition, offset, deliveryCount, reason, detail, stack, atMs } = death;
  const { ttlMs, publishedAtMs, unique, partitionId } = original;
  const job = death.origin === undefined
    ? undefined
    : placeOfOrigin(death.origin, [death, placeOfId(queue, headers[JOB_ID_HEADER])]);
  return {
    ...withoutDeadLetterHeaders(withoutJobId(headers)),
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
    ...(job === undefined ? {} : { [DeadLetterHeader.job]: `${job.partition}/${job.offset}` }),
    ...(checkpoint === undefined ? {} : { [DeadLetterHeader.checkpoint]: checkpoint }),
  };
}

/** The ids that select a dead letter, other than its own: its original id, and its custom id. */
export function otherIdsOf(headers: MessageHeaders, deadLetterQueue: string): string[] {
  const [death, customId] = [parseDeadLetterHeaders(headers), customIdOf(headers)];
  const queues = customId === undefined ? [] : [deadLetterQueue, death?.queue ?? deadLetterQueue];
  const chosen = queues.map((queue) => `${queue}/jobs/${customId}`);
  return death ? [`${death.queue}/${death.partition}/${death.offset}`, ...chosen] : chosen;
}

/**
 * Removes the headers that name a job and hold its checkpoint. A publisher can set them to
 * anything, so they must not survive into a message that is published or returns to the queue.
 *
 * @returns The same object if there is nothing to remove.
 */
export function withoutJobId(headers: MessageHeaders): MessageHeaders {
  // Untyped callers can pass any value, which encoding rejects.
  if ((headers?.[JOB_ID_HEADER] ?? headers?.[CHECKPOINT_HEADER]) === undefined) return headers;
  const { [JOB_ID_HEADER]: _, [CHECKPOINT_HEADER]: __, ...others } = headers;
  return others;
}

/** The JSON of the checkpoint that a message carries, as a delivery or as a dead letter. */
export function checkpointHeaderOf(headers: MessageHeaders): string | undefined {
  return headers[CHECKPOINT_HEADER] ?? headers[DeadLetterHeader.checkpoint];
}

/**
 * Removes the headers that hold a checkpoint, which applications do not see as headers.
 *
 * @returns The same object if there is nothing to remove.
 */
export function withoutCheckpoint(headers: MessageHeaders): MessageHeaders {
  if (checkpointHeaderOf(headers) === undefined) return headers;
  const { [CHECKPOINT_HEADER]: _, [DeadLetterHeader.checkpoint]: __, ...others } = headers;
  return others;
}

/**
 * Removes the history from a message that is republished. With it, the message's next expiry could
 * count as a cycle.
 *
 * @returns The same object if there is nothing to remove.
 */
export function withoutDeathHistory(headers: MessageHeaders): MessageHeaders {
  if (headers?.[DEATH_HISTORY_HEADER] === undefined) return headers;
  const { [DEATH_HISTORY_HEADER]: _, ...others } = headers;
  return others;
}

/** Restores the topic and routing key that a routed dead letter had in its source queue. */
function withFormerRoute(headers: MessageHeaders): MessageHeaders {
  const [last] = deathHistoryOf(headers);
  if (last === undefined) return headers;
  const { [TOPIC_HEADER]: _, [ROUTING_KEY_HEADER]: __, ...others } = headers;
  return {
    ...others,
    ...(last.topic === undefined ? {} : { [TOPIC_HEADER]: last.topic }),
    ...(last.routingKey === undefined ? {} : { [ROUTING_KEY_HEADER]: last.routingKey }),
  };
}

/**
 * The headers of a dead letter that is redriven to `queue`. In its source queue, it continues its
 * job.
 *
 * @param firstPartitionId The id of the queue's partition 0. Ids only increase, so a dead letter
 *   with a lower one is from a deleted queue of the same name, whose job ids now refer to other
 *   jobs.
 */
export function redrivenHeaders(
  headers: MessageHeaders,
  queue: string,
  firstPartitionId: number,
): MessageHeaders {
  const checkpoint = headers[DeadLetterHeader.checkpoint];
  const own = {
    ...withoutDeadLetterHeaders(withoutJobId(withFormerRoute(headers))),
    ...(checkpoint !== undefined && { [CHECKPOINT_HEADER]: checkpoint }),
  };
  const job = headers[DeadLetterHeader.job];
  const continues = job !== undefined && headers[DeadLetterHeader.queue] === queue &&
    Number(headers[DeadLetterHeader.partitionId]) >= firstPartitionId;
  return continues ? { ...own, [JOB_ID_HEADER]: `${queue}/${job}` } : own;
}

/**
 * Updates the headers that tie a message to its job, for a restore. A dead letter whose source
 * partition is not restored with it loses its job.
 *
 * @param idOf The new id of a restored partition.
 * @returns The same object if there is nothing to change.
 */
export function restoredJobHeaders(
  headers: MessageHeaders,
  nameOf: (queue: string) => string,
  idOf: (partitionId: number) => number | undefined,
): MessageHeaders {
  const jobId = headers[JOB_ID_HEADER];
  const newId = jobId?.replace(/^.+(?=\/\d+\/\d+$)/su, (queue) => nameOf(queue));
  const renamed = newId === jobId ? headers : { ...headers, [JOB_ID_HEADER]: newId! };
  if (headers[DeadLetterHeader.job] === undefined) return renamed;
  const id = idOf(Number(headers[DeadLetterHeader.partitionId]));
  if (id !== undefined) return { ...renamed, [DeadLetterHeader.partitionId]: String(id) };
  const { [DeadLetterHeader.job]: _, ...others } = renamed;
  return others;
}

/** Removes the dead-letter headers. */
export function withoutDeadLetterHeaders(headers: MessageHeaders): MessageHeaders {
  return Object.fromEntries(
    Object.entries(headers).filter(([name]) => !name.startsWith(prefix)),
  );
}

/**
 * Parses the dead-letter headers.
 *
 * @returns The parsed headers, or `undefined` if the message was not dead-lettered.
 */
export function parseDeadLetterHeaders(headers: MessageHeaders): DeathNote | undefined {
  const queue = headers[DeadLetterHeader.queue];
  const reason = headers[DeadLetterHeader.reason];
  if (queue === undefined || !isDeathReason(reason)) return undefined;
  const detail = headers[DeadLetterHeader.detail];
  const stack = headers[DeadLetterHeader.stack];
  const unique = headers[DeadLetterHeader.unique];
  // Untrusted: any client that can publish to a dead-letter queue can set these headers.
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
 * Whether a message in a dead-letter queue came from the queue `origin`; always true if `origin` is
 * undefined. A message that was published directly to `NAME.dead` counts as coming from NAME.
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

/** The counts of a partition that `maxMessages` and `maxBytes` limit. */
interface Backlog {
  readonly ready: number;
  readonly leased: number;
  readonly delayed: number;
  readonly bytesHeld?: number | undefined;
}

/**
 * How much a redrive can add to a queue before it is full. An estimate, because other clients may
 * publish to the queue meanwhile.
 */
export function freeCapacity(
  { maxMessages, maxBytes, maxReady, maxReadyBytes }: QueueSettings,
  partitions: readonly Backlog[],
  growingFrom: number | undefined,
): { messages: number; bytes: number } {
  const free = (max: number, used: (partition: Backlog) => number): number => {
    if (max === 0) return Infinity;
    const share = Math.max(1, Math.floor(max / (growingFrom ?? partitions.length)));
    return partitions.reduce((sum, one) => sum + Math.max(0, share - used(one)), 0);
  };
  const freeReady: typeof free = (max, used) => max === 0 ? 0 : free(Math.max(0, max), used);
  const storedBytes = ({ bytesHeld = 0 }: Backlog) => bytesHeld;
  return {
    messages: Math.min(
      free(maxMessages, ({ ready, leased, delayed }) => ready + leased + delayed),
      freeReady(maxReady, ({ ready }) => ready),
    ),
    // The ready bytes are not reported, so leased messages count here.
    bytes: Math.min(free(maxBytes, storedBytes), freeReady(maxReadyBytes, storedBytes)),
  };
}
