/**
 * The use of resources and the verdicts of admission as plain data, which errors, `explain`, the
 * cluster's status, metrics and the dashboard all show.
 *
 * @module
 */

/** A limited resource. The first four are in bytes, the others are counts. */
export type Resource =
  | "memory"
  | "disk"
  | "backlog"
  | "copies"
  | "queue"
  | "transit"
  | "queues"
  | "partitions"
  | "sessions"
  | "schedules"
  | "subscriptions"
  | "jobBatches"
  | "cooldowns"
  | "checkpoints"
  | "waits"
  | "connections"
  | "channels"
  | "consumers";

/** The owner that is charged. A tenant has the name of its policy, and a node its id. */
export interface ResourceOwner {
  /** The kind of owner. */
  readonly kind: "tenant" | "queue" | "user" | "node";
  /** Its name. */
  readonly name: string;
}

/** Why a request is refused. */
export interface Verdict {
  /** The resource that is short. */
  readonly resource: Resource;
  /** The owner that has reached its limit. */
  readonly owner: ResourceOwner;
  /** How much the owner has. */
  readonly used: number;
  /** How much it may have now. */
  readonly limit: number;
  /** A sentence with the owner, the use and the limit, without a final period. */
  readonly problem: string;
  /** How to recover, in the same form. */
  readonly fix: string;
}

/** A tenant's use of one resource on one node, in bytes. */
export interface QuotaUse {
  /** The tenant's policy. */
  readonly policy: string;
  /** The resource. */
  readonly resource: "memory" | "disk";
  /** How much the tenant has. */
  readonly used: number;
  /** How much is reserved for it. */
  readonly quota: number;
  /** The quota in its policy, if that was scaled down because all quotas do not fit. */
  readonly statedQuota?: number;
  /** The quota and what it can borrow now, up to its maximum. */
  readonly limit: number;
}

/** One part of a shard's memory for job records. */
export interface JobMemoryPool {
  /** The bytes in use. It can exceed `bytesMax`. */
  readonly bytes: number;
  /** The limit. */
  readonly bytesMax: number;
  /**
   * Always set: the limit is the memory for the state of all queues, and the publishers of the
   * largest queues wait as it fills.
   */
  readonly hasBackpressure?: boolean;
  /**
   * The queues that use the most, largest first, without those that the user cannot see. Empty
   * unless the pool is nearly full.
   */
  readonly queues: readonly { readonly name: string; readonly bytes: number }[];
}

/** A shard's memory for job records. */
export interface JobMemory {
  /** The records of completed jobs. */
  readonly completed: JobMemoryPool;
  /** Errors, progress and all other endings. They are not recorded beyond a partition's share. */
  readonly other: JobMemoryPool;
  /**
   * The ids that publishers chose. Messages with one wait beyond a partition's share. Absent if
   * unused.
   */
  readonly customIds?: JobMemoryPool;
}

/** `deploy/prometheus/alerts.yml` uses the same fraction. */
const NEARLY_FULL = 0.8;

export function isNearlyFull({ bytes, bytesMax }: Omit<JobMemoryPool, "queues">): boolean {
  return bytes >= bytesMax * NEARLY_FULL;
}

/** Removes the queues that a user cannot see. */
export function visibleJobMemory(memory: JobMemory, canSee: (queue: string) => boolean): JobMemory {
  const visible = (pool: JobMemoryPool): JobMemoryPool => ({
    ...pool,
    queues: pool.queues.filter(({ name }) => canSee(name)),
  });
  return {
    completed: visible(memory.completed),
    other: visible(memory.other),
    ...(memory.customIds && { customIds: visible(memory.customIds) }),
  };
}
