/**
 * Job results through HTTP, threads and many waiters.
 *
 * @module
 */

import { assertEquals, assertMatch, assertObjectMatch, assertRejects } from "@std/assert";
import { flowmq, withDirectory, withNode } from "../../cli/_testing.ts";
import { FlowMQError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { sqs } from "./sqs_client.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("an HTTP worker reports progress and a result, which ends a long poll", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("jobs", { resultTtlMs: 60_000, resultBytesMax: 20 });
  await client.queue("jobs").publish("job");
  const { leaseId } = (await client.queue("jobs").receive())[0]!;
  const post = async (action: string, body: unknown): Promise<number> => {
    const response = await fetch(`${node.url}/v1/queues/jobs/messages:${action}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    });
    await response.body?.cancel();
    return response.status;
  };
  const job = async (query = "") =>
    await node.json(`GET /v1/queues/jobs/messages/0/0/job${query}`) as Record<string, unknown>;
  const waiting = job("?wait=30s");
  assertEquals(await post("progress", { leaseId, progress: { atMs: 5 } }), 204);
  assertEquals(await post("progress", { leaseId, progress: "x".repeat(1_024) }), 400);
  assertObjectMatch(await job("?wait=10ms"), { state: "running", progress: { atMs: 5 } });
  assertEquals(await post("settle", [{ leaseId, operation: "ack", answer: "x".repeat(21) }]), 413);
  assertEquals(await post("settle", [{ leaseId, operation: "ack", answer: { ok: true } }]), 200);
  assertObjectMatch(await waiting, { id: "jobs/0/0", state: "completed", result: { ok: true } });
  assertEquals(await post("progress", { leaseId, progress: 1 }), 409);
  const unknown = await node.ask("GET /v1/queues/jobs/messages/0/1/job");
  assertEquals([unknown.status, (await unknown.text()).includes("jobNotFound")], [404, true]);
});

Deno.test("a thousand waiters get their own results from shards on other threads", async () => {
  await using cluster = await TestCluster.start(1, { shards: 3, threads: 2 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { resultTtlMs: 60_000, partitions: 3 });
  const queue = client.queue("jobs");
  const bodies = Array.from({ length: 1_000 }, (_, at) => `job-${at}`);
  const receipts = await queue.publishBatch(bodies.map((body) => ({ body, key: body })));
  const results = Promise.all(receipts.map(({ id }) => queue.waitForJob(id)));
  await queue.work((job) => {
    job.progress(50);
    return job.text();
  }, { concurrency: 300, maxJobs: bodies.length });
  assertEquals(await results, bodies);
  assertEquals((await queue.job(receipts.at(-1)!.id)).progress, 50);
});

Deno.test("a restore keeps records, redriven ids and an open debounce burst, also under a new name", async () => {
  await using old = await TestCluster.start(1, { shards: 2 });
  await using before = await old.connect();
  await before.createQueue("jobs", { resultTtlMs: 600_000 });
  const jobs = before.queue("jobs");
  for (const body of ["done", "redriven", "dead"]) await jobs.publish(body);
  await jobs.work((job) => job.text() === "done" ? { ok: true } : job.reject("bad"), {
    maxJobs: 3,
  });
  await until("both are dead letters", async () => {
    return (await Array.fromAsync(before.queue("jobs.dead").peek()).catch(() => [])).length === 2;
  });
  await jobs.redriveDeadLetters({ ids: ["jobs/0/1"] });
  const burst = { unique: "u", debounceMs: 3_600_000 };
  const { offset } = await jobs.publish("first", burst);

  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  // The restored partitions get higher ids than they had.
  await client.createQueue("other", { partitions: 4 });
  await withDirectory(async (directory) => {
    const path = `${directory}/jobs.backup`;
    await flowmq(["backup", path, "--server", old.server()]);
    for (const [name, flags] of [["jobs", []], ["copy", ["--as", "copy"]]] as const) {
      const { code, stderr } = await flowmq(["restore", path, ...flags, "-s", cluster.server()]);
      assertEquals(code, 0, stderr.join("\n"));
      const queue = client.queue(name);
      assertEquals(await client.waitForJob(`${name}/0/0`), { ok: true });
      assertObjectMatch(await client.job(`${name}/0/2`), { state: "failed", error: "bad" });
      const { id: replacedBy } = await queue.publish("second", burst);
      assertObjectMatch(await client.job(`${name}/0/${offset}`), { state: "replaced", replacedBy });
      await queue.redriveDeadLetters();
      await queue.work((job) => job.jobId, { maxJobs: 2 });
      for (const id of [`${name}/0/1`, `${name}/0/2`]) {
        assertEquals(await client.waitForJob(id), id);
      }
    }
  });
});

Deno.test("SQS DeleteMessage of a canceled job succeeds, and the job stays canceled", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("jobs", { resultTtlMs: 60_000 });
  const { id } = await client.queue("jobs").publish("job");
  const { QueueUrl } = await sqs(node.url, "GetQueueUrl", { QueueName: "jobs" });
  const { Messages } = await sqs<{ Messages: { ReceiptHandle: string }[] }>(
    node.url,
    "ReceiveMessage",
    { QueueUrl, WaitTimeSeconds: 5 },
  );
  assertEquals(await client.cancelJob(id), "canceledRunning");
  await sqs(node.url, "DeleteMessage", { QueueUrl, ReceiptHandle: Messages[0]!.ReceiptHandle });
  assertEquals((await client.job(id)).state, "canceled");
  await assertRejects(() => client.cancelJob(undefined!), TypeError, "invalid id");
});

Deno.test("the error for a missing record mentions that records were enabled later", async () => {
  await withNode(async (call) => {
    await call("queue add jobs --result-ttl 0");
    await call("pub jobs first");
    await call("sub jobs --count 1");
    await call("queue edit jobs --result-ttl 1h");
    assertMatch((await call("job get jobs/0/0")).stderr.join(), /before the queue kept records/);
  });
});

Deno.test("the error for a lease of a recreated queue names the queue", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await using operator = await cluster.connect();
  const queue = client.queue("jobs");
  await queue.publish("first");
  const [message] = await queue.receive({ waitMs: 10_000 });
  await operator.deleteQueue("jobs");
  await operator.createQueue("jobs");
  await assertRejects(
    () => queue.settle([{ leaseId: message!.leaseId, operation: "ack" }]),
    FlowMQError,
    'queue "jobs": it was restored or recreated',
  );
});
