/**
 * Scenario tests for full disks.
 *
 * @module
 */

import { assert, assertEquals, assertGreater, assertMatch } from "@std/assert";
import type { Client } from "../../../client/mod.ts";
import { diskProblems } from "../../../lib/health/disk.ts";
import type { SimulatedNode } from "../cluster.ts";
import { ScenarioHarness, type ScenarioOptions } from "./harness.ts";

/** Small segments without preallocation, which free their space quickly. */
const smallSegments = { segmentBytesMax: 100_000, reserveBytes: 0 };

/** A cluster with a queue that has some messages. */
async function startStage(seed: number, options?: ScenarioOptions) {
  const stage = new ScenarioHarness(seed, options);
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "client" });
  await stage.wait(client.createQueue("queue"));
  for (let i = 0; i < 5; i++) await stage.wait(stage.publish(client, "queue"));
  return { stage, client };
}

/** Leaves enough free space for acks but not for publishes. */
function fill({ disk }: SimulatedNode, leaving = 2_500): void {
  disk.capacityBytes = disk.usedBytes + leaving;
}

function empty({ disk }: SimulatedNode): void {
  disk.capacityBytes = Infinity;
}

/** Publishes a message that must be rejected. */
async function rejection(stage: ScenarioHarness, client: Client): Promise<string> {
  const outcome = client.queue("queue").publish("nothing", { timeoutMs: 500 });
  return await stage.wait(outcome.then(() => "confirmed", (error) => error.message));
}

/** Acks the given number of messages. */
async function ackSome(stage: ScenarioHarness, client: Client, count: number): Promise<void> {
  let acked = 0;
  const consuming = (async () => {
    for await (const delivery of client.queue("queue").consume({ prefetch: 1 })) {
      await delivery.ack();
      if (++acked === count) break;
    }
  })();
  await stage.wait(consuming);
}

/** Publishes messages of the given size until the disks are full. */
async function publishUntilFull(
  stage: ScenarioHarness,
  client: Client,
  bytes: number,
  timeoutMs = 500,
): Promise<number> {
  let count = 5;
  while (
    (await stage.wait(stage.publish(client, "queue", timeoutMs, bytes))).state === "confirmed"
  ) {
    count++;
  }
  return count;
}

Deno.test("with a majority of disks nearly full, publishes are rejected and consumers drain the queue", async () => {
  const { stage, client } = await startStage(1);
  const [one, two] = stage.cluster.nodes;
  fill(one!);
  fill(two!);
  await stage.pass(500);
  assertEquals(
    await rejection(stage, client),
    'Cannot publish to queue "queue" within 500 ms. The disks of nodes 1,2 are nearly ' +
      "full: publishes are rejected until space is freed. Existing messages can still be consumed",
  );
  await ackSome(stage, client, 5);
  empty(one!);
  await stage.pass(500);
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  empty(two!);
  await ackSome(stage, client, 1);
  await stage.end();
});

Deno.test("a leader whose disk is nearly full transfers leadership, and publishing continues", async () => {
  const { stage, client } = await startStage(2);
  const { leader } = stage;
  fill(leader);
  await stage.until(() => stage.cluster.leaders.some((node) => node !== leader));
  for (let i = 0; i < 20; i++) {
    assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  }
  empty(leader);
  await ackSome(stage, client, 25);
  await stage.end();
});

Deno.test("a node whose disk is completely full waits for free space and resumes", async () => {
  const { stage, client } = await startStage(3);
  for (const node of stage.cluster.nodes) fill(node, 0);
  const acking = client.queue("queue").consume({ prefetch: 1 });
  const acked = (async () => {
    for await (const delivery of acking) {
      await delivery.ack();
      if (delivery.offset === 4) break;
    }
    return true;
  })();
  await stage.pass(3_000);
  assert(stage.cluster.nodes.every(({ alive }) => alive));
  for (const node of stage.cluster.nodes) empty(node);
  assert(await stage.wait(acked));
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  await ackSome(stage, client, 1);
  await stage.end();
});

Deno.test("disks at their file limit reject messages, and accept all once space is free", async () => {
  const { stage, client } = await startStage(12, { storage: smallSegments });
  for (const { disk } of stage.cluster.nodes) disk.filesMax = 0;
  await stage.pass(500);
  assertMatch(
    await rejection(stage, client),
    /^Cannot publish .* disks of nodes 1,2,3 are nearly full/,
  );
  await ackSome(stage, client, 5);
  for (const { disk } of stage.cluster.nodes) disk.filesMax = Infinity;
  await stage.pass(500);
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  await ackSome(stage, client, 1);
  await stage.end();
});

