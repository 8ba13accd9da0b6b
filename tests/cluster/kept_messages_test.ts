import { assertEquals } from "@std/assert";
import type { Client } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";

async function receiveTexts(client: Client, queue: string): Promise<string[]> {
  return (await client.queue(queue).receive({ waitMs: 10_000 })).map((one) => one.text());
}

Deno.test("the TTL of a delayed message starts when it is due", async (t) => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const cases = {
    "a delay": [{ ttlMs: 2_000 }, () => ({ delayMs: 3_000 })],
    "a date": [{}, () => ({ at: Math.ceil(cluster.now()) + 3_000, ttlMs: 2_000 })],
    "a debounce": [{}, () => ({ unique: "u", debounceMs: 3_000, ttlMs: 2_000 })],
    "the delay of its queue": [{ delayMs: 3_000, ttlMs: 2_000 }, () => ({})],
  } as const;
  for (const [name, [settings, options]] of Object.entries(cases)) {
    await t.step(name, async () => {
      await client.createQueue(name, settings);
      await client.queue(name).publish("reminder", options());
      assertEquals(await receiveTexts(client, name), ["reminder"]);
    });
  }

  await t.step("but the retention period of SQS counts from the send", async () => {
    await client.createQueue("sqs", { ttlMs: 2_000, retroactiveTtl: true });
    await client.queue("sqs").publish("reminder", { delayMs: 3_000 });
    assertEquals(await receiveTexts(client, "sqs"), []);
  });
});

Deno.test("a reject in a dead-letter queue keeps the message", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("invoices.dead");
  await client.createQueue(queue.name, { backoffFirstMs: 100 });
  await queue.publish("invoice 17");
  const [message] = await queue.receive();
  await queue.settle([{ leaseId: message!.leaseId, operation: "reject" }]);
  assertEquals(await receiveTexts(client, queue.name), ["invoice 17"]);
});
