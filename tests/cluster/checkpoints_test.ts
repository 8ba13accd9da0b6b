import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { withDirectory, withNode } from "../../cli/_testing.ts";
import { connect, JobCanceledError, LeaseExpiredError, type Queue } from "../../mod.ts";
import { startTestBroker } from "../../testing/mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

/** The largest checkpoint. */
const LARGE = "x".repeat(65_534);

/** The checkpoint of the next delivery, which is released. */
async function nextCheckpoint(queue: Queue): Promise<unknown> {
  const [message] = await queue.receive({ waitMs: 10_000 });
  await queue.settle([{ leaseId: message!.leaseId, operation: "release" }]);
  assertEquals(message!.headers, { own: "1" });
  return message!.checkpoint;
}

Deno.test("in the test broker, each delivery has the last checkpoint and its failures", async () => {
  await using broker = await startTestBroker();
  await using client = await broker.connect();
  await client.createQueue("imports", { maxDeliveries: 2 });
  const queue = client.queue("imports");
  await queue.publish("x");
  const seen: unknown[] = [];
  const worker = queue.work(async (job) => {
    seen.push([job.checkpoint, job.failures, job.isLastAttempt]);
    if (job.deliveryCount === 1) return await job.release({ checkpoint: { page: 1 } });
    if (job.deliveryCount === 3) return undefined;
    await job.saveCheckpoint({ page: 2 });
    throw new Error("failed");
  }, { maxJobs: 3, onFailure() {} });
  await broker.advance(60_000);
  await worker;
  assertEquals(seen, [[undefined, 0, false], [{ page: 1 }, 0, false], [{ page: 2 }, 1, true]]);
});

Deno.test("a checkpoint is saved through a failover, and survives a move", async () => {
  await using cluster = await TestCluster.start(3, { shards: 2 });
  const leader = await cluster.leader();
  await using client = await cluster.connect(leader % 3 + 1);
  await client.createQueue("imports");
  const queue = client.queue("imports");
  await queue.move({ shards: [0] });
  await queue.publish("x", { headers: { own: "1" } });
  await queue.work(async (job) => {
    await Promise.all([cluster.stopNode(leader), job.saveCheckpoint(1), job.saveCheckpoint(2)]);
    await queue.move({ shards: [1] });
    await job.release({ checkpoint: LARGE });
  }, { maxJobs: 1 });
  await queue.move({ shards: [0] });
  assertEquals(await nextCheckpoint(queue), LARGE);
});

Deno.test("a checkpoint survives redrives and restores, but not a copy of the headers", () =>
  withNode((call, server) =>
    withDirectory(async (directory) => {
      await using client = await connect(server);
      // With job records, a redrive would add the header with the job's id.
      await client.createQueue("imports", { resultTtlMs: 0 });
      const queue = client.queue("imports");
      await queue.publish("x", { headers: { own: "1" } });
      await queue.work((job) => job.release({ checkpoint: LARGE }), { maxJobs: 1 });
      const restore = async (file: string) => {
        await call(`backup ${directory}/${file}`);
        assertEquals((await call(`restore ${directory}/${file} --replace`)).code, 0);
      };
      await restore("live");
      for (const flag of ["", " --background"]) {
        assertEquals(await nextCheckpoint(queue), LARGE);
        await queue.work((job) => job.reject("no"), { maxJobs: 1 });
        await until("it is a dead letter", async () => (await queue.deadLetters()).length > 0);
        await restore(`dead${flag.length}`);
        assertEquals((await call(`queue dlq redrive imports${flag}`)).code, 0);
      }
      assertEquals(await nextCheckpoint(queue), LARGE);
      const other = client.queue("other");
      await other.publish("y", { headers: { own: "1", "flowmq-checkpoint": "7" } });
      assertEquals(await nextCheckpoint(other), undefined);
    })
  ));

Deno.test("a checkpoint survives a round through a retry queue", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  await client.createQueue("wait", {
    ttlMs: 1,
    deadLetterExpired: true,
    deadLetterForward: "jobs",
  });
  await client.createQueue("jobs", { deadLetterForward: "wait" });
  const queue = client.queue("jobs");
  await queue.publish("x");
  const seen: unknown[] = [];
  await queue.work(async (job) => {
    if (seen.push(job.checkpoint) !== 2) await job.saveCheckpoint(seen.length);
    await job.reject("later");
  }, { maxJobs: 4 });
  assertEquals(seen, [undefined, 1, 1, 3]);
});

Deno.test("an invalid value, a lost lease or a cancellation saves no checkpoint", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  const queue = client.queue("imports");
  const { id } = await queue.publish("x", { headers: { own: "1" } });
  await using consumer = queue.consume();
  const first = (await consumer.next()).value!;
  assertThrows(() => first.saveCheckpoint(`${LARGE}x`), RangeError, "65537 bytes");
  assertThrows(() => first.release({ checkpoint: new Map() }), TypeError);
  await first.release({ checkpoint: 1 });
  const second = (await consumer.next()).value!;
  await assertRejects(() => first.saveCheckpoint(2), LeaseExpiredError);
  assertEquals((await client.message(id)).state, "leased");
  assertEquals(second.checkpoint, 1);
  await client.cancelJob(id);
  await assertRejects(() => second.saveCheckpoint(3), JobCanceledError);
});

Deno.test("HTTP saves a checkpoint, and keeps its 64-bit integers", async () => {
  await using node = await HttpNode.start();
  const path = "POST /v1/queues/imports/messages";
  await node.ask(path, { body: "x" });
  const { messages } = await node.json(`${path}:receive?max=1`);
  const [{ leaseId }] = messages as [{ leaseId: string }];
  const body = `{"leaseId":"${leaseId}","checkpoint":9007199254740993}`;
  const headers = { "content-type": "application/json" };
  assertEquals((await node.ask(`${path}:checkpoint`, { body, headers })).status, 204);
  await node.ask(`${path}:settle?nack=${leaseId}&delay=0`);
  assertEquals((await node.ask(`${path}:checkpoint`, { body, headers })).status, 409);
  const text = await (await node.ask(`${path}:receive?max=1&wait=5s`)).text();
  assertEquals(text.includes('"failures":1,"checkpoint":9007199254740993'), true, text);
});
