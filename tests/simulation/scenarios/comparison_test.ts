/**
 * Scenario tests for the background comparison of replicas.
 *
 * @module
 */

import { assert, assertEquals } from "@std/assert";
import { ScenarioHarness } from "./harness.ts";

const COMPARE_MS = 2_000;

async function startStage() {
  const stage = new ScenarioHarness(1, { limits: { compareMs: COMPARE_MS } });
  await stage.start();
  const { client } = await stage.connect(stage.cluster.nodes, {});
  await stage.wait(client.createQueue("queue"));
  return { stage, client };
}

Deno.test("an idle shard is compared once, and again after a follower restarts", async () => {
  const { stage, client } = await startStage();
  await stage.wait(client.close());
  const lastIndex = () => stage.cluster.raftChecker.lastApplied(0);
  await stage.pass(3 * COMPARE_MS);
  const compared = lastIndex();
  await stage.pass(5 * COMPARE_MS);
  assertEquals(lastIndex(), compared);
  const [follower] = stage.followers;
  follower!.kill();
  follower!.start();
  await stage.pass(3 * COMPARE_MS);
  assert(lastIndex() > compared);
  await stage.end();
});

// The simulator fails on any incident.
Deno.test("a follower that catches up during comparisons raises no alarm", async () => {
  const { stage, client } = await startStage();
  const [follower] = stage.followers;
  for (let round = 0; round < 4; round++) {
    follower!.kill();
    for (let i = 0; i < 10; i++) await stage.wait(stage.publish(client, "queue"));
    await stage.pass(COMPARE_MS - 50 * round);
    follower!.start();
    await stage.pass(COMPARE_MS);
  }
  assertEquals(stage.leader.running!.status().shards[0]!.incidents, undefined);
  await stage.end();
});
