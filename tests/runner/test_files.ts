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
  "tests/guide",
  "tests/install",
  "tests/outbox",
  "tests/process",
  "tests/recipes",
  "tests/released",
  "tests/runtimes",
  "tests/sqs",
  "tests/steady",
];

/** Test files and folders that take too long for `deno task test`. `--slowest` finds candidates. */
export const SLOW_TESTS: readonly string[] = [
  // These start compilers, servers, scripts or the program from its sources.
  "cli/process_test.ts",
  "cli/run_test.ts",
  "deploy/deploy_test.ts",
  "server/ports/http/module/mod_test.ts",
  "tests/allow_net_test.ts",
  "tests/cluster/examples_test.ts",
  "tests/cluster/url_import_test.ts",
  "tests/doc_samples_test.ts",
  "tests/dedup/heap_test.ts",
  "tests/gate/gate_test.ts",
  "tests/gate/inputs_test.ts",
  "tests/lone_job",
  "tests/memory/estimates_test.ts",
  "tests/packaging",
  "tests/runtime_contract/contract_test.ts",
  "tests/simulation/seed_thread_test.ts",
  // These start many threads, or restart whole clusters on real disks.
  "server/broker/recovery/command_repair_test.ts",
  "server/broker/recovery/recover_node_test.ts",
  "cli/commands/cluster/cluster_recover_test.ts",
  "tests/cluster/file_damage_test.ts",
  "tests/cluster/nodes_test.ts",
  "tests/cluster/stalled_consumer_test.ts",
  "tests/cluster/threads_test.ts",
  "tests/cluster/upgrade_test.ts",
  // These fill memory, disks or buffers.
  "server/broker/snapshots/machine_codec_test.ts",
  "server/ports/http/transport/transport_test.ts",
  "tests/cluster/admission_test.ts",
  "tests/cluster/disk_floor_test.ts",
  "tests/cluster/disk_shares_test.ts",
  "tests/cluster/job_steps_test.ts",
  "tests/cluster/memory_limit_test.ts",
  "tests/cluster/port_buffers_test.ts",
  "tests/cluster/quota_rule_test.ts",
  "tests/cluster/running_jobs_test.ts",
  "tests/cluster/tenant_shares_test.ts",
  "tests/tenants/repeat/small_disk_test.ts",
  // These repair, back up or redrive busy clusters.
  "server/broker/recovery/skip_entry_test.ts",
  "server/broker/snapshots/segment_repair_test.ts",
  "cli/backup/backup_test.ts",
  "cli/backup/in_transit_test.ts",
  "cli/backup/round_trip_test.ts",
  "cli/backup/saved_in_transit_test.ts",
  "tests/cluster/custom_id_agreement_test.ts",
  "tests/cluster/growth_cooldown_test.ts",
  "tests/cluster/redrives_test.ts",
  "tests/cluster/trimmed_entries_test.ts",
  // These try every crash point, every corrupt byte or many generated inputs.
  "cli/definitions/plan_test.ts",
  "cli/definitions/rabbitmq/later_queues_test.ts",
  "cli/definitions/rabbitmq/permissions_test.ts",
  "server/broker/backup/backup_file_test.ts",
  "server/broker/recovery/every_command_test.ts",
  "server/broker/recovery/recover_crash_test.ts",
  "server/broker/snapshots/snapshot_test.ts",
  "server/queue/memory/memory_ledger_test.ts",
  "storage/log/rewriting_test.ts",
  "storage/shard/shard_store_crash_test.ts",
  "tests/cluster/job_list_model_test.ts",
  // These run long scenarios on nodes, with a second of CPU time or several of waiting.
  "cli/backup/restore_test.ts",
  "cli/commands/cluster/cluster_members_test.ts",
  "cli/commands/cluster/definitions_test.ts",
  "cli/commands/log_commands_test.ts",
  "cli/commands/permissions_test.ts",
  "cli/commands/queue/sub_exec_test.ts",
  "cli/commands/untrusted_text_test.ts",
  "cli/migrate/census_test.ts",
  "cli/migrate/migrate_test.ts",
  "cli/workers/shell_job_test.ts",
  "server/broker/dispatch/quarantined_requests_test.ts",
  "server/broker/recovery/quarantine_test.ts",
  "server/broker/recovery/damaged_state_test.ts",
  "server/broker/restore/restoration_test.ts",
  "server/broker/snapshots/snapshot_transfer_test.ts",
  "server/ports/http/common/line_results_test.ts",
  "server/ports/http/health/health_test.ts",
  "tests/cluster/add_shards_test.ts",
  "tests/cluster/amqp_connection_test.ts",
  "tests/cluster/amqp_consume_test.ts",
  "tests/cluster/audit_test.ts",
  "tests/cluster/connection_quotas_test.ts",
  "tests/cluster/connections_test.ts",
  "tests/cluster/database_outbox_test.ts",
  "tests/cluster/eviction_test.ts",
  "tests/cluster/failed_jobs_test.ts",
  "tests/cluster/finished_batches_test.ts",
  "tests/cluster/http_input_test.ts",
  "tests/cluster/http_requests_test.ts",
  "tests/cluster/inspection_test.ts",
  "tests/cluster/job_list_test.ts",
  "tests/cluster/moving_test.ts",
  "tests/cluster/peer_login_test.ts",
  "tests/cluster/permissions_test.ts",
  "tests/cluster/restore_test.ts",
  "tests/cluster/scattered_reads_test.ts",
  "tests/cluster/sqs_access_test.ts",
  "tests/cluster/sqs_queues_test.ts",
  "tests/cluster/table_shares_test.ts",
  "tests/cluster/throttles_test.ts",
  "tests/cluster/transit_bytes_test.ts",
  "tests/cluster/transit_test.ts",
  "tests/cluster/users_test.ts",
  "tests/cluster/verdicts_test.ts",
  // These simulate whole clusters, as `test:sim` does.
  "tests/random",
  "tests/simulation/scenarios",
  "tests/simulation/simulation_test.ts",
];

/** Build output, packages, and the data of `deno task start`. */
const NOT_SOURCES = ["dist", "flowmq-data", "node_modules"];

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
  return isTestFile(path) && !isWithin(path, SLOW_TESTS);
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
