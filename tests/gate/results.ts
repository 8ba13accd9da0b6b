/**
 * The results of suites: read from their output, saved for a resumed run, and printed as a table.
 *
 * @module
 */

import { formatTable, right } from "../../cli/terminal/format.ts";
import { exists } from "../../cli/terminal/paths.ts";
import { installCommands, type RequirementName } from "./requirements.ts";
import type { Suite } from "./suites.ts";

/** A suite that is not made of Deno tests counts as one test. */
export interface Counts {
  readonly passed: number;
  readonly failed: number;
  /** The names of the skipped tests and steps. */
  readonly skipped: readonly string[];
}

export interface Result extends Counts {
  readonly seconds: number;
  /** The requirements whose absence can explain the skips. */
  readonly missing: readonly RequirementName[];
}

export type Status = "passed" | "FAILED" | "skipped" | "not run";

export function countTests(output: string, hasSucceeded: boolean): Counts {
  const summary = output.match(/^(ok|FAILED) \| \d+ passed.*/gm)?.at(-1);
  const count = (word: string): number => Number(summary?.match(`(\\d+) ${word}`)?.[1] ?? 0);
  const skipped = Array.from(
    output.matchAll(/^(?:\S+ =>)? *(.*) \.\.\. ignored \(/gm),
    ([, name]) => name!,
  );
  while (skipped.length < count("ignored")) skipped.push("(see the log)");
  const passed = summary === undefined ? Number(hasSucceeded) : count("passed");
  const isBroken = !hasSucceeded || passed + skipped.length === 0;
  return { passed, failed: Math.max(count("failed"), Number(isBroken)), skipped };
}

function statusOf(result: Result | undefined): Status {
  if (result === undefined) return "not run";
  return result.failed > 0 ? "FAILED" : result.skipped.length > 0 ? "skipped" : "passed";
}

/** The results of one version of the sources. */
export class Results {
  /** The first seed. It is saved, so that a resumed run cannot evade a failing seed. */
  readonly seed: number;
  readonly #directory: string;
  /** Every finished attempt, by command line. */
  readonly #attempts: Record<string, Result[]>;

  /** @param seed Defaults to the saved seed, or to a random one. */
  constructor(directory: string, seed?: number) {
    this.#directory = directory;
    const saved = exists(this.#file) ? JSON.parse(Deno.readTextFileSync(this.#file)) : {};
    this.seed = seed ?? saved.seed ?? 1 + Math.floor(Math.random() * 1e9);
    this.#attempts = saved.attempts ?? {};
  }

  get #file(): string {
    return `${this.#directory}/results.json`;
  }

  save(): void {
    Deno.mkdirSync(this.#directory, { recursive: true });
    const text = JSON.stringify({ seed: this.seed, attempts: this.#attempts });
    Deno.writeTextFileSync(`${this.#file}.new`, text);
    Deno.renameSync(`${this.#file}.new`, this.#file);
  }

  #of(suite: Suite): readonly Result[] {
    return this.#attempts[suite.command] ?? [];
  }

  add(suite: Suite, result: Result): void {
    this.#attempts[suite.command] = [...this.#of(suite), result];
    this.save();
  }

  status(suite: Suite): Status {
    return statusOf(this.#of(suite).at(-1));
  }

  /** The log file for the suite's next attempt. */
  nextLog(suite: Suite): string {
    const name = `${suite.name} ${suite.seeds ?? ""}`.trim().replaceAll(/\W/g, "-");
    return `${this.#directory}/${name}.${this.#of(suite).length + 1}.log`;
  }

  /** The table, the skipped tests, and the missing programs. */
  report(suites: readonly Suite[]): string[] {
    const rows = suites.map((suite) => {
      const last = this.#of(suite).at(-1);
      const failures = this.#of(suite).slice(0, -1).filter(({ failed }) => failed > 0).length;
      const status = statusOf(last) + (failures > 0 ? ` (failed ${failures} before)` : "");
      const numbers = [last?.passed, last?.failed, last?.skipped.length, last?.seconds];
      return [suite.name, status, ...numbers.map((one) => String(one ?? "")), suite.seeds ?? ""];
    });
    const titles = ["suite", "result", ...right("passed", "failed", "skipped", "seconds"), "seeds"];
    const skipped = suites.flatMap((suite) =>
      this.#of(suite).at(-1)?.skipped.map((test) => `  ${suite.name}: ${test}`) ?? []
    );
    const missing = [...new Set(this.#latest(suites).flatMap((result) => result.missing))];
    return [
      ...formatTable(titles, rows),
      "",
      `Skipped tests: ${skipped.length}`,
      ...skipped,
      ...missing.length > 0 ? [`Missing: ${missing.join(", ")}. See docs/TESTING.md`] : [],
      ...installCommands(missing).map((line) => `  ${line}`),
    ];
  }

  totals(suites: readonly Suite[]): string {
    const sum = (key: "passed" | "failed"): number =>
      this.#latest(suites).reduce((total, result) => total + result[key], 0);
    return `${sum("passed")} passed, ${sum("failed")} failed`;
  }

  #latest(suites: readonly Suite[]): Result[] {
    return suites.flatMap((suite) => this.#of(suite).slice(-1));
  }
}
