/**
 * The problems with a shard's memory for job records, for the cluster's findings and for `explain`.
 *
 * @module
 */

import { isNearlyFull, type JobMemory, type JobMemoryPool } from "../../format/resources.ts";
import { formatBytes } from "../text/sizes.ts";

export interface JobMemoryProblem {
  /** `jobRecordsFull` only if acks are failing. */
  readonly kind: "jobRecordsFull" | "jobRecordsNearlyFull";
  /** Complete sentences: the problem, its effect, the largest queues and the fix. */
  readonly message: string;
}

const BACKPRESSURE =
  "The publishers of the largest queues wait when it fills, unless --memory-limit is raised.";
const LOWER_TTL = "Lower their result TTL with: flowmq queue edit QUEUE --result-ttl DURATION";

/** Lists the problems of one shard, the worst first. */
export function jobMemoryProblems(shard: number, memory?: JobMemory): JobMemoryProblem[] {
  if (memory === undefined) return [];
  const { completed, other, customIds } = memory;
  const problems: JobMemoryProblem[] = [];
  if (isNearlyFull(completed)) {
    const isFull = !completed.hasBackpressure && completed.bytes >= completed.bytesMax;
    const effect = completed.hasBackpressure
      ? BACKPRESSURE
      : isFull
      ? "Acks fail in its queues that keep job records."
      : "When it is full, acks fail in its queues that keep job records.";
    problems.push({
      kind: isFull ? "jobRecordsFull" : "jobRecordsNearlyFull",
      message: describe(`completed jobs in shard ${shard}`, completed, effect),
    });
  }
  if (isNearlyFull(other)) {
    const effect = "Those that do not fit are not recorded.";
    problems.push({
      kind: "jobRecordsNearlyFull",
      message: describe(`job failures, errors and progress in shard ${shard}`, other, effect),
    });
  }
  if (customIds !== undefined && isNearlyFull(customIds)) {
    const effect = customIds.hasBackpressure
      ? BACKPRESSURE
      : "While it is full, messages with a jobId wait as for a full queue.";
    problems.push({
      kind: "jobRecordsNearlyFull",
      message: describe(`custom job ids in shard ${shard}`, customIds, effect),
    });
  }
  return problems;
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
