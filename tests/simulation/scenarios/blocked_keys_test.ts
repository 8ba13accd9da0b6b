/**
 * Keys that wait for a dead letter, in virtual time.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import * as z from "npm:zod@4";
import { partitionOfKey } from "../../../lib/wire/mod.ts";
import { type CreateQueueOptions, ErrorCode, type Queue } from "../../../mod.ts";
import { ScenarioHarness } from "./harness.ts";

/** Two keys that move to the second partition. */
const [KEY, OTHER_KEY] = [..."abcdefgh"].filter((key) => partitionOfKey(key, 2) === 1);

type Received = Awaited<ReturnType<Queue["receive"]>>[number];

const fail = () => Promise.reject(new Error("The database is down"));

/** A queue in which "London" has run out of attempts, and "Paris" waits behind it. */
async function blockedQueue(settings: CreateQueueOptions = {}) {
  const stage = new ScenarioHarness(1, { shards: 3 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "web" });
  await stage.wait(client.createQueue("contacts", { maxDeliveries: 1, ...settings }));
  const queue = client.queue("contacts");
  for (const city of ["London", "Paris"]) {
    await stage.wait(queue.publish(city, { key: KEY, unique: city }));
  }
  await stage.wait(queue.work(fail, { maxJobs: 1, onFailure: () => {} }));
  await stage.pass(2_000);
  const take = async (maxJobs: number): Promise<string[]> => {
    const bodies: string[] = [];
    await stage.wait(queue.work((job) => void bodies.push(job.text()), { maxJobs }));
    return bodies;
  };
  return { stage, client, queue, take };
}

Deno.test("a cluster quiesces while a key is blocked, and still frees the key", async () => {
  const { stage, queue, take } = await blockedQueue();
  await stage.pass(30_000);
  const heartbeats = () => stage.world.counters.get("raft: heartbeat received");
  const before = heartbeats();
  await stage.pass(10_000);
  assertEquals(heartbeats(), before);
  await stage.wait(queue.purgeDeadLetters());
  assertEquals(await take(1), ["Paris"]);
  await stage.end();
});

Deno.test("a blocked key with unique messages lets a growing queue deduplicate other keys", async () => {
  const { stage, client, queue, take } = await blockedQueue();
  await stage.wait(client.editQueue("contacts", { partitions: 2 }));
  await stage.wait(queue.publish("Oslo", { key: OTHER_KEY, unique: "Oslo" }));
  assertEquals(await take(1), ["Oslo"]);
  const repeat = queue.publish("Paris again", { key: KEY, unique: "Paris", timeoutMs: 3_000 });
  assertEquals(await stage.wait(repeat.catch(({ code }) => code)), ErrorCode.queueGrowing);
  await stage.wait(queue.redriveDeadLetters());
  assertEquals(await take(2), ["London", "Paris"]);
  await stage.end();
});

Deno.test("the manual's fencing token grows through repeated redrives, also with a custom id", async () => {
  const { stage, queue } = await blockedQueue();
  await stage.wait(queue.publish("Rome", { key: KEY, jobId: "rome" }));
  await stage.wait(queue.publish("Oslo", { key: KEY }));
  const fences: string[] = [];
  const attempts = ["fail", "ack", "ack", "fail", "fail", "ack", "ack"];
  for (const attempt of attempts) {
    await stage.wait(queue.redriveDeadLetters());
    await stage.wait(queue.work(async ({ headers, id, partition, offset, deliveryCount }) => {
      const firstPlace = (headers["flowmq-job-id"] ?? id).split("/").slice(-2);
      const parts = [...firstPlace, partition, offset, deliveryCount];
      fences.push(parts.map((part) => String(part).padStart(16, "0")).join(""));
      if (attempt === "fail") await fail();
    }, { maxJobs: 1, onFailure: () => {} }));
    await stage.pass(1_000);
  }
  assertEquals(fences, [...new Set(fences)].sort());
  await stage.end();
});

Deno.test("a backlog gets its key order when a worker declares it", async () => {
  const stage = new ScenarioHarness(1, { shards: 3 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "web" });
  await stage.wait(client.createQueue("orders", { order: "fifo", backoffFirstMs: 100 }));
  const queue = client.queue("orders");
  // The key's messages are more than one step apart.
  await stage.wait(queue.publish("created", { key: KEY }));
  await stage.wait(Promise.all(Array.from({ length: 4_100 }, (_, at) => queue.publish(`${at}`))));
  await stage.wait(queue.publish("paid", { key: KEY }));
  await stage.wait(client.ensureQueue("orders", { order: "key" }));
  await stage.wait(queue.publish("shipped", { key: KEY }));
  const done: string[] = [];
  await stage.wait(queue.work(async (job) => {
    if (job.key === undefined) return;
    if (job.text() !== "shipped" && job.failures === 0) await fail();
    done.push(job.text());
  }, { maxJobs: 4_105, concurrency: 500, onFailure: () => {} }));
  assertEquals(done, ["created", "paid", "shipped"]);
  await stage.end();
});

