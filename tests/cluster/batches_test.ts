import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import {
  BatchFailedError,
  type BatchStatus,
  type Client,
  connect,
  type Delivery,
  ErrorCode,
  FlowMQError,
  RequestTimeoutError,
} from "../../mod.ts";
import { checkJoinable } from "../../server/ports/http/common/publish_checks.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

const completion = { queue: "done", body: { album: 7 } };

function summaryOf(status: BatchStatus): string {
  const counts = (["pending", "succeeded", "failed", "canceled", "skipped"] as const)
    .filter((name) => status[name] > 0).map((name) => `${status[name]} ${name}`);
  return [status.state, ...counts].join(", ");
}

async function finalSummary(client: Client, id: string): Promise<string> {
  try {
    return summaryOf(await client.batches.wait(id, { timeoutMs: 20_000 }));
  } catch (error) {
    if (!(error instanceof BatchFailedError)) throw error;
    return summaryOf(error.batch);
  }
}

async function assertCode(promise: Promise<unknown>, code: number): Promise<void> {
  assertEquals((await assertRejects(() => promise, FlowMQError)).code, code);
}

/** Handles a number of messages of a queue. */
async function take(
  client: Client,
  queue: string,
  count: number,
  handle: (job: Delivery) => unknown,
): Promise<void> {
  await using consumer = client.queue(queue).consume({ prefetch: 1, create: true });
  for (let i = 0; i < count; i++) await handle((await consumer.next()).value!);
}

