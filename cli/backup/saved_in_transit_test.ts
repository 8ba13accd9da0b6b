/**
 * Compares the tools that save or count messages with `queue ls`, while messages are in transit.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { cpSync } from "node:fs";
import type { Client } from "../../mod.ts";
import { plantCommandBug } from "../../tests/cluster/planted_bug.ts";
import { TestCluster } from "../../tests/cluster/test_cluster.ts";
import { until } from "../../tests/waiting.ts";
import { flowmq, withDirectory, withNode } from "../_testing.ts";

/** More than the outbox takes for one partition, so that the rest wait in their source. */
const COPIES = 1_200;
const UNFINISHED = ["ready", "leased", "delayed", "inTransit", "unapplied"];

interface DumpLine {
  readonly queue: string;
  readonly state: string;
  readonly body: string;
  readonly partitionId: number | null;
  readonly index: number;
  readonly term: number;
  readonly file: string;
  readonly byte: number;
}

async function dumpOf(directory: string, ...flags: string[]): Promise<DumpLine[]> {
  const { stdout } = await flowmq(["log", "dump", directory, "--json", ...flags]);
  return stdout.split("\n").filter(Boolean).map((line) => JSON.parse(line));
}

function start(dataDirectory: string, shards = 1): Promise<TestCluster> {
  return TestCluster.start(1, {
    dataDirectory,
    shards,
    listen: { hostname: "127.0.0.1", port: 0 },
  });
}

function runner(cluster: TestCluster) {
  return (...words: string[]) => flowmq([...words, "--server", cluster.server()]);
}

async function createFull(client: Client, name: string): Promise<void> {
  await client.createQueue(name, { maxMessages: 1 });
  await client.queue(name).publish("first");
}

function publishMany(client: Client, queue: string, count: number): Promise<unknown> {
  const messages = Array.from({ length: count }, (_, at) => ({ body: `${queue} ${at}` }));
  return client.queue(queue).publishBatch(messages);
}

async function fillTopic(client: Client): Promise<void> {
  await createFull(client, "subscriber");
  await client.topics.create("events");
  await client.topic("events").subscribe("subscriber");
  await publishMany(client, "topic:events", COPIES);
}

async function reject(client: Client, name: string, count: number): Promise<void> {
  await publishMany(client, name, count);
  const queue = client.queue(name);
  for (let left = count; left > 0;) {
    const leased = await queue.receive({ max: Math.min(left, 1_000), waitMs: 5_000 });
    await queue.settle(leased.map(({ leaseId }) => ({ leaseId, operation: "reject" })));
    left -= leased.length;
  }
}

async function ackAndPublish(client: Client, target: string): Promise<void> {
  const steps = client.queue("steps");
  await steps.publish("job");
  const { leaseId } = (await steps.receive({ waitMs: 5_000 }))[0]!;
  await steps.settle([{ leaseId, operation: "ack", publish: [{ queue: target, body: "next" }] }]);
}

