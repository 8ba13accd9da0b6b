/**
 * Mutants of redeclared schedules, and of the expiry of unused queues.
 *
 * @module
 */

import { MODEL_TEST, type Mutant } from "./mutant.ts";

export const SCHEDULE_MUTANTS: readonly Mutant[] = [
  {
    name: "fires-by-the-values-before",
    breaks: "once a schedule is redeclared, its old values are never published",
    edits: [{
      file: "server/queue/machine/schedule_commands.ts",
      find: "const schedule = { ...before, number, timing, message };",
      replace: "const schedule = { ...before, timing, message };",
    }],
    foundBy: MODEL_TEST,
    why: "a schedule has to be declared in the millisecond in which it is fired",
  },
  {
    name: "declares-a-due-time-twice",
    breaks: "each due time fires once, even if the schedule is redeclared at that moment",
    edits: [{
      file: "server/queue/machine/schedule_commands.ts",
      find:
        "  if (nextMs <= before.lastMs) return changed(tables, { ...schedule, nextMs, isStale: true });\n",
      replace: "",
    }],
    foundBy: MODEL_TEST,
    why: "a schedule has to be declared in the millisecond in which it is fired",
  },
  {
    name: "declares-from-now-on",
    breaks: "a schedule that gets another message keeps its next due time",
    edits: [{
      file: "server/queue/machine/schedule_commands.ts",
      find: "  if (isSameTiming(before.timing, timing)) return changed(tables, schedule);\n",
      replace: "",
    }],
    foundBy: "cluster",
    needs: ["schedules"],
  },
  {
    name: "overlooks-short-visits",
    breaks: "an unused queue is not deleted early",
    edits: [{
      file: "server/broker/clients/last_uses.ts",
      find: "    this.#lastUseMs.set(partitionId, nowMs);\n",
      replace: "",
    }],
    foundBy: { file: "tests/simulation/scenarios/unused_queue_test.ts" },
    why: "that simulator's queues never expire",
  },
];
