/**
 * `deno task gate run previous`: runs the latest release's own client tests against the current
 * node.
 *
 * The current tests change along with the node, so they cannot show that it breaks a program. Here
 * the tests, their fixtures and the client are those of the release, and an import map replaces
 * the `flowmq` program. `expected_differences.ts` lists the tests that must fail.
 *
 * Arguments select the files whose paths contain one of them.
 *
 * @module
 */

import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { exists } from "../../cli/terminal/paths.ts";
import { repositoryRoot } from "../paths.ts";
import { type GroupResult, runFiles, summarize } from "../runner/group.ts";
import type * as TestFiles from "../runner/test_files.ts";
import { SAMPLE_VARIABLE } from "../search_size.ts";
import { stopSignal } from "../stop_signal.ts";
import { EXPECTED_DIFFERENCES, noticeOf } from "./expected_differences.ts";
import { latestRelease, pathIn } from "./released_version.ts";

const { root, version } = latestRelease;

/**
 * The entry points of a node, its ports, its runtime and the commands. Their imports are current
 * too. The released commands cannot read the backups of a later level; `programs_test.ts` covers
 * them.
 */
const PROGRAM_MODULES: readonly string[] = [
  "server/ports/amqp/mod.ts",
  "server/broker/mod.ts",
  "server/broker/node/node.ts",
  // A test of messages in transit injects a fault into this class.
  "server/broker/cluster/internal_client.ts",
  "cli/run.ts",
  "cli/terminal/_memory_terminal.ts",
  "cli/terminal/_stepped_clock.ts",
  // The tests of HTTP input spy on this class.
  "server/ports/http/common/line_results.ts",
  "server/ports/http/mod.ts",
  "lib/runtime/memory/disk.ts",
  "lib/runtime/platforms/deno_node_runtime.ts",
];

/** These run although the release counts them as slow: they check the limits that programs meet. */
const INCLUDED_SLOW_TESTS: readonly string[] = [
  "tests/cluster/admission_test.ts",
  "tests/cluster/disk_shares_test.ts",
  "tests/cluster/memory_limit_test.ts",
  "tests/cluster/port_buffers_test.ts",
  "tests/cluster/redrives_test.ts",
  "tests/cluster/tenant_shares_test.ts",
];

/** Each process loads both versions, so more of them would only cost CPU time. */
const JOBS = 4;

const directImports = new Map<string, readonly string[]>();

/** A file of the release, and the files that it imports statically, directly or not. */
function moduleGraphOf(entry: string): Set<string> {
  const graph = new Set([entry]);
  for (const file of graph) {
    if (!directImports.has(file)) {
      const found = Deno.readTextFileSync(root + file).matchAll(/^\S.* from "(\.[^"]+)";$/gm);
      const paths = Array.from(found, ([, path]) => join(dirname(file), path!));
      directImports.set(file, paths.filter((path) => exists(root + path)));
    }
    for (const imported of directImports.get(file)!) graph.add(imported);
  }
  return graph;
}

/**
 * Whether test code needs the release's own node: it reads a node's state with the released state
 * machine, or injects a fault into a class that the current node does not use.
 */
function needsReleasedNode(file: string): boolean {
  const source = Deno.readTextFileSync(root + file);
  if (source.includes("ShardMachine.")) return true;
  return source.matchAll(/(\w+)\.prototype\.\w+ = /g).some(([, name]) => {
    const path = source.match(`\\b${name}\\b[^;]* from "(.+)";`)?.[1] ?? "";
    return !PROGRAM_MODULES.some((one) => pathIn(latestRelease, one) === join(dirname(file), path));
  });
}

/** The release's client tests and end-to-end tests that start a node, without most slow ones. */
async function clientTestFiles(): Promise<string[]> {
  const { listFiles, isInQuickRun }: typeof TestFiles = await import(
    `file://${root}tests/runner/test_files.ts`
  );
  return [...listFiles("client/"), ...listFiles("tests/cluster/")]
    .filter((file) => isInQuickRun(file) || INCLUDED_SLOW_TESTS.includes(file))
    .filter((file) => {
      const testCode = [...moduleGraphOf(file)].filter((path) => path.startsWith("tests/cluster/"));
      return testCode.includes("tests/cluster/test_cluster.ts") &&
        !testCode.some(needsReleasedNode);
    });
}

function packagesOf(root: string): Record<string, string> {
  const { imports } = JSON.parse(Deno.readTextFileSync(`${root}deno.json`));
  return Object.fromEntries(
    Object.entries<string>(imports).filter(([, target]) => !target.startsWith(".")),
  );
}

/** @throws {Error} If the map would miss a part of the node, or replace a part of the client. */
function importMap(): object {
  const client = moduleGraphOf("mod.ts");
  const imports = packagesOf(repositoryRoot);
  for (const current of PROGRAM_MODULES) {
    const file = pathIn(latestRelease, current);
    if (!exists(root + file) || client.has(file)) {
      throw new Error(
        `In ${version}, ${file} is missing or part of the client. Edit PROGRAM_MODULES.`,
      );
    }
    imports[pathToFileURL(root + file).href] = pathToFileURL(repositoryRoot + current).href;
  }
  return { imports, scopes: { [pathToFileURL(root).href]: packagesOf(root) } };
}

function failure(errors: string): GroupResult {
  return { passed: 0, failed: 1, ignored: 0, errors };
}

async function main(directory: string): Promise<number> {
  const startMs = performance.now();
  const isSelected = (file: string): boolean =>
    Deno.args.length === 0 || Deno.args.some((part) => file.includes(part));
  const files = (await clientTestFiles()).filter(isSelected);
  Deno.writeTextFileSync(`${directory}/imports.json`, JSON.stringify(importMap()));
  // Deno would add the release's packages to the repository's lock file.
  Deno.copyFileSync(`${repositoryRoot}deno.lock`, `${directory}/deno.lock`);
  Deno.env.set(SAMPLE_VARIABLE, "1");

  const lines = new Set<string>();
  const options = {
    // A released test that depends on timing cannot be fixed. A real break fails every attempt.
    flags: ["--retry=1", `--import-map=${directory}/imports.json`, `--lock=${directory}/deno.lock`],
    signal: stopSignal(),
    print(line: string): void {
      lines.add(line);
      console.log(line);
    },
  };
  const setup = `${import.meta.dirname}/own_tests_setup.ts`;
  const groups = Map.groupBy(files.map((file) => root + file), (_, index) => index % JOBS);
  const results = await Promise.all(
    Array.from(groups.values(), (group) => runFiles([setup, ...group], options)),
  );
  const stale = EXPECTED_DIFFERENCES
    .filter((difference) => isSelected(difference.file) && !lines.has(noticeOf(difference)))
    .map(({ file, test }) =>
      failure(`${file}: "${test}" did not fail as expected. Update expected_differences.ts.`)
    );
  const { text, isOk } = summarize([...results, ...stale], (performance.now() - startMs) / 1_000);
  console.log(options.signal.aborted ? "\nInterrupted" : text);
  return isOk && !options.signal.aborted ? 0 : 1;
}

const directory = Deno.makeTempDirSync({ prefix: "flowmq-own-tests-" });
Deno.exit(await main(directory).finally(() => Deno.removeSync(directory, { recursive: true })));
