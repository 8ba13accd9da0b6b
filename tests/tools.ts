/**
 * The test programs and benchmarks that `deno task gate run` and `deno task bench` start by name.
 *
 * @module
 */

import { repositoryRoot } from "./paths.ts";
import { stopSignal } from "./stop_signal.ts";

export interface Tool {
  readonly description: string;
  /** The arguments of `deno`. Paths are relative to the checkout. */
  readonly args: readonly string[];
}

export function script(description: string, ...flagsAndPath: string[]): Tool {
  return { description, args: ["run", "-A", ...flagsAndPath] };
}

/** One line of help for each tool. */
export function describeTools(tools: Readonly<Record<string, Tool>>): string {
  return Object.entries(tools)
    .map(([name, { description }]) => `  ${name.padEnd(14)} ${description}`).join("\n");
}

/** Runs a tool on this terminal. @returns Its exit code. */
export async function runTool(tool: Tool, args: readonly string[]): Promise<number> {
  const child = new Deno.Command(Deno.execPath(), {
    args: [...tool.args, ...args],
    cwd: repositoryRoot,
  }).spawn();
  // This process must outlive the tool, which stops its nodes first. Ctrl-C reaches the tool
  // directly, and a second signal would cut that short.
  const stop = stopSignal();
  stop.addEventListener("abort", () => {
    if (stop.reason !== "SIGINT") child.kill("SIGTERM");
  });
  return (await child.status).code;
}
