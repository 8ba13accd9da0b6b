/** Runs the simulation of the bare core over a number of seeds. */

import { assert } from "@std/assert";
import { searchSize } from "../../search_size.ts";
import { type Counters, simulateRaftCore } from "./raft_core.ts";

const SEEDS = searchSize(1000);
const STEPS = 4000;

/** Events that must occur, or the simulation is too gentle to be meaningful. */
const MUST_HAPPEN = [
  "appends rejected",
  "applied before durable",
  "change accepted",
  "crashes with unsynced writes",
  "elections won",
  "entries overwritten",
  "joint entered",
  "logs compacted",
  "messages cut off",
  "messages lost",
  "messages repeated",
  "reads answered",
  "refused: overloaded",
  "snapshots installed",
  "transfers started",
];

Deno.test("The core stays safe under loss, reordering, crashes and membership changes, and recovers", () => {
  const counters: Counters = new Map();
  for (let seed = 1; seed <= SEEDS; seed++) simulateRaftCore(seed, STEPS, counters);
  for (const what of MUST_HAPPEN) {
    assert(
      (counters.get(what) ?? 0) >= searchSize(100),
      `${what}: ${counters.get(what) ?? 0} times only`,
    );
  }
});
