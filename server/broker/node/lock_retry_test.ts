import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { lockRetry } from "./lock_retry.ts";

Deno.test("a node waits for the lock of a killed process, and times out on a live one", async () => {
  const clock = new ManualClock();
  const whenLocked = lockRetry(clock);
  let tries = 0;
  const refused = (async () => {
    while (await whenLocked()) tries++;
    return clock.monotonic();
  })();
  const beganMs = clock.monotonic();
  for (let i = 0; i < 300; i++) await clock.advance(20);
  assertEquals([await refused - beganMs, tries], [5_000, 250]);
});
