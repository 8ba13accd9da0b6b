/**
 * The message counts of a partition.
 *
 * @module
 */

import { hasByteLimit, type QueueSettings } from "../settings.ts";
import type { PartitionFlow } from "./message_view.ts";

/**
 * Counts of one partition, all in messages unless the name says otherwise. A published message is
 * counted as exactly one of ready, delayed, leased, acked, dead, expired, dropped, repeated and
 * purged.
 */
export interface PartitionStats {
  /** The id of the partition. */
  readonly partitionId: number;
  /** The total number of messages published. */
  readonly published: number;
  /** The total number of messages acked. */
  readonly acked: number;
  /** The total number of messages purged. */
  readonly purged: number;
  /** Messages waiting for a consumer. */
  readonly ready: number;
  /** Messages leased to consumers. */
  readonly leased: number;
  /** The total bytes published: keys, headers and bodies. */
  readonly bytesPublished: number;
  /** Bytes of waiting and leased messages. Only for queues with a byte limit. */
  readonly bytesHeld?: number;
  /** The total number of redeliveries. */
  readonly redelivered: number;
  /** The number of consumers, attached or not. */
  readonly consumers: number;
  /** The offset of the next published message. */
  readonly nextOffset: number;
  /** Messages waiting for their due time. */
  readonly delayed: number;
  /** The total number of messages dead-lettered. */
  readonly dead: number;
  /** The total number of messages that expired without being dead-lettered. */
  readonly expired: number;
  /**
   * The total number of messages dropped because the queue was full, or rejected in a dead-letter
   * queue.
   */
  readonly dropped: number;
  /** The total number of messages that were not stored because of deduplication. */
  readonly repeated: number;
}

/** The counters that a partition stores directly. */
interface StoredCounters {
  readonly id: number;
  readonly settings: QueueSettings;
  readonly nextOffset: number;
  readonly skipped?: number;
  readonly bytesPublished: number;
  readonly bytesHeld?: number;
  readonly redelivered: number;
}

/** Counts of messages that are gone without an ack. */
type EndedCounters = Partial<
  Pick<PartitionStats, "dead" | "expired" | "dropped" | "purged" | "repeated">
>;

/** Counts of live messages and consumers. */
type LiveStats = Pick<PartitionStats, "ready" | "delayed" | "leased" | "consumers">;

const NO_LIVE_STATS: LiveStats = { ready: 0, delayed: 0, leased: 0, consumers: 0 };

/**
 * Builds a partition's stats. `acked` is derived: all messages that are neither live nor in another
 * counter.
 */
export function statsOf(
  { id, settings, nextOffset, skipped = 0, bytesPublished, bytesHeld = 0, redelivered }:
    StoredCounters,
  { dead = 0, expired = 0, dropped = 0, purged = 0, repeated = 0 }: EndedCounters,
  { ready, delayed, leased, consumers }: LiveStats = NO_LIVE_STATS,
): PartitionStats {
  const endedUnacked = dead + expired + dropped + purged + repeated;
  const published = nextOffset - skipped;
  const stats = {
    partitionId: id,
    published,
    acked: published - ready - delayed - leased - endedUnacked,
    ready,
    leased,
    bytesPublished,
    redelivered,
    consumers,
    nextOffset,
    delayed,
    dead,
    expired,
    dropped,
    purged,
    repeated,
  };
  return hasByteLimit(settings) ? { ...stats, bytesHeld } : stats;
}

/** Selects the counts used for monitoring. */
export function flowOf(
  { published, acked, dead, ready, leased, delayed, consumers }: PartitionStats,
  delivered = 0,
  failedAttempts = 0,
): PartitionFlow {
  return { published, delivered, acked, dead, ready, leased, delayed, consumers, failedAttempts };
}
