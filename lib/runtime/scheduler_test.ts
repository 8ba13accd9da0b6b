import { assertEquals } from "@std/assert";
import { Scheduler } from "./scheduler.ts";

Deno.test("steps beyond a slice wait for later turns, and a busy user does not delay another", async () => {
  let nowMs = 0;
  const events: string[] = [];
  const scheduler = new Scheduler({
    now: () => 0,
    monotonic: () => nowMs,
    setTimeout(callback, ms) {
      events.push("|");
      return Number(setTimeout(callback, ms));
    },
    clearTimeout,
  });
  async function work(owner: string): Promise<void> {
    const pause = scheduler.step(owner);
    if (pause !== undefined) await pause;
    nowMs += 3;
    events.push(owner);
  }
  await Promise.all([..."aaaaaaab"].map(work));
  assertEquals(events.join(""), "aa|ab|aa|aa");
});

/** The pauses of an overloaded port, of whose slices the 11th to 13th start 20 ms late. */
async function pausesOf(isCongested: boolean): Promise<number[]> {
  let nowMs = 0;
  const pauses: number[] = [];
  const clock = {
    now: () => 0,
    monotonic: () => nowMs,
    setTimeout(callback: () => void, ms: number) {
      const slice = pauses.push(ms);
      nowMs += ms + (slice > 10 && slice <= 13 ? 20 : 0);
      queueMicrotask(callback);
      return slice;
    },
    clearTimeout() {},
  };
  const scheduler = new Scheduler(clock, (callback) => queueMicrotask(callback), () => isCongested);
  await Promise.all(Array.from({ length: 100 }, async () => {
    const pause = scheduler.step("user");
    if (pause !== undefined) await pause;
    nowMs += 5;
  }));
  return pauses;
}

Deno.test("a congested port pauses longer while its slices start late, and then recovers", async () => {
  const pauses = await pausesOf(true);
  assertEquals(pauses.slice(7, 15), [0, 5, 5, 5, 25, 45, 60, 57]);
  assertEquals(pauses.at(-1), 5);
});

Deno.test("late slices do not lengthen the pause of a port that is not congested", async () => {
  assertEquals(Math.max(...await pausesOf(false)), 5);
});
