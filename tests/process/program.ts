/**
 * Selects the program that the process tests run: the standalone executable if it exists or can be
 * built, otherwise `deno run main.ts`. The choice is made and printed once per test run.
 *
 * `FLOWMQ_PROGRAM` overrides the search, and never falls back:
 *
 * - `executable`: `dist/flowmq`, rebuilt if necessary;
 * - `main.ts`: the sources;
 * - the path of any executable.
 *
 * @module
 */

import { type SelfCommand, selfCommand } from "../../cli/local_cluster/self_command.ts";
import { COMPILE_COMMAND_VARIABLE, compileCommand } from "../../packaging/compile_command.ts";
import { isUpToDate } from "../../packaging/up_to_date.ts";
import { repositoryRoot } from "../paths.ts";
import { versionOf } from "../program_version.ts";
import { lock } from "./file_lock.ts";
import { removeUnpackedCopies } from "./unpacked_copies.ts";

/** Detects a hung build. */
const buildSecondsMax = 600;
/** The release server counts as unreachable after this timeout. */
const releaseServerMs = 3_000;

const executable = `${repositoryRoot}dist/flowmq`;

/** The selected program, and the reason. */
interface Choice {
  readonly program: SelfCommand;
  readonly reason: string;
}

/** Whether `deno task compile` would find the runtime base that it needs. */
async function canBuild(): Promise<boolean> {
  if (compileCommand().isCustom) return true;
  try {
    const response = await fetch("https://dl.deno.land/release-latest.txt", {
      signal: AbortSignal.timeout(releaseServerMs),
    });
    await response.body?.cancel();
    return response.ok;
  } catch {
    return false;
  }
}

/** Builds the executable. @returns The cause of a failure, or `undefined` on success. */
async function build(): Promise<string | undefined> {
  removeUnpackedCopies(executable);
  const child = new Deno.Command(Deno.execPath(), {
    args: ["task", "--quiet", "compile"],
    cwd: repositoryRoot,
    env: { NO_COLOR: "1" },
    stdin: "null",
    stdout: "null",
    stderr: "piped",
    detached: true,
  }).spawn();
  // The task has child processes. All must be killed, or the pipe stays open.
  const timer = setTimeout(() => Deno.kill(-child.pid, "SIGKILL"), buildSecondsMax * 1_000);
  const { success, signal, stderr } = await child.output();
  clearTimeout(timer);
  if (success) return undefined;
  if (signal === "SIGKILL") return `the build took longer than ${buildSecondsMax} s`;
  const words = new TextDecoder().decode(stderr).split("\n");
  return `the build failed: ${words.find((line) => /error/i.test(line)) ?? "without a word"}`;
}

async function programNamed(name: string): Promise<SelfCommand> {
  if (name === "main.ts") return selfCommand(false);
  if (name !== "executable") return { path: name, args: [] };
  const failure = isUpToDate(executable) ? undefined : await build();
  if (failure === undefined) return { path: executable, args: [] };
  throw new Error(`Cannot test the executable, because ${failure}. See: deno task compile`);
}

async function choose(): Promise<Choice> {
  const named = Deno.env.get("FLOWMQ_PROGRAM");
  if (named) return { program: await programNamed(named), reason: "FLOWMQ_PROGRAM names it" };
  const standalone: SelfCommand = { path: executable, args: [] };
  if (isUpToDate(executable)) return { program: standalone, reason: "newer than its sources" };
  if (!await canBuild()) {
    const reason =
      `Deno's runtime cannot be downloaded, and ${COMPILE_COMMAND_VARIABLE} is not set`;
    return { program: selfCommand(false), reason };
  }
  const failure = await build();
  return failure === undefined
    ? { program: standalone, reason: "built just now" }
    : { program: selfCommand(false), reason: failure };
}

/** Test files share only the process environment, so the choice is cached there. */
const memory = "FLOWMQ_PROCESS_TESTS_PROGRAM";

async function chooseOnce(): Promise<SelfCommand> {
  // Concurrent test files wait here while the first one builds.
  using _choosing = await lock("executable");
  const remembered = Deno.env.get(memory);
  if (remembered !== undefined) return JSON.parse(remembered) as SelfCommand;
  const { program, reason } = await choose();
  Deno.env.set(memory, JSON.stringify(program));
  console.log(`process tests run ${[program.path, ...program.args].join(" ")} (${reason})`);
  console.log(await versionOf(program));
  return program;
}

/** The program under test. */
export const program: SelfCommand = await chooseOnce();
