/**
 * Programs that use the released client, and scripts that use the released command line, work with
 * current nodes.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { repositoryRoot } from "../paths.ts";
import { processTest } from "../process/process_test_case.ts";
import { commandLineOf, missingPaths } from "./command_line.ts";
import { useQueue } from "./exercise_queue.ts";
import { releases } from "./released_version.ts";

for (const release of releases) {
  processTest(`a program with the client of ${release.version} works with a current node`, {
    nodes: 1,
  }, async (test) => {
    const released = await release.client();
    const client = await test.connect("program", {}, released.connect);
    await useQueue(client, "work");

    const queue = client.queue("orders");
    const bodies = Array.from({ length: 20 }, (_, i) => `order ${i}`);
    const [first] = await queue.publishBatch(bodies.map((body) => ({ body })));
    const peeked = [];
    for await (const message of queue.peek({ state: "ready" })) peeked.push(message.text());
    assertEquals(peeked, bodies);
    const id = released.formatMessageId({ queue: "orders", ...first! });
    assertEquals((await client.message(id)).message?.text(), "order 0");
    assertEquals((await client.explain(id)).map(({ reason }) => reason), ["noConsumer"]);
    assertEquals(await client.removeMessage(id), "removed");
    assertEquals((await client.explain(id)).map(({ reason }) => reason), ["gone"]);

    await using consumer = queue.consume({ drain: true });
    const taken: string[] = [];
    for await (const batch of consumer.batches(5)) {
      taken.push(...batch.deliveries.map((delivery) => delivery.text()));
      await batch.ack();
    }
    assertEquals(taken, bodies.slice(1));
    const { acked, purged, published } = await queue.info();
    assertEquals({ acked, purged, published }, { acked: 19, purged: 1, published: 20 });
    assertEquals((await queue.activity()).length, 1);
    assertEquals((await queue.storage()).length, 1);
    assertEquals((await client.cluster.nodeStatus()).nodeId, 1);

    const unknown = client.queue("unknown").publish("x", { create: false });
    const error = await unknown.catch((error) => error);
    assert(error instanceof released.QueueNotFoundError, `${error}`);
  });
}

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

for (const release of releases) {
  processTest(
    `scripts for the command line of ${release.version} get the same results from current nodes and commands`,
    {
      nodes: 1,
    },
    async ({ cluster }) => {
      const [server] = cluster.servers as [string];
      const released = await scriptOf(release.root, server);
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
