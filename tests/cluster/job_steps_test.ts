/** Every step of a running job, with and without a session, under every shortage. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Client, FlowMQError, type Queue } from "../../mod.ts";
import { Admission } from "../../server/broker/admission/admission.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

const [KIB, MIB] = [1 << 10, 1 << 20];
const MEMORY_LIMIT_BYTES = 32 * MIB;
const LEASE_MS = 600_000;
const VALUE = "v".repeat(1_000);

async function start(checkpointsPerPartition = 1_000_000): Promise<TestCluster> {
  const cluster = await TestCluster.start(1, {
    shards: 1,
    memoryLimitBytes: MEMORY_LIMIT_BYTES,
    diskReserveBytes: MIB,
    storage: { segmentBytesMax: 256 * KIB, reserveBytes: 0 },
    limits: { machine: { checkpointsPerPartition } },
  });
  return cluster;
}

/** One failure dead-letters a job, so a job that is still alive has used no attempt. */
async function createJobs(client: Client, count: number): Promise<Queue> {
  const settings = { maxDeliveries: 1, leaseMs: LEASE_MS, resultTtlMs: 3_600_000 };
  await client.createQueue("shop.jobs", settings);
  await client.queue("shop.jobs").publishBatch(Array(count).fill({ body: "a" }));
  return client.queue("shop.jobs");
}

/** The steps of a running job. Each resolves once the cluster has confirmed it. */
interface RunningJob {
  readonly id: string;
  extend(): Promise<unknown>;
  progress(): Promise<unknown>;
  checkpoint(): Promise<unknown>;
  ack(): Promise<unknown>;
  release(): Promise<unknown>;
  nack(): Promise<unknown>;
}

/** Leases three jobs. */
type Lease = (queue: Queue, cluster: TestCluster) => Promise<RunningJob[]>;

const LEASES: Record<string, Lease> = {
  async "with a session"(queue, cluster) {
    const consumer = queue.consume({ prefetch: 3 });
    const jobs: RunningJob[] = [];
    while (jobs.length < 3) {
      const job = (await consumer.next()).value!;
      jobs.push({
        id: job.id,
        extend: () => job.extendLease(),
        progress() {
          job.progress(VALUE);
          const isStored = async () => (await queue.job(job.id)).progress === VALUE;
          return cluster.advanceUntil("the progress is stored", isStored);
        },
        checkpoint: () => job.saveCheckpoint(VALUE),
        ack: () => job.ack({ answer: "done" }),
        release: () => job.release({ delayMs: LEASE_MS }),
        nack: () => job.nack(),
      });
    }
    return jobs;
  },
  async "without a session"(queue) {
    return (await queue.receive({ max: 3 })).map(({ id, leaseId }) => {
      const settle = async (one: Parameters<Queue["settle"]>[0][number]) =>
        assertEquals((await queue.settle([one]))[0]!.status, "ok");
      return {
        id,
        extend: () => settle({ leaseId, operation: "extend" }),
        progress: async () => assertEquals(await queue.progress(leaseId, VALUE), "ok"),
        checkpoint: async () => assertEquals(await queue.saveCheckpoint(leaseId, VALUE), "ok"),
        ack: () => settle({ leaseId, operation: "ack", answer: "done" }),
        release: () => settle({ leaseId, operation: "release", delayMs: LEASE_MS }),
        nack: () => settle({ leaseId, operation: "nack" }),
      };
    });
  },
};

function leaveFree(cluster: TestCluster, bytes: number): void {
  cluster.disk(1).freeBytes = () => bytes;
}

interface Shortage {
  readonly checkpointsMax?: number;
  begin(cluster: TestCluster, client: Client): unknown;
}

const SHORTAGES: Record<string, Shortage> = {
  "above its share of memory": {
    async begin(_, client) {
      await client.queue("shop.jobs").publishBatch(
        Array.from({ length: 500 }, (_, i) => ({ body: "a", unique: `${i}`.padEnd(250, "k") })),
      );
      await client.policies.set("shop", { pattern: "shop.*", maxMemoryBytes: 64 * KIB });
      // The leader throttles a partition after its next change.
      await client.editQueue("shop.jobs", { maxResults: 1_000, acceptLoss: true });
    },
  },
  "while memory is low": { begin: (cluster) => cluster.residentBytes = 0.95 * MEMORY_LIMIT_BYTES },
  "above its share of the disk": {
    async begin(_, client) {
      for (let i = 0; i < 6; i++) await client.queue("shop.jobs").publish(new Uint8Array(MIB / 2));
      await client.policies.set("shop", { pattern: "shop.*", maxDiskBytes: MIB });
    },
  },
  "while the disk is low": { begin: (cluster) => leaveFree(cluster, 0.7 * MIB) },
  "with a full table of checkpoints": { checkpointsMax: 1, begin() {} },
};

