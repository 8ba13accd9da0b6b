/**
 * The fallbacks of the current client and command line, against the nodes that they exist for. Then
 * the node is upgraded, for the code that reads what its release has stored.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import type { Client } from "../../mod.ts";
import { repositoryRoot } from "../paths.ts";
import { processTest } from "../process/process_test_case.ts";
import { until } from "../waiting.ts";
import { type CommandLine, commandLineOf } from "./command_line.ts";
import { isAtLeast, type Release, releases } from "./released_version.ts";
import { Versions } from "./versions.ts";

/** Runs a command line that must succeed. Returns all of its output. */
async function output(flowmq: CommandLine, line: string | readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await flowmq(typeof line === "string" ? line.split(" ") : line);
  assertEquals(code, 0, `flowmq ${line}: ${stderr.join(" ")}`);
  return [stdout, ...stderr].join("\n");
}

/** Operations that an old node has no request for, and that the client therefore emulates. */
async function useFallbacks(client: Client, release: Release): Promise<void> {
  await client.createQueue("jobs", { partitions: 4, backoffFirstMs: 0 });
  const jobs = client.queue("jobs");
  await jobs.publishBatch(Array.from({ length: 8 }, (_, i) => ({ body: `${i}`, key: `${i}` })));
  // With fewer slots than partitions, the worker polls for those that have messages.
  const seen: string[] = [];
  await jobs.work((job) => void seen.push(job.text()), { concurrency: 1, maxJobs: 8 });
  assertEquals(seen.sort().join(""), "01234567");

  await jobs.publish("fails");
  {
    await using consumer = jobs.consume();
    assertEquals((await (await consumer.next()).value!.release()).failure, undefined);
    await (await consumer.next()).value!.reject("no good");
  }
  await until("the dead letter is there", async () => (await jobs.deadLetters()).length === 1);
  assertEquals((await jobs.redriveDeadLetters({ reason: "expired" })).moved, 0);
  assertEquals((await jobs.redriveDeadLetters({ reason: "rejected" })).moved, 1);
  await until("the message is back", async () => (await jobs.info()).ready === 1);
  // The source removes the message from its outbox one commit after the target has stored it.
  await until("nothing is in transit", async () => (await jobs.incoming()).count === 0);
  assertEquals((await client.queues()).map(({ name }) => name), ["jobs", "jobs.dead"]);
  assert(Array.isArray(await client.trend()));
  assertEquals((await client.cluster.nodes()).length, isAtLeast(release, "0.3.0") ? 1 : 0);
  const reports = await client.liveReports().next();
  assertEquals(reports.find(({ name }) => name === "jobs")?.ready, 1);
}

/** Features, with the first release that has them. */
const FEATURES: readonly (readonly [string, (client: Client) => Promise<unknown>])[] = [
  ["0.3.0", (client) => client.queue("new").publish("x", { unique: "a", uniqueForMs: 1_000 })],
  ["0.3.0", (client) => client.queue("new").request("x")],
  ["0.3.0", (client) => client.queue("new").receive()],
  ["0.3.0", (client) => client.queue("new").schedules.ensure("a", { everyMs: 60_000 })],
  ["0.3.0", (client) => client.editQueue("new", { ratePerSecond: 5 })],
  ["0.4.0", (client) => client.queue("new").publish("x", { priority: 15 })],
  ["0.4.0", (client) => client.queue("new").publish("x", { failWhenFull: true })],
  ["0.4.0", (client) => client.queue("new").publish("x", { unique: "a", debounceMs: 1_000 })],
  ["0.4.0", (client) => client.editQueue("new", { resultTtlMs: 1_000 })],
  ["0.4.0", (client) => client.createQueue("own", { temporary: true })],
  ["0.4.0", (client) => client.topics.create("news")],
  ["0.4.0", (client) => client.cancelJob("jobs/0/0")],
  ["0.5.0", (client) => client.editQueue("new", { sqsAttributes: { Policy: "{}" } })],
];

const QUESTIONS = [
  "queue ls",
  "queue info jobs",
  "queue peek jobs",
  "queue dlq ls jobs",
  "queue schedule ls jobs",
  "export jobs",
  "explain jobs",
  "explain jobs/0/0",
  "cluster status",
  "verify",
];

for (const release of releases) {
  const versions = new Versions(release);
  processTest(
    `the current client and command line work with a node of ${release.version}, and with what it stored`,
    { nodes: 1, adapt: versions.adapt },
    async (test) => {
      const [server] = test.cluster.servers as [string];
      const today = await commandLineOf(repositoryRoot, server);
      const released = await commandLineOf(release.root, server);
      const client = await test.connect("current");
      await useFallbacks(client, release);
      for (const question of QUESTIONS) await output(today, question);
      await client.createQueue("new");
      for (const [version, use] of FEATURES) {
        if (isAtLeast(release, version)) continue;
        const error = await assertRejects(() => use(client), Error, undefined, `${use}`);
        assertMatch(error.message, /FlowMQ 0\.\d\.0 (or later|on all nodes)/, `${use}`);
        if (error.message.includes("has no setting")) assertMatch(error.message, RegExp(version));
      }

      const old = await test.connect("released", {}, (await release.client()).connect);
      await old.createQueue("timed");
      const schedule = { id: "report", cron: "0 3 * * *", tz: "Asia/Tokyo" };
      await old.queue("timed").schedules.add(schedule);
      await old.queue("timed").schedules.add({ id: "weekly", cron: "0 3 ? * MON" });
      const hasImport = isAtLeast(release, "0.3.0");
      const file = `${test.directory}/orders.jsonl`;
      const lines = (count: number) =>
        Array.from({ length: count }, (_, i) => `{"body":"${i}","key":"${i}"}\n`).join("");
      const importing = ["import", "orders", file, "--producer", "july"];
      if (hasImport) {
        await old.createQueue("orders", { partitions: 2 });
        await Deno.writeTextFile(file, lines(5));
        await output(released, importing);
        // The current version restores into an older cluster what it has read from it.
        const backup = `${test.directory}/old.backup`;
        await output(today, ["backup", backup]);
        await output(released, ["backup", "check", backup]);
        await output(today, ["restore", backup, "--queue", "orders", "--as", "copy"]);
        assertEquals((await client.queue("copy").info()).ready, 5);
      }

      const node = test.cluster.node(1);
      await node.kill();
      versions.set(1, "today");
      await node.start();
      assertEquals((await client.queue("timed").schedules.add(schedule)).created, false);
      const listing = await output(today, "queue schedule ls timed");
      assertEquals(
        listing.includes("treated ? as every day"),
        !isAtLeast(release, "0.2.0"),
        listing,
      );
      if (!hasImport) return;
      await Deno.writeTextFile(file, lines(8));
      await output(today, importing);
      assertEquals((await client.queue("orders").info()).ready, 8);
    },
  );
}
