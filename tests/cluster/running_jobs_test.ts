/** Work that has started can finish, and what it adds beyond a limit is bounded. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { type Client, FlowMQError, type Queue } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

const [KIB, MIB] = [1 << 10, 1 << 20];

/** An allowance of 1 MiB, and a disk that is reclaimed in small steps. */
const SETTINGS = {
  shards: 1,
  diskReserveBytes: MIB,
  storage: { segmentBytesMax: 256 * KIB, reserveBytes: 0 },
};

async function start(): Promise<TestCluster> {
  const cluster = await TestCluster.start(1, SETTINGS);
  return cluster;
}

/** Creates the tenant `shop` with a maximum of disk space, and a backlog of small jobs. */
async function backlog(cluster: TestCluster, client: Client, count: number): Promise<Queue> {
  await client.policies.set("shop", { pattern: "shop.*", maxDiskBytes: MIB });
  await client.createQueue("shop.jobs", { leaseMs: 3_600_000 });
  await client.queue("shop.jobs").publishBatch(Array(count).fill({ body: "a" }));
  await cluster.advance(1_000);
  return client.queue("shop.jobs");
}

async function diskOfShop(client: Client): Promise<number> {
  const { quotas = [] } = await client.cluster.nodeStatus();
  return quotas.find(({ policy, resource }) => policy === "shop" && resource === "disk")!.used;
}

Deno.test("jobs save checkpoints and complete while their tenant is above its memory", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = client.queue("shop.jobs");
  await queue.publishBatch(
    Array.from({ length: 1_000 }, (_, i) => ({ body: "a", unique: `${i}`.padEnd(250, "k") })),
  );
  await client.policies.set("shop", { pattern: "shop.*", maxMemoryBytes: 100 * KIB });
  await cluster.advance(1_000);
  const work = queue.work((job) => job.saveCheckpoint(1), { maxJobs: 20, onFailure() {} });
  assertEquals((await work).acked, 20);
});

Deno.test("above a maximum of disk space, leased jobs save checkpoints, and deliveries slow down", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = await backlog(cluster, client, 3_000);
  const checkpoint = "c".repeat(1_000);
  for (let round = 0; round < 30; round++) {
    const ids = (await queue.receive({ max: 100 })).map(({ leaseId }) => leaseId);
    await Promise.all(ids.map((id) => queue.saveCheckpoint(id, checkpoint)));
    await queue.settle(
      ids.map((leaseId) => ({ leaseId, operation: "release", delayMs: 3_600_000 })),
    );
    await cluster.advance(100);
  }
  const used = await diskOfShop(client);
  assert(used > 0.9 * MIB && used < 1.6 * MIB, `${used}`);
  await queue.purge();
  await queue.publish("a");
});

Deno.test("a burst of checkpoints waits at the allowance, until jobs that have one finish", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = await backlog(cluster, client, 100);
  const ids = (await queue.receive({ max: 100 })).map(({ leaseId }) => leaseId);
  const save = (id: string, bytes = 50_000) =>
    queue.saveCheckpoint(id, "c".repeat(bytes), { timeoutMs: 5_000 });
  let savedCount = 0;
  const burst = Promise.allSettled(ids.map((id) => save(id).then(() => savedCount++)));
  // If the clock moved during the writes, the admitted checkpoints would time out too.
  await until("the admitted checkpoints are saved", () => savedCount > 35);
  const results = await burst;
  const saved = ids.filter((_, at) => results[at]!.status === "fulfilled");
  assert(saved.length > 35 && saved.length < 46, `${saved.length}`);
  const waiting = ids.find((id) => !saved.includes(id))!;
  const error = await assertRejects(() => save(waiting), FlowMQError);
  assertStringIncludes(error.message, 'raise --max-disk of policy "shop"');
  assertEquals(await save(saved[0]!, 60_000), "ok");
  await queue.settle(saved.slice(0, 5).map((leaseId) => ({ leaseId, operation: "ack" })));
  assertEquals(await save(waiting), "ok");
});

Deno.test("acks that publish wait near a maximum of disk space, and their pipeline drains", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = await backlog(cluster, client, 120);
  const names = Array.from({ length: 12 }, (_, i) => `shop.out${i}`);
  for (const name of names) await client.createQueue(name);
  const body = new Uint8Array(100_000);
  const acks = (await queue.receive({ max: 120 })).map(({ leaseId }, at) => (timeoutMs: number) =>
    queue.settle([{ leaseId, operation: "ack", publish: [{ queue: names[at % 12]!, body }] }], {
      timeoutMs,
    })
  );
  let ackedCount = 0;
  const burst = Promise.allSettled(acks.map((ack) => ack(5_000).then(() => ackedCount++)));
  await until("the admitted acks are confirmed", () => ackedCount >= 10);
  const results = await burst;
  const waiting = acks.filter((_, at) => results[at]!.status === "rejected");
  // Ten fit the maximum. Eight more may be in transit, and eight in queues that were empty.
  assert(waiting.length >= 120 - 30 && waiting.length <= 110, `${waiting.length}`);
  const { reason } = results.findLast((one) => one.status === "rejected")!;
  assertStringIncludes(reason.message, "no disk space for more messages in transit");
  const workers = names.map((name) => client.queue(name).work(() => {}, { maxJobs: 10 }));
  await Promise.all([...waiting.map((ack) => ack(600_000)), ...workers]);
});

