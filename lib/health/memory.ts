/**
 * The problems with the cluster's memory, for its findings and for `explain`.
 *
 * @module
 */

import { withLargestQueues } from "../text/memory_use.ts";
import { formatBytes } from "../text/sizes.ts";
import type { NodeStatus } from "../wire/mod.ts";
import { critical, type Finding, warning } from "./finding.ts";

/** `deploy/prometheus/alerts.yml` uses the same fractions. A single queue stops at 91%. */
const NEARLY_FULL = 0.75;
const FULL = 0.9;

/**
 * The problem with the memory for queues, which is the same on all nodes, and those of each node.
 */
export function memoryProblems(statuses: readonly NodeStatus[]): Finding[] {
  const low = statuses.filter(({ isMemoryLow }) => isMemoryLow).map((status) =>
    critical(
      "memoryFull",
      `Node ${status.nodeId} uses ${formatBytes(status.memoryBytes)} of its ` +
        `${
          formatBytes(status.memoryLimitBytes!)
        } of memory. Publishes wait while it leads, or is needed for a majority. ` +
        "Raise its --memory-limit.",
    )
  );
  const [fullest] = statuses.toSorted((a, b) => fractionOf(b) - fractionOf(a));
  if (fullest === undefined || fractionOf(fullest) < NEARLY_FULL) return low;
  const { stateBytes, stateBytesMax, shards } = fullest;
  const isFull = fractionOf(fullest) >= FULL;
  const use = `Queues use ${formatBytes(stateBytes!)} of the ${
    formatBytes(stateBytesMax!)
  } of memory for them.`;
  const effect = isFull
    ? "Publishes to the largest ones wait."
    : "Publishes to the largest ones will wait soon.";
  const largest = shards.flatMap(({ largestQueues = [] }) => largestQueues);
  const whole = { totalBytes: stateBytes!, isComplete: !shards.some((one) => one.hidesQueues) };
  const fix = "Free their memory, or raise --memory-limit";
  const message = `${withLargestQueues(`${use} ${effect} ${fix}`, largest, whole)}.`;
  return [isFull ? critical("memoryFull", message) : warning("memoryNearlyFull", message), ...low];
}

function fractionOf({ stateBytes = 0, stateBytesMax = Infinity }: NodeStatus): number {
  return stateBytes / stateBytesMax;
}
