/** Adding partitions while keys have a cooldown. */

import { assert, assertEquals } from "@std/assert";
import { partitionOfKey } from "../../lib/wire/mod.ts";
import type { Queue } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

const HOUR_MS = 3_600_000;
const KEYS = Array.from({ length: 20 }, (_, i) => `key-${i}`);

/** Acks messages until `count` have arrived and no other is deliverable. Returns their bodies. */
async function take(queue: Queue, count: number): Promise<string[]> {
  const bodies: string[] = [];
  await until(`${count} messages have arrived`, async () => {
    const messages = await queue.receive({ waitMs: 0, max: 100 });
    bodies.push(...messages.map((message) => message.text()));
    if (messages.length > 0) {
      await queue.settle(messages.map(({ leaseId }) => ({ leaseId, operation: "ack" })));
    }
    return messages.length === 0 && bodies.length >= count;
  });
  return bodies;
}

Deno.test("new partitions hold back only the keys that a cooldown keeps in the old ones", async () => {
  await using cluster = await TestCluster.start(3, { shards: 3 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { order: "key", partitions: 2 });
  const queue = client.queue("jobs");
  const [long, short, empty] = KEYS.filter((key) => partitionOfKey(key, 6) >= 2) as [
    string,
    string,
    string,
  ];
  const others = KEYS.filter((key) => ![long, short, empty].includes(key));
  const publish = (keys: string[], version: number) =>
    queue.publishBatch(keys.map((key) => ({ key, body: `${key} v${version}` })));
  const bodies = (keys: string[], version: number) =>
    keys.map((key) => `${key} v${version}`).sort();

  for (const key of [long, empty]) await queue.cooldown({ key, forMs: HOUR_MS });
  await publish([long, short], 1);
  await client.editQueue("jobs", { partitions: 6 });
  // This cooldown starts during the growth.
  await queue.cooldown({ key: short, forMs: HOUR_MS });
  await publish(KEYS, 2);
  assertEquals((await take(queue, others.length)).sort(), bodies(others, 2));

  await cluster.stopNode(await cluster.leader());
  await queue.cooldown({ key: long, forMs: 2 * HOUR_MS });
  await publish(others, 3);
  assertEquals((await take(queue, others.length)).sort(), bodies(others, 3));

  // A key that has drained does not wait for the other paused keys.
  await queue.liftCooldowns({ key: short });
  assertEquals(await take(queue, 2), [`${short} v1`, `${short} v2`]);
  assert((await queue.info()).growingFrom);

  await queue.liftCooldowns({ key: long });
  assertEquals(await take(queue, 2), [`${long} v1`, `${long} v2`]);
  await until("it has grown", async () => (await queue.info()).growingFrom === undefined);
  // This key had no message to wait for, so only its inherited cooldown holds it back.
  assertEquals(await take(queue, 0), []);
  await queue.liftCooldowns();
  assertEquals(await take(queue, 1), [`${empty} v2`]);
});