for (const [shortage, { checkpointsMax, begin }] of Object.entries(SHORTAGES)) {
  for (const [kind, lease] of Object.entries(LEASES)) {
    Deno.test(`a job ${kind} completes every step ${shortage}`, async () => {
      await using cluster = await start(checkpointsMax);
      await using client = await cluster.connect();
      const queue = await createJobs(client, 3);
      const jobs = await lease(queue, cluster);
      await begin(cluster, client);
      await cluster.advance(3_000);
      if (checkpointsMax === undefined) {
        const publish = queue.publish(new Uint8Array(300 * KIB), { timeoutMs: 1_000 });
        await assertRejects(() => publish, FlowMQError);
      }
      for (const step of ["extend", "checkpoint", "progress", "checkpoint"] as const) {
        for (const job of jobs) await job[step]();
        await cluster.advance(100);
      }
      for (const { id } of jobs) assertEquals((await queue.job(id)).progress, VALUE);
      await Promise.all([jobs[0]!.ack(), jobs[1]!.release(), jobs[2]!.nack()]);
      const states = await Promise.all(jobs.map(async ({ id }) => (await queue.job(id)).state));
      assertEquals(states, ["completed", "delayed", "failed"]);
    });
  }
}

Deno.test("below the floor, a job with a session keeps its lease until its checkpoint fits", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = await createJobs(client, 3);
  const [first, second, third] = await LEASES["with a session"]!(queue, cluster);
  leaveFree(cluster, 0.2 * MIB);
  await cluster.advance(500);
  const saved = first!.checkpoint();
  await Promise.all([first!.extend(), second!.ack(), third!.release()]);
  leaveFree(cluster, 100 * MIB);
  await saved;
  await first!.nack();
  assertEquals((await queue.job(first!.id)).state, "failed", "a later failure counts");
});

Deno.test("a job that fails after its refused extension has succeeded uses its attempt", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = await createJobs(client, 3);
  const [job] = await LEASES["with a session"]!(queue, cluster);
  leaveFree(cluster, 0);
  await cluster.advance(500);
  const extended = job!.extend();
  // The extension is sent at the end of the turn, so it precedes the second lookup.
  for (let i = 0; i < 2; i++) await queue.job(job!.id);
  leaveFree(cluster, 100 * MIB);
  await extended;
  await job!.nack();
  assertEquals((await queue.job(job!.id)).state, "failed");
});

Deno.test("a job whose checkpoint passes admission and is refused by the floor uses no attempt", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = await createJobs(client, 1);
  const { id, leaseId } = (await queue.receive())[0]!;
  leaveFree(cluster, 0);
  await cluster.advance(500);
  // Admission sees older numbers than the floor, and so can accept what the floor refuses.
  using undo = new DisposableStack();
  undo.adopt(Admission.prototype.admit, (admit) => Admission.prototype.admit = admit);
  Admission.prototype.admit = () => undefined;
  const refused = queue.saveCheckpoint(leaseId, 1, { timeoutMs: 2_000 });
  await queue.job(id);
  await assertRejects(() => refused, FlowMQError);
  leaveFree(cluster, 100 * MIB);
  await cluster.advance(500);
  await queue.settle([{ leaseId, operation: "nack" }]);
  assertEquals((await queue.job(id)).state, "delayed");
});

for (const step of ["progress", "saveCheckpoint"] as const) {
  Deno.test(`below the floor, a sessionless ${step}() that times out uses no attempt`, async () => {
    await using cluster = await start();
    await using client = await cluster.connect();
    const queue = await createJobs(client, 2);
    const leased = await queue.receive({ max: 2, leaseMs: 60_000 });
    leaveFree(cluster, 0.2 * MIB);
    await cluster.advance(500);
    for (const { id, leaseId } of leased) {
      const refused = queue[step](leaseId, 1, { timeoutMs: 2_000 });
      // The node serves a connection's requests in order, so it has refused the step by then.
      await queue.job(id);
      await assertRejects(() => refused, FlowMQError);
    }
    await queue.settle([{ leaseId: leased[0]!.leaseId, operation: "nack" }]);
    await cluster.advance(60_000);
    assertEquals((await queue.receive({ max: 2 })).map(({ failures }) => failures), [0, 0]);
  });
}