Deno.test("the last disk space is kept for consuming, purging and deleting, also after a restart", async () => {
  await using cluster = await start();
  const disk = cluster.disk(1);
  {
    await using client = await cluster.connect();
    await client.createQueue("unused");
    const queue = client.queue("jobs");
    await queue.publishBatch(Array(100).fill({ body: "a" }));
    const ids = (await queue.receive({ max: 90 })).map(({ leaseId }) => leaseId);
    disk.capacityBytes = disk.usedBytes + 0.7 * MIB;
    await cluster.advance(500);
    const options = { timeoutMs: 500 };
    await Promise.allSettled(
      ids.map((id) => queue.saveCheckpoint(id, "c".repeat(20_000), options)),
    );
    const freeBytes = disk.capacityBytes - disk.usedBytes;
    assert(freeBytes > 0.24 * MIB, `${freeBytes}`);
  }
  await cluster.stopNode(1);
  disk.capacityBytes = disk.usedBytes + 0.2 * MIB;
  await cluster.startNode(1);
  await using client = await cluster.connect(1, "test", { requestTimeoutMs: 2_000 });
  const error = await assertRejects(
    () => client.createQueue("new"),
    FlowMQError,
  );
  assertStringIncludes(error.message, "are kept for requests that free space");
  await client.queue("jobs").work(() => {}, { maxJobs: 1 });
  await client.deleteQueue("unused");
  await client.queue("jobs").purge({ leased: true });
  await cluster.advance(5_000);
  await client.createQueue("new");
});

/** Creates a job with a single attempt, and leaves no space for the messages or results of acks. */
async function jobOnLowDisk(cluster: TestCluster, client: Client): Promise<Queue> {
  await client.createQueue("next");
  await client.createQueue("jobs", { maxDeliveries: 1, leaseMs: 8_000, resultTtlMs: 600_000 });
  await client.queue("jobs").publish("a");
  cluster.disk(1).capacityBytes = cluster.disk(1).usedBytes + MIB / 2;
  await cluster.advance(500);
  return client.queue("jobs");
}

const publish = [{ queue: "next", body: "b" }];

Deno.test("a worker whose ack times out in a shortage loses no attempt", async () => {
  await using cluster = await start();
  await using client = await cluster.connect(1, "test", { requestTimeoutMs: 2_000 });
  const queue = await jobOnLowDisk(cluster, client);
  const stop = new AbortController();
  const work = queue.work(async (job) => {
    if (job.deliveryCount > 1) cluster.disk(1).capacityBytes = 2 ** 40;
    await job.ack({ publish });
  }, { signal: stop.signal, onFailure() {} });
  await cluster.advanceUntil("the job has run again", async () => {
    const { state } = await client.job("jobs/0/0");
    assert(state !== "failed");
    return state === "completed";
  });
  stop.abort();
  await work;
});

Deno.test("a lease whose ack was refused is released before it expires", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = await jobOnLowDisk(cluster, client);
  const { leaseId } = (await queue.receive())[0]!;
  const ack = queue.settle([{ leaseId, operation: "ack", answer: "x".repeat(10_000) }]);
  await assertRejects(() => ack, FlowMQError, "cannot store the results");
  const { shards } = await client.cluster.nodeStatus();
  assertEquals(shards[0]!.blocked?.map(({ resource }) => resource), ["disk"]);
  await cluster.advance(10_000);
  assertEquals((await queue.receive()).map(({ failures }) => failures), [0]);
});

/** Leases the job, and has its ack refused. */
async function refusedLease(queue: Queue): Promise<string> {
  const { leaseId } = (await queue.receive())[0]!;
  const ack = queue.settle([{ leaseId, operation: "ack", answer: "x".repeat(10_000) }]);
  await assertRejects(() => ack, FlowMQError, "cannot store the results");
  return leaseId;
}

Deno.test("a job that is nacked after a refused ack is retried with backoff", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = await jobOnLowDisk(cluster, client);
  await client.editQueue("jobs", { backoffFirstMs: 2_000, backoffJitterPercent: 0 });
  for (const [delayMs, expectedMs] of [[undefined, 2_000], [undefined, 4_000], [0, 1_000]]) {
    const leaseId = await refusedLease(queue);
    await queue.settle([{ leaseId, operation: "nack", ...delayMs === 0 && { delayMs } }]);
    await cluster.advance(expectedMs! - 500);
    assertEquals(await queue.receive(), []);
    await cluster.advance(1_000);
  }
  assertEquals((await queue.receive()).map(({ failures }) => failures), [0]);
});

