/**
 * `deno task gate`: runs every suite that has not passed with its current inputs. A release needs
 * it to pass.
 *
 * @module
 */

import { dirname } from "node:path";
import { parseArgs } from "@std/cli/parse-args";
import { exists } from "../../cli/terminal/paths.ts";
import { runProgram } from "../../packaging/run_program.ts";
import { repositoryRoot } from "../paths.ts";
import { removeUnpackedCopies } from "../process/unpacked_copies.ts";
import { isTestFile } from "../runner/test_files.ts";
import { stopSignal } from "../stop_signal.ts";
import { positiveInteger, toolFlags } from "../tool_flags.ts";
import { describeTools, runTool } from "../tools.ts";
import { Sources } from "./inputs.ts";
import { type ProgramName, PROGRAMS } from "./programs.ts";
import { CONDA_PREFIX, installCommands } from "./requirements.ts";
import { Results } from "./results.ts";
import { runSuite, schedule } from "./run_suites.ts";
import { ciSuites, releaseSuites, type Suite } from "./suites.ts";

const USAGE = `Usage: deno task gate [SUITE...] [flags]
       deno task gate run PROGRAM [its flags]

Runs every suite, or the named ones: "faults" selects faults:1, faults:2 and so on. Run it again to
resume: a suite that has passed is repeated only after one of its input files has changed.

  --ci                 Only the suites of .ci/run
  --allow-skips NAMES  Pass although these skip tests: suites or paths of test files, with commas
  --install            First install missing programs, with apt-get and micromamba
  --seed N             The first seed (default: random, and the same when resuming)
  --scale N            Multiply the length of random searches (default: 1)
  --jobs N             The number of suites that run at once (default: 2)
  --rerun              Also repeat the suites that have passed
  --status             Print the table, and run nothing
  --list               Print the names of the suites, and run nothing

"run" starts one program with your flags, shows its output, and saves no result:

${describeTools(PROGRAMS)}`;

/** The variables that describe the machine. Any other could shorten a suite unnoticed. */
const KEPT_VARIABLES = [
  "FLOWMQ_COMPILE_COMMAND",
  "FLOWMQ_FLOWER_SOURCE",
  "FLOWMQ_STANDALONE_COMMAND",
  "FLOWMQ_TEST_DATA",
];

const STORE = `${repositoryRoot}dist/gate`;

/** The commit, followed by `+` if there are uncommitted changes. */
async function sourceVersion(): Promise<string> {
  const commit = (await runProgram("git", ["rev-parse", "HEAD"])).slice(0, 12);
  return await runProgram("git", ["status", "--porcelain"]) === "" ? commit : `${commit}+`;
}

function named(suites: readonly Suite[], names: readonly string[]): Suite[] {
  const matches = (suite: Suite, name: string): boolean => `${suite.name}:`.startsWith(`${name}:`);
  const unknown = names.find((name) => !suites.some((suite) => matches(suite, name)));
  if (unknown !== undefined) {
    const known = suites.map(({ name }) => name).join(" ");
    throw new RangeError(`Unknown suite "${unknown}". Name some of: ${known}`);
  }
  return suites.filter((suite) => names.some((name) => matches(suite, name)));
}

interface Plan {
  readonly version: string;
  readonly sources: Sources;
  readonly results: Results;
  readonly suites: readonly Suite[];
  readonly areNamed: boolean;
  readonly isComplete: boolean;
  readonly maySkip: { readonly suites: readonly Suite[]; readonly files: readonly string[] };
  readonly jobs: number;
  readonly flags: Readonly<Record<"install" | "rerun" | "status" | "list", boolean>>;
}

function readPlan(args: readonly string[], version: string, sources: Sources): Plan {
  const flags = parseArgs(args, {
    string: ["allow-skips", "seed", "scale", "jobs"],
    collect: ["allow-skips"],
    boolean: ["ci", "install", "rerun", "status", "list"],
    unknown(word: string): void {
      if (word.startsWith("-")) throw new TypeError(`Unknown flag ${word}\n\n${USAGE}`);
    },
  });
  const results = new Results(
    STORE,
    ({ command }) => sources.fingerprintOf(command),
    positiveInteger("--seed", flags.seed),
  );
  const ci = ciSuites(version);
  const all = [...ci, ...releaseSuites(results.seed, positiveInteger("--scale", flags.scale) ?? 1)];
  const offered = flags.ci ? ci : all;
  const areNamed = flags._.length > 0;
  const suites = areNamed ? named(offered, flags._.map(String)) : offered;
  const isComplete = suites.length === all.length;
  if (isComplete && version.includes("+") && !flags.list && !flags.status) {
    throw new Error("The checkout has uncommitted changes. Commit them, or name some suites.");
  }
  const skips: string[] = flags["allow-skips"].flatMap((names: string) => names.split(","));
  const isFile = (name: string): boolean => isTestFile(name) && exists(repositoryRoot + name);
  const maySkip = {
    suites: named(all, skips.filter((name) => !isFile(name))),
    files: skips.filter(isFile),
  };
  const jobs = positiveInteger("--jobs", flags.jobs) ?? 2;
  return { version, sources, results, suites, areNamed, isComplete, maySkip, jobs, flags };
}

function prepareEnvironment(): void {
  for (const name of Object.keys(Deno.env.toObject())) {
    if (name.startsWith("FLOWMQ_") && !KEPT_VARIABLES.includes(name)) Deno.env.delete(name);
  }
  addPrograms();
}

/** Puts this Deno, and the programs that `--install` has added, on the `PATH`. */
function addPrograms(): void {
  Deno.env.set("PATH", `${dirname(Deno.execPath())}:${Deno.env.get("PATH")}:${CONDA_PREFIX}/bin`);
}

