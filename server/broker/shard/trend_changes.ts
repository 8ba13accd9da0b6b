/**
 * A compact encoding of one minute's partition deltas. Each partition has its ID, a bitmask of the
 * changed counts, and the delta of each.
 *
 * Numbers are varints: seven bits per byte, least significant first. The lowest bit of a delta is
 * its sign.
 *
 * @module
 */

import type { PartitionFlow } from "../../queue/mod.ts";

/** The counts that a trend shows, or their deltas. */
export type TrendCounts = [
  ready: number,
  leased: number,
  delayed: number,
  dead: number,
  published: number,
  acked: number,
];

const COUNTS = 6;

export function trendCountsOf(
  { ready, leased, delayed, dead, published, acked }: PartitionFlow,
): TrendCounts {
  return [ready, leased, delayed, dead, published, acked];
}

/** Adds `counts` to `sums`, or subtracts them with a `factor` of -1. */
export function addCounts(sums: TrendCounts, counts: TrendCounts, factor: 1 | -1): void {
  for (let i = 0; i < COUNTS; i++) sums[i]! += factor * counts[i]!;
}

/** The maximum length of a varint below 2^54, in bytes. */
const NUMBER_BYTES_MAX = 8;

const ENTRY_BYTES_MAX = 1 + NUMBER_BYTES_MAX * (1 + COUNTS);

/** Encodes deltas, keyed by partition ID. */
export function packChanges(all: ReadonlyMap<number, TrendCounts>): Uint8Array {
  const bytes = new Uint8Array(all.size * ENTRY_BYTES_MAX);
  let end = 0;
  const write = (number: number) => {
    for (; number >= 128; number = Math.floor(number / 128)) bytes[end++] = number % 128 + 128;
    bytes[end++] = number;
  };
  for (const [id, changes] of all) {
    if (changes.every((change) => change === 0)) continue;
    write(id);
    const maskAt = end++;
    for (let i = 0; i < COUNTS; i++) {
      const change = changes[i]!;
      if (change === 0) continue;
      bytes[maskAt]! |= 1 << i;
      write(change > 0 ? 2 * change : -2 * change + 1);
    }
  }
  return bytes.slice(0, end);
}

/** Sums the deltas of the given partitions. */
export function sumOfChanges(
  packed: Uint8Array,
  partitionIds: { has(id: number): boolean },
): TrendCounts {
  const sums: TrendCounts = [0, 0, 0, 0, 0, 0];
  let at = 0;
  const read = () => {
    let number = packed[at]! & 127;
    for (let unit = 128; packed[at++]! >= 128; unit *= 128) number += (packed[at]! & 127) * unit;
    return number;
  };
  while (at < packed.length) {
    const isWanted = partitionIds.has(read());
    for (let mask = packed[at++]!, i = 0; mask > 0; mask >>= 1, i++) {
      if ((mask & 1) === 0) continue;
      if (isWanted) {
        const number = read();
        sums[i]! += number % 2 === 0 ? number / 2 : (1 - number) / 2;
      } else {
        while (packed[at++]! >= 128);
      }
    }
  }
  return sums;
}
