import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { DeadlineHeap } from "./deadline_heap.ts";

Deno.test("DeadlineHeap orders by deadline, then by id", async () => {
  const action = fc.record({
    id: fc.nat(30),
    deadlineMs: fc.option(fc.nat(20), { nil: undefined, freq: 3 }),
  });
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 200, size: "max" }), (actions) => {
      const heap = new DeadlineHeap();
      const plain = new Map<number, number>();
      for (const { id, deadlineMs } of actions) {
        if (deadlineMs === undefined) {
          heap.delete(id);
          plain.delete(id);
        } else {
          heap.set(id, deadlineMs);
          plain.set(id, deadlineMs);
        }
        heap.checkInvariants();
        const [first] = [...plain].sort(([a, aMs], [b, bMs]) => aMs - bMs || a - b);
        assertEquals(
          [heap.size, heap.firstId, heap.firstDeadlineMs],
          [
            plain.size,
            ...first ?? [
              undefined,
              undefined,
            ],
          ],
        );
        assertEquals(heap.has(id), plain.has(id));
      }
    }),
    { numRuns: 300 },
  );
});

Deno.test("DeadlineHeap keeps few stale entries, however often deadlines change", () => {
  const heap = new DeadlineHeap();
  heap.set(1, 5);
  for (let deadlineMs = 10; deadlineMs < 10_000; deadlineMs++) heap.set(2, deadlineMs);
  heap.checkInvariants();
  assertEquals([heap.size, heap.firstId, heap.firstDeadlineMs], [2, 1, 5]);
  heap.delete(1);
  assertEquals([heap.size, heap.firstId, heap.firstDeadlineMs], [1, 2, 9_999]);
  heap.delete(2);
  heap.checkInvariants();
  assertEquals([heap.size, heap.firstId], [0, undefined]);
});
