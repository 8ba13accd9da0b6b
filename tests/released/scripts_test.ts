/**
 * Scripts written for the released version get the same exit codes, messages and JSON from the
 * current commands, line by line.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { repositoryRoot } from "../paths.ts";
import { processTest } from "../process/process_test_case.ts";
import { until } from "../waiting.ts";
import {
  type CommandInput,
  type CommandLine,
  commandLineOf,
  isRemovedField,
} from "./command_line.ts";
import { latestRelease } from "./released_version.ts";

/** A command line and its input. */
type Line = readonly [typed: string, input?: CommandInput];

const bytes = (...values: number[]): CommandInput => ({ stdin: Uint8Array.from(values) });

const sameResults: Readonly<Record<string, readonly Line[]>> = {
  "headers, keys and options": [
    ["pub jobs x -H tag:b -H other:"],
    ["pub jobs x --header tag:a --header tag:a"],
    ["pub jobs x --key=b --priority 9 --ttl 1.5h"],
    ["pub jobs x --delay 1h --unique u"],
    ["pub jobs y --unique u"],
    ["sub jobs --json --no-wait"],
    ["pub jobs x --delay 1s --at 10:00"],
    ["pub jobs x --at soon"],
    ["pub jobs x --priority 16"],
    ["pub jobs x --json=maybe"],
    ["pub jobs x y"],
    ["pub jobs -x"],
    ["pub jobs -- -x"],
  ],
  "what is read from stdin": [
    ["pub jobs", { stdin: "one\r\ntwo\n\nfour" }],
    ["pub jobs", { stdin: "\n" }],
    ["pub jobs --whole", bytes(1, 0, 2, 0, 10, 255, 254, 10)],
    ["pub jobs --whole", { stdin: "\ufeffall\r\nof it\r\n" }],
    ["pub jobs --whole", { stdin: "" }],
    ["pub jobs --json", { stdin: "a\nb" }],
    ["pub jobs --lines x", { stdin: "a" }],
    ["pub jobs --lines --whole", { stdin: "a" }],
    ["pub jobs --producer import --sequence 0 --json", { stdin: "a\nb" }],
    ["pub jobs --producer import --sequence 0 --json", { stdin: "a\nb\nc" }],
    ["pub jobs --producer import --sequence 9", { stdin: "a" }],
    ["sub jobs --json --no-wait"],
    ["pub jobs", { stdin: "" }],
  ],
  "taking messages": [
    ["pub jobs", { stdin: "1\n2\n3\n4\n5\n6" }],
    ["sub jobs --count 2"],
    ["sub jobs --no-wait --no-ack"],
    ["sub jobs --count 1 --reject bad"],
    ["sub jobs --count 1 --nack later --delay 1h"],
    ["sub jobs --count 1 --json --partitions 0 --lease 10s --prefetch 1"],
    ["sub jobs --count 0"],
    ["sub jobs --delay 1s"],
    ["sub jobs --nack a --reject b"],
    ["sub jobs --partitions 0,0"],
    ["sub jobs --no-wait"],
    ["sub jobs --no-wait"],
    ["queue dlq ls jobs --json"],
    ["queue dlq redrive jobs --json"],
    ["queue dlq redrive jobs --json"],
    // Redriven messages arrive slightly later.
    ["sub jobs --count 1"],
    ["queue dlq purge jobs --json"],
  ],
  "times, durations and sizes": [
    ["queue add jobs --history 1h --ttl 1d --lease 1m30s --max-bytes 1.5MiB --max-messages 1_000"],
    ["queue add jobs --history 1h --ttl 24h --lease 90s --max-bytes 1572864 --max-messages 1,000"],
    ["queue add jobs --lease 5m"],
    ["queue ls --json"],
    ["pub jobs x"],
    ["sub jobs --count 1"],
    ["queue peek jobs --from 2020-01-31 --to 2030-01-31T12:00+01:00 --json"],
    ["queue peek jobs --from 2020-01-31T10:00 --to 1m"],
    ["queue peek jobs --from 2030-01-31Z"],
    ["queue replay jobs --since 10m --json"],
    ["sub jobs --count 1"],
    ["queue replay jobs --since 1h30m --json"],
    ["sub jobs --count 1"],
    ["queue replay jobs --since yesterday"],
    ["queue edit jobs --lease 5"],
    ["queue edit jobs --max-bytes 64K"],
    ["queue edit jobs"],
  ],
  "schedules": [
    ["queue add jobs"],
    ["queue schedule add jobs --id a --cron @daily --body x -H n:2 --json"],
    ["queue schedule add jobs --id a --cron @daily --body x -H n:2 --json"],
    ["queue schedule add jobs --id a --cron @hourly --body x"],
    ["queue schedule add jobs --id b --every 90s --body x --key k --ttl 1m --json"],
    ["queue schedule add jobs --id c --every 1h --cron @daily"],
    ["queue schedule add jobs --id c --every 1h --file /nowhere/at/all"],
    ["queue schedule pause jobs b --json"],
    ["queue schedule rm jobs b --json"],
    ["queue schedule rm jobs b"],
  ],
  "names that do not exist, and arguments that are missing": [
    ["sub jobs --no-wait"],
    ["sub jobs --count 1 --json"],
    ["queue info jobs --json"],
    ["queue peek jobs"],
    ["queue edit jobs --lease 1m"],
    ["queue rm jobs --json"],
    ["queue dlq redrive jobs"],
    ["msg get jobs/0/0"],
    ["msg rm jobs/0/0"],
    ["explain jobs"],
    ["pub jobs x --no-create"],
    ["pub jobs --no-create", { stdin: "" }],
    ["pub jobs x"],
    ["msg get jobs/9/0"],
    ["msg rm jobs/0/9 --json"],
    ["msg rm jobs/0/0 --json"],
    ["explain jobs/0/9 --json"],
    ["pub"],
    ["queue publish jobs x"],
    ["pub jobs --key"],
    ["pub jobs x --timeout 2d"],
  ],
  "variables": [
    ["pub jobs x", {
      variables: { FLOWMQ_PORT: "tcp://10.0.0.1:7400" },
    }],
    ["queue ls", { variables: { FLOWMQ_TIMEOUT: "5" } }],
  ],
};

