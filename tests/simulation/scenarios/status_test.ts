/**
 * Scenario tests for cluster status while nodes are partitioned from each other but reachable by
 * clients.
 *
 * @module
 */

import { assertEquals, assertMatch } from "@std/assert";
import { type ClusterHealth, healthOf } from "../../../lib/health/cluster_health.ts";
import { viewNodes } from "../../../cli/messages/cluster_view.ts";
import type { SimulatedNode } from "../cluster.ts";
import { ScenarioHarness, type ScenarioOptions } from "./harness.ts";

/** Maximum time until a leader detects a partitioned node, in milliseconds. */
const NOTICED_MS = 3_000;

/** Time until the nodes have a connection error to report, in milliseconds. */
const REASON_MS = 10_000;

/** A running cluster, and its health as seen by a client that queries a given node first. */
async function setUp(seed: number, options: ScenarioOptions = {}) {
  const stage = new ScenarioHarness(seed, options);
  await stage.start();
  const health = async (first: SimulatedNode): Promise<ClusterHealth> => {
    const { client } = await stage.connect([first], { name: "status" });
    const { nodes } = await stage.wait(client.cluster.metadata());
    const views = await stage.wait(viewNodes(client, nodes, [`${first.machine.name}:7400`]));
    await stage.wait(client.close());
    return healthOf(views);
  };
  const { client } = await stage.connect(stage.cluster.nodes, { name: "publisher" });
  await stage.wait(client.createQueue("queue", { partitions: options.shards ?? 1 }));
  await stage.wait(stage.publish(client, "queue"));
  await stage.pass(1_000);
  return { stage, client, health };
}

function brief({ isHealthy, faultTolerance, leaderless, nodes }: ClusterHealth) {
  return {
    isHealthy,
    faultTolerance,
    leaderless: leaderless.length,
    states: nodes.map(({ state }) => state).join(", "),
  };
}

const well = { isHealthy: true, faultTolerance: 1, leaderless: 0, states: "up, up, up" };

/** Ways to partition a follower from the others. */
const cuts: Record<
  string,
  (stage: ScenarioHarness, from: SimulatedNode, to: SimulatedNode) => void
> = {
  "from all others": (stage, from, to) => stage.cut([from.machine], [to.machine]),
  "so that no node receives from it": ({ cluster }, from, to) => {
    cluster.network.block(from.machine, to.machine);
  },
  "so that it receives from no node": ({ cluster }, from, to) => {
    cluster.network.block(to.machine, from.machine);
  },
};

for (const [how, cut] of Object.entries(cuts)) {
  Deno.test(`a node that is cut off ${how} is not reported as up by any node`, async () => {
    for (let seed = 1; seed <= 5; seed++) {
      const { stage, client, health } = await setUp(seed, { isSecured: false });
      const { nodes, network } = stage.cluster;
      for (const first of nodes) assertEquals(brief(await health(first)), well);
      const alone = stage.followers[0]!;
      for (const other of nodes) if (other !== alone) cut(stage, alone, other);
      await stage.pass(NOTICED_MS);
      const states = nodes.map((node) => node === alone ? "cut off" : "up").join(", ");
      const cutOff = { isHealthy: false, faultTolerance: 0, leaderless: 0, states };
      for (const first of nodes) {
        let seen = brief(await health(first));
        // Retry, because the simulated network may split a frame, and a late piece makes the node
        // look reachable.
        for (let i = 0; i < 3 && seen.states !== states; i++) {
          await stage.pass(700);
          seen = brief(await health(first));
        }
        assertEquals([seed, seen], [seed, cutOff]);
      }
      // By then the connections have timed out and dials have failed.
      await stage.pass(REASON_MS);
      const { obstacle } = (await health(alone)).nodes[alone.id - 1]!;
      assertMatch(
        obstacle!,
        /^Node \d cannot connect to node \d at 10\.0\.0\.\d:7402: timed out after 2 s$/,
      );
      await stage.wait(stage.publish(client, "queue"));
      network.healAll();
      await stage.pass(10_000);
      assertEquals([seed, brief(await health(alone))], [seed, well]);
      await stage.end();
    }
  });
}

Deno.test("status reports no fault tolerance when two followers cannot reach each other", async () => {
  const { stage, health } = await setUp(1);
  const [a, b] = stage.followers as [SimulatedNode, SimulatedNode];
  stage.cut([a.machine], [b.machine]);
  await stage.pass(10_000);
  const seen = await health(a);
  assertEquals(brief(seen), { ...well, isHealthy: false, faultTolerance: 0 });
  assertEquals(seen.gaps.map(({ nodes }) => nodes), [[a.id, b.id]]);
});

Deno.test("a node that only one shard's leader cannot reach is reported as cut off", async () => {
  for (let seed = 1;; seed++) {
    const { stage, health } = await setUp(seed, { shards: 4 });
    const { raftChecker, nodes } = stage.cluster;
    const leaders = nodes.filter(({ id }) => raftChecker.leads(id));
    // The test needs shards led by several nodes, and a node that one of those leaders does not
    // receive from.
    if (leaders.length < 2) continue;
    stage.cluster.network.block(leaders[0]!.machine, leaders[1]!.machine);
    await stage.pass(NOTICED_MS);
    const { isHealthy, faultTolerance } = await health(nodes[0]!);
    assertEquals([isHealthy, faultTolerance], [false, 0]);
    return;
  }
});
