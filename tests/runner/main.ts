/**
 * `deno task test`: runs `deno test` with many test files per isolate.
 *
 * `deno test` gives each file its own isolate, which loads and compiles hundreds of modules again.
 * This runner generates a few entry modules that import the files instead.
 *
 * ```text
 * deno task test                           every file but the slow ones
 * deno task test --slow                    the slow ones
 * deno task test queue cli/run_test.ts     these folders and files, slow or not
 * deno task test queue --filter=lease      other flags are passed to `deno test`
 * ```
 *
 * @module
 */

import { relative, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { repositoryRoot } from "../paths.ts";
import { toolFlags } from "../tool_flags.ts";
import {
  hasExamples,
  isTestFile,
  isWithin,
  listFiles,
  SEPARATE_SUITES,
  SLOW_TESTS,
} from "./test_files.ts";

/** Many tests wait for timers, so more isolates run at once than there are cores. */
const JOBS = Number(Deno.env.get("DENO_JOBS") ?? Math.min(3 * navigator.hardwareConcurrency, 12));

/** The selected files. @throws {RangeError} If a path selects no test. */
function selectFiles(paths: readonly string[], isSlow: boolean): string[] {
  const files = listFiles().filter((file) => isTestFile(file) || hasExamples(file));
  if (paths.length === 0) return files.filter((file) => SLOW_TESTS.includes(file) === isSlow);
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

/** Writes one entry module per isolate. Neighboring files take similar time, so they are dealt out. */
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
  const files = toolFlags((args) =>
    selectFiles(args.filter((arg) => !arg.startsWith("-")), args.includes("--slow"))
  );
  const folder = Deno.makeTempDirSync({ prefix: "flowmq-test-groups-" });
  try {
    const { code } = await new Deno.Command(Deno.execPath(), {
      args: [
        "test",
        "--allow-all",
        "--config=deno.json",
        "--no-check",
        "--parallel",
        "--doc",
        "--preload=tests/guards.ts",
        "--preload=tests/fixed_seed.ts",
        ...flags,
        ...writeEntries(files.filter(isTestFile), folder),
        ...files.filter((file) => !isTestFile(file)),
      ],
      cwd: repositoryRoot,
      env: { DENO_JOBS: String(JOBS) },
    }).spawn().status;
    return code;
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
}

Deno.exit(await main());