Deno.test("dump, export and backup agree with queue ls on every kind of message in transit", () =>
  withDirectory(async (directory) => {
    const data = `${directory}/data`;
    await using cluster = await start(data, 2);
    await using client = await cluster.connect();
    const run = runner(cluster);
    await fillTopic(client);
    for (const name of ["fed", "work.dead", "next"]) await createFull(client, name);
    await client.createQueue("hub", { feeds: [{ queue: "fed" }], feedsOnly: true });
    await publishMany(client, "hub", COPIES);
    await reject(client, "work", 10_005);
    await ackAndPublish(client, "next");
    await client.createQueue("redriven", { maxMessages: 1 });
    await reject(client, "redriven", 1);
    await until(
      "it is dead",
      async () => (await client.queue("redriven").deadLetters()).length > 0,
    );
    await client.queue("redriven").publish("first");
    const dead = client.queue("redriven.dead");
    const { leaseId } = (await dead.receive({ waitMs: 5_000 }))[0]!;
    await dead.settle([{ leaseId, operation: "ack", publish: [{ queue: "redriven", body: "2" }] }]);
    await client.batches.create({ completion: { queue: "done", body: "completion" } });

    const targets = ["fed", "next", "redriven", "subscriber", "work.dead"];
    let listed: { name: string; ready: number; delayed: number; waitingInTransit?: number }[] = [];
    await until("all targets are blocked", async () => {
      const { stdout } = await run("queue", "ls", "--json");
      listed = stdout.trim().split("\n").flatMap((line) => JSON.parse(line));
      return targets.every((one) => listed.find(({ name }) => name === one)?.waitingInTransit);
    });
    assert(listed.find(({ name }) => name === "work")!.delayed > 0, "dead letters are parked");

    const dump = (await dumpOf(data)).filter(({ state }) => UNFINISHED.includes(state));
    assertEquals(new Set(dump.map(({ queue }) => queue)), new Set([...targets, "work", "done"]));
    await withNode(async (call, _, other) => {
      await using restored = await other.connect();
      for (const { name, ready, delayed, waitingInTransit = 0 } of listed) {
        const lines = dump.filter(({ queue }) => queue === name);
        assertEquals(lines.filter(({ state }) => state === "inTransit").length, waitingInTransit);
        if (lines.length === 0) continue;
        const text = lines.map((line) => JSON.stringify(line)).join("\n");
        const { code, stderr } = await call(["import", name], text);
        assertEquals([code, stderr.filter((one) => one.includes("is not stored"))], [0, []]);
        const bodies = await Array.fromAsync(restored.queue(name).peek(), (one) => one.text());
        assertEquals(new Set(bodies).size, ready + delayed + waitingInTransit, name);
        assertEquals(bodies.length, new Set(bodies).size, name);
      }
      assertEquals((await restored.queue("done").info()).delayed, 1);
      assertEquals((await restored.queue("work").deadLetters())[1]!.death?.reason, "rejected");
    });

    for (const { name, waitingInTransit = 0 } of listed) {
      const warning = /lacks ([\d,]+) messages? in transit/.exec(
        (await run("export", name)).stderr.join(" "),
      );
      assertEquals(Number(warning?.[1]?.replace(",", "") ?? 0), waitingInTransit, name);
    }
    const { stdout } = await run("backup", `${directory}/backup`, "--json");
    const total = listed.reduce((sum, { waitingInTransit = 0 }) => sum + waitingInTransit, 0);
    assertEquals(JSON.parse(stdout).inTransit, total);
  }));

Deno.test("the copies in a quarantined topic are counted, backed up, and saved as advised", () =>
  withDirectory(async (directory) => {
    const data = `${directory}/data`;
    {
      await using cluster = await start(data);
      await using client = await cluster.connect();
      await fillTopic(client);
      await client.topic("events").publish("skipped");
    }
    const { index, term, partitionId } = (await dumpOf(data)).find(({ body }) =>
      body === "skipped"
    )!;
    const entry = ["--shard=0", `--index=${index}`, `--term=${term}`, "--force"];
    await flowmq(["log", "skip", data, ...entry, `--quarantine=${partitionId}`]);

    await using cluster = await start(data);
    await using client = await cluster.connect();
    const run = runner(cluster);
    const json = async (...words: string[]) => JSON.parse((await run(...words, "--json")).stdout);
    const { published, pendingCopies } = await json("topic", "info", "events");
    assertEquals([published, pendingCopies], [COPIES, COPIES]);
    assertEquals((await client.queue("subscriber").incoming({ limit: 0 })).count, COPIES);
    const file = `${directory}/backup`;
    assertEquals((await json("backup", file, "--queue=subscriber")).inTransit, COPIES);
    assertEquals(
      (await json("restore", file, "--queue=subscriber", "--as=copy")).messages,
      COPIES + 1,
    );

    const status = await run("cluster", "status");
    assertStringIncludes(
      [status.stdout, ...status.stderr].join(" ").replaceAll(/\s+/g, " "),
      `flowmq log dump DIR --json (state inTransit, partitionId ${partitionId})`,
    );
    const saved = (await dumpOf(data, "--queue=subscriber"))
      .filter((one) => one.state === "inTransit" && one.partitionId === partitionId);
    await run("quarantine", "drop", "--shard=0", `--partition-id=${partitionId}`);
    const { count } = await client.queue("subscriber").incoming({ limit: 0 });
    assert(saved.length > 0);
    assertEquals(saved.length + count, COPIES);
  }));

