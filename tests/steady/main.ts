/**
 * The steady-state test at any size. `steady_state_test.ts` is its short form.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { positiveInteger, toolFlags } from "../tool_flags.ts";

const USAGE = `Usage: deno task gate run steady-long [FLAGS]
  --nodes N     1 by default
  --messages N  the plain messages in 10 N operations; 10000000 by default
  --rounds N    how often N operations use every request and feature; 3 by default`;

const size = toolFlags((args) => {
  const flags = parseArgs([...args], {
    string: ["nodes", "messages", "rounds"],
    unknown(): never {
      throw new Error(USAGE);
    },
  });
  return {
    nodes: positiveInteger("--nodes", flags.nodes) ?? 1,
    messages: positiveInteger("--messages", flags.messages) ?? 10_000_000,
    rounds: positiveInteger("--rounds", flags.rounds) ?? 3,
  };
});

// The import builds the program, so it follows the validation of the flags.
const { checkSteadyState } = await import("./steady_state.ts");

const problems = await checkSteadyState(size);
for (const problem of problems) console.log(`FAILED ${problem}`);
Deno.exit(problems.length === 0 ? 0 : 1);
