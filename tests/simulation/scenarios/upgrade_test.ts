/**
 * Scenario tests for upgrades whose finalization an operator defers. The nodes serve from the level
 * below the newest on, so that there is a level to defer.
 *
 * @module
 */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import { FEATURE_LEVEL } from "../../../server/queue/mod.ts";
import { ScenarioHarness } from "./harness.ts";

/**
 * A cluster in which a follower defers finalization, and the feature level of each shard on each
 * node.
 */
async function setUp(seed: number, threads = 1) {
  const stage = new ScenarioHarness(seed, { shards: 2, threads });
  const { cluster } = stage;
  const opened = new Map<string, Shard>();
  const note = cluster.raftChecker.opened.bind(cluster.raftChecker);
  cluster.raftChecker.opened = (node, shard, faults) => {
    opened.set(`${node}/${shard.id}`, shard);
    note(node, shard, faults);
  };
  const [, , holder] = cluster.nodes;
  holder!.holdsUpgrade = true;
  const heldLevel = FEATURE_LEVEL - 1;
  for (const node of cluster.nodes) node.heldLevel = heldLevel;
  for (const node of cluster.nodes) node.start();
  const levels = () => [...new Set(Array.from(opened.values(), ({ machine }) => machine.level))];
  const { client } = await stage.connect(cluster.nodes, { name: "operator" });
  const isAt = (level: number) => () => levels().join() === String(level);
  await stage.until(isAt(heldLevel));
  return { stage, client, holder: holder!, levels, isAt, opened };
}

/** Stops the leader of shard 0 and restarts it after the failover. */
async function changeLeader(stage: ScenarioHarness): Promise<void> {
  const { cluster } = stage;
  await stage.until(() => cluster.leaders.length > 0);
  const { leader } = stage;
  leader.kill();
  await stage.until(() => cluster.leaders.some((node) => node !== leader));
  leader.start();
  await stage.pass(3_000);
}

Deno.test("a feature level that one node defers is not raised by any leader until the upgrade is finalized", async () => {
  for (const seed of [1, 2, 3]) {
    const { stage, client, holder, levels, isAt } = await setUp(seed);
    for (let i = 0; i < 3; i++) await changeLeader(stage);
    assertEquals(levels(), [FEATURE_LEVEL - 1]);

    const [other] = stage.cluster.nodes.filter((node) => node !== holder);
    other!.kill();
    await stage.until(() => stage.cluster.leaders.some((node) => node !== other));
    await stage.pass(1_000);
    const early = assertRejects(() => client.cluster.finishUpgrade({ timeoutMs: 1_000 }));
    assertMatch(String(((await stage.wait(early)) as Error).cause), /Node \d is unreachable/);
    other!.start();
    await stage.pass(3_000);
    assertEquals(levels(), [FEATURE_LEVEL - 1]);

    await stage.wait(client.cluster.finishUpgrade());
    // Finalization is persisted, so the next leader and the node that deferred it both honor it.
    await changeLeader(stage);
    await stage.until(isAt(FEATURE_LEVEL));
    holder.kill();
    await stage.pass(1_000);
    holder.start();
    await stage.pass(3_000);
    await stage.until(isAt(FEATURE_LEVEL));
    await stage.wait(client.cluster.finishUpgrade());
    await stage.end();
    await stage.wait(client.close());
  }
});

Deno.test("while a node is down, shards rise to the level that another has reached, and no further", async () => {
  for (const threads of [1, 2]) {
    const before = FEATURE_LEVEL - 1;
    const { stage, client, holder, levels, isAt, opened } = await setUp(1, threads);
    holder.kill();
    await stage.pass(10_000);
    assertEquals(levels(), [before]);

    holder.start();
    await stage.pass(3_000);
    const finished = client.cluster.finishUpgrade();
    await stage.until(() => levels().includes(FEATURE_LEVEL));
    // It has not announced the new level, so only shard 0 has it.
    holder.kill();
    for (const shard of [0, 1]) opened.delete(`${holder.id}/${shard}`);
    await stage.wait(finished);
    await stage.until(isAt(FEATURE_LEVEL));

    holder.start();
    await stage.until(() => opened.size === 6 && isAt(FEATURE_LEVEL)());
    await stage.end();
    await stage.wait(client.close());
  }
});
