import { assertEquals } from "@std/assert";
import { WriteTimes } from "./write_times.ts";

Deno.test("WriteTimes records write latencies, and how long the disk has stalled", () => {
  let nowMs = 1_000;
  const clock = {
    now: () => nowMs,
    monotonic: () => nowMs,
    setTimeout: () => 0,
    clearTimeout: () => {},
  };
  const times = new WriteTimes(clock);
  const first = times.begin();
  nowMs += 1;
  const second = times.begin();
  nowMs += 2;
  times.end(first);
  nowMs += 5_000;
  assertEquals(times.report.stalledMs, 5_000);
  times.end(second);
  nowMs += 5_000;
  const { boundsMs, counts, totalMs, stalledMs } = times.report;
  assertEquals([totalMs, stalledMs], [5_005, 0]);
  assertEquals(counts[boundsMs.indexOf(4)], 1);
  assertEquals(times.lastMs, 3);
  assertEquals(counts.at(-1), 1);
  assertEquals(counts.reduce((sum, count) => sum + count), 2);
});
