/**
 * A program on the released client uses its whole API with a current node. The test fails if the
 * release has a request type that the program does not send.
 *
 * @module
 */

import { assert, assertEquals, assertObjectMatch, assertRejects } from "@std/assert";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { hashPassword } from "../../lib/wire/format/password_hash.ts";
import { ErrorCode, RequestType } from "../../lib/wire/mod.ts";
import type { Client, Consumer, Delivery, Queue } from "../../mod.ts";
import { outboxDatabase } from "../../testing/_testing.ts";
import { allocateAddresses } from "../loopback.ts";
import { repositoryRoot } from "../paths.ts";
import { processTest } from "../process/process_test_case.ts";
import { until } from "../waiting.ts";
import { commandLineOf } from "./command_line.ts";
import { useQueue } from "./exercise_queue.ts";
import { FrameTap } from "./frame_tap.ts";
import { latestRelease } from "./released_version.ts";

const HOUR_MS = 3_600_000;

const TAP_PORT = 7399;

/** The request types of the release that the program cannot send, with the reason. */
const UNSENT: Readonly<Record<string, string>> = {
  joinCluster: "only a node sends it",
  searchTransit: "only a node sends it",
  findDedupWindow: "only the ports of a node send it",
  restoreQueue: "it is sent only to a cluster below level 3",
  endRestoration: "it is sent only to a cluster below level 3",
};

const released = await latestRelease.client();

processTest("a program on the released client works with a current node", {
  nodes: 1,
  serveArguments: ["--shards=2"],
  adapt: (settings) => ({
    ...settings,
    serveArguments: [...settings.serveArguments, `--advertise=${tapOf(settings.clientAddress)}`],
  }),
}, async ({ cluster, directory }, context) => {
  const { hostname, port } = new URL(`tcp://${cluster.servers[0]}`);
  const server = tapOf(cluster.servers[0]!);
  await using tap = new FrameTap(hostname, TAP_PORT, Number(port));
  {
    await using client = await released.connect(server, { name: "program" });
    const parts = [
      (client: Client) => useQueue(client, "work"),
      ...[publish, consume, receive, inspect, manageQueues, redrive, runJobs, runBatches],
      ...[useTopics, relayOutbox, manageCluster],
    ];
    for (const part of parts) await context.step(part.name || "useQueue", () => part(client));
    await context.step("reconnect", () => reconnect(client, tap));
    await context.step("backUpReleasedNode", () => backUpReleasedNode(directory));
    await context.step("runCommands", () => runCommands(client, server, directory));
    await context.step("manageUsers", () => manageUsers(client, server, directory));
  }

  // The client has fallbacks for old nodes, which would hide these errors from the program.
  const unreadable: readonly number[] = [ErrorCode.unknownRequest, ErrorCode.malformedFrame];
  assertEquals(tap.errors.filter(({ code }) => unreadable.includes(code)), []);
  const unsent = Object.entries(await releasedRequestTypes())
    .filter(([, type]) => !tap.requestTypes.has(type)).map(([name]) => name);
  assertEquals(unsent.sort(), Object.keys(UNSENT).sort());
});

function tapOf(clientAddress: string): string {
  return clientAddress.replace(/\d+$/, `${TAP_PORT}`);
}

/** Includes the types that mark a publish or a settle with newer options. */
async function releasedRequestTypes(): Promise<Record<string, number>> {
  const messages = await import(`file://${latestRelease.root}lib/wire/messages/client_messages.ts`);
  const variants = Object.entries(messages).filter(([, value]) => typeof value === "number");
  return { ...messages.RequestType, ...Object.fromEntries(variants) };
}

async function nextOf(consumer: Consumer): Promise<Delivery> {
  return (await consumer.next()).value!;
}

function bodiesOf(queue: Queue): Promise<string[]> {
  return Array.fromAsync(queue.peek(), (message) => message.text());
}

