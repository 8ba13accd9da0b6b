import { assertEquals } from "@std/assert";
import { assert, iterator, nat, noBias, property } from "fast-check";
import { LeasedOffsets } from "./leased_offsets.ts";

Deno.test("LeasedOffsets ignores duplicates, and keeps the newest delivery of a message", () => {
  const held = new LeasedOffsets();
  const received = [[7, 1], [8, 1], [7, 1], [7, 2]] as const;
  assertEquals(received.map(([offset, count]) => held.receive(offset, count)), [
    true,
    true,
    false,
    true,
  ]);
  assertEquals([...held], [[8, 1], [7, 2]]);
  held.remove(7, 1);
  assertEquals([...held], [[8, 1], [7, 2]], "an older delivery is over already");
  held.remove(7, 2);
  assertEquals([...held], [[8, 1]]);
});

Deno.test("LeasedOffsets.dropOldest() drops the earliest deliveries", () => {
  const held = new LeasedOffsets();
  for (const [offset, count] of [[3, 1], [1, 1], [2, 4]] as const) held.receive(offset, count);
  held.dropOldest(3);
  assertEquals(held.size, 3);
  held.dropOldest(1);
  assertEquals([...held], [[2, 4]]);
});

Deno.test("LeasedOffsets behaves like a Map, in and out of order", async () => {
  await assert(property(noBias(iterator(nat({ max: 999 }), { minLength: Infinity })), (numbers) => {
    const below = (end: number) => Math.floor(numbers.next().value! * end / 1_000);
    const held = new LeasedOffsets();
    const model = new Map<number, number>();
    const inOrderPercent = below(101);
    let highest = 2 ** 32 - 300;
    for (let step = 0; step < 1_500; step++) {
      const any = highest - below(200);
      const isInOrder = below(100) < inOrderPercent;
      const action = below(100);
      if (action < 45) {
        const [offset, count] = isInOrder ? [highest += 1 + below(3), 1] : [any, 1 + below(2)];
        const isNew = model.get(offset) !== count;
        assertEquals(held.receive(offset, count), isNew);
        if (isNew) model.delete(offset);
        model.set(offset, count);
      } else if (action < 85) {
        const [offset, count] = (isInOrder && model.entries().next().value) || [any, 1];
        held.remove(offset, count);
        if (model.get(offset) === count) model.delete(offset);
      } else if (action < 99) {
        assertEquals(held.get(any), model.get(any));
      } else {
        const countMax = below(100);
        held.dropOldest(countMax);
        for (const offset of model.keys()) if (model.size > countMax) model.delete(offset);
        assertEquals([...held], [...model]);
      }
      assertEquals(held.size, model.size);
    }
    assertEquals([...held], [...model]);
    held.clear();
    assertEquals([held.size, ...held], [0]);
  }));
});
