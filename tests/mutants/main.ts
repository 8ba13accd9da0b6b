/**
 * Mutation testing: applies known bugs to a copy of the sources, one at a time, and checks that a
 * simulator or a test kills each.
 *
 * ```text
 * --only NAME  this mutant; can be repeated
 * --part I/N   every Nth mutant, starting with the Ith
 * --by NAME    with this simulator or test file, instead of the mutant's own
 * --seed N     search from this seed, instead of the recorded seed and then from 1
 * --seeds N    the most seeds to run per mutant
 * --record     save the killing seeds in killing_seeds.json
 * --types      type-check each mutant first
 * --json       print a line of JSON per mutant
 * ```
 *
 * Finally, every seed and test that killed a mutant runs on an unmodified copy, and must pass. Exit
 * code 0 means that every mutant was killed, with no false alarm.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { positiveInteger, selectPart, toolFlags } from "../tool_flags.ts";
import { checkTypes, runSimulator, runTest, type Verdict } from "./detectors.ts";
import { seedsWith } from "./features.ts";
import { readKillingSeeds, recordKillingSeed } from "./killing_seeds.ts";
import type { Detector, Mutant, SimulatorName } from "./mutant.ts";
import { MUTANTS } from "./mutants.ts";
import { Workspace } from "./workspace.ts";

/** A mutant that passes this many seeds has survived. */
const SEEDS_MAX: Readonly<Record<SimulatorName, number>> = {
  cluster: 1_000,
  core: 10_000,
  amqp: 50,
};

interface Flags {
  readonly mutants: readonly Mutant[];
  readonly by: Detector | undefined;
  readonly seed: number | undefined;
  readonly seeds: number | undefined;
  readonly record: boolean;
  readonly types: boolean;
  readonly json: boolean;
}

/** The result for one mutant. */
interface Row {
  readonly name: string;
  readonly by: Detector;
  readonly verdict: Verdict;
  readonly seconds: number;
}

function readFlags(args: readonly string[]): Flags {
  const flags = parseArgs(args, {
    boolean: ["record", "types", "json"],
    string: ["only", "by", "seed", "seeds", "part"],
    collect: ["only"],
    unknown(name: string) {
      throw new TypeError(`Unknown flag ${name}`);
    },
  });
  const only = (flags.only as string[]).map(mutantNamed);
  if (flags.record && flags.by !== undefined) {
    throw new RangeError("--record saves the seeds of each mutant's own simulator: remove --by");
  }
  return {
    mutants: selectPart(only.length > 0 ? only : MUTANTS, flags.part),
    by: flags.by === undefined ? undefined : detectorNamed(flags.by),
    seed: positiveInteger("--seed", flags.seed),
    seeds: positiveInteger("--seeds", flags.seeds),
    record: flags.record,
    types: flags.types,
    json: flags.json,
  };
}

function mutantNamed(name: string): Mutant {
  const mutant = MUTANTS.find((one) => one.name === name);
  if (mutant !== undefined) return mutant;
  throw new RangeError(`--only must name a mutant: current value is "${name}"`);
}

function detectorNamed(name: string): Detector {
  if (Object.hasOwn(SEEDS_MAX, name)) return name as SimulatorName;
  if (name.endsWith("_test.ts")) return { file: name };
  throw new RangeError(
    `--by must be ${Object.keys(SEEDS_MAX).join(", ")} or a test file: current value is "${name}"`,
  );
}

/** The seeds to run for a mutant, in order. */
function seedsFor(mutant: Mutant, by: SimulatorName, flags: Flags): number[] {
  const count = flags.seeds ?? SEEDS_MAX[by];
  const needs = by === "cluster" ? mutant.needs ?? [] : [];
  const usesRecord = flags.seed === undefined && by === mutant.foundBy;
  const recorded = usesRecord ? readKillingSeeds()[mutant.name] : undefined;
  const searched = seedsWith(needs, flags.seed ?? 1).take(count);
  return [...new Set([...(recorded === undefined ? [] : [recorded]), ...searched])].slice(0, count);
}

async function timed(name: string, by: Detector, run: () => Promise<Verdict>): Promise<Row> {
  const startedMs = performance.now();
  const verdict = await run();
  return { name, by, verdict, seconds: (performance.now() - startedMs) / 1000 };
}

function runMutant(workspace: Workspace, mutant: Mutant, flags: Flags): Promise<Row> {
  const { root } = workspace;
  const by = flags.by ?? mutant.foundBy;
  const files = workspace.plant(mutant);
  return timed(mutant.name, by, async () => {
    const typeError = flags.types ? await checkTypes(root, files) : undefined;
    if (typeError !== undefined) return typeError;
    if (typeof by !== "string") return await runTest(root, by);
    return await runSimulator(root, by, seedsFor(mutant, by, flags));
  });
}

/** The control: repeats the seeds and tests that killed mutants, on the unmodified code. */
async function* runControls(workspace: Workspace, kills: readonly Row[]): AsyncIterable<Row> {
  const { root } = workspace;
  workspace.restore();
  for (const rows of Map.groupBy(kills, ({ by }) => JSON.stringify(by)).values()) {
    const { by } = rows[0]!;
    const seeds = [...new Set(rows.flatMap(({ verdict }) => verdict.seed ?? []))];
    yield await timed(
      "(no mutant)",
      by,
      () => typeof by === "string" ? runSimulator(root, by, seeds) : runTest(root, by),
    );
  }
}

function line(name: string, result: string, seconds: string, details: string): string {
  return `${name.padEnd(52)} ${result.padEnd(7)} ${seconds.padStart(7)}  ${details}`;
}

function report({ name, by, verdict, seconds }: Row): string {
  const { kind, message, seed, seeds } = verdict;
  const details = [typeof by === "string" ? by : by.file];
  if (seeds !== undefined) {
    details.push(kind === "failed" ? `seed ${seed} (${seeds} run)` : `${seeds} run`);
  }
  if (message !== undefined) details.push(kind === "failed" ? shorten(message) : message);
  return line(name, kind, seconds.toFixed(1), details.join(": "));
}

/** Shortens a failure message to the invariant and a brief description. */
function shorten(message: string): string {
  const text = message.replaceAll(/\s+/g, " ");
  return text.length > 160 ? `${text.slice(0, 159)}…` : text;
}

async function main(): Promise<number> {
  const flags = toolFlags(readFlags);
  using workspace = new Workspace();
  const print = (row: Row) => console.log(flags.json ? JSON.stringify(row) : report(row));
  if (!flags.json) console.log(line("mutant", "tests", "seconds", "details"));
  const kills: Row[] = [];
  const survivors: string[] = [];
  for (const mutant of flags.mutants) {
    const row = await runMutant(workspace, mutant, flags);
    print(row);
    const { kind, seed } = row.verdict;
    if (kind === "failed") kills.push(row);
    else survivors.push(mutant.name);
    if (flags.record && kind === "failed" && seed !== undefined) recordKillingSeed(row.name, seed);
  }
  let hasFalseAlarm = false;
  for await (const row of runControls(workspace, kills)) {
    print(row);
    hasFalseAlarm ||= row.verdict.kind !== "passed";
  }
  if (!flags.json) {
    console.log(`${kills.length} of ${flags.mutants.length} mutants were killed`);
    if (survivors.length > 0) console.log(`SURVIVED: ${survivors.join(" ")}`);
    if (hasFalseAlarm) console.log("The unmodified code FAILED");
  }
  return survivors.length > 0 || hasFalseAlarm ? 1 : 0;
}

if (import.meta.main) Deno.exit(await main());
