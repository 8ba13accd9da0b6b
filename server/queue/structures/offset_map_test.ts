import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { OffsetMap } from "./offset_map.ts";

Deno.test("an OffsetMap has the entries of a Map, in the same order", async () => {
  const change = fc.tuple(fc.nat(12).map((n) => 1_000 * n), fc.option(fc.nat(), { freq: 2 }));
  await fc.assert(fc.property(fc.array(change, { minLength: 50, maxLength: 200 }), (changes) => {
    const [map, expected] = [new OffsetMap(), new Map<number, number>()];
    for (const [offset, value] of changes) {
      for (const one of [map, expected]) {
        value === null ? one.delete(offset) : one.set(offset, value);
      }
      assertEquals([map.size, map.get(offset)], [expected.size, expected.get(offset)]);
    }
    assertEquals([...map.pairs()], [...expected].flat());
    for (const offset of map.keys()) map.delete(offset);
    assertEquals([map.size, map.memoryBytes], [0, 0]);
  }));
});
