/**
 * Scenario tests for linearizable reads.
 *
 * @module
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { RequestTimeoutError } from "../../../mod.ts";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import { ScenarioHarness } from "./harness.ts";

/** Several times the 4,096 entries that one event loop turn applies at most. */
const ENTRIES = 20_000;

Deno.test("a read waits until all earlier committed entries are applied", async () => {
  const stage = new ScenarioHarness(1, { nodes: 1 });
  const { raftChecker } = stage.cluster;
  let shard: Shard | undefined;
  const opened = raftChecker.opened.bind(raftChecker);
  raftChecker.opened = (node, one, faults) => {
    shard = one;
    opened(node, one, faults);
  };
  await stage.start();
  const { leader } = stage;
  let left = ENTRIES;
  for (let i = 0; i < ENTRIES; i++) shard!.proposeCommand({ kind: "tick" }, () => left--);
  await stage.until(() => left === 0);
  leader.kill();
  shard = undefined;
  // It becomes leader before it has applied its log.
  leader.disk.syncMsMin = leader.disk.syncMsMax = 0.01;
  leader.start();

  let early = 0;
  let served = 0;
  await stage.until(() => {
    if (!shard?.leading) return false;
    const one = shard;
    const { appliedIndex, commitIndex } = one.status();
    if (appliedIndex < commitIndex) early++;
    shard.read((isCurrent) => {
      if (!isCurrent) return;
      served++;
      assert(one.status().appliedIndex >= commitIndex, "it is answered too early");
    });
    return shard.hasBegunTerm && served > 0;
  });
  // Some reads must have arrived before the log was applied, or the test would prove nothing.
  assert(early > 0);
  await stage.end();
});

Deno.test("a leader that is cut off from its followers answers no read", async () => {
  const stage = new ScenarioHarness(1);
  await stage.start();
  const { leader, followers } = stage;
  const { client } = await stage.connect([leader], { name: "reader" });
  await stage.wait(client.createQueue("jobs"));
  assertEquals((await stage.wait(client.queues())).length, 1);
  stage.cut([leader.machine], followers.map(({ machine }) => machine));
  // The timeout is shorter than the time after which the leader steps down.
  await stage.wait(assertRejects(() => client.queues({ timeoutMs: 100 }), RequestTimeoutError));
  assertEquals(stage.leader, leader);
  stage.cluster.network.healAll();
  await stage.wait(client.close());
  await stage.end();
});
