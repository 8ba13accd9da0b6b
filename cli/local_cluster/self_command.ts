/**
 * The command with which this program spawns itself, for the nodes of local clusters and
 * benchmarks.
 *
 * @module
 */

import { v8Flags } from "../node/memory.ts";

/** An executable and the arguments that precede the FlowMQ command. */
export interface SelfCommand {
  readonly path: string;
  readonly args: readonly string[];
}

/** Returns the compiled executable, or otherwise Deno with the main module (a file or a URL). */
export function selfCommand(standalone: boolean = Deno.build.standalone): SelfCommand {
  if (standalone) return { path: Deno.execPath(), args: [] };
  // In a bundle, this module is part of the main module. In a checkout, the main module may be a
  // test.
  const isSource = import.meta.url.endsWith("/cli/local_cluster/self_command.ts");
  const main = isSource ? import.meta.resolve("../../main.ts") : Deno.mainModule;
  // For a file, Deno uses the config next to it. For a URL, it would use the unrelated config of
  // the working directory.
  const config = main.startsWith("file:") ? [] : ["--no-config"];
  return {
    path: Deno.execPath(),
    args: ["run", "--quiet", "--allow-all", v8Flags, ...config, main],
  };
}
