/**
 * The explanation of a snapshot that does not fit, for errors and findings.
 *
 * @module
 */

import { formatBytes } from "./sizes.ts";

/**
 * A purge frees space only after its log entry and a snapshot are written, which need a few blocks.
 */
export const PURGE_BYTES_MIN = 16 * 1024;

export function blockedSnapshotCause(nodeId: number, bytes: number, freeBytes: number): string {
  return `Node ${nodeId} cannot compact its log: a snapshot needs ${formatBytes(bytes)}, and ` +
    `${formatBytes(freeBytes)} are free. ${blockedSnapshotFix(freeBytes)}`;
}

export function blockedSnapshotFix(freeBytes: number): string {
  return freeBytes < PURGE_BYTES_MIN
    ? "Free space on its disk"
    : "Free space on its disk, or shrink the snapshot by purging the queues that use the most memory";
}
