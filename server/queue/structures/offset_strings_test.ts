import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { OffsetStrings } from "./offset_strings.ts";

Deno.test("OffsetStrings matches a Map, and a capture ignores later changes", async () => {
  const step = fc.tuple(fc.nat(300), fc.string({ minLength: 1 }), fc.constantFrom(0, 2 ** 40));
  await fc.assert(fc.property(fc.array(step, { size: "large" }), (steps) => {
    const [table, map] = [new OffsetStrings(), new Map<number, string>()];
    const captures = steps.flatMap(([low, value, high], at) => {
      const offset = high + low;
      assertEquals(table.get(offset), map.get(offset));
      if (map.delete(offset)) table.delete(offset);
      else {
        table.add(offset, value);
        map.set(offset, value);
      }
      assertEquals(table.size, map.size);
      if (at % 20 !== 0) return [];
      return [{ parts: table.capture(), expected: [...map].sort(([a], [b]) => a - b) }];
    });
    for (const offset of [...map.keys(), 1_000]) table.delete(offset);
    assertEquals([table.size, table.memoryBytes], [0, 0]);
    for (const { parts, expected } of captures) {
      const entries = parts.flatMap(({ offset, value }) =>
        value.map((one, at) => [offset[at], one])
      );
      assertEquals([...entries], expected);
    }
  }));
});
