import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { Histogram } from "./histogram.ts";

Deno.test("Histogram.percentileMs() overestimates by at most 1/64 plus a microsecond", async () => {
  await fc.assert(fc.property(
    fc.array(fc.double({ min: 0, max: 1e7, noNaN: true }), { minLength: 1 }),
    fc.constantFrom(0.01, 0.5, 0.9, 0.99, 0.999, 1),
    (values, share) => {
      const histogram = new Histogram();
      for (const value of values) histogram.record(value);
      const sorted = values.toSorted((a, b) => a - b);
      const exact = sorted[Math.max(1, Math.ceil(share * values.length)) - 1]!;
      const told = histogram.percentileMs(share);
      assert(told >= exact, `${told} is below ${exact}`);
      assert(told <= exact * (1 + 1 / 64) + 0.001, `${told} is far above ${exact}`);
    },
  ));
});

Deno.test("Histogram starts empty", () => {
  const empty = new Histogram();
  assertEquals([empty.count, empty.maxMs, empty.percentileMs(0.5)], [0, 0, 0]);
});

Deno.test("Histogram.percentileMs() resolves exactly one slow value in a thousand", () => {
  const histogram = new Histogram();
  for (let i = 0; i < 9_990; i++) histogram.record(1);
  for (let i = 0; i < 10; i++) histogram.record(500);
  assert(histogram.percentileMs(0.999) < 1.02);
  histogram.record(500);
  assert(histogram.percentileMs(0.999) >= 500);
  assert(histogram.percentileMs(0.99) < 1.02);
});
