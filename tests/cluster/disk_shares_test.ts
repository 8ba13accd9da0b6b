import {
  assert,
  assertEquals,
  assertMatch,
  assertNotMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import {
  DISK_SHARES,
  diskCapacity,
  type DiskUse,
  smallestShare,
} from "../../server/broker/common/disk_shares.ts";
import { fairShare } from "../../server/broker/common/shares.ts";
import { healthOf } from "../../lib/health/cluster_health.ts";
import { diskProblems } from "../../lib/health/disk.ts";
import { findingsOf } from "../../lib/health/findings.ts";
import { type Client, ErrorCode, FlowMQError } from "../../mod.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

const MIB = 1 << 20;
const SETTINGS = {
  diskReserveBytes: MIB,
  storage: { segmentBytesMax: 200_000, reserveBytes: 0 },
};
const BODY = new Uint8Array(200_000);

/** Leaves about 4 MiB for the shares. */
async function shrinkDisks(cluster: TestCluster, ids = [1]): Promise<void> {
  for (const id of ids) cluster.disk(id).capacityBytes = cluster.disk(id).usedBytes + 6.25 * MIB;
  await cluster.advance(200);
}

/** The clock can pass a timeout before any response arrives, which does not show a full disk. */
function isUnanswered(error: unknown): boolean {
  return error instanceof FlowMQError && /within \d+ ms$/.test(error.message);
}

/** Calls `add` until it is rejected, and returns its error and the number of successes. */
async function fill(cluster: TestCluster, add: () => Promise<unknown>) {
  for (let count = 0, calls = 0; calls < 200; calls++) {
    const error = await add().then(() => undefined, (error) => error);
    if (isUnanswered(error)) continue;
    if (error instanceof FlowMQError) return { error, count };
    assertEquals(error, undefined);
    count++;
    await cluster.advance(100);
  }
  throw new Error("The disk never filled");
}

function publisher(client: Client, queue: string, timeoutMs = 1_000) {
  return () => client.queue(queue).publish(BODY, { timeoutMs });
}

function diskShare(use: DiskUse): number {
  return DISK_SHARES * fairShare(use.logBytes, diskCapacity(use));
}

Deno.test("one partition alone may use 96% of a large disk, and a hundred leave some", () => {
  const [capacity, reserveBytes] = [2 ** 40, 64 * MIB];
  const shareAt = (logBytes: number) =>
    diskShare({ logBytes, roomBytes: capacity - logBytes, reserveBytes });
  assert(shareAt(0.96 * capacity) > 0.96 * capacity);
  assert(shareAt(0.98 * capacity) < 0.98 * capacity);
  assert(shareAt(0.997 * capacity) < 0.997 * capacity / 100);
});

Deno.test("a large reserve does not keep a second one of its size from the shares", () => {
  const GIB = 2 ** 30;
  assert(diskShare({ logBytes: 20 * GIB, roomBytes: 10 * GIB, reserveBytes: 30 * GIB }) > 20 * GIB);
});

Deno.test("a tenant of moderate size keeps room after another has overshot its share", () => {
  const use = { logBytes: 320 * MIB, roomBytes: 50 * MIB, reserveBytes: 64 * MIB };
  assert(smallestShare(use) > 12 * MIB);
  assertEquals(diskShare(use), 0);
});

/**
 * Fills the disk with 24 queues of the tenant `lab`, each far below 1 MiB. Returns their errors.
 */
async function fillAsLab(cluster: TestCluster, client: Client, ids = [1]): Promise<string[]> {
  await client.policies.set("lab", { pattern: "lab.*" });
  await client.policies.set("shop", { pattern: "shop.*" });
  const open = new Set(Array.from({ length: 24 }, (_, i) => `lab.${i}`));
  for (const name of [...open, "shop.orders"]) {
    await client.createQueue(name);
  }
  for (const id of ids) cluster.disk(id).capacityBytes = cluster.disk(id).usedBytes + 16 * MIB;
  await cluster.advance(1_000);
  for (let i = 0; i < 6; i++) await publisher(client, "shop.orders")();
  const errors: string[] = [];
  while (open.size > 0) {
    for (const name of open) {
      const published = client.queue(name).publish(BODY.subarray(100_000), { timeoutMs: 200 });
      await published.catch((error) => {
        if (isUnanswered(error)) return;
        errors.push(error.message);
        open.delete(name);
      });
      await cluster.advance(100);
    }
  }
  return errors;
}

Deno.test("a tenant's small queues share one owner's part of the disk, under several leaders", async () => {
  await using cluster = await TestCluster.start(3, { ...SETTINGS, shards: 3 });
  await using client = await cluster.connect();
  for (const error of await fillAsLab(cluster, client, [1, 2, 3])) {
    assertMatch(error, /its share of the disks.*the queues of its policy keep/);
  }
  await publisher(client, "shop.orders")();
});

Deno.test("reports of the disk rank a tenant as one owner, and forget its purged queues", async () => {
  await using node = await HttpNode.start(SETTINGS);
  const { cluster } = node;
  await using client = await cluster.connect();
  const errors = await fillAsLab(cluster, client);
  await cluster.advance(3_000);
  const finding = async () => diskProblems([await client.cluster.nodeStatus()])[0]?.message ?? "";
  for (const text of [errors.at(-1)!, await finding()]) {
    assertMatch(
      text,
      /Largest queues: "lab.\*" of policy "lab" \(1.\.\d MiB, mostly messages; the/,
    );
    assertMatch(text, /Consume or purge "lab.\d+"/);
  }
  assertMatch(
    await (await node.ask("GET /metrics")).text(),
    /disk_bytes\{shard="0",queue="lab.\*",policy="lab",data="messages"\} \d{8}\n/,
  );
  for (let i = 0; i < 24; i++) await client.queue(`lab.${i}`).purge();
  await cluster.advance(500);
  assertNotMatch(await finding(), /lab/);
});

Deno.test("a small queue that waits for the disk is not blamed, and learns no hidden name", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using admin = await cluster.connect();
  await admin.users.add("admin", ["admin"]);
  const { token } = await admin.users.add("shop", [
    "monitor=shop.*",
    "manage=shop.*",
    "publish=shop.*",
  ]);
  await using shop = await cluster.connect(1, "test", { token });
  await fillAsLab(cluster, admin);
  cluster.disk(1).capacityBytes = cluster.disk(1).usedBytes + 2 * MIB;
  await cluster.advance(1_000);
  const { error } = await fill(cluster, publisher(shop, "shop.orders"));
  assertMatch(error.message, /waits for disk space that other queues have/);
  for (const text of [error.message, diskProblems([await shop.cluster.nodeStatus()])[0]!.message]) {
    assertMatch(text, /An admin can see which/);
    assertNotMatch(text, /lab|purge/);
  }
});

Deno.test("a topic whose waiting copies fill the disk is told where to free them", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await client.createQueue("stopped", { maxMessages: 1 });
  await client.topics.create("events", { maxPendingBytes: 100 * MIB });
  await client.topic("events").subscribe("stopped");
  await shrinkDisks(cluster);
  const batch = Array.from({ length: 1_000 }, () => ({ body: BODY.subarray(0, 200) }));
  const publish = () => client.topic("events").publishBatch(batch, { timeoutMs: 1_000 });
  assertMatch(
    (await fill(cluster, publish)).error.message,
    /Copies that wait for other queues keep .* flowmq explain topic:events/,
  );
});

