/** Keys that wait for a dead letter, on running nodes. */

import { assertEquals } from "@std/assert";
import { partitionOfKey } from "../../lib/wire/mod.ts";
import type { Client, GivenSettings, Queue } from "../../mod.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

const KEY = ["a", "b", "c", "d", "e"].find((key) => partitionOfKey(key, 2) === 1)!;

/** Creates a queue in which "London" has run out of attempts, and "Paris" waits behind it. */
async function blockedQueue(client: Client, name: string, given?: GivenSettings): Promise<Queue> {
  await client.createQueue(name, { order: "key", maxDeliveries: 1, ...given });
  const queue = client.queue(name);
  for (const city of ["London", "Paris"]) await queue.publish(city, { key: KEY });
  const [first] = await queue.receive();
  await queue.settle([{ leaseId: first!.leaseId, operation: "nack" }]);
  await until("the dead letter is listed", async () => (await queue.deadLetters()).length === 1);
  return queue;
}

async function take(queue: Queue, maxJobs: number): Promise<string[]> {
  const bodies: string[] = [];
  await queue.work((job) => void bodies.push(job.text()), { maxJobs });
  return bodies;
}

Deno.test("a key waits for its dead letter, which a redrive runs first", async () => {
  await using cluster = await TestCluster.start(3, { shards: 3 });
  await using client = await cluster.connect();
  const queue = await blockedQueue(client, "contacts", { resultTtlMs: 60_000 });
  // The leader looks for the dead letter twice in this time.
  await sleep(1_200);
  assertEquals((await client.job("contacts/0/0")).state, "failed");
  assertEquals((await client.explain("contacts"))[0]!.reason, "keyDeadLetter");
  assertEquals((await queue.work(() => {}, { drain: true })).acked, 0);
  assertEquals((await queue.redriveDeadLetters()).moved, 1);
  assertEquals(await take(queue, 2), ["London", "Paris"]);
  assertEquals((await client.job("contacts/0/0")).state, "completed");
});

Deno.test("a key is freed however its dead letter ends", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("other");
  const endings: ((queue: Queue) => Promise<unknown>)[] = [
    (queue) => queue.purgeDeadLetters(),
    (queue) => queue.redriveDeadLetters({ to: "other" }),
    (queue) => take(client.queue(`${queue.name}.dead`), 1),
    (queue) => client.deleteQueue(`${queue.name}.dead`),
  ];
  await Promise.all(endings.map(async (end, number) => {
    const queue = await blockedQueue(client, `contacts-${number}`);
    await end(queue);
    assertEquals(await take(queue, 1), ["Paris"]);
  }));
});

Deno.test("a blocked key keeps its order while its queue grows, and delays no other key", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const queue = await blockedQueue(client, "contacts", { deadLetterQueue: "failed" });
  await client.editQueue("contacts", { partitions: 2 });
  const other = Array.from({ length: 20 }, (_, at) => `key-${at}`)
    .find((key) => partitionOfKey(key, 2) === 1);
  await queue.publish("Rome", { key: KEY });
  await queue.publish("Oslo", { key: other });
  assertEquals(await take(queue, 1), ["Oslo"]);
  await queue.redriveDeadLetters();
  assertEquals(await take(queue, 3), ["London", "Paris", "Rome"]);
});