Deno.test("job batches", async (t) => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();

  await t.step("count every ending, and ignore forwarded headers and copies", async () => {
    await client.createQueue("copies");
    await client.createQueue("parts", { feeds: [{ queue: "copies" }] });
    const batch = await client.batches.create({ completion, onFailure: "continue" });
    for (const body of ["parent", "bad"]) await batch.add("parts", body);
    await batch.add("unread", "late", { ttlMs: 1 });
    await Promise.all([1, 2].map(() => batch.add("purged", "twice", { unique: "u" })));
    await batch.seal();
    await assertCode(batch.add("parts", "more"), ErrorCode.batchSealed);
    await assertCode(client.promoteMessage(batch.id), ErrorCode.batchRunning);
    await client.queue("purged").purge();
    await take(client, "parts", 2, (job) => {
      assertEquals(job.batchId, batch.id);
      if (job.text() === "bad") return job.reject();
      const forwarded = { queue: "children", body: "forwarded", headers: job.headers };
      return job.ack({ publish: [forwarded, { queue: "children", body: "", joinBatch: true }] });
    });
    for (const queue of ["copies", "parts.dead"]) {
      await take(client, queue, 1, (job) => {
        assertEquals(job.headers["flowmq-batch-member"], undefined);
        return job.ack({ publish: [{ queue: "strays", body: "", joinBatch: true }] });
      });
    }
    await take(client, "children", 2, async (job) => {
      assertEquals(job.batchId, job.text() === "" ? batch.id : undefined);
      assertEquals((await client.batches.status(batch.id)).state, "sealed");
      await job.ack();
    });
    const summary = "completed, 2 succeeded, 2 failed, 1 canceled, 1 skipped";
    assertEquals(await finalSummary(client, batch.id), summary);
    await take(client, "done", 1, (job) => {
      assertEquals([job.id, job.batchId, job.value], [batch.id, batch.id, { album: 7 }]);
      return job.reject();
    });
    await until(
      "it is dead",
      async () => (await client.queues()).some((q) => q.name === "done.dead"),
    );
    await take(client, "done.dead", 1, (job) => assertEquals(job.batchId, batch.id));
  });

  await t.step("a failure cancels waiting, running and late members", async () => {
    const batch = await client.batches.create({ completion, onFailure: "cancel" });
    await Promise.all(["first", "running", "running"].map((queue) => batch.add(queue, "")));
    await take(client, "running", 1, async (running) => {
      await take(client, "first", 1, (job) => job.reject());
      await until("the running member is canceled", () => running.isCanceled);
    });
    await assertRejects(() => client.batches.wait(batch.id), BatchFailedError, "A member failed");
    await batch.add("late", "");
    await until("it is canceled", async () => (await client.queue("late").info()).purged === 1);
    assertEquals((await client.queue("running").info()).purged, 2);
  });

  await t.step(
    "an expiry dead-letters the completion job despite a TTL, and spares the members",
    async () => {
      await client.createQueue("brief", { ttlMs: 1 });
      await client.ensureQueue("slow");
      // Long enough for the member's report, because the counts freeze at the expiry.
      const expiresInMs = 3_000;
      const batch = await client.batches.create({ completion: { queue: "brief" }, expiresInMs });
      await batch.add("slow", "");
      assertEquals(await finalSummary(client, batch.id), "expired, 1 pending");
      await until(
        "it is dead",
        async () => (await client.queue("brief").deadLetters()).length === 1,
      );
      await take(client, "slow", 1, (job) => job.ack());
      assertEquals((await client.batches.list("brief")).map(summaryOf), ["expired, 1 pending"]);
      assertEquals(await client.batches.list("brief", { unfinished: true }), []);
    },
  );

  await t.step("a completion job that fills its queue does not block its members", async () => {
    await client.createQueue("tiny", { maxMessages: 1 });
    const batch = await client.batches.create({ completion: { queue: "tiny" } });
    await batch.add("tiny", "");
    await batch.seal();
    await take(client, "tiny", 2, (job) => job.ack());
    assertEquals(await finalSummary(client, batch.id), "completed, 1 succeeded");
  });

  await t.step("a ticket works only for its own batch", async () => {
    const old = await client.batches.create({ completion: { queue: "again" } });
    await client.deleteQueue("again");
    const batch = await client.batches.create({ completion: { queue: "again" } });
    await old.add("shared", "");
    await assertCode(old.seal(), ErrorCode.batchNotFound);
    for (const call of ["status", "cancel", "wait"] as const) {
      await assertCode(client.batches[call](old.ticket), ErrorCode.batchNotFound);
    }
    await take(client, "shared", 1, (job) => job.ack());
    const other = client.batches.open(batch.ticket);
    await other.add("shared", "");
    await assertRejects(() => other.seal(), RangeError, "count must be");
    await other.seal({ count: 1 });
    await assertCode(batch.seal(), ErrorCode.batchSealed);
    await assertRejects(
      () => client.batches.wait(batch.ticket, { timeoutMs: 50 }),
      RequestTimeoutError,
      `wait for batch ${batch.id} to`,
    );
    await client.removeMessage(batch.id);
    assertEquals(await finalSummary(client, batch.id), "removed, 1 pending");
    assertThrows(() => client.batches.open(batch.id), TypeError, "Invalid batch ticket");
  });

  await t.step("a debounced member is replaced only within its batch", async () => {
    const [first, second] = [
      await client.batches.create({ completion }),
      await client.batches.create({ completion }),
    ];
    const debounced = { unique: "u", debounceMs: 60_000 };
    await first.add("debounced", "a", debounced);
    const kept = await first.add("debounced", "b", debounced);
    const { id } = await second.add("debounced", "c", debounced);
    await Promise.all([first.seal(), second.seal()]);
    await client.promoteMessage(kept.id);
    await take(client, "debounced", 1, (job) => job.ack());
    assertEquals(await finalSummary(client, first.id), "completed, 1 succeeded, 1 skipped");
    assertEquals(summaryOf(await client.batches.status(second.id)), "sealed, 1 pending");
    await client.promoteMessage(id);
    await take(client, "debounced", 1, (job) => {
      assertEquals([job.text(), job.batchId], ["c", second.id]);
      return job.ack();
    });
    assertEquals(await finalSummary(client, second.id), "completed, 1 succeeded");
  });

  await t.step("an export keeps the deduplication key of a member", async () => {
    const batch = await client.batches.create({ completion });
    await batch.add("exported", "", { unique: "u", uniqueUntil: "delivery" });
    const [member] = await Array.fromAsync(client.queue("exported").peek());
    assertEquals(member!.uniqueTime, { counts: true, uniqueUntil: "delivery" });
  });

  await t.step("a member replaces another of its batch in a full queue", async () => {
    await client.createQueue("single", { maxMessages: 1 });
    const batch = await client.batches.create({ completion });
    const options = { unique: "u", debounceMs: 60_000, timeoutMs: 10_000 };
    for (const body of ["a", "b"]) await batch.add("single", body, options);
    assertEquals((await client.queue("single").info()).repeated, 1);
  });

  await t.step("a completion job does not take the id in its given headers", async () => {
    const headers = { "flowmq-job-id": "renamed/0/7", "flowmq-custom-id": "old", own: "kept" };
    const batch = await client.batches.create({ completion: { queue: "renamed", headers } });
    await batch.seal();
    await take(client, "renamed", 1, (job) => {
      assertEquals([job.jobId, job.headers.own], [batch.id, "kept"]);
    });
  });

  await t.step("a batch completes although its queues gain partitions", async () => {
    const batch = await client.batches.create({ completion: { queue: "grown-done" } });
    const add = () =>
      Promise.all(Array.from({ length: 12 }, (_, i) => batch.add("grown", "", { key: `${i}` })));
    await add();
    for (const queue of ["grown", "grown-done"]) await client.editQueue(queue, { partitions: 3 });
    const receipts = await add();
    assert(receipts.some(({ partition }) => partition > 0));
    await batch.seal();
    await client.queue("grown").work(() => {}, { maxJobs: 24 });
    assertEquals(await finalSummary(client, batch.id), "completed, 24 succeeded");
    await take(client, "grown-done", 1, (job) => assertEquals(job.batchId, batch.id));
  });

  await t.step("a key survives added partitions and a move, and reveals no ticket", async () => {
    const create = () => client.batches.create({ completion: { queue: "keyed" }, unique: "é" });
    const first = await create();
    await client.editQueue("keyed", { partitions: 8 });
    const second = await create();
    await assertCode(first.seal(), ErrorCode.batchSealed);
    await second.add("keyed-parts", "", { unique: "u" });
    await second.seal();
    const third = await create();
    assertEquals([third.id, third.duplicate, second.duplicate], [second.id, true, false]);
    assertThrows(() => third.ticket, FlowMQError, "batch.duplicate");
    await assertCode(third.add("keyed-parts", ""), ErrorCode.batchSealed);
    assertEquals(summaryOf(await third.seal()), "sealed, 1 pending");
    await assertRejects(() => client.batches.create({ completion, unique: "" }), RangeError);

    const options = { completion: { queue: "moved" }, unique: "k" };
    const { id } = await (await client.batches.create(options)).seal();
    const moved = client.queue("moved");
    const { shard } = (await moved.info()).partitions[0]!;
    await moved.move({ shards: [1 - shard] });
    assertEquals((await moved.info()).partitions[0]!.shard, 1 - shard);
    assertEquals((await client.batches.create(options)).id, id);
  });

  await t.step("only readers of members see the ticket", async () => {
    const batch = await client.batches.create({ completion: { queue: "secret" } });
    const token = batch.ticket.split(":")[0]!;
    const { id } = await batch.add("secret", "");
    const queue = client.queue("secret");
    const peek = async () => (await Array.fromAsync(queue.peek())).map(({ headers }) => headers);
    assert(JSON.stringify(await peek()).includes(token));
    const shown: unknown[] = [await client.explain(id), await queue.info(), await queue.activity()];
    await take(client, "secret", 1, (job) => job.reject());
    await until("it is dead", async () => (await queue.deadLetters()).length === 1);
    shown.push(
      (await queue.deadLetters())[0]!.headers,
      await peek(),
      await client.batches.list("secret"),
    );
    assertEquals(JSON.stringify(shown).includes(token), false);
  });

  await t.step("joining needs no permission on the completion queue", async () => {
    const { ticket } = await client.batches.create({ completion });
    await client.users.add("admin", ["admin"]);
    const { token } = await client.users.add("producer", ["publish=parts"]);
    await using producer = await connect(cluster.server(), { token });
    await assertCode(producer.batches.status(ticket), ErrorCode.permissionDenied);
    await checkJoinable(producer, ticket, {});
    await assertCode(
      producer.batches.create({ completion, unique: "k" }),
      ErrorCode.permissionDenied,
    );
  });
});

