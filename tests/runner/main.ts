/**
 * `deno task test`: runs `deno test` with many test files per isolate.
 * `docs/internals/design/testing.md` has the reasons.
 *
 * @module
 */

import { relative, resolve } from "node:path";
import { formatMany } from "../../cli/terminal/format.ts";
import { exists } from "../../cli/terminal/paths.ts";
import { repositoryRoot } from "../paths.ts";
import { type RunSize, SIZE_VARIABLE } from "../search_size.ts";
import { stopSignal } from "../stop_signal.ts";
import { toolFlags } from "../tool_flags.ts";
import {
  balance,
  type FileTimes,
  recordTimes,
  saveDefaultTimes,
  slowestFiles,
  timeEstimator,
} from "./file_times.ts";
import { type GroupOptions, runExamples, runFiles, summarize } from "./group.ts";
import { QuietOutput } from "./quiet_output.ts";
import {
  hasExamples,
  hasPropertyTests,
  isInQuickRun,
  isInSlowRun,
  isTestFile,
  isWithin,
  listFiles,
  SEPARATE_SUITES,
} from "./test_files.ts";

const USAGE = `deno task test                all but the slow files, and samples of long searches
deno task test --slow         the slow files, the examples, and those searches in full
deno task test --properties   the files with property tests, in full
deno task test PATH...        everything in these folders and files

  --verbose       Print every test and its output, not only the progress and the failures
  --sample        Run only the part of the three slowest files that FLOWMQ_TEST_SEED selects
  --slowest[=N]   List the N files that took the most CPU time (default: 20)
  --save-times    Update tests/runner/default_times.json, by which a new clone balances its processes
  --filter=TEXT   Only the tests whose "FILE:LINE: NAME" contains TEXT, or matches /REGEX/

Each process also takes these flags of deno test: --fail-fast --repeats=N --shuffle[=SEED] --trace-leaks
For other flags, run: deno test -A PATH`;

/** Other flags of `deno test` change its output, or do not work across several processes. */
const PASSED_FLAG = /^--(filter=.+|fail-fast|repeats=\d+|shuffle(=\d+)?|trace-leaks)$/;

const OWN_FLAG = /^--(verbose|sample|slowest(=\d+)?|save-times)?$/;

/** Some tests wait for sockets or processes, so more processes run at once than there are cores. */
const JOBS = Number(Deno.env.get("DENO_JOBS")) || Math.min(2 * navigator.hardwareConcurrency, 12);

const SUBSETS: Readonly<Record<string, (path: string) => boolean>> = {
  "--slow": isInSlowRun,
  "--properties": hasPropertyTests,
};

interface Selection {
  readonly files: readonly string[];
  readonly flags: readonly string[];
  readonly isQuickRun: boolean;
}

function select(given: readonly string[]): Selection {
  const args = given.flatMap((arg, at) =>
    arg === "--filter" && at + 1 < given.length
      ? []
      : given[at - 1] === "--filter"
      ? `--filter=${arg}`
      : arg
  );
  const flags = args.filter((arg) =>
    arg.startsWith("-") && !(arg in SUBSETS) && !OWN_FLAG.test(arg)
  );
  const unknown = flags.find((flag) => !PASSED_FLAG.test(flag));
  if (unknown !== undefined) throw new RangeError(`Unsupported flag "${unknown}".\n\n${USAGE}`);
  const paths = args.filter((arg) => !arg.startsWith("-"));
  const all = listFiles().filter((file) => isTestFile(file) || hasExamples(file));
  const subsets = args.flatMap((arg) => SUBSETS[arg] ?? []);
  const isQuickRun = paths.length === 0 && subsets.length === 0;
  const files = paths.length > 0
    ? [...new Set(paths.flatMap((path) => filesIn(path, all)))]
    : all.filter((file) => isQuickRun ? isInQuickRun(file) : subsets.some((has) => has(file)));
  return { files, flags, isQuickRun };
}

/** @throws {RangeError} If the path contains none of the files. */
function filesIn(path: string, all: readonly string[]): string[] {
  const absolute = resolve(Deno.env.get("INIT_CWD") ?? ".", path);
  const parent = relative(repositoryRoot, absolute);
  const found = all.filter((file) => parent === "" || isWithin(file, [parent]));
  if (found.length > 0) return found;
  if (isWithin(parent, SEPARATE_SUITES)) {
    throw new RangeError(
      `"${path}" belongs to a separate suite. Run it by its name (deno task gate --help), or: ` +
        `deno test -A ${parent}`,
    );
  }
  const problem = exists(absolute) ? "has no tests" : "does not exist";
  throw new RangeError(`"${path}" ${problem}. Name a folder or a test file`);
}

async function main(): Promise<number> {
  if (Deno.args.includes("--help") || Deno.args.includes("-h")) {
    console.log(USAGE);
    return 0;
  }
  const { files, flags, isQuickRun } = toolFlags(select);
  const size: RunSize = isQuickRun ? "quick" : Deno.args.includes("--sample") ? "sample" : "full";
  Deno.env.set(SIZE_VARIABLE, size);
  const signal = stopSignal();
  const tests = files.filter(isTestFile);
  const quiet = Deno.args.includes("--verbose") ? undefined : new QuietOutput(tests, console.log);
  const options = (): GroupOptions => ({
    flags,
    signal,
    print: quiet?.forProcess() ?? console.log,
  });
  const runs = balance(tests, JOBS, timeEstimator(size))
    .map((group) => runFiles(group.map((file) => repositoryRoot + file), options()));
  const examples = files.filter((file) => !isTestFile(file));
  if (examples.length > 0) runs.push(runExamples(examples, options()));
  console.log(`Running ${formatMany(files.length, "file")}. For every test's name, add --verbose.`);
  const results = await Promise.all(runs);
  if (signal.aborted || results.some(({ failed }) => failed > 0)) quiet?.printUnfinished();
  if (signal.aborted) {
    console.log("\nInterrupted");
    return 1;
  }
  const times: FileTimes = Object.assign({}, ...results.map((result) => result.times));
  // These flags run only a part of each file, or repeat it.
  if (!flags.some((flag) => /^--(filter|repeats)/.test(flag))) recordTimes(size, times);
  if (Deno.args.includes("--save-times")) saveDefaultTimes(size, times);
  const slowest = Deno.args.find((arg) => arg.startsWith("--slowest"));
  if (slowest !== undefined) {
    console.log(["", ...slowestFiles(times, Number(slowest.split("=")[1] ?? 20))].join("\n"));
  }
  const { text, isOk } = summarize(results, performance.now() / 1_000);
  console.log(text);
  return isOk ? 0 : 1;
}

Deno.exit(await main());