function untilReady(queue: Queue, count: number): Promise<void> {
  return until(
    `${queue.name} has ${count} ready`,
    async () => (await queue.info()).ready === count,
  );
}

/** Checks that the node rejects a request for the given reason. */
async function assertRefused(request: Promise<unknown>, code: number): Promise<void> {
  const error = await assertRejects(() => request, released.FlowMQError);
  assertEquals(error.code, code, error.message);
}

async function publish(client: Client): Promise<void> {
  const queue = client.queue("publish");
  const window = { unique: "window", uniqueForMs: HOUR_MS, uniqueDigest: "a" };
  assertEquals((await queue.publish("window", window)).duplicate, false);
  assertEquals((await queue.publish("again", window)).duplicate, true);
  const conflict = queue.publish("other", { ...window, uniqueDigest: "b" });
  await assertRefused(conflict, ErrorCode.uniqueConflict);
  await queue.publish("trigger", { unique: "trigger", uniqueUntil: "delivery" });
  const debounce = { unique: "doc", debounceMs: HOUR_MS, debounceMaxMs: 2 * HOUR_MS };
  await queue.publish("replaced", debounce);
  await queue.publish("debounced", debounce);
  await queue.publish("urgent", { priority: 15, headers: { a: "b" }, key: "k", ttlMs: HOUR_MS });
  await queue.publish("later", { at: Date.now() + HOUR_MS });
  await ReadableStream.from(["streamed"]).pipeTo(queue.writable());
  const bodies = ["window", "trigger", "debounced", "urgent", "later", "streamed"];
  assertEquals(await bodiesOf(queue), bodies);

  await client.createQueue("small", { maxMessages: 1 });
  const small = client.queue("small");
  await small.publish("fits", { failWhenFull: true });
  await assertRefused(small.publish("rejected", { failWhenFull: true }), ErrorCode.queueFull);
  const unknown = client.queue("unknown").publish("x", { create: false });
  await assertRejects(() => unknown, released.QueueNotFoundError);

  const large = client.queue("large");
  await large.publish(new Uint8Array(900_000).fill(7));
  assertEquals((await large.receive())[0]!.body, new Uint8Array(900_000).fill(7));

  // A retry finds its window although the key now selects an added partition.
  const growing = client.queue("growing");
  const keys = Array.from({ length: 8 }, (_, i) => ({
    body: "",
    unique: `${i}`,
    uniqueForMs: HOUR_MS,
  }));
  await growing.publishBatch(keys);
  await client.editQueue("growing", { partitions: 4 });
  assert((await growing.publishBatch(keys)).every(({ duplicate }) => duplicate));
}

async function consume(client: Client): Promise<void> {
  await client.createQueue("consume", { partitions: 2 });
  const queue = client.queue("consume");
  await queue.publish("first");
  {
    await using consumer = queue.consume({ exclusive: true, leaseMs: HOUR_MS, prefetch: 2 });
    const first = await nextOf(consumer);
    await first.extendLease();
    await first.release({ reason: "not now" });
    consumer.setPrefetch(10);
    const again = await nextOf(consumer);
    assertEquals([again.text(), again.deliveryCount], ["first", 2]);
    consumer.stop();
    await again.ack({ publish: [{ queue: "consume", body: "second", priority: 15 }] });
  }
  await untilReady(queue, 1);
  await queue.publishBatch([{ body: "third" }, { body: "fourth" }]);
  const taken: string[] = [];
  await using consumer = queue.consume({ drain: true });
  for await (const batch of consumer.batches(5)) {
    taken.push(...batch.deliveries.map((delivery) => delivery.text()));
    await batch.ack();
  }
  assertEquals(taken.sort(), ["fourth", "second", "third"]);

  const double = client.queue<number>("double");
  const serving = double.work((job) => 2 * job.value, { maxJobs: 1 });
  assertEquals((await double.request(21)).value, 42);
  await serving;
}

