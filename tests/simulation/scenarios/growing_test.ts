/**
 * Scenario tests for repeatedly adding partitions to a queue that is in use.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import type { Client, Receipt } from "../../../client/mod.ts";
import type { MessageProperties } from "../../../client/publish/message_properties.ts";
import { ScenarioHarness } from "./harness.ts";

/**
 * Publishes for a while, a message of each kind in turn, and reports to the checkers.
 *
 * @param window The deduplication window, which a queue with `feedsOnly` requires.
 */
function publisher(stage: ScenarioHarness, client: Client, window: { uniqueForMs?: number } = {}) {
  const { queueChecker } = stage.cluster;
  const counts = { stored: 0, failed: 0 };
  const queue = client.queue("orders");
  let number = 0;
  const publish = async () => {
    const key = `key-${number % 23}`;
    // Messages with a key get no deduplication key here, because a message that waits behind a
    // deduplicated one may be reordered.
    const deduplicated = { unique: `text-${number}`, ...window };
    const kinds: MessageProperties[] = [{}, { key }, { key }, deduplicated];
    const asked = kinds[number % kinds.length]!;
    const id = `message-${number}`;
    const record = queueChecker.publishing("orders", "publisher", number++, id, asked);
    try {
      queueChecker.confirmed(record, await queue.publish(`${id} `, asked));
      counts.stored++;
    } catch (error) {
      queueChecker.refused(record, (error as { maybeApplied: boolean }).maybeApplied);
      counts.failed++;
    }
  };
  return {
    counts,
    /** Publishes without waiting for responses. */
    async go(ms: number, eachMs = 4): Promise<void> {
      for (let passedMs = 0; passedMs < ms; passedMs += eachMs) {
        void publish();
        await stage.pass(eachMs);
      }
    },
  };
}

Deno.test("publisher order holds while a queue grows twice, moves and fails over", async () => {
  const stage = new ScenarioHarness(1, { shards: 3 });
  await stage.start();
  const { client, machine } = await stage.connect(stage.cluster.nodes, { name: "publisher" });
  const { client: worker } = await stage.connect(stage.cluster.nodes, { name: "worker" });
  await stage.wait(client.createQueue("orders", { partitions: 2 }));
  void (async () => {
    for await (const delivery of worker.queue("orders").consume({ prefetch: 50 })) {
      void delivery.ack().catch(() => {});
    }
  })().catch(() => {});
  const { counts, go } = publisher(stage, client);
  await go(50);
  for (const partitions of [4, 7]) {
    // The client fills batches for all old partitions before it learns of the new ones.
    stage.cut([machine], stage.cluster.nodes.map((node) => node.machine));
    const grown = stage.wait(worker.editQueue("orders", { partitions }));
    await go(100);
    await grown;
    stage.cluster.network.healAll();
    const node = stage.leader;
    node.kill();
    await go(200);
    node.start();
    await go(300);
    await stage.pass(2_000);
  }
  const moved = worker.queue("orders").move({ shards: [2, 0, 1] });
  await go(100);
  await stage.wait(moved);
  await stage.until(() => stage.cluster.queueChecker.inFlight() === 0);
  assertEquals([counts.failed, counts.stored > 250], [0, true]);
  await stage.wait(Promise.all([client.close(), worker.close()]));
  await stage.end();
});

