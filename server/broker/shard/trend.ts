/**
 * Per-minute history of a shard's partitions over the last hour, kept in the leader's memory.
 *
 * Only deltas are stored; past counts are derived from the current ones. An idle partition thus
 * takes no memory, and a busy one a few bytes per minute. Minutes follow the cluster clock, so they
 * can be summed across shards.
 *
 * @module
 */

import type { PartitionFlow } from "../../queue/mod.ts";
import type { TrendMinute } from "../../../lib/wire/mod.ts";
import type { Slices } from "../common/slices.ts";
import {
  addCounts,
  packChanges,
  sumOfChanges,
  type TrendCounts,
  trendCountsOf,
} from "./trend_changes.ts";

const MINUTE_MS = 60_000;

const MINUTES_MAX = 60;

/** The deltas of one minute. */
interface Minute {
  /** Minutes since the epoch. */
  readonly number: number;
  /** Whether this node observed the entire minute. */
  readonly isWhole: boolean;
  readonly changes: Uint8Array;
}

/** The partitions to report, with their current counts. */
export interface TrendQuery {
  readonly flows: ReadonlyMap<number, PartitionFlow>;
  /**
   * Whether to omit the minutes up to the latest move of one of these partitions to this shard,
   * which has no data for that time.
   */
  readonly isWithoutArrivals: boolean;
}

export class Trend {
  /** Oldest first. */
  #minutes: readonly Minute[] = [];
  /** The current minute, counted from the epoch. */
  #number = 0;
  #hasBegun = false;
  readonly #changes = new Map<number, TrendCounts>();
  /** By partition: the minute in which it moved here from another shard. */
  readonly #arrivals = new Map<number, number>();

  /** Clears the history. Call when leadership changes. */
  clear(nowMs: number): void {
    this.#minutes = [];
    this.#changes.clear();
    this.#arrivals.clear();
    this.#number = Math.floor(nowMs / MINUTE_MS);
    this.#hasBegun = false;
  }

  /** Records the change in a partition's counts since the last sample. */
  changed(partitionId: number, before: PartitionFlow, after: PartitionFlow): void {
    const changes = trendCountsOf(after);
    addCounts(changes, trendCountsOf(before), -1);
    const earlier = this.#changes.get(partitionId);
    if (earlier === undefined) this.#changes.set(partitionId, changes);
    else addCounts(earlier, changes, 1);
  }

  /** Records that a partition has moved here from another shard. */
  arrived(partitionId: number): void {
    this.#arrivals.set(partitionId, this.#number);
  }

  /** Closes the current minute if it has ended. All of its changes must have been recorded. */
  pass(nowMs: number): void {
    const number = Math.floor(nowMs / MINUTE_MS);
    // The cluster clock may have been set back.
    if (number <= this.#number) return;
    const isNext = number === this.#number + 1;
    const minute = {
      number: this.#number,
      isWhole: this.#hasBegun && isNext,
      changes: packChanges(this.#changes),
    };
    const firstNumber = number - MINUTES_MAX;
    this.#minutes = [...this.#minutes, minute].filter(({ number }) => number >= firstNumber);
    for (const [id, number] of this.#arrivals) if (number < firstNumber) this.#arrivals.delete(id);
    this.#changes.clear();
    this.#number = number;
    this.#hasBegun = isNext;
  }

  /** Returns the summed history of some partitions, oldest minute first. */
  async read({ flows, isWithoutArrivals }: TrendQuery, slices: Slices): Promise<TrendMinute[]> {
    const minutes = this.#minutes.toReversed();
    // The counts at the end of the newest minute.
    const counts: TrendCounts = [0, 0, 0, 0, 0, 0];
    let arrival = 0;
    for (const [id, flow] of flows) {
      addCounts(counts, trendCountsOf(flow), 1);
      const changes = this.#changes.get(id);
      if (changes !== undefined) addCounts(counts, changes, -1);
      arrival = Math.max(arrival, this.#arrivals.get(id) ?? 0);
    }
    const found: TrendMinute[] = [];
    for (const { number, isWhole, changes } of minutes) {
      if (isWithoutArrivals && number <= arrival) break;
      const changed = sumOfChanges(changes, flows);
      if (isWhole) found.push(minuteOf(number, counts, changed));
      addCounts(counts, changed, -1);
      await slices.step();
    }
    return found.reverse();
  }
}

function minuteOf(
  number: number,
  [ready, leased, delayed, dead]: TrendCounts,
  [, , , , published, acked]: TrendCounts,
): TrendMinute {
  const atMs = number * MINUTE_MS;
  // A replay lowers the acked count, so its delta can be negative.
  return { atMs, ready, leased, delayed, dead, published, acked: Math.max(0, acked) };
}
