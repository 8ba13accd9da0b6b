import { assertEquals } from "@std/assert";
import { Slices, TimeShare } from "./slices.ts";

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
  // `PollGuard` pauses the first turn.
  for (const expected of [0, 1, 2, 3]) {
    const due = timers;
    timers = [];
    for (const callback of due) callback();
    await Promise.resolve();
    assertEquals(resumed.length, expected);
  }
  assertEquals(timers, []);
});

Deno.test("an owner's steps pause in order after a slice, unless they are rare", async () => {
  let nowMs = 0;
  const timers: (() => void)[] = [];
  const share = new TimeShare({
    now: () => nowMs,
    monotonic: () => nowMs,
    setTimeout: (callback) => timers.push(callback),
    clearTimeout() {},
  });
  for (let i = 0; i < 100; i++, nowMs += 10) assertEquals(share.run(() => nowMs++), undefined);
  const done: number[] = [];
  for (let i = 0; i < 6; i++) share.run(() => void (nowMs += 2, done.push(i)));
  for (const expected of [[0, 1], [0, 1, 2, 3], [0, 1, 2, 3, 4, 5]]) {
    assertEquals(done, expected);
    timers.shift()?.();
    await new Promise((resolve) => setTimeout(resolve, 0));
  }
});
