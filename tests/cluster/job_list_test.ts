import { assert, assertEquals, assertMatch, assertObjectMatch, assertRejects } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import { FlowMQError, type ListJobsOptions, type Queue, QueueNotFoundError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

const HOUR_MS = 3_600_000;

function list(queue: Queue, options: ListJobsOptions) {
  return Array.fromAsync(queue.jobs(options));
}

async function bodies(queue: Queue, options: ListJobsOptions) {
  return (await list(queue, options)).map((job) => job.bodyPreview ?? job.resultPreview);
}

Deno.test("a job is listed in each state that it passes, under one id", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  await client.createQueue("q", { resultTtlMs: HOUR_MS, backoffFirstMs: HOUR_MS });
  const queue = client.queue("q");
  const { id } = await queue.publish("body", { key: "k", jobId: "x", delayMs: HOUR_MS });
  const only = async (state: ListJobsOptions["state"], fields: Record<string, unknown>) => {
    await until(`it is ${state}`, async () => (await list(queue, { state })).length === 1);
    const [job] = await list(queue, { state, key: "k", jobId: "x" });
    assertObjectMatch(job!, { id, jobId: "q/jobs/x", key: "k", state, ...fields });
    const others = ["waiting", "scheduled", "retrying", "running", "completed", "failed"] as const;
    for (const other of others.filter((one) => one !== state)) {
      assertEquals(await list(queue, { state: other }), []);
    }
    return job!;
  };

  const scheduled = await only("scheduled", { attempts: 0, bodyPreview: "body" });
  assertEquals(scheduled.dueAtMs! - scheduled.publishedAtMs!, HOUR_MS);
  await client.promoteMessage(id);
  await only("waiting", { attempts: 0 });
  await queue.work(async (job) => {
    job.progress({ startedAtMs: 5 });
    await until("it has progress", async () => (await client.job(id)).progress !== undefined);
    await only("running", { attempts: 1, progress: { startedAtMs: 5 } });
    await job.nack({ reason: "timeout" });
  }, { maxJobs: 1 });
  await only("retrying", { attempts: 1, error: "timeout" });
  await client.promoteMessage(id);
  await queue.work((job) => job.reject("invalid"), { maxJobs: 1 });
  await only("failed", { error: "invalid", reason: "rejected", messageId: "q.dead/0/0" });
  await queue.redriveDeadLetters();
  await only("waiting", { attempts: 0, messageId: "q/0/1" });
  await queue.work(async () => (await cluster.sleep(30), { text: "é".repeat(999) }), {
    maxJobs: 1,
  });
  const done = await only("completed", { resultPreview: `{"text":"${"é".repeat(191)}` });
  assert(done.durationMs! >= 30, `${done.durationMs} ms`);
});

Deno.test("jobs are ordered and filtered by time across partitions, in pages of any size", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("q", { partitions: 3, resultTtlMs: HOUR_MS });
  const queue = client.queue("q");
  const names = [..."abcdefgh"];
  for (const name of names) {
    await queue.publish(name, { key: name });
    await cluster.sleep(3);
  }
  for (const state of ["waiting", "completed"] as const) {
    const all = await list(queue, { state, order: "oldest" });
    const texts = all.map((job) => job.bodyPreview ?? job.resultPreview);
    assertEquals(state === "waiting" ? texts : texts.toSorted(), names);
    const times = all.map((job) => job.finishedAtMs ?? job.publishedAtMs!);
    assertEquals(times, times.toSorted());
    for (const pageSize of [1, 3, 100]) {
      assertEquals(await bodies(queue, { state, pageSize }), texts.toReversed());
      const range = { state, pageSize, from: times[2], to: new Date(times[6]!) };
      assertEquals(await bodies(queue, { ...range, order: "oldest" }), texts.slice(2, 6));
      assertEquals(await bodies(queue, range), texts.slice(2, 6).reverse());
    }
    if (state === "completed") break;
    await queue.work(async (job) => (await cluster.sleep(3), job.text()), { maxJobs: 8 });
  }
});

