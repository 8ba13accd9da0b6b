/**
 * Selects and runs the command that turns a bundle into an executable.
 *
 * The default is `deno compile`, which downloads Deno's official runtime on first use. The runtime
 * becomes part of the executable, so another command is used only if `FLOWMQ_COMPILE_COMMAND` names
 * it.
 *
 * @module
 */

import { DENO_VERSION } from "../lib/runtime/platforms/deno_version.ts";
import { repositoryRoot } from "../tests/paths.ts";

/** Names a program that takes the arguments of `deno compile`. */
export const COMPILE_COMMAND_VARIABLE = "FLOWMQ_COMPILE_COMMAND";

/** Runs the broker with only npm. The README starts with the same line. */
export const START_FROM_SOURCES: string = `npx -y deno@${DENO_VERSION} task start`;

/**
 * Defines a `flowmq` command that needs only npm. The README has the same line. A command from
 * `deno install` would need Deno on the `PATH`.
 */
export const RUN_FROM_SOURCES: string =
  `alias flowmq="npx -y deno@${DENO_VERSION} run -A --v8-flags=--max-old-space-size=1000000 '$PWD/main.ts'"`;

export interface CompileCommand {
  readonly path: string;
  /** The arguments that precede those of `deno compile`. */
  readonly args: readonly string[];
  /** Whether `FLOWMQ_COMPILE_COMMAND` selected the command. */
  readonly isCustom: boolean;
  /** The command and the origin of its runtime, for the build's output. */
  readonly description: string;
}

/** A build failure that the user can fix. It is printed without a stack trace. */
export class CompileError extends Error {
  override readonly name = "CompileError";
}

/** Selects the command. An empty variable counts as unset. */
export function compileCommand(
  environment: Readonly<Record<string, string>> = Deno.env.toObject(),
): CompileCommand {
  const custom = environment[COMPILE_COMMAND_VARIABLE];
  if (custom) {
    const description = `${custom} (${COMPILE_COMMAND_VARIABLE}), which supplies the runtime`;
    return { path: custom, args: [], isCustom: true, description };
  }
  // `deno compile` itself reads DENORT_BIN, and then downloads nothing.
  const runtime = environment.DENORT_BIN
    ? `the runtime ${environment.DENORT_BIN} (DENORT_BIN)`
    : `the official runtime of Deno ${Deno.version.deno}`;
  const description = `deno compile and ${runtime}`;
  return { path: Deno.execPath(), args: ["compile"], isCustom: false, description };
}

/**
 * Runs the command in the checkout.
 *
 * @param args The arguments of `deno compile`.
 * @returns The command's warnings.
 * @throws {CompileError} If the command cannot be started, or fails.
 */
export async function runCompileCommand(
  command: CompileCommand,
  args: readonly string[],
): Promise<string> {
  let output: Deno.CommandOutput;
  try {
    output = await new Deno.Command(command.path, {
      args: [...command.args, ...args],
      cwd: repositoryRoot,
      env: { NO_COLOR: "1" },
    }).output();
  } catch (cause) {
    if (!command.isCustom) throw cause;
    const reason = cause instanceof Deno.errors.NotFound ? "not found" : (cause as Error).message;
    throw new CompileError(
      `Cannot run ${COMPILE_COMMAND_VARIABLE}=${command.path}: ${reason}. Set it to the path of a ` +
        "program that takes the arguments of deno compile, or unset it to use Deno's official runtime.",
      { cause },
    );
  }
  const stderr = new TextDecoder().decode(output.stderr).trimEnd();
  if (output.success) return stderr;
  const url = command.isCustom ? undefined : RUNTIME_URL.exec(stderr)?.[0];
  if (url !== undefined) throw new CompileError(describeFailedDownload(url, stderr));
  const details = stderr.replaceAll(/^(?=.)/gm, "  ");
  throw new CompileError(
    `${describeFailure(command, output.code)}\n\n${details}`.trimEnd(),
  );
}

/** Deno's errors about the download contain the URL of the runtime's archive. */
const RUNTIME_URL = /https?:\/\/\S+\/denort-[\w-]+\.zip/;

function describeFailure({ path, isCustom }: CompileCommand, code: number): string {
  if (!isCustom) return `deno compile failed with exit code ${code}.`;
  return `${COMPILE_COMMAND_VARIABLE}=${path} failed with exit code ${code}. ` +
    "Fix that command, or unset the variable to use Deno's official runtime.";
}

function describeFailedDownload(url: string, stderr: string): string {
  // Deno numbers the chain of causes, and the last one is the most specific.
  const causes = stderr.split("Stack backtrace:")[0]!.trim().split("\n");
  return `Cannot download Deno's runtime from ${url}.
Cause: ${causes.at(-1)!.replace(/^\s*(\d+|error): /, "").trim()}
Run the broker without it:  ${START_FROM_SOURCES}
Get the flowmq command:     ${RUN_FROM_SOURCES}
To build with another runtime, set ${COMPILE_COMMAND_VARIABLE} (docs/guide/install.md).`;
}

/** Prints a `CompileError` and exits. Rethrows any other error. */
export function exitOnCompileError(error: unknown): never {
  if (!(error instanceof CompileError)) throw error;
  console.error(`error: ${error.message}`);
  Deno.exit(1);
}