Deno.test("a deleted dead letter frees its key at once, however many keys are blocked", async () => {
  const { stage, client, queue } = await blockedQueue();
  const keys = Array.from({ length: 5_000 }, (_, at) => `key-${at}`);
  await stage.wait(Promise.all(keys.map((key) => queue.publish(key, { key }))));
  await stage.wait(queue.work(fail, { maxJobs: keys.length, concurrency: 500, onFailure() {} }));
  await stage.pass(2_000);
  const deadLetters = client.queue("contacts.dead");
  // A search of all these keys takes three seconds.
  for (let round = 0; round < 3; round++) {
    const [{ key, leaseId }] = await stage.wait(deadLetters.receive({ max: 1 })) as [Received];
    if (key !== KEY) await stage.wait(queue.publish(`after-${key}`, { key }));
    await stage.wait(deadLetters.settle([{ leaseId, operation: "ack" }]));
    assertEquals((await stage.wait(queue.receive({ waitMs: 1_100 })))[0]?.key, key);
  }
  await stage.end();
});

Deno.test("a dead letter that no key waits for is redriven to its key's current partition", async () => {
  const { stage, client, queue, take } = await blockedQueue();
  await stage.wait(client.editQueue("contacts", { order: "fifo" }));
  assertEquals(await take(1), ["Paris"]);
  await stage.wait(client.editQueue("contacts", { order: "key", partitions: 2 }));
  await stage.pass(2_000);
  await stage.wait(queue.redriveDeadLetters());
  await stage.pass(1_000);
  assertEquals((await stage.wait(queue.receive()))[0]?.partition, 1);
  await stage.end();
});

Deno.test("a queue that a blocked key has filled accepts the redrives ahead of that key's", async () => {
  const { stage, queue, take } = await blockedQueue({ maxMessages: 3 });
  await stage.wait(queue.publish("Oslo"));
  await stage.wait(queue.work((job) => job.reject(), { maxJobs: 1 }));
  // London fails again, so that its dead letter follows Oslo's.
  await stage.wait(queue.redriveDeadLetters({ reason: "maxDeliveries" }));
  await stage.wait(queue.work(fail, { maxJobs: 1, onFailure: () => {} }));
  for (const city of ["Bern", "Riga"]) await stage.wait(queue.publish(city, { key: KEY }));
  await stage.pass(2_000);
  await stage.wait(queue.startRedrive());
  const cities = await take(5);
  assertEquals(cities.filter((city) => city !== "Oslo"), ["London", "Paris", "Bern", "Riga"]);
  await stage.end();
});

Deno.test("a queue that its blocked keys have filled accepts their redrive", async () => {
  const { stage, queue, take } = await blockedQueue({ maxMessages: 4 });
  for (const city of ["Rome", "Oslo"]) await stage.wait(queue.publish(city, { key: "bob" }));
  await stage.wait(queue.work(fail, { maxJobs: 1, onFailure: () => {} }));
  for (const city of ["Bern", "Riga"]) await stage.wait(queue.publish(city, { key: KEY }));
  await stage.pass(2_000);
  assertEquals((await stage.wait(queue.redriveDeadLetters())).moved, 2);
  const cities = await take(6);
  const ofBob = (city: string) => ["Rome", "Oslo"].includes(city);
  assertEquals(cities.filter(ofBob), ["Rome", "Oslo"]);
  assertEquals(cities.filter((city) => !ofBob(city)), ["London", "Paris", "Bern", "Riga"]);
  await stage.end();
});

Deno.test("a message that fails a reader's schema blocks its key until its redrive", async () => {
  const stage = new ScenarioHarness(1, { shards: 3 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "web" });
  const queue = client.queue("orders");
  const outdated = client.queue("orders", { schema: z.object({ event: z.literal("shipped") }) });
  const readers: (() => Promise<unknown>)[] = [
    () => outdated.work(() => {}, { drain: true, onFailure: () => {} }),
    () => outdated.receive({ waitMs: 500 }),
  ];
  for (const [order, read] of readers.entries()) {
    for (const event of ["paid", "shipped"]) {
      await stage.wait(queue.publish({ order, event }, { key: KEY }));
    }
    await stage.wait(read());
    await stage.pass(2_000);
    await stage.wait(queue.redriveDeadLetters());
    await stage.pass(2_000);
    const values: unknown[] = [];
    await stage.wait(queue.work((job) => void values.push(job.value), { drain: true }));
    assertEquals(values, [{ order, event: "paid" }, { order, event: "shipped" }]);
  }
  await stage.end();
});