Deno.test("leases are granted only while the progress of all their jobs would fit", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxMemoryBytes: 512 * KIB });
  await client.createQueue("shop.jobs", { leaseMs: LEASE_MS, resultTtlMs: 3_600_000 });
  const queue = client.queue("shop.jobs");
  for (let i = 0; i < 10; i++) await queue.publishBatch(Array(100).fill({ body: "a" }));
  await cluster.advance(1_000);
  const ids: string[] = [];
  await assertRejects(
    async () => {
      while (ids.length < 1_000) {
        const leased = await queue.receive({ max: 50, timeoutMs: 2_000 });
        ids.push(...leased.map(({ leaseId }) => leaseId));
      }
    },
    FlowMQError,
    "Settle received messages first",
  );
  assert(ids.length >= 300 && ids.length * VALUE.length < 512 * KIB, `${ids.length}`);
  const statuses = await Promise.all(ids.map((id) => queue.progress(id, VALUE)));
  assertEquals(new Set(statuses), new Set(["ok"]));

  // The progress of a throttled partition ends with its lease.
  await cluster.advance(100);
  await queue.settle(ids.map((leaseId) => ({ leaseId, operation: "release", delayMs: LEASE_MS })));
  await cluster.advance(1_000);
  const { stateBytes } = await client.cluster.nodeStatus();
  assert(stateBytes! < 200 * KIB, `${stateBytes}`);
});

Deno.test("a consumer gets only the prefetch whose progress would fit", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxMemoryBytes: 512 * KIB });
  const queue = await createJobs(client, 1);
  for (let i = 0; i < 10; i++) await queue.publishBatch(Array(100).fill({ body: "a" }));
  await cluster.advance(1_000);
  await using consumer = queue.consume({ prefetch: 1_000 });
  const first = (await consumer.next()).value!;
  const { leased } = await queue.info();
  await first.ack();
  assert(leased > 100 && leased * VALUE.length < 512 * KIB, `${leased}`);
});

Deno.test("a backlog that makes publishers wait leaves memory for the leases of its workers", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const queue = await createJobs(client, 1);
  let keys = 0;
  const message = () => ({ body: "a", unique: `${keys++}`.padEnd(250, "k") });
  const publisher = (async () => {
    while (true) {
      const length = keys < 15_000 ? 1_000 : 100;
      await queue.publishBatch(Array.from({ length }, message));
    }
  })();
  await until("the publisher waits", async () => {
    const { shards } = await client.cluster.nodeStatus();
    return shards[0]!.blocked?.some(({ resource }) => resource === "memory") ?? false;
  });
  await assertRejects(() => publisher, FlowMQError, "share of memory");
  await using consumer = queue.consume({ prefetch: 100 });
  const first = (await consumer.next()).value!;
  const { leased } = await queue.info();
  await first.ack();
  assertEquals(leased, 100);
});

Deno.test("near its limit of checkpoints, a partition grants fewer leases, and drains", async () => {
  await using cluster = await start(50);
  await using client = await cluster.connect();
  const queue = await createJobs(client, 300);
  for (let round = 0; round < 30; round++) {
    const ids = (await queue.receive({ max: 10 })).map(({ leaseId }) => leaseId);
    await Promise.all(ids.map((id) => queue.saveCheckpoint(id, 1)));
    await queue.settle(ids.map((leaseId) => ({ leaseId, operation: "release", delayMs: 10_000 })));
    await cluster.advance(100);
  }
  const { delayed } = await queue.info();
  assert(delayed >= 40 && delayed < 150, `${delayed}`);
  const { shards } = await client.cluster.nodeStatus();
  assertEquals(shards[0]!.blocked?.map(({ resource }) => resource), ["checkpoints"]);
  const work = queue.work(() => {}, { maxJobs: 300, concurrency: 10 });
  assertEquals((await work).acked, 300);
});
