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
  /** The first failures, if there are any. */
  readonly causes?: readonly string[];
}

export type Status = "passed" | "FAILED" | "skipped" | "pending";

/** A finished run of a suite. Other seeds give the suite another command. */
type Attempt = Suite & Result & { readonly fingerprint: string };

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

/** The names and messages of the first failed tests or seeds, or else the end of the output. */
export function causesOf(output: string): string[] {
  const found = output.match(/^.+\nerror: .*|^seed \d+ FAILED.*\n.*/gm)?.slice(0, 3).join("\n");
  const lines = found?.split("\n") ?? output.trimEnd().split("\n").slice(-3);
  return lines.map((line) => line.trim().slice(0, 200));
}

function statusOf(result: Result | undefined): Status {
  if (result === undefined) return "pending";
  return result.failed > 0 ? "FAILED" : result.skipped.length > 0 ? "skipped" : "passed";
}

/** A failure stands until its own command and seed pass. */
function openFailure(attempts: readonly Attempt[]): Attempt | undefined {
  const latest = new Map(attempts.map((one) => [`${one.commitSeed} ${one.command}`, one]));
  return latest.values().find(({ failed }) => failed > 0);
}

/** The saved results. Only those count whose suites still have the same inputs. */
export class Results {
  /** The first seed. It is saved, so that a resumed run cannot evade a failing seed. */
  readonly seed: number;
  readonly #directory: string;
  readonly #fingerprintOf: (suite: Suite) => string;
  readonly #attempts: Attempt[];

  /**
   * @param fingerprintOf Identifies the current inputs of a suite.
   * @param seed Defaults to the saved seed, or to a random one.
   */
  constructor(directory: string, fingerprintOf: (suite: Suite) => string, seed?: number) {
    this.#directory = directory;
    this.#fingerprintOf = fingerprintOf;
    const saved = exists(this.#file) ? JSON.parse(Deno.readTextFileSync(this.#file)) : {};
    this.seed = seed ?? saved.seed ?? 1 + Math.floor(Math.random() * 1e9);
    this.#attempts = saved.attempts ?? [];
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

  #of(suite: Suite): Attempt[] {
    const current = this.#fingerprintOf(suite);
    return this.#everyAttempt(suite).filter(({ fingerprint }) => fingerprint === current);
  }

  #everyAttempt(suite: Suite): Attempt[] {
    return this.#attempts.filter(({ name }) => name === suite.name);
  }

  /** The attempt that counts. */
  #deciding(suite: Suite): Attempt | undefined {
    const attempts = this.#of(suite);
    return openFailure(attempts) ??
      attempts.findLast(({ command }) => command === suite.command);
  }

  add(suite: Suite, result: Result): void {
    this.#attempts.push({ ...suite, ...result, fingerprint: this.#fingerprintOf(suite) });
    this.save();
  }

  status(suite: Suite): Status {
    return statusOf(this.#deciding(suite));
  }

  /** The suite as it must run next: with the seeds of a failure that no fix has been tested on. */
  next(suite: Suite): Suite {
    // If more than its numbers differ, the failed command may no longer exist.
    const shapeOf = ({ command }: Suite): string => command.replaceAll(/\d+/g, "");
    const earlier = this.#everyAttempt(suite).filter((one) => shapeOf(one) === shapeOf(suite));
    return openFailure(this.#of(suite)) ?? openFailure(earlier) ?? suite;
  }

  /** The names of the tests that the suite skipped. */
  skipped(suite: Suite): readonly string[] {
    return this.#deciding(suite)?.skipped ?? [];
  }

  /** The log file for the suite's next attempt. */
  nextLog(suite: Suite): string {
    const number = this.#everyAttempt(suite).length + 1;
    return `${this.#directory}/${suite.name.replace(":", "-")}.${number}.log`;
  }

  /**
   * The table, the skipped tests, the missing programs and the failures. Those come last, because a
   * CI service may keep only the end of the output.
   */
  report(suites: readonly Suite[]): string[] {
    const rows = suites.map((suite) => {
      const last = this.#deciding(suite);
      const failures = this.#of(suite).filter((one) => one !== last && one.failed > 0).length;
      const isOutdated = this.#of(suite).length === 0 && this.#everyAttempt(suite).length > 0;
      const status = statusOf(last) + (isOutdated ? " (inputs changed)" : "") +
        (failures > 0 ? ` (failed ${failures} before)` : "");
      const numbers = [last?.passed, last?.failed, last?.skipped.length, last?.seconds];
      const { seeds = "" } = last ?? suite;
      return [suite.name, status, ...numbers.map((one) => String(one ?? "")), seeds];
    });
    const titles = ["suite", "result", ...right("passed", "failed", "skipped", "seconds"), "seeds"];
    const skipped = suites.flatMap((suite) =>
      this.skipped(suite).map((test) => `  ${suite.name}: ${test}`)
    );
    const missing = [...new Set(this.#latest(suites).flatMap((result) => result.missing))];
    return [
      ...formatTable(titles, rows),
      "",
      `Skipped tests: ${skipped.length}`,
      ...skipped,
      ...missing.length > 0
        ? [`Missing: ${missing.join(", ")}. See docs/internals/testing.md`]
        : [],
      ...installCommands(missing).map((line) => `  ${line}`),
      ...suites.flatMap((suite) =>
        this.#deciding(suite)?.causes?.map((line) => `${suite.name}: ${line}`) ?? []
      ),
    ];
  }

  totals(suites: readonly Suite[]): string {
    const sum = (key: "passed" | "failed"): number =>
      this.#latest(suites).reduce((total, result) => total + result[key], 0);
    return `${sum("passed")} passed, ${sum("failed")} failed`;
  }

  #latest(suites: readonly Suite[]): Result[] {
    return suites.flatMap((suite) => this.#deciding(suite) ?? []);
  }
}
