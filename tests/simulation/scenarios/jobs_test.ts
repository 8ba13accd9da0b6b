/**
 * Job status, results and progress, in virtual time.
 *
 * @module
 */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { captureWarnings } from "../../../client/_testing.ts";
import { forgetWarnings } from "../../../client/common/warnings.ts";
import {
  type CreateQueueOptions,
  ErrorCode,
  FlowMQError,
  JobCanceledError,
  JobFailedError,
  RequestTimeoutError,
  type StandardSchema,
} from "../../../mod.ts";
import { ScenarioHarness } from "./harness.ts";

async function start(
  settings: CreateQueueOptions = {},
  shards = 1,
) {
  const stage = new ScenarioHarness(1, { shards });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "web" });
  const { client: worker } = await stage.connect(stage.cluster.nodes, { name: "worker" });
  await stage.wait(client.createQueue("jobs", { resultTtlMs: 600_000, ...settings }));
  const publish = async (body: string, options = {}): Promise<string> =>
    (await stage.wait(client.queue("jobs").publish(body, options))).id;
  const codeOf = async (call: Promise<unknown>): Promise<number> =>
    (await stage.wait(rejection(call, FlowMQError))).code;
  return { stage, client, worker, queue: worker.queue("jobs"), publish, codeOf };
}

async function rejection<E extends Error>(
  call: Promise<unknown>,
  type: new (...args: never[]) => E,
): Promise<E> {
  const error = await call.then(() => undefined, (error) => error);
  assert(error instanceof type, `Expected a ${type.name}: ${error}`);
  return error;
}

/** Awaits a call that must end long before a long poll would time out. */
async function promptly<T>(stage: ScenarioHarness, call: Promise<T>): Promise<T> {
  const startMs = stage.world.nowMs;
  const value = await stage.wait(call);
  assert(stage.world.nowMs - startMs < 2_000);
  return value;
}

Deno.test("a result keeps its type, and is stored with a plain ack or one that publishes", async () => {
  const { stage, client, queue, publish } = await start();
  const values = [{ a: [1] }, "\ufeff42", 42, "", null, Uint8Array.of(0, 255), undefined];
  const ids: string[] = [];
  for (let at = 0; at < 2 * values.length; at++) ids.push(await publish(String(at)));
  const results = Promise.all(ids.map((id) => client.waitForJob(id)));
  await stage.wait(queue.work((job) => {
    const at = Number(job.value);
    if (at < values.length) return values[at];
    return job.ack({ answer: values[at - values.length], publish: [{ queue: "next", body: "x" }] });
  }, { drain: true, concurrency: 20 }));
  assertEquals(await stage.wait(results), [...values, ...values]);
  const { finishedAtMs, ...status } = await stage.wait(client.job(ids[2]!));
  assert(finishedAtMs! > 0);
  const [id, messageId] = [ids[2]!, ids[2]!];
  assertEquals(status, {
    id,
    messageId,
    state: "completed",
    attempts: 1,
    hasResult: true,
    result: 42,
  });
  await stage.end();
});

Deno.test("lookups distinguish unknown ids, expired records and queues without records", async () => {
  const { stage, client, queue, publish, codeOf } = await start({ resultTtlMs: 5_000 });
  const id = await publish("job");
  for (const unknown of ["jobs/0/1", "jobs/1/0"]) {
    assertEquals(await codeOf(client.waitForJob(unknown)), ErrorCode.jobNotFound);
  }
  const impatient = () => client.waitForJob(id, { timeoutMs: 35_000 });
  const advice = `has not finished. To see why, run: flowmq explain ${id}`;
  await stage.wait(assertRejects(impatient, RequestTimeoutError, advice));
  await stage.wait(queue.work(() => 1, { drain: true }));
  await stage.pass(6_100);
  assertEquals(await codeOf(client.job(id)), ErrorCode.jobRecordExpired);
  const live = await publish("later", { delayMs: 60_000 });
  const waiting = codeOf(client.waitForJob(live));
  await stage.wait(client.editQueue("jobs", { resultTtlMs: 0, acceptLoss: true }));
  assertEquals([await waiting, await codeOf(client.job(id))], [72, ErrorCode.noJobRecords]);
  assertEquals((await stage.wait(client.job(live))).state, "delayed");
  await stage.end();
});

