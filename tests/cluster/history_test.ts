/** Message history and replay of acked messages, on running nodes. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Client, Delivery } from "../../mod.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

/** Consumes and acks `count` messages, and returns their deliveries. */
async function take(client: Client, queue: string, count: number): Promise<Delivery[]> {
  const taken: Delivery[] = [];
  await using consumer = client.queue(queue).consume();
  for await (const delivery of consumer) {
    await delivery.ack();
    if (taken.push(delivery) === count) break;
  }
  return taken;
}

const textsOf = (deliveries: readonly Delivery[]) => deliveries.map((one) => one.text()).sort();

Deno.test("acked messages are replayed once across a failover, restarts and snapshots", async () => {
  await using cluster = await TestCluster.start(3, {
    shards: 2,
    limits: { snapshotBytes: 20_000 },
  });
  await using client = await cluster.connect(1, "tester");
  await client.createQueue("jobs", { partitions: 2, historyMs: 600_000 });
  const queue = client.queue("jobs");
  const texts = Array.from({ length: 40 }, (_, i) => `job ${String(i).padStart(2, "0")}`);
  for (const [i, text] of texts.entries()) {
    await queue.publish(text + " ".repeat(500), { key: `key ${i}`, priority: i % 3 });
  }
  await take(client, "jobs", 10);
  // Leave a margin around `since`: nodes need a moment to exchange clock readings, so the cluster
  // clock lags by that much.
  await cluster.advance(300);
  const since = cluster.now();
  await cluster.advance(300);
  const acked = await take(client, "jobs", 30);
  // Every replica restarts from its data on disk.
  for (const id of [1, 2, 3]) {
    await cluster.stopNode(id);
    await cluster.startNode(id);
  }
  await using other = await cluster.connect(1, "other");
  assertEquals((await other.queue("jobs").replay({ since })).count, 30);
  assertEquals((await other.queue("jobs").replay({ since })).count, 0);
  const again = await take(other, "jobs", 30);
  assertEquals(textsOf(again), textsOf(acked));
  const origins = new Set(acked.map(({ id }) => id));
  for (const delivery of again) {
    assert(origins.has(delivery.headers["flowmq-replayed-from"]!), delivery.id);
    assertEquals(delivery.options.priority, Number(delivery.text().slice(4, 6)) % 3 || undefined);
  }
  const { ready, leased, published } = await other.queue("jobs").info();
  assertEquals([ready, leased, published], [0, 0, 70]);
  const { happenings, state } = await other.messageHistory(acked[0]!.id);
  // The first consumer may also have received and released it.
  const what = happenings.map((event) => event.what);
  assertEquals(
    [state, what[0], what.slice(-3)],
    ["gone", "published", ["leased", "acked", "replayed"]],
  );
  assertEquals(happenings.at(-2)!.clientName, "tester");
  const comparison = await other.cluster.compareReplicas();
  for (const { replicas } of comparison) {
    assertEquals(new Set(replicas.map(({ hash }) => hash)).size, 1);
  }
});

Deno.test("history storage is reported, and freed when the retention window ends", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect(1, "tester");
  await client.createQueue("jobs", { historyMs: 600_000 });
  const queue = client.queue("jobs");
  for (let i = 0; i < 5; i++) await queue.publish("x".repeat(1_000));
  await take(client, "jobs", 4);
  const [storage] = await queue.storage();
  assertEquals([storage!.records, storage!.historyRecords], [5, 4]);
  assert(storage!.historyBytes > 0 && storage!.historyBytes < storage!.bytes);
  const [activity] = await queue.activity();
  const { replayable, happenings, sinceMs } = activity!.history!;
  assertEquals([replayable, happenings >= 13, sinceMs <= cluster.now()], [4, true, true]);
  await client.editQueue("jobs", { historyMs: 1_000 });
  await cluster.advanceUntil("the history is forgotten", async () => {
    return (await queue.storage())[0]!.historyRecords === 0;
  });
  assertEquals((await queue.replay({ since: 0 })).count, 0);
  await client.editQueue("jobs", { historyMs: 0 });
  assertEquals((await queue.activity())[0]!.history, undefined);
  const error = await queue.replay({ since: 0 }).catch((error) => error);
  assertMatch(String(error), /has no history/);
});

Deno.test("replayed messages keep key order", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect(1, "tester");
  await client.createQueue("jobs", { order: "key", historyMs: 600_000 });
  const queue = client.queue("jobs");
  await queue.publishBatch(["1", "2", "3"].map((body) => ({ body, key: "a" })));
  await take(client, "jobs", 3);
  await queue.replay({ since: cluster.now() - 60_000 });
  await using consumer = queue.consume({ prefetch: 3 });
  const first = (await consumer.next()).value!;
  assertEquals(first.text(), "1");
  // The replayed messages may still be in transit.
  await until("both are back", async () => (await queue.info()).ready === 2);
  assertEquals((await queue.activity())[0]!.keys, { keys: 1, blocked: 2 });
  await first.ack();
  const rest = [];
  for await (const delivery of consumer) {
    rest.push(delivery.text());
    await delivery.ack();
    if (rest.length === 2) break;
  }
  assertEquals(rest, ["2", "3"]);
});

Deno.test("a replay follows moved keys that are far behind in its transfer", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { historyMs: 600_000 });
  const queue = client.queue("jobs");
  for (const isKeyed of [false, false, true]) {
    const key = (at: number) => isKeyed ? { key: `key ${at}` } : {};
    await queue.publishBatch(Array.from({ length: 600 }, (_, at) => ({ body: "a", ...key(at) })));
  }
  for (let count = 0; count < 1_800; count += 600) {
    const received = await queue.receive({ max: 600 });
    await queue.settle(received.map(({ leaseId }) => ({ leaseId, operation: "ack" })));
  }
  await client.editQueue("jobs", { partitions: 3 });
  assertEquals((await queue.replay({ since: 0 })).count, 1_800);
  await cluster.advance(2_000);
  assertEquals((await queue.info()).ready, 1_800);
});