/** Fields that differ with each message, queue and run. */
const passing =
  /^(id|partitionId|term|index|publishedAt|died|nextAt|lastAt|bytesHeld|remembersSince|sentence)$/;

/** Lists where a current value lacks or changes part of the released value. */
function changes(before: unknown, after: unknown, path = ""): string[] {
  if (isRemovedField(path)) return [];
  if (typeof before !== "object" || before === null) {
    const name = path.split(".").at(-1)!;
    // `published` is a time in a dead letter, and a count elsewhere.
    const isSame = passing.test(name) || name === "published" && typeof before === "string"
      ? typeof before === typeof after
      : before === after;
    return isSame ? [] : [`${path} was ${JSON.stringify(before)}, is ${JSON.stringify(after)}`];
  }
  return Object.entries(before).flatMap(([name, value]) =>
    changes(value, (after as Record<string, unknown> | undefined)?.[name], `${path}.${name}`)
  );
}

/** A result as a script sees it: JSON is parsed, and text is unchanged. */
function seen(typed: string, stdout: string): unknown {
  if (/^[{[]/.test(stdout)) return stdout.trim().split("\n").map((line) => JSON.parse(line));
  // All other text output is for humans.
  return /^(sub|queue peek)/.test(typed) ? stdout : "";
}

let runCount = 0;

/**
 * Runs command lines in order, and leaves no queue behind. Each run renames the queue `jobs`,
 * because a recreated queue does not reuse offsets.
 */
async function resultsOf(
  flowmq: CommandLine,
  lines: readonly Line[],
): Promise<{ code: number; stdout: unknown }[]> {
  const name = `jobs-run-${++runCount}`;
  const results = [];
  for (const [typed, input] of lines) {
    const run = () => flowmq(typed.replaceAll("jobs", name).split(" "), input);
    // Dead letters arrive slightly later.
    if (typed.startsWith("queue dlq ls")) {
      await until("a dead letter is there", async () => (await run()).stdout.includes('"offset"'));
    }
    const { code, stdout } = await run();
    results.push({ code, stdout: seen(typed, stdout.replaceAll(name, "jobs")) });
  }
  for (const queue of [name, `${name}.dead`]) await flowmq(["queue", "rm", queue]);
  return results;
}

processTest(`scripts for ${latestRelease.version} get the same results, line by line`, {
  nodes: 1,
}, async ({ cluster }) => {
  const [server] = cluster.servers as [string];
  const released = await commandLineOf(latestRelease.root, server);
  const today = await commandLineOf(repositoryRoot, server);
  const differences: string[] = [];
  for (const [subject, lines] of Object.entries(sameResults)) {
    const before = await resultsOf(released, lines);
    const after = await resultsOf(today, lines);
    for (const [i, [typed]] of lines.entries()) {
      const line = `${subject}: flowmq ${typed}`;
      differences.push(...changes(before[i], after[i]).map((change) => `${line}: ${change}`));
    }
  }
  assertEquals(differences, []);
});

processTest("a date without a time is local midnight, with a note", { nodes: 1 }, async (test) => {
  await test.shell.output("flowmq queue add jobs");
  const peeked = await test.shell.run("TZ=Europe/Berlin flowmq queue peek jobs --from 2027-01-31");
  assertEquals(
    peeked.stderr,
    "--from 2027-01-31 means local midnight, 2027-01-30T23:00:00.000Z: use 2027-01-31Z for " +
      "midnight UTC\n",
  );
});
