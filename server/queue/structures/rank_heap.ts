/**
 * A min-heap of ids ordered by rank, then by id: messages by due time, or keys by their turn in the
 * round-robin. If all ranks are 0, it sorts by id alone.
 *
 * New items go into a small binary heap. When that is full, it is sorted into a read-only run. The
 * minimum is the top of the small heap or the head of a run; a second heap orders the runs. The
 * remainder of a nearly exhausted run is moved back into the small heap, so that a few long-lived
 * items do not keep runs in memory. An item therefore usually takes 4 to 8 bytes at any heap size,
 * nothing is moved in bulk, and a capture shares the runs.
 *
 * @module
 */

import { invariant } from "./invariant.ts";
import { NO_NUMBERS } from "./empty_collections.ts";

const OPEN_MIN = 16;
/** When empty, the small heap keeps up to this capacity. */
const OPEN_KEPT = 256;
const RUN_LENGTH = 4_096;
/** When at most this many items are left in a run, they are moved back into the small heap. */
const RUN_REST = RUN_LENGTH / 8;

/** Numbers stored as differences from the lowest: 2 or 4 bytes each, unless they are far apart. */
interface Narrowed {
  readonly lowest: number;
  readonly rests: Uint16Array | Uint32Array | Float64Array;
}

/** Sorted items. Those before `start` are removed. */
interface Run {
  readonly ranks: Narrowed;
  readonly ids: Narrowed;
  start: number;
  /** The rank and id of the first remaining item. */
  rank: number;
  id: number;
  /** The number of sweeps of the heap when the run was created. */
  readonly sweeps: number;
}

// Shared, because most of the many heaps stay small.
const NO_RUNS: Run[] = [];

export interface RankedItem {
  readonly rank: number;
  readonly id: number;
}

/** Items with an id and a rank; the one with the lowest rank is first. */
export class RankHeap {
  #ranks = NO_NUMBERS;
  #ids = NO_NUMBERS;
  /** The number of items in the small heap. */
  #open = 0;
  /** A heap of runs, by their first items. */
  #runs = NO_RUNS;
  #size = 0;
  #sweeps = 0;

  get size(): number {
    return this.#size;
  }

  get memoryBytes(): number {
    return 2 * this.#ranks.byteLength + this.#runs.length * RUN_LENGTH * 8;
  }

  /** The rank of the first item. The heap must not be empty. */
  get firstRank(): number {
    const run = this.#firstRun;
    return run === undefined ? this.#ranks[0]! : run.rank;
  }

  /** The id of the first item. The heap must not be empty. */
  get firstId(): number {
    const run = this.#firstRun;
    return run === undefined ? this.#ids[0]! : run.id;
  }