async function receive(client: Client): Promise<void> {
  await client.createQueue("receive", { partitions: 2, resultTtlMs: HOUR_MS });
  const queue = client.queue("receive");
  assertEquals(await queue.receive({ waitMs: 50 }), []);
  const waiting = queue.receive({ waitMs: 30_000, leaseMs: HOUR_MS, shared: true });
  const { id } = await queue.publish("job", { delayMs: 100 });
  const { leaseId } = (await waiting)[0]!;
  await queue.progress(leaseId, 50);
  await queue.saveCheckpoint(leaseId, { row: 7 });
  assertObjectMatch(await client.job(id, { details: true }), {
    progress: 50,
    checkpoint: { row: 7 },
  });
  const settle = async (settle: Parameters<Queue["settle"]>[0][number]) => {
    const [result] = await queue.settle([settle]);
    assert(!(result instanceof Error), `${result}`);
  };
  await settle({ leaseId, operation: "extend" });
  await settle({ leaseId, operation: "release" });
  const [again] = await queue.receive({ waitMs: 30_000 });
  const next = [{ queue: "received", body: "next" }];
  await settle({ leaseId: again!.leaseId, operation: "ack", answer: "done", publish: next });
  assertEquals(await client.waitForJob(id), "done");
}

async function inspect(client: Client): Promise<void> {
  await client.createQueue("inspect", { historyMs: HOUR_MS, tags: { team: "a" } });
  const queue = client.queue("inspect");
  const { id } = await queue.publish("first", { delayMs: HOUR_MS, key: "k" });
  assertEquals((await client.message(id)).message?.text(), "first");
  assertEquals(await client.promoteMessage(id), "promoted");
  assertEquals((await client.explain(id)).map(({ reason }) => reason), ["noConsumer"]);
  assertEquals((await client.explain("inspect")).map(({ reason }) => reason), ["noConsumer"]);
  const filter = { state: "ready", key: "k", from: 0, to: Date.now() + HOUR_MS } as const;
  assertEquals((await Array.fromAsync(queue.peek(filter))).map((one) => one.id), [id]);
  assertEquals(await client.removeMessage(id), "removed");
  assert((await client.messageHistory(id)).happenings.length > 0);
  assertObjectMatch(await queue.info(), { published: 1, purged: 1, ready: 0 });
  assertEquals([(await queue.activity()).length, (await queue.storage()).length], [1, 1]);
  const reports = await client.queueReports({ tags: { team: "a" } });
  assertEquals(reports.map(({ name }) => name), ["inspect"]);
  assert((await client.liveReports().next()).some(({ name }) => name === "inspect"));
  assert(Array.isArray(await client.trend("inspect")));
}

async function manageQueues(client: Client): Promise<void> {
  await client.policies.set("plain", { pattern: "managed*", defaults: { maxDeliveries: 4 } });
  await client.policies.set("quotas", { pattern: "tenant.*", memoryQuotaBytes: 1 << 20 });
  assertEquals((await client.policies.info("quotas")).memoryQuotaBytes, 1 << 20);
  assertEquals(await client.policies.delete("quotas"), true);
  const { settings, partitions } = await client.ensureQueue("managed", { leaseMs: 5_000 });
  assertObjectMatch(settings, { maxDeliveries: 4, leaseMs: 5_000 });
  // A program can pass back the settings that it has read.
  assertEquals((await client.editQueue("managed", settings)).settings, settings);

  const queue = client.queue("managed");
  await queue.publish("moves");
  const shard = 1 - partitions[0]!.shard;
  await queue.move({ shards: [shard] });
  assertEquals(await queue.cancelMove(), []);
  assertEquals((await queue.info()).partitions.map((one) => one.shard), [shard]);
  await queue.receive();
  await assertRefused(client.deleteQueue("managed", { ifEmpty: true }), ErrorCode.queueNotEmpty);
  assertEquals(await queue.purge({ leased: true }), 1);

  const { schedules } = queue;
  await schedules.add({ id: "a", cron: "0 3 29 2 *", timeZone: "Asia/Tokyo", headers: { a: "b" } });
  await schedules.add({ id: "b", everyMs: HOUR_MS, delayMs: 5, unique: "run" });
  await schedules.ensure("b", { everyMs: 2 * HOUR_MS, priority: 3 });
  await schedules.pause("a");
  assertEquals((await schedules.resume("a")).paused, false);
  assertEquals((await schedules.list()).map(({ id }) => id), ["a", "b"]);

  await client.createQueue("own", { temporary: true });
  await client.deleteQueue("own", { ifEmpty: true, ifUnused: true });
}