Deno.test("a cluster that lost power with completely full disks restarts", async () => {
  const { stage, client } = await startStage(4);
  for (const node of stage.cluster.nodes) {
    fill(node, 0);
    node.losePower();
  }
  for (const node of stage.cluster.nodes) node.start();
  await stage.pass(2_000);
  for (const node of stage.cluster.nodes) empty(node);
  for (const node of stage.cluster.nodes) node.start();
  await stage.until(() => stage.cluster.leaders.length === 1);
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  await ackSome(stage, client, 6);
  await stage.end();
});

Deno.test("a cluster filled by its own messages frees space when they are consumed", async () => {
  // The whole log is far below the usual snapshot threshold.
  const { stage, client } = await startStage(5, {
    storage: smallSegments,
    diskReserveBytes: 400_000,
  });
  for (const node of stage.cluster.nodes) fill(node, 1_200_000);
  const count = await publishUntilFull(stage, client, 2_000);
  await ackSome(stage, client, count);
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  await ackSome(stage, client, 1);
  await stage.end();
});

Deno.test("a cluster frees space when a few acks release a lot and most of its state remains", async () => {
  const { stage, client } = await startStage(6, {
    storage: smallSegments,
    diskReserveBytes: 1_000_000,
  });
  const { schedules } = client.queue("queue");
  for (let i = 0; i < 8; i++) {
    await stage.wait(schedules.add({ id: `${i}`, everyMs: 1e9, body: new Uint8Array(50_000) }));
  }
  // The stored snapshot and the next one take 400 kB each.
  for (const node of stage.cluster.nodes) fill(node, 2_300_000);
  const count = await publishUntilFull(stage, client, 20_000);
  await ackSome(stage, client, count);
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  await ackSome(stage, client, 1);
  await stage.end();
});

Deno.test("a leader whose disk is nearly full accepts acks while the only node with free space is down", async () => {
  const { stage, client } = await startStage(7);
  const { leader, followers: [other, away] } = stage;
  for (let i = 0; i < 10; i++) await stage.wait(stage.publish(client, "queue"));
  fill(leader);
  fill(other!);
  away!.kill();
  for (let i = 0; i < 15; i++) {
    await stage.pass(100);
    const beganMs = stage.world.nowMs;
    await ackSome(stage, client, 1);
    assert(stage.world.nowMs - beganMs < 100);
  }
  for (const node of stage.cluster.nodes) empty(node);
  away!.start();
  await stage.end();
});

for (const restarts of [false, true]) {
  const name = restarts ? "a node that restarted when it was full" : "a node that was full";
  Deno.test(`${name} while the others continued frees space once all messages are consumed`, async () => {
    const { stage, client } = await startStage(7, {
      storage: smallSegments,
      diskReserveBytes: 400_000,
    });
    const full = stage.followers[0]!;
    fill(full, 600_000);
    for (let i = 0; i < 600; i++) {
      const { state } = await stage.wait(stage.publish(client, "queue", 30_000, 2_000));
      assertEquals(state, "confirmed");
    }
    if (restarts) {
      full.losePower();
      full.start();
    }
    // The acks that free its log come after publishes for which it has no space.
    await ackSome(stage, client, 605);
    await stage.until(() => full.disk.freeBytes("") > 500_000);
    await stage.end();
  });
}

Deno.test("a node that is full while another is down frees space once all messages are consumed", async () => {
  const { stage, client } = await startStage(8, {
    storage: smallSegments,
    diskReserveBytes: 400_000,
  });
  const [full, away] = stage.followers;
  fill(full!, 600_000);
  away!.losePower();
  const count = await publishUntilFull(stage, client, 2_000, 5_000);
  assert(count > 50);
  await ackSome(stage, client, count);
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  away!.start();
  await ackSome(stage, client, 1);
  await stage.end();
});

Deno.test("full disks of different sizes all free space once all messages are consumed", async () => {
  const { stage, client } = await startStage(9, {
    storage: smallSegments,
    diskReserveBytes: 400_000,
  });
  const small = stage.followers[0]!;
  for (const node of stage.cluster.nodes) fill(node, node === small ? 600_000 : 1_700_000);
  await stage.pass(200);
  let count = 5;
  for (let confirmed = 10; confirmed > 0; count += confirmed) {
    // Together these publishes write more between two free-space checks than the space that
    // remains.
    const publishing = Array.from({ length: 10 }, () => stage.publish(client, "queue", 500, 2_000));
    const records = await stage.wait(Promise.all(publishing));
    confirmed = records.filter(({ state }) => state === "confirmed").length;
  }
  await ackSome(stage, client, count);
  await stage.until(() => stage.cluster.nodes.every(({ disk }) => disk.freeBytes("") > 500_000));
  await stage.end();
});

