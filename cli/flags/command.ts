/**
 * The definition of a command: a function, and a declaration that drives parsing, validation and
 * help.
 *
 * @module
 */

import type { Arguments, ArgumentSpec, Positional } from "./arguments.ts";
import type { CommandOutput } from "../terminal/command_output.ts";
import type { ExitCode } from "../terminal/exit_codes.ts";
import type { Flags } from "./flags.ts";
import type { Terminal } from "../terminal/terminal.ts";

/**
 * A command's result: output to print, or an exit code if the command has printed its own output.
 */
export type CommandResult = CommandOutput | ExitCode;

export interface Command<F extends Flags = Flags> extends ArgumentSpec<F> {
  /** One line for the command list, without a final period. */
  readonly summary: string;
  /** Paragraphs for the command's help. */
  readonly description: readonly string[];
  /** Example command lines for the help, each mapped to its description. */
  readonly examples: Readonly<Record<string, string>>;
  /** Other names that users may try. They are suggested but not accepted. */
  readonly synonyms?: readonly string[];
  /** Hides an internal command from the command list. */
  readonly hidden?: boolean;
  /** Runs the command. Expected failures are thrown; see `describe_error.ts`. */
  run(args: Arguments<F>, terminal: Terminal): CommandResult | Promise<CommandResult>;
}

/** A command as its file declares it. Without `positionals`, it takes none. */
export interface CommandDeclaration<F extends Flags> extends Omit<Command<F>, "positionals"> {
  readonly positionals?: readonly Positional[];
}

/** Also infers the flag types, so that `run` gets typed values. */
export function defineCommand<const F extends Flags>(command: CommandDeclaration<F>): Command<F> {
  return { positionals: [], ...command };
}
