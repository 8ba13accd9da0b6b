/** `idle()` after a full queue has regained capacity, for each kind of sender that waits for it. */

import { assertEquals } from "@std/assert";
import type { Client } from "../mod.ts";
import { startTestBroker, type TestBroker } from "./mod.ts";
import { outboxDatabase } from "./_testing.ts";

const COUNT = 4;
const HOUR = 3_600_000;

/** Each starts sending `COUNT` messages to the queue "full". */
const senders: Record<string, (client: Client, cleanup: DisposableStack) => Promise<void> | void> =
  {
    "a publisher"(client) {
      (async () => {
        for (let i = 0; i < COUNT; i++) {
          await client.queue("full").publish("x", { timeoutMs: HOUR });
        }
      })().catch(() => {});
    },
    "a relay": (client, cleanup) => startRelay(client, cleanup, HOUR),
    "a relay whose publishes time out": (client, cleanup) => startRelay(client, cleanup, 1_000),
    async "a fan-out"(client) {
      await client.ensureQueue("source", { feeds: [{ queue: "full" }] });
      for (let i = 0; i < COUNT; i++) await client.queue("source").publish("x");
    },
  };

function startRelay(client: Client, cleanup: DisposableStack, timeoutMs: number): void {
  const db = cleanup.adopt(outboxDatabase(), (db) => db.close());
  for (let i = 0; i < COUNT; i++) {
    db.exec("INSERT INTO flowmq_outbox (queue, body) VALUES ('full', 'x')");
  }
  void client.relay({
    dialect: "sqlite",
    query: (text, values) => db.prepare(text).all(...values as string[]),
    batchSize: 1,
    timeoutMs,
    leaseMs: 2 * timeoutMs,
    uniqueForMs: 24 * HOUR,
    onError() {},
  });
}

/**
 * Fills the queue, and lets the sender's backoff grow far beyond the real time that a test takes.
 */
async function block(broker: TestBroker, send: (client: Client) => unknown): Promise<Client> {
  const client = await broker.connect();
  await client.ensureQueue("full", { maxMessages: 1 });
  await client.queue("full").publish("x");
  await send(client);
  for (let i = 0; i < 12; i++) await broker.advance(500);
  await broker.idle();
  return client;
}

for (const [name, send] of Object.entries(senders)) {
  Deno.test(`idle() resumes ${name} when a worker drains a full queue`, async () => {
    using cleanup = new DisposableStack();
    await using broker = await startTestBroker();
    const client = await block(broker, (client) => send(client, cleanup));
    let count = 0;
    void client.queue("full").work(() => void count++);
    await broker.idle();
    assertEquals(count, 1 + COUNT);
  });
}

for (const name of ["a publisher", "a fan-out"]) {
  Deno.test(`idle() resumes ${name} when the limit of a full queue is raised`, async () => {
    using cleanup = new DisposableStack();
    await using broker = await startTestBroker();
    const client = await block(broker, (client) => senders[name]!(client, cleanup));
    await client.editQueue("full", { maxMessages: 100 });
    await broker.idle();
    assertEquals((await client.queue("full").receive({ max: 100 })).length, 1 + COUNT);
  });
}

Deno.test("idle() resumes batches.create() when a worker drains its completion queue", async () => {
  await using broker = await startTestBroker();
  const client = await block(broker, (client) => {
    client.batches.create({ completion: { queue: "full" } }).then(
      (batch) => batch.seal(),
      () => {},
    );
  });
  let count = 0;
  void client.queue("full").work(() => void count++);
  await broker.idle();
  assertEquals(count, 2);
});

Deno.test("idle() resumes a redrive when a worker drains its target", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  const queue = client.queue("full");
  // With this policy, the redrive itself waits for capacity, not its transfers.
  await client.ensureQueue("full", { maxMessages: 1, overflow: "dropOldest" });
  await queue.publish("dead");
  const consumer = queue.consume();
  await (await consumer.next()).value!.reject();
  await consumer.close();
  await queue.publish("x");
  await broker.idle();
  await queue.startRedrive();
  await broker.advance(5_000);
  const done: string[] = [];
  void queue.work((job) => void done.push(job.text()));
  await broker.idle();
  assertEquals(done, ["x", "dead"]);
});

Deno.test("idle() returns while a policy blocks a dead letter, and delivers it afterward", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.policies.set("one", { pattern: "*", maxQueues: 1 });
  await client.queue("jobs").publish("x");
  await using consumer = client.queue("jobs").consume();
  await (await consumer.next()).value!.reject();
  await broker.idle();
  assertEquals((await client.queue("jobs.dead").incoming({ limit: 0 })).count, 1);
  await client.policies.delete("one");
  await broker.idle();
  assertEquals((await client.queue("jobs.dead").info()).ready, 1);
});
