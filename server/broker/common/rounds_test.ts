import { assertEquals } from "@std/assert";
import { ManualClock } from "../../../lib/runtime/_testing.ts";
import { Rounds } from "./rounds.ts";

function setUp() {
  const clock = new ManualClock();
  const state = { clock, restMs: 0, counts: [0, 0] };
  const rounds = new Rounds(clock, () => state.restMs);
  rounds.every(20, () => state.counts[0]!++);
  rounds.every(100, () => state.counts[1]!++, 2_000);
  return Object.assign(state, { rounds });
}

Deno.test("Rounds runs each job at its interval, with one timer", async () => {
  const { clock, counts, rounds } = setUp();
  await clock.advance(1_000);
  assertEquals([...counts, clock.timerCount], [50, 10, 1]);
  rounds.close();
  assertEquals(clock.timerCount, 0);
});

Deno.test("Rounds runs each job at most once per idle round", async () => {
  const rig = setUp();
  rig.restMs = 1_000;
  await rig.clock.advance(20);
  rig.counts.fill(0);
  await rig.clock.advance(999);
  assertEquals(rig.counts, [0, 0]);
  await rig.clock.advance(1);
  assertEquals(rig.counts, [1, 1]);
  await rig.clock.advance(4_000);
  assertEquals(rig.counts, [5, 3]);
});

Deno.test("Rounds resumes at its next interval when woken", async () => {
  const rig = setUp();
  rig.restMs = 1_000;
  await rig.clock.advance(510);
  rig.counts.fill(0);
  rig.restMs = 0;
  rig.rounds.wake();
  await rig.clock.advance(9);
  assertEquals(rig.counts, [0, 0]);
  await rig.clock.advance(1);
  assertEquals(rig.counts, [1, 1]);
  await rig.clock.advance(80);
  assertEquals(rig.counts, [5, 2]);
});

Deno.test("Rounds returns to its normal intervals when an idle node has work", async () => {
  const rig = setUp();
  rig.restMs = 1_000;
  await rig.clock.advance(3_000);
  rig.restMs = 0;
  await rig.clock.advance(1_000);
  rig.counts.fill(0);
  await rig.clock.advance(1_000);
  assertEquals(rig.counts, [50, 10]);
});

Deno.test("Rounds can be closed by one of its jobs", async () => {
  const rig = setUp();
  rig.rounds.every(20, () => rig.rounds.close());
  await rig.clock.advance(1_000);
  assertEquals([...rig.counts, rig.clock.timerCount], [1, 0, 0]);
});

Deno.test("Rounds records how late its timer runs, and an idle interval is no delay", async () => {
  const rig = setUp();
  rig.restMs = 1_000;
  await rig.clock.advance(3_020);
  assertEquals(rig.rounds.delays.report.totalMs, 0);
  const monotonic = rig.clock.monotonic.bind(rig.clock);
  rig.clock.monotonic = () => monotonic() + 100;
  await rig.clock.advance(1_000);
  const { counts, totalMs } = rig.rounds.delays.report;
  assertEquals([totalMs, counts.reduce((a, b) => a + b)], [100, 5]);
});
