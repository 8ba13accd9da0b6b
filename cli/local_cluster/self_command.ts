/**
 * The command with which this program spawns itself, for the nodes of local clusters and
 * benchmarks.
 *
 * @module
 */

import { v8Flags } from "../../lib/runtime/platforms/v8_flags.ts";

/** An executable and the arguments that precede the FlowMQ command. */
export interface SelfCommand {
  readonly path: string;
  readonly args: readonly string[];
}

/** Returns the compiled executable, or otherwise Deno with the main module (a file or a URL). */
export function selfCommand(standalone: boolean = Deno.build.standalone): SelfCommand {
  if (standalone) return { path: Deno.execPath(), args: [] };
  // When running from source, name `main.ts` explicitly, because `Deno.mainModule` may be a test.
  // In a bundle, `Deno.mainModule` is the program itself.
  const isSource = import.meta.url.endsWith("/cli/local_cluster/self_command.ts");
  const main = isSource ? import.meta.resolve("../../main.ts") : Deno.mainModule;
  // For a local file, Deno finds the `deno.json` next to it. For a URL, it would use an unrelated
  // one from the working directory, so disable that.
  const config = main.startsWith("file:") ? [] : ["--no-config"];
  return {
    path: Deno.execPath(),
    args: ["run", "--quiet", "--allow-all", v8Flags, ...config, main],
  };
}