Deno.test("a move that has closed its partition finishes below the floor", async () => {
  await using cluster = await TestCluster.start(1, { ...SETTINGS, shards: 2 });
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  const { partitions } = await client.createQueue("jobs", { leaseMs: 3_600_000 });
  await queue.publishBatch(Array(50).fill({ body: "a" }));
  for (const { leaseId } of await queue.receive({ max: 50 })) {
    await queue.saveCheckpoint(leaseId, "c".repeat(20_000));
  }
  // Checkpoints are copied after the partition has closed. Another program then fills the disk.
  const disk = cluster.disk(1);
  // Before that, each shard may preallocate a segment.
  const fullAtBytes = disk.usedBytes + 2 * SETTINGS.storage.segmentBytesMax + 50 * KIB;
  let isFull = false;
  disk.freeBytes = () => {
    isFull ||= disk.usedBytes >= fullAtBytes;
    return isFull ? 0.2 * MIB : 4 * MIB;
  };
  await cluster.advance(500);
  await queue.move({ shards: [1 - partitions[0]!.shard], timeoutMs: 20_000 });
  assertEquals(disk.freeBytes("/"), 0.2 * MIB);
});

Deno.test("a cycle of acks drains while its tenant is above its maximum of disk space", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = client.queue("shop.jobs");
  for (let i = 0; i < 30; i++) {
    await queue.publish(new Uint8Array(i % 2 ? 150_000 : 50_000), { headers: { step: "1" } });
  }
  await client.policies.set("shop", { pattern: "shop.*", maxDiskBytes: MIB });
  await cluster.advance(1_000);
  for (let acked = 0; acked < 60;) {
    for (const { leaseId, headers, value } of await queue.receive()) {
      const next = { queue: "shop.jobs", body: value as Uint8Array, headers: { step: "2" } };
      const ack = { leaseId, ...headers.step === "1" && { publish: [next] } };
      await queue.settle([{ ...ack, operation: "ack" }], { timeoutMs: 10_000 });
      acked++;
    }
    await cluster.advance(100);
  }
});

/** Leases 100 jobs, and saves checkpoints until they are refused. Only the first one is small. */
async function fillWithCheckpoints(queue: Queue): Promise<string[]> {
  const saved: string[] = [];
  for (const { leaseId } of await queue.receive({ max: 100 })) {
    const checkpoint = "c".repeat(saved.length === 0 ? 1_000 : 60_000);
    try {
      await queue.saveCheckpoint(leaseId, checkpoint, { timeoutMs: 2_000 });
    } catch (error) {
      assert(error instanceof FlowMQError && error.resource === "disk", `${error}`);
      return saved;
    }
    saved.push(leaseId);
  }
  throw new Error("No checkpoint was refused");
}

const SETTLES = {
  "a small result": { operation: "ack", answer: "r".repeat(500) },
  "a result below the checkpoint's size": { operation: "ack", answer: "r".repeat(50_000) },
  "a result above the checkpoint's size": { operation: "ack", answer: "r".repeat(62_000) },
  "a message": { operation: "ack", publish: [{ queue: "shop.jobs", body: "m".repeat(5_000) }] },
  "a nack": { operation: "nack" },
  "a rejection": { operation: "reject" },
} as const;

for (const limit of ["their tenant's maximum", "the disk reserve"]) {
  for (const [name, settle] of Object.entries(SETTLES)) {
    Deno.test(`jobs whose checkpoints have taken ${limit} settle with ${name}`, async () => {
      await using cluster = await start();
      await using client = await cluster.connect();
      const queue = await backlog(cluster, client, 100);
      const isLow = limit === "the disk reserve";
      // An ack that frees about as much as it stores may have to wait until results expire.
      const mayWait = name.includes("above") || isLow && name.includes("below");
      await client.editQueue("shop.jobs", {
        resultTtlMs: mayWait ? 1_000 : 3_600_000,
        acceptLoss: true,
      });
      if (isLow) cluster.disk(1).capacityBytes = cluster.disk(1).usedBytes + 1.2 * MIB;
      await cluster.advance(500);
      for (const leaseId of await fillWithCheckpoints(queue)) {
        await cluster.advanceUntil("the job has settled", async () => {
          try {
            await queue.settle([{ leaseId, ...settle }]);
            return true;
          } catch (error) {
            if (mayWait && `${error}`.includes("cannot store the results")) return false;
            throw error;
          }
        });
      }
    });
  }
}

Deno.test("above a maximum that a backlog has taken, results wait only for other results", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  await client.createQueue("shop.jobs", { leaseMs: 3_600_000, resultTtlMs: 60_000 });
  const queue = client.queue("shop.jobs");
  for (let i = 0; i < 30; i++) await queue.publishBatch(Array(100).fill({ body: "a".repeat(999) }));
  await client.policies.set("shop", { pattern: "shop.*", maxDiskBytes: MIB });
  await cluster.advance(3_000);
  const ids = (await queue.receive({ max: 22 })).map(({ leaseId }) => leaseId);
  const ack = (leaseId: string) =>
    queue.settle([{ leaseId, operation: "ack", answer: "r".repeat(50_000) }]);
  for (const id of ids.slice(1)) await ack(id);
  const error = await assertRejects(() => ack(ids[0]!), FlowMQError, "cannot store the results");
  assertStringIncludes(error.message, "--result-ttl");
  await cluster.advance(65_000);
  await ack(ids[0]!);
});
