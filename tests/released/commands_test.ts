/**
 * The released and the current command line work with the nodes of both versions.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { repositoryRoot } from "../paths.ts";
import { processTest } from "../process/process_test_case.ts";
import { commandLineOf, missingPaths } from "./command_line.ts";
import { latestRelease } from "./released_version.ts";
import { Versions } from "./versions.ts";

/** Runs a command line that must succeed. */
type Script = (line: string, stdin?: string) => Promise<string>;

async function scriptOf(root: string, server: string): Promise<Script> {
  const flowmq = await commandLineOf(root, server);
  return async (line, stdin) => {
    const { code, stdout, stderr } = await flowmq(
      line.split(" "),
      stdin === undefined ? {} : { stdin },
    );
    assertEquals(code, 0, `flowmq ${line}: ${stderr.join(" ")}`);
    return stdout;
  };
}

/** A script's typical operations on a queue. */
async function useCommands(flowmq: Script): Promise<void> {
  const tomorrow = new Date(Date.now() + 86_400_000).toISOString();
  await flowmq("queue add jobs --partitions 1 --lease 10s --history 1h --max-deliveries 3");
  await flowmq("queue add jobs --partitions 1 --lease 10s --history 1h --max-deliveries 3");
  await flowmq("queue edit jobs --lease 20s");
  await flowmq("pub jobs", "1\n2\n3\n4\n5\n");
  await flowmq("pub jobs six --key k --header colour:blue --priority 3 --ttl 1h");
  await flowmq("pub jobs seven --delay 1h");
  await flowmq(`pub jobs eight --at ${tomorrow}`);
  await flowmq("pub jobs --producer importer --sequence 0", "a\nb\n");
  assertEquals(await flowmq("sub jobs --count 2"), "six\n1\n");
  assertEquals(await flowmq("sub jobs --no-wait --no-ack --prefetch 1 --count 1"), "2\n");
  await flowmq("queue schedule add jobs --id nightly --cron @daily --body tick");
  await flowmq("queue pause jobs");
  await flowmq("queue resume jobs");
  // A recreated queue continues after the offsets of the deleted one.
  const { id } = JSON.parse(await flowmq("pub jobs nine --json"));
  await flowmq(`msg rm ${id}`);
}

/** Read-only commands. With `--json` they print one object per line. */
const questions = [
  "queue ls",
  "queue info jobs",
  "queue peek jobs",
  "queue schedule ls jobs",
  "queue dlq ls jobs",
  "msg get jobs/0/5",
  "msg history jobs/0/0",
  "explain jobs",
  "explain jobs/0/5",
  "cluster status",
  "verify",
  "version",
];

for (const node of ["released", "today"] as const) {
  const versions = new Versions();
  versions.set(1, node);
  const version = node === "today" ? "current" : "released";
  processTest(
    `the released and the current commands report the same fields of a ${version} node`,
    { nodes: 1, adapt: versions.adapt },
    async ({ cluster }) => {
      const [server] = cluster.servers as [string];
      const released = await scriptOf(latestRelease.root, server);
      const today = await scriptOf(repositoryRoot, server);
      await useCommands(released);
      for (const question of questions) {
        const [before, after] = await Promise.all([released, today].map(async (flowmq) => {
          const lines = (await flowmq(`${question} --json`)).trim().split("\n");
          return lines.map((line) => line === "" ? {} : JSON.parse(line));
        }));
        assertEquals(missingPaths(before, after), [], question);
      }
      await released("queue rm jobs");
      await useCommands(today);
    },
  );
}