/** @returns Whether every installation succeeded. */
async function install(suites: readonly Suite[]): Promise<boolean> {
  const names = suites.flatMap(({ needs = [], uses = [] }) => [...needs, ...uses]);
  for (const line of installCommands(names)) {
    const options = { args: ["-c", line], env: { DEBIAN_FRONTEND: "noninteractive" } };
    if ((await new Deno.Command("sh", options).spawn().status).success) continue;
    console.log(`The installation failed: ${line}`);
    return false;
  }
  return true;
}

/** The part of a log that shows the failure. */
function excerpt(log: string): string {
  const lines = Deno.readTextFileSync(log).split("\n").filter((line) => line !== "");
  const errors = lines.findIndex((line) => line.trim() === "ERRORS");
  const shown = errors < 0 ? lines.slice(-60) : lines.slice(errors + 1, errors + 61);
  return shown.map((line) => `  ${line.slice(0, 300)}`).join("\n");
}

function isAccepted({ results, maySkip }: Plan, suite: Suite): boolean {
  const status = results.status(suite);
  const isAllowed = (test: string): boolean =>
    maySkip.suites.includes(suite) || maySkip.files.some((file) => test.startsWith(`${file}:`));
  return status === "passed" || status === "skipped" && results.skipped(suite).every(isAllowed);
}

/** Runs the suites that remain. @returns Whether all of them finished. */
async function runRemaining(plan: Plan): Promise<boolean> {
  const { sources, results, suites, flags } = plan;
  const remaining = suites.filter((suite) => flags.rerun || !isAccepted(plan, suite));
  if (flags.install && !await install(remaining)) return false;
  results.save();
  console.log(`Running ${remaining.length} of ${suites.length} suites. Logs: ${STORE}`);
  const signal = stopSignal();
  const hasChanged = ({ command }: Suite, now: Sources): boolean =>
    now.fingerprintOf(command) !== sources.fingerprintOf(command);
  const next = remaining.map((suite) => ({ ...results.next(suite), runs: suite.runs }))
    // The user waits for a named suite, so it does not run at the lowest priority.
    .map(({ runs, ...suite }) =>
      !runs || plan.areNamed && runs === "background" ? suite : { ...suite, runs }
    );
  await schedule(next, plan.jobs, async (suite) => {
    if (signal.aborted || hasChanged(suite, await Sources.read())) return;
    console.log(`started ${suite.name}: ${suite.command}`);
    const log = results.nextLog(suite);
    const result = await runSuite(suite, log, signal);
    if (result === undefined) return;
    if (hasChanged(suite, await Sources.read())) return console.log(`discarded ${suite.name}`);
    results.add(suite, result);
    console.log(`${results.status(suite)} ${suite.name} (${result.seconds} s)`);
    if (result.failed > 0) console.log(`${excerpt(log)}\n  The whole log: ${log}`);
  });
  removeUnpackedCopies(`${repositoryRoot}dist/flowmq`);
  const now = await Sources.read();
  const changed = suites.filter((suite) => hasChanged(suite, now)).map(({ name }) => name);
  if (changed.length > 0) {
    console.log(`The inputs of these suites changed during the run: ${changed.join(" ")}`);
  }
  const hasFinished = !signal.aborted && changed.length === 0;
  if (!hasFinished) console.log("The run is incomplete. Run it again to resume.");
  return hasFinished;
}

async function runNamed([name = "", ...args]: readonly string[]): Promise<number> {
  if (!Object.hasOwn(PROGRAMS, name)) {
    console.error(`Unknown program "${name}". Name one of:\n\n${describeTools(PROGRAMS)}`);
    return 2;
  }
  addPrograms();
  return await runTool(PROGRAMS[name as ProgramName], args);
}

async function main(): Promise<number> {
  if (Deno.args[0] === "run" && !/^(-h|--help)$/.test(Deno.args[1] ?? "")) {
    return await runNamed(Deno.args.slice(1));
  }
  if (Deno.args.includes("--help") || Deno.args.includes("-h")) {
    console.log(USAGE);
    return 0;
  }
  // Two runs would overwrite each other's results, so the lock precedes reading them.
  Deno.mkdirSync(STORE, { recursive: true });
  using lock = Deno.openSync(`${STORE}/lock`, { create: true, write: true });
  const isOnlyRun = lock.tryLockSync(true);
  const [version, sources] = await Promise.all([sourceVersion(), Sources.read()]);
  const plan = toolFlags((args) => readPlan(args, version, sources));
  const { results, suites, flags } = plan;
  if (flags.list) {
    for (const { name } of suites) console.log(name);
    return 0;
  }
  if (!flags.status && !isOnlyRun) {
    console.error("Another gate is running in this checkout. Stop it, or watch it with --status.");
    return 1;
  }
  prepareEnvironment();
  const hasFinished = flags.status || await runRemaining(plan);
  const rejected = suites.filter((suite) => !isAccepted(plan, suite));
  const hasPassed = hasFinished && rejected.length === 0;
  console.log(["", ...results.report(suites)].join("\n"));
  const skips = suites.filter((suite) => results.status(suite) === "skipped");
  if (skips.some((suite) => rejected.includes(suite))) {
    console.log(`To accept the skips: --allow-skips ${skips.map(({ name }) => name).join(",")}`);
  }
  const subject = plan.isComplete ? "The release gate" : "The selected suites";
  const time = flags.status ? "" : ` This run took ${Math.round(performance.now() / 1_000)} s.`;
  console.log(
    `${subject} ${
      hasPassed ? "passed" : isOnlyRun ? "did NOT pass" : "did not finish yet"
    } on ${version}.${time}`,
  );
  console.log(results.totals(suites));
  return hasPassed ? 0 : 1;
}

Deno.exit(await main());
