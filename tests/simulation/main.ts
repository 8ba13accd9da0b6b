/**
 * Runs a range of seeds for the gate. `flowmq simulate` has more options, but it loads the whole
 * command line, so a change to any command would invalidate the results of the seeds.
 *
 * @module
 */

import { positiveInteger, toolFlags } from "../tool_flags.ts";
import { Counters, runSeeds } from "./mod.ts";

const seeds = toolFlags((args) => {
  if (args.length > 2 || args.some((arg) => arg.startsWith("-"))) {
    throw new Error(
      "Usage: deno task gate run simulator FIRST_SEED COUNT. See also: deno task test:sim --help",
    );
  }
  const first = positiveInteger("The first seed", args[0]) ?? 1;
  const length = positiveInteger("The number of seeds", args[1]) ?? 1;
  return Array.from({ length }, (_, index) => first + index);
});

const counters = new Counters();
let failed = 0;
for await (const { seed, counts, violation } of runSeeds(seeds, navigator.hardwareConcurrency)) {
  counters.addAll(counts);
  if (violation === undefined) continue;
  failed++;
  console.log(`seed ${seed} FAILED\n  ${violation.message}`);
  console.log(`  deno task test:sim --seed ${seed} --trace`);
}
console.log(`${counters.table()}\n${seeds.length - failed} seeds passed, ${failed} failed`);
Deno.exit(failed === 0 ? 0 : 1);
