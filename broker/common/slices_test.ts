import { assertEquals } from "@std/assert";
import { Slices } from "./slices.ts";

Deno.test("jobs that use up their slices continue one per turn, however many there are", async () => {
  let nowMs = 0;
  let timers: (() => void)[] = [];
  const clock = {
    now: () => nowMs,
    monotonic: () => nowMs,
    setTimeout: (callback: () => void) => timers.push(callback),
    clearTimeout() {},
  };
  const jobs = [0, 1, 2].map(() => new Slices(clock));
  nowMs += 10;
  const resumed: number[] = [];
  for (const [i, job] of jobs.entries()) job.step()!.then(() => resumed.push(i));
  for (const expected of [[0], [0, 1], [0, 1, 2]]) {
    const due = timers;
    timers = [];
    for (const callback of due) callback();
    await Promise.resolve();
    assertEquals(resumed, expected);
  }
  assertEquals(timers, []);
});