Deno.test("a batch is created, joined, sealed and read over HTTP", async () => {
  await using node = await HttpNode.start();
  const ask = async (what: string, body?: object | string, headers = {}) => {
    const response = await node.ask(what, { body, headers });
    return { status: response.status, ...await response.json() };
  };
  const { id, ticket } = await ask("POST /v1/queues/done/batches", { body: "album" });
  const join = `POST /v1/queues/parts/messages?join=${encodeURIComponent(ticket)}`;
  assertEquals((await ask(join, "photo")).status, 201);
  assertEquals((await ask(join, "photo", { "idempotency-key": "k" })).status, 400);
  assertEquals((await ask(join.replace(/=\w+/, `=${"0".repeat(32)}`), "photo")).status, 404);
  assertEquals((await ask(join.replace(/=.*/, `=${id}`), "photo")).status, 400);
  const path = "/v1/queues/done/batches/0/0";
  assertEquals((await ask(`POST ${path}:seal`, { ticket, count: 1 })).state, "sealed");
  assertEquals((await ask(`POST ${path}:seal`, { ticket, count: 2 })).status, 409);
  assertEquals((await ask(`GET ${path}?wait=20ms`)).pending, 1);
  assertEquals((await ask(`POST ${path}:cancel`)).state, "canceled");
  assertEquals((await ask(join, "photo")).status, 409);
  const { batches: [batch] } = await ask("GET /v1/queues/done/batches");
  assertEquals([batch.id, batch.ticket], [id, undefined]);
  assert(Date.parse(batch.finishedAt) > 0);
  assertEquals((await ask("GET /v1/queues/done/batches/0/9")).status, 404);

  const create = () => ask("POST /v1/queues/done/batches", { unique: "k" });
  assertEquals([(await create()).status, (await create()).status], [201, 201]);
  assertEquals((await ask("GET /v1/queues/done/batches/0/1")).state, "replaced");
  await ask("POST /v1/queues/done/batches/0/2:cancel");
  assertEquals(await create(), { status: 200, id: "done/0/2", duplicate: true });
});
