import { assertEquals } from "@std/assert";
import { PollGuard } from "./poll_guard.ts";

function fixture() {
  const timers = new Map<number, () => void>();
  const guard = PollGuard.of({
    now: () => 0,
    monotonic: () => 0,
    setTimeout: (callback) => timers.set(1, callback).size,
    clearTimeout: () => timers.clear(),
  });
  return { guard, timers };
}

Deno.test("long work pauses until a timer fires, unless a socket had input", () => {
  const { guard, timers } = fixture();
  let resumed = 0;
  const resume = () => resumed++;
  guard.count(5);
  guard.polled();
  guard.count(5);
  assertEquals(guard.pauses(resume), false);
  guard.count(5);
  assertEquals([guard.pauses(resume), guard.pauses(resume), resumed], [true, true, 0]);
  timers.get(1)!();
  assertEquals([guard.pauses(resume), resumed, timers.size], [false, 1, 0]);
});

Deno.test("input from a socket ends a pause early", () => {
  const { guard, timers } = fixture();
  let resumed = 0;
  guard.count(100);
  guard.pauses(() => resumed++);
  guard.polled();
  assertEquals([resumed, timers.size], [1, 0]);
});
