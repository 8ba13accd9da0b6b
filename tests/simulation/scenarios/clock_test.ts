/**
 * Scenario tests for clock jumps on the leader.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import { FEATURE_LEVEL } from "../../../server/queue/mod.ts";
import type { SimulatedNode } from "../cluster.ts";
import { ScenarioHarness } from "./harness.ts";

const DAY_MS = 86_400_000;

/** A cluster with messages that have a due date, a TTL or a lease. */
async function setUp(seed: number) {
  const stage = new ScenarioHarness(seed);
  const shards = new Map<number, Shard>();
  const { raftChecker } = stage.cluster;
  const opened = raftChecker.opened.bind(raftChecker);
  raftChecker.opened = (node, shard, faults) => {
    shards.set(node, shard);
    opened(node, shard, faults);
  };
  await stage.start();
  const { client, process } = await stage.connect(stage.cluster.nodes, { name: "worker" });
  const machine = () => shards.get(stage.leader.id)!.machine;
  await stage.until(() => machine().level === FEATURE_LEVEL);
  const settings = { leaseMs: 10_000, ttlMs: DAY_MS / 2 };
  await stage.wait(client.createQueue("jobs", settings));
  await stage.wait(client.createQueue("party"));
  const dueMs = process.clock.now() + 90_000;
  await stage.wait(client.queue("party").publish("message-0 now", { at: dueMs }));
  for (let i = 0; i < 5; i++) await stage.wait(client.queue("jobs").publish(`message-${i + 1}`));
  const jobs = client.queue("jobs").consume({ prefetch: 2 });
  const held = [await stage.wait(jobs.next()), await stage.wait(jobs.next())];
  const count = (queue: string) => {
    const { ready, delayed, leased, expired, redelivered } = machine().partition(
      machine().catalog!.find(queue)!.partitions[0]!.id,
    )!.stats();
    return { ready, delayed, leased, expired, redelivered };
  };
  return { stage, machine, held, count, client, nowMs: () => process.clock.now(), dueMs };
}

Deno.test("nothing expires early when the leader's clock is briefly two days ahead or behind", async () => {
  for (const [seed, byMs] of [[1, 2 * DAY_MS], [2, -2 * DAY_MS], [3, 40_000]] as const) {
    const { stage, held, count, client, nowMs, dueMs } = await setUp(seed);
    const { machine } = stage.leader;
    machine.wallOffsetMs += byMs;
    await stage.pass(1_000);
    machine.wallOffsetMs -= byMs;
    await stage.pass(5_000);
    const jobs = { ready: 3, delayed: 0, leased: 2, expired: 0, redelivered: 0 };
    assertEquals([count("jobs"), count("party").delayed], [jobs, 1]);
    for (const { value } of held) await stage.wait(value!.ack());
    const next = client.queue("party").consume().next();
    await stage.pass(60_000);
    const { value } = await stage.wait(next);
    const lateMs = nowMs() - dueMs;
    assert(lateMs > -1_500 && lateMs < 2_500, `it came ${lateMs} ms late`);
    await stage.wait(value!.ack());
    await stage.wait(client.close());
  }
});

Deno.test("the cluster clock follows a jump of all clocks without expiring leases or TTLs", async () => {
  const { stage, machine, count, held } = await setUp(4);
  for (const node of stage.cluster.nodes) node.machine.wallOffsetMs += 3_600_000;
  stage.cluster.timeChecker.setByMs = 3_600_000;
  await stage.pass(50_000);
  assertEquals([machine().calendarAheadMs, count("party").delayed], [0, 1]);
  // Nodes exchange clock readings every 10 seconds and accept a jump after a minute.
  await stage.pass(25_000);
  const aheadMs = machine().calendarAheadMs;
  assert(Math.abs(aheadMs - 3_600_000) < 2_000, `the cluster clock is ${aheadMs} ms ahead`);
  // The client has kept extending its leases.
  const jobs = { ready: 3, delayed: 0, leased: 2, expired: 0, redelivered: 0 };
  assertEquals([count("jobs"), count("party").ready], [jobs, 1]);
  for (const { value } of held) await stage.wait(value!.ack());
  await stage.end();
});

