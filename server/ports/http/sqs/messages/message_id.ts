/**
 * SQS message ids. They are derived from a message's location and are not stored.
 *
 * @module
 */

import { hash } from "node:crypto";

/** The location of a message. */
interface MessageLocation {
  /** Unique in the cluster. */
  readonly partitionId: number;
  readonly offset: number;
}

/**
 * Formats a message id as a version 8 UUID: the partition, the cluster and the offset, in
 * hexadecimal. The cluster is included because applications may store ids from several clusters.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(messageId("c-1", { partitionId: 12, offset: 4051 }), "0000000c-298a-8664-8000-000000000fd3");
 * ```
 */
export function messageId(clusterId: string, { partitionId, offset }: MessageLocation): string {
  const cluster = digitsOf(clusterId);
  const place = hex(offset, 15);
  return `${hex(partitionId, 8)}-${cluster.slice(0, 4)}-8${cluster.slice(4)}-8${
    place.slice(0, 3)
  }-${place.slice(3)}`;
}

/**
 * The 20-digit number that increases with each message of a FIFO group. Adding partitions can move
 * a group, but only to a higher partition, where offsets start at 0, so the partition comes first.
 */
export function sequenceNumber(partition: number, offset: number): string {
  return String(partition).padStart(5, "0") + String(offset).padStart(15, "0");
}

function hex(number: number, digits: number): string {
  return number.toString(16).padStart(digits, "0");
}

let known = { clusterId: "", digits: "" };

/**
 * The seven hex digits that identify the cluster. Caching one value is enough, because a node
 * belongs to only one cluster.
 */
function digitsOf(clusterId: string): string {
  if (known.clusterId !== clusterId) {
    known = { clusterId, digits: hash("md5", clusterId).slice(0, 7) };
  }
  return known.digits;
}
