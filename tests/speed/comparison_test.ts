import { assertEquals } from "@std/assert";
import { formatComparison, interleave } from "./comparison.ts";

Deno.test("contenders take turns, and the order reverses in each round", async () => {
  let turn = 0;
  const contender = (name: string) => ({ name, measure: () => Promise.resolve({ turn: ++turn }) });
  assertEquals(await interleave([contender("new"), contender("old")], 3), [
    [{ turn: 1 }, { turn: 4 }, { turn: 5 }],
    [{ turn: 2 }, { turn: 3 }, { turn: 6 }],
  ]);
});

Deno.test("ratios are taken within each round, and a missing figure has none", () => {
  const lines = formatComparison(
    "publish",
    ["new", "old"],
    [
      [{ rate: 2_000, delay: 1 }, { rate: 9_000, delay: 2 }, { rate: 4_000, delay: 3 }],
      [{ rate: 1_000 }, { rate: 3_000 }, { rate: 4_000 }],
    ],
  );
  assertEquals(lines.map((line) => line.trim().split(/ {2,}/)), [
    ["publish", "new", "old", "ratio"],
    ["rate", "4,000", "3,000", "2.00 (1.00 to 3.00)"],
    ["delay", "2", "-", "-"],
  ]);
});
