/**
 * The expected errors of commands, each with a one-line message and an exit code.
 *
 * @module
 */

import { ExitCode } from "./exit_codes.ts";

/** Ends a command with one line on stderr and an exit code; never with a stack trace. */
export class CommandError extends Error {
  override readonly name: string = "CommandError";
  readonly exitCode: ExitCode;

  /** `message` states the problem, the value and the fix in one line, without a final period. */
  constructor(message: string, exitCode: ExitCode = ExitCode.failed, options?: ErrorOptions) {
    super(message, options);
    this.exitCode = exitCode;
  }
}

/** The command line is invalid. */
export class UsageError extends CommandError {
  override readonly name: string = "UsageError";

  constructor(message: string) {
    super(message, ExitCode.usage);
  }
}

/** Yields an error and then its causes, outermost first. */
export function* causesOf(error: unknown): Generator<Error> {
  for (let cause = error; cause instanceof Error; cause = cause.cause) yield cause;
}