Deno.test("a queue that has reached its share of the disk waits, and the others do not", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await shrinkDisks(cluster);
  const { error, count } = await fill(cluster, publisher(client, "large"));
  assertEquals([error.code, error.maybeApplied], [ErrorCode.diskFull, false]);
  assertMatch(error.message, /Queue "large" has reached its share of the disks/);
  assert(count * BODY.length > 3.5 * MIB, `${count}`);
  await publisher(client, "small")();
  assertEquals((await client.cluster.nodeStatus()).isDiskLow, false);

  const waiting = publisher(client, "large", 30_000)();
  await client.queue("large").work(() => {}, { maxJobs: count });
  await waiting;
});

Deno.test("a purge frees the disk for another queue that waits for its share", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await shrinkDisks(cluster);
  await fill(cluster, publisher(client, "first"));
  // Another program takes what the first queue has left for large ones.
  cluster.disk(1).capacityBytes = cluster.disk(1).usedBytes + 3 * MIB;
  assertMatch((await fill(cluster, publisher(client, "second"))).error.message, /its share/);
  await client.queue("first").purge();
  await publisher(client, "second", 30_000)();
});

Deno.test("the disks of a majority decide the shares, even if the leader's has space", async () => {
  await using cluster = await TestCluster.start(3, SETTINGS);
  await using client = await cluster.connect();
  const leader = await cluster.leader();
  await shrinkDisks(cluster, [1, 2, 3].filter((id) => id !== leader));
  assertMatch((await fill(cluster, publisher(client, "large"))).error.message, /its share/);
  await publisher(client, "small")();
  cluster.disk(leader % 3 + 1).capacityBytes = 2 ** 40;
  await publisher(client, "large", 5_000)();
});

