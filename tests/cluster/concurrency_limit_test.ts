/** End-to-end tests of a queue's concurrency limit. */

import { assertEquals } from "@std/assert";
import { TestCluster } from "./test_cluster.ts";

const bodies = (count: number) => Array.from({ length: count }, (_, i) => ({ body: `${i}` }));

Deno.test("workers on all partitions reach the concurrency limit, and never exceed it", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { maxConcurrency: 3, partitions: 2 });
  const queue = client.queue("jobs");
  await queue.publishBatch(bodies(40).map((one) => ({ ...one, key: one.body })));
  const finished = new AbortController();
  let [running, most, done] = [0, 0, 0];
  const handler = async () => {
    most = Math.max(most, ++running);
    await cluster.sleep(5);
    running--;
    if (++done === 40) finished.abort();
  };
  const { signal } = finished;
  await Promise.all([1, 8].map((concurrency) => queue.work(handler, { concurrency, signal })));
  assertEquals(most, 3);
});

Deno.test("a long poll at the concurrency limit writes nothing, and ends with the next ack", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { maxConcurrency: 1 });
  const queue = client.queue("jobs");
  await queue.publishBatch(bodies(2));
  const [first, ...others] = await queue.receive({ max: 9 });
  assertEquals(others, []);
  const waiting = queue.receive({ waitMs: 20_000 });
  const before = await queue.publish("before");
  assertEquals(await queue.receive({ waitMs: 50 }), []);
  assertEquals((await queue.publish("after")).index, before.index + 1);
  assertEquals((await client.explain("jobs")).map(({ reason }) => reason), ["queueConcurrency"]);
  await queue.settle([{ leaseId: first!.leaseId, operation: "ack" }]);
  assertEquals((await waiting).map((message) => message.text()), ["1"]);
});

Deno.test("a new partition waits until the old one is within its share, not until it drains", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { maxConcurrency: 2 });
  const queue = client.queue("jobs");
  await queue.publishBatch(bodies(2));
  const [first] = await queue.receive({ max: 2 });
  await client.editQueue("jobs", { partitions: 2 });
  await using other = await cluster.connect();
  const grown = other.queue("jobs");
  while ((await grown.publish("new")).partition === 0);
  assertEquals(await grown.receive({ waitMs: 400 }), []);
  await queue.settle([{ leaseId: first!.leaseId, operation: "ack" }]);
  const received = await grown.receive({ max: 9, waitMs: 20_000 });
  assertEquals(received.map(({ partition }) => partition), [1]);
});
