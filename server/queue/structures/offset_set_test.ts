import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { withCpuTime } from "../../../tests/cpu_time.ts";
import { searchSize } from "../../../tests/search_size.ts";
import { InvariantError } from "./invariant.ts";
import { offsetRanges, OffsetSet } from "./offset_set.ts";

const FAR = 2 ** 52;

function setOf(offsets: readonly number[]): OffsetSet {
  const set = new OffsetSet();
  for (const offset of offsets) set.add(offset);
  return set;
}

function runsOf(set: OffsetSet, runsMax = 1_000) {
  return [...set.runs(runsMax)];
}

Deno.test("OffsetSet and its captures match a Set, and it is restored from its runs", async () => {
  const offset = fc.oneof(fc.nat(70), fc.integer({ min: 4_090, max: 4_100 }), fc.constant(FAR));
  await fc.assert(
    fc.property(
      fc.array(fc.oneof(offset, fc.constant("capture" as const)), { maxLength: 200, size: "max" }),
      fc.integer({ min: 1, max: 5 }),
      (steps, runsMax) => {
        const set = new OffsetSet();
        const plain = new Set<number>();
        const captures: { set: OffsetSet; offsets: number[] }[] = [];
        const sorted = () => [...plain].sort((a, b) => a - b);
        for (const step of steps) {
          if (step === "capture") {
            captures.push({ set: set.capture(), offsets: sorted() });
          } else if (plain.delete(step)) {
            set.delete(step);
          } else {
            plain.add(step);
            set.add(step);
          }
          set.checkInvariants();
          assertEquals([set.size, set.lowest], [plain.size, Math.min(...plain)]);
        }
        captures.push({ set, offsets: sorted() });
        for (const { set, offsets } of captures) {
          assertEquals([...set], offsets);
          assertEquals(offsets.every((offset) => set.has(offset)), true);
          for (const from of [0, 1, 31, 32, 69, 4_094, 4_096, FAR]) {
            const end = from + 4_096;
            const next = offsets.find((offset) => offset >= from && offset < end) ?? Infinity;
            let gap = from;
            while (offsets.includes(gap)) gap++;
            assertEquals([set.next(from, end), set.nextGap(from, end)], [next, gap]);
          }
          const restored = new OffsetSet();
          for (const runs of set.runs(runsMax)) restored.restore(runs);
          assertEquals([...restored], offsets);
          assertEquals(runsOf(restored), runsOf(set));
        }
      },
    ),
    { numRuns: searchSize(300) },
  );
});

Deno.test("OffsetSet removes consecutive offsets up to the first gap, without affecting captures", () => {
  const offsets = Array.from({ length: 20_000 }, (_, at) => 5 + at).filter((at) => at !== 17_000);
  const set = setOf(offsets);
  const capture = set.capture();
  assertEquals([set.deleteRun(4), set.deleteRun(5), set.deleteRun(17_000)], [4, 17_000, 17_000]);
  set.checkInvariants();
  assertEquals([set.size, set.first(1)], [3_004, [17_001]]);
  assertEquals([set.deleteRun(17_001), set.size], [20_005, 0]);
  const restored = new OffsetSet();
  for (const runs of capture.runs(1)) restored.restore(runs);
  restored.checkInvariants();
  assertEquals([...restored], offsets);
});

Deno.test("OffsetSet.next() and nextGap() skip long stretches, and stay within the range", () => {
  const set = new OffsetSet();
  set.restore(setOf(Array.from({ length: 4_096 }, (_, at) => 4_096 + at)).runs(1).next().value!);
  set.add(1_000_000_000);
  assertEquals([set.next(0, 4_096), set.next(0, 5_000)], [Infinity, 4_096]);
  assertEquals([set.next(8_192, 1_000_000_000), set.next(8_192, FAR)], [Infinity, 1_000_000_000]);
  assertEquals([set.nextGap(5_000, 8_192), set.nextGap(5_000, 9_000)], [Infinity, 8_192]);
});

Deno.test("OffsetSet.runs() compactly encodes a million consecutive or alternating offsets", () => {
  const neighbours = setOf(Array.from({ length: 1_000_000 }, (_, at) => 5 + at));
  assertEquals(runsOf(neighbours).map(({ steps }) => steps.length), [5]);
  const others = setOf(Array.from({ length: 10_000 }, (_, at) => at * 2));
  assertEquals(runsOf(others).map(({ steps }) => steps.length < 10), Array(10).fill(true));
});

Deno.test("OffsetSet.runs() returns the ranges that were added, wherever they cross words and pages", async () => {
  const length = fc.oneof(
    fc.integer({ min: 1, max: 70 }),
    fc.constantFrom(32, 4_095, 4_096, 9_000),
  );
  await fc.assert(
    fc.property(fc.constantFrom(0, FAR), fc.array(fc.tuple(length, length)), (first, steps) => {
      const [set, restored] = [new OffsetSet(), new OffsetSet()];
      let end = first - 1;
      const ranges = steps.map(([gap, count]) => [end + gap, end += gap + count] as const);
      for (const range of ranges) set.addRange(...range);
      const parts = runsOf(set, 3);
      assertEquals(parts.flatMap((part) => [...offsetRanges(part)]), ranges);
      for (const part of parts) restored.restore(part);
      restored.checkInvariants();
      assertEquals([restored.size, runsOf(restored, 3)], [set.size, parts]);
    }),
    { numRuns: searchSize(200) },
  );
});

Deno.test("OffsetSet encodes and restores long runs without visiting each offset", () => {
  // No page is full, as when nearly all messages are delayed.
  const set = new OffsetSet();
  for (let start = 0; start < 20_000_000; start += 4_000) set.addRange(start, start + 3_999);
  const [, visitMs] = withCpuTime(() => {
    for (let offset = 0; offset < 20_000_000; offset++) set.has(offset);
  });
  const [parts, encodeMs] = withCpuTime(() => runsOf(set));
  const restored = new OffsetSet();
  const [, restoreMs] = withCpuTime(() => parts.forEach((part) => restored.restore(part)));
  assertEquals(restored.size, set.size);
  assert(Math.max(encodeMs, restoreMs) < visitMs / 2, `${[encodeMs, restoreMs, visitMs]} ms`);
});

Deno.test("OffsetSet fails an invariant when an offset is added or removed twice", () => {
  const set = setOf([3]);
  assertThrows(() => set.add(3), InvariantError);
  assertThrows(() => setOf([3]).restore(runsOf(setOf([2, 3, 4]))[0]!), InvariantError);
  set.delete(3);
  assertThrows(() => set.delete(3), InvariantError);
  set.add(3);
  set.clear();
  assertEquals([set.size, set.has(3)], [0, false]);
});
