/**
 * Measures a shard's memory for job records, for its status and for eviction.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import type { PartitionIdentity } from "../../../format/queue_info.ts";
import { isNearlyFull, type JobMemory, type JobMemoryPool } from "../../../format/resources.ts";
import type { Evictable } from "../batches/job_batches.ts";
import type { Partition } from "../partition/partition.ts";
import type { ShardTables } from "./shard_tables.ts";

const QUEUES_MAX = 3;

type PoolField = "ackedBytes" | "otherBytes" | "packedIdBytes";

/**
 * `undefined` if no memory is in use. Visits the partitions only for a pool that is nearly full.
 */
export function measureJobMemory(
  { jobBudget: budget, partitions }: ShardTables,
  stateBytesMax: number,
): JobMemory | undefined {
  if (budget.ackedBytes + budget.otherBytes + budget.customIdBytes === 0) return undefined;
  const bytesMax = Math.min(stateBytesMax, Number.MAX_SAFE_INTEGER);
  const pool = (field: PoolField): JobMemoryPool => {
    const use = { bytes: budget[field], bytesMax, hasBackpressure: true };
    return { ...use, queues: isNearlyFull(use) ? largestQueues(partitions.busy, field) : [] };
  };
  return {
    completed: pool("ackedBytes"),
    other: pool("otherBytes"),
    ...(budget.customIdBytes > 0 && { customIds: pool("packedIdBytes") }),
  };
}

/** The job records of a partition, or the errors of its retried jobs, that may be dropped early. */
export interface EvictableRecords extends Evictable {
  readonly identity: PartitionIdentity;
  /** The part of the log that their results keep. */
  readonly logBytes: number;
  /** Set for errors: lists their jobs. */
  readonly errorsOf?: () => Generator<number>;
}

export function* evictableRecords(
  { level, partitions }: ShardTables,
  nowMs: number,
): Generator<EvictableRecords> {
  if (!hasFeature(level, "evictedRecords")) return;
  for (const partition of partitions.busy) {
    const { identity, jobs } = partition;
    if (identity.settings.maxResults === 0 || jobs === undefined) continue;
    if (jobs.retryErrors.count > 0) {
      const { count: records, bytes } = jobs.retryErrors;
      const errorsOf = () => jobs.withRetryErrors();
      yield { identity, records, bytes, logBytes: 0, canDrop: true, errorsOf };
    }
    if (jobs.recordCount === 0) continue;
    // Only its records keep an empty partition out of its idle form.
    const bytes = partition.emptyBytes ||
      jobs.finishedBytes(partition.lifecycle.messages.count) +
        (partition.jobBatches?.members.lists.bytes ?? 0);
    const { recordCount: records, pinnedBytes: logBytes } = jobs;
    yield { identity, records, bytes, logBytes, canDrop: jobs.canEvict(nowMs) };
  }
}

function largestQueues(
  partitions: Iterable<Partition>,
  field: PoolField,
): JobMemoryPool["queues"] {
  const byQueue = new Map<string, number>();
  for (const { jobs, identity: { queueName } } of partitions) {
    const bytes = jobs?.bytes[field] ?? 0;
    if (bytes > 0) byQueue.set(queueName, (byQueue.get(queueName) ?? 0) + bytes);
  }
  return Array.from(byQueue, ([name, bytes]) => ({ name, bytes }))
    .sort((a, b) => b.bytes - a.bytes).slice(0, QUEUES_MAX);
}
