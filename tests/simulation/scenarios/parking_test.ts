/**
 * A scenario test for dead letters that are parked while their dead-letter queue is full.
 *
 * @module
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Client } from "../../../client/mod.ts";
import { ScenarioHarness } from "./harness.ts";

const COUNT = 20;
/** The most dead letters in the outbox for one dead-letter queue. */
const QUOTA = 4;

/** Publishes `COUNT` messages, and rejects each with one of three errors. */
async function rejectAll(stage: ScenarioHarness, client: Client, queue: string): Promise<void> {
  const published = Array.from({ length: COUNT }, () => stage.publish(client, queue, 30_000, 200));
  await stage.wait(Promise.all(published));
  const consume = async () => {
    let count = 0;
    for await (const delivery of client.queue(queue).consume({ prefetch: COUNT })) {
      await delivery.reject(`error ${delivery.offset % 3}`);
      if (++count === COUNT) return;
    }
  };
  await stage.wait(consume());
}

function parked({ cluster }: ScenarioHarness): number {
  const partitions = cluster.queueChecker.shards.flatMap((shard) => [...shard.partitions.values()]);
  return partitions.reduce((sum, { parked }) => sum + parked.size, 0);
}

Deno.test("parked dead letters survive a snapshot, failovers and a move, and arrive once", async () => {
  const machine = { outboxTransfers: 20 * QUOTA, outboxDeadLetters: QUOTA };
  const stage = new ScenarioHarness(1, {
    shards: 2,
    limits: { machine, snapshotBytes: 512 },
    storage: { segmentBytesMax: 1 << 10 },
  });
  const { nodes, queueChecker } = stage.cluster;
  await stage.start();
  const { client } = await stage.connect(nodes, { name: "user" });
  const [orders, failed] = [client.queue("orders"), client.queue("failed")];
  await stage.wait(client.createQueue("failed", { forDeadLetters: true, maxMessages: 1 }));
  for (
    const [name, settings] of [["orders", { deadLetterQueue: "failed" }], ["mail", {}]] as const
  ) {
    await stage.wait(client.createQueue(name, settings));
    await stage.wait(client.queue(name).move({ shards: [0] }));
  }
  await stage.wait(stage.publish(client, "failed"));
  await stage.until(() => queueChecker.shards.slice(0, 2).every(({ level }) => level >= 3));

  // This follower misses the parking, and gets the parked messages in a snapshot.
  const late = stage.followers[0]!;
  late.kill();
  await rejectAll(stage, client, "orders");
  // The other queue of the shard is not affected.
  await rejectAll(stage, client, "mail");
  await stage.pass(1_000);
  assertEquals((await stage.wait(client.queue("mail.dead").info())).ready, COUNT);
  const explanations = await stage.wait(client.explain("orders"));
  assertEquals(explanations.length, 1);
  assertMatch(
    explanations[0]!.sentence,
    /^In orders\/0, 16 dead letters are waiting because dead-letter queue "failed" accepts no .*full/,
  );
  late.start();
  await stage.until(() => stage.cluster.converged);
  assert(stage.world.counters.get("snapshot: installed") > 0);

  const failOver = async () => {
    const { leader } = stage;
    leader.kill();
    await stage.until(() => stage.cluster.leaders.some((node) => node !== leader));
    leader.start();
  };
  await failOver();
  await stage.wait(orders.move({ shards: [1] }));
  const { delayed, redelivered } = await stage.wait(orders.info());
  assertEquals([delayed, redelivered], [COUNT - 2 * QUOTA, 0]);

  await stage.wait(client.editQueue("failed", { maxMessages: 0 }));
  await stage.until(() => parked(stage) < delayed);
  await failOver();
  await stage.until(() => queueChecker.shards.every(({ outbox }) => outbox.size === 0));
  const errors = (await stage.wait(Array.fromAsync(failed.peek()))).slice(1)
    .map(({ headers }) =>
      [Number(headers["flowmq-dead-offset"]), headers["flowmq-dead-detail"]] as const
    );
  assertEquals(
    errors.sort(([a], [b]) => a - b),
    Array.from({ length: COUNT }, (_, offset) => [offset, `error ${offset % 3}`] as const),
  );
  await stage.wait(client.close());
  await stage.end();
});
