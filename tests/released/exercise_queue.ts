/**
 * Exercises most queue operations, so that the log has commands of every kind.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { Client, Consumer, Delivery } from "../../mod.ts";
import { until } from "../waiting.ts";

/** Creates and uses a queue, and leaves examples of every kind of state in it. */
export async function useQueue(client: Client, name: string): Promise<void> {
  await client.createQueue(name, {
    partitions: 2,
    maxDeliveries: 2,
    backoffFirstMs: 1,
    historyMs: 60_000,
  });
  const queue = client.queue(name);
  const receipts = await Promise.all([
    queue.publish("plain", { key: "a", headers: { colour: "blue" } }),
    queue.publish("fails", { key: "b", priority: 9, ttlMs: 3_600_000 }),
    queue.publish("rejected", { key: "a", unique: "once" }),
    queue.publish("late", { delayMs: 5 }),
  ]);
  assertEquals(new Set(receipts.map(({ partition }) => partition)).size > 0, true);
  const repeated = await queue.publish("rejected", { key: "a", unique: "once" });
  assertEquals(repeated.offset, receipts[2]!.offset);
  await client.editQueue(name, { order: "key", leaseMs: 20_000 });

  const seen: string[] = [];
  {
    await using consumer = queue.consume({ prefetch: 10 });
    while (seen.length < 5) seen.push(await settle(await nextOf(consumer), name));
  }
  assertEquals(seen.sort(), ["fails 1", "fails 2", "late 1", "plain 1", "rejected 1"]);
  await client.editQueue(name, { order: "fifo" });
  // Dead letters take a moment to reach a queue in another shard.
  await until("both dead letters are there", async () => (await queue.deadLetters()).length === 2);
  assertEquals((await queue.deadLetters()).map(({ death }) => death?.reason).sort(), [
    "maxDeliveries",
    "rejected",
  ]);
  assertEquals((await queue.redriveDeadLetters()).moved, 2);
  {
    await using producer = await queue.producer("importer");
    await Promise.all([producer.publish("zero"), producer.publish("one", { sequence: 1 })]);
    assertEquals(producer.nextSequence, 2);
  }
  const { schedule } = await queue.schedules.add({ id: "tick", everyMs: 1_000, body: "tick" });
  assertEquals((await queue.schedules.pause(schedule.id)).paused, true);
  await queue.schedules.remove(schedule.id);
  await queue.replay({ since: Date.now() - 60_000 });
  await queue.pause();
  await queue.resume();
  await queue.purge();
  await client.deleteQueue(`${name}.next`);

  await client.editQueue(name, { backoffFirstMs: 60_000 });
  await queue.publish("later", { key: "b", priority: 3, ttlMs: 3_600_000, unique: "twice" });
  await using consumer = queue.consume({ prefetch: 1 });
  while ((await settle(await nextOf(consumer), name)) !== "later 1");
}

async function nextOf(consumer: Consumer): Promise<Delivery> {
  const { value } = await consumer.next();
  if (value === undefined) throw new Error("The consumer ended");
  return value;
}

async function settle(delivery: Delivery, name: string): Promise<string> {
  const body = delivery.text();
  const { deliveryCount } = delivery;
  if (body === "fails" || body === "later") await delivery.nack({ reason: "not today" });
  else if (body === "rejected") await delivery.reject("never");
  else if (body === "late") await delivery.ack();
  else await delivery.ack({ publish: [{ queue: `${name}.next`, body: "done" }] });
  return `${body} ${deliveryCount}`;
}