async function redrive(client: Client): Promise<void> {
  const queue = client.queue("redrive");
  const fail = async (): Promise<void> => {
    await queue.work((job) => job.reject(new Error("no good")), { maxJobs: 1 });
    await until("the dead letter exists", async () => (await queue.deadLetters()).length === 1);
  };
  const { id } = await queue.publish("fails");
  await fail();
  assertEquals((await queue.redriveDeadLetters({ reason: "expired" })).moved, 0);
  assertEquals((await queue.redriveDeadLetters({ ids: [id] })).moved, 1);
  await fail();
  await queue.startRedrive();
  await untilReady(queue, 1);
  await fail();
  await client.queue("redrive.dead").pause();
  const slow = await queue.startRedrive({ ratePerSecond: 1 });
  await queue.cancelRedrive(slow.id);
  assert((await queue.redrives()).some((one) => one.id === slow.id));
  await queue.purgeDeadLetters();
  assertEquals(await queue.deadLetters(), []);
}

async function runJobs(client: Client): Promise<void> {
  await client.createQueue("jobs", { resultTtlMs: HOUR_MS, fairKeys: true });
  const jobs = client.queue("jobs");
  await jobs.publish("report", { jobId: "monday", key: "k" });
  const result = jobs.waitForJob("monday");
  await jobs.work(async (job) => {
    job.progress(50);
    if (job.checkpoint !== undefined) return job.checkpoint;
    await job.saveCheckpoint({ row: 7 });
    await job.cooldown({ forMs: 1 });
    return undefined;
  }, { maxJobs: 2 });
  assertEquals(await result, { row: 7 });
  await jobs.publish("report", { jobId: "tuesday" });
  await jobs.cancelJob("tuesday");
  assertEquals((await jobs.job("tuesday")).state, "canceled");
  await assertRefused(jobs.job("wednesday"), ErrorCode.jobNotFound);
  assertEquals((await jobs.jobPage({ state: "completed", key: "k" })).jobs.length, 1);
  await jobs.cooldown({ key: "k", forMs: HOUR_MS });
  assertEquals((await jobs.cooldowns()).cooldowns.map(({ key }) => key), ["k"]);
  assertEquals(await jobs.liftCooldowns(), true);
}

async function runBatches(client: Client): Promise<void> {
  await client.createQueue("members", { resultTtlMs: HOUR_MS });
  await client.createQueue("albums");
  const completion = { queue: "albums", body: "album" };
  const batch = await client.batches.create({ completion, unique: "album", onFailure: "cancel" });
  await batch.add("members", "beach.jpg");
  await batch.seal();
  await client.queue("members").work(() => {}, { maxJobs: 1 });
  assertEquals((await client.batches.wait(batch.id)).state, "completed");
  assertEquals((await Array.fromAsync(client.batches.members(batch.id))).length, 1);
  const other = await client.batches.create({ completion, expiresInMs: HOUR_MS });
  await client.batches.open(other.ticket).add("members", "hill.jpg");
  assertEquals((await client.batches.cancel(other.id)).state, "canceled");
  assertEquals((await client.batches.list("albums")).length, 2);
  // Its completion jobs run however their batches end.
  await client.queue("albums").work(() => {}, { maxJobs: 2 });

  // A new queue keeps results, although this program has not asked for them.
  const { id } = await client.queue("scans").publish("beach.jpg");
  await client.queue("scans").work(() => new Uint8Array(2 << 20), { maxJobs: 1 });
  assertEquals((await client.job(id)).state, "completed");
}