Deno.test("jobs are filtered by their batch, also after they have finished", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  await client.createQueue("q", { resultTtlMs: HOUR_MS });
  const queue = client.queue("q");
  await client.createQueue("done", { resultTtlMs: HOUR_MS });
  const completion = { queue: "done", body: "end", jobId: "album" };
  const batch = await client.batches.create({ completion });
  await batch.add("q", "member");
  await queue.publish("other");
  const batchId = batch.id;
  assertEquals(await bodies(queue, { state: "waiting", batchId }), ["member"]);
  assertEquals(await bodies(client.queue("done"), { state: "scheduled", batchId }), ["end"]);
  await queue.work((job) => job.text(), { maxJobs: 2 });
  assertEquals(await bodies(queue, { state: "completed", batchId }), ["member"]);
  await batch.add("q", "failure");
  await queue.work((job) => job.reject("no"), { maxJobs: 1 });
  await until("it is a dead letter", async () => (await queue.deadLetters()).length === 1);
  assertEquals(await bodies(queue, { state: "failed", batchId: "done/jobs/album" }), ["failure"]);
});

Deno.test("a filter stops at its scan limit, says so, and continues from its cursor", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  const queue = client.queue("q");
  await queue.publish("first", { key: "rare" });
  for (let batch = 0; batch < 6; batch++) {
    await queue.publishBatch(Array.from({ length: 10_000 }, () => ({ body: "" })));
  }
  await queue.publish("last", { key: "rare" });
  for (const order of ["newest", "oldest"] as const) {
    const query = { state: "waiting", key: "rare", order } as const;
    const first = await queue.jobPage(query);
    assertEquals([first.jobs.length, first.isPartial], [1, true]);
    const second = await queue.jobPage({ ...query, cursor: first.cursor });
    assertEquals([second.jobs.length, second.isPartial, second.cursor], [1, false, undefined]);
    assertEquals((await bodies(queue, query)).sort(), ["first", "last"]);
  }
  const { stdout, stderr } = await flowmq([
    "job",
    "ls",
    "q",
    "--key",
    "rare",
    "--server",
    cluster.server(),
  ]);
  assertMatch(stdout, /last\n.*first\n$/);
  assertEquals(stderr, []);
});

Deno.test("a listing crosses the skipped offsets of a recreated queue and survives expiry", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  await client.queue("q").publishBatch(Array.from({ length: 5_000 }, () => ({ body: "" })));
  await client.deleteQueue("q");
  await client.createQueue("q", { resultTtlMs: HOUR_MS });
  const queue = client.queue("q");
  await queue.publishBatch([..."abcd"].map((body) => ({ body })));
  assertEquals(await bodies(queue, { state: "waiting" }), [..."dcba"]);
  await queue.work((job) => job.text(), { maxJobs: 4 });
  const [oldest, newest] = await Promise.all((["oldest", "newest"] as const).map(async (order) => {
    const query = { state: "completed", order, pageSize: order === "oldest" ? 1 : 3 } as const;
    return { ...query, cursor: (await queue.jobPage(query)).cursor };
  }));
  await client.editQueue("q", { maxResults: 2, acceptLoss: true });
  await cluster.advance(3_000);
  assertEquals(await bodies(queue, oldest!), ["c", "d"]);
  assertEquals(await bodies(queue, newest!), []);
});

Deno.test("a shared dead-letter queue lists only the queue's own jobs, whatever their headers", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  for (const name of ["a", "b"]) {
    await client.createQueue(name, { deadLetterQueue: "dead" });
    await client.queue(name).publish(name);
    await client.queue(name).work((job) => job.reject("no"), { maxJobs: 1 });
  }
  await until("both have arrived", async () => (await client.queue("dead").info()).ready === 2);
  await client.queue("dead").publish("by hand", {
    headers: {
      "flowmq-dead-queue": "b",
      "flowmq-dead-reason": "rejected",
      "flowmq-dead-deliveries": "-1.5",
      "flowmq-dead-detail": "x" + "😀".repeat(5_000),
    },
  });
  assertEquals(await bodies(client.queue("a"), { state: "failed" }), ["a"]);
  const [odd, own] = await list(client.queue("b"), { state: "failed" });
  assertEquals(
    [own!.id, odd!.id, odd!.attempts, odd!.error!.length],
    ["b/0/0", "dead/0/2", 0, 1_023],
  );
});

