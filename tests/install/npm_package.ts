/**
 * The npm package under test, which all test files share.
 *
 * @module
 */

import { runProgram } from "../../packaging/run_program.ts";
import { repositoryRoot } from "../paths.ts";
import { lock } from "../process/file_lock.ts";

/** Builds the package unless it is up to date. @returns Its folder. */
export async function npmPackage(): Promise<string> {
  using _building = await lock("npm");
  const build = ["packaging/npm/build.ts", "--if-stale"];
  await runProgram(Deno.execPath(), ["run", "--quiet", "-A", "--no-lock", ...build]);
  return `${repositoryRoot}dist/npm`;
}
