/**
 * Finds the test files, and decides which task runs each of them.
 *
 * @module
 */

import { repositoryRoot } from "../paths.ts";

/** Suites that need other programs. Each is in `tests/gate/programs.ts`. */
export const SEPARATE_SUITES: readonly string[] = [
  "tests/amqp",
  "tests/browser",
  "tests/faults",
  "tests/install",
  "tests/outbox",
  "tests/process",
  "tests/recipes",
  "tests/released",
  "tests/runtimes",
  "tests/sqs",
];

/** Test files that take too long for `deno task test`. */
export const SLOW_TESTS: readonly string[] = [
  // These start compilers, servers or the program from its sources.
  "cli/process_test.ts",
  "deploy/deploy_test.ts",
  "server/ports/http/module/mod_test.ts",
  "tests/allow_net_test.ts",
  "tests/cluster/examples_test.ts",
  "tests/cluster/url_import_test.ts",
  "tests/doc_samples_test.ts",
  "tests/memory/estimates_test.ts",
  "tests/packaging/public_types_test.ts",
  "tests/packaging/systemd_test.ts",
  // These start many threads, or restart whole clusters on real disks.
  "server/broker/recovery/every_command_test.ts",
  "server/broker/recovery/recover_node_test.ts",
  "cli/commands/cluster/cluster_recover_test.ts",
  "tests/cluster/file_damage_test.ts",
  "tests/cluster/nodes_test.ts",
  "tests/cluster/threads_test.ts",
  "tests/cluster/upgrade_test.ts",
  // These fill memory, disks or buffers.
  "server/broker/snapshots/machine_codec_test.ts",
  "server/ports/http/transport/transport_test.ts",
  "tests/cluster/admission_test.ts",
  "tests/cluster/disk_shares_test.ts",
  "tests/cluster/memory_limit_test.ts",
  "tests/cluster/port_buffers_test.ts",
  "tests/cluster/quota_rule_test.ts",
  "tests/cluster/tenant_shares_test.ts",
  // These repair, back up or redrive busy clusters.
  "server/broker/recovery/skip_entry_test.ts",
  "server/broker/snapshots/segment_repair_test.ts",
  "cli/backup/backup_test.ts",
  "cli/backup/in_transit_test.ts",
  "cli/backup/round_trip_test.ts",
  "tests/cluster/redrives_test.ts",
  // These simulate whole clusters for a long time, as `test:sim` does.
  "tests/simulation/scenarios/amqp_faults_test.ts",
  "tests/simulation/scenarios/backup_test.ts",
  "tests/simulation/scenarios/clock_test.ts",
  "tests/simulation/scenarios/amqp_test.ts",
  "tests/simulation/scenarios/client_test.ts",
  "tests/simulation/scenarios/lost_majority_test.ts",
  "tests/simulation/scenarios/members_test.ts",
  "tests/simulation/scenarios/rollback_test.ts",
  "tests/simulation/scenarios/trend_test.ts",
  "tests/simulation/scenarios/unused_queue_test.ts",
  "tests/simulation/simulation_test.ts",
];

/** Build output, frozen clients, and the data of `deno task start`. */
const NOT_SOURCES = ["dist", "flowmq-data", "packaging/released", "node_modules"];

/** Whether `path` is one of `parents`, or inside one of them. */
export function isWithin(path: string, parents: readonly string[]): boolean {
  return parents.some((parent) => `${path}/`.startsWith(`${parent}/`));
}

/** The paths of the files outside the `omitted` folders, relative to the repository and sorted. */
export function listFiles(folder = "", omitted: readonly string[] = SEPARATE_SUITES): string[] {
  return [...Deno.readDirSync(repositoryRoot + folder)].flatMap(({ name, isDirectory }) => {
    const path = folder + name;
    if (name.startsWith(".") || isWithin(path, [...NOT_SOURCES, ...omitted])) return [];
    return isDirectory ? listFiles(`${path}/`, omitted) : [path];
  }).sort();
}

/** The same rule as in `deno test`. */
export function isTestFile(path: string): boolean {
  return /(^|[/_.])test\.[cm]?[jt]sx?$/.test(path);
}

/** Whether a module or a Markdown page has a code block that `deno test --doc` runs. */
export function hasExamples(path: string): boolean {
  return /\.(tsx?|md)$/.test(path) && !isTestFile(path) &&
    /^[ *]*```[jt]sx?\b(?!.*\bignore\b)/m.test(Deno.readTextFileSync(repositoryRoot + path));
}

/**
 * Whether `deno task test` runs a file. It omits the examples in comments, because Deno starts an
 * isolate for each.
 */
export function isInQuickRun(path: string): boolean {
  return isTestFile(path) && !SLOW_TESTS.includes(path);
}

/** Whether `deno task test:slow` runs a file, or the full version of a search in it. */
export function isInSlowRun(path: string): boolean {
  return !isInQuickRun(path) ||
    /^import .*\/search_size\.ts";$/m.test(Deno.readTextFileSync(repositoryRoot + path));
}

/** Whether `FLOWMQ_TEST_SEED` changes the inputs of a file's tests. */
export function hasPropertyTests(path: string): boolean {
  return isTestFile(path) &&
    / from "fast-check";$/m.test(Deno.readTextFileSync(repositoryRoot + path));
}
