/**
 * Test fixture: a queue that moves between shards while a client uses it in every way.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { Client, Receipt } from "../../mod.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { until, within } from "../waiting.ts";

const KEYS = 5;
const QUEUE = "moving";

/** Measurements taken during the moves. */
export interface MovingReport {
  readonly published: number;
  /** The longest that a publish took, and the longest time without a delivery, in milliseconds. */
  readonly publishMs: number;
  readonly quietMs: number;
}

/**
 * Publishes and consumes while the queue moves several times. Checks that every message arrives
 * once, in key order.
 *
 * @param client Uses the queue.
 * @param mover Moves the queue.
 * @param moves The destinations, in order.
 */
export async function useMovingQueue(
  client: Client,
  mover: Client,
  moves: readonly (readonly number[])[],
): Promise<MovingReport> {
  const queue = client.queue(QUEUE);
  await client.createQueue(QUEUE, { partitions: 2, historyMs: 60_000 });
  let isOver = false;
  let publishMs = 0;
  const receipts: Receipt[] = [];
  const publishing = Array.from({ length: KEYS }, async (_, key) => {
    for (let number = 0; !isOver; number++) {
      const beganMs = performance.now();
      receipts.push(await queue.publish(`${key} ${number}`, { key: `${key}` }));
      publishMs = Math.max(publishMs, performance.now() - beganMs);
    }
  });
  const producing = (async () => {
    await using producer = await queue.producer("importer", { partition: 1 });
    for (let number = 0; !isOver; number++) await producer.publish(`named ${number}`);
    return producer.nextSequence;
  })();

  const taken = new Map<string, number>();
  let count = 0;
  let quietMs = 0;
  let lastMs = performance.now();
  const consumer = queue.consume({ prefetch: 50 });
  const consuming = (async () => {
    for await (const delivery of consumer) {
      quietMs = Math.max(quietMs, performance.now() - lastMs);
      lastMs = performance.now();
      const [lane, number] = delivery.text().split(" ") as [string, string];
      assertEquals(Number(number), taken.get(lane) ?? 0, `${delivery.text()} is not the next one`);
      assertEquals(delivery.deliveryCount, 1, delivery.text());
      taken.set(lane, Number(number) + 1);
      count++;
      if (count % 10 === 0) await delivery.ack({ publish: [{ queue: "copies", body: "copy" }] });
      else await delivery.ack();
    }
  })();

  for (const shards of moves) {
    await sleep(100);
    await within(`the queue is in shards ${shards}`, mover.queue(QUEUE).move({ shards }));
  }
  await sleep(100);
  isOver = true;
  await Promise.all(publishing);
  const named = await producing;
  const published = receipts.length + named;
  await until("every message has come", () => count >= published);
  await consumer.close();
  await consuming;

  assertEquals(taken.get("named"), named);
  const places = new Set(receipts.map(({ partition, offset }) => `${partition}/${offset}`));
  assertEquals(places.size, receipts.length, "Each message has a place of its own");
  const info = await mover.queue(QUEUE).info();
  assertEquals(
    [info.published, info.acked, info.redelivered, info.partitions.map(({ shard }) => shard)],
    [published, published, 0, [...moves.at(-1)!]],
  );
  await using again = await queue.producer("importer", { partition: 1 });
  assertEquals(again.nextSequence, named);
  assertEquals((await client.queue("copies").info()).published, Math.floor(count / 10));
  return { published, publishMs, quietMs };
}
