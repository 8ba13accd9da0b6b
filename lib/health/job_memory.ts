/**
 * The warnings about a shard's memory for job records, for the cluster's findings and `explain`.
 *
 * @module
 */

import { isNearlyFull, type JobMemory, type JobMemoryPool } from "../../format/resources.ts";
import { formatBytes } from "../text/sizes.ts";

const BACKPRESSURE =
  "The publishers of the largest queues wait when it fills, unless --memory-limit is raised.";
const LOWER_TTL = "Lower their result TTL with: flowmq queue edit QUEUE --result-ttl DURATION";

const POOLS = [
  ["completed", "completed jobs", BACKPRESSURE],
  ["other", "job failures, errors and progress", "Those that do not fit are not recorded."],
  ["customIds", "custom job ids", BACKPRESSURE],
] as const;

/** Describes each pool that is nearly full: its effect, the largest queues and the fix. */
export function jobMemoryWarnings(shard: number, memory?: JobMemory): string[] {
  return POOLS.flatMap(([name, what, effect]) => {
    const pool = memory?.[name];
    return pool && isNearlyFull(pool) ? describe(`${what} in shard ${shard}`, pool, effect) : [];
  });
}

function describe(
  what: string,
  { bytes, bytesMax, queues }: JobMemoryPool,
  effect: string,
): string {
  const state = bytes >= bytesMax ? "full" : `${Math.floor(100 * bytes / bytesMax)}% full`;
  const largest = queues.map((one) => `${JSON.stringify(one.name)} (${formatBytes(one.bytes)})`);
  const cause = largest.length === 0
    ? "Other queues use most of it."
    : `Largest queues: ${largest.join(", ")}.`;
  const use = `${formatBytes(bytes)} of ${formatBytes(bytesMax)}`;
  return `The memory for ${what} is ${state} (${use}). ${effect} ${cause} ${LOWER_TTL}`;
}
