/**
 * Queues, partitions and policies, as stored in the catalog and in the shards that host partitions.
 *
 * @module
 */

import type { QueueSettings } from "./settings.ts";
import type { TopicSettings } from "./topic.ts";
import type { QuotaUse, Verdict } from "./resources.ts";

/** A queue's catalog entry. */
export interface QueueInfo {
  /** Unique in the cluster, and never reused. */
  readonly id: number;
  /** 1 to 255 bytes of UTF-8 without control characters. */
  readonly name: string;
  /** The current settings. */
  readonly settings: QueueSettings;
  /** Whether delivery is paused. Publishes and acks still work. */
  readonly paused: boolean;
  /** Incremented by each change. */
  readonly revision: number;
  /** Sorted by partition number. */
  readonly partitions: readonly PartitionInfo[];
  /** `creating` until all partitions exist in their shards; `deleting` until all are removed. */
  readonly state: "creating" | "ready" | "deleting";
  /** Set if the entry is a topic and not a queue. Its name then starts with `topic:`. */
  readonly topic?: TopicSettings;
  /** While partitions are being added: the previous partition count. */
  readonly growingFrom?: number;
  /**
   * While partitions are being added: the `fnv1a` hashes of the only keys for which the new ones
   * may reject a message with `unique`. If it is absent, they may reject every key.
   */
  readonly heldKeyHashes?: readonly number[];
  /**
   * While the queue is being restored from a backup: the id of the restore. The state is `creating`
   * until it ends.
   */
  readonly restoration?: string;
  /** For a temporary queue: the id of its client's session in shard 0. */
  readonly owner?: number;
}

/** A partition's catalog entry. */
export interface PartitionInfo {
  /** Unique in the cluster, and never reused. */
  readonly id: number;
  /** The index within its queue, from 0. */
  readonly number: number;
  /** The shard that hosts it. */
  readonly shard: number;
  /** The shard that it is moving to. */
  readonly movingTo?: number;
  /** The queue revision at which the move started. */
  readonly movingSince?: number;
  /**
   * The move was canceled. It ends when the shards have applied the cancellation, or the partition
   * has arrived anyway.
   */
  readonly isCancelled?: boolean;
  /** In a lookup: the partition is quarantined, or has a paused command. Publishers avoid it. */
  readonly isQuarantined?: boolean;
}

/** A partition, without its messages. */
export interface PartitionIdentity {
  readonly id: number;
  readonly queueId: number;
  readonly queueName: string;
  /** The index within its queue, from 0. */
  readonly number: number;
  readonly settings: QueueSettings;
  /** The queue is paused: nothing is delivered. */
  readonly paused: boolean;
  /** The last queue revision that the partition applied. */
  readonly revision: number;
  /**
   * While partitions are being added: the previous count. Each old partition reports when its
   * earlier messages are gone. Until all have reported, the new partitions hold back keyed
   * messages.
   */
  readonly growingFrom?: number;
  /** The shard that it is moving to. */
  readonly movingTo?: number;
  /** The partition count of each fan-out target, in the order of `feeds`; 0 for a missing queue. */
  readonly feedPartitions?: readonly number[];
  /**
   * Set for the partition of a topic. The catalog cannot answer that for a partition that a restore
   * has staged or replaced.
   */
  readonly isTopic?: true;
}

