/**
 * The storage of a partition's leases (`lease_table.ts`). The fields of a slot are adjacent in two
 * typed arrays, so that a lease occupies few cache lines.
 *
 * @module
 */

import type { Consumer, SlotList } from "./consumer.ts";
import { resized } from "../keys/slot_pool.ts";
import { NO_NUMBERS, NO_WORDS } from "../structures/empty_collections.ts";
import { NO_SLOT } from "../structures/slot_index.ts";

/** V8 allocates typed arrays of up to 64 bytes on its heap, which is much cheaper. */
const CAPACITY_MIN = 4;

/** The numbers of a slot: its offset, then its deadline. */
const NUMBERS = 2;
/** The links of a slot: the previous and the next slot, in each of two lists. */
const LINKS = 4;

/** The two lists that a lease is in, as positions among its links. */
export const Chain = { lane: 0, holder: 2 } as const;
export type Chain = (typeof Chain)[keyof typeof Chain];

export class LeaseSlots {
  #numbers = NO_NUMBERS;
  #links = NO_WORDS;
  /** When each lease began; 0 until it is extended. Only for display, so snapshots omit it. */
  #starts = NO_NUMBERS;
  /** `undefined` in a free slot. */
  #holders: (Consumer | undefined)[] = [];
  /** The first free slot. Free slots are linked like a lane. */
  #free = NO_SLOT;

  get capacity(): number {
    return this.#holders.length;
  }

  /** Counts the free slots. */
  get freeCount(): number {
    return [...this.slotsIn({ first: this.#free }, Chain.lane)].length;
  }

  offsetAt(slot: number): number {
    return this.#numbers[slot * NUMBERS]!;
  }

  holderAt(slot: number): Consumer | undefined {
    return this.#holders[slot];
  }

  deadlineAt(slot: number): number {
    return this.#numbers[slot * NUMBERS + 1]!;
  }

  setDeadline(slot: number, deadlineMs: number): void {
    this.#numbers[slot * NUMBERS + 1] = deadlineMs;
  }

  startAt(slot: number): number {
    return this.#starts[slot] ?? 0;
  }

  setStart(slot: number, startMs: number): void {
    if (slot >= this.#starts.length) {
      this.#starts = resized(this.#starts, new Float64Array(this.capacity));
    }
    this.#starts[slot] = startMs;
  }

  /** The duration of a sessionless lease. It has no lane, so it uses the space of a lane link. */
  durationAt(slot: number): number {
    return this.previous(slot, Chain.lane);
  }

  setDuration(slot: number, leaseMs: number): void {
    this.#links[slot * LINKS + Chain.lane] = leaseMs;
  }

  previous(slot: number, chain: Chain): number {
    return this.#links[slot * LINKS + chain]!;
  }

  next(slot: number, chain: Chain): number {
    return this.#links[slot * LINKS + chain + 1]!;
  }

  /** Allocates a slot, which is in no list yet. */
  allocate(offset: number, holder: Consumer): number {
    if (this.#free === NO_SLOT) this.#grow();
    const slot = this.#free;
    this.#free = this.next(slot, Chain.lane);
    this.#numbers[slot * NUMBERS] = offset;
    this.#holders[slot] = holder;
    return slot;
  }

  /** Frees a slot that is in no list. */
  free(slot: number): void {
    this.#holders[slot] = undefined;
    if (slot < this.#starts.length) this.#starts[slot] = 0;
    this.#links[slot * LINKS + Chain.lane + 1] = this.#free;
    this.#free = slot;
  }

  /** Frees all slots, so that slot 0 is allocated next. They must be in no list. */
  reset(): void {
    this.#free = NO_SLOT;
    for (let slot = this.capacity - 1; slot >= 0; slot--) this.free(slot);
  }

  /** Appends a slot to a list. */
  link(list: SlotList, chain: Chain, slot: number): void {
    const links = this.#links;
    const { last } = list;
    links[slot * LINKS + chain] = last;
    links[slot * LINKS + chain + 1] = NO_SLOT;
    if (last === NO_SLOT) list.first = slot;
    else links[last * LINKS + chain + 1] = slot;
    list.last = slot;
  }

  /** Removes a slot from a list. */
  unlink(list: SlotList, chain: Chain, slot: number): void {
    const links = this.#links;
    const before = links[slot * LINKS + chain]!;
    const after = links[slot * LINKS + chain + 1]!;
    if (before === NO_SLOT) list.first = after;
    else links[before * LINKS + chain + 1] = after;
    if (after === NO_SLOT) list.last = before;
    else links[after * LINKS + chain] = before;
  }

  *slotsIn({ first }: Pick<SlotList, "first">, chain: Chain): Generator<number> {
    for (let slot = first; slot !== NO_SLOT; slot = this.next(slot, chain)) yield slot;
  }

  #grow(): void {
    const from = this.capacity;
    const capacity = Math.max(CAPACITY_MIN, from * 2);
    this.#numbers = resized(this.#numbers, new Float64Array(capacity * NUMBERS));
    this.#links = resized(this.#links, new Uint32Array(capacity * LINKS));
    // Unlike `push`, `concat` allocates no spare capacity.
    this.#holders = this.#holders.concat(new Array(capacity - from).fill(undefined));
    for (let slot = capacity - 1; slot >= from; slot--) this.free(slot);
  }
}
