import { assertEquals } from "@std/assert";
import { RangeIndex } from "./range_index.ts";

Deno.test("RangeIndex finds the value and range of a message after any drops", () => {
  const index = new RangeIndex();
  assertEquals([index.at(0), index.newest, index.newestOffset], [undefined, undefined, -1]);
  assertEquals(index.firstOffset, Infinity);
  for (let range = 0; range < 5_000; range++) index.append(3 + range * 2, range % 7);
  for (const low of [0, 3, 44, 5_001, 9_998, 10_001]) {
    index.dropBelow(low, 10_003);
    index.checkInvariants();
    assertEquals(index.at(2), undefined);
    for (const offset of [Math.max(low, 3), 10_002]) {
      const range = Math.floor((offset - 3) / 2);
      assertEquals(index.at(offset), range % 7, `message ${offset} above ${low}`);
      const start = 3 + range * 2;
      assertEquals(index.rangeOf(offset, 10_003), { start, end: Math.min(start + 2, 10_003) });
    }
  }
  index.dropBelow(10_003, 10_003);
  assertEquals([index.size, index.firstOffset], [0, Infinity]);
});

Deno.test("RangeIndex survives a capture and restore", () => {
  const index = new RangeIndex();
  for (let range = 0; range < 3_000; range++) index.append(range * 10, range);
  index.dropBelow(105, 30_000);
  const capture = index.capture();
  const before = [...index];
  index.append(30_000, 1);
  index.dropBelow(20_000, 30_001);
  const restored = new RangeIndex();
  for (const part of capture.parts()) restored.restore(part);
  assertEquals([...restored], before);
  index.clear();
  assertEquals([index.size, [...index.capture().parts()]], [0, []]);
});

Deno.test("RangeIndex treats a lone row like any other", () => {
  const index = new RangeIndex();
  for (let start = 0; start < 100; start += 10) {
    index.append(start, start + 1);
    assertEquals([index.size, index.first, index.at(start + 4)], [1, start + 1, start + 1]);
    assertEquals(index.rangeOf(start + 4, start + 5), { start, end: start + 5 });
    index.dropBelow(start + 4, start + 5);
    assertEquals([...index], [[start, start + 1]]);
    if (start % 20 === 0) index.append(start + 5, 7);
    if (start % 30 === 0) assertEquals([...index.capture().parts()][0]!.firstOffset[0], start);
    index.checkInvariants();
    index.dropBelow(start + 10, start + 10);
    assertEquals([index.size, index.newest, index.newestOffset], [0, undefined, -1]);
  }
});
