/**
 * Keys that wait for a dead letter, in virtual time.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { partitionOfKey } from "../../../lib/wire/mod.ts";
import { type CreateQueueOptions, ErrorCode } from "../../../mod.ts";
import { ScenarioHarness } from "./harness.ts";

/** Two keys that move to the second partition. */
const [KEY, OTHER_KEY] = [..."abcdefgh"].filter((key) => partitionOfKey(key, 2) === 1);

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
