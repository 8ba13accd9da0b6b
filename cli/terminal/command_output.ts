/**
 * The final output of a command, as text or JSON.
 *
 * @module
 */

import { ExitCode } from "./exit_codes.ts";
import { safeLine } from "./safe_text.ts";
import type { Terminal } from "./terminal.ts";

export interface CommandOutput {
  /** The output with `--json`: one object per line. */
  readonly json: object | readonly object[];
  /** The output without `--json`. */
  readonly text: string | readonly string[];
  /** Notes for stderr in both formats. `undefined` items are skipped. */
  readonly notes?: readonly (string | undefined)[];
  /** Notes for stderr that are omitted with `--json`. */
  readonly textNotes?: readonly (string | undefined)[];
  /** Defaults to 0. */
  readonly exitCode?: ExitCode;
}

/** The output of a list: its table, or only a note if it is empty. */
export function listOutput(json: readonly object[], table: string[], none: string): CommandOutput {
  return json.length === 0 ? { json, text: [], textNotes: [none] } : { json, text: table };
}

const encoder = new TextEncoder();

/**
 * Encodes one JSON line, for commands that stream their output instead of returning a
 * `CommandOutput`.
 */
export function jsonLine(object: object): Uint8Array {
  return encoder.encode(safeLine(JSON.stringify(object)) + "\n");
}

/** Prints a command's output and returns its exit code. */
export function printOutput(
  output: CommandOutput,
  asJson: boolean,
  { stdout, stderr }: Terminal,
): ExitCode {
  const { json, text, notes = [], textNotes = [], exitCode = ExitCode.ok } = output;
  const lines = asJson ? [json].flat().map((object) => JSON.stringify(object)) : [text].flat();
  try {
    // Use a single write, because there may be many lines.
    if (lines.length > 0) stdout.text(lines.map((line) => safeLine(line) + "\n").join(""));
  } catch (error) {
    // A closed pipe normally exits with 0. Swallow it if the command failed, so that `flowmq verify
    // | head -1` keeps its exit code.
    if (!(error instanceof Deno.errors.BrokenPipe) || exitCode === ExitCode.ok) throw error;
  }
  for (const note of asJson ? notes : [...notes, ...textNotes]) {
    if (note !== undefined) stderr.line(note);
  }
  return exitCode;
}
