import { AsyncLocalStorage } from "node:async_hooks";
import { assert, assertEquals } from "@std/assert";
import { ManualClock } from "../../lib/runtime/_testing.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import { EventLoop } from "./event_loop.ts";

/** An event loop whose timers can be replaced, and whose time can jump as in a suspend. */
function startEventLoop() {
  const host = { timers: new ManualClock(), skippedMs: 0 };
  const clock: Clock = {
    now: () => host.timers.now() + host.skippedMs,
    monotonic: () => host.timers.monotonic() + host.skippedMs,
    setTimeout: (callback, ms) => host.timers.setTimeout(callback, ms),
    clearTimeout: (id) => host.timers.clearTimeout(id),
  };
  return { host, eventLoop: EventLoop.of(clock) };
}

Deno.test("clients share one timer, which ends with the last of them", async () => {
  const { host: { timers }, eventLoop } = startEventLoop();
  const counts = [0, 0, 0];
  const sweeps = counts.map((_, i) => () => void counts[i]!++);
  for (const sweep of sweeps) {
    eventLoop.addSweep(sweep);
    await timers.advance(30);
  }
  // The first client closes before any sweep.
  eventLoop.removeSweep(sweeps[0]!);
  await timers.advance(1_000);
  assertEquals([counts, timers.timerCount], [[0, 10, 10], 1]);
  for (const sweep of sweeps) eventLoop.removeSweep(sweep);
  assertEquals(timers.timerCount, 0);
  const closing = () => eventLoop.removeSweep(closing);
  eventLoop.addSweep(closing);
  await timers.advance(100);
  assertEquals([counts, timers.timerCount], [[0, 10, 10], 0]);
});

Deno.test("an exception in one client's sweep is reported and stops no sweep", async () => {
  const { host, eventLoop } = startEventLoop();
  let [reports, sweeps] = [0, 0];
  const report = (event: Event) => {
    event.preventDefault();
    reports++;
  };
  addEventListener("unhandledrejection", report);
  try {
    eventLoop.addSweep(() => assert(false));
    eventLoop.addSweep(() => sweeps++);
    await host.timers.advance(300);
    // The runtime may report the rejections several turns later.
    for (let turn = 0; turn < 1_000 && reports < 3; turn++) {
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
  } finally {
    removeEventListener("unhandledrejection", report);
  }
  assertEquals([reports, sweeps], [3, 3]);
});

Deno.test("each client is swept in the async context in which it connected", async () => {
  const { host, eventLoop } = startEventLoop();
  const storage = new AsyncLocalStorage<string>();
  const seen: (string | undefined)[] = [];
  for (const name of ["a", "b"]) {
    storage.run(name, () => eventLoop.addSweep(() => seen.push(storage.getStore())));
  }
  await host.timers.advance(200);
  assertEquals(seen, ["a", "b", "a", "b"]);
});

Deno.test("timeouts and new clients work after fake timers took the shared timer with them", async () => {
  const { host, eventLoop } = startEventLoop();
  eventLoop.addSweep(() => {});
  await host.timers.advance(100);
  host.timers = new ManualClock();
  host.skippedMs = 100;
  let sweeps = 0;
  eventLoop.addSweep(() => sweeps++);
  await host.timers.advance(300);
  assertEquals(sweeps, 3);

  host.timers = new ManualClock();
  host.skippedMs = 400;
  let hasFired = false;
  eventLoop.timeoutClock().setTimeout(() => hasFired = true, 2_000);
  await host.timers.advance(2_000);
  assert(hasFired);
});

Deno.test("a suspend lengthens timeouts only briefly", async () => {
  const { host, eventLoop } = startEventLoop();
  eventLoop.addSweep(() => {});
  let hasFired = false;
  eventLoop.timeoutClock("silent").setTimeout(() => hasFired = true, 50);
  host.skippedMs = 8 * 3_600_000;
  eventLoop.recordResponse("silent", host.skippedMs);
  eventLoop.recordResponse("live", host.skippedMs);
  const run = async (ms: number) => {
    for (; ms > 0; ms -= 100) {
      await host.timers.advance(100);
      eventLoop.recordResponse("live", 1);
    }
  };
  // Responses that arrived during the suspend get time to be read.
  await run(100);
  assertEquals(hasFired, false);
  await run(400);
  assertEquals([hasFired, eventLoop.timeoutMsMin("silent")], [true, 0]);
  await run(2_500);
  assert(eventLoop.timeoutMsMin("live") < 400);
});

Deno.test("dial timeouts grow up to a limit, and only with many clients", () => {
  const { eventLoop } = startEventLoop();
  const timeouts = () => [0, 1, 3, 2_000].map((count) => eventLoop.dialTimeoutMs(count));
  eventLoop.addSweep(() => {});
  assertEquals(timeouts(), [2_000, 2_000, 2_000, 2_000]);
  for (let i = 0; i < 50; i++) eventLoop.addSweep(() => {});
  assertEquals(timeouts(), [2_000, 4_000, 16_000, 16_000]);
});

Deno.test("ping timeouts are extended only while the node responds to one of many clients", async () => {
  const { host, eventLoop } = startEventLoop();
  eventLoop.addSweep(() => {});
  eventLoop.recordResponse("node", 1);
  assertEquals(eventLoop.pingTimeoutMs("node", 5_000), 5_000);
  for (let i = 0; i < 50; i++) eventLoop.addSweep(() => {});
  assertEquals(eventLoop.pingTimeoutMs("node", 5_000), 20_000);
  await host.timers.advance(400);
  assertEquals(eventLoop.pingTimeoutMs("node", 5_000), 5_000);
});

Deno.test("a late sweep causes a yield only if the delay endangers the shortest lease", async () => {
  const yieldsAfter = async (lateMs: number, leasesMs: number[]) => {
    const { host, eventLoop } = startEventLoop();
    eventLoop.addSweep(() => {});
    for (const leaseMs of leasesMs) eventLoop.noteLease(leaseMs);
    await host.timers.advance(100);
    host.skippedMs = 100 + lateMs;
    eventLoop.elapsed.now();
    return eventLoop.mustYield();
  };
  assertEquals(await yieldsAfter(150, [30_000]), false);
  assertEquals(await yieldsAfter(450, [3_600_000]), true);
  assertEquals(await yieldsAfter(150, [2_000, 30_000]), true);
  assertEquals(await yieldsAfter(40, [100]), false);
});

Deno.test("flushes wait for the turns of other consumers, but only for a few milliseconds", async () => {
  const eventsWith = async (turnMs: number) => {
    const { host, eventLoop } = startEventLoop();
    eventLoop.addSweep(() => {});
    const events: string[] = [];
    for (const name of ["a", "b", "c", "d"]) {
      eventLoop.inTurn({}, () => {
        events.push(name);
        eventLoop.afterTurns(() => events.push(`flush ${name}`));
        host.skippedMs += turnMs;
      });
    }
    await host.timers.advance(1);
    return events.join(", ");
  };
  assertEquals(await eventsWith(0), "a, b, c, d, flush a, flush b, flush c, flush d");
  assertEquals(await eventsWith(6), "a, b, flush a, flush b, c, d, flush c, flush d");
});
