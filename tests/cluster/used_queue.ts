/**
 * Test fixture: a queue with an example of everything that can be inspected.
 *
 * @module
 */

import type { Client } from "../../mod.ts";
import { until } from "../waiting.ts";

/** The non-default settings of the queue. */
export const USED_QUEUE = { historyMs: 3_600_000, resultTtlMs: 0 };

/**
 * Creates a queue with an acked message at offset 0, a dead-lettered one at 1, a waiting one at 2,
 * and the schedule `daily`.
 */
export async function makeUsedQueue(client: Client, name: string): Promise<void> {
  await client.createQueue(name, USED_QUEUE);
  const queue = client.queue(name);
  await queue.publishBatch(["acked", "dead", "ready"].map((body) => ({ body })));
  await using consumer = queue.consume({ prefetch: 2 });
  await (await consumer.next()).value!.ack();
  await (await consumer.next()).value!.reject("a test");
  await queue.schedules.add({ id: "daily", everyMs: 86_400_000 });
  await until("the message is dead", async () => (await queue.deadLetters()).length === 1);
}
