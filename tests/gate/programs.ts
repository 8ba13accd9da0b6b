/**
 * The test programs that are not a task. The suites run them with fixed arguments, and
 * `deno task gate run` with any.
 *
 * @module
 */

import { BATCH_FLAGS } from "../../lib/runtime/platforms/v8_flags.ts";
import { PRELOADS } from "../runner/group.ts";
import { script, type Tool } from "../tools.ts";

function tests(description: string, ...flagsAndPaths: string[]): Tool {
  return { description, args: ["test", "-A", "--no-check", ...PRELOADS, ...flagsAndPaths] };
}

export const PROGRAMS = {
  "process": tests(
    "Crashes, upgrades and disk faults with real processes",
    ...["--parallel", "tests/process", "tests/released", "tests/faults"],
  ),
  "install": tests("Installing in an empty home directory", "--parallel", "tests/install"),
  "standalone": tests("An executable from the real deno compile", "tests/packaging/standalone.ts"),
  "guide": tests("The examples of the manual, with real processes", "--parallel", "tests/guide"),
  "browser": tests("The dashboard in Chromium", "--parallel", "tests/browser"),
  "runtimes": tests("The client in Node.js, Bun and bundlers", "--parallel", "tests/runtimes"),
  "sqs": tests("Unmodified Amazon SQS clients, with node failures", "--parallel", "tests/sqs"),
  "amqp": tests("Unmodified RabbitMQ clients, with node failures", "--parallel", "tests/amqp"),
  "large": tests("A message of 16 MiB through real nodes", "tests/amqp/large_messages.ts"),
  "outbox": tests("The outbox relay with a real PostgreSQL server", "--parallel", "tests/outbox"),
  "recipes": tests("Backups to S3, KEDA's queries, and Flower", "tests/recipes"),
  "amqp-simulator": tests(
    "AMQP clients on simulated clusters",
    ...[BATCH_FLAGS, "tests/simulation/scenarios/amqp_faults_test.ts"],
  ),
  "simulator": script(
    "Simulated clusters (FIRST_SEED COUNT)",
    BATCH_FLAGS,
    "tests/simulation/main.ts",
  ),
  "random": script("Random settings and operations (--help)", BATCH_FLAGS, "tests/random/main.ts"),
  "raft": script(
    "The Raft core alone under random faults (--seed N, --count N)",
    "tests/simulation/raft_core/raft_core.ts",
  ),
  "migration": script("The cutover from a real RabbitMQ (--help)", "tests/migration/main.ts"),
  "kubernetes": script("The Helm chart with real pods (needs root)", "tests/kubernetes/main.ts"),
  "faults": script("Disk fault injection (needs root and gcc)", "tests/faults/main.ts"),
  "mutants": script("Mutation testing", "tests/mutants/main.ts"),
  "tenants": script("One tenant floods three nodes (--seconds N)", "tests/tenants/main.ts"),
  "repeat": script("One tenant repeats every operation (--help)", "tests/tenants/repeat/main.ts"),
  "soak": script("Resource use under a steady load (--minutes N)", "tests/tenants/soak.ts"),
  "steady": tests("Resource use after N and 10 N operations", "tests/steady"),
  "steady-long": script("The same with ten million messages (--help)", "tests/steady/main.ts"),
} as const satisfies Record<string, Tool>;

export type ProgramName = keyof typeof PROGRAMS;

/** The command line of a program. */
export function commandOf(name: ProgramName, flags: string = ""): string {
  return ["deno", ...PROGRAMS[name].args, flags].join(" ").trimEnd();
}
