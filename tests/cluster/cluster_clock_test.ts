import { assert, assertEquals } from "@std/assert";
import { TestCluster } from "./test_cluster.ts";

Deno.test("a cluster that ignores stalls counts jumps, but not a blocked thread", async () => {
  await using cluster = await TestCluster.start(1);
  cluster.ignoreStalls();
  const startMs = cluster.now();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
  assert(cluster.now() - startMs <= 11);
  await cluster.advance(5_000);
  assert(cluster.now() - startMs >= 5_000);
});

Deno.test("advance() causes no election, and keeps the clients' sessions", async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 });
  cluster.ignoreStalls();
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  const before = await queue.publish("before");
  await using consumer = queue.consume();
  const delivery = (await consumer.next()).value!;
  await cluster.advance(15_000);
  await delivery.ack();
  assertEquals((await queue.publish("after")).term, before.term);
  assertEquals((await queue.info()).redelivered, 0);
});
