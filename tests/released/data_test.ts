/**
 * The current version opens the data directories and the backups of released versions.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { FEATURE_LEVEL, LEVEL_VERSIONS } from "../../format/feature_level.ts";
import type { Client, Delivery, PeekedMessage, Queue, QueueReport } from "../../mod.ts";
import { type ProcessTest, processTest } from "../process/process_test_case.ts";
import { longSeconds } from "../process/shell.ts";
import { until } from "../waiting.ts";
import { isAtLeast, type Release, releases, shellCommandOf } from "./released_version.ts";
import { Versions } from "./versions.ts";

const dayMs = 86_400_000;

/** Publishes and acks many messages, and leaves a few scattered ones unacked. */
async function work(client: Client, name: string): Promise<void> {
  const queue = client.queue(name);
  const body = "x".repeat(300);
  for (let i = 0; i < 20; i++) {
    await queue.publishBatch(Array.from({ length: 50 }, (_, n) => ({ body: `${i}:${n} ${body}` })));
  }
  await using consumer = queue.consume({ drain: true, prefetch: 1_000 });
  const acks: Promise<unknown>[] = [];
  for await (const delivery of consumer) {
    if (delivery.offset % 500 !== 0) acks.push(delivery.ack());
  }
  await Promise.all(acks);
}

/** Creates messages in every state. @returns A delivery that is still leased. */
async function fill(client: Client): Promise<Delivery> {
  await client.createQueue("plain", { partitions: 2 });
  const plain = client.queue("plain");
  await plain.publish("with everything", {
    key: "a key",
    headers: { colour: "blue" },
    ttlMs: dayMs,
    priority: 7,
    unique: "only once",
  });
  for (let i = 0; i < 20; i++) await plain.publish(`key ${i}`, { key: `k${i}`, priority: i % 10 });
  for (let i = 0; i < 20; i++) await plain.publish(`late ${i}`, { delayMs: dayMs + i * 1_000 });

  await client.createQueue("remembered", { historyMs: dayMs });
  await work(client, "remembered");

  await client.createQueue("failing", { maxDeliveries: 2, backoffFirstMs: dayMs / 2 });
  const failing = client.queue("failing");
  await failing.publishBatch(["rejected", "dies", "failed once"].map((body) => ({ body })));
  {
    await using consumer = failing.consume({ prefetch: 1 });
    let left = 4;
    for await (const delivery of consumer) {
      if (delivery.text() === "rejected") await delivery.reject("no good");
      else if (delivery.text() === "dies") await delivery.nack({ delayMs: 0, reason: "twice" });
      else await delivery.nack({ reason: "later" });
      if (--left === 0) break;
    }
  }

  await client.createQueue("ordered", { order: "key", fairKeys: true });
  const ordered = client.queue("ordered");
  for (let i = 0; i < 12; i++) await ordered.publish(`${i}`, { key: `k${i % 3}` });
  await client.createQueue("paused", { maxMessages: 10, overflow: "dropOldest" });
  for (let i = 0; i < 12; i++) await client.queue("paused").publish(`${i}`);
  await client.queue("paused").pause();
  await ordered.schedules.add({ id: "nightly", cron: "0 3 * * *", timeZone: "Asia/Tokyo" });
  await using producer = await plain.producer("importer");
  await producer.publish("the first of its producer");

  const { value } = await ordered.consume({ prefetch: 1, leaseMs: dayMs }).next();
  return value!;
}

/**
 * Creates the state that 0.4.0 introduced: a topic, a job record, an open batch, and a debounced
 * message with a high priority. Does nothing for an earlier release.
 *
 * @returns A function that reads this state.
 */
