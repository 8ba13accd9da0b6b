/**
 * The AMQP port on three nodes, in scripted failures.
 *
 * @module
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { AmqpClient } from "./amqp/amqp_client.ts";
import { AmqpStage } from "./amqp/amqp_stage.ts";

/** What a connection can hold through a session. The queue `name` exists, and has one message. */
const HOLDINGS: Record<string, (client: AmqpClient, name: string) => Promise<unknown>> = {
  "exclusive queue": (client) => client.declareQueue("own", {}, { exclusive: true }),
  "auto-delete queue": async (client) =>
    await client.consume(await client.declareQueue("auto", {}, { autoDelete: true }), "tag"),
  "reply queue": (client) => client.consume("amq.rabbitmq.reply-to", "tag", true),
  "delivery": (client, queue) => client.consume(queue, "tag"),
  "fetched message": (client, queue) => client.call({ kind: "basic.get", queue, noAck: false }),
  "exclusive consumer": (client, queue) => client.consume(queue, "tag", true, true),
};

Deno.test("an AMQP connection is closed with 320 if its session expired while its node was frozen", async () => {
  const stage = new AmqpStage(1);
  const { harness } = stage;
  await stage.start();
  const node = harness.cluster.nodes[0]!;
  const holders = new Map<string, string[]>();
  for (const [name, hold] of Object.entries(HOLDINGS)) {
    const { client, failures } = await harness.wait(stage.connect(node));
    await harness.wait(client.declareQueue(name));
    await harness.wait(client.publish("", name, "held"));
    await harness.wait(hold(client, name));
    holders.set(name, failures);
  }
  const publisher = await harness.wait(stage.connect(node));
  await harness.wait(publisher.client.declareQueue("published"));
  await harness.wait(publisher.client.publish("", "published", "before"));
  const freeze = async (ms: number) => {
    node.pause();
    await harness.pass(ms);
    node.resume();
    await harness.pass(4_000);
  };

  await freeze(3_000);
  assertEquals([...holders.values()].flat(), []);
  const inFlight = publisher.client.publish("", "published", "in flight");
  await harness.pass(1);
  await freeze(18_000);
  for (const [name, failures] of holders) {
    assertMatch(`${name}: ${failures}`, /^[^:]*: connection.close 320 .*session expired/);
  }
  assert(await harness.wait(inFlight));
  assertEquals(publisher.failures, [], "A connection that holds nothing stays open");
  const { client: admin } = await harness.connect(harness.cluster.nodes, {});
  assertEquals((await harness.wait(admin.queue("published").info())).ready, 2);
  await harness.wait(admin.close());
  await harness.end();
});

Deno.test("an exclusive queue that expires in a partition ends with 320, not with basic.cancel", async () => {
  const stage = new AmqpStage(1);
  const { harness } = stage;
  const { nodes, raftChecker } = harness.cluster;
  const leaderOf = (shard: number) => {
    const leader = raftChecker.shards(shard).find(({ leading }) => leading);
    return nodes.find(({ id }) => id === leader?.status().leader)!;
  };
  await stage.start();
  await harness.until(() => new Set([0, 1, 2].map(leaderOf).filter(Boolean)).size === 3);
  // The node keeps reaching the queue's shard, but not shard 0, which has the owner's session.
  const node = leaderOf(2);
  const { client, failures } = await harness.wait(stage.connect(node));
  const { client: admin } = await harness.connect(nodes, {});
  await harness.wait(client.declareQueue("own", {}, { exclusive: true }));
  const { partitions } = await harness.wait(admin.queue("own").info());
  if (partitions[0]!.shard !== 1) await harness.wait(admin.queue("own").move({ shards: [1] }));
  await harness.wait(client.consume("own", "tag"));
  harness.cut([node.machine], [leaderOf(0).machine]);
  await harness.pass(30_000);
  assert(!stage.catalog.includes("own"));
  harness.cluster.network.healAll();
  await harness.until(() => failures.length > 0);
  assertMatch(failures.join(), /^connection.close 320 .*session expired/);
  await harness.wait(admin.close());
  await harness.end();
});

/**
 * Starts a cluster in which the user `app` has an unacked message of `jobs` and an exclusive queue.
 */
async function startWithUser() {
  const hasPeerSecret = true;
  const stage = new AmqpStage(1, undefined, hasPeerSecret);
  const { harness } = stage;
  const { nodes } = harness.cluster;
  await stage.start();
  const { client: first } = await harness.connect(nodes, {});
  const { token } = await harness.wait(first.users.add("root", ["admin"]));
  await harness.wait(first.close());
  const { client: admin } = await harness.connect(nodes, { token });
  const app = await harness.wait(
    admin.users.add("app", ["publish", "consume", "manage"]),
  );
  await harness.pass(500);
  const { client, failures } = await harness.wait(stage.connect(nodes[1]!, app.token));
  await harness.wait(client.declareQueue("own", {}, { exclusive: true }));
  await harness.wait(client.declareQueue("jobs"));
  await harness.wait(client.publish("", "jobs", "held"));
  await harness.wait(client.consume("jobs", "tag"));
  const counts = async () => {
    const { ready, leased, consumers } = await harness.wait(admin.queue("jobs").info());
    return { ready, leased, consumers };
  };
  assertEquals(await counts(), { ready: 0, leased: 1, consumers: 1 });
  return { stage, harness, admin, token, failures, counts };
}

Deno.test("revoking an AMQP user releases its messages and exclusive queues before the 320", async () => {
  const { stage, harness, admin, token, failures, counts } = await startWithUser();
  const startMs = stage.world.nowMs;
  await harness.wait(admin.users.remove("app"));
  await harness.until(() => failures.length > 0);
  assertMatch(failures.join(), /^connection.close 320 .*revoked/);
  assertEquals(await counts(), { ready: 1, leased: 0, consumers: 0 });
  const successor = await harness.wait(stage.connect(harness.cluster.nodes[0]!, token));
  await harness.wait(successor.client.declareQueue("own", {}, { exclusive: true }));
  assert(stage.world.nowMs - startMs < 2_000, `It took ${stage.world.nowMs - startMs} ms`);
  await harness.wait(admin.close());
  await harness.end();
});

Deno.test("an AMQP consumer that loses its permission is detached, and its messages requeued", async () => {
  const { harness, admin, failures, counts } = await startWithUser();
  await harness.wait(admin.users.edit("app", ["publish", "manage"]));
  await harness.pass(1_000);
  assertEquals(failures, ["consumer tag was canceled"]);
  assertEquals(await counts(), { ready: 1, leased: 0, consumers: 0 });
  await harness.wait(admin.close());
  await harness.end();
});
