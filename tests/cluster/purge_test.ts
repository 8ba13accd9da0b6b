import { assertEquals, assertStringIncludes } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("a purge keeps or removes leased messages, and later acks succeed", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { order: "key", leaseMs: 60_000 });
  const queue = client.queue("jobs");
  for (const key of ["a", "a", "b", "c", "d"]) await queue.publish(key, { key });
  await using consumer = queue.consume({ prefetch: 1 });
  const { value: held } = await consumer.next();
  const [received] = await queue.receive();
  assertEquals(await queue.purge(), 3);
  assertEquals(await queue.purge({ leased: true }), 2);
  await held!.ack();
  const settles = [{ leaseId: received!.leaseId, operation: "ack" as const }];
  assertEquals((await queue.settle(settles)).map(({ status }) => status), ["ok"]);
  const { ready, leased: left, purged, acked } = await queue.info();
  assertEquals([ready, left, purged, acked], [0, 0, 5, 0]);

  // Purged messages no longer block their keys.
  await queue.publish("next", { key: held!.key! });
  assertEquals((await consumer.next()).value?.text(), "next");
  const server = ["--server", cluster.server()];
  const told = await flowmq(["queue", "purge", "jobs", "--leased", ...server]);
  assertStringIncludes(told.stdout, "purged 1 message");
});
