/**
 * A shard's memory for job records, as nodes report it.
 *
 * @module
 */

/** One part of a shard's memory for job records. */
export interface JobMemoryPool {
  /** The bytes in use. It can exceed `bytesMax`. */
  readonly bytes: number;
  /** The limit. */
  readonly bytesMax: number;
  /**
   * Set if the limit is the memory for the state of all queues. The publishers of the largest
   * queues then wait as it fills, and acks never fail.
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
  /** The records of completed jobs. Without `hasBackpressure`, acks fail while it is full. */
  readonly completed: JobMemoryPool;
  /** Errors, progress and all other endings. They are not recorded beyond a partition's share. */
  readonly other: JobMemoryPool;
  /** The ids that publishers chose. Messages with one wait beyond a partition's share. Absent if unused. */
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