for (
  const [kept, settings] of [
    ["history", { historyMs: 3_600_000 }],
    ["results", {
      resultTtlMs: 3_600_000,
      resultBytesMax: MIB,
    }],
  ] as const
) {
  Deno.test(`an empty queue is charged for its ${kept} on disk, and told how to free it`, async () => {
    await using cluster = await TestCluster.start(1, SETTINGS);
    await using client = await cluster.connect();
    await client.createQueue("jobs", settings);
    await shrinkDisks(cluster);
    const queue = client.queue("jobs");
    const { error } = await fill(cluster, async () => {
      await queue.publish(kept === "history" ? BODY : "a", { timeoutMs: 1_000 });
      await queue.work(() => BODY, { maxJobs: 1 });
    });
    assertMatch(error.message, /Queue "jobs" has reached its share of the disks/);
    await publisher(client, "small")();
    await queue.purge();
    await cluster.advance(3_000);
    const texts = [
      error.message,
      diskProblems([await client.cluster.nodeStatus()])[0]!.message,
      (await client.explain("jobs")).find(({ reason }) => reason === "diskFull")!.sentence,
    ];
    const flag = kept === "history" ? "--history 0" : "--accept-loss --max-results 2.";
    for (const text of texts) {
      assertStringIncludes(text, `flowmq queue edit jobs ${flag}`);
      assertNotMatch(text, /or purge/);
    }
    await client.editQueue(
      "jobs",
      kept === "history" ? { historyMs: 0 } : { maxResults: 2, acceptLoss: true },
    );
    await publisher(client, "jobs", 30_000)();
  });
}

Deno.test("deleted results in the active segments of idle shards are reclaimed on every node", async () => {
  const ids = [1, 2, 3];
  const settings = { diskReserveBytes: MIB, storage: { reserveBytes: 0 }, shards: 3 };
  await using cluster = await TestCluster.start(3, settings);
  await using client = await cluster.connect();
  await client.policies.set("lab", { pattern: "lab.*" });
  const names = ids.map((id) => `lab.${id}`);
  for (const name of names) {
    await client.createQueue(name, { resultTtlMs: 3_600_000, resultBytesMax: MIB });
    await client.queue(name).publishBatch(Array(12).fill({ body: "a" }));
    await client.queue(name).work(() => BODY, { maxJobs: 12 });
    await client.editQueue(name, { maxResults: 2, acceptLoss: true });
  }
  await cluster.advance(5_000);
  const before = ids.map((id) => cluster.disk(id).usedBytes);
  assert(Math.min(...before) > 6 * MIB, "nothing is reclaimed while there is space");

  for (const id of ids) cluster.disk(id).capacityBytes = cluster.disk(id).usedBytes + 2 * MIB;
  await cluster.advance(12_000);
  for (const id of ids) assert(cluster.disk(id).usedBytes < before[id - 1]! - 5 * MIB, `${id}`);
  assertEquals((await client.cluster.nodeStatus()).isDiskLow, false);
  // Its logs now end in empty segments.
  await cluster.stopNode(3);
  await cluster.startNode(3);
  await cluster.stopNode(2);
  for (const name of names) await publisher(client, name, 30_000)();
});

Deno.test("a finding blames no queue for logs that cannot be reclaimed yet", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  const status = await client.cluster.nodeStatus();
  const diskUse = { largestQueues: [], isAnyWaiting: true, unchargedBytes: 48 * MIB };
  const shards = [{ ...status.shards[0]!, logBytes: 50 * MIB, diskUse }];
  const [problem] = diskProblems([{ ...status, shards }]);
  assertEquals(problem?.kind, "diskFull");
  assertMatch(problem!.message, /publishes wait. No queue keeps 48.* of 50.* awaits compaction/);
});

Deno.test("an error and a finding name dead space beside the queues, until it is reclaimed", async () => {
  const storage = { segmentBytesMax: 2 * MIB, reserveBytes: 0 };
  await using cluster = await TestCluster.start(1, { ...SETTINGS, storage });
  await using client = await cluster.connect();
  for (const name of ["kept", "purged"]) await client.createQueue(name);
  for (let i = 0; i < 60; i++) await publisher(client, i % 4 === 0 ? "purged" : "kept", 60_000)();
  await client.queue("purged").purge();
  // No copy of a segment fits.
  const { usedBytes } = cluster.disk(1);
  cluster.disk(1).capacityBytes = usedBytes + MIB / 4;
  await cluster.advance(3_000);
  const { error } = await fill(cluster, publisher(client, "kept"));
  for (
    const text of [error.message, diskProblems([await client.cluster.nodeStatus()])[0]!.message]
  ) {
    assertMatch(text, /Largest queues: "kept".* MiB of log is dead space that awaits compaction/);
  }
  cluster.disk(1).capacityBytes = usedBytes + 2 * MIB;
  await cluster.advance(10_000);
  assert(
    cluster.disk(1).usedBytes < usedBytes - MIB,
    `${cluster.disk(1).usedBytes} bytes are used`,
  );
  await publisher(client, "kept", 30_000)();
});

