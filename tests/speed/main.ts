/**
 * `deno task bench compare`: measures this version against older executables, and prints the
 * ratios. Each file in `rows/` exports its workloads as `rows`.
 *
 * @module
 */

import { parseArgs } from "@std/cli/parse-args";
import { basename, resolve } from "node:path";
import { versionOf } from "../program_version.ts";
import { exists } from "../../cli/terminal/paths.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { toolFlags } from "../tool_flags.ts";
import { type Contender, formatComparison, interleave } from "./comparison.ts";
import type { Row } from "./row.ts";

const rows = await loadRows();

const usage = `Usage: deno task bench compare --against FILE [FLAGS]

Measures this version and older executables in turns, on fresh nodes. Needs Linux.

  --against FILE   An older executable, such as the fastest release. Can be repeated.
  --program FILE   This version's executable. Default: dist/flowmq, built if it is out of date.
  --rows A,B       The workloads. Default: all.
  --rounds N       The number of rounds. Default: 3.
  --references     Also measure what a row is judged against, such as RabbitMQ or BullMQ.

Rows: ${rows.map(({ name }) => name).join(", ")}`;

interface Flags {
  readonly help: boolean;
  readonly references: boolean;
  readonly program: string | undefined;
  readonly against: readonly string[];
  readonly rows: readonly Row[];
  readonly rounds: number;
}

async function loadRows(): Promise<Row[]> {
  const folder = new URL("rows/", import.meta.url);
  const names = [...Deno.readDirSync(folder)].map(({ name }) => name).sort();
  const modules: { rows: readonly Row[] }[] = await Promise.all(
    names.map((name) => import(new URL(name, folder).href)),
  );
  return modules.flatMap((module) => module.rows);
}

function readFlags(args: readonly string[]): Flags {
  const flags = parseArgs(args, {
    boolean: ["help", "references"],
    string: ["program", "against", "rows", "rounds"],
    collect: ["against"],
    default: { rounds: "3" },
    unknown(name: string) {
      throw new TypeError(`Unknown argument ${name}. See: deno task bench compare --help`);
    },
  });
  const rounds = Number(flags.rounds);
  if (!(Number.isSafeInteger(rounds) && rounds > 0)) {
    throw new RangeError(`--rounds must be a positive integer: current value is "${flags.rounds}"`);
  }
  return {
    help: flags.help,
    references: flags.references,
    program: flags.program === undefined ? undefined : executableAt(flags.program),
    against: flags.against.map(executableAt),
    rows: flags.rows?.split(",").map(rowNamed) ?? rows,
    rounds,
  };
}

function executableAt(path: string): string {
  if (path !== "" && exists(path)) return resolve(path);
  throw new RangeError(`Executable "${path}" not found. Name the file of a FlowMQ release`);
}

function rowNamed(name: string): Row {
  const row = rows.find((row) => row.name === name);
  if (row !== undefined) return row;
  throw new RangeError(`Unknown row "${name}". See: deno task bench compare --help`);
}

async function ownExecutable(): Promise<string> {
  // Importing this module may build the executable.
  const { program } = await import("../process/program.ts");
  if (program.args.length === 0) return program.path;
  throw new Error("There is no executable. Build it with: deno task compile");
}

/** Returns whether every row was measured. */
async function compare({ program, against, rows, rounds, references }: Flags): Promise<boolean> {
  const programs = [program ?? await ownExecutable(), ...against];
  for (const path of programs) console.log(`${path}: ${await versionOf({ path, args: [] })}`);
  console.log(`Scripts: Deno ${Deno.version.deno}\n`);
  let isComplete = true;
  for (const row of rows) {
    const contenders = programs.map((path, at): Contender => ({
      name: at === 0 ? "this version" : basename(path),
      measure: () => row.measure(path),
    }));
    if (references && row.reference !== undefined) contenders.push(row.reference);
    try {
      const runs = await interleave(contenders, rounds);
      const names = contenders.map(({ name }) => name);
      console.log(`${formatComparison(row.name, names, runs).join("\n")}\n`);
    } catch (error) {
      console.error(`Row ${row.name} failed: ${messageOf(error)}\n`);
      isComplete = false;
    }
  }
  return isComplete;
}

const flags = toolFlags(readFlags);
if (flags.help) console.log(usage);
else Deno.exit(await compare(flags) ? 0 : 1);