Deno.test("waiters learn at once that a job was canceled, purged or deleted", async () => {
  const { stage, client, publish } = await start();
  const [first, second] = [await publish("a"), await publish("b")];
  const canceled = assertRejects(() => client.waitForJob(first), JobCanceledError);
  const purged = assertRejects(() => client.waitForJob(second), JobFailedError, "was removed");
  await stage.pass(100);
  await promptly(stage, Promise.all([client.cancelJob(first), canceled]));
  await promptly(stage, Promise.all([client.queue("jobs").purge(), purged]));
  const third = await publish("c");
  const deleted = assertRejects(() => client.waitForJob(third), FlowMQError, "not found");
  await stage.pass(100);
  await promptly(stage, Promise.all([client.deleteQueue("jobs"), deleted]));
  await stage.end();
});

Deno.test("a running worker stores results once its queue keeps them, and dead-letters invalid ones", async () => {
  const { stage, client, worker, publish } = await start({ resultTtlMs: 0 });
  const resultSchema: StandardSchema<string, number> = {
    "~standard": {
      version: 1,
      vendor: "test",
      validate: (value) =>
        Promise.resolve(
          typeof value === "string"
            ? { value: value.length }
            : { issues: [{ message: "no text" }] },
        ),
    },
  };
  const results: Record<string, unknown> = { ok: "abc", large: "abcde", map: new Map(), other: 1 };
  const gate = Promise.withResolvers<void>();
  const report = worker.queue("jobs", { resultSchema })
    .work((job) => gate.promise.then(() => results[job.text()]), { maxJobs: 4, concurrency: 4 });
  const ids: string[] = [];
  for (const name of Object.keys(results)) ids.push(await publish(name));
  await stage.wait(client.editQueue("jobs", { resultTtlMs: 60_000, resultBytesMax: 4 }));
  await stage.pass(100);
  gate.resolve();
  const typed = client.queue("jobs", { resultSchema });
  assertEquals<number>(await stage.wait(typed.waitForJob(ids[0]!)), 3);
  // The work is done, so only a result that fails the schema dead-letters its job.
  for (const id of [ids[1]!, ids[2]!]) {
    const { code } = await stage.wait(rejection(typed.waitForJob(id), FlowMQError));
    assertEquals(code, ErrorCode.resultNotStored);
  }
  const { job, message } = await stage.wait(rejection(typed.waitForJob(ids[3]!), JobFailedError));
  assertStringIncludes(message, "no text");
  assertEquals([job.state, job.reason], ["failed", "rejected"]);
  const { acked, rejected } = await stage.wait(report);
  assertEquals([acked, rejected], [3, 1]);
  await stage.end();
});

Deno.test("a job that returns something that cannot be stored is completed, and keeps the reason", async () => {
  const { stage, client, queue, publish } = await start();
  const circular: unknown[] = [];
  circular.push(circular);
  const values = [new Response(), new Map(), circular, 1n, "x".repeat(70_000)];
  const reasons = ["of type Response", "of type Map", "circular", "bigint", "resultBytesMax"];
  const ids: string[] = [];
  for (const at of values.keys()) ids.push(await publish(String(at)));
  forgetWarnings();
  const warnings = await captureWarnings(async () => {
    const report = await stage.wait(
      queue.work((job) => values[Number(job.value)], { maxJobs: 5 }),
    );
    assertEquals([report.acked, report.rejected], [5, 0]);
  });
  assertEquals(warnings, []);
  for (const [at, id] of ids.entries()) {
    const { state, attempts, hasResult, resultError } = await stage.wait(client.job(id));
    assertEquals([state, attempts, hasResult], ["completed", 1, false]);
    assertStringIncludes(resultError!, reasons[at]!);
    await stage.wait(assertRejects(() => client.waitForJob(id), FlowMQError, reasons[at]));
  }
  await stage.end();
});

