/**
 * Runs a group of tests in one `deno test` process, and combines the reports of several groups.
 *
 * @module
 */

import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { stripVTControlCharacters } from "node:util";
import { repositoryRoot } from "../paths.ts";

export interface GroupResult {
  readonly passed: number;
  readonly failed: number;
  readonly ignored: number;
  /** Deno's report of the failures; empty if there are none. */
  readonly errors: string;
}

const TEST_ARGUMENTS = [
  "test",
  "--allow-all",
  "--config=deno.json",
  // `deno task check` checks the types of the tests and the examples.
  "--no-check",
  "--preload=tests/guards.ts",
  "--preload=tests/fixed_seed.ts",
];

/** Prints each test's result as it arrives, and returns the failures for the final report. */
export async function runGroup(
  args: readonly string[],
  print: (line: string) => void,
): Promise<GroupResult> {
  const child = new Deno.Command(Deno.execPath(), {
    args: [...TEST_ARGUMENTS, ...args],
    cwd: repositoryRoot,
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const stderr = new Response(child.stderr).text();
  const report: string[] = [];
  let summary = "";
  for await (const line of createInterface({ input: Readable.from(child.stdout) })) {
    const plain = stripVTControlCharacters(line);
    if (/^(ok|FAILED) \| \d+ passed/.test(plain)) summary = plain;
    else if (report.length > 0 || plain.trim() === "ERRORS") report.push(line);
    else if (!/^(running \d+ tests? from .*)?$/.test(plain)) print(line);
  }
  const { success, code, signal } = await child.status;
  const count = (word: string): number => Number(summary.match(`(\\d+) ${word}`)?.[1] ?? 0);
  const result = { passed: count("passed"), failed: count("failed"), ignored: count("ignored") };
  if (result.failed > 0 || success && summary !== "") {
    return { ...result, errors: report.join("\n") };
  }
  // The process crashed, a module did not load, or a test exited: the remaining tests did not run.
  report.push(await stderr, `deno test ended early, with ${signal ?? `exit code ${code}`}`);
  return { ...result, failed: 1, errors: report.join("\n") };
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