Deno.test("mistakes in a listing name their fix", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  const queue = client.queue("q");
  await assertRejects(() => queue.jobPage({ state: "failed" }), QueueNotFoundError);
  await client.createQueue("q", { resultTtlMs: 0 });
  await client.createQueue("q", { resultTtlMs: 0 });
  await queue.publishBatch([{ body: "a" }, { body: "b" }]);
  await assertRejects(() => list(queue, { state: "completed" }), FlowMQError, "--result-ttl");
  assertMatch((await queue.jobPage({ state: "canceled" })).notice!, /keeps no records/);
  const { cursor } = await queue.jobPage({ state: "waiting", pageSize: 1 });
  const mistakes = {
    "Use one of waiting, scheduled": { state: "delayed" },
    "same state and order": { state: "waiting", order: "oldest", cursor },
    "Pass that of the previous page": { state: "waiting", cursor: cursor!.slice(0, -1) },
    "If the queue was recreated": { state: "waiting", cursor: `9${cursor}` },
    "must be a Date": { state: "waiting", from: "yesterday" },
    "Pass a custom id": { state: "waiting", jobId: "q/0/1" },
    "batchId": { state: "waiting", batchid: "a/0/1" },
  };
  for (const [message, options] of Object.entries(mistakes)) {
    await assertRejects(() => queue.jobPage(options as ListJobsOptions), TypeError, message);
  }
});

Deno.test("the command and the HTTP API list jobs in pages", async () => {
  await using node = await HttpNode.start({ listen: { hostname: "127.0.0.1", port: 0 } });
  await using client = await node.cluster.connect();
  const call = (command: string) =>
    flowmq([...command.split(" "), "--server", node.cluster.server()]);
  await client.createQueue("q", { resultTtlMs: HOUR_MS, backoffFirstMs: HOUR_MS });
  await client.queue("q").publishBatch([{ body: "a", jobId: "x" }, { body: "b" }]);
  await client.queue("q").work((job) => job.nack({ reason: "bad\n\x1b[31m" }), { maxJobs: 2 });

  const table = await call("job ls q --state retrying --order oldest --count 1");
  assertMatch(
    table.stdout,
    /^id +custom id +attempts +published +due +last error +body\nq\/0\/0 +x +1 /,
  );
  assert(!table.stdout.includes("\x1b"));
  const cursor = /--cursor (\S+)/.exec(table.stderr.join())![1];
  const rest = await call(`job ls q --state retrying --order oldest --json --cursor ${cursor}`);
  assertObjectMatch(JSON.parse(rest.stdout), { id: "q/0/1", error: "bad\n\x1b[31m" });

  const route = `GET /v1/queues/q/jobs?state=retrying&order=oldest&cursor=${cursor}`;
  assertEquals(await (await node.ask(route)).json(), {
    jobs: [JSON.parse(rest.stdout)],
    isPartial: false,
  });
  const invalid = await node.ask("GET /v1/queues/q/jobs?cursor=x");
  assertEquals(invalid.status, 400, await invalid.text());
  assertEquals((await call("job ls q --cursor x")).code, 2);
});

Deno.test("a read that waits while its partition moves is retried, also with a login", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using anonymous = await cluster.connect();
  const { token } = await anonymous.users.add("root", ["admin"]);
  await using client = await cluster.connect(1, "test", { token });
  const queue = client.queue("q");
  const { id } = await queue.publish("a");
  let isMoving = true;
  const reads = [
    () => list(queue, { state: "waiting" }),
    () => queue.peek().next(),
    () => client.job(id),
  ];
  const readers = Array.from({ length: 12 }, async (_, at) => {
    while (isMoving) {
      await reads[at % reads.length]!();
      // In one process, reads complete without a turn of the event loop, and would starve the move.
      await cluster.sleep(0);
    }
  });
  const moves = async () => {
    for (let count = 0; count < 8; count++) await queue.move({ shards: [count % 2] });
  };
  await Promise.all([...readers, moves().finally(() => isMoving = false)]);
  assertEquals(await bodies(queue, { state: "waiting" }), ["a"]);
});
