/**
 * Measures a shard's memory for job records, for its status.
 *
 * @module
 */

import { isNearlyFull, type JobMemory, type JobMemoryPool } from "../../../format/resources.ts";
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
