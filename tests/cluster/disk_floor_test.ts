/**
 * The last disk space is for freeing. `tests/tenants/repeat/small_disk_test.ts` tries every
 * request.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Client, FlowMQError } from "../../mod.ts";
import { diskFloor, hardDiskFloor } from "../../server/broker/common/disk_shares.ts";
import { TestCluster } from "./test_cluster.ts";

const [KIB, MIB] = [1 << 10, 1 << 20];
const HOUR_MS = 3_600_000;
const RESERVE_BYTES = MIB;
const SETTINGS = {
  shards: 1,
  diskReserveBytes: RESERVE_BYTES,
  storage: { segmentBytesMax: 4 * MIB, reserveBytes: 0 },
};

async function start(nodes = 1): Promise<TestCluster> {
  const cluster = await TestCluster.start(nodes, SETTINGS);
  return cluster;
}

/** Fills a node's disk as another program would. */
async function leave(cluster: TestCluster, bytes: number, node = 1): Promise<void> {
  cluster.disk(node).capacityBytes = cluster.disk(node).usedBytes + bytes;
  await cluster.advance(500);
}

Deno.test("below the hard floor, only what frees space is written, also after a restart", async () => {
  await using cluster = await start();
  await using client = await cluster.connect(1, "test", { requestTimeoutMs: 2_000 });
  await client.createQueue("unused");
  const queue = client.queue("jobs");
  for (let i = 0; i < 30; i++) await queue.publish(new Uint8Array(100 * KIB));
  await leave(cluster, hardDiskFloor(RESERVE_BYTES) - 4 * KIB);
  await cluster.stopNode(1).then(() => cluster.startNode(1));
  const [job] = await queue.receive({ leaseMs: HOUR_MS });
  const settle = (operation: "extend" | "ack") =>
    queue.settle([{ leaseId: job!.leaseId, operation }]);
  await assertRejects(() => settle("extend"), FlowMQError, "purge or delete queues");
  const [ack] = await settle("ack");
  assertEquals(ack!.status, "ok");
  await client.deleteQueue("unused");
  await queue.purge();
  await cluster.advance(5_000);
  await queue.publish("a");
});

Deno.test("a job whose lease cannot be extended below the hard floor loses no attempt", async () => {
  await using cluster = await start();
  await using client = await cluster.connect(1, "test", { requestTimeoutMs: 2_000 });
  await client.createQueue("jobs", { maxDeliveries: 1, leaseMs: 8_000 });
  const queue = client.queue("jobs");
  await queue.publish("a");
  const [job] = await queue.receive();
  await leave(cluster, hardDiskFloor(RESERVE_BYTES) / 2);
  const extension = [{ leaseId: job!.leaseId, operation: "extend" } as const];
  await assertRejects(() => queue.settle(extension), FlowMQError, "disk");
  await cluster.advance(10_000);
  await leave(cluster, 100 * MIB);
  assertEquals((await queue.receive()).map(({ failures }) => failures), [0]);
});

/**
 * Extends leases until that has written several times the reserve. Returns the lowest free space.
 */
async function extendBesideLargeLog(
  cluster: TestCluster,
  client: Client,
  node: number,
  logBytes: number,
  { requests, pauseMs } = { requests: 4, pauseMs: 500 },
): Promise<number> {
  // The log ends with a segment that is mostly live.
  for (let bytes = 0; bytes < logBytes; bytes += MIB / 2) {
    await client.queue("backlog").publish(new Uint8Array(MIB / 2));
  }
  const queue = client.queue("jobs");
  await queue.publishBatch(Array(1_000).fill({ body: "a" }));
  const jobs = await queue.receive({ max: 1_000, leaseMs: HOUR_MS });
  await leave(cluster, RESERVE_BYTES, node);
  const disk = cluster.disk(node);
  const write = disk.write.bind(disk);
  let [writtenBytes, lowestBytes] = [0, Infinity];
  disk.write = (...parts) => {
    const length = write(...parts);
    writtenBytes += length;
    lowestBytes = Math.min(lowestBytes, disk.freeBytes("/"));
    return length;
  };
  const extensions = jobs.map(({ leaseId }) => ({ leaseId, operation: "extend" } as const));
  while (writtenBytes < 3 * RESERVE_BYTES) {
    const burst = Array.from({ length: requests }, () => queue.settle(extensions));
    await Promise.all(burst);
    await cluster.advance(pauseMs);
  }
  return lowestBytes;
}

Deno.test("compaction keeps up with lease extensions beside a log that is far larger than the reserve", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  const lowestBytes = await extendBesideLargeLog(cluster, client, 1, 80 * RESERVE_BYTES);
  assert(lowestBytes >= hardDiskFloor(RESERVE_BYTES), `${lowestBytes}`);
});

