/**
 * Job cancellation through threads, moved partitions, HTTP and redrives.
 *
 * @module
 */

import { assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import { JobCanceledError, QueueNotFoundError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("a cancellation reaches its consumer on another thread, before and after a move", async () => {
  await using cluster = await TestCluster.start(1, { shards: 3, threads: 2 });
  await using client = await cluster.connect();
  await using admin = await cluster.connect();
  await client.createQueue("jobs", { leaseMs: 600_000 });
  const queue = client.queue("jobs");
  await using consumer = queue.consume();
  for (const shard of [1, 2, 0]) {
    const { id } = await queue.publish("job");
    const { cancelSignal } = (await consumer.next()).value!;
    await admin.queue("jobs").move({ shards: [shard] });
    assertEquals(await admin.cancelJob(id), "canceledRunning");
    await until("the signal aborts", () => cancelSignal.aborted);
    assertInstanceOf(cancelSignal.reason, JobCanceledError);
  }
  assertEquals(await admin.cancelJob("jobs/0/0"), "alreadyCanceled");
});

Deno.test("a sessionless holder learns of a cancellation when it settles", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("jobs", { historyMs: 60_000 });
  const queue = client.queue("jobs");
  await queue.publish("now");
  const later = await queue.publish("later", { delayMs: 60_000 });
  const { id, leaseId } = (await queue.receive())[0]!;
  assertEquals(await node.json("POST /v1/queues/jobs/messages/0/0:cancel"), {
    cancellation: "canceledRunning",
  });
  assertEquals(await client.cancelJob(later.id), "canceledWaiting");
  const [result] = await queue.settle([{ leaseId, operation: "ack" }]);
  assertEquals(result!.status, "canceled");
  const response = await node.ask(`POST /v1/queues/jobs/messages:settle?extend=${leaseId}`);
  assertEquals([response.status, (await response.text()).includes('"jobCanceled"')], [409, true]);
  assertEquals((await client.messageHistory(id)).happenings.at(-1)!.what, "canceled");
});

Deno.test("a redriven job is canceled by its original id, and its waiter gets JobCanceledError", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs", { resultTtlMs: 60_000, partitions: 3 });
  const queue = client.queue("jobs");
  const { id } = await queue.publish("job");
  await queue.work((job) => job.reject("broken"), { maxJobs: 1 });
  assertEquals(await client.cancelJob(id), "finished");
  await until(
    "the job is dead-lettered",
    async () => (await client.queue("jobs.dead").info().catch(() => undefined))?.ready === 1,
  );
  await queue.redriveDeadLetters();
  await until("the job is back", async () => (await queue.info()).ready === 1);
  await using consumer = queue.consume();
  const delivery = (await consumer.next()).value!;
  const waiter = assertRejects(() => client.waitForJob(id), JobCanceledError, id);
  assertEquals(await client.cancelJob(id), "canceledRunning");
  await assertRejects(() => delivery.ack({ answer: "late" }), JobCanceledError);
  await waiter;
  const { state, hasResult } = await client.job(id);
  assertEquals([state, hasResult], ["canceled", false]);
  assertEquals(await client.cancelJob(id), "alreadyCanceled");
});

Deno.test("a canceled request rejects with JobCanceledError, and is not dead-lettered", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await using admin = await cluster.connect();
  await admin.createQueue("prices");
  const queue = admin.queue("prices");
  for (const [offset, outcome] of ["canceledWaiting", "canceledRunning"].entries()) {
    const request = client.queue("prices").request("table", { timeoutMs: 20_000 });
    const rejected = assertRejects(() => request, JobCanceledError);
    const id = `prices/0/${offset}`;
    await until(
      "the request is stored",
      async () => (await admin.message(id)).state === "ready",
    );
    if (outcome === "canceledRunning") await queue.receive();
    assertEquals(await admin.cancelJob(id), outcome);
    assertEquals((await rejected).jobId, id);
  }
  assertEquals(await queue.deadLetters(), []);
});

Deno.test("cancelJob() follows a queue that another client has recreated or deleted", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await using admin = await cluster.connect();
  let id = "";
  for (let life = 0; life < 2; life++) {
    await admin.createQueue("jobs");
    ({ id } = await admin.queue("jobs").publish("job"));
    assertEquals(await client.cancelJob(id), "canceledWaiting");
    await admin.deleteQueue("jobs");
  }
  await assertRejects(() => client.cancelJob(id), QueueNotFoundError);
});
