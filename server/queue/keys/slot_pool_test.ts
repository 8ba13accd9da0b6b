import { assert, assertEquals } from "@std/assert";
import { resized, SlotPool } from "./slot_pool.ts";

/** A set of positive numbers, each in a slot. */
class Numbers extends SlotPool {
  values = new Uint32Array();
  moves = 0;
  readonly slots = new Map<number, number>();
  #links = new Uint32Array();

  add(start: number, end: number): void {
    for (let value = start; value < end; value++) {
      const slot = this.allocate();
      assertEquals(this.values[slot], 0);
      this.values[slot] = value;
      this.slots.set(value, slot);
    }
  }

  delete(start: number, end: number): void {
    for (let value = start; value < end; value++) {
      const slot = this.slots.get(value)!;
      this.slots.delete(value);
      this.values[slot] = 0;
      this.release(slot);
    }
  }

  override checkInvariants(): void {
    super.checkInvariants();
    assert(this.slots.entries().every(([value, slot]) => this.values[slot] === value));
  }

  protected override get freeLinks(): Uint32Array {
    return this.#links;
  }

  protected override isFree(slot: number): boolean {
    return this.values[slot] === 0;
  }

  protected override move(from: number, to: number): void {
    this.slots.set(this.values[to] = this.values[from]!, to);
    this.values[from] = 0;
    this.moves++;
  }

  protected override resize(capacity: number): void {
    this.values = resized(this.values, new Uint32Array(capacity));
    this.#links = resized(this.#links, new Uint32Array(capacity));
  }
}

/** 20,000 numbers in the highest slots, after the first step of shrinking. */
function shrinking(): Numbers {
  const numbers = new Numbers();
  numbers.add(1, 70_001);
  numbers.delete(1, 50_001);
  numbers.shrink();
  assertEquals(numbers.moves, 8_192);
  numbers.checkInvariants();
  return numbers;
}

Deno.test("SlotPool.shrink() moves a limited number of items per call", () => {
  const numbers = shrinking();
  numbers.delete(69_001, 70_001);
  numbers.shrink();
  numbers.shrink();
  numbers.checkInvariants();
  assertEquals([numbers.moves, numbers.values.length], [19_000, 25_000]);
});

Deno.test("SlotPool stops shrinking when the items no longer fit", () => {
  for (const added of [10_000, 100_000]) {
    const numbers = shrinking();
    numbers.add(100_001, 100_001 + added);
    for (let step = 0; step < 3; step++) numbers.shrink();
    numbers.checkInvariants();
    assertEquals(numbers.size, 20_000 + added);
    assert(numbers.values.length > 70_000);
  }
});
