import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { type Call, withDirectory, withNode } from "../../cli/_testing.ts";
import {
  type Client,
  connect,
  ErrorCode,
  FlowMQError,
  JobCanceledError,
  type Queue,
} from "../../mod.ts";
import { until } from "../waiting.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import { TestCluster } from "./test_cluster.ts";

const settings = { resultTtlMs: 3_600_000, partitions: 3, maxDeliveries: 1 };

function withQueue(
  test: (client: Client, queue: Queue, call: Call) => Promise<void>,
): Promise<void> {
  return withNode(async (call, server) => {
    await using client = await connect(server);
    await client.ensureQueue("mail", settings);
    await test(client, client.queue("mail"), call);
  });
}

async function assertCode(action: () => Promise<unknown>, code: ErrorCode): Promise<void> {
  assertEquals((await assertRejects(action, FlowMQError)).code, code);
}

Deno.test("the creator awaits a job that an ack or a topic publishes later", () =>
  withQueue(async (client, queue) => {
    await assertCode(() => queue.job("from-ack"), ErrorCode.jobNotFound);
    await assertCode(() => client.cancelJob("mail/jobs/from-ack"), ErrorCode.jobNotFound);
    const results = Promise.all([queue.waitForJob("from-ack"), client.waitForJob("mail/jobs/17")]);
    await client.queue("first").publish("x");
    await client.queue("first").work(
      (job) => job.ack({ publish: [{ queue: "mail", body: "a", jobId: "from-ack" }] }),
      { maxJobs: 1 },
    );
    await client.topics.ensure("events");
    await client.topic("events").subscribe("mail");
    await client.topic("events").publish("t", { jobId: 17 });
    await queue.work((job) => `${job.text()} ${job.jobId}`, { maxJobs: 2 });
    assertEquals(await results, ["a mail/jobs/from-ack", "t mail/jobs/17"]);
  }));

Deno.test("canceling a custom id cancels every unfinished job that has it", () =>
  withQueue(async (client, queue) => {
    for (const key of "abcde") await queue.publish("x", { jobId: "twice", key });
    const other = await queue.publish("y", { jobId: "other" });
    assertEquals(await client.cancelJob("mail/jobs/twice"), "canceledWaiting");
    assertEquals(await client.cancelJob("mail/jobs/twice"), "alreadyCanceled");
    await assertRejects(() => queue.waitForJob("twice"), JobCanceledError);
    assertEquals(await Array.fromAsync(queue.peek(), ({ id }) => id), [other.id]);
  }));

Deno.test("a custom id follows a debounced job, but not a duplicate or copied headers", () =>
  withQueue(async (_, queue) => {
    const debounced = { jobId: "doc", unique: "doc", debounceMs: 60_000 };
    await queue.publish("old", debounced);
    const { id } = await queue.publish("new", debounced);
    await queue.publish("duplicate", { jobId: "copy", unique: "doc" });
    const [waiting] = await Array.fromAsync(queue.peek());
    await queue.publish("unrelated", { headers: waiting!.headers, unique: "other" });
    const { messageId, state } = await queue.job("doc");
    assertEquals([messageId, state], [id, "delayed"]);
    await assertCode(() => queue.job("copy"), ErrorCode.jobNotFound);
  }));

Deno.test("a custom id survives redrives, a restore and a move", () =>
  withQueue((client, queue, call) =>
    withDirectory(async (directory) => {
      await queue.publish("x", { jobId: "order-17" });
      for (const redrive of ["queue dlq redrive mail", "queue dlq redrive mail --background"]) {
        await queue.work((job) => job.reject("no"), { maxJobs: 1 });
        assertEquals((await queue.job("order-17")).state, "failed");
        await until(
          "it is a dead letter",
          async () => (await Array.fromAsync(client.queue("mail.dead").peek())).length > 0,
        );
        assertEquals((await call(redrive)).code, 0);
        await until("it is back", async () => (await queue.job("order-17")).state === "waiting");
      }
      await call(`backup ${directory}/all`);
      assertEquals((await call(`restore ${directory}/all --replace`)).code, 0);
      assertEquals((await call("queue move mail")).code, 0);
      await call("sub mail --count 1 --exec cat");
      assertEquals((await call("job wait mail/jobs/order-17")).stdout, "x\n");
    })
  ));

