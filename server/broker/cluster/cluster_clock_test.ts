import { assert, assertEquals } from "@std/assert";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { ClusterClock } from "./cluster_clock.ts";
import type { Logger } from "../common/logger.ts";

const START_MS = 1_900_000_000_000;
const DAY_MS = 86_400_000;

/** A node of a cluster, with a clock that can be set. */
function setUp(nodeCount: number, aheadMs = 0) {
  let [monotonicMs, setMs, sleptMs, stillMs] = [7, START_MS - 7 + aheadMs, 0, 0];
  const clock = {
    monotonic: () => monotonicMs,
    now() {
      const nowMs = monotonicMs + setMs;
      monotonicMs += stillMs;
      stillMs = 0;
      return nowMs;
    },
  } as Clock;
  const logged: string[] = [];
  const record = (message: string, fields = {}) =>
    logged.push(`${message} ${JSON.stringify(fields)}`);
  const log: Logger = { debug: record, info: record, warn: record, error: record };
  const clusterClock = new ClusterClock(1, () => nodeCount, clock, log);
  return {
    clusterClock,
    said: logged,
    /** The real time. */
    trueMs: () => START_MS - 7 + monotonicMs + sleptMs,
    set: (ms: number) => setMs += ms,
    /** Suspends the machine: its monotonic time stops. */
    sleep(ms: number) {
      setMs += ms;
      sleptMs += ms;
    },
    /** Pauses the process right after its next clock read. */
    standStill: (ms: number) => stillMs = ms,
    /** Polls a peer with a correct clock, with the given request and response delays. */
    ask(node: number, askMs: number, answerMs = 0) {
      const askedMs = monotonicMs;
      const clockMs = START_MS - 7 + sleptMs + (monotonicMs += askMs);
      monotonicMs += answerMs;
      return clusterClock.onReading(node, askedMs, { clockMs });
    },
    /**
     * Advances time. `others` and `calendars` are the offsets of the peers' system and cluster
     * clocks from the real time.
     */
    pass(seconds: number, others: readonly number[] = [], calendars: readonly number[] = []) {
      for (let i = 0; i < seconds; i++) {
        monotonicMs += 1_000;
        clusterClock.check();
        for (const [at, aheadMs] of others.entries()) {
          const nowMs = START_MS - 7 + monotonicMs + sleptMs;
          const calendarMs = calendars[at];
          clusterClock.onReading(at + 2, monotonicMs, {
            clockMs: nowMs + aheadMs,
            ...(calendarMs === undefined ? {} : { calendarMs: nowMs + calendarMs }),
          });
        }
      }
    },
  };
}

Deno.test("a clock that is wrong for 30 seconds does not move the cluster clock, and is logged once", () => {
  for (const byMs of [2 * DAY_MS, 3_600_000, -40_000]) {
    const { clusterClock, pass, set, said: logged, trueMs } = setUp(1);
    set(byMs);
    pass(30);
    assertEquals([clusterClock.now(), clusterClock.aheadMs], [trueMs(), byMs]);
    set(-byMs);
    pass(100);
    assertEquals(clusterClock.now(), trueMs());
    assertEquals(logged, [
      `Clock skew detected; ignoring the skewed clock {"aheadMs":${byMs}}`,
      "Clock skew resolved {}",
    ]);
  }
});

Deno.test("a single node's cluster clock follows a lasting clock change after a minute", () => {
  const { clusterClock, pass, set, trueMs } = setUp(1);
  set(-DAY_MS);
  pass(59);
  assertEquals(clusterClock.now(), trueMs());
  pass(3);
  assertEquals(clusterClock.now(), trueMs() - DAY_MS);
});

Deno.test("the cluster clock follows the majority, whichever node starts with a wrong clock", () => {
  for (const byMs of [2 * DAY_MS, -2 * DAY_MS]) {
    const { clusterClock, pass, said: logged, trueMs } = setUp(3, byMs);
    pass(200, [0, 20]);
    assert(Math.abs(clusterClock.now() - trueMs()) <= 20);
    assert(Math.abs(clusterClock.aheadMs - byMs) <= 20);
    assert(logged.length === 1 && logged[0]!.startsWith("Clock skew detected"), logged.join("\n"));
  }
});

Deno.test("of two clocks that disagree, the earlier one wins", () => {
  const ahead = setUp(3, DAY_MS);
  ahead.pass(10, [0]);
  assertEquals(ahead.clusterClock.now(), ahead.trueMs());
  const right = setUp(3);
  right.pass(10, [DAY_MS]);
  assertEquals(right.clusterClock.now(), right.trueMs());
});

Deno.test("two of five clocks cannot put the cluster clock ahead, even if only three are known", () => {
  // Found by seed 2101 of the simulator.
  const { clusterClock, pass, trueMs } = setUp(5, DAY_MS);
  pass(10, [2 * DAY_MS, 0]);
  assertEquals(clusterClock.now(), trueMs());
  pass(10, [2 * DAY_MS, 0, 20, -10]);
  assertEquals(clusterClock.now(), trueMs() + 20);
});

