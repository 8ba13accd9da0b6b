import { assertEquals } from "@std/assert";
import { runningShard } from "../cluster/_testing.ts";
import { Deadlines } from "./deadlines.ts";
import type { Outcome, OutcomeCallback } from "../common/running_shard.ts";

/** A shard with one deadline, which records its proposals. */
function setUp() {
  const state = {
    hasBegunTerm: true,
    nowMs: 1_000,
    deadlineMs: 1_500 as number | undefined,
    proposed: [] as OutcomeCallback[],
  };
  const shard = {
    get hasBegunTerm() {
      return state.hasBegunTerm;
    },
    get nowMs() {
      return state.nowMs;
    },
    machine: {
      nextDeadlineMs: (untilMs: number) =>
        state.deadlineMs! <= untilMs ? state.deadlineMs : undefined,
    },
    proposeOwn: (_: unknown, done: OutcomeCallback) => void state.proposed.push(done),
  };
  return { state, deadlines: new Deadlines(runningShard(shard)) };
}

const APPLIED = { kind: "applied" } as Outcome;

Deno.test("a tick is proposed at a deadline and while more is due, but never two at once", () => {
  const { state, deadlines } = setUp();
  deadlines.check();
  assertEquals([deadlines.nextMs(Infinity), state.proposed.length], [1_500, 0]);
  state.nowMs = 1_500;
  deadlines.check();
  deadlines.check();
  assertEquals(state.proposed.length, 1);
  state.proposed[0]!(APPLIED);
  assertEquals(state.proposed.length, 2);
  state.deadlineMs = undefined;
  state.proposed[1]!(APPLIED);
  assertEquals([deadlines.nextMs(Infinity), state.proposed.length], [undefined, 2]);
});

Deno.test("only the leader proposes ticks, and it retries a lost one in its next term", () => {
  const { state, deadlines } = setUp();
  state.nowMs = 2_000;
  deadlines.check();
  state.hasBegunTerm = false;
  state.proposed[0]!({ kind: "leadershipLost" });
  deadlines.check();
  assertEquals([deadlines.nextMs(Infinity), state.proposed.length], [undefined, 1]);
  state.hasBegunTerm = true;
  deadlines.check();
  assertEquals(state.proposed.length, 2);
});
