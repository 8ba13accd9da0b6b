/** Queues that expire after a period without consumers, on running nodes. */

import { assertEquals, assertRejects } from "@std/assert";
import { QueueNotFoundError } from "../../mod.ts";
import type { Logger } from "../../server/broker/mod.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("an unused queue expires with its messages, and queues with waiting consumers stay", async () => {
  const told: unknown[] = [];
  const info = (message: string, fields?: Record<string, unknown>) => {
    if (message.includes("Deleted an unused queue")) told.push(fields?.queue);
  };
  const log: Logger = { debug: () => {}, info, warn: () => {}, error: () => {} };
  await using cluster = await TestCluster.start(3, { shards: 2, log });
  await using client = await cluster.connect();
  const removeUnusedMs = 1_500;
  const used = ["consumed", "received", "leased"];
  for (const name of used) await client.createQueue(name, { partitions: 2 });
  await client.createQueue("usual");
  await client.createQueue("left", { removeUnusedMs, partitions: 2 });
  await client.queue("left").publish("nobody wants it");
  await client.queue("leased").publish("somebody works on it");
  const [message] = await client.queue("leased").receive({ waitMs: 5_000, leaseMs: 60_000 });
  assertEquals(message?.text(), "somebody works on it");
  const consumer = client.queue("consumed").consume();
  const next = consumer.next();
  const received = client.queue("received").receive({ waitMs: 60_000 });
  // Set only now: on a slow machine, a queue would expire before its consumer attaches.
  for (const name of used) await client.editQueue(name, { removeUnusedMs });

  const names = async () => (await client.queues()).map(({ name }) => name).sort().join();
  await cluster.advanceUntil(
    "the unused queue is gone",
    async () => !(await names()).includes("left"),
  );
  await assertRejects(() => client.queue("left").info(), QueueNotFoundError);
  await cluster.advance(2 * removeUnusedMs);
  assertEquals(await names(), "consumed,leased,received,usual");

  await client.queue("received").publish("late");
  const [late] = await received;
  await client.queue("received").settle([{ leaseId: late!.leaseId, operation: "ack" }]);
  await client.queue("leased").settle([{ leaseId: message!.leaseId, operation: "ack" }]);
  await consumer.close();
  await next;
  await cluster.advanceUntil("all of them are gone", async () => await names() === "usual");
  assertEquals(told.sort(), ["consumed", "leased", "left", "received"]);
});
