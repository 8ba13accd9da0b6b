import { assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { InvariantError } from "./invariant.ts";
import { NO_SLOT, SlotIndex } from "./slot_index.ts";

Deno.test("SlotIndex matches a Map", async () => {
  // Few distinct offsets, far apart and close together, so that collisions are frequent.
  const offset = fc.oneof(fc.nat(60), fc.nat(60).map((at) => at * 2 ** 32 + at * 64));
  const action = fc.record({ offset, slot: fc.nat(1_000) });
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 300, size: "max" }), (actions) => {
      const index = new SlotIndex();
      const map = new Map<number, number>();
      for (const { offset, slot } of actions) {
        if (map.has(offset)) {
          index.remove(offset);
          map.delete(offset);
        } else {
          index.add(offset, slot);
          map.set(offset, slot);
        }
        assertEquals(index.size, map.size);
      }
      for (const { offset } of actions) {
        assertEquals(index.find(offset), map.get(offset) ?? NO_SLOT);
      }
    }),
    { numRuns: 300 },
  );
});

Deno.test("SlotIndex.find() returns NO_SLOT for invalid offsets", () => {
  const index = new SlotIndex();
  assertEquals(index.find(0), NO_SLOT);
  index.add(0, 7);
  for (const value of [0.5, NaN, Infinity, 2 ** 53]) assertEquals(index.find(value), NO_SLOT);
  assertEquals(index.find(0), 7);
});

Deno.test("SlotIndex fails an invariant on a duplicate add, and on removing a missing id", () => {
  const index = new SlotIndex();
  index.add(1, 1);
  assertThrows(() => index.add(1, 2), InvariantError);
  assertThrows(() => index.remove(2), InvariantError);
});
