/**
 * The counts of retries and failures, the condition `failing`, and the details of one job.
 *
 * @module
 */

import { assert, assertEquals, assertObjectMatch } from "@std/assert";
import { coreOf, finishedJob, jobTarget } from "../../client/internal.ts";
import type { Client } from "../../mod.ts";
import { Overviews } from "../../server/ports/http/common/overview.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

const HOUR_MS = 3_600_000;

async function conditionOf(client: Client, queue: string): Promise<string> {
  return (await new Overviews(client).get()).queues.get(queue)!.condition;
}

Deno.test("one job that keeps failing makes its queue failing until it ends", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("sync", { resultTtlMs: HOUR_MS });
  const queue = client.queue("sync");
  const { id } = await queue.publish("bad");
  await queue.publish("later", { delayMs: HOUR_MS });
  await using consumer = queue.consume();
  for (let attempt = 1; attempt <= 9; attempt++) {
    await (await consumer.next()).value!.nack({ delayMs: attempt === 9 ? HOUR_MS : 0 });
  }
  for (let i = 0; i < 30; i++) {
    await queue.publish("good");
    await (await consumer.next()).value!.ack();
  }
  const counts = { delayed: 2, retrying: 1, failedAttempts: 9 };
  assertObjectMatch(await queue.info(), { ...counts, completedRecords: 30, canceledRecords: 0 });
  assertObjectMatch(await node.json("GET /v1/queues") as object, { queues: [counts] });
  const live = (await new Overviews(client).get()).queues.get("sync")!;
  assertObjectMatch(live, { ...counts, condition: "failing", rates: { failed: 0 } });
  const metrics = await (await node.ask("GET /metrics")).text();
  assert(metrics.includes("flowmq_messages_retrying 1\n"));
  assert(metrics.includes("flowmq_attempts_failed_total 9\n"));

  await client.cancelJob(id);
  assertObjectMatch(await queue.info(), { retrying: 0, canceledRecords: 1 });
  assertEquals(await conditionOf(client, "sync"), "delayed");
});

Deno.test("a queue is failing while most attempts fail, and not for rare retries or releases", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("jobs");
  const queue = client.queue("jobs");
  await using consumer = queue.consume();
  const run = async (count: number, fails: (i: number) => boolean): Promise<string> => {
    await queue.publishBatch(Array.from({ length: count }, () => ({ body: "job" })));
    for (let i = 0; i < count; i++) {
      const job = (await consumer.next()).value!;
      await (fails(i) ? job.nack({ delayMs: HOUR_MS }) : job.ack());
    }
    return await conditionOf(client, "jobs");
  };
  await queue.publish("polls");
  for (let i = 1; i <= 12; i++) {
    await (await consumer.next()).value!.release({ delayMs: i === 12 ? HOUR_MS : 0 });
  }
  assertEquals(await run(200, (i) => i % 10 === 9), "delayed");
  assertEquals(await run(60, (i) => i % 4 !== 0), "failing");
  assertEquals(await run(11, () => false), "delayed");
});

Deno.test("failed attempts are kept while a partition is idle, and restart at a failover", async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 });
  const leader = await cluster.leader();
  await using client = await cluster.connect(leader % 3 + 1);
  await client.createQueue("jobs");
  const queue = client.queue("jobs");
  await queue.publish("job");
  {
    await using consumer = queue.consume();
    await (await consumer.next()).value!.nack({ delayMs: 0 });
    await (await consumer.next()).value!.ack();
  }
  await cluster.advance(20_000);
  await queue.publish("job", { delayMs: HOUR_MS });
  assertEquals((await queue.info()).failedAttempts, 1);
  await cluster.stopNode(leader);
  assertEquals((await queue.info()).failedAttempts, 0);
});

Deno.test("job() has details on request for a consumer, but not for a publisher or a wait", async () => {
  await using cluster = await TestCluster.start(1);
  await using anonymous = await cluster.connect();
  const { token } = await anonymous.users.add("root", ["admin"]);
  await using client = await cluster.connect(1, "worker", { token });
  const user = await client.users.add("shop", ["publish=jobs"]);
  await using publisher = await cluster.connect(1, "shop", { token: user.token });
  await client.createQueue("jobs", { order: "key", resultTtlMs: HOUR_MS, historyMs: HOUR_MS });
  const queue = client.queue("jobs");
  const { id } = await publisher.queue("jobs").publish("first", { key: "a", jobId: "first" });
  const second = await publisher.queue("jobs").publish("second", { key: "a" });
  await using consumer = queue.consume();
  await (await consumer.next()).value!.release({ checkpoint: { page: 3 } });
  await (await consumer.next()).value!.nack({ reason: "refused", delayMs: 0 });
  const running = (await consumer.next()).value!;

  const details = { details: true };
  assertEquals((await client.job(id)).checkpoint, undefined);
  const { checkpoint, attemptHistory } = await client.job("jobs/jobs/first", details);
  assertEquals(checkpoint, { page: 3 });
  assertEquals(attemptHistory!.map(({ attempt, outcome, error }) => [attempt, outcome, error]), [
    [1, "released", undefined],
    [2, "failed", "refused"],
    [3, "running", undefined],
  ]);
  assert(attemptHistory![1]!.startedAtMs! <= attemptHistory![1]!.finishedAtMs!);
  assertObjectMatch((await client.job(second.id, details)).block!, { by: "leased" });
  for (const one of [id, second.id]) {
    const job = await publisher.job(one, details);
    assertEquals(["checkpoint", "block", "attemptHistory"].filter((name) => name in job), []);
  }

  await running.reject("broken");
  assertEquals((await finishedJob(coreOf(client), jobTarget(id), {})).attemptHistory, undefined);
  assertObjectMatch((await client.job(id, details)).attemptHistory![2]!, { error: "broken" });
  await (await consumer.next()).value!.ack();
  await until("the dead letter arrives", async () => (await queue.deadLetters()).length === 1);
  await queue.pause();
  await queue.redriveDeadLetters();
  assertObjectMatch(await client.job(id, details), { state: "waiting", checkpoint: { page: 3 } });
});