  push(rank: number, id: number): void {
    if (this.#open === this.#ids.length) this.#growOrSpill();
    this.#size++;
    this.#up(this.#open++, rank, id);
  }

  /** Removes the first item. The heap must not be empty. */
  pop(): void {
    invariant(this.#size > 0, "An empty heap is never popped");
    this.#size--;
    const run = this.#firstRun;
    if (run === undefined) this.#popOpen();
    else this.#popRun(run);
  }

  /** Removes the unwanted and duplicate items of the oldest run, and so in turn of all runs. */
  sweep(isWanted: (rank: number, id: number) => boolean): void {
    const runs = this.#runs;
    if (runs.length === 0) return;
    const oldest = runs.reduce((one, other) => other.sweeps < one.sweeps ? other : one);
    const ranks = new Float64Array(lengthOf(oldest) - oldest.start);
    const ids = new Float64Array(ranks.length);
    let count = 0;
    for (let at = oldest.start; at < lengthOf(oldest); at++) {
      const rank = numberAt(oldest.ranks, at);
      const id = numberAt(oldest.ids, at);
      const isDuplicate = count > 0 && ids[count - 1] === id && ranks[count - 1] === rank;
      if (isDuplicate || !isWanted(rank, id)) continue;
      ranks[count] = rank;
      ids[count++] = id;
    }
    this.#sweeps++;
    this.#runs = NO_RUNS;
    for (const run of runs) if (run !== oldest) this.#runUp(run);
    this.#size -= ranks.length;
    if (count > RUN_LENGTH / 2) {
      this.#size += count;
      this.#addRun(ranks.subarray(0, count), ids.subarray(0, count));
    } else for (let at = 0; at < count; at++) this.push(ranks[at]!, ids[at]!);
  }

  clear(): void {
    this.#releaseOpen();
    this.#open = 0;
    this.#runs = NO_RUNS;
    this.#size = 0;
  }

  capture(): RankHeap {
    const copy = new RankHeap();
    if (this.#open > 0) {
      copy.#ranks = this.#ranks.slice(0, this.#open);
      copy.#ids = this.#ids.slice(0, this.#open);
      copy.#open = this.#open;
    }
    if (this.#runs.length > 0) copy.#runs = this.#runs.map((run) => ({ ...run }));
    copy.#size = this.#size;
    return copy;
  }

  /** Iterates in no particular order. The heap must not change meanwhile. */
  *[Symbol.iterator](): Generator<RankedItem> {
    for (let at = 0; at < this.#open; at++) {
      yield { rank: this.#ranks[at]!, id: this.#ids[at]! };
    }
    for (const run of this.#runs) {
      for (let at = run.start; at < lengthOf(run); at++) yield itemAt(run, at);
    }
  }

  /** Checks both heaps, the order in the runs, and the count. */
  checkInvariants(): void {
    let size = this.#open;
    for (let at = 1; at < this.#open; at++) {
      const parent = (at - 1) >>> 1;
      invariant(
        !isBefore(
          this.#ranks[at]!,
          this.#ids[at]!,
          this.#ranks[parent]!,
          this.#ids[parent]!,
        ),
        "A parent in the heap comes before its children",
      );
    }
    for (const [place, run] of this.#runs.entries()) {
      invariant(run.start < lengthOf(run), "A run is not empty");
      invariant(
        place === 0 || !startsBefore(run, this.#runs[(place - 1) >>> 1]!),
        "A run begins no earlier than its parent",
      );
      let before = itemAt(run, run.start);
      for (let at = run.start + 1; at < lengthOf(run); at++) {
        const item = itemAt(run, at);
        invariant(
          !isBefore(item.rank, item.id, before.rank, before.id),
          "A run is sorted",
        );
        before = item;
      }
      size += lengthOf(run) - run.start;
    }
    invariant(size === this.#size, "The heap's size matches its items");
  }

  /** The run that has the first item; `undefined` if the small heap has it. */
  get #firstRun(): Run | undefined {
    const run = this.#runs[0];
    if (run === undefined || this.#open === 0) return run;
    return isBefore(this.#ranks[0]!, this.#ids[0]!, run.rank, run.id) ? undefined : run;
  }

  #popOpen(): void {
    const last = --this.#open;
    if (last > 0) {
      this.#down(this.#ranks[last]!, this.#ids[last]!);
    } else if (this.#ids.length > OPEN_KEPT) {
      this.#releaseOpen();
    }
  }

  #popRun(run: Run): void {
    run.start++;
    const left = lengthOf(run) - run.start;
    if (left > RUN_REST) {
      run.rank = numberAt(run.ranks, run.start);
      run.id = numberAt(run.ids, run.start);
      return this.#runDown(run);
    }
    const last = this.#runs.pop()!;
    if (last !== run) this.#runDown(last);
    for (let at = run.start; at < lengthOf(run); at++) {
      const { rank, id } = itemAt(run, at);
      this.#size--;
      this.push(rank, id);
    }
  }

  #growOrSpill(): void {
    if (this.#open < RUN_LENGTH) {
      this.#resize(Math.min(RUN_LENGTH, Math.max(OPEN_MIN, this.#open * 2)));
      return;
    }
    const [ranks, ids] = this.#isSorted ? [this.#ranks, this.#ids] : this.#takeAll();
    this.#addRun(ranks, ids);
    this.#open = 0;
  }

  #addRun(ranks: Float64Array, ids: Float64Array): void {
    const [rank, id, sweeps] = [ranks[0]!, ids[0]!, this.#sweeps];
    this.#runUp({ ranks: narrowed(ranks), ids: narrowed(ids), start: 0, rank, id, sweeps });
  }

  /** Whether the small heap is already sorted, which is usual when all delays are equal. */
  get #isSorted(): boolean {
    for (let at = 1; at < this.#open; at++) {
      const before = at - 1;
      if (isBefore(this.#ranks[at]!, this.#ids[at]!, this.#ranks[before]!, this.#ids[before]!)) {
        return false;
      }
    }
    return true;
  }

  /** Removes and returns all items of the small heap, in order. */
  #takeAll(): [ranks: Float64Array, ids: Float64Array] {
    const ranks = new Float64Array(this.#open);
    const ids = new Float64Array(this.#open);
    for (let at = 0; at < ranks.length; at++) {
      ranks[at] = this.#ranks[0]!;
      ids[at] = this.#ids[0]!;
      const last = --this.#open;
      if (last > 0) this.#down(this.#ranks[last]!, this.#ids[last]!);
    }
    return [ranks, ids];
  }

  #resize(capacity: number): void {
    const [ranks, ids] = [this.#ranks, this.#ids];
    this.#ranks = new Float64Array(capacity);
    this.#ids = new Float64Array(capacity);
    this.#ranks.set(ranks);
    this.#ids.set(ids);
  }

  #releaseOpen(): void {
    this.#ranks = NO_NUMBERS;
    this.#ids = NO_NUMBERS;
  }

  #put(at: number, rank: number, id: number): void {
    this.#ranks[at] = rank;
    this.#ids[at] = id;
  }

  #move(from: number, to: number): void {
    this.#put(to, this.#ranks[from]!, this.#ids[from]!);
  }

  #up(at: number, rank: number, id: number): void {
    while (at > 0) {
      const parent = (at - 1) >>> 1;
      if (!isBefore(rank, id, this.#ranks[parent]!, this.#ids[parent]!)) break;
      this.#move(parent, at);
      at = parent;
    }
    this.#put(at, rank, id);
  }

  #down(rank: number, id: number): void {
    let at = 0;
    for (;;) {
      let child = at * 2 + 1;
      if (child >= this.#open) break;
      const [ranks, ids] = [this.#ranks, this.#ids];
      if (
        child + 1 < this.#open &&
        isBefore(ranks[child + 1]!, ids[child + 1]!, ranks[child]!, ids[child]!)
      ) child++;
      if (isBefore(rank, id, ranks[child]!, ids[child]!)) break;
      this.#move(child, at);
      at = child;
    }
    this.#put(at, rank, id);
  }

  #runUp(run: Run): void {
    if (this.#runs === NO_RUNS) this.#runs = [];
    const runs = this.#runs;
    let at = runs.length;
    runs.push(run);
    while (at > 0) {
      const parent = (at - 1) >>> 1;
      if (!startsBefore(run, runs[parent]!)) break;
      runs[at] = runs[parent]!;
      at = parent;
    }
    runs[at] = run;
  }

  /** Replaces the first run, and sifts it down. */
  #runDown(run: Run): void {
    const runs = this.#runs;
    let at = 0;
    for (;;) {
      let child = at * 2 + 1;
      if (child >= runs.length) break;
      if (child + 1 < runs.length && startsBefore(runs[child + 1]!, runs[child]!)) child++;
      if (startsBefore(run, runs[child]!)) break;
      runs[at] = runs[child]!;
      at = child;
    }
    runs[at] = run;
  }
}

function isBefore(rank: number, id: number, otherRank: number, otherId: number): boolean {
  return rank < otherRank || (rank === otherRank && id < otherId);
}

function startsBefore(run: Run, other: Run): boolean {
  return isBefore(run.rank, run.id, other.rank, other.id);
}

function lengthOf({ ids }: Run): number {
  return ids.rests.length;
}

function itemAt({ ranks, ids }: Run, at: number): RankedItem {
  return { rank: numberAt(ranks, at), id: numberAt(ids, at) };
}

function numberAt({ lowest, rests }: Narrowed, at: number): number {
  return lowest + rests[at]!;
}

function narrowed(numbers: Float64Array): Narrowed {
  let lowest = Infinity;
  let highest = -Infinity;
  for (let at = 0; at < numbers.length; at++) {
    const number = numbers[at]!;
    if (number < lowest) lowest = number;
    if (number > highest) highest = number;
  }
  const rests = new (highest - lowest > 0xffff ? Uint32Array : Uint16Array)(numbers.length);
  for (let at = 0; at < rests.length; at++) {
    const rest = numbers[at]! - lowest;
    rests[at] = rest;
    if (rests[at] !== rest) return { lowest: 0, rests: numbers.slice() };
  }
  return { lowest, rests };
}