Deno.test("a delay keeps its duration while most clocks are wrong and nodes restart", async () => {
  for (const [seed, byMs] of [[5, 13_000], [6, -13_000]] as const) {
    const { stage, count, client } = await setUp(seed);
    const { world, cluster } = stage;
    const beganMs = world.nowMs;
    await stage.wait(client.queue("jobs").publish("message-9 late", { delayMs: 40_000 }));
    for (const node of cluster.nodes.slice(0, 2)) node.machine.wallOffsetMs += byMs;
    for (const leader of [1, 2, 3]) {
      await stage.until(() => cluster.leaders.length === 1);
      const node = stage.leader;
      node.kill();
      await stage.until(() => cluster.leaders.length === 1 && stage.leader !== node);
      node.start();
      await stage.wait(client.queue("party").publish(`message-${10 + leader} on the way`));
      await stage.pass(1_000);
    }
    await stage.until(() => count("jobs").delayed === 0);
    const tookMs = world.nowMs - beganMs;
    assert(tookMs > 39_000 && tookMs < 43_000, `it took ${tookMs} ms`);
    await stage.wait(client.close());
  }
});

Deno.test("no time is skipped when the leader fails just as the cluster clock follows a jump", async () => {
  const { stage, machine, count, client, nowMs } = await setUp(7);
  const { cluster } = stage;
  const [leader, followers] = [stage.leader, stage.followers];
  for (const node of cluster.nodes) node.machine.wallOffsetMs += 3_600_000;
  cluster.timeChecker.setByMs = 3_600_000;
  const isWrong = async ({ machine: { name } }: (typeof followers)[number]) => {
    const { clockAheadMs = 0 } = await stage.wait(client.cluster.nodeStatus(`${name}:7400`));
    return clockAheadMs > 1_000;
  };
  while (await isWrong(followers[0]!) && await isWrong(followers[1]!)) await stage.pass(10);
  assertEquals(machine().calendarAheadMs, 0);
  leader.kill();
  const beganMs = nowMs();
  await stage.until(() => cluster.leaders.length === 1 && stage.leader !== leader);
  // A consumer had leased half of the messages at the start, and still has.
  await stage.until(() => machine().calendarAheadMs > 0);
  assertEquals([nowMs() - beganMs < 10_000, count("jobs").leased], [true, 2]);
  leader.start();
  await stage.wait(client.close());
});

Deno.test("a node that stalls repeatedly at startup does not mistake a correct clock for a wrong one", async () => {
  for (const runMs of [0.5, 1, 2]) {
    const said: string[] = [];
    const stage = new ScenarioHarness(8, { trace: (line) => said.push(line) });
    await stage.start();
    const [node] = stage.followers as [SimulatedNode, SimulatedNode];
    node.kill();
    await stage.pass(1_000);
    node.start();
    for (let i = 0; i < 10; i++) {
      await stage.pass(runMs);
      node.pause();
      await stage.pass(2_600);
      node.resume();
    }
    await stage.pass(3_000);
    assertEquals(said.filter((line) => line.includes("Clock skew detected")), []);
    await stage.end();
  }
});

Deno.test("schedules keep firing after all clocks were temporarily far ahead or behind", async () => {
  for (const [seed, byMs] of [[10, 100 * DAY_MS], [11, -100 * DAY_MS]] as const) {
    const { stage, client, machine } = await setUp(seed);
    const { nodes, timeChecker } = stage.cluster;
    const { schedules } = client.queue("party");
    await stage.wait(schedules.add({ id: "beat", body: "message-20 beat", everyMs: 10_000 }));
    const fired = async () => (await stage.wait(schedules.list()))[0]!.fired;
    timeChecker.setByMs = Math.max(0, byMs);
    for (const ms of [byMs, -byMs]) {
      for (const node of nodes) node.machine.wallOffsetMs += ms;
      await stage.pass(90_000);
    }
    assert(Math.abs(machine().calendarAheadMs) < 2_000);
    const before = await fired();
    await stage.pass(60_000);
    assertEquals([before > 16 && before < 21, await fired() - before], [true, 6]);
    await stage.wait(client.close());
  }
});
