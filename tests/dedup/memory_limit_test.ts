import { assert, assertEquals } from "@std/assert";
import { coreOf } from "../../client/internal.ts";
import { type Client, ErrorCode, type FlowMQError } from "../../mod.ts";
import { partitionOfKey } from "../../lib/wire/mod.ts";
import { TestCluster } from "../cluster/test_cluster.ts";

Deno.test("deduplication windows make only their own queue wait, until they end", async () => {
  // The limit leaves 192 KiB for the state. The budget of the earlier levels has no effect.
  const settings = { memoryLimitBytes: 1 << 20, limits: { machine: { rememberedBytes: 1 } } };
  await using cluster = await TestCluster.start(1, settings);
  await using client = await cluster.connect();
  await client.createQueue("large", { resultTtlMs: 0 });
  await client.createQueue("small");
  const publish = (queue: string, batch: number, count: number) =>
    client.queue(queue).publishBatch(
      Array.from({ length: count }, (_, n) => ({
        body: "",
        unique: `${batch}/${n}`,
        uniqueForMs: 60_000,
      })),
      { timeoutMs: 1_000 },
    );
  let batches = 0;
  let error: FlowMQError | undefined;
  while (error === undefined && batches < 200) {
    await publish("large", batches, 100).then(() => batches++, (thrown) => error = thrown);
    await client.queue("large").purge();
  }
  assertEquals(error?.code, ErrorCode.diskFull);
  assert(batches > 20, `Only ${batches} batches fit`);
  await publish("small", 0, 1);
  assertEquals((await publish("small", 0, 1))[0]!.duplicate, true);
  await cluster.advance(75_000);
  assertEquals((await publish("large", 0, 100))[0]!.duplicate, false);
});

const DAY_MS = 86_400_000;

/** Repeats an operation until it fails. Returns how often it succeeded, and the error code. */
async function repeat(
  cluster: TestCluster,
  countMax: number,
  run: (n: number) => Promise<unknown>,
) {
  for (let count = 0; count < countMax; count++) {
    const failed = run(count).then(() => undefined, (error: FlowMQError) => error);
    const error = await failed;
    if (error !== undefined) return { count, code: error.code };
    // The node measures its state periodically, and this small budget fills in a few requests.
    await cluster.advance(100);
  }
  return { count: countMax, code: undefined };
}

function publishWindows(client: Client, keys: readonly string[]) {
  const messages = keys.map((unique) => ({ body: "", unique, uniqueForMs: DAY_MS }));
  return client.queue("jobs").publishBatch(messages, { timeoutMs: 1_000 });
}

Deno.test("messages that a growth holds back do not take the memory that it needs to finish", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1, memoryLimitBytes: 1 << 20 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { order: "key", maxConcurrency: 2, leaseMs: 600_000 });
  const queue = client.queue("jobs");
  const keys = Array.from({ length: 20 }, (_, n) => `window ${n}`);
  await publishWindows(client, keys);
  await queue.purge();
  // Two leases delay the handover of the windows, until one of them ends.
  await queue.publishBatch([{ body: "", key: "a" }, { body: "", key: "b" }]);
  const consumer = queue.consume({ prefetch: 2 });
  const leased = [(await consumer.next()).value!, (await consumer.next()).value!];
  await client.editQueue("jobs", { partitions: 2 });
  let next = 0;
  const held = () => {
    while (partitionOfKey(`${++next}`, 2) === 0);
    return { body: "", key: `${next}` };
  };
  for (const length of [50, 5, 1]) {
    const publish = () => queue.publishBatch(Array.from({ length }, held), { timeoutMs: 1_000 });
    assertEquals((await repeat(cluster, 500, publish)).code, ErrorCode.diskFull);
  }

  await Promise.all(leased.map((delivery) => delivery.ack()));
  await cluster.advance(10_000);
  assertEquals((await queue.info()).growingFrom, undefined);
  await consumer.close();
});

Deno.test("shortening windows cannot take the memory of other queues", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1, memoryLimitBytes: 1 << 20 });
  await using client = await cluster.connect();
  // The records of the purged jobs would give way, and so make room for the shortened windows.
  const { partitions } = await client.createQueue("jobs", { resultTtlMs: 0 });
  await client.createQueue("other");
  const keysOf = (batch: number) => Array.from({ length: 100 }, (_, n) => `${100 * batch + n}`);
  await repeat(cluster, 200, async (batch) => {
    await publishWindows(client, keysOf(batch));
    await client.queue("jobs").purge();
  });
  const { id: partitionId, shard } = partitions[0]!;
  const shorten = (keys: string[], forMs: number) => {
    const request = { kind: "shortenWindows", partitionId, keys, forMs } as const;
    return coreOf(client).shards.request("shorten windows", request, { timeoutMs: 1_000 }, shard);
  };
  // A relay at its queue's share must still be able to free memory.
  await shorten(keysOf(10), 120_000);
  // A window with an end of its own takes twenty times the memory.
  const { code } = await repeat(cluster, 100, (n) => shorten([`${n}`], 200_000 + 10_000 * n));
  assertEquals(code, ErrorCode.limitReached);
  await client.queue("other").publish("fits", { timeoutMs: 1_000 });
});
