import { assertEquals } from "@std/assert";
import { connect, type ConsumerReport, type PartitionActivity } from "../../mod.ts";
import { useMovingQueue } from "./moving_queue.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

Deno.test("a queue moves while it is in use", async () => {
  await using cluster = await TestCluster.start(3, { shards: 3 });
  await using client = await cluster.connect(1);
  await using mover = await cluster.connect(2);
  const moves = [[2, 1], [1, 1], [0, 2], [2, 0]];
  await useMovingQueue(client, mover, moves);
});

Deno.test("a canceled move leaves the queue in place with its messages and leases", async () => {
  await using cluster = await TestCluster.start(3, { shards: 2 });
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  const bodies = Array.from({ length: 20_000 }, (_, i) => ({ body: `${i}` }));
  await queue.publishBatch(bodies);
  const consumer = queue.consume({ prefetch: 1 });
  const held = (await consumer.next()).value!;
  const { shard } = (await queue.info()).partitions[0]!;
  const there = [{ queue: "jobs", partition: 0, from: shard, to: 1 - shard }];
  const moving = queue.move({ shards: [1 - shard] });
  // The move would have finished before the cluster is idle.
  while ((await client.queues())[0]!.partitions[0]!.movingTo === undefined);
  assertEquals([await queue.cancelMove(), await moving], [[], []]);
  await held.ack();
  assertEquals((await queue.info()).partitions[0]!.shard, shard);
  assertEquals(await queue.move({ shards: [1 - shard] }), there);
  for (const { body } of bodies.slice(1, 100)) {
    const { value } = await consumer.next();
    assertEquals(value?.text(), body);
    await value?.ack();
  }
  assertEquals(await queue.cancelMove(), []);
  await consumer.close();
});

Deno.test("a consumer talks directly to the new shard of its partition", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  // The test recognizes the consumer by the address of its socket.
  await using client = await connect(cluster.server());
  const queue = client.queue("jobs");
  await queue.publish("first");
  const consumer = queue.consume();
  const held = (await consumer.next()).value!;
  const { shard } = (await queue.info()).partitions[0]!;
  await queue.move({ shards: [1 - shard] });
  await until("it has followed", async () => {
    const [{ consumers }] = await queue.activity() as [PartitionActivity];
    const [{ address, held }] = consumers as [ConsumerReport];
    assertEquals(held, 1);
    return address?.startsWith("127.0.0.1:") === true && !address.includes("via shard");
  });
  await held.ack();
  await queue.publish("second");
  assertEquals((await consumer.next()).value?.text(), "second");
  await consumer.close();
});
