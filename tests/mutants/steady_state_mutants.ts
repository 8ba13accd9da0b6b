/**
 * Mutants whose cost grows with the work that has passed. A quick test kills each, and so must
 * the steady-state test (`docs/internals/testing.md`).
 *
 * @module
 */

import type { Mutant } from "./mutant.ts";

const WHY = "the simulator does not measure memory";

export const STEADY_STATE_MUTANTS: readonly Mutant[] = [
  {
    name: "never-trims-producer-windows",
    breaks: "a producer window keeps only the batches that a client can have in flight",
    edits: [{
      file: "server/queue/sessions/publisher_table.ts",
      find: "      window.trim(windowBatchesKept, recent);\n",
      replace: "",
    }],
    foundBy: { file: "server/queue/sessions/window_trimming_test.ts" },
    why: WHY,
  },
  {
    name: "creates-a-formatter-for-each-schedule",
    breaks: "schedules share the native memory of their time zone",
    edits: [{
      file: "server/broker/time/time_zone.ts",
      find: "zones.set(key, zone = new TimeZone(name));",
      replace: "zone = new TimeZone(name);",
    }],
    foundBy: { file: "server/broker/time/cron_times_test.ts", name: "share one formatter" },
    why: WHY,
  },
  {
    name: "keeps-finished-batches-when-memory-is-short",
    breaks: "the records of finished batches give way to new work",
    edits: [{
      file: "server/broker/reconcilers/eviction_reconciler.ts",
      find: "      yield drop;\n      missingBytes",
      replace: "      missingBytes",
    }],
    foundBy: { file: "server/broker/reconcilers/eviction_reconciler_test.ts" },
    why: WHY,
  },
  {
    name: "never-expires-the-rows-of-deleted-queues",
    breaks: "no table of a client or a port outlives the queue that it describes",
    edits: [{
      file: "client/cluster/queue_tables.ts",
      find: "    for (const table of this.#tables) table.expire();\n",
      replace: "",
    }],
    foundBy: { file: "client/queue_host_test.ts" },
    why: WHY,
  },
];