/** The memory or disk space that a queue or topic uses in one shard. */
export interface QueueMemory {
  /** The queue's name, or `topic:NAME`. */
  readonly name: string;
  /** The estimated size. */
  readonly bytes: number;
  /** The part of the memory for deduplication windows, if any. Consuming does not free it. */
  readonly dedupBytes?: number;
  /** The part for the records or the results of finished jobs, if any. */
  readonly resultBytes?: number;
  /** The number of job records, if any, up to `maxResults`. */
  readonly resultCount?: number;
  /** The part for the history and its acked messages, if any. */
  readonly historyBytes?: number;
  /** The part for copies that wait for other queues, if any. */
  readonly copyBytes?: number;
  /** The part of the memory for the sequence numbers of producers, if any. */
  readonly producerBytes?: number;
  /** The part of the memory for schedules, if any. */
  readonly scheduleBytes?: number;
  /** The part for leased messages, if any. */
  readonly leaseBytes?: number;
  /** The part of the memory for consumers, if any. */
  readonly consumerBytes?: number;
  /** The part of the memory for job batches and their member lists, if any. */
  readonly batchBytes?: number;
  /** The rest of the memory that a purge keeps, if any. */
  readonly otherBytes?: number;
  /** Present if the queues of a policy count as one owner. This queue is then their largest. */
  readonly tenant?: {
    /** The policy's name. */
    readonly policy: string;
    /** The policy's pattern. */
    readonly pattern: string;
    /** The size of all its queues. */
    readonly bytes: number;
    /** What most of that is used for, such as `messages` or `job results`. */
    readonly data: string;
  };
}

/**
 * The parts of a queue's size that a plain purge keeps. `lib/text/memory_use.ts` has advice for
 * each.
 */
export type RetainedBytes = { [Part in keyof QueueMemory & `${string}Bytes`]?: number };

/** Upper bounds for numeric queue settings. A value that means "unlimited" is above any bound. */
export type PolicyLimits = {
  readonly [Name in keyof QueueSettings as QueueSettings[Name] extends number ? Name : never]?:
    number;
};

/** Default settings and limits for the queues whose names match a pattern. */
export interface Policy {
  /** The policy's name. */
  readonly name: string;
  /** The queue names that it covers. `*` matches any characters. */
  readonly pattern: string;
  /** Confines the pattern to one AMQP virtual host: `*` does not match `/`. @default {false} */
  readonly local?: boolean;
  /** Settings for new queues that are created without them. */
  readonly defaults: Partial<QueueSettings>;
  /** Upper bounds for numeric settings. */
  readonly limits: PolicyLimits;
  /** The maximum number of queues and topics that it covers. 0 means no limit. */
  readonly maxQueues: number;
  /** The memory that is reserved for its queues on each node. By default, an equal part of half. */
  readonly memoryQuotaBytes?: number;
  /** The most memory that its queues may use on each node. By default, what they can borrow. */
  readonly maxMemoryBytes?: number;
  /** The disk space that is reserved for its queues on each node. By default, none. */
  readonly diskQuotaBytes?: number;
  /** The most disk space that its queues may use on each node. By default, what they can borrow. */
  readonly maxDiskBytes?: number;
}

/** A policy, and the queues that it covers. */
export interface PolicyInfo extends Policy {
  /** The number of queues and topics that it covers. */
  readonly queues: number;
  /** How many of them predate one of its limits, and are above it. */
  readonly exceeding: number;
  /**
   * The names of up to 100 of those. Absent in the list of all policies. The list for one queue has
   * only that name, if it is among them.
   */
  readonly exceedingQueues?: readonly string[];
  /** The use of its quotas, if it is a tenant. Disk space is not always measured. */
  readonly usage?: readonly QuotaUse[];
  /** Why the leader of shard 0 refuses the tenant's publishes, if it does. */
  readonly blocked?: readonly Verdict[];
}

/** The names of the quota and the maximum of each resource. */
export const QUOTA_FIELDS = {
  memory: ["memoryQuotaBytes", "maxMemoryBytes"],
  disk: ["diskQuotaBytes", "maxDiskBytes"],
} as const;

export type QuotaName = typeof QUOTA_FIELDS[keyof typeof QUOTA_FIELDS][number];

export const QUOTA_NAMES: readonly QuotaName[] = Object.values(QUOTA_FIELDS).flat();

/** The quotas and maximums that are set, in a fixed order. */
export function statedQuotas(
  policy: { readonly [Name in QuotaName]?: number | undefined },
): Pick<Policy, QuotaName> {
  const names = QUOTA_NAMES.filter((name) => policy[name] !== undefined);
  return Object.fromEntries(names.map((name) => [name, policy[name]]));
}

export function hasQuotas(policy: Policy): boolean {
  return QUOTA_NAMES.some((name) => policy[name] !== undefined);
}
