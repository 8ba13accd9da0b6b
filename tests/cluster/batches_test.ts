import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import {
  type BatchStatus,
  type Client,
  type Delivery,
  ErrorCode,
  FlowMQError,
  RequestTimeoutError,
} from "../../mod.ts";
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
  return summaryOf(await client.waitForBatch(id, { timeoutMs: 20_000 }));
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
    const batch = await client.createBatch({ completion });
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
      assertEquals((await client.batch(batch.id)).state, "sealed");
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
    const batch = await client.createBatch({ completion, onFailure: "cancel" });
    await Promise.all(["first", "running", "running"].map((queue) => batch.add(queue, "")));
    await take(client, "running", 1, async (running) => {
      await take(client, "first", 1, (job) => job.reject());
      await until("the running member is canceled", () => running.isCanceled);
    });
    assertEquals((await client.waitForBatch(batch.id)).state, "failed");
    await batch.add("late", "");
    await until("it is canceled", async () => (await client.queue("late").info()).purged === 1);
    assertEquals((await client.queue("running").info()).purged, 2);
  });

  await t.step(
    "an expiry runs the completion job despite a TTL, and spares the members",
    async () => {
      await client.createQueue("brief", { ttlMs: 1 });
      const batch = await client.createBatch({ completion: { queue: "brief" }, expiresInMs: 100 });
      await batch.add("slow", "");
      assertEquals(await finalSummary(client, batch.id), "expired, 1 pending");
      await take(client, "brief", 1, (job) => job.ack());
      await take(client, "slow", 1, (job) => job.ack());
      assertEquals((await client.batches("brief")).map(summaryOf), ["expired, 1 pending"]);
      assertEquals(await client.batches("brief", { unfinished: true }), []);
    },
  );

  await t.step("a ticket works only for its own batch", async () => {
    const old = await client.createBatch({ completion: { queue: "again" } });
    await client.deleteQueue("again");
    const batch = await client.createBatch({ completion: { queue: "again" } });
    assertEquals(batch.id, old.id);
    await old.add("shared", "");
    await assertCode(old.seal(), ErrorCode.batchNotFound);
    await take(client, "shared", 1, (job) => job.ack());
    const other = client.openBatch(batch.ticket);
    await other.add("shared", "");
    await assertRejects(() => other.seal(), RangeError, "count must be");
    await other.seal({ count: 1 });
    await assertCode(batch.seal(), ErrorCode.batchSealed);
    await assertRejects(
      () => client.waitForBatch(batch.id, { timeoutMs: 50 }),
      RequestTimeoutError,
    );
    await client.removeMessage(batch.id);
    assertEquals(await finalSummary(client, batch.id), "removed, 1 pending");
    assertThrows(() => client.openBatch(batch.id), TypeError, "Invalid batch ticket");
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
  const path = "/v1/queues/done/batches/0/0";
  assertEquals((await ask(`POST ${path}:seal`, { ticket, count: 1 })).state, "sealed");
  assertEquals((await ask(`POST ${path}:seal`, { ticket, count: 2 })).status, 409);
  assertEquals((await ask(`GET ${path}?wait=20ms`)).pending, 1);
  assertEquals((await ask(`POST ${path}:cancel`)).state, "canceled");
  const { batches: [batch] } = await ask("GET /v1/queues/done/batches");
  assertEquals([batch.id, batch.ticket], [id, undefined]);
  assert(Date.parse(batch.finishedAt) > 0);
  assertEquals((await ask("GET /v1/queues/done/batches/0/9")).status, 404);
});
