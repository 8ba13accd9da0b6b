/**
 * AMQP publisher confirms while a shard cannot commit. Random faults rarely show an early confirm,
 * because the node resends the message until it is stored.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { AmqpStage } from "./amqp/amqp_stage.ts";

Deno.test("an AMQP publish is confirmed only after every one of its queues has committed it", async () => {
  const stage = new AmqpStage(1);
  const { harness } = stage;
  const { nodes, network, raftChecker } = harness.cluster;
  const leaderOf = (shard: number) => {
    const leader = raftChecker.shards(shard).find(({ leading }) => leading);
    return nodes.find(({ id }) => id === leader?.status().leader)!;
  };
  await stage.start();
  await harness.until(() => new Set([0, 1, 2].map(leaderOf).filter(Boolean)).size === 3);
  const { client, failures } = await harness.wait(stage.connect(leaderOf(0)));
  const { client: admin } = await harness.connect([leaderOf(0)], {});
  await harness.wait(client.declareExchange("both", "fanout"));
  for (const [name, shard] of [["near", 0], ["far", 1]] as const) {
    await harness.wait(client.declareQueue(name));
    await harness.wait(client.bind(name, "both"));
    const { partitions } = await harness.wait(admin.queue(name).info());
    if (partitions[0]!.shard === shard) continue;
    await harness.wait(admin.queue(name).move({ shards: [shard] }));
  }
  assert(await harness.wait(client.publish("both", "", "before")));
  const readyIn = async (name: string) => (await harness.wait(admin.queue(name).info())).ready;

  // The outage is shorter than the election timeout, so only the shard of `far` stalls.
  harness.cut([leaderOf(1).machine], [leaderOf(0).machine, leaderOf(2).machine]);
  const confirmed: string[] = [];
  const publishes = [["both", ""], ["", "far"]].map(async ([exchange, routingKey]) => {
    if (await client.publish(exchange!, routingKey!, "during")) confirmed.push(exchange || "far");
  });
  await harness.pass(200);
  assertEquals(await readyIn("near"), 2);
  assertEquals(confirmed, []);

  network.healAll();
  await harness.wait(Promise.all(publishes));
  assertEquals(confirmed.sort(), ["both", "far"]);
  assertEquals([await readyIn("near"), await readyIn("far")], [2, 3]);
  assertEquals(failures, []);
  await harness.wait(admin.close());
  await harness.end();
});
