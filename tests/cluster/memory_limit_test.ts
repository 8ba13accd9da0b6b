import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { type Client, ErrorCode, FlowMQError } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";
import { memoryProblems } from "../../lib/health/memory.ts";

/** Leaves 1.5 MiB for the state. */
const memoryLimitBytes = 8 << 20;

/**
 * Calls `add` until it has waited for a while, and returns its error and the number of successes.
 */
async function fill(cluster: TestCluster, add: (i: number) => Promise<unknown>) {
  for (let count = 0; count < 10_000; count++) {
    const error = await add(count).then(() => undefined, (error) => error);
    if (error !== undefined) {
      assert(error instanceof FlowMQError, String(error));
      return { error, count };
    }
    // The node measures its state periodically, and this small budget fills in a few requests.
    await cluster.advance(100);
  }
  throw new Error("The memory never filled");
}

function keyed(client: Client, queue: string) {
  return (i: number) =>
    client.queue(queue).publishBatch(
      Array.from({ length: 50 }, (_, j) => ({ body: "a", key: `${i}/${j}` })),
      { timeoutMs: 1_000 },
    );
}

Deno.test("a queue that has reached its share of memory waits, and the others do not", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.createQueue("large", { order: "key" });
  const { error, count } = await fill(cluster, keyed(client, "large"));
  assertEquals([error.code, error.maybeApplied], [ErrorCode.diskFull, false]);
  assertStringIncludes(error.message, 'Queue "large" has reached its share of memory');
  const { stateBytes, stateBytesMax } = await client.cluster.nodeStatus();
  assert(stateBytes! > 0.8 * stateBytesMax! && stateBytes! < stateBytesMax!, `${stateBytes}`);

  await client.createQueue("small", { order: "key" });
  await keyed(client, "small")(0);
  const waiting = client.queue("large").publishBatch(
    Array.from({ length: 50 }, () => ({ body: "a", key: "last" })),
  );
  const { acked } = await client.queue("large").work(() => {}, { drain: true, concurrency: 100 });
  await waiting;
  assertEquals(acked + (await client.queue("large").info()).ready, 50 * count + 50);
});

Deno.test("many queues that fill memory leave some for a new one", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.queue("other").publish("a");
  for (let i = 0; i < 10; i++) await client.createQueue(`large-${i}`, { order: "key" });
  for (let i = 0; i < 10; i++) await fill(cluster, keyed(client, `large-${i}`));
  await client.queue("other").publish("b");
});

Deno.test("the smallest memory limit applies to the cluster", async () => {
  await using cluster = await TestCluster.start(3);
  const follower = await cluster.leader() % 3 + 1;
  await cluster.stopNode(follower);
  await cluster.startNode(follower, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.createQueue("large", { order: "key" });
  const { error } = await fill(cluster, keyed(client, "large"));
  assertStringIncludes(error.message, `that node ${follower} has for them`);
});

Deno.test("without memory for more queues, existing ones can be declared, used and deleted", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes: 1 << 20 });
  await using client = await cluster.connect();
  const create = (i: number) => client.createQueue(`q${i}`);
  const { error, count } = await fill(cluster, create);
  assertStringIncludes(error.message, "no memory for more queues");
  await client.ensureQueue("q0");
  await client.queue("q0").publish("a");
  for (let i = 0; i < 10; i++) await client.deleteQueue(`q${i}`);
  await create(count);
});

Deno.test("while the process is close to its limit, publishes wait and acks continue", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  await queue.publish("a");
  cluster.residentBytes = 0.95 * memoryLimitBytes;
  await cluster.advance(500);
  await assertRejects(
    () => queue.publish("b", { timeoutMs: 1_000 }),
    FlowMQError,
    "The memory of node 1 is nearly full",
  );
  assertEquals((await queue.work(() => {}, { drain: true })).acked, 1);
  cluster.residentBytes = 0.5 * memoryLimitBytes;
  await queue.publish("c");
});

Deno.test("a tenant within its quota can add a little while the process is low on memory", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.policies.set("bank", { pattern: "bank.*" });
  cluster.residentBytes = 0.95 * memoryLimitBytes;
  await cluster.advance(1_000);
  await client.createQueue("bank.a", { order: "key" });
  await client.queue("bank.a").publish("a");
  await fill(cluster, keyed(client, "bank.a"));
  const { stateBytes, stateBytesMax } = await client.cluster.nodeStatus();
  assert(stateBytes! < stateBytesMax! / 4);
});

Deno.test("the status, the findings and explain name the queue that fills memory", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.createQueue("large", { order: "key" });
  await fill(cluster, keyed(client, "large"));
  const status = await client.cluster.nodeStatus();
  assertEquals(status.shards[0]!.largestQueues?.map(({ name }) => name), ["large"]);
  assertStringIncludes(memoryProblems([status])[0]!.message, 'Largest queues: "large"');
  const found = (await client.explain("large")).find(({ reason }) => reason === "memoryFull");
  assertStringIncludes(found!.sentence, "has reached its share of memory");
});

