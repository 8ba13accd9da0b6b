/**
 * Names the runtime in the output of benchmarks, because Deno versions differ in speed and memory.
 *
 * @module
 */

import type { SelfCommand } from "../cli/local_cluster/self_command.ts";
import { runProgram } from "../packaging/run_program.ts";

/** Returns a line such as `flowmq VERSION (deno VERSION, …)`. */
export async function versionOf({ path, args }: SelfCommand): Promise<string> {
  return (await runProgram(path, [...args, "version"], Deno.cwd())).trim();
}
