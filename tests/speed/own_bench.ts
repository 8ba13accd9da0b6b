/**
 * Runs an executable's own `flowmq bench`, so that its client is measured too.
 *
 * @module
 */

import type { Figures } from "../../cli/bench/figures.ts";
import { runProgram } from "../../packaging/run_program.ts";

/** @param servers The nodes to measure. Without them, the command starts its own. */
export async function bench(
  program: string,
  flags: string,
  servers: readonly string[] = [],
): Promise<Figures> {
  const target = servers.length === 0 ? [] : [`--server=${servers}`];
  const output = await runProgram(program, ["bench", "--json", ...target, ...flags.split(" ")]);
  return JSON.parse(output.trim().split("\n").at(-1)!);
}
