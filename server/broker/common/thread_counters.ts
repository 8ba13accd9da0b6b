/**
 * Adds up a resource over the threads of a node, in total and by tenant.
 *
 * @module
 */

import { POLICIES_MAX } from "../../queue/mod.ts";

/** Other amounts that threads share. Each is passed in place of a tenant. */
export const SLOTS = {
  reservedBytes: POLICIES_MAX,
  claimedBytes: POLICIES_MAX + 1,
  blockedBytes: POLICIES_MAX + 2,
  loadedShards: POLICIES_MAX + 3,
  level: POLICIES_MAX + 4,
  shortages: POLICIES_MAX + 5,
  unwrittenBytes: POLICIES_MAX + 6,
} as const;

/** A thread has a counter for its total, and then one for each tenant and slot. */
const PER_THREAD = 1 + POLICIES_MAX + Object.keys(SLOTS).length;

/** Allocates the counters of one resource, in shared memory if there are several threads. */
export function threadCounters(threads: number): Float64Array {
  if (threads === 1) return new Float64Array(PER_THREAD);
  return new Float64Array(new SharedArrayBuffer(8 * PER_THREAD * threads));
}

export function threadCountOf(counters: Float64Array): number {
  return counters.length / PER_THREAD;
}

/** Publishes a thread's bytes, in total or of a tenant, and adds those of the other threads. */
export function sumOverThreads(
  counters: Float64Array,
  thread: number,
  ownBytes: number,
  tenant = -1,
): number {
  counters[thread * PER_THREAD + 1 + tenant] = ownBytes;
  let bytes = 0;
  for (let at = 1 + tenant; at < counters.length; at += PER_THREAD) bytes += counters[at]!;
  return bytes;
}

/** Publishes a thread's value in a slot, and returns the highest of all threads. */
export function maxOverThreads(
  counters: Float64Array,
  thread: number,
  own: number,
  slot: number,
): number {
  let max = counters[thread * PER_THREAD + 1 + slot] = own;
  for (let at = 1 + slot; at < counters.length; at += PER_THREAD) {
    max = Math.max(max, counters[at]!);
  }
  return max;
}