async function useTopics(client: Client): Promise<void> {
  await client.topics.create("orders", { tags: { a: "b" }, maxPendingBytes: 1 << 20 });
  await client.topics.ensure("orders", { autoDelete: false, evictStalled: false });
  assertEquals((await client.topics.edit("orders", { changeTags: { a: null } })).tags, {});
  await client.createQueue("invoices", { maxMessages: 1, resultTtlMs: HOUR_MS });
  const [orders, invoices] = [client.topic("orders"), client.queue("invoices")];
  await orders.subscribe(invoices, { pattern: "order.*" });
  const { routes } = await orders.route([{ routingKey: "order.paid" }]);
  assertEquals(routes[0]!.queues.map(({ name }) => name), ["invoices"]);
  assertEquals(await invoices.subscriptions(), await orders.subscriptions());
  await orders.publish("arrives", { routingKey: "order.paid" });
  await untilReady(invoices, 1);
  // The queue is full, so this copy stays in transit.
  await orders.publishBatch([{ body: "waits", routingKey: "order.paid", jobId: "waits" }]);
  await until("the copy is in transit", async () => (await invoices.incoming()).count === 1);
  await assertRefused(invoices.job("waits"), ErrorCode.jobNotFound);
  assertEquals(await invoices.purge(), 2);
  assertEquals((await orders.info()).name, "orders");
  assertEquals(await orders.unsubscribe(invoices, { pattern: "order.*" }), true);
  assertEquals((await client.topics.list()).map(({ name }) => name), ["orders"]);
  await client.topics.delete("orders", { ifUnused: true });
}

async function relayOutbox(client: Client): Promise<void> {
  using db = outboxDatabase();
  // After 10,000 rows, the relay shortens their deduplication windows.
  const rows = 12_000;
  const insert = db.prepare("INSERT INTO flowmq_outbox (queue, body) VALUES ('mails', 'hello')");
  for (let i = 0; i < rows; i++) insert.run();
  const query = (sql: string, values: (string | number)[]) => db.prepare(sql).all(...values);
  assertEquals((await client.relay({ dialect: "sqlite", query, drain: true })).published, rows);
  assertEquals(await client.queue("mails").purge(), rows);
}

async function manageCluster(client: Client): Promise<void> {
  const { cluster } = client;
  await cluster.edit({ shards: 3 });
  assertEquals((await cluster.metadata()).shards.length, 3);
  await cluster.spreadQueues();
  assertEquals((await cluster.nodes()).length, 1);
  assertEquals((await cluster.nodeStatus()).nodeId, 1);
  assertEquals((await cluster.compareReplicas()).length, 3);
  await cluster.finishUpgrade();
  await cluster.drainNode(1, { end: true });
  await assertRefused(cluster.removeNode(2), ErrorCode.invalidArgument);
  assertEquals(await cluster.removeProducers({ all: true }), 1);
  const { connections: [own] } = await cluster.connections({ search: "program" });
  await cluster.closeConnection(own!.id).catch((error) => {
    assert(error instanceof released.ConnectionLostError, `${error}`);
  });
}

/** A client that loses its connection keeps its session and its lease. */
async function reconnect(client: Client, tap: FrameTap): Promise<void> {
  const queue = client.queue("reconnect");
  await queue.publish("held");
  await using consumer = queue.consume();
  const held = await nextOf(consumer);
  await until(
    "the idle client probes the leader",
    () => tap.requestTypes.has(RequestType.pingLeader),
  );
  tap.disconnect();
  await queue.publish("after");
  await held.ack();
  await (await nextOf(consumer)).ack();
  assertObjectMatch(await queue.info(), { acked: 2, redelivered: 0 });
}

