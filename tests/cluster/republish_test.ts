import { assertEquals, assertRejects } from "@std/assert";
import type { Client, Delivery, PublishMessageOptions } from "../../mod.ts";
import { captureWarnings } from "../../client/_testing.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

const queues = ["alone", "in a batch", "with an ack"];

/** The publish options of a message in `queue`. */
async function optionsIn(client: Client, queue: string): Promise<unknown[]> {
  await until(`a message is in ${queue}`, async () => {
    const { ready, delayed } = await client.queue(queue).info();
    return ready + delayed > 0;
  });
  const [message] = await Array.fromAsync(client.queue(queue).peek());
  await client.queue(queue).purge();
  return [message!.text(), message!.key, message!.headers, message!.options];
}

Deno.test("a message's options can be reused by every publish method", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const source = client.queue("source");
  for (const name of ["source", ...queues]) await client.createQueue(name);
  const consumer = source.consume();
  const at = Date.now() + 100;
  const ways: PublishMessageOptions[] = [
    {},
    { key: "k", headers: { a: "b" }, priority: 9, ttlMs: 60_000, unique: "u" },
    { delayMs: 20, priority: 1 },
    { at, ttlMs: 60_000 },
    { atMs: at },
  ];
  await assertRejects(() => source.publish("x", { atMs: at / 1_000 }), RangeError, "like seconds");
  const told = await captureWarnings(async () => {
    for (const way of ways) {
      await source.publish("x", way);
      const delivery: Delivery = (await consumer.next()).value!;
      const { body, key, headers, options } = delivery;
      const again = { key, headers, ...options };
      await client.queue("alone").publish(body, again);
      await client.queue("in a batch").publishBatch([{ body, ...again }]);
      await delivery.ack({ publish: [{ queue: "with an ack", body, ...again }] });
      for (const queue of queues) {
        assertEquals(await optionsIn(client, queue), ["x", key, headers, options]);
      }
    }
  });
  assertEquals(told, []);
});

Deno.test("messages from peek() and deadLetters() can be republished unchanged", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const jobs = client.queue("jobs");
  await jobs.publishBatch([{ body: "1", headers: { a: "b" } }, { body: "2", key: "k" }]);
  const told = await captureWarnings(async () => {
    await client.queue("copies").publishBatch(await Array.fromAsync(jobs.peek()));
    for await (const job of jobs.consume({ drain: true })) await job.reject("no good");
    await until("both are dead", async () => (await jobs.deadLetters()).length === 2);
    await client.queue("copies").publishBatch(await jobs.deadLetters());
  });
  const copies = await Array.fromAsync(client.queue("copies").peek());
  const message1 = ["1", undefined, { a: "b" }];
  const message2 = ["2", "k", {}];
  assertEquals(copies.map((one) => [one.text(), one.key, one.headers]), [
    message1,
    message2,
    message1,
    message2,
  ]);
  assertEquals(told, []);
});

Deno.test("a schedule accepts a time zone, and rejects unknown and per-message options", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("news");
  const { schedules } = client.queue("news");
  const cron = "0 9 * * *";
  const berlin = { cron, timeZone: "Europe/Berlin" };
  const told = await captureWarnings(async () => {
    const { schedule } = await schedules.add({ id: "a", cron, timeZone: "Europe/Berlin" });
    assertEquals(schedule.timing, berlin);
    // The application restarts.
    assertEquals(
      (await schedules.add({ id: "a", cron, timeZone: "Europe/Berlin" })).created,
      false,
    );
    await schedules.add({ id: "b", everyMs: 1_000.5, ttlMs: 5_000.5 });
  });
  assertEquals(told, []);
  const zoned = { id: "c", cron, tz: "Europe/Berlin" };
  await assertRejects(() => schedules.add(zoned), TypeError, 'unknown option "tz"');
  for (const name of ["uniqueForMs", "at"]) {
    const options = { id: "c", cron, unique: "u", [name]: 5 };
    await assertRejects(() => schedules.add(options), TypeError, `option ${name}: `);
  }
  assertEquals((await schedules.list()).map(({ timing }) => timing), [berlin, { everyMs: 1_001 }]);
});