async function fillTopicsAndJobs(
  release: Release,
  client: Client,
): Promise<(client: Client) => Promise<unknown>> {
  if (!isAtLeast(release, "0.4.0")) return () => Promise.resolve(undefined);
  await client.topics.create("orders");
  await client.createQueue("invoices");
  await client.topic("orders").subscribe("invoices", { pattern: "order.paid.*" });
  await client.topic("orders").publish("one coffee", { routingKey: "order.paid.eu" });
  const invoices = client.queue("invoices");
  await until("the copy has arrived", async () => (await invoices.info()).ready === 1);
  await invoices.publish("reindex", { unique: "doc", debounceMs: dayMs, priority: 15 });

  await client.createQueue("thumbnails", { resultTtlMs: dayMs });
  await client.createQueue("albums");
  const thumbnails = client.queue("thumbnails");
  const { id: jobId } = await thumbnails.publish("cat.jpg");
  await thumbnails.work(() => ({ url: "/cat.jpg" }), { maxJobs: 1 });
  const batch = await client.batches.create({ completion: { queue: "albums", body: "album" } });
  await batch.add("thumbnails", "beach.jpg");
  await batch.seal();

  return async (client) => {
    const { state, attempts, result } = await client.job(jobId);
    const { state: batchState, total, pending } = await client.batches.status(batch.id);
    const { routes } = await client.topic("orders").route([{ routingKey: "order.paid.eu" }]);
    return {
      job: { state, attempts, result },
      batch: { state: batchState, total, pending },
      routedTo: routes[0]!.queues.map(({ name }) => name),
    };
  };
}

/** A restore shifts all timers, so the ends are relative to the queue's delayed message. */
async function cooldownsOf(queue: Queue): Promise<object[]> {
  const [delayed] = await Array.fromAsync(queue.peek({ state: "delayed" }));
  const { cooldowns } = await queue.cooldowns();
  return cooldowns.map(({ key, untilMs }) => ({ key, earlierMs: delayed!.dueAtMs! - untilMs }));
}

/**
 * Creates the state of jobs that 0.6.0 introduced: the checkpoints of a waiting job and of a dead
 * letter, and the cooldowns of a key and of a queue. Does nothing for an earlier release.
 *
 * @returns A function that checks this state, and consumes the jobs.
 */
async function fillCheckpointsAndCooldowns(
  release: Release,
  client: Client,
): Promise<(client: Client) => Promise<void>> {
  if (!isAtLeast(release, "0.6.0")) return () => Promise.resolve();
  const imports = client.queue("imports");
  await imports.publishBatch([{ body: "rejected" }, { body: "released" }]);
  await imports.work(async (job) => {
    await job.saveCheckpoint({ of: job.text() });
    await (job.text() === "rejected" ? job.reject("no good") : job.release());
  }, { concurrency: 1, maxJobs: 2 });
  await until("the dead letter is there", async () => (await imports.deadLetters()).length === 1);

  await client.createQueue("hooks", { fairKeys: true });
  const hooks = client.queue("hooks");
  await hooks.publishBatch(["limited", "other"].map((key) => ({ key, body: key })));
  await hooks.cooldown({ key: "limited", forMs: dayMs / 2 });
  await hooks.cooldown({ forMs: dayMs / 4 });
  await hooks.publish("delayed", { delayMs: dayMs });
  const cooldowns = await cooldownsOf(hooks);
  assertEquals(cooldowns.length, 2);

  return async (client) => {
    const [imports, hooks] = [client.queue("imports"), client.queue("hooks")];
    assertEquals((await imports.redriveDeadLetters()).moved, 1);
    const checkpoints: unknown[] = [];
    await imports.work((job) => void checkpoints.push(job.checkpoint), {
      concurrency: 1,
      maxJobs: 2,
    });
    assertEquals(checkpoints, [{ of: "released" }, { of: "rejected" }]);
    assertEquals(await cooldownsOf(hooks), cooldowns);
    assertEquals(await hooks.receive({ waitMs: 0 }), []);
  };
}

