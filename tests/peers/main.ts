/**
 * The job benchmark: jobs per second through the worker APIs of FlowMQ, BullMQ and pg-boss, with
 * every write synced to disk. It replaces `docs/guide/jobs.json` and `docs/guide/jobs.svg`. With
 * `--results`, it compares FlowMQ and BullMQ with job results kept, and replaces
 * `docs/guide/job_results.json`.
 *
 * Every round starts fresh servers for each system in turn, so that a machine whose speed drifts
 * affects all systems alike. See `load.ts` for the load, and `clients.ts` for the client settings.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { cpus, release, totalmem } from "node:os";
import { resolve } from "node:path";
import type { SelfCommand } from "../../cli/local_cluster/self_command.ts";
import { repositoryRoot } from "../paths.ts";
import type { Shell } from "../process/shell.ts";
import { toolFlags } from "../tool_flags.ts";
import { chartPath, renderChart, resultsPath } from "./chart.ts";
import type { Plan } from "./load.ts";
import { medianRate, type Results, type Run } from "./results.ts";
import { describeSystems, type System } from "./systems.ts";
import { defaultTools, prepareTools, runLoad } from "./tools.ts";

const usage = `Usage: deno task bench jobs [FLAGS]

Needs Linux, redis-server, PostgreSQL and Node.js.

  --program FILE   The FlowMQ executable. Default: dist/flowmq, built if it is out of date.
  --tools DIR      Where the npm packages are installed. Default: dist/peers.
  --prepare        Install them and exit. Later runs need no network.
  --results        Compare only FlowMQ and BullMQ, with the result of every job kept. Writes
                   docs/guide/job_results.json, and does not need PostgreSQL.
  --rounds N       The number of rounds. Default: 3.
  --seconds N      How long each run publishes. Default: 3.
  --out FILE       Write the results to this file, and leave docs/ unchanged.`;

const inFlight = [1, 10, 100];
const keptResultsPath = `${repositoryRoot}docs/guide/job_results.json`;

interface Flags {
  readonly help: boolean;
  readonly prepare: boolean;
  readonly keepsResults: boolean;
  readonly program: string | undefined;
  readonly tools: string;
  readonly rounds: number;
  readonly seconds: number;
  readonly out: string | undefined;
}

function readFlags(args: readonly string[]): Flags {
  const flags = parseArgs(args, {
    boolean: ["help", "prepare", "results"],
    string: ["program", "tools", "rounds", "seconds", "out"],
    default: { tools: defaultTools, rounds: "3", seconds: "3" },
    unknown(name: string) {
      throw new TypeError(`Unknown flag ${name}. See: deno task bench jobs --help`);
    },
  });
  const rounds = Number(flags.rounds);
  if (!(Number.isSafeInteger(rounds) && rounds > 0)) {
    throw new RangeError(`--rounds must be a positive integer: current value is "${flags.rounds}"`);
  }
  const seconds = Number(flags.seconds);
  if (!(Number.isFinite(seconds) && seconds > 0)) {
    throw new RangeError(
      `--seconds must be a positive number: current value is "${flags.seconds}"`,
    );
  }
  const { help, prepare, program, tools, out } = flags;
  return { help, prepare, keepsResults: flags.results, program, tools, rounds, seconds, out };
}

async function chooseProgram(path: string | undefined): Promise<SelfCommand> {
  if (path !== undefined) return { path: resolve(path), args: [] };
  // Importing this module may build the executable.
  return (await import("../process/program.ts")).program;
}

/** Measures every load on fresh servers. @returns One run for each load. */
async function measure(
  system: System,
  shell: Shell,
  { seconds, keepsResults }: Flags,
  interrupted: Promise<never>,
): Promise<Run[]> {
  await using running = await system.start();
  const { servers } = running;
  const plan: Plan = { client: system.client, servers, inFlight, seconds, keepsResults };
  return await runLoad(shell, plan, interrupted);
}

/** Rejects on a signal. The servers have their own process groups, so they do not receive it. */
function interruption(): Promise<never> {
  const { promise, reject } = Promise.withResolvers<never>();
  promise.catch(() => {});
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => reject(new Error(`Interrupted by ${signal}`)));
  }
  return promise;
}

function printRow(label: string, cells: readonly number[]): void {
  console.log(label.padEnd(28) + cells.map((n) => n.toLocaleString("en").padStart(9)).join(""));
}

async function benchmark(flags: Flags, shell: Shell): Promise<Results> {
  const { program, rounds, seconds, keepsResults } = flags;
  const systems = await describeSystems(await chooseProgram(program), shell, keepsResults);
  const interrupted = interruption();
  const runsByRound = new Map<System, Run[][]>(systems.map((system) => [system, []]));
  for (let round = 1; round <= rounds; round++) {
    printRow(`Round ${round}, jobs in flight:`, inFlight);
    for (const system of systems) {
      const runs = await measure(system, shell, flags, interrupted);
      runsByRound.get(system)!.push(runs);
      printRow(`  ${system.name}, ${system.setup}`, runs.map((run) => medianRate([run])));
    }
  }
  return {
    date: new Date().toISOString().slice(0, 10),
    machine: {
      cpu: cpus()[0]!.model.trim(),
      cores: navigator.hardwareConcurrency,
      memoryGiB: Math.round(totalmem() / 2 ** 30),
      os: `${Deno.build.os} ${release()} ${Deno.build.arch}`,
      node: (await shell.output("node --version")).trim(),
    },
    rounds,
    seconds,
    systems: systems.map((system) => {
      const { name, setup, versions, settings } = system;
      const loads = inFlight.map((count, index) => {
        const runs = runsByRound.get(system)!.map((round) => round[index]!);
        return { inFlight: count, jobsPerSecond: medianRate(runs), runs };
      });
      return { name, setup, versions, settings, loads };
    }),
  };
}

async function main(flags: Flags): Promise<void> {
  if (flags.help) return console.log(usage);
  const shell = await prepareTools(flags.tools);
  if (flags.prepare) return;
  const results = await benchmark(flags, shell);
  console.log(`Median jobs per second${flags.keepsResults ? ", with results kept" : ""}:`);
  for (const { name, setup, loads } of results.systems) {
    printRow(`  ${name}, ${setup}`, loads.map(({ jobsPerSecond }) => jobsPerSecond));
  }
  const path = flags.out ?? (flags.keepsResults ? keptResultsPath : resultsPath);
  await Deno.writeTextFile(path, `${JSON.stringify(results, null, 2)}\n`);
  if (flags.out === undefined && !flags.keepsResults) {
    await Deno.writeTextFile(chartPath, renderChart(results));
  }
}

await main(toolFlags(readFlags));
