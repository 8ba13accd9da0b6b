/**
 * Which partition a key belongs to. This is part of the protocol: all clients, in all languages,
 * agree on it.
 *
 * @module
 */

import { encodeUtf8 } from "../format/bytes.ts";

const offsetBasis = 0x811c9dc5;
const prime = 0x01000193;

/** FNV-1a, 32 bits, over the UTF-8 of a key. */
export function fnv1a(key: string): number {
  let hash = offsetBasis;
  for (let i = 0; i < key.length; i++) {
    const unit = key.charCodeAt(i);
    if (unit >= 0x80) return hashBytes(encodeUtf8(key));
    hash = Math.imul(hash ^ unit, prime);
  }
  return hash >>> 0;
}

function hashBytes(bytes: Uint8Array): number {
  let hash = offsetBasis;
  for (const byte of bytes) hash = Math.imul(hash ^ byte, prime);
  return hash >>> 0;
}

/**
 * The partition of a key, from 0. Keys are distributed evenly. When a queue gets more partitions,
 * keys move to the new ones only, never from one old partition to another.
 *
 * This is a jump consistent hash (Lamping and Veach, arXiv:1406.2294). Only the pseudorandom
 * generator differs: see `mix()`.
 */
export function partitionOfKey(key: string, partitionCount: number): number {
  return partitionCount === 1 ? 0 : partitionOfHash(fnv1a(key), partitionCount);
}

/** Like `partitionOfKey`, given the hash of the key. */
export function partitionOfHash(hash: number, partitionCount: number): number {
  let mixed = hash;
  let partition = 0;
  for (;;) {
    mixed = mix(mixed);
    const next = jump(partition, mixed);
    if (next >= partitionCount) return partition;
    partition = next;
  }
}

/**
 * The partition that a key moves to from `partition`, once the queue has grown enough to include
 * it. `Infinity` if the key never maps to `partition`, whatever the partition count.
 */
export function nextPartitionOfKey(key: string, partition: number): number {
  let mixed = fnv1a(key);
  for (let at = 0; at <= partition;) {
    mixed = mix(mixed);
    const next = jump(at, mixed);
    if (at === partition) return next;
    at = next;
  }
  return Infinity;
}

function jump(partition: number, mixed: number): number {
  // The numbers are below 2^43 and the quotient is below 2^10, so doubles are exact enough.
  return Math.floor((partition + 1) * 0x1_0000_0000 / (mixed + 1));
}

/** Derives the next pseudorandom u32. */
function mix(previous: number): number {
  let mixed = (previous + 0x9e37_79b9) >>> 0;
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85eb_ca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2_ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}