/** All observable state that does not change by itself. */
async function contentsOf(client: Client): Promise<Record<string, unknown>> {
  const contents: Record<string, unknown> = {};
  for (const { name, settings, paused } of await client.queues()) {
    const queue = client.queue(name);
    const messages = [];
    for await (const message of queue.peek({ pageSize: 1_000 })) messages.push(factsOf(message));
    contents[name] = {
      settings,
      paused,
      counts: countsOf(await queue.info()),
      messages,
      schedules: await queue.schedules.list(),
    };
  }
  return contents;
}

function factsOf(message: PeekedMessage): Record<string, unknown> {
  const { id, state, key, headers, options, deliveryCount, term, index, publishedAtMs, dueAtMs } =
    message;
  const holder = message.lease?.consumer.clientName;
  return {
    ...{ id, state, key, headers, options, deliveryCount, term, index, publishedAtMs, dueAtMs },
    body: message.text(),
    holder,
  };
}

/** A queue's report without its consumers and partitions, whose details change across a restart. */
function countsOf(report: QueueReport): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(report).filter(([name]) => name !== "consumers" && name !== "partitions"),
  );
}

/** Generates load until the log has a snapshot and a segment rewritten to only its live data. */
async function untilRewritten({ shell, cluster }: ProcessTest, client: Client): Promise<void> {
  const inspect = `flowmq log inspect ${cluster.node(1).settings.dataDirectory} --json`;
  await until("a segment is rewritten behind a snapshot", async () => {
    await work(client, "bulk");
    const { snapshot, segments } = JSON.parse(await shell.output(inspect));
    return snapshot !== null && segments.some((one: { sparse: boolean }) => one.sparse);
  }, longSeconds);
}

for (const release of releases) {
  const versions = new Versions(release);
  processTest(
    `a directory of ${release.version} opens with every message, state and count, and gets more shards`,
    {
      nodes: 1,
      adapt: versions.adapt,
      serveArguments: ["--segment-bytes=128KiB", "--snapshot-bytes=256KiB"],
    },
    async (test) => {
      const { connect } = await release.client();
      const client = await test.connect("released", { sessionTimeoutMs: dayMs }, connect);
      const held = await fill(client);
      const topicsAndJobsOf = await fillTopicsAndJobs(release, client);
      const assertJobsResume = await fillCheckpointsAndCooldowns(release, client);
      await untilRewritten(test, client);
      const before = await contentsOf(client);
      const topicsAndJobs = await topicsAndJobsOf(client);

      const node = test.cluster.node(1);
      await node.kill();
      versions.set(1, "today");
      await node.start();
      assertEquals(await contentsOf(client), before);
      assertEquals(await topicsAndJobsOf(client), topicsAndJobs);

      // Adding shards changes no existing data, and a released client discovers them.
      await test.shell.output("flowmq cluster edit --shards 4");
      const { partitions } = await client.createQueue("spread", { partitions: 4 });
      assertEquals(partitions.map(({ shard }) => shard).sort(), [0, 1, 2, 3]);
      const spread = client.queue("spread");
      const bodies = Array.from({ length: 20 }, (_, i) => ({ body: `${i}`, key: `${i}` }));
      await spread.publishBatch(bodies);
      await node.kill();
      await node.start();
      const { spread: found, ...others } = await contentsOf(client);
      assertEquals(others, before);
      assertEquals((found as { messages: unknown[] }).messages.length, bodies.length);

      // State that no listing shows is preserved too.
      await held.ack();
      await assertJobsResume(client);
      const plain = client.queue("plain");
      const again = await plain.publish("another body", { key: "a key", unique: "only once" });
      assert(again.duplicate, "a message that is unique was there");
      await using producer = await plain.producer("importer");
      assertEquals(producer.nextSequence, 1);
      const remembered = client.queue("remembered");
      const { acked } = await remembered.info();
      assertEquals((await remembered.replay({ since: 0 })).count, acked);
      await test.shell.output(`flowmq log verify ${node.settings.dataDirectory}`);
    },
  );
}

