import { assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { InvariantError } from "./invariant.ts";
import { RankHeap } from "./rank_heap.ts";

function popAll(heap: RankHeap): number[][] {
  const all: number[][] = [];
  for (; heap.size > 0; heap.pop()) all.push([heap.firstRank, heap.firstId]);
  return all;
}

/** A deterministic permutation of 0 to `count - 1`. */
function shuffled(count: number): number[] {
  return Array.from({ length: count }, (_, at) => (at * 7_919) % count);
}

Deno.test("RankHeap orders by rank and offset, like a sort", async () => {
  const item = fc.oneof(
    { weight: 3, arbitrary: fc.nat(9) },
    { weight: 1, arbitrary: fc.constant("pop" as const) },
  );
  await fc.assert(
    fc.property(fc.array(item, { maxLength: 120, size: "max" }), (steps) => {
      const heap = new RankHeap();
      let plain: number[][] = [];
      steps.forEach((step, offset) => {
        if (step !== "pop") {
          heap.push(step, offset);
          plain.push([step, offset]);
          plain.sort((a, b) => a[0]! - b[0]! || a[1]! - b[1]!);
        } else if (plain.length > 0) {
          assertEquals([heap.firstRank, heap.firstId], plain[0]);
          heap.pop();
          plain = plain.slice(1);
        }
        heap.checkInvariants();
      });
      assertEquals(popAll(heap), plain);
    }),
    { numRuns: 200 },
  );
});

Deno.test("RankHeap preserves numbers exactly, whether close, distant or fractional", () => {
  for (const apart of [1, 1_000, 2 ** 40, 0.25]) {
    const heap = new RankHeap();
    const count = 10_000;
    for (const number of shuffled(count)) heap.push(-number * apart, 7 + number * apart);
    heap.checkInvariants();
    const expected = Array.from({ length: count }, (_, at) => (count - 1 - at) * apart);
    assertEquals(popAll(heap), expected.map((number) => [-number, 7 + number]));
  }
});

Deno.test("RankHeap keeps its order across many runs, without affecting captures", () => {
  const heap = new RankHeap();
  const count = 50_000;
  for (const rank of shuffled(count)) heap.push(rank, count - rank);
  heap.checkInvariants();
  const before = heap.capture();
  for (let rank = 0; rank < count / 2; rank++) {
    assertEquals(heap.firstRank, rank);
    heap.pop();
  }
  heap.checkInvariants();
  const between = heap.capture();
  // Items that sort first, and items that sort last.
  for (let extra = 0; extra < 5_000; extra++) heap.push(extra % 2 === 0 ? 0 : count, extra);
  heap.checkInvariants();
  const ranks = popAll(heap).map(([rank]) => rank);
  assertEquals(ranks.slice(0, 2_500), Array(2_500).fill(0));
  assertEquals(
    ranks.slice(2_500, -2_500),
    Array.from({ length: count / 2 }, (_, i) => count / 2 + i),
  );
  assertEquals(popAll(before).map(([rank]) => rank), Array.from({ length: count }, (_, i) => i));
  assertEquals(between.size, count / 2);
  assertEquals([...between].length, count / 2);
});

Deno.test("RankHeap can be cleared, and fails an invariant when popped while empty", () => {
  const heap = new RankHeap();
  for (const rank of shuffled(10_000)) heap.push(rank, rank);
  heap.clear();
  heap.checkInvariants();
  assertEquals([heap.size, [...heap]], [0, []]);
  assertThrows(() => heap.pop(), InvariantError);
});
