/**
 * `deno task test`: runs `deno test` with many test files per isolate.
 *
 * `deno test` gives each file its own isolate, which loads and compiles hundreds of modules again.
 * This runner generates a few entry modules that import the files instead. Each gets its own process,
 * because a test that starts a program briefly shares all sockets and locks of its process with it.
 *
 * ```text
 * deno task test                           all but the slow files, and samples of long searches
 * deno task test --slow                    the slow files, the examples, and those searches in full
 * deno task test queue cli/run_test.ts     everything in these folders and files
 * deno task test queue --filter=lease      other flags are passed to `deno test`
 * ```
 *
 * @module
 */

import { relative, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { repositoryRoot } from "../paths.ts";
import { SAMPLE_VARIABLE } from "../search_size.ts";
import { toolFlags } from "../tool_flags.ts";
import { runGroup, summarize } from "./group.ts";
import {
  hasExamples,
  isInQuickRun,
  isInSlowRun,
  isTestFile,
  isWithin,
  listFiles,
  SEPARATE_SUITES,
} from "./test_files.ts";

/** Many tests wait for timers, so more processes run at once than there are cores. */
const JOBS = Number(Deno.env.get("DENO_JOBS")) || Math.min(3 * navigator.hardwareConcurrency, 12);

/** The selected files. @throws {RangeError} If a path selects no test. */
function selectFiles(paths: readonly string[], isSlow: boolean): string[] {
  const files = listFiles().filter((file) => isTestFile(file) || hasExamples(file));
  if (paths.length === 0) return files.filter(isSlow ? isInSlowRun : isInQuickRun);
  const selected = paths.flatMap((path) => {
    const parent = relative(repositoryRoot, resolve(Deno.env.get("INIT_CWD") ?? ".", path));
    const found = files.filter((file) => parent === "" || isWithin(file, [parent]));
    if (found.length > 0) return found;
    throw new RangeError(
      isWithin(parent, SEPARATE_SUITES)
        ? `"${path}" belongs to a separate suite. Run its task (docs/TESTING.md), or: ` +
          `deno test -A ${parent}`
        : `"${path}" has no tests. Name a folder or a test file, and write flags as --name=value`,
    );
  });
  return [...new Set(selected)];
}

/** Writes one entry module per process. Round-robin assignment spreads the slow folders over all. */
function writeEntries(tests: readonly string[], folder: string): string[] {
  return tests.slice(0, JOBS).map((_, group) => {
    const imports = tests.filter((_, i) => i % JOBS === group)
      .map((file) => `import ${JSON.stringify(pathToFileURL(repositoryRoot + file))};\n`);
    const path = `${folder}/group_${group + 1}.js`;
    Deno.writeTextFileSync(path, imports.join(""));
    return path;
  });
}

async function main(): Promise<number> {
  const flags = Deno.args.filter((arg) => arg.startsWith("-") && arg !== "--slow");
  const paths = Deno.args.filter((arg) => !arg.startsWith("-"));
  const isSlow = Deno.args.includes("--slow");
  const files = toolFlags(() => selectFiles(paths, isSlow));
  Deno.env.set(SAMPLE_VARIABLE, paths.length === 0 && !isSlow ? "1" : "0");
  const examples = files.filter((file) => !isTestFile(file));
  const folder = Deno.makeTempDirSync({ prefix: "flowmq-test-groups-" });
  const startMs = performance.now();
  try {
    const groups = writeEntries(files.filter(isTestFile), folder).map((entry) => [entry]);
    if (examples.length > 0) groups.push(["--doc", ...examples]);
    const results = await Promise.all(
      groups.map((group) => runGroup([...flags, ...group], console.log)),
    );
    const { text, isOk } = summarize(results, (performance.now() - startMs) / 1_000);
    console.log(text);
    return isOk ? 0 : 1;
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}

Deno.exit(await main());
