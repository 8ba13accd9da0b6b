/**
 * What is known of queues and their partitions: in the catalog, and in the shards where partitions live.
 *
 * @module
 */

import type { QueueSettings } from "./settings.ts";

/** The catalog's info of a queue. */
export interface QueueInfo {
  /** Unique in the cluster, and never used again. */
  readonly id: number;
  /** 1 to 255 bytes of UTF-8 without control characters. */
  readonly name: string;
  /** As they are now. */
  readonly settings: QueueSettings;
  /** Nothing is delivered; publishes and acks go on. */
  readonly paused: boolean;
  /** Counts its changes. */
  readonly revision: number;
  /** In the order of their numbers. */
  readonly partitions: readonly PartitionInfo[];
  /** `creating` until every shard concerned has its partition; `deleting` until it has none. */
  readonly state: "creating" | "ready" | "deleting";
  /** While it is getting more partitions: how many it had before. */
  readonly growingFrom?: number;
  /** While it comes back from a backup: the restoration that brings it. Until then it is `creating`. */
  readonly restoration?: string;
}

/** The catalog's info of a partition. */
export interface PartitionInfo {
  /** Unique in the cluster, and never used again. */
  readonly id: number;
  /** Its place in its queue, from 0. */
  readonly number: number;
  /** The shard it lives in. */
  readonly shard: number;
  /** The shard that it is moving to. */
  readonly movingTo?: number;
  /** The revision of the info by which it began to move. */
  readonly movingSince?: number;
  /** The move was cancelled. It is over when the shards know, or the partition has arrived all the same. */
  readonly isCancelled?: boolean;
}

/** A partition, without its messages. */
export interface PartitionIdentity {
  readonly id: number;
  readonly queueId: number;
  readonly queueName: string;
  /** Its place among the partitions of its queue, from 0. */
  readonly number: number;
  readonly settings: QueueSettings;
  /** The queue is paused: nothing is delivered. */
  readonly paused: boolean;
  /** The revision of the queue's info that it knows. */
  readonly revision: number;
  /**
   * While the queue is getting more partitions: how many it had before. A partition with a lower
   * number says when its messages from before have ended. Until all have, the others hold back
   * messages with a key.
   */
  readonly growingFrom?: number;
  /** The shard that it is to move to. */
  readonly movingTo?: number;
  /** How many partitions each queue has that it feeds, in the order of the setting. */
  readonly feedPartitions?: readonly number[];
}