Deno.test("a reply that is too large for the job's record still reaches the requester", async () => {
  const { stage, queue } = await start();
  const reply = "x".repeat(70_000);
  const working = queue.work(() => reply, { maxJobs: 1 });
  assertEquals((await stage.wait(queue.request("large"))).value, reply);
  await stage.wait(working);
  await stage.end();
});

Deno.test("the error of a failed job does not call its releases attempts", async () => {
  const { stage, client, queue, publish } = await start({ maxDeliveries: 1 });
  const id = await publish("x");
  await stage.wait(
    queue.work((job) => job.deliveryCount < 3 ? job.release() : job.nack(), { maxJobs: 3 }),
  );
  const { message } = await stage.wait(rejection(client.waitForJob(id), JobFailedError));
  assertStringIncludes(message, "failed after 3 deliveries");
  await stage.end();
});

Deno.test("progress is coalesced, and its last value arrives with the ack", async () => {
  const { stage, client, queue, publish } = await start();
  const id = await publish("job");
  await using consumer = queue.consume();
  const job = (await stage.wait(consumer.next())).value!;
  const seen = new Set<unknown>();
  for (let percent = 0; percent < 100; percent++) {
    job.progress({ percent });
    await stage.pass(10);
    seen.add(JSON.stringify((await stage.wait(client.job(id))).progress));
  }
  seen.delete(undefined);
  assert(seen.has('{"percent":0}') && seen.size > 1 && seen.size < 10, [...seen].join());
  job.progress("done");
  await stage.wait(job.ack());
  const { progress, hasResult } = await stage.wait(client.job(id));
  assertEquals([progress, hasResult], ["done", false]);
  await stage.wait(consumer.close());
  await stage.end();
});

Deno.test("isLastAttempt does not count releases", async () => {
  const { stage, queue, publish } = await start({ maxDeliveries: 2, resultTtlMs: 0 });
  await publish("job");
  const seen: boolean[] = [];
  await stage.wait(queue.work(async (job) => {
    seen.push(job.isLastAttempt);
    await (job.deliveryCount <= 2 ? job.release() : job.nack());
  }, { maxJobs: 4 }));
  assertEquals(seen, [false, false, false, true]);
  await stage.end();
});

Deno.test("an id survives repeated dead-lettering, redrives and added partitions", async () => {
  const { stage, client, queue, publish } = await start({ maxDeliveries: 1, order: "fifo" });
  const ids: string[] = [];
  for (const key of "abcdef") ids.push(await publish(`job-${key}`, { key }));
  // A publisher cannot take over an id, even through a redrive.
  const forged = await publish("forged", { headers: { "flowmq-job-id": ids[0]! } });
  for (const partitions of [2, 4]) {
    await stage.wait(queue.work(() => Promise.reject(new Error(`broken ${partitions}`)), {
      maxJobs: 7,
      onFailure: () => {},
    }));
    for (const id of ids) {
      const { message } = await stage.wait(
        rejection(client.waitForJob(id), JobFailedError),
      );
      assertStringIncludes(message, `broken ${partitions}`);
    }
    await stage.wait(client.editQueue("jobs", { partitions }));
    await stage.pass(2_000);
    assertEquals((await stage.wait(client.queue("jobs").redriveDeadLetters())).moved, 7);
  }
  const statuses = await stage.wait(Promise.all(ids.map((id) => client.job(id))));
  assertEquals(new Set(statuses.map(({ state }) => state)), new Set(["waiting"]));
  assert(statuses.some(({ messageId }) => !messageId.startsWith("jobs/0/")));
  const results = Promise.all([...ids, forged].map((id) => client.waitForJob(id)));
  await stage.wait(queue.work((job) => job.jobId, { maxJobs: 7 }));
  assertEquals(await stage.wait(results), [...ids, forged]);
  await stage.end();
});