Deno.test("schedules that wait for the disk are reported as late, without hidden names", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await client.users.add("admin", ["admin"]);
  const { token } = await client.users.add("shop", ["monitor=shop.*"]);
  await using shop = await cluster.connect(1, "test", { token });
  await client.createQueue("reports");
  await client.queue("reports").schedules.add({ everyMs: 1_000, body: "x" });
  cluster.disk(1).capacityBytes = cluster.disk(1).usedBytes + MIB / 2;
  await cluster.advance(13_000);
  const status = await client.cluster.nodeStatus();
  const view = { id: 1, address: null, status, isReachable: true };
  const findings = findingsOf(healthOf([{ ...view, refusal: undefined }]), 0);
  assertMatch(
    findings.find(({ kind }) => kind === "schedulesLate")?.message ?? "",
    /^Shard 0 has 1 late schedule, delayed by up to \d+s\. .* Queues with the most: "reports"\./,
  );
  assertEquals((await shop.cluster.nodeStatus()).shards[0]!.lateSchedules?.queues, []);
});

Deno.test("copies for a queue wait once it has twice its share of the disk", async () => {
  await using cluster = await TestCluster.start(1, SETTINGS);
  await using client = await cluster.connect();
  await client.createQueue("large");
  await client.createQueue("source", { feeds: [{ queue: "large" }] });
  await shrinkDisks(cluster);
  const { count } = await fill(cluster, publisher(client, "large"));
  cluster.disk(1).capacityBytes = cluster.disk(1).usedBytes + 2 * MIB;
  await cluster.advance(500);
  await client.queue("source").publish("a");
  await cluster.advance(1_000);
  assertEquals((await client.queue("large").info()).ready, count);
  await client.queue("source").publish("b");
  cluster.disk(1).capacityBytes = 2 ** 40;
  await cluster.advanceUntil(
    "the copies arrive",
    async () => (await client.queue("large").info()).ready === count + 2,
  );
});

Deno.test("the findings, explain and a metric name the queue that fills the disk", async () => {
  await using node = await HttpNode.start(SETTINGS);
  const { cluster } = node;
  await using client = await cluster.connect();
  await publisher(client, "small")();
  assertEquals(diskProblems([await client.cluster.nodeStatus()]), []);
  await shrinkDisks(cluster);
  await fill(cluster, publisher(client, "large"));
  const [problem] = diskProblems([await client.cluster.nodeStatus()]);
  assertEquals(problem?.kind, "diskFull");
  assertMatch(
    problem!.message,
    /Largest queues: "large" \([\d.]+ MiB\)\. Consume or purge "large"/,
  );
  const found = (await client.explain("large")).find(({ reason }) => reason === "diskFull");
  assertMatch(found!.sentence, /its share of the disks.*Largest queues: "large"/);
  const metrics = await (await node.ask("GET /metrics")).text();
  assertMatch(
    metrics,
    /flowmq_largest_queue_disk_bytes\{shard="0",queue="large",data="messages"\} \d{7}\n/,
  );
});

/** Creates a queue with one job, and leaves no space for a large result. */
async function startWithFullDisk(): Promise<{ cluster: TestCluster; client: Client }> {
  const cluster = await TestCluster.start(1, SETTINGS);
  const client = await cluster.connect();
  await client.createQueue("jobs", { resultTtlMs: 600_000, leaseMs: 3_000 });
  await client.queue("jobs").publish("a");
  cluster.disk(1).capacityBytes = cluster.disk(1).usedBytes + MIB / 2;
  await cluster.advance(500);
  return { cluster, client };
}

const RESULT = "x".repeat(10_000);

Deno.test("a consumer's ack waits until its result fits, even after extendForMs", async () => {
  const started = await startWithFullDisk();
  await using cluster = started.cluster;
  await using client = started.client;
  await using consumer = client.queue("jobs").consume({ extendForMs: 3_000 });
  const delivery = (await consumer.next()).value!;
  const ack = delivery.ack({ answer: RESULT });
  await cluster.advance(12_000);
  assertEquals((await client.job(delivery.id)).state, "running");
  cluster.disk(1).capacityBytes = 2 ** 40;
  await ack;
  assertEquals(await client.waitForJob(delivery.id), RESULT);
  assertEquals((await client.job(delivery.id)).attempts, 1);
});

