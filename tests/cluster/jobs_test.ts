/**
 * Job results through HTTP, threads and many waiters.
 *
 * @module
 */

import { assertEquals, assertObjectMatch } from "@std/assert";
import { HttpNode } from "./http_port.ts";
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