// Quarantines were introduced in 0.6.0.
for (const release of releases.filter((release) => isAtLeast(release, "0.6.0"))) {
  const versions = new Versions(release);
  processTest(
    `a partition that ${release.version} has quarantined stays frozen, and resumes with its messages`,
    { nodes: 1, adapt: versions.adapt },
    async (test) => {
      const node = test.cluster.node(1);
      const client = await test.connect("released", {}, (await release.client()).connect);
      const { id, shard } = (await client.createQueue("jobs")).partitions[0]!;
      const source = client.queue("jobs");
      await source.publish("kept");
      const { index, term } = await source.publish("skipped");
      await test.closeClients(100);
      await node.kill();
      await test.shell.output(
        `${shellCommandOf(release)} log skip ${node.settings.dataDirectory} --shard ${shard} ` +
          `--index ${index} --term ${term} --quarantine ${id} --force`,
      );

      versions.set(1, "today");
      await node.start();
      const jobs = (await test.connect("current")).queue("jobs");
      await assertRejects(() => jobs.purge(), Error, "quarantine");
      await test.shell.output(`flowmq quarantine lift --shard ${shard}`);
      // The skipped publish keeps its offset.
      assertEquals((await jobs.publish("later")).offset, 2);
      assertEquals(await Array.fromAsync(jobs.peek(), (one) => one.text()), ["kept", "later"]);
    },
  );
}

/**
 * The contents that a restore preserves. Log positions are new, and a leased message is ready
 * again. Delays resume where they were at the backup, so due times are relative to the earliest one
 * in their queue.
 */
async function restorableContentsOf(client: Client): Promise<Record<string, unknown>> {
  const contents: Record<string, unknown> = {};
  for (const { name, settings, paused, partitions } of await client.queues()) {
    const queue = client.queue(name);
    const peeked = await Array.fromAsync(queue.peek({ pageSize: 1_000 }));
    const firstDueAtMs = Math.min(...peeked.map(({ dueAtMs }) => dueAtMs ?? Infinity));
    const messages = peeked.map((message) => {
      const { key, headers, options, deliveryCount, publishedAtMs, dueAtMs } = message;
      return {
        ...{ key, headers, options, deliveryCount, publishedAtMs },
        state: message.state === "leased" ? "ready" : message.state,
        dueAfterMs: dueAtMs === undefined ? undefined : dueAtMs - firstDueAtMs,
        body: message.text(),
      };
    });
    const schedules = await queue.schedules.list();
    contents[name] = { settings, paused, partitions: partitions.length, messages, schedules };
  }
  return contents;
}

// Backups were introduced in 0.3.0.
for (const release of releases.filter((release) => isAtLeast(release, "0.3.0"))) {
  const versions = new Versions(release);
  processTest(
    `a backup made by ${release.version} restores every queue, message, schedule and user`,
    { nodes: 1, adapt: versions.adapt },
    async (test) => {
      const { connect } = await release.client();
      const source = await test.connect("released", { sessionTimeoutMs: dayMs }, connect);
      await fill(source);
      const topicsAndJobsOf = await fillTopicsAndJobs(release, source);
      const topicsAndJobs = await topicsAndJobsOf(source);
      const assertJobsResume = await fillCheckpointsAndCooldowns(release, source);
      const before = await restorableContentsOf(source);
      // The copy stays in transit, because its target is at its byte limit.
      await source.createQueue("full", { maxBytes: 1 });
      await source.queue("full").publish("first");
      await source.createQueue("hub", { feeds: [{ queue: "full" }] });
      await source.queue("hub").publish("in transit");
      const { token } = await source.users.add("ann", ["admin"]);
      const released = shellCommandOf(release);
      await test.shell.output(`FLOWMQ_TOKEN=${token} ${released} backup old.backup`);
      await test.closeClients(100);

      const node = test.cluster.node(1);
      await node.kill();
      await Deno.remove(node.settings.dataDirectory, { recursive: true });
      versions.set(1, "today");
      await node.start();
      await test.shell.output("flowmq backup check old.backup");
      await test.shell.output("flowmq restore old.backup");

      const target = await test.connect("restored", { token }, connect);
      const { full: _, hub: __, ...restored } = await restorableContentsOf(target);
      assertEquals(restored, before);
      const arrived = await Array.fromAsync(target.queue("full").peek(), (one) => one.text());
      assertEquals(arrived, ["first", "in transit"]);
      assertEquals(await topicsAndJobsOf(target), topicsAndJobs);
      await assertJobsResume(target);
      assertEquals((await target.users.list()).map(({ name }) => name), ["ann"]);
      const again = await target.queue("plain")
        .publish("another body", { key: "a key", unique: "only once" });
      assert(again.duplicate, "the deduplication key was restored");

      await test.shell.output(`FLOWMQ_TOKEN=${token} flowmq topic add news`);
      await test.shell.output(`FLOWMQ_TOKEN=${token} flowmq backup new.backup`);
      const check = `${released} backup check new.backup 2>&1`;
      if (release.level === FEATURE_LEVEL) return void await test.shell.output(check);
      // A release rejects a backup of a higher feature level, instead of misreading its state.
      const advice = isAtLeast(release, "0.6.0")
        ? RegExp(`Use flowmq ${LEVEL_VERSIONS[FEATURE_LEVEL]} or later`)
        : /use that version(, or a| or) later/i;
      assertMatch(await test.shell.output(`! ${check}`), advice);
    },
  );
}

