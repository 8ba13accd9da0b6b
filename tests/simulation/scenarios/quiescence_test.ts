/**
 * Scenario tests for a quiesced cluster and the work that it must still do.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import type { SimulatedNode } from "../cluster.ts";
import { searchSize } from "../../search_size.ts";
import { ScenarioHarness } from "./harness.ts";

/** Maximum time until an idle cluster quiesces, in milliseconds. */
const QUIET_MS = 15_000;

/** Number of clusters that are tested with faults. */
const RUNS = 10;

/** A quiesced cluster with a queue, and a client connected to a follower. */
async function setUp(seed: number) {
  const stage = new ScenarioHarness(seed);
  await stage.start();
  const { client, process } = await stage.connect([stage.followers[0]!], { name: "client" });
  await stage.wait(client.createQueue("queue"));
  await stage.pass(QUIET_MS);
  const heartbeats = () => stage.world.counters.get("raft: heartbeat received") ?? 0;
  return { stage, client, process, heartbeats };
}

Deno.test("a quiesced cluster sends no heartbeats and keeps its leader", async () => {
  const { stage, heartbeats } = await setUp(1);
  const { leader } = stage;
  const [before, planned] = [heartbeats(), stage.world.timeline.planned];
  await stage.pass(60_000);
  assertEquals([heartbeats() - before, stage.leader], [0, leader]);
  // An idle cluster only runs a periodic check and exchanges pings. Events count timers, packets
  // and I/O completions.
  const events = (stage.world.timeline.planned - planned) / 60;
  assert(events < 100, `${events} events a second`);
});

Deno.test("quiesced nodes release memory, and busy nodes do not", async () => {
  const { stage, client } = await setUp(1);
  const count = () => stage.world.counters.get("memory: released by an idle node") ?? 0;
  const before = count();
  await stage.pass(30_000);
  assertEquals(count() - before, 3 * 3);
  const endMs = stage.world.nowMs + 30_000;
  while (stage.world.nowMs < endMs) {
    await stage.wait(stage.publish(client, "queue"));
    await stage.pass(10);
  }
  assertEquals(count() - before, 3 * 3);
});

Deno.test("a quiesced leader that dies silently is replaced in time", async () => {
  for (let seed = 1; seed <= searchSize(10); seed++) {
    const { stage, client } = await setUp(seed);
    const { leader } = stage;
    await stage.wait(client.close());
    await stage.pass(QUIET_MS + seed * 100);
    const beganMs = stage.world.nowMs;
    leader.pause();
    await stage.until(() => stage.cluster.leaders.some((node) => node !== leader));
    const ms = stage.world.nowMs - beganMs;
    assert(ms < 3_000, `it took ${ms} ms`);
    leader.resume();
    await stage.end();
  }
});

Deno.test("a request to a dead quiesced leader causes a failover at the usual speed", async () => {
  for (let seed = 1; seed <= searchSize(10); seed++) {
    const { stage } = await setUp(seed);
    const { leader, followers: [follower] } = stage;
    const { client } = await stage.connect([follower!], { name: "asks" });
    await stage.pass(QUIET_MS);
    const beganMs = stage.world.nowMs;
    leader.pause();
    void stage.publish(client, "queue");
    await stage.until(() => stage.cluster.leaders.some((node) => node !== leader));
    const ms = stage.world.nowMs - beganMs;
    assert(ms < 1_000, `it took ${ms} ms`);
    leader.resume();
    await stage.end();
  }
});

Deno.test("followers that wake with their leader detect its failure at the usual speed", async () => {
  let slowestMs = 0;
  for (let seed = 1; seed <= searchSize(20); seed++) {
    const { stage } = await setUp(seed);
    const { leader } = stage;
    const { client } = await stage.connect([leader], { name: "asks" });
    await stage.pass(QUIET_MS);
    await stage.wait(client.queue("queue").info());
    await stage.pass(seed * 10);
    const beganMs = stage.world.nowMs;
    leader.pause();
    await stage.until(() => stage.cluster.leaders.some((node) => node !== leader));
    slowestMs = Math.max(slowestMs, stage.world.nowMs - beganMs);
    leader.resume();
    await stage.end();
  }
  assert(slowestMs < 700, `it took ${slowestMs} ms`);
});

