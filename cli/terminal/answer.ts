/**
 * What a command tells in the end: text for people, or JSON for programs.
 *
 * @module
 */

import { ExitCode } from "./exit_codes.ts";
import { safeLine } from "./safe_text.ts";
import type { Terminal } from "./terminal.ts";

/** The answer of a command. */
export interface Answer {
  /** With `--json`: an object, or several, one a line. */
  readonly json: object | readonly object[];
  /** Without: a line, or several. */
  readonly text: string | readonly string[];
  /** Remarks on stderr, with and without `--json`; an `undefined` is left out. */
  readonly notes?: readonly (string | undefined)[];
  /** Remarks on stderr that programs do not get. */
  readonly textNotes?: readonly (string | undefined)[];
  /** 0 where it is left out. */
  readonly exitCode?: ExitCode;
}

const encoder = new TextEncoder();

/** A line of JSON in bytes, for commands that print more of them than one `Answer` holds. */
export function jsonLine(object: object): Uint8Array {
  return encoder.encode(safeLine(JSON.stringify(object)) + "\n");
}

/** Writes an answer. */
export function tell(answer: Answer, asJson: boolean, { stdout, stderr }: Terminal): ExitCode {
  const { json, text, notes = [], textNotes = [], exitCode = ExitCode.ok } = answer;
  const lines = asJson ? [json].flat().map((object) => JSON.stringify(object)) : [text].flat();
  try {
    // At once, as there may be very many.
    if (lines.length > 0) stdout.text(lines.map((line) => safeLine(line) + "\n").join(""));
  } catch (error) {
    // A closed pipe alone is no failure, but it must not hide one: `flowmq verify | head -1`.
    if (!(error instanceof Deno.errors.BrokenPipe) || exitCode === ExitCode.ok) throw error;
  }
  for (const note of asJson ? notes : [...notes, ...textNotes]) {
    if (note !== undefined) stderr.line(note);
  }
  return exitCode;
}