// Version 0.6.0 deleted a quarantined topic, but kept it in the quarantine.
for (const hasSnapshot of [false, true]) {
  const release = releases.find(({ version }) => version === "0.6.0")!;
  const versions = new Versions(release);
  processTest(
    `a directory starts in which 0.6.0 deleted a quarantined topic, ${
      hasSnapshot ? "before" : "after"
    } its last snapshot`,
    {
      nodes: 1,
      adapt: versions.adapt,
      serveArguments: ["--segment-bytes=128KiB", "--snapshot-bytes=256KiB"],
    },
    async (test) => {
      const { shell, cluster } = test;
      const node = cluster.node(1);
      const { dataDirectory } = node.settings;
      const { connect } = await release.client();
      const released = shellCommandOf(release);
      const first = await test.connect("released", {}, connect);
      await first.queue("mails").publish("kept");
      await first.topics.create("events");
      await first.topic("events").publish("skipped");
      await test.closeClients(100);
      await node.kill();
      const { index, term, partitionId } = JSON.parse(
        await shell.output(`${released} log dump ${dataDirectory} --queue topic:events --json`),
      );
      await shell.output(
        `${released} log skip ${dataDirectory} --shard 0 --index ${index} --term ${term} ` +
          `--quarantine ${partitionId} --force`,
      );
      await node.start();
      const second = await test.connect("released", {}, connect);
      await second.topics.delete("events");
      if (hasSnapshot) {
        await until("0.6.0 cannot read its snapshot", async () => {
          await work(second, "bulk");
          const dump = `${released} log dump ${dataDirectory} --queue mails 2>&1 || true`;
          return (await shell.output(dump)).includes("A quarantined partition is frozen");
        }, longSeconds);
      }
      await test.closeClients(100);
      await node.kill();

      assertMatch(await shell.output(`flowmq log dump ${dataDirectory} --queue mails`), /kept/);
      await shell.output(`flowmq log verify ${dataDirectory}`);
      await shell.output(`flowmq cluster recover ${dataDirectory}`);
      versions.set(1, "today");
      await node.start();
      const client = await test.connect("current");
      assertEquals(await Array.fromAsync(client.queue("mails").peek(), (m) => m.text()), ["kept"]);
      const status = await shell.output("flowmq cluster status");
      assertMatch(status, /1 of 1 node up/);
      assert(!status.includes("quarantine"), status);
      await shell.output("flowmq quarantine lift --shard 0");
      await shell.output("flowmq backup all.backup && flowmq backup check all.backup");
      await client.topics.create("events");
    },
  );
}