Deno.test("between two messages, nodes do little work and detect a leader failure at the usual speed", async () => {
  let slowestMs = 0;
  for (let seed = 1; seed <= searchSize(20); seed++) {
    const { stage, client, heartbeats } = await setUp(seed);
    await stage.wait(stage.publish(client, "queue"));
    const [before, planned] = [heartbeats(), stage.world.timeline.planned];
    await stage.pass(2_000);
    const sent = heartbeats() - before;
    assert(sent > 0 && sent < 2 * 2 * 10, `${sent} heartbeats in two seconds`);
    const events = (stage.world.timeline.planned - planned) / 2;
    assert(events < 200, `${events} events a second`);
    await stage.pass(seed * 7);
    const { leader } = stage;
    const beganMs = stage.world.nowMs;
    leader.pause();
    await stage.until(() => stage.cluster.leaders.some((node) => node !== leader));
    slowestMs = Math.max(slowestMs, stage.world.nowMs - beganMs);
    leader.resume();
    await stage.end();
  }
  assert(slowestMs < 700, `it took ${slowestMs} ms`);
});

Deno.test("work that becomes due in a quiesced cluster runs on time", async () => {
  const { stage, client, process, heartbeats } = await setUp(5);
  const queue = client.queue("queue");
  const next = queue.consume().next();
  const dueMs = process.clock.monotonic() + 60_000;
  await stage.wait(queue.publish("message-0", { delayMs: 60_000 }));
  await stage.pass(QUIET_MS);
  const before = heartbeats();
  await stage.pass(40_000);
  assertEquals(heartbeats(), before);
  const { value } = await stage.wait(next);
  const lateMs = process.clock.monotonic() - dueMs;
  assert(lateMs > -500 && lateMs < 1_000, `it came ${lateMs} ms late`);
  await stage.wait(value!.ack());
});

/** Faults for a quiesced cluster. Each returns a function that repairs it. */
const FAULTS:
  readonly ((stage: ScenarioHarness, node: SimulatedNode, other: SimulatedNode) => () => void)[] = [
    (_, node) => {
      node.kill();
      return () => node.start();
    },
    (_, node) => {
      node.pause();
      return () => node.resume();
    },
    (stage, node) => {
      const rest = stage.cluster.nodes.filter((one) => one !== node);
      stage.cut([node.machine], rest.map(({ machine }) => machine));
      return () => stage.cluster.network.healAll();
    },
    (stage, node, other) => {
      stage.cut([node.machine], [other.machine]);
      return () => stage.cluster.network.healAll();
    },
    (stage, node, other) => {
      stage.cluster.network.block(node.machine, other.machine);
      return () => stage.cluster.network.healAll();
    },
    (stage, node) => {
      stage.reset(node.machine);
      return () => {};
    },
  ];

Deno.test("a quiesced cluster keeps serving after any single-node fault, and quiesces again", async () => {
  for (let seed = 1; seed <= searchSize(RUNS); seed++) {
    const { stage, heartbeats } = await setUp(seed);
    const { random } = stage.world;
    for (let turn = 0; turn < 3; turn++) {
      const [node, other] = random.shuffle(stage.cluster.nodes);
      const end = random.pick(FAULTS)(stage, node!, other!);
      await stage.pass(random.magnitude(1, 20_000));
      if (random.chance(0.7)) {
        const healthy = stage.cluster.nodes.filter((one) => one !== node);
        const { client } = await stage.connect(healthy, { name: "publisher" });
        const { state } = await stage.wait(stage.publish(client, "queue", 6_000));
        assertEquals([seed, turn, state], [seed, turn, "confirmed"]);
        await stage.wait(client.close());
      }
      end();
      await stage.pass(2 * QUIET_MS);
      const before = heartbeats();
      await stage.pass(5_000);
      assertEquals([seed, turn, heartbeats() - before], [seed, turn, 0]);
    }
    await stage.end();
  }
});

Deno.test("an idle worker with a short lease lets its shard quiesce", async () => {
  const { stage, client, heartbeats } = await setUp(1);
  const report = client.queue("queue").work(() => {}, { leaseMs: 1_000, maxJobs: 1 });
  await stage.pass(QUIET_MS);
  const before = heartbeats();
  await stage.pass(5_000);
  assertEquals(heartbeats() - before, 0);
  await stage.wait(stage.publish(client, "queue"));
  assertEquals((await stage.wait(report)).acked, 1);
});