Deno.test("custom ids need job records and a valid value", () =>
  withQueue(async (client, queue, call) => {
    await client.createQueue("plain", { resultTtlMs: 0 });
    await call("pub plain x --job-id a");
    await assertCode(() => client.waitForJob("plain/jobs/a"), ErrorCode.noJobRecords);
    for (const jobId of ["a/b", "..", "x".repeat(129)]) {
      assertEquals((await call(`pub mail x --job-id ${jobId}`)).code, ExitCode.usage);
    }
    await assertRejects(() => queue.publish("x", { jobId: "a/b" }), TypeError, 'job id "a/b"');
    await call("pub mail x --job-id a");
    assertEquals(
      (await call("job cancel mail/jobs/a")).stdout,
      "canceled mail/jobs/a, which was waiting\n",
    );
  }));

Deno.test("a schedule's job is found by its custom id, which may be an integer", async () => {
  await withQueue(async (_client, queue) => {
    await queue.schedules.add({ id: "tick", everyMs: 1_000, body: "tick", jobId: 17 });
    await queue.work(() => "done", { maxJobs: 1 });
    await queue.schedules.remove("tick");
    assertEquals((await queue.job(17)).id, "mail/jobs/17");
  });
});

Deno.test("an earlier job's record does not answer for one in transit", async (t) => {
  const sources: Record<string, (client: Client) => Promise<unknown>> = {
    "an ack": async (client) => {
      await client.queue("first").publish("x");
      const publish = [{ queue: "full", body: "new", jobId: "order-17" }];
      await client.queue("first").work((job) => job.ack({ publish }), { maxJobs: 1 });
    },
    "a topic": async (client) => {
      await client.topics.ensure("orders");
      await client.topic("orders").subscribe("full");
      const { id } = await client.topic("orders").publish("new", { jobId: "order-17" });
      await assertCode(() => client.cancelJob(id), ErrorCode.noJobRecords);
    },
    "fan-out": async (client) => {
      await client.ensureQueue("source", { feeds: [{ queue: "full" }] });
      await client.queue("source").publish("new", { jobId: "order-17" });
    },
  };
  await using cluster = await TestCluster.start(1, { shards: 3 });
  await using client = await cluster.connect();
  await client.ensureQueue("full", { resultTtlMs: 3_600_000, maxMessages: 1 });
  const queue = client.queue("full");
  for (const [name, send] of Object.entries(sources)) {
    await t.step(`from ${name}`, async () => {
      await queue.publish("old", { jobId: "order-17" });
      await queue.work((job) => job.text(), { maxJobs: 1 });
      const filler = await queue.publish("filler", { delayMs: 3_600_000 });
      await send(client);
      const result = queue.waitForJob("order-17");
      await Promise.all(
        [() => queue.job("order-17"), () => queue.cancelJob("order-17")]
          .map((call) => assertRejects(call, FlowMQError, "in transit")),
      );
      await client.removeMessage(filler.id);
      await queue.work((job) => job.text(), { maxJobs: 1 });
      assertEquals(await result, "new");
    });
  }
});

Deno.test("a job in steps is awaited to its last step, and canceled in any", () =>
  withQueue(async (_, queue) => {
    const stop = new AbortController();
    const worker = queue.work((job) => {
      const left = Number(job.text());
      if (left === 0) return "done";
      return job.ack({ publish: [{ queue: "mail", body: `${left - 1}`, jobId: job.jobId }] });
    }, { signal: stop.signal });
    await queue.publish("20", { jobId: "short" });
    assertEquals(await queue.waitForJob("short"), "done");
    for (let run = 0; run < 5; run++) {
      await queue.publish("1000000", { jobId: run });
      assertMatch(await queue.cancelJob(run), /^canceled/);
      await assertRejects(() => queue.waitForJob(run), JobCanceledError);
    }
    stop.abort();
    await worker;
  }));

