/**
 * The problems with the disks' shares, for the cluster's findings.
 *
 * @module
 */

import type { NodeStatus } from "../wire/mod.ts";
import { withLargestQueues } from "../text/memory_use.ts";

export interface DiskProblem {
  readonly kind: "diskFull" | "diskNearlyFull";
  readonly message: string;
}

/** Names the queues that fill the disks. Leaders report them only while space is short. */
export function diskProblems(statuses: readonly NodeStatus[]): DiskProblem[] {
  const uses = statuses.flatMap(({ shards }) => shards.flatMap(({ diskUse }) => diskUse ?? []));
  if (uses.length === 0) return [];
  const isFull = uses.some(({ isAnyWaiting }) => isAnyWaiting);
  const problem = isFull
    ? "The disks are nearly full. Publishes to the largest queues wait."
    : "Queues use over three quarters of their disk space. Publishes to the largest ones will wait when it is nearly full.";
  const largest = uses.flatMap(({ largestQueues }) => largestQueues);
  const fix = "Consume or purge them, shorten their retention, or free disk space";
  const message = `${withLargestQueues(`${problem} ${fix}`, largest)}.`;
  return [{ kind: isFull ? "diskFull" : "diskNearlyFull", message }];
}
