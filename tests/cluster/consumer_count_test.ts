import { assertEquals } from "@std/assert";
import { coreOf } from "../../client/client.ts";
import { consumersOf } from "../../lib/health/queue_health.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("a worker on several partitions is counted as one consumer", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  for (const concurrency of [1, 8]) {
    const queue = client.queue(`of ${concurrency}`);
    await client.createQueue(queue.name, { partitions: 4 });
    await queue.publishBatch(Array.from({ length: 24 }, (_, i) => ({ body: "x", key: `${i}` })));
    const counts = new Set<number>();
    const worker = queue.work(async () => void counts.add(consumersOf(await queue.info())), {
      concurrency,
      maxJobs: 24,
    });
    await Promise.resolve(worker);
    assertEquals([...counts], [1], `concurrency ${concurrency}`);
  }
});

Deno.test("a worker that polls other partitions is not reported as a sessionless receiver", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { partitions: 4 });
  const queue = client.queue("jobs");
  const stop = new AbortController();
  const worker = queue.work(() => {}, { signal: stop.signal });
  const sessionless = async () =>
    (await queue.activity()).map(({ receivers = 0, pollingWorkers = 0 }) =>
      receivers - pollingWorkers
    );
  await until(
    "the worker polls",
    async () => (await queue.activity()).some((one) => one.receivers),
  );
  assertEquals(await sessionless(), [0, 0, 0, 0]);

  await using other = await cluster.connect();
  const received = other.queue("jobs").receive({ waitMs: 60_000, signal: stop.signal }).catch(
    () => {},
  );
  await until("the receiver is counted", async () => Math.max(...await sessionless()) === 1);
  stop.abort();
  await Promise.all([worker, received]);
});

Deno.test("a long poll that is ended right after it was sent does not stay open", async () => {
  await using cluster = await TestCluster.start(3);
  await using client = await cluster.connect(await cluster.leader());
  await client.createQueue("jobs");
  const queue = client.queue("jobs");
  const partitions = (await queue.info()).partitions.map(({ partitionId }) => partitionId);
  const { shards } = coreOf(client);
  const polls = [1, 2, 3].map((waitId) =>
    shards.request("poll", { kind: "awaitMessages", waitId, partitions, waitMs: 60_000 })
  );
  await Promise.all([1, 2, 3].map((waitId) => shards.request("end", { kind: "endWait", waitId })));
  // One receiver stands for the recent polls.
  assertEquals(consumersOf(await queue.info()), 1);
  await Promise.all(polls);
});
