/**
 * Runs the released and the current command line side by side.
 *
 * @module
 */

import type { CommandOutcome } from "../../cli/_testing.ts";

/** A command's stdin and environment variables. */
export interface CommandInput {
  readonly stdin?: string | Uint8Array;
  readonly variables?: Readonly<Record<string, string>>;
}

/** Runs a command line in this process as if it had its own. */
export type CommandLine = (
  words: readonly string[],
  input?: CommandInput,
) => Promise<CommandOutcome>;

/** The command line of the version whose source is at `root`, for a node at `server`. */
export async function commandLineOf(root: string, server: string): Promise<CommandLine> {
  const { run } = await import(`file://${root}cli/run.ts`);
  const { MemoryTerminal } = await import(`file://${root}cli/terminal/_memory_terminal.ts`);
  return async (words, { stdin, variables } = {}) => {
    const terminal = new MemoryTerminal({
      ...(stdin === undefined ? {} : { stdin }),
      variables: { FLOWMQ_SERVER: server, ...variables },
    });
    const code = await run(words, terminal);
    return { code, stdout: terminal.stdout.all, stderr: terminal.stderr.lines };
  };
}

/** Whether the changelog announces that the JSON output no longer has this field. */
export function isRemovedField(path: string): boolean {
  return path.endsWith(".settings.orderedDebounce");
}

/** The paths in `before` that are missing from `after` or have another type there. */
export function missingPaths(before: unknown, after: unknown, path = ""): string[] {
  if (isRemovedField(path)) return [];
  if (before === null || after === null) return after === undefined ? [path] : [];
  if (typeof before !== typeof after) return [path];
  if (typeof before !== "object") return [];
  return Object.entries(before as object).flatMap(([name, value]) => {
    return missingPaths(value, (after as Record<string, unknown>)[name], `${path}.${name}`);
  });
}
