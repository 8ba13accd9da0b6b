/**
 * The problems with the disks' shares, for the cluster's findings.
 *
 * @module
 */

import type { NodeStatus } from "../wire/mod.ts";
import {
  ENLARGE_DISKS,
  unchargedCause,
  withDeadSpace,
  withLargestQueues,
} from "../text/memory_use.ts";
import { blockedSnapshotCause } from "../text/snapshots.ts";
import { critical, type Finding, warning } from "./finding.ts";

/**
 * Names the queues and tenants that fill the disks. Leaders report them only while space is short.
 */
export function diskProblems(statuses: readonly NodeStatus[]): Finding[] {
  const blocked = statuses.flatMap(({ nodeId, blockedSnapshotBytes: bytes, diskFreeBytes }) =>
    bytes === undefined ? [] : [blockedSnapshotCause(nodeId, bytes, diskFreeBytes ?? 0)]
  );
  // The advice below frees no space without a snapshot.
  if (blocked.length > 0) {
    return blocked.map((cause) => critical("diskFull", `${cause}.`));
  }
  const leaders = statuses.filter(({ shards }) => shards.some(({ diskUse }) => diskUse));
  const shards = leaders.flatMap(({ shards }) => shards);
  const uses = shards.flatMap(({ diskUse }) => diskUse ?? []);
  if (uses.length === 0) return [];
  const isFull = uses.some(({ isAnyWaiting }) => isAnyWaiting);
  const problem = isFull
    ? "Queues have used the disk space that reserves and snapshots leave them. Publishes to the largest queues wait."
    : "Queues use over three quarters of the disk space that reserves and snapshots leave them. Publishes to the largest ones will wait when it is used up.";
  const largest = uses.flatMap(({ largestQueues }) => largestQueues);
  if (!isFull && largest.length === 0) return [];
  const totalBytes = Math.min(
    ...leaders.map(({ shards }) => shards.reduce((sum, { logBytes }) => sum + logBytes, 0)),
  );
  const whole = { totalBytes, isComplete: !shards.some(({ hidesQueues }) => hidesQueues) };
  const fix = `Free their space, or ${ENLARGE_DISKS}`;
  const unchargedBytes = uses.reduce((sum, use) => sum + (use.unchargedBytes ?? 0), 0);
  const cause = unchargedCause(Math.min(unchargedBytes, totalBytes), totalBytes);
  const withOwners = withLargestQueues(`${problem} ${fix}`, largest, whole);
  const message = cause === undefined
    ? `${withDeadSpace(withOwners, unchargedBytes, totalBytes)}.`
    : `The disk space for queues is nearly used up${
      isFull ? ", and some publishes wait" : ""
    }. ${cause}.`;
  return [isFull ? critical("diskFull", message) : warning("diskNearlyFull", message)];
}
