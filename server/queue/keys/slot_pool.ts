/**
 * Allocates the slots of a table of typed arrays, and grows and shrinks the table.
 *
 * Shrinking moves the items of the highest slots down, a limited number per call, because moving
 * them all would block the shard. Meanwhile, those slots are not allocated.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { NO_SLOT } from "../structures/slot_index.ts";

const CAPACITY_MIN = 16;
/** An empty table keeps up to this capacity. */
export const CAPACITY_KEPT = 4_096;

/** Above that capacity, arrays grow by this factor, so that little of them is unused. */
const GROWTH = 1.25;

const MOVED_AT_ONCE = 8_192;

export abstract class SlotPool {
  #capacity = 0;
  /** Only slots below this are in the free list. Less than the capacity while shrinking. */
  #limit = 0;
  /** While shrinking: the slots from the limit up to this one are free. */
  #movedTo = 0;
  #free = NO_SLOT;
  #size = 0;

  /** The number of used slots. */
  get size(): number {
    return this.#size;
  }

  /** The capacity to charge, which includes the next growth. */
  protected get chargedCapacity(): number {
    return Math.max(this.#capacity, grownCapacity(this.#size));
  }

  /** A column that is unused in free slots. It links them. */
  protected abstract get freeLinks(): Uint32Array;
  protected abstract isFree(slot: number): boolean;
  /** Moves an item to a free slot, and marks its old slot as free. */
  protected abstract move(from: number, to: number): void;
  /** Resizes the arrays. New slots are free. */
  protected abstract resize(capacity: number): void;

  protected allocate(): number {
    if (this.#free === NO_SLOT) this.#grow();
    this.#size++;
    return this.#takeFree();
  }

  /** Takes back a slot that is marked as free. */
  protected release(slot: number): void {
    this.#size--;
    if (slot < this.#limit) this.#addFree(slot);
  }

  /**
   * Frees unused capacity, over several calls if many items must move. This changes their slots.
   */
  shrink(): void {
    if (this.#limit === this.#capacity && !this.#beginShrinking()) return;
    for (let left = MOVED_AT_ONCE; this.#movedTo < this.#capacity; this.#movedTo++) {
      if (this.isFree(this.#movedTo)) continue;
      if (this.#free === NO_SLOT) return this.#raiseLimit();
      if (left-- === 0) return;
      this.move(this.#movedTo, this.#takeFree());
    }
    this.resize(this.#capacity = this.#limit);
  }

  clear(): void {
    this.resize(this.#capacity = this.#limit = this.#size = 0);
    this.#free = NO_SLOT;
  }

  checkInvariants(): void {
    let free = 0;
    for (let slot = this.#free; slot !== NO_SLOT; slot = this.freeLinks[slot]!) free++;
    for (let slot = this.#limit; slot < this.#capacity; slot++) if (this.isFree(slot)) free++;
    invariant(free + this.#size === this.#capacity, "Every slot is used or free");
  }

  /** Returns `false` unless the table is large and mostly unused. */
  #beginShrinking(): boolean {
    if (this.#capacity <= CAPACITY_KEPT || this.#size * 3 > this.#capacity) return false;
    this.#limit = this.#movedTo = Math.max(CAPACITY_KEPT, grownCapacity(this.#size));
    this.#free = NO_SLOT;
    this.#addAllFree(0, this.#limit);
    return true;
  }

  #grow(): void {
    this.#raiseLimit();
    if (this.#free !== NO_SLOT) return;
    this.resize(this.#capacity = grownCapacity(this.#capacity));
    this.#raiseLimit();
  }

  /** Makes the whole capacity available, which cancels any shrinking. */
  #raiseLimit(): void {
    this.#addAllFree(this.#limit, this.#capacity);
    this.#limit = this.#capacity;
  }

  #addAllFree(start: number, end: number): void {
    for (let slot = end - 1; slot >= start; slot--) if (this.isFree(slot)) this.#addFree(slot);
  }

  #addFree(slot: number): void {
    this.freeLinks[slot] = this.#free;
    this.#free = slot;
  }

  #takeFree(): number {
    const slot = this.#free;
    this.#free = this.freeLinks[slot]!;
    return slot;
  }
}

/** The next capacity of a full array. */
function grownCapacity(capacity: number): number {
  return Math.max(CAPACITY_MIN, Math.ceil(capacity * (capacity < CAPACITY_KEPT ? 2 : GROWTH)));
}

/** Copies as much of an array as fits into another. */
export function resized<T extends Float64Array | Uint32Array | Uint8Array>(from: T, to: T): T {
  to.set(from.subarray(0, to.length));
  return to;
}