Deno.test("an agreed cluster clock holds when one clock is wrong and another node is down", () => {
  // Found by simulator seed 2354: the cluster clock went back, and later forward by the same
  // amount.
  const { clusterClock, pass, set, trueMs } = setUp(3);
  pass(10, [0, 0]);
  clusterClock.lost(3);
  set(-2 * DAY_MS);
  pass(200, [0]);
  assertEquals([clusterClock.isSynced, clusterClock.now()], [true, trueMs()]);
});

Deno.test("a wrong clock does not take over when the correct one disconnects before a third is known", () => {
  // Found by simulator seed 1074: a leader that was disconnected from its peers advanced the log by
  // a day.
  const { clusterClock, pass, trueMs } = setUp(3, DAY_MS);
  pass(1, [0]);
  clusterClock.lost(2);
  pass(10);
  assertEquals(clusterClock.now(), trueMs());
});

Deno.test("two clocks that disagree are in dispute until there is a third one", () => {
  // Found by simulator seed 92: a new leader used a clock that was five hours behind.
  const { clusterClock, pass, trueMs } = setUp(3, -DAY_MS);
  // The time is also in dispute until another node has reported its clock.
  assertEquals([clusterClock.isInDispute, clusterClock.isSynced], [true, false]);
  pass(1, [0]);
  assertEquals([clusterClock.isInDispute, clusterClock.isSynced], [true, false]);
  pass(1, [0, 0]);
  assertEquals([clusterClock.isInDispute, clusterClock.isSynced], [false, true]);
  assertEquals(clusterClock.now(), trueMs());
});

Deno.test("a clock that was never set is ignored, and counts immediately once it is set", () => {
  const { clusterClock, pass, set, said: logged, trueMs } = setUp(1, -START_MS);
  pass(100);
  assertEquals(new Date(clusterClock.now()).getUTCFullYear(), 2020);
  assertEquals(logged.length, 1);
  set(START_MS);
  pass(1);
  assertEquals(clusterClock.now(), trueMs());
  const inCluster = setUp(3, -START_MS);
  inCluster.pass(1, [0]);
  assertEquals(inCluster.clusterClock.now(), inCluster.trueMs());
});

Deno.test("a clock reading with a long round trip is ignored", () => {
  const { clusterClock, pass, ask, said: logged, trueMs } = setUp(3);
  for (let i = 0; i < 5; i++) assertEquals(ask(2, 1_600), undefined);
  assertEquals([clusterClock.isSynced, clusterClock.now()], [false, trueMs()]);
  // The error is at most half of the round trip, in either direction.
  for (const [askMs, answerMs] of [[900, 0], [0, 900], [1, 1]] as const) {
    const difference = ask(2, askMs, answerMs);
    assertEquals(difference?.clockMs, (answerMs - askMs) / -2);
    assert(clusterClock.isSynced && Math.abs(clusterClock.now() - trueMs()) <= 450);
  }
  pass(100, [0, 0]);
  assertEquals(logged, []);
});

Deno.test("a process that is paused between its two clock reads reads them again", () => {
  const { clusterClock, standStill, said: logged, trueMs } = setUp(1);
  for (let i = 0; i < 3; i++) {
    standStill(5_000);
    clusterClock.check();
  }
  standStill(5_000);
  assertEquals([clusterClock.aheadMs, clusterClock.now(), logged], [0, trueMs(), []]);
});

Deno.test("a node that starts while clocks are wrong adopts its peers' cluster clock", () => {
  const { clusterClock, pass, trueMs } = setUp(3, 13_000);
  pass(1, [0]);
  assertEquals(clusterClock.isSynced, false);
  pass(30, [13_000, 0], [0, 0]);
  assertEquals([clusterClock.isSynced, clusterClock.now()], [true, trueMs()]);
  // If the peers have followed a clock change, so does this node.
  pass(10, [13_000, 0], [13_000, 13_000]);
  assertEquals(clusterClock.now(), trueMs() + 13_000);
});

Deno.test("a suspended machine catches up immediately, or after a minute if all were suspended", () => {
  for (const [others, untilMs] of [[[0, 0], 2], [[0, -DAY_MS], 60]] as const) {
    const { clusterClock, pass, sleep, said: logged, trueMs } = setUp(3);
    pass(10, [0, 0], [0, 0]);
    sleep(DAY_MS);
    clusterClock.lost(2);
    clusterClock.lost(3);
    pass(untilMs - 1, [0, 0], others);
    assertEquals(clusterClock.now() === trueMs(), others[1] === 0);
    pass(3, [0, 0], others);
    assertEquals(clusterClock.now(), trueMs());
    assert(logged.some((line) => line.includes(`{"byMs":${DAY_MS}}`)), logged.join("\n"));
  }
});

Deno.test("slightly drifting clocks stay in agreement with the cluster clock", () => {
  const { clusterClock, pass, set, said: logged, trueMs } = setUp(1);
  for (let i = 0; i < 100; i++) {
    set(10);
    pass(1);
  }
  assertEquals([clusterClock.now(), logged], [trueMs() + 1_000, []]);
});
