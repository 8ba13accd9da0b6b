import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { IncreasingNumbers } from "./increasing_numbers.ts";

function filled(numbers: readonly number[]): IncreasingNumbers {
  const rising = IncreasingNumbers.startingWith(numbers[0]!, numbers.length + 3);
  for (const [place, number] of numbers.entries()) rising.set(place, number);
  return rising;
}

Deno.test("IncreasingNumbers are equal packed and unpacked, for any steps", async () => {
  const step = fc.oneof(
    fc.constant(1),
    fc.integer({ min: 1, max: 300 }),
    fc.integer({ min: 1, max: 100_000 }),
  );
  const numbers = fc.tuple(fc.nat(2 ** 40), fc.array(step, { maxLength: 60 }));
  await fc.assert(fc.property(numbers, fc.boolean(), ([first, steps], isEven) => {
    const all = [first];
    for (const step of steps) all.push(all.at(-1)! + (isEven ? steps[0]! : step));
    const rising = filled(all);
    const packed = rising.packed(all.length);
    assertEquals(packed.first, first);
    assertEquals(all.map((_, place) => rising.at(place)), all);
    assertEquals(all.map((_, place) => packed.at(place)), all);
  }));
});

Deno.test("IncreasingNumbers span up to 32 bits", () => {
  const rising = IncreasingNumbers.startingWith(7, 2);
  assertEquals(rising.reaches(7 + 2 ** 32 - 1), true);
  assertEquals(rising.reaches(7 + 2 ** 32), false);
  rising.set(1, 7 + 2 ** 32 - 1);
  assertEquals(rising.at(1), 7 + 2 ** 32 - 1);
});
