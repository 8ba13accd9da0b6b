import { assertEquals } from "@std/assert";
import type { Queue } from "../mod.ts";
import { startTestBroker } from "./mod.ts";
import { realSleep } from "./real_time.ts";

/** Runs jobs that take real time, and records each start and each ack. Ends with the client. */
function startLoop(queue: Queue, events: string[]): void {
  (async () => {
    for (;;) {
      for (const message of await queue.receive({ waitMs: 20_000 })) {
        events.push(`start ${message.text()}`);
        await realSleep(20);
        const [result] = await queue.settle([{ leaseId: message.leaseId, operation: "ack" }]);
        events.push(`${result!.status} ${message.text()}`);
      }
    }
  })().catch(() => {});
}

Deno.test("idle() waits for the jobs of a receive() loop", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.createQueue("jobs");
  const events: string[] = [];
  startLoop(client.queue("jobs"), events);
  await client.queue("jobs").publish("a");
  await client.queue("jobs").publish("b");
  await broker.idle();
  assertEquals(events, ["start a", "ok a", "start b", "ok b"]);
});

Deno.test("advance() does not expire the lease of a short job in a receive() loop", async () => {
  await using broker = await startTestBroker();
  const client = await broker.connect();
  await client.queue("jobs").publish("now");
  await client.queue("jobs").publish("later", { delayMs: 60_000 });
  const events: string[] = [];
  startLoop(client.queue("jobs"), events);
  await broker.advance(120_000);
  assertEquals(events, ["start now", "ok now", "start later", "ok later"]);
});

Deno.test("advance() does not wait for a message that the test itself has received", async () => {
  await using broker = await startTestBroker();
  const queue = (await broker.connect()).queue("jobs");
  await queue.publish("a");
  for (const deliveryCount of [1, 2]) {
    const [message] = await queue.receive();
    assertEquals(message?.deliveryCount, deliveryCount);
    await broker.advance(60_000, { jobWaitMs: Infinity });
  }
});