Deno.test("waiters and results survive a move and a failover", async () => {
  const { stage, client, queue, publish } = await start({}, 2);
  const [early, late] = [await publish("early"), await publish("late")];
  await stage.wait(queue.work((job) => job.text(), { maxJobs: 1 }));
  const result = client.waitForJob(late);
  for (const shard of [0, 1, 0]) await stage.wait(client.queue("jobs").move({ shards: [shard] }));
  const { leader } = stage;
  leader.kill();
  await stage.until(() => stage.cluster.leaders.some((node) => node !== leader));
  leader.start();
  await stage.wait(queue.work((job) => job.text(), { maxJobs: 1 }));
  assertEquals(await promptly(stage, result), "late");
  assertEquals(await stage.wait(client.waitForJob(early)), "early");
  await stage.end();
});

Deno.test("a dead letter of a deleted queue does not take over the id of a new job", async () => {
  const settings = { resultTtlMs: 600_000, maxDeliveries: 1 };
  const { stage, client, worker, publish } = await start(settings, 2);
  const fail = async (body: string): Promise<string> => {
    const id = await publish(body);
    await stage.wait(client.queue("jobs").move({ shards: [1] }));
    await stage.wait(worker.queue("jobs").work((job) => job.reject(), { maxJobs: 1 }));
    await stage.pass(1_000);
    return id;
  };
  const id = await fail("old");
  await stage.wait(client.deleteQueue("jobs"));
  await stage.wait(client.createQueue("jobs", settings));
  const newId = await fail("new");
  assertEquals([id, newId], ["jobs/0/0", "jobs/0/1"]);
  assertEquals((await stage.wait(client.queue("jobs").redriveDeadLetters())).moved, 2);
  const received = await stage.wait(worker.queue("jobs").receive({ max: 2 }));
  assertEquals(received.map((one) => [one.text(), one.jobId]), [
    ["old", "jobs/0/2"],
    ["new", newId],
  ]);
  assertEquals((await stage.wait(client.job(newId))).messageId, "jobs/0/3");
  await stage.end();
});

Deno.test("a published message never has the id of another job", async () => {
  const { stage, queue, publish } = await start();
  const headers = { "flowmq-job-id": "jobs/0/99", kept: "yes" };
  await publish("published", { headers });
  const seen: unknown[] = [];
  await stage.wait(queue.work((job) => {
    seen.push([job.jobId, job.headers]);
    return job.ack({ publish: [{ queue: "jobs", body: "forwarded", headers }] });
  }, { maxJobs: 2 }));
  assertEquals(seen, [["jobs/0/0", { kept: "yes" }], ["jobs/0/1", { kept: "yes" }]]);
  await stage.end();
});

Deno.test("while memory is low, a job has its progress until its delivery ends, in any way", async () => {
  const { stage, client, queue, publish } = await start({}, 1);
  for (const body of ["a", "b", "c"]) await publish(body);
  const jobs = await stage.wait(queue.receive({ max: 3, leaseMs: 10_000 }));
  for (const node of stage.cluster.nodes) node.isMemoryFull = true;
  await stage.pass(1_000);
  const checker = stage.cluster.queueChecker.jobs;
  const progress = () =>
    stage.wait(Promise.all(jobs.map(async (job) => {
      const watch = checker.watch(job);
      const { state, progress } = await client.job(job.id);
      checker.observed(watch, { state, progress }, "status");
      checker.unwatch(watch);
      return progress;
    })));
  for (const job of jobs) {
    checker.progressing(job, 50);
    await stage.wait(queue.progress(job.leaseId, 50));
  }
  await stage.pass(1_000);
  await stage.wait(queue.settle([
    { leaseId: jobs[0]!.leaseId, operation: "nack" },
    { leaseId: jobs[1]!.leaseId, operation: "release" },
  ]));
  assertEquals(await progress(), [undefined, undefined, 50]);
  await stage.pass(10_000);
  assertEquals(await progress(), [undefined, undefined, undefined]);
  await stage.end();
});
