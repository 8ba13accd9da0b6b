/**
 * The offset at which new partitions of a queue start, so that an id never names another message.
 *
 * A message id is a queue name, a partition number and an offset. A queue with the name of a
 * deleted one therefore starts above that queue's offsets. After a restore or a recovery, the ids
 * that the cluster has forgotten are unknown, so queues start above any offset that it can have
 * reached: all queues of a recovered or empty cluster, and otherwise only the restored ones.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import type { CatalogCounters } from "../../../format/machine_snapshot.ts";
import { hashKey } from "../structures/key_hash.ts";

/** The number of deleted queues that are remembered. Older ones raise the floor of all names. */
export const FLOORS_MAX = 16_384;

/** More than one partition can store per millisecond for long. */
const OFFSETS_PER_MS = 1_000;

/** The shortest skip, which covers clocks that differ by 16 minutes. */
const SKIP_MIN = 1e9;

/** No skip goes further, so that an offset fits the 15 digits of an SQS sequence number. */
export const FLOOR_MAX = 9e14;

/** A wrong clock must not use up the offsets, so longer times count as five years. */
const ELAPSED_MS_MAX = 5 * 365 * 86_400_000;

/**
 * An offset that no partition can have reached `elapsedMs` after it was at `offset`. It grows with
 * every millisecond, so a later restore of the same backup also outruns an earlier one.
 */
export function offsetOutOfReach(offset: number, elapsedMs: number): number {
  const reach = offset + OFFSETS_PER_MS * Math.min(Math.max(0, elapsedMs), ELAPSED_MS_MAX);
  return Math.min(Math.ceil(reach) + SKIP_MIN, FLOOR_MAX);
}

type FloorsPart = Pick<CatalogCounters, "offsetFloor" | "offsetFloors">;

export class OffsetFloors {
  /** The floor of every name. */
  #common = 0;
  /** By the hash of a name, least recently raised first. A collision only skips more offsets. */
  readonly #byName = new Map<number, number>();

  of(name: string): number {
    if (this.#byName.size === 0) return this.#common;
    return Math.max(this.#common, this.#byName.get(hashKey(name)) ?? 0);
  }

  /** The highest floor of any name. */
  get highest(): number {
    return this.#byName.values().reduce((a, b) => Math.max(a, b), this.#common);
  }

  raise(name: string, offset: number, level: number): void {
    if (offset <= this.of(name)) return;
    const hash = hashKey(name);
    this.#byName.delete(hash);
    this.#byName.set(hash, offset);
    if (this.#byName.size <= FLOORS_MAX) return;
    // Evicting the floor of a restored name would make every new queue skip as far.
    const limit = hasFeature(level, "restoredNameFloors") ? this.#common + SKIP_MIN : Infinity;
    const [oldest, floor] = this.#byName.entries().find(([, floor]) => floor < limit) ??
      this.#byName.entries().next().value!;
    this.#byName.delete(oldest);
    this.raiseAll(floor);
  }

  raiseAll(offset: number): void {
    this.#common = Math.max(this.#common, offset);
  }

  capture(): FloorsPart {
    return {
      ...(this.#common > 0 && { offsetFloor: this.#common }),
      ...(this.#byName.size > 0 && { offsetFloors: Float64Array.from([...this.#byName].flat()) }),
    };
  }

  restore({ offsetFloor = 0, offsetFloors = new Float64Array() }: FloorsPart): void {
    this.#common = offsetFloor;
    for (let at = 0; at < offsetFloors.length; at += 2) {
      this.#byName.set(offsetFloors[at]!, offsetFloors[at + 1]!);
    }
  }
}