Deno.test("a nearly full node writes the entries that the others cannot commit without it", async () => {
  const { stage, client } = await startStage(10, { diskReserveBytes: 400_000 });
  const [full, other] = stage.followers;
  fill(full!, 150_000);
  await stage.pass(500);
  // Both are up and have free space, but cannot reach each other.
  stage.cut([stage.leader.machine], [other!.machine]);
  await ackSome(stage, client, 5);
  stage.cluster.network.healAll();
  empty(full!);
  await stage.end();
});

Deno.test("a nearly full node helps a node with a replaced disk become a voter", async () => {
  const { stage, client } = await startStage(11, { diskReserveBytes: 400_000 });
  const [full, wiped] = stage.followers;
  fill(full!, 150_000);
  await stage.pass(500);
  wiped!.replaceDisk();
  wiped!.start();
  await ackSome(stage, client, 5);
  const { raftChecker } = stage.cluster;
  await stage.until(() => {
    return raftChecker.shards(0).some(({ configuration: { voters }, leading }) => {
      return leading && !voters.includes(wiped!.id);
    });
  });
  empty(full!);
  await stage.end();
});

Deno.test("a large result waits for disk space with its lease, and its job runs once", async () => {
  const { stage, client } = await startStage(1);
  await stage.wait(client.editQueue("queue", { resultTtlMs: 600_000 }));
  for (const node of stage.cluster.nodes) fill(node);
  await stage.pass(500);
  const queue = client.queue("queue");
  assertEquals((await stage.wait(queue.work(() => "small", { maxJobs: 1 }))).acked, 1);
  let runs = 0;
  const work = queue.work(() => (runs++, "x".repeat(10_000)), { maxJobs: 1 });
  await stage.pass(3_000);
  assertEquals((await stage.wait(client.job("queue/0/1"))).state, "running");
  assertMatch(await rejection(stage, client), /nearly full/);
  for (const node of stage.cluster.nodes) empty(node);
  assertEquals([(await stage.wait(work)).acked, runs], [1, 1]);
  assertEquals(await stage.wait(client.waitForJob("queue/0/1")), "x".repeat(10_000));
  await stage.end();
});

/** A cluster whose snapshots, of 1 MB, are far larger than its reserve. None has been taken yet. */
async function startWithLargeState(seed: number, options?: ScenarioOptions) {
  const started = await startStage(seed, {
    storage: smallSegments,
    diskReserveBytes: 100_000,
    ...options,
  });
  const { schedules } = started.client.queue("queue");
  for (let i = 0; i < 20; i++) {
    await started.stage.wait(
      schedules.add({ id: `${i}`, everyMs: 1e9, body: new Uint8Array(50_000) }),
    );
  }
  return started;
}

Deno.test("a purge frees space on every node although a snapshot is larger than the reserve", async () => {
  const { stage, client } = await startWithLargeState(21);
  for (const node of stage.cluster.nodes) fill(node, 4_000_000);
  for (let round = 0; round < 2; round++) {
    assert(await publishUntilFull(stage, client, 20_000, 3_000) > 50);
    await stage.wait(client.queue("queue").purge());
    await stage.pass(5_000);
    for (const { disk } of stage.cluster.nodes) assertGreater(disk.freeBytes(""), 3_000_000);
  }
  await stage.end();
});

Deno.test("a snapshot that does not fit is reported, and not written until it fits", async () => {
  let errors = 0;
  const trace = (line: string): void => void (line.includes("A snapshot does not fit") && errors++);
  const { stage, client } = await startWithLargeState(22, { trace });
  const { nodes } = stage.cluster;
  const problems = async (): Promise<string> =>
    diskProblems([await stage.wait(client.cluster.nodeStatus())]).map(({ message }) => message)
      .join();
  for (const node of nodes) fill(node, 600_000);
  await ackSome(stage, client, 5);
  for (let ms = 0; ms < 5_000; ms++) {
    await stage.pass(1);
    for (const { disk } of nodes) assert(disk.freeBytes("") > 500_000);
  }
  assertEquals(errors, nodes.length);
  assertMatch(await problems(), /cannot compact its log: a snapshot needs 9\d\d/);
  for (const node of nodes) fill(node, 1_500_000);
  assertEquals((await stage.wait(stage.publish(client, "queue"))).state, "confirmed");
  assertEquals(await problems(), "");
  await ackSome(stage, client, 1);
  await stage.end();
});
