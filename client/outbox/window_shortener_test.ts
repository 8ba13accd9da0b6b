import { assertEquals } from "@std/assert";
import { clientLimits } from "../common/options.ts";
import { WindowShortener } from "./window_shortener.ts";

function rig(outcome: () => Promise<void> = () => Promise.resolve()) {
  const sent: number[] = [];
  const shortener = new WindowShortener((_, keys) => (sent.push(keys.length), outcome()));
  const round = (count: number, queue = "a") =>
    shortener.deleted(queue, [{ partition: { id: 1, shard: 0 }, tokens: Array(count).fill("t") }]);
  return { sent, shortener, round };
}

Deno.test("the rows that another round may have read keep their windows", () => {
  const { sent, shortener, round } = rig();
  round(9_999);
  round(500);
  round(500, "b");
  assertEquals(sent, []);
  round(2_300);
  assertEquals(sent.splice(0), [1_000, 1_000, 300]);
  shortener.contested("a");
  round(10_000);
  round(200);
  assertEquals(sent, []);
  round(50);
  assertEquals(sent, [250]);
});

Deno.test("a rejected request is not repeated in every round", async () => {
  const { sent, shortener, round } = rig(() => Promise.reject(new Error("unknown request")));
  round(10_000);
  round(1_000);
  await shortener.settled();
  round(1_000);
  assertEquals(sent, [1_000]);
});

Deno.test("a queue without further rows is forgotten, and then counts as contested", () => {
  const { sent, shortener, round } = rig();
  round(10_000);
  for (const turn of [1, 2]) shortener.tables.sweep(turn * clientLimits.queueRowIdleMs);
  assertEquals(shortener.tables.rowCount, 0);
  round(1_000);
  assertEquals(sent, []);
});
