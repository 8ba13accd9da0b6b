import { assertEquals, assertThrows } from "@std/assert";
import { parseSize } from "./sizes.ts";
import { parseDuration } from "./times.ts";

Deno.test("a point that could separate thousands is rejected in durations and sizes", () => {
  for (const text of ["3.600s", "60.000ms", "1h1.500s"]) {
    assertThrows(() => parseDuration(text), SyntaxError, "the point is ambiguous");
  }
  for (const text of ["1.000MB", "1.024KiB"]) {
    assertThrows(() => parseSize(text), SyntaxError, "the point is ambiguous");
  }
  assertEquals(parseSize("1.5MB"), 1_500_000);
});

Deno.test("a duration that a program has printed is never ambiguous", () => {
  for (let ms = 1; ms < 12_000; ms++) assertEquals(parseDuration(`${ms / 1_000}s`), ms);
  assertEquals(parseDuration("PT3.600S"), 3_600);
});