Deno.test("it does so on a follower with a smaller disk that is needed for the quorum", async () => {
  await using cluster = await start(3);
  const leader = await cluster.leader();
  const [small, stopped] = [1, 2, 3].filter((id) => id !== leader);
  await cluster.stopNode(stopped!);
  await using client = await cluster.connect(leader);
  // A segment that gets entries during a snapshot is freed only by the next one. Each pause
  // outlasts the snapshot interval, so that the result does not depend on how often that happens.
  const pace = { requests: 20, pauseMs: 2_500 };
  const lowestBytes = await extendBesideLargeLog(cluster, client, small!, 20 * RESERVE_BYTES, pace);
  assert(lowestBytes >= hardDiskFloor(RESERVE_BYTES), `${lowestBytes}`);
});

Deno.test("repeated requests leave the space for the next snapshot", async () => {
  await using cluster = await start();
  await using client = await cluster.connect(1, "test", { requestTimeoutMs: 500 });
  const queue = client.queue("jobs");
  const messages = Array.from({ length: 1_000 }, (_, i) => ({
    body: "a",
    unique: `${i}`.padEnd(800, "k"),
  }));
  await queue.publishBatch(messages);
  const jobs = await queue.receive({ max: 1_000, leaseMs: HOUR_MS });
  // The low disk causes a first snapshot, whose size the node then keeps free.
  await leave(cluster, 2 * RESERVE_BYTES);
  await cluster.advance(3_000);
  await leave(cluster, RESERVE_BYTES + diskFloor(RESERVE_BYTES));
  const extensions = jobs.map(({ leaseId }) => ({ leaseId, operation: "extend" } as const));
  await Promise.allSettled(Array.from({ length: 100 }, () => queue.settle(extensions)));
  await cluster.advance(5_000);
  assertEquals((await client.cluster.nodeStatus()).blockedSnapshotBytes, undefined);
});

Deno.test("a redrive waits near the maximum of disk space of its target, and then finishes", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", maxDiskBytes: MIB });
  await client.createQueue("shop.jobs");
  await client.createQueue("dead", { forDeadLetters: true });
  for (let i = 0; i < 100; i++) await client.queue("dead").publish(new Uint8Array(100 * KIB));
  await cluster.advance(1_000);
  await client.queue("dead").startRedrive({ to: "shop.jobs" });
  await cluster.advance(10_000);
  const { ready } = await client.queue("dead").info();
  assert(ready >= 70, `${ready}`);
  const work = client.queue("shop.jobs").work(() => {}, { maxJobs: 100 });
  assertEquals((await work).acked, 100);
});

Deno.test("the node keeps serving when its own releases of jobs are refused", async () => {
  await using cluster = await start();
  await using client = await cluster.connect(1, "test", { requestTimeoutMs: 2_000 });
  const queue = client.queue("jobs");
  await queue.publishBatch(Array(1_000).fill({ body: "a" }));
  const jobs = await queue.receive({ max: 1_000, leaseMs: 8_000 });
  await leave(cluster, 32 * KIB);
  const extensions = jobs.map(({ leaseId }) => ({ leaseId, operation: "extend" } as const));
  await assertRejects(() => queue.settle(extensions), FlowMQError, "disk");
  await cluster.advance(10_000);
  await queue.purge();
});

Deno.test("a client that closes with many leases below the hard floor uses no attempts", async () => {
  await using cluster = await start();
  await using client = await cluster.connect();
  await using worker = await cluster.connect();
  await client.createQueue("jobs", { maxDeliveries: 1, leaseMs: HOUR_MS });
  const queue = client.queue("jobs");
  for (let i = 0; i < 6; i++) await queue.publishBatch(Array(1_000).fill({ body: "a" }));
  await worker.queue("jobs").consume({ prefetch: 6_000 });
  await cluster.advanceUntil("all are leased", async () => (await queue.info()).leased === 6_000);
  await leave(cluster, hardDiskFloor(RESERVE_BYTES) - 4 * KIB);
  await worker.close();
  await cluster.advanceUntil("the leases end", async () => (await queue.info()).leased === 0);
  assertEquals((await queue.info()).ready, 6_000);
});

Deno.test("a purge below the hard floor records no jobs that do not fit into memory", async () => {
  await using cluster = await TestCluster.start(1, { ...SETTINGS, memoryLimitBytes: 8 * MIB });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { resultTtlMs: HOUR_MS });
  const queue = client.queue("jobs");
  for (let i = 0; i < 60; i++) await queue.publishBatch(Array(1_000).fill({ body: "a" }));
  await leave(cluster, hardDiskFloor(RESERVE_BYTES) - 4 * KIB);
  await queue.purge();
  await cluster.advance(2_000);
  const { stateBytes, stateBytesMax } = await client.cluster.nodeStatus();
  assert(stateBytes! < stateBytesMax! / 10, `${stateBytes} of ${stateBytesMax}`);
});