Deno.test("while a queue cannot finish growing, only messages tied to a deduplication key wait", async () => {
  const stage = new ScenarioHarness(4, { shards: 2 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { requestTimeoutMs: 4_000 });
  await stage.wait(client.createQueue("orders"));
  // This message is never consumed.
  await stage.wait(stage.publish(client, "orders"));
  await stage.wait(client.editQueue("orders", { partitions: 3 }));
  const queue = client.queue("orders");
  const outcomes = { stored: 0, late: 0 };
  for (let i = 0; i < 200; i++) {
    const text = `text-${i}`;
    const isUnique = i % 5 === 0;
    const options = isUnique ? { unique: text } : i % 2 === 0 ? { key: text } : {};
    void queue.publish(`message-${i + 100} `, options).then(({ partition }) => {
      outcomes.stored++;
      // The old partition still accepts messages with a deduplication key.
      if (isUnique) assertEquals(partition, 0);
    }, () => {
      outcomes.late++;
      assert(isUnique);
    });
    await stage.pass(25);
  }
  await stage.pass(5_000);
  assertEquals([outcomes.stored + outcomes.late, outcomes.late > 20], [200, true]);
  await stage.wait(client.close());
});

Deno.test("deduplication windows hold while a queue grows, moves and fails over", async () => {
  const stage = new ScenarioHarness(6, { shards: 3 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "publisher" });
  await stage.wait(client.createQueue("orders"));
  const queue = client.queue("orders");
  let number = 0;
  const publishAgain = (i: number) => {
    const key = i % 2 === 0 ? { key: `key-${i}` } : {};
    const time = { unique: `order-${i}`, uniqueForMs: 86_400_000 };
    return queue.publish(`message-${number++} `, { ...key, ...time });
  };
  const receipts: Receipt[] = [];
  for (const partitions of [2, 5]) {
    const more = Array.from({ length: 50 }, (_, i) => publishAgain(receipts.length + i));
    receipts.push(...await stage.wait(Promise.all(more)));
    await stage.wait(queue.purge());
    // This message is not consumed until the new partitions have the deduplication keys of the old
    // ones.
    await stage.wait(queue.publish(`message-${number++} `));
    const grown = client.editQueue("orders", { partitions });
    await stage.pass(20);
    const node = stage.leader;
    node.kill();
    const again = Promise.all(receipts.map((_, i) => publishAgain(i)));
    await stage.pass(500);
    node.start();
    await stage.wait(grown);
    const repeats = receipts.map((receipt) => ({ ...receipt, duplicate: true }));
    assertEquals(await stage.wait(again), repeats);
    await stage.wait(queue.purge());
    await stage.pass(2_000);
    await stage.wait(queue.move({ shards: [partitions % 3, 0, 1] }));
    await stage.pass(2_000);
    assertEquals(await stage.wait(Promise.all(receipts.map((_, i) => publishAgain(i)))), repeats);
  }
  await stage.wait(client.close());
});

Deno.test("fan-out copies keep key order while their full target grows twice and loses its leaders", async () => {
  const stage = new ScenarioHarness(1, { shards: 3 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "publisher" });
  const { client: worker } = await stage.connect(stage.cluster.nodes, { name: "worker" });
  await stage.wait(client.createQueue("ledger", { order: "key", maxMessages: 6 }));
  await stage.wait(client.createQueue("orders", { feeds: [{ queue: "ledger" }], feedsOnly: true }));
  const { counts, go } = publisher(stage, client, { uniqueForMs: 60_000 });
  const seen = new Set<number>();
  const newest = new Map<string, number>();
  const late: number[] = [];
  void (async () => {
    for await (const delivery of worker.queue("ledger").consume({ prefetch: 6 })) {
      const number = Number(delivery.text().replace("message-", ""));
      const { key } = delivery;
      if (key !== undefined && number < (newest.get(key) ?? 0)) late.push(number);
      else if (key !== undefined) newest.set(key, number);
      seen.add(number);
      void delivery.ack().catch(() => {});
    }
  })().catch(() => {});
  for (const [at, partitions] of [3, 6].entries()) {
    await stage.wait(client.queue("ledger").pause());
    await go(200);
    await stage.wait(client.editQueue("ledger", { partitions }));
    await go(40);
    const node = stage.cluster.nodes[at]!;
    node.kill();
    await go(100);
    node.start();
    await stage.wait(client.queue("ledger").resume());
    await stage.pass(3_000);
  }
  await stage.until(() => seen.size === 170);
  assertEquals([counts, late], [{ stored: 170, failed: 0 }, []]);
  assert(stage.world.counters.get("queue: transfers rerouted") > 0);
  await stage.end();
});
