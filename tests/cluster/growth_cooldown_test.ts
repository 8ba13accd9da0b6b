/** Adding partitions while keys have a cooldown. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { coreOf } from "../../client/client.ts";
import { type ClientRequest, partitionOfKey } from "../../lib/wire/mod.ts";
import { type Client, FlowMQError, type Queue } from "../../mod.ts";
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

Deno.test("a publish with unique waits only for a paused key that has such a message", async () => {
  await using cluster = await TestCluster.start(3, { shards: 3 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { order: "key", partitions: 2 });
  const queue = client.queue("jobs");
  const moved = KEYS.filter((key) => partitionOfKey(key, 6) >= 2);
  const [held, plain, free] = moved as [string, string, string];
  for (const key of [held, plain]) await queue.cooldown({ key, forMs: HOUR_MS });
  await queue.publish("held", { key: held, unique: "held" });
  await queue.publish("plain 1", { key: plain });
  await queue.publish("free 1", { key: free, unique: "free" });
  await client.editQueue("jobs", { partitions: 6 });
  await until("it is growing", async () => (await queue.info()).growingFrom === 2);
  const assertWaits = (key: string, unique: string) =>
    assertRejects(
      () => queue.publish("duplicate", { key, unique, timeoutMs: 300 }),
      FlowMQError,
      "adding partitions",
    );

  // A publish for a key that has yet to drain waits, and is sent once it has.
  await until("the client knows of the growth", async () => {
    const probe = await queue.publish("probe", { key: free, delayMs: 10 * HOUR_MS });
    return probe.partition >= 2;
  });
  await assertWaits(free, "free");
  const waiting = queue.publish("free 2", { key: free, unique: "free", delayMs: 10 * HOUR_MS });
  assertEquals(await take(queue, 1), ["free 1"]);
  const original = await waiting;
  await queue.publish("plain 2", { key: plain, unique: "plain" });
  await assertWaits(held, "held");

  await cluster.stopNode(await cluster.leader());
  await using later = await cluster.connect(await cluster.leader());
  const again = later.queue("jobs");
  assertEquals((await again.publish("duplicate", { key: free, unique: "free" })).id, original.id);
  await again.publish("debounced", { key: free, unique: "burst", debounceMs: HOUR_MS });
  await again.publish("free 3", { key: free });
  assertEquals(await take(queue, 2), ["debounced", "free 3"]);
  await assertWaits(held, "held");

  await queue.liftCooldowns({ key: plain });
  assertEquals(await take(queue, 2), ["plain 1", "plain 2"]);
  await queue.liftCooldowns();
  assertEquals(await take(queue, 1), ["held"]);
  await until("it has grown", async () => (await queue.info()).growingFrom === undefined);
  assertEquals(await take(queue, 0), []);
});

/** Runs `meanwhile` before the client's first lift for a partition is sent. */
function delayLift(client: Client, partitionId: number, meanwhile: () => Promise<void>): void {
  const { shards } = coreOf(client);
  const send = shards.request.bind(shards);
  let delay: Promise<void> | undefined;
  shards.request = async (what, request, ...rest) => {
    const sent: ClientRequest = request;
    if (sent.kind === "liftCooldowns" && sent.partitionId === partitionId) {
      await (delay ??= meanwhile());
    }
    return await send(what, request, ...rest);
  };
}

for (const lift of ["overtakes the handover", "began before the growth"]) {
  Deno.test(`no cooldown survives a lift that ${lift}`, async () => {
    await using cluster = await TestCluster.start(1, { shards: 2 });
    await using client = await cluster.connect();
    const { partitions } = await client.createQueue("jobs", { order: "key" });
    const queue = client.queue("jobs");
    const key = KEYS.find((key) => partitionOfKey(key, 2) === 1)!;
    await queue.cooldown({ key, forMs: HOUR_MS });
    await queue.publish("first", { key });
    const grow = async () => {
      await client.editQueue("jobs", { partitions: 2 });
      await cluster.advance(1_000);
      assertEquals((await queue.publish("second", { key })).partition, 1);
    };
    const repeatHandover = async () => {
      await cluster.advance(1_000);
      await cluster.stopNode(1);
      await cluster.startNode(1);
      await cluster.advance(2_000);
    };
    const hasGrown = lift === "overtakes the handover";
    if (hasGrown) await grow();
    delayLift(client, partitions[0]!.id, hasGrown ? repeatHandover : grow);

    assert(await queue.liftCooldowns());
    assertEquals((await queue.cooldowns()).cooldowns, []);
    assertEquals(await take(queue, 2), ["first", "second"]);
  });
}
