/**
 * Queues with a message schema, using popular validation libraries.
 *
 * @module
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { type } from "npm:arktype@3.0.11";
import * as v from "npm:valibot@1.6.0";
import * as z from "npm:zod@4";
import { MessageInvalidError } from "../../client/typed/message_schema.ts";
import type { Client, Queue } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

interface Job {
  readonly to: string;
  readonly pages: number;
}

const sendJob: Job = { to: "ada", pages: 3 };
const schemas = {
  arktype: type({ to: "string", pages: "number" }),
  valibot: v.object({ to: v.string(), pages: v.number() }),
  zod: z.object({ to: z.string(), pages: z.number() }),
};

async function withClient(test: (client: Client) => Promise<void>): Promise<void> {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await test(client);
}

/** Consumes and acks all messages. */
async function valuesOf<Value>(queue: Queue<Value, never>): Promise<Value[]> {
  const values: Value[] = [];
  for await (const delivery of queue.consume({ drain: true })) {
    values.push(delivery.value);
    await delivery.ack();
  }
  return values;
}

Deno.test("zod, valibot and arktype schemas validate published and delivered messages", async () => {
  await withClient(async (client) => {
    for (const [library, schema] of Object.entries(schemas)) {
      const jobs = client.queue<Job>(library, { schema });
      await jobs.publish(sendJob);
      const wrong = { to: "ada", pages: "three" } as unknown as Job;
      const error = await assertRejects(() => jobs.publish(wrong), MessageInvalidError, "pages");
      assertEquals(error.maybeApplied, false);
      // A handle without the schema can still publish invalid messages.
      await client.queue(library).publish(wrong);
      await client.queue(library).publish("no JSON");
      assertEquals(await valuesOf(jobs), [sendJob]);
      await until(
        "both are dead",
        async () => (await client.queue(library).deadLetters()).length === 2,
      );
      const [first, second] = await client.queue(library).deadLetters();
      assertEquals(first!.death?.reason, "rejected");
      assert(first!.death?.detail?.includes("pages"), first!.death?.detail);
      assertEquals(new TextDecoder().decode(second!.body), "no JSON");
    }
  });
});

Deno.test("a schema may transform the values that it reads", async () => {
  await withClient(async (client) => {
    const schema = z.object({
      at: z.iso.datetime().transform((text) => new Date(text)),
      count: z.number().default(1),
    });
    const queue = client.queue("visits", { schema });
    await queue.publish({ at: "2026-05-01T12:00:00Z" });
    const [visit] = await valuesOf(queue);
    const { at, count }: { at: Date; count: number } = visit!;
    assertEquals([at.getTime(), count], [Date.UTC(2026, 4, 1, 12), 1]);

    const dates = client.queue("dates", { schema: z.object({ at: z.date() }) });
    // JSON has no dates, so no consumer could ever accept the message.
    await assertRejects(() => dates.publish({ at: new Date() }), MessageInvalidError, "at: ");
  });
});

Deno.test("every publish and consume method applies the schema", async () => {
  await withClient(async (client) => {
    const schema = z.object({ n: z.number() });
    const queue = client.queue("numbers", { schema });
    const wrong = { n: "1" } as unknown as { n: number };

    const batch = [{ body: { n: 1 } }, { body: wrong }];
    await assertRejects(
      () => queue.publishBatch(batch),
      MessageInvalidError,
      "message 1 of a batch",
    );
    await queue.publishBatch([{ body: { n: 1 }, key: "k" }, { body: { n: 2 } }]);
    await using producer = await queue.producer("counter");
    await assertRejects(() => producer.publish(wrong), MessageInvalidError);
    await producer.publish({ n: 3 }, { sequence: 0 });
    await assertRejects(() => queue.prepare(wrong), MessageInvalidError);
    await client.queue("start").publish("go");
    for await (const delivery of client.queue("start").consume({ drain: true })) {
      const plain = { queue: "numbers", body: { n: 5 } };
      await delivery.ack({ publish: [await queue.prepare({ n: 4 }, { key: "k" }), plain] });
    }
    await client.queue("numbers").publish(wrong);
    await until("all are there", async () => (await queue.info()).ready === 6);

    const peeked: unknown[] = [];
    for await (const { value } of queue.peek()) peeked.push(value);
    assertEquals(peeked, [{ n: 1 }, { n: 2 }, { n: 3 }, { n: 4 }, { n: 5 }, { n: "1" }]);

    const [received] = await queue.receive();
    assertEquals(received!.value.n, 1);
    await queue.settle([{ leaseId: received!.leaseId, operation: "ack" }]);
    const sums: number[] = [];
    for await (const { deliveries, length } of queue.consume({ drain: true }).batches(3)) {
      sums.push(deliveries.reduce((sum, { value }) => sum + value.n, 0), length);
      await Promise.all(deliveries.map((delivery) => delivery.ack()));
    }
    assertEquals(sums, [9, 3, 5, 1]);
    await client.queue("numbers").publish(wrong);
    assertEquals(await queue.receive({ max: 10 }), []);
    await until("both are dead", async () => (await queue.deadLetters()).length === 2);
  });
});

Deno.test("scheduled messages are validated too", async () => {
  await withClient(async (client) => {
    const queue = client.queue("reports", { schema: z.object({ of: z.string() }) });
    await client.createQueue("reports");
    const wrong = { everyMs: 1_000, body: {} as { of: string } };
    await assertRejects(() => queue.schedules.ensure("daily", wrong), MessageInvalidError, "of: ");
    await assertRejects(
      () => queue.schedules.add({ everyMs: 1_000 }),
      TypeError,
      'without a body, because queue "reports" has a schema',
    );
    const schema = z.object({ id: z.uuid().default(() => crypto.randomUUID()) });
    const { schedules } = client.queue("reports", { schema });
    await assertRejects(() => schedules.add({ everyMs: 1_000, body: {} }), TypeError, "every run");
    await queue.schedules.ensure("daily", { everyMs: 1_000, body: { of: "sales" } });
    const { value } = await queue.consume().next();
    assertEquals(value!.value, { of: "sales" });
    await client.queue("reports").schedules.ensure("daily", { everyMs: 1_000, body: [1] });
    assertEquals((await queue.schedules.list()).length, 1);
  });
});

Deno.test("a worker gets only valid jobs", async () => {
  await withClient(async (client) => {
    const queue = client.queue("numbers", { schema: z.number().transform((n) => n * 2) });
    await client.queue("numbers").publish("no number");
    await queue.publish(21);
    const end = new AbortController();
    const values: number[] = [];
    const report = await queue.work((job) => {
      values.push(job.value);
      end.abort();
    }, { signal: end.signal });
    assertEquals([values, report.acked, report.rejected], [[42], 1, 1]);
    await until("it is dead", async () => (await queue.deadLetters()).length === 1);
    const [letter] = await queue.deadLetters();
    assert(letter!.death?.detail?.includes("expected number"), letter!.death?.detail);
  });
});

Deno.test("a message stays in a dead-letter queue even if it fails the schema", async () => {
  await withClient(async (client) => {
    await client.queue("jobs.dead").publish("no number");
    const queue = client.queue("jobs.dead", { schema: z.number() });
    assertEquals(await queue.receive(), []);
    assertEquals((await queue.info()).dropped, 0);
    const [{ value } = { value: undefined }] = await Array.fromAsync(queue.peek());
    assertEquals(value, "no number");
  });
});