Deno.test("newerThan waits for a job that the cluster has not seen yet", () =>
  withQueue(async (_, queue) => {
    const run = async (body: string) => {
      await queue.publish(body, { jobId: "order-17" });
      await queue.work((job) => job.text(), { maxJobs: 1 });
    };
    await run("old");
    const { messageId: newerThan } = await queue.job("order-17");
    const early = { newerThan, timeoutMs: 100 };
    await assertCode(() => queue.waitForJob("order-17", early), ErrorCode.requestTimeout);
    const result = queue.waitForJob("order-17", { newerThan });
    await run("new");
    assertEquals(await result, "new");
    await assertRejects(() => queue.waitForJob("order-17", { newerThan: "other/0/1" }), TypeError);
  }));

Deno.test("explain, promote, redrive and batches take custom ids", () =>
  withQueue(async (client, queue, call) => {
    await client.ensureQueue("done", settings);
    const batch = await client.batches.create({
      completion: { queue: "done", jobId: "video" },
      onFailure: "continue",
    });
    await batch.add("mail", "1", { jobId: "seg 1", delayMs: 3_600_000 });
    await batch.add("mail", "2", { jobId: "seg-2", delayMs: 3_600_000 });
    await batch.seal();
    assertEquals((await client.explain("mail/jobs/seg 1"))[0]!.reason, "delayed");
    assertEquals(await client.promoteMessage("mail/jobs/seg 1"), "promoted");
    assertEquals((await call("msg promote mail/jobs/seg-2")).code, 0);
    await queue.work(async (job) => {
      const { startedAtMs } = await queue.job(job.jobId);
      assertEquals(typeof startedAtMs, "number");
      await (job.text() === "1" ? job.ack() : job.reject("no"));
    }, { maxJobs: 2 });
    assertEquals((await client.batches.wait("done/jobs/video")).succeeded, 1);
    const failed = client.batches.members("done/jobs/video", { state: "failed" });
    assertEquals(await Array.fromAsync(failed, ({ jobId }) => jobId), ["mail/jobs/seg-2"]);
    await until("it is a dead letter", async () => (await queue.deadLetters()).length > 0);
    await until(
      "its transfer is confirmed",
      async () =>
        (await client.explain("mail/jobs/seg-2"))[0]!.sentence.endsWith("was dead-lettered"),
    );
    assertEquals((await call("queue dlq redrive mail mail/jobs/seg-2")).code, 0);
    assertEquals((await queue.job("seg-2")).state, "waiting");
  }));

Deno.test("of overlapping jobs in one partition, a custom id names the last to finish", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  await client.ensureQueue("mail", { resultTtlMs: 3_600_000 });
  const queue = client.queue("mail");
  for (const body of "ab") await queue.publish(body, { jobId: "x" });
  const [a, b] = await queue.receive({ max: 2 });
  await queue.settle([{ leaseId: b!.leaseId, operation: "ack", answer: "b" }]);
  const result = queue.waitForJob("x");
  await cluster.sleep(5);
  await queue.settle([{ leaseId: a!.leaseId, operation: "ack", answer: "a" }]);
  assertEquals(await result, "a");
});

Deno.test("newerThan ignores an older record that outlasts the excluded one", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  await client.ensureQueue("mail", { resultTtlMs: 3_600_000, partitions: 2, maxResults: 2 });
  const queue = client.queue("mail");
  const run = async (key: string, jobId: string) => {
    await queue.publish("x", { key, jobId });
    await queue.work(() => key, { maxJobs: 1 });
    await cluster.sleep(5);
    return await queue.job(jobId);
  };
  const [older, newerThan] = [await run("a", "x"), await run("b", "x")];
  await run("b", "other");
  const isEvicted = async () => (await queue.job("x")).messageId === older.messageId;
  await cluster.advanceUntil("the newer record is deleted", isEvicted, 1_000);
  const options = { newerThan, timeoutMs: 100 };
  await assertCode(() => queue.waitForJob("x", options), ErrorCode.requestTimeout);
});