Deno.test("a rejected result gets advice to keep fewer results only if they take the space", async () => {
  const started = await startWithFullDisk();
  await using cluster = started.cluster;
  await using client = started.client;
  const queue = client.queue("jobs");
  const ackNext = async (answer: string) => {
    const { leaseId } = (await queue.receive({ leaseMs: 600_000 }))[0]!;
    await queue.settle([{ leaseId, operation: "ack", answer }]);
  };
  const { message } = await assertRejects(() => ackNext(RESULT), FlowMQError, "Free disk space");
  assert(!/result-?ttl|max-?results/i.test(message), message);
  cluster.disk(1).capacityBytes = cluster.disk(1).usedBytes + 8 * MIB;
  await cluster.advance(500);
  await queue.publishBatch(Array(200).fill({ body: "a" }));
  // Deliveries slow down before results wait, so all jobs start first.
  const jobs = await queue.receive({ max: 200, leaseMs: 600_000 });
  const fill = async () => {
    for (const { leaseId } of jobs) {
      await queue.settle([{ leaseId, operation: "ack", answer: RESULT.repeat(6) }]);
      await cluster.advance(100);
    }
  };
  await assertRejects(fill, FlowMQError, "--max-results");
});

Deno.test("each rejected ack extends a sessionless lease, so that its job runs once", async () => {
  const started = await startWithFullDisk();
  await using cluster = started.cluster;
  await using client = started.client;
  const queue = client.queue("jobs");
  const { id, leaseId } = (await queue.receive())[0]!;
  const ack = () =>
    queue.settle([{ leaseId, operation: "ack", answer: RESULT }], { timeoutMs: 500 });
  for (let i = 0; i < 6; i++) {
    assertEquals((await assertRejects(ack, FlowMQError)).code, ErrorCode.jobRecordsFull);
    await cluster.advance(1_000);
  }
  assertEquals(await queue.receive(), []);
  cluster.disk(1).capacityBytes = 2 ** 40;
  await cluster.advance(500);
  await ack();
  assertEquals(await client.waitForJob(id), RESULT);
  assertEquals((await client.job(id)).attempts, 1);
});

Deno.test("the errors of a tenant at its share do not take another's quota for snapshots", async () => {
  await using cluster = await TestCluster.start(1, { ...SETTINGS, shards: 1 });
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*" });
  await client.policies.set("bank", { pattern: "bank.*", diskQuotaBytes: 10 * MIB });
  const hourMs = 3_600_000;
  await client.createQueue("shop.jobs", {
    resultTtlMs: hourMs,
    backoffFirstMs: hourMs,
    backoffMaxMs: hourMs,
  });
  const jobs = client.queue("shop.jobs");
  await jobs.publishBatch(Array(12_000).fill({ body: "a" }));
  cluster.disk(1).capacityBytes = cluster.disk(1).usedBytes + 24 * MIB;
  await cluster.advance(1_000);
  await fill(cluster, publisher(client, "shop.backlog"));
  const failure = { operation: "nack", reason: "x".repeat(1_000) } as const;
  for (let i = 0; i < 60; i++) {
    const received = await jobs.receive({ max: 200 });
    await jobs.settle(received.map(({ leaseId }) => ({ leaseId, ...failure })));
    await cluster.advance(100);
    await client.queue("bank.a").publish("a", { timeoutMs: 500 });
  }
});

Deno.test("a tenant within its quota can add a little while snapshots make the disk low", async () => {
  await using cluster = await TestCluster.start(1, { ...SETTINGS, shards: 1 });
  await using client = await cluster.connect();
  await client.policies.set("bank", { pattern: "bank.*", diskQuotaBytes: 2 * MIB });
  await client.createQueue("bank.a");
  await client.createQueue("other");
  for (let i = 0; i < 100; i++) {
    await client.createQueue(`q${i}`, { tags: { tag: `${i}`.padEnd(30_000) } });
    await publisher(client, "other")();
  }
  await cluster.advance(3_000);
  const disk = cluster.disk(1);
  disk.capacityBytes = disk.usedBytes + 2.5 * MIB;
  await cluster.advance(11_000);
  assertEquals((await fill(cluster, publisher(client, "other"))).count, 0);
  const { count, error } = await fill(cluster, publisher(client, "bank.a"));
  assertEquals(count, 1);
  assertStringIncludes(error.message, "is nearly full");
});