/** The released command restores only a backup of a cluster at its own feature level. */
async function backUpReleasedNode(directory: string): Promise<void> {
  await using cluster = await LocalCluster.start({
    nodes: 1,
    ...allocateAddresses(1),
    program: latestRelease.program,
  });
  await using client = await released.connect(cluster.servers);
  await client.queue("publish").publish("backed up");
  await runLines(cluster.servers[0]!, [`backup ${directory}/released.backup`]);
  const { token } = await client.users.add("eve", ["admin"]);
  await runLines(cluster.servers[0]!, [`backup ${directory}/released-users.backup`], token);
}

/** Only the command line has the requests of backups, restores and definitions. */
async function runCommands(client: Client, server: string, directory: string): Promise<void> {
  const bodies = await bodiesOf(client.queue("publish"));
  await runLines(server, [
    `backup ${directory}/all.backup`,
    `restore ${directory}/released.backup --queue publish --as copy`,
    `restore ${directory}/released.backup --queue publish --replace`,
    `definitions export ${directory}/all.yaml`,
    `definitions diff ${directory}/all.yaml`,
    "quarantine lift --shard 0",
  ]);
  assertEquals(await bodiesOf(client.queue("copy")), ["backed up"]);
  assertEquals(await bodiesOf(client.queue("publish")), ["backed up"]);
  const restore = `restore ${directory}/all.backup --queue publish --replace`;
  await runLines(server, [restore], undefined, repositoryRoot);
  assertEquals(await bodiesOf(client.queue("publish")), bodies);
  // The command sends these only during a restore that is slow, or that fails.
  const { coreOf, Restoration } = await import(`file://${latestRelease.root}client/internal.ts`);
  const restoration = new Restoration(coreOf(client));
  await restoration.renew("unknown");
  await restoration.abort("unknown");
}

async function runLines(
  server: string,
  lines: readonly string[],
  token?: string,
  root: string = latestRelease.root,
): Promise<void> {
  const flowmq = await commandLineOf(root, server);
  const variables = token === undefined ? {} : { FLOWMQ_TOKEN: token };
  for (const line of lines) {
    const { code, stderr } = await flowmq(line.split(" "), { variables });
    assertEquals(code, 0, `flowmq ${line}: ${stderr.join(" ")}`);
  }
}

async function manageUsers(client: Client, server: string, directory: string): Promise<void> {
  const { token } = await client.users.add("ann", ["admin"]);
  await using admin = await released.connect(server, { token });
  const { users } = admin;
  await users.add("bob", ["publish=*"]);
  await users.edit("bob", ["consume=*"]);
  const added = await users.addToken("bob", { label: "ci", endsAt: Date.now() + HOUR_MS });
  await using bob = await released.connect(server, { token: added.token });
  await assertRefused(bob.queue("jobs").publish("x"), ErrorCode.permissionDenied);
  assertEquals((await bob.whoAmI()).user, "bob");
  await users.addToken("bob", { sqs: true });
  await users.setPassword("bob", hashPassword("secret", new Uint8Array(4)));
  const { tokens, maxConnections } = await users.setLimits("bob", { maxConnections: 5 });
  assertEquals([tokens.length, maxConnections], [4, 5]);
  await users.removeToken("bob", tokens[0]!.hash.slice(0, 8));
  const before = await users.list();
  await runLines(server, [`backup ${directory}/users.backup`], token);
  await users.remove("bob");
  assertEquals((await users.list()).map(({ name }) => name), ["ann"]);
  await runLines(server, [`restore ${directory}/users.backup --users-only`], token, repositoryRoot);
  // The removal revoked bob's credentials, and a restore does not undo a revocation.
  assertEquals(await users.list(), [before[0]!, { ...before[1]!, tokens: [] }]);
  await runLines(server, [`restore ${directory}/released-users.backup --users-only`], token);
  assertEquals((await users.list()).map(({ name }) => name), ["ann", "bob", "eve"]);
}
