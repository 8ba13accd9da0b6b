import { assert, assertEquals } from "@std/assert";
import { backoffMs } from "./backoff.ts";

const settings = {
  backoffFirstMs: 1_000,
  backoffMaxMs: 8_000,
  backoffFactor: 2,
  backoffJitterPercent: 20,
};

Deno.test("backoffMs() spreads delays over exactly the jitter range", () => {
  const waits = Array.from({ length: 1_000 }, (_, offset) => backoffMs(settings, 3, offset, 2, 7));
  const [least, most] = [Math.min(...waits), Math.max(...waits)];
  assert(least >= 1_600 && least < 1_620, `the shortest is ${least}`);
  assert(most <= 2_400 && most > 2_380, `the longest is ${most}`);
  assertEquals(waits, waits.map((_, offset) => backoffMs(settings, 3, offset, 2, 7)));
});

Deno.test("backoffMs() is capped at the maximum delay, however often a message failed", () => {
  const steady = { ...settings, backoffJitterPercent: 0 };
  assertEquals(backoffMs(steady, 1, 1, 2 ** 28, 7), 8_000);
  assertEquals(backoffMs({ ...steady, backoffFactor: 1 }, 1, 1, 2 ** 28, 7), 1_000);
  assertEquals(backoffMs({ ...steady, backoffFirstMs: 0 }, 1, 1, 5, 7), 0);
});

Deno.test("from level 7, the cap does not shorten the first delay", () => {
  const slow = { ...settings, backoffFirstMs: 600_000, backoffJitterPercent: 0 };
  assertEquals([1, 5].map((failures) => backoffMs(slow, 1, 1, failures, 7)), [600_000, 600_000]);
  assertEquals(backoffMs(slow, 1, 1, 1, 6), 8_000);
});
