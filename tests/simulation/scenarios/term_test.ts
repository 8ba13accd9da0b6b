/**
 * Scenario test: a new leader applies all confirmed entries before it begins its term, that is,
 * before it serves requests.
 *
 * @module
 */

import { assert } from "@std/assert";
import type { Shard } from "../../../server/broker/shard/shard.ts";
import { ScenarioHarness } from "./harness.ts";

Deno.test("a leader does not begin its term until it has applied all confirmed entries", async () => {
  let early = 0;
  for (let seed = 1; seed <= 8; seed++) {
    const stage = new ScenarioHarness(seed);
    const { raftChecker } = stage.cluster;
    const shards = new Map<number, Shard>();
    const opened = raftChecker.opened.bind(raftChecker);
    raftChecker.opened = (node, shard, faults) => {
      shards.set(node, shard);
      opened(node, shard, faults);
    };
    await stage.start();
    const { leader } = stage;
    const { client } = await stage.connect(stage.followers, { name: "publisher" });
    await stage.wait(client.createQueue("queue"));
    await stage.wait(stage.publish(client, "queue"));
    const { appliedIndex } = shards.get(leader.id)!.status();
    assert(shards.get(leader.id)!.hasBegunTerm);
    leader.kill();
    shards.delete(leader.id);
    await stage.until(() => {
      for (const shard of shards.values()) {
        const isBehind = shard.status().appliedIndex < appliedIndex;
        if (shard.leading && isBehind) early++;
        assert(!shard.hasBegunTerm || shard.leading && !isBehind);
      }
      return [...shards.values()].some(({ hasBegunTerm }) => hasBegunTerm);
    });
    leader.start();
    await stage.end();
    // A deposed leader starts over.
    const [deposed] = [...shards.values()].filter(({ leading }) => leading);
    const node = stage.cluster.nodes.find(({ id }) => shards.get(id) === deposed)!;
    stage.cut(
      [node.machine],
      stage.cluster.nodes.filter((one) => one !== node).map(({ machine }) => machine),
    );
    await stage.until(() => !deposed!.leading);
    assert(!deposed!.hasBegunTerm);
    stage.cluster.network.healAll();
    await stage.end();
  }
  // Some leaders must have been elected with unapplied entries, or the test would prove nothing.
  assert(early > 0);
});
