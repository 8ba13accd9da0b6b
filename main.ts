/**
 * Entry point of the `flowmq` executable. The commands are in `cli/`.
 *
 * @module
 */

import { ExitCode } from "./cli/terminal/exit_codes.ts";
import { run } from "./cli/run.ts";
import { processTerminal } from "./cli/terminal/terminal.ts";
import { DENO_VERSION, outdatedDenoMessage } from "./lib/runtime/platforms/deno_version.ts";

function exitIfDenoIsOutdated(): void {
  const message = outdatedDenoMessage(DENO_VERSION);
  if (message === undefined) return;
  console.error(`flowmq: ${message}`);
  Deno.exit(ExitCode.failed);
}

/** Makes the files that this process creates (messages, logs, secrets) private to their owner. */
function keepFilesPrivate(): void {
  if (Deno.build.os === "windows") return;
  // `deno run` may not have granted the permission, and would prompt for it.
  const { state } = Deno.permissions.querySync({ name: "sys", kind: "umask" });
  if (state === "granted") Deno.umask(Deno.umask() | 0o077);
}

/** Adds the system trust store to Deno's bundled public CAs, so that corporate CAs are trusted. */
function trustSystemCas(): void {
  const name = "DENO_TLS_CA_STORE";
  const { state } = Deno.permissions.querySync({ name: "env", variable: name });
  if (state === "granted" && !Deno.env.has(name)) Deno.env.set(name, "system,mozilla");
}

/** Runs the command line and exits the process. */
export async function main(): Promise<never> {
  exitIfDenoIsOutdated();
  keepFilesPrivate();
  trustSystemCas();
  const terminal = processTerminal(() => Deno.exit(ExitCode.interrupted));
  Deno.exit(await run(Deno.args, terminal));
}

if (import.meta.main) await main();
