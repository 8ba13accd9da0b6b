/** End-to-end tests of changing prefetch, exclusive consumers and the single active consumer. */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { type Consumer, ErrorCode, FlowMQError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

const bodies = (count: number) => Array.from({ length: count }, (_, i) => ({ body: `${i}` }));
const next = async (consumer: Consumer) => (await consumer.next()).value!;

async function assertExcluded(consumer: Consumer): Promise<void> {
  const { code } = await assertRejects(() => consumer.next(), FlowMQError);
  assertEquals(code, ErrorCode.exclusiveConsumer);
}

Deno.test("consumer control", async (t) => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();

  await t.step("the prefetch changes while a consumer runs, and 0 pauses it", async () => {
    await client.createQueue("a");
    const queue = client.queue("a");
    await queue.publishBatch(bodies(9));
    const consumer = queue.consume({ prefetch: 1 });
    const first = await next(consumer);
    consumer.setPrefetch(0);
    await first.ack();
    assertEquals((await queue.info()).leased, 0);
    consumer.setPrefetch(3);
    assertEquals((await next(consumer)).text(), "1");
    assertEquals((await queue.info()).leased, 3);
    assertThrows(() => consumer.setPrefetch(-1), RangeError, "from 0 to 65536");
  });

  await t.step("an exclusive consumer is the only one, until it stops", async () => {
    await client.createQueue("b");
    const queue = client.queue("b");
    await queue.publishBatch(bodies(2));
    const only = queue.consume({ exclusive: true, prefetch: 1 });
    const held = await next(only);
    await assertExcluded(queue.consume());
    only.stop();
    assertEquals((await next(queue.consume())).text(), "1");
    assertEquals((await queue.info()).consumers, 1);
    await held.ack();
    await assertExcluded(queue.consume({ exclusive: true }));
  });

  await t.step("an exclusive consumer that loses the first partition takes no other", async () => {
    await client.createQueue("wide", { partitions: 2 });
    const queue = client.queue("wide");
    const keys = Array.from("abcdefgh");
    const receipts = await queue.publishBatch(keys.map((key) => ({ key, body: key })));
    assertEquals(new Set(receipts.map(({ partition }) => partition)).size, 2);
    const winner = queue.consume({ exclusive: true, partitions: [0] });
    await next(winner);
    const loser = queue.consume({ exclusive: true });
    await assertExcluded(loser);
    await Promise.all([loser.close(), winner.close()]);
    const partitions = new Set<number>();
    for await (const delivery of queue.consume({ exclusive: true, drain: true })) {
      partitions.add(delivery.partition);
      if (delivery.partition === 1) assertEquals(delivery.deliveryCount, 1);
      await delivery.ack();
    }
    assertEquals(partitions.size, 2);
  });

  await t.step("released messages return to their place, beyond maxDeliveries", async () => {
    await client.createQueue("c", { maxDeliveries: 2 });
    const queue = client.queue("c");
    await queue.publishBatch(bodies(2));
    const consumer = queue.consume({ prefetch: 1 });
    for (let count = 1; count <= 4; count++) {
      const delivery = await next(consumer);
      assertEquals([delivery.text(), delivery.deliveryCount], ["0", count]);
      await delivery.release();
    }
  });
});

Deno.test("the single active consumer stays active in a failover, and then hands over", async () => {
  await using cluster = await TestCluster.start(3);
  const leader = await cluster.leader();
  await using client = await cluster.connect(leader % 3 + 1);
  await client.createQueue("jobs", { singleActiveConsumer: true });
  const queue = client.queue("jobs");
  const consumers: Consumer[] = [];
  for (const count of [1, 2]) {
    consumers.push(queue.consume());
    await until("a consumer", async () => (await queue.info()).consumers === count);
  }
  const [active, standby] = consumers as [Consumer, Consumer];
  await cluster.stopNode(leader);
  await queue.publishBatch(bodies(4));
  for (const text of ["0", "1", "2", "3"]) assertEquals((await next(active)).text(), text);
  const prefetches = (await queue.activity())[0]!.consumers.map(({ prefetch }) => prefetch);
  assertEquals(prefetches, [100, 0]);
  await active.close();
  assertEquals((await next(standby)).text(), "0");
});
