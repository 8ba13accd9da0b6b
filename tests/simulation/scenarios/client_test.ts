/**
 * Regression scenarios for client bugs that the simulator found.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { searchSize } from "../../search_size.ts";
import { ScenarioHarness } from "./harness.ts";

/** A cluster and a client that is connected to the leader and has published one message. */
async function publisher(seed: number) {
  const stage = new ScenarioHarness(seed);
  await stage.start();
  const leader = stage.leader.machine;
  const { client, machine } = await stage.connect([stage.leader], { name: "publisher" });
  await stage.wait(client.createQueue("queue"));
  await stage.wait(stage.publish(client, "queue"));
  return { stage, network: stage.cluster.network, leader, client, machine };
}

Deno.test("a publish after a timeout does not overtake earlier publishes", async () => {
  const seeds = searchSize(100);
  let confirmed = 0;
  for (let seed = 1; seed <= seeds; seed++) {
    const { stage, network, leader, client, machine } = await publisher(seed);
    // The first is stored but its response is lost. The second never arrives.
    network.block(leader, machine);
    const first = stage.publish(client, "queue", 1_000);
    await stage.pass(200);
    network.block(machine, leader);
    const second = stage.publish(client, "queue", 20_000);
    await stage.pass(1_100);
    assertEquals((await first).state, "maybeApplied");
    const third = stage.publish(client, "queue", 20_000);
    await stage.pass(100);
    network.healAll();
    stage.reset(machine);
    for (const record of [await stage.wait(second), await stage.wait(third)]) {
      if (record.state === "confirmed") confirmed++;
    }
    await stage.end();
  }
  // Without confirmed messages, there would be no order to violate.
  assertEquals(confirmed, 2 * seeds);
});

Deno.test("messages sent after one that timed out in an outage are stored in order", async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const { stage, network, leader, client, machine } = await publisher(seed);
    network.block(machine, leader);
    const first = stage.publish(client, "queue", 1_000);
    await stage.pass(50);
    const others = [stage.publish(client, "queue", 20_000)];
    await stage.pass(1_100);
    assertEquals((await first).state, "maybeApplied");
    others.push(stage.publish(client, "queue", 20_000));
    network.healAll();
    stage.reset(machine);
    for (const record of await stage.wait(Promise.all(others))) {
      assertEquals(record.state, "confirmed");
    }
    await stage.end();
  }
});

Deno.test("a client that first reaches a partitioned node fails over to the others", async () => {
  const stage = new ScenarioHarness(3);
  await stage.start();
  const [alone] = stage.followers;
  const others = stage.cluster.nodes.filter((node) => node !== alone);
  const { client, machine } = await stage.connect(stage.cluster.nodes, { name: "client" });
  await stage.wait(client.createQueue("queue"));
  await stage.wait(stage.publish(client, "queue"));
  // The client can reach only one node, which is partitioned from the others.
  stage.cut([machine], others.map((node) => node.machine));
  for (const other of others) stage.cluster.network.block(other.machine, alone!.machine);
  stage.reset(machine);
  await stage.pass(3_000);
  for (const other of others) {
    stage.cluster.network.unblock(other.machine, machine);
    stage.cluster.network.unblock(machine, other.machine);
  }
  const record = await stage.wait(stage.publish(client, "queue", 10_000));
  assertEquals(record.state, "confirmed");
  stage.cluster.network.healAll();
  await stage.end();
});

Deno.test("a client reconnects to its only reachable node after that node was leaderless and restarted", async () => {
  const stage = new ScenarioHarness(4);
  await stage.start();
  const [node, ...others] = stage.cluster.nodes;
  const { client, machine } = await stage.connect([node!], { name: "client" });
  await stage.wait(client.createQueue("queue"));
  stage.cut([machine], others.map((other) => other.machine));
  stage.reset(machine);
  for (const other of others) other.kill();
  const record = stage.publish(client, "queue", 40_000);
  await stage.pass(2_000);
  node!.kill();
  await stage.pass(100);
  for (const one of stage.cluster.nodes) one.start();
  assertEquals((await stage.wait(record)).state, "confirmed");
  await stage.end();
});

Deno.test("a consumer that reconnects through another node gets missed deliveries before new ones", async () => {
  const stage = new ScenarioHarness(5);
  await stage.start();
  const { nodes } = stage.cluster;
  const { client: publisher } = await stage.connect(nodes, { name: "publisher" });
  const { client, machine } = await stage.connect(nodes, { name: "consumer" });
  await stage.wait(publisher.createQueue("queue"));
  const offsets: number[] = [];
  const consuming = (async () => {
    for await (const delivery of client.queue("queue").consume({ prefetch: 1_000 })) {
      offsets.push(delivery.offset);
      void delivery.ack();
      if (offsets.length === 400) break;
    }
  })();
  await stage.wait(stage.publish(publisher, "queue"));
  await stage.pass(100);
  // The leader does not detect the disconnect, and resumes delivering when the client reconnects.
  stage.cut([machine], [stage.leader.machine]);
  for (let i = 1; i < 400; i++) {
    if (i === 5) await stage.pass(8_900);
    void stage.publish(publisher, "queue");
    await stage.pass(0.5);
  }
  await stage.wait(consuming);
  assertEquals(offsets, offsets.toSorted((a, b) => a - b));
  stage.cluster.network.healAll();
  await stage.end();
});

Deno.test("messages leased at the end of a drain stay leased, even with a backlog larger than one send", async () => {
  const stage = new ScenarioHarness(1);
  await stage.start();
  const { nodes } = stage.cluster;
  const { client: publisher } = await stage.connect(nodes, { name: "publisher" });
  const { client } = await stage.connect(nodes, { name: "consumer" });
  await stage.wait(publisher.createQueue("queue"));
  await stage.wait(stage.publish(publisher, "queue"));
  const draining = Array.fromAsync(client.queue("queue").consume({ drain: true }));
  const published = Array.from(
    { length: 20 },
    () => stage.publish(publisher, "queue", 30_000, 500_000),
  );
  const held = await stage.wait(draining);
  await stage.pass(1_000);
  for (const delivery of held) await stage.wait(delivery.ack());
  await stage.wait(Promise.all(published));
  await stage.end();
});
