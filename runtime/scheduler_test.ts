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
