import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { LogThrottle } from "./log_throttle.ts";

Deno.test("a message is logged once per minute, and the oldest is evicted at the limit", async () => {
  const clock = new ManualClock();
  const throttle = new LogThrottle(clock);
  assertEquals([throttle.allows("a"), throttle.allows("a")], [true, false]);
  await clock.advance(60_000);
  assertEquals([throttle.allows("a"), throttle.allows("a")], [true, false]);
  for (let i = 0; i < 9_999; i++) throttle.allows(`b${i}`);
  assertEquals(throttle.allows("a"), false);
  throttle.allows("c");
  assertEquals([throttle.allows("b9998"), throttle.allows("a")], [false, true]);
});
