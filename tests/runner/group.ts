/**
 * Runs a group of tests in one `deno test` process, and combines the reports of several groups.
 *
 * @module
 */

import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { pathToFileURL } from "node:url";
import { stripVTControlCharacters } from "node:util";
import { exists } from "../../cli/terminal/paths.ts";
import { BATCH_FLAGS } from "../../lib/runtime/platforms/v8_flags.ts";
import { repositoryRoot } from "../paths.ts";
import type { FileTimes } from "./file_times.ts";

export interface GroupOptions {
  /** More flags for `deno test`. */
  readonly flags: readonly string[];
  /** Receives each test's result as it arrives. */
  readonly print: (line: string) => void;
  /** Terminates the process. */
  readonly signal?: AbortSignal;
}

export interface GroupResult {
  readonly passed: number;
  readonly failed: number;
  readonly ignored: number;
  /** The report of the failures; empty if there are none. */
  readonly errors: string;
  /** Absent after a failure, which can make a file much faster or slower. */
  readonly times?: FileTimes;
}

/** The flags of `deno test` that every suite needs. */
export const PRELOADS: readonly string[] = [
  "--preload=tests/guards.ts",
  "--preload=tests/fixed_seed.ts",
  "--preload=tests/quiet_failures.ts",
];

const TEST_ARGUMENTS = [
  "test",
  "--allow-all",
  "--config=deno.json",
  // `deno task check` checks the types of the tests and the examples.
  "--no-check",
  BATCH_FLAGS,
  ...PRELOADS,
];

/** The module that loads a group's files. It deletes itself, and saves their times at the end. */
function entrySource(paths: readonly string[], timesPath: string): string {
  return [
    `import { fileTimes } from ${JSON.stringify(import.meta.resolve("../guards.ts"))};`,
    ...paths.map((path) => `import ${JSON.stringify(pathToFileURL(path))};`),
    "Deno.removeSync(import.meta.filename);",
    `addEventListener("unload", () =>`,
    `  Deno.writeTextFileSync(${JSON.stringify(timesPath)}, JSON.stringify(fileTimes)));`,
  ].join("\n");
}

/** Runs test files, given by their absolute paths, in one isolate. */
export async function runFiles(
  paths: readonly string[],
  options: GroupOptions,
): Promise<GroupResult> {
  const directory = Deno.makeTempDirSync({ prefix: "flowmq-test-group-" });
  const [entry, timesPath] = [`${directory}/entry.js`, `${directory}/times.json`];
  try {
    Deno.writeTextFileSync(entry, entrySource(paths, timesPath));
    const result = await runDenoTest([entry], options);
    if (result.failed > 0) return result;
    // Deno reports success if a file exits with 0 while it loads. The entry then still exists.
    if (exists(entry)) {
      const errors = `One of these files exited while loading, so none ran:\n${paths.join("\n")}`;
      return { ...result, failed: 1, errors };
    }
    return exists(timesPath)
      ? { ...result, times: JSON.parse(Deno.readTextFileSync(timesPath)) }
      : result;
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

/** Runs the examples in the comments of modules, and in Markdown pages. */
export function runExamples(paths: readonly string[], options: GroupOptions): Promise<GroupResult> {
  return runDenoTest(["--doc", ...paths], options);
}

async function runDenoTest(args: readonly string[], options: GroupOptions): Promise<GroupResult> {
  const child = new Deno.Command(Deno.execPath(), {
    args: [...TEST_ARGUMENTS, ...options.flags, ...args],
    cwd: repositoryRoot,
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
    ...(options.signal && { signal: options.signal }),
  }).spawn();
  const stderr = new Response(child.stderr).text();
  const report: string[] = [];
  let [planned, summary, lastTest] = [0, "", "none"];
  for await (const line of createInterface({ input: Readable.from(child.stdout) })) {
    const plain = stripVTControlCharacters(line);
    const plan = /^running (\d+) tests? from /.exec(plain);
    lastTest = /^(\S.*?) \.\.\./.exec(plain)?.[1] ?? lastTest;
    if (plan !== null) planned += Number(plan[1]);
    else if (/^(ok|FAILED) \| \d+ passed/.test(plain)) summary = plain;
    else if (report.length > 0 || plain.trim() === "ERRORS") report.push(line);
    else if (plain !== "") options.print(line);
  }
  const { success, code, signal } = await child.status;
  const count = (word: string): number => Number(summary.match(`(\\d+) ${word}`)?.[1] ?? 0);
  const result = { passed: count("passed"), failed: count("failed"), ignored: count("ignored") };
  const isComplete = summary !== "" && result.passed + result.ignored >= planned;
  if (result.failed === 0 && !(success && isComplete)) {
    result.failed = 1;
    report.push(
      await stderr,
      `deno test ended with ${signal ?? `exit code ${code}`}, and may not have run all tests. ` +
        `The last one that started: ${lastTest}`,
    );
  }
  // The name of each test has its real location.
  return { ...result, errors: report.join("\n").replaceAll(/=> \S*guards\.ts:\d+:\d+/g, "") };
}

/** The failures of all groups, followed by one summary line in the format of `deno test`. */
export function summarize(
  results: readonly GroupResult[],
  seconds: number,
): { readonly text: string; readonly isOk: boolean } {
  const sum = (key: "passed" | "failed" | "ignored"): number =>
    results.reduce((total, result) => total + result[key], 0);
  const lines = results.map(({ errors }) => errors).filter((errors) => errors !== "");
  const isEmpty = sum("passed") + sum("failed") + sum("ignored") === 0;
  if (isEmpty) lines.push("No test ran. Check the paths and --filter.");
  const isOk = sum("failed") === 0 && !isEmpty;
  const counts = `${sum("passed")} passed | ${sum("failed")} failed | ${sum("ignored")} ignored`;
  lines.push("", `${isOk ? "ok" : "FAILED"} | ${counts} (${seconds.toFixed(0)}s)`);
  return { text: lines.join("\n"), isOk };
}