Deno.test("a consumer gets a lower prefetch if its leases would not fit", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  // With job records, each lease would also reserve memory for its progress.
  await client.createQueue("jobs", { resultTtlMs: 0 });
  const queue = client.queue("jobs");
  for (let i = 0; i < 20; i++) await queue.publishBatch(Array(1_000).fill({ body: "a" }));
  for await (const _ of queue.consume({ prefetch: 20_000 })) {
    assertEquals((await queue.info()).leased, 5_000);
    break;
  }
  cluster.residentBytes = 0.95 * memoryLimitBytes;
  await cluster.advance(500);
  for await (const _ of queue.consume({ prefetch: 20_000 })) {
    assertEquals((await queue.info()).leased, 1_024);
    break;
  }
});

Deno.test("one queue cannot fill the table of schedules", async () => {
  await using cluster = await TestCluster.start(1, {
    limits: { machine: { schedulesPerShard: 200 } },
  });
  await using client = await cluster.connect();
  for (const name of ["large", "small"]) await client.createQueue(name);
  const add = (queue: string, i: number) =>
    client.queue(queue).schedules.ensure(`s${i}`, { cron: "@daily" });
  const { error, count } = await fill(cluster, (i) => add("large", i));
  assertStringIncludes(
    error.message,
    `Queue "large" has reached its share of the shard's schedules`,
  );
  assertEquals(count, 184);
  await add("large", 0);
  await add("small", 0);
});

Deno.test("a move waits until there is memory for a copy of the partition", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes, shards: 2 });
  await using client = await cluster.connect();
  const { partitions: [partition] } = await client.createQueue("large", { order: "key" });
  await fill(cluster, keyed(client, "large"));
  const queue = client.queue("large");
  const moved = queue.move({ shards: [1 - partition!.shard], timeoutMs: 60_000 });
  await cluster.advance(2_000);
  assertStringIncludes(JSON.stringify(await queue.info()), "There is no memory for another");
  await queue.purge();
  assertEquals((await moved).length, 1);
});

Deno.test("a drained queue does not wait for the deduplication keys of its acked messages", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  // Job records would hide whether the keys are freed.
  await client.createQueue("jobs", { resultTtlMs: 0 });
  const queue = client.queue("jobs");
  // This keeps the queue from becoming empty, which would free all keys.
  await queue.publish("later", { delayMs: 86_400_000 });
  const add = (i: number) =>
    queue.publishBatch(
      Array.from({ length: 100 }, (_, j) => ({ body: "a", unique: `${i}/${j}` })),
      { timeoutMs: 1_000 },
    );
  const { count } = await fill(cluster, add);
  await queue.work(() => {}, { maxJobs: 100 * count, concurrency: 100 });
  const { stateBytes, stateBytesMax } = await client.cluster.nodeStatus();
  assert(stateBytes! < stateBytesMax! / 4, `${stateBytes}`);
  await add(count);
});

Deno.test("a drained queue does not wait for the keys whose rate limit has refilled", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.createQueue("large", { keyRatePerSecond: 0.5 });
  const queue = client.queue("large");
  await queue.publish("later", { delayMs: 86_400_000 });
  const { count } = await fill(cluster, keyed(client, "large"));
  await queue.work(() => {}, { maxJobs: 50 * count, concurrency: 100 });
  // This batch fits only once the keys are freed, and the job records have given way.
  const batch = Array.from({ length: 2_000 }, (_, i) => ({ body: "a", key: `${i}` }));
  await queue.publishBatch(batch, { timeoutMs: 8_000 });
});

/** Acks one message of the queue "source", and publishes `count` keyed messages with the ack. */
async function forward(client: Client, queue: string, count: number): Promise<void> {
  await client.queue("source").publish("a");
  await using consumer = client.queue("source").consume();
  const publish = Array.from({ length: count }, (_, i) => ({ queue, body: "a", key: `new/${i}` }));
  await (await consumer.next()).value!.ack({ publish });
}

Deno.test("transfers precede the publishers of a queue at its share, and then wait without loss", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes, shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("large", { fairKeys: true });
  const large = client.queue("large");
  const { count } = await fill(cluster, keyed(client, "large"));
  const incoming = () => large.incoming({ limit: 0 });
  let total = 50 * count;
  while ((await incoming()).obstacle === undefined) {
    await forward(client, "large", 50);
    total += 50;
    await cluster.advanceUntil("they arrive or wait", async () => {
      const { count, obstacle } = await incoming();
      return count === 0 || obstacle !== undefined;
    });
  }
  assertStringIncludes(
    (await incoming()).obstacle!,
    'Queue "large" has reached its share of memory',
  );
  assert((await large.info()).ready > 50 * count);
  await large.work(() => {}, { maxJobs: total, concurrency: 100 });
  assertEquals([(await large.info()).published, (await incoming()).count], [total, 0]);
});

Deno.test("a transfer that is too large for the free memory arrives in parts", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect();
  await client.createQueue("large", { order: "key" });
  await client.createQueue("small", { order: "key" });
  await fill(cluster, keyed(client, "large"));
  await forward(client, "small", 250);
  const hasSome = async () => (await client.queue("small").info()).ready > 0;
  await cluster.advanceUntil("some arrive", hasSome);
});

Deno.test("acks that publish to a full queue leave memory for the other queues", async () => {
  await using cluster = await TestCluster.start(1, { memoryLimitBytes });
  await using client = await cluster.connect(1, "test", { requestTimeoutMs: 1_000 });
  await client.createQueue("full", { maxMessages: 1 });
  const { error } = await fill(cluster, () => forward(client, "full", 200));
  assertStringIncludes(error.message, 'no memory for more messages in transit to queue "full"');
  await client.queue("other").publish("a");
});
