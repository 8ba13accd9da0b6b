/**
 * The explanation of a snapshot that does not fit, for errors and findings.
 *
 * @module
 */

import { formatBytes } from "./sizes.ts";

export function blockedSnapshotCause(nodeId: number, bytes: number, freeBytes: number): string {
  return `Node ${nodeId} cannot compact its log: a snapshot needs ${formatBytes(bytes)}, and ` +
    `${formatBytes(freeBytes)} are free. Free space on its disk, or shrink the snapshot by ` +
    "purging the queues that use the most memory";
}