Deno.test("the message of an ack is listed, imported and counted as lost at most once", (t) =>
  withDirectory(async (data) => {
    {
      await using cluster = await start(data);
      await using client = await cluster.connect();
      await client.queue("next").publish("first");
      await ackAndPublish(client, "next");
      const next = client.queue("next");
      await until("it has arrived", async () => (await next.incoming({ limit: 0 })).count === 0);
    }
    const statesOfNext = async () =>
      (await dumpOf(data)).filter(({ body }) => body === "next").map(({ state }) => state);

    await t.step("a transfer that has arrived, but is still in the outbox", async () => {
      using _ = plantCommandBug(({ kind }) => kind === "transferDone");
      assertEquals(await statesOfNext(), ["ready"]);
    });

    await t.step("log skip does not advise importing it", async () => {
      using _ = plantCommandBug(({ kind }) => kind === "settleAndPublish");
      const { failure } = JSON.parse((await flowmq(["log", "inspect", data, "--json"])).stdout);
      await withDirectory(async (directory) => {
        cpSync(data, `${directory}/data`, { recursive: true });
        const entry = [
          "--shard=0",
          `--index=${failure.index}`,
          `--term=${failure.term}`,
          "--force",
        ];
        const { stdout } = await flowmq(["log", "skip", `${directory}/data`, ...entry]);
        assertStringIncludes(stdout, "settleAndPublish");
        assert(!stdout.includes("entry.jsonl"), stdout);
      });
    });

    await t.step("cluster recover counts it as the dump does", async () => {
      const { file, byte } = (await dumpOf(data)).find(({ body }) => body === "job")!;
      const bytes = Deno.readFileSync(file);
      bytes[byte + 40]! ^= 1;
      Deno.writeFileSync(file, bytes);
      assertEquals(await statesOfNext(), ["unapplied"]);
      const { stdout, stderr } = await flowmq(["cluster", "recover", data]);
      assertStringIncludes([stdout, ...stderr].join(" "), '"next": 1 message');
    });
  }));

Deno.test("cluster recover lists the messages in transit to a queue that it drops", () =>
  withDirectory(async (data) => {
    {
      await using cluster = await start(data, 2);
      await using client = await cluster.connect();
      const shardOf = async (name: string) =>
        (await client.queue(name).info()).partitions[0]!.shard;
      await client.queue("old").publish("damaged");
      await client.queue("steps").publish("earlier job");
      assertEquals([await shardOf("old"), await shardOf("steps")], [0, 1]);
      await createFull(client, "next");
      await ackAndPublish(client, "next");
    }
    const { file, byte } = (await dumpOf(data)).find(({ body }) => body === "damaged")!;
    const bytes = Deno.readFileSync(file);
    bytes[byte + 40]! ^= 1;
    Deno.writeFileSync(file, bytes);
    const states = (await dumpOf(data, "--queue=next")).map(({ body, state }) =>
      `${body} ${state}`
    );
    assertEquals(states, ["first unapplied", "next unapplied"]);
    const { stdout, stderr } = await flowmq(["cluster", "recover", data]);
    const text = [stdout, ...stderr].join(" ").replaceAll(/\s+/g, " ");
    assertStringIncludes(text, 'undeliverable: "next": 1 message');
  }));

Deno.test("a dump has the messages of a partition that is closed for a move", () =>
  withDirectory(async (directory) => {
    await using cluster = await start(directory, 2);
    await using client = await cluster.connect();
    await publishMany(client, "jobs", 5);
    await client.queue("jobs").move({ shards: [1] });
    // Shard 0 halts after the source has closed the partition, and before it has left.
    let isHalted = false;
    using _bug = plantCommandBug(({ kind }) => {
      isHalted ||= kind === "partitionMoved";
      return kind === "partitionMoved";
    });
    const moving = client.queue("jobs").move({ shards: [0], timeoutMs: 1_000 }).catch(() => {});
    await until("shard 0 has halted", () => isHalted);
    await moving;
    const lines = (await dumpOf(directory)).filter(({ file }) => file.includes("shard-1"));
    assertEquals(lines.map(({ state }) => state), Array(5).fill("ready"));
  }));

Deno.test("queue rm reports the messages in transit to the queue", () =>
  withNode(async (call, _, cluster) => {
    await using client = await cluster.connect();
    await fillTopic(client);
    const { stderr } = await call(["queue", "rm", "subscriber"]);
    assertStringIncludes(stderr.join("\n"), "it also had 1,200 messages in transit");
  }));
