/**
 * Scenario tests for watching queues: the last hour's trend and incremental updates.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import type { Client, QueueReport } from "../../../mod.ts";
import { ScenarioHarness } from "./harness.ts";

const MINUTE_MS = 60_000;

async function setUp(seed: number) {
  const stage = new ScenarioHarness(seed, { shards: 2 });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, { name: "client" });
  return { stage, client };
}

Deno.test("the last hour is reported per minute, and restarts after a failover", async () => {
  const { stage, client } = await setUp(1);
  await stage.wait(client.createQueue("orders", { partitions: 2 }));
  await stage.wait(client.createQueue("mails"));
  const work = async (minutes: number) => {
    const endMs = stage.world.nowMs + minutes * MINUTE_MS;
    while (stage.world.nowMs < endMs) {
      await stage.wait(stage.publish(client, "orders"));
      await stage.pass(5_000);
    }
  };
  await work(4);
  const orders = await stage.wait(client.trend("orders"));
  assertEquals(new Set(orders.map(({ atMs }) => atMs % MINUTE_MS)), new Set([0]));
  // The leaders did not observe the whole first minute.
  assert(orders.length >= 2 && orders.length <= 4, JSON.stringify(orders));
  for (const [i, minute] of orders.entries()) {
    assert(Math.abs(minute.published - 12) <= 1, JSON.stringify(orders));
    if (i > 0) assertEquals(minute.ready, orders[i - 1]!.ready + minute.published);
  }
  assertEquals(await stage.wait(client.trend()), orders);
  const mails = await stage.wait(client.trend("mails"));
  assertEquals(new Set(mails.map(({ ready, published }) => ready + published)), new Set([0]));
  const { leader } = stage;
  leader.pause();
  await stage.pass(10_000);
  leader.resume();
  await work(3);
  const later = await stage.wait(client.trend("orders"));
  assert(later[0]!.atMs > orders.at(-1)!.atMs, JSON.stringify(later));
  await stage.end();
});

/** A report without the fields that only watchers get. */
function plain({ partitions, ...report }: QueueReport): unknown {
  const withoutAge = (one: object) => ({ ...one, oldestAtMs: undefined, progressAtMs: undefined });
  return { ...withoutAge(report), partitions: partitions.map(withoutAge) };
}

/** A report without the counts of job records, which watchers do not get. */
function withoutRecords(report: QueueReport): QueueReport {
  const copy = structuredClone(report);
  for (const counts of [copy, ...copy.partitions]) {
    Reflect.deleteProperty(counts, "completedRecords");
    Reflect.deleteProperty(counts, "canceledRecords");
  }
  return copy;
}

Deno.test("watching queues gives the same result as listing them, under any change", async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const { stage, client } = await setUp(seed);
    const live = client.liveReports();
    const actions: ((queue: string) => Promise<unknown>)[] = [
      (queue) => stage.publish(client, queue),
      (queue) => client.queue(queue).purge(),
      (queue) => consume(client, queue),
      (queue) => client.queue(queue).pause(),
      (queue) => client.queue(queue).move(),
      () => Promise.resolve(void stage.leader.pause()),
    ];
    for (let step = 0; step < 20; step++) {
      const queue = `queue ${step % 3}`;
      await stage.wait(client.createQueue(queue, { partitions: 2 }).catch(() => undefined));
      const action = actions[(step * seed) % actions.length]!;
      await stage.wait(action(queue).catch(() => undefined));
      for (const node of stage.cluster.nodes) node.resume();
      await stage.pass(2_000);
      const [seen, asked] = [
        await stage.wait(live.next()),
        await stage.wait(client.queueReports()),
      ];
      assertEquals(
        seen.map(plain),
        asked.map(withoutRecords).map(plain),
        `seed ${seed}, step ${step}`,
      );
      for (const { name, oldestAtMs, ready, leased, delayed } of seen) {
        assertEquals(oldestAtMs !== undefined, ready + leased + delayed > 0, name);
      }
    }
    await stage.wait(client.close());
    await stage.end();
  }
});

/** Consumes one message and closes the consumer. */
async function consume(client: Client, queue: string): Promise<void> {
  await using consumer = client.queue(queue).consume({ drain: true });
  for await (const delivery of consumer) {
    await delivery.ack();
    break;
  }
}
