/**
 * `deno task gate run random`: runs a range of seeds of the random test.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { Counters } from "../simulation/world/counters.ts";
import { toolFlags } from "../tool_flags.ts";
import { runRandomSeed } from "./random_run.ts";
import { muteWarnings } from "../../client/common/warnings.ts";

const USAGE = `Usage: deno task gate run random [--seed N] [--seeds N] [--keep-going] [--trace]

  --seed N      The first seed (default: 1)
  --seeds N     The number of seeds (default: 1 with --seed, otherwise 100)
  --keep-going  Continue after a failing seed, and omit its calls
  --trace       Print every call, and the events of the nodes and the network`;

const flags = toolFlags((args) => {
  const given = parseArgs(args, {
    string: ["seed", "seeds"],
    boolean: ["keep-going", "trace", "help"],
    unknown(flag: string) {
      throw new Error(`Unknown argument ${flag}. See --help`);
    },
  });
  const integer = (name: "seed" | "seeds", fallback: number) => {
    const value = Number(given[name] ?? fallback);
    if (Number.isSafeInteger(value) && value > 0) return value;
    throw new Error(`--${name} must be a positive integer: current value is ${given[name]}`);
  };
  return { ...given, first: integer("seed", 1), count: integer("seeds", given.seed ? 1 : 100) };
});
if (flags.help) {
  console.log(USAGE);
  Deno.exit(0);
}

const total = new Counters();
let [passed, failed] = [0, 0];
muteWarnings();
for (let seed = flags.first; seed < flags.first + flags.count; seed++) {
  const { failure, log, counters } = await runRandomSeed(
    seed,
    flags.trace ? console.log : undefined,
  );
  total.addAll(counters.entries());
  if (failure === undefined) {
    passed++;
    continue;
  }
  failed++;
  if (!flags["keep-going"] && !flags.trace) console.log(log.join("\n"));
  console.log(
    `seed ${seed} FAILED: ${failure.name === "Violation" ? failure.message : failure.stack}`,
  );
  console.log(`  deno task gate run random --seed ${seed}`);
  if (!flags["keep-going"]) Deno.exit(1);
}
console.log(`${total.table()}\n${passed} seeds passed, ${failed} failed`);
Deno.exit(failed === 0 ? 0 : 1);
