/**
 * The modules that the executable embeds, for tests that must add code to them.
 *
 * @module
 */

import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { bundle, RUNTIME_FLAGS } from "../../packaging/compile.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { isUpToDate } from "../../packaging/up_to_date.ts";
import { repositoryRoot } from "../paths.ts";
import { lock } from "./file_lock.ts";

/** Returns the folder of the bundle, which is rebuilt if necessary. */
export async function currentBundle(): Promise<string> {
  const folder = `${repositoryRoot}dist/bundle`;
  using _building = await lock("bundle");
  if (!isUpToDate(`${folder}/main.js`)) {
    // The rename is atomic, so an interrupted build never looks current.
    const replace =
      'mkdir -p "${1%/*}" && rm -rf "$1" "$1.new" && mv "$0" "$1.new" && mv "$1.new" "$1"';
    await runProgram("sh", ["-c", replace, await bundle(), folder]);
  }
  return folder;
}

/**
 * The executable's code, runtime and flags, with a module that every thread loads first. An
 * executable accepts no `--preload`.
 */
export async function programWithProbe(probe: string): Promise<SelfCommand> {
  const main = `${await currentBundle()}/main.js`;
  return { path: Deno.execPath(), args: ["run", `--preload=${probe}`, ...RUNTIME_FLAGS, main] };
}
