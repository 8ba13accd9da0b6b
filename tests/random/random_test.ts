import { assertEquals, assertGreater } from "@std/assert";
import { searchSize } from "../search_size.ts";
import { runRandomSeed } from "./random_run.ts";

Deno.test("random settings and operations crash nothing, hang nothing and lose nothing", async () => {
  let checked = 0;
  for (let seed = 1; seed <= searchSize(80); seed++) {
    const { failure, counters } = await runRandomSeed(seed);
    if (failure !== undefined) {
      throw new Error(`Run: deno task gate run random --seed ${seed}`, { cause: failure });
    }
    checked += counters.get("messages: owed at the end, with copies");
  }
  assertGreater(checked, 0);
});

Deno.test("a seed of the random test always makes the same calls with the same results", async () => {
  const [first, second] = [await runRandomSeed(2), await runRandomSeed(2)];
  assertEquals(second.log, first.log);
});

Deno.test("no copy is owed for a message that a purge removed on its way to a queue with feeds", async () => {
  const { failure } = await runRandomSeed(335_223_793);
  assertEquals(failure, undefined);
});
