/**
 * What the status of a cluster says while nodes are cut off from each other, and clients reach all of them.
 *
 * @module
 */

import { assertEquals, assertMatch } from "@std/assert";
import { type ClusterHealth, healthOf } from "../../../health/cluster_health.ts";
import { viewNodes } from "../../../cli/messages/cluster_view.ts";
import type { SimulatedNode } from "../cluster.ts";
import { Stage, type StageOptions } from "./stage.ts";

/** How long it takes at most until a leader knows that a node is cut off, in milliseconds. */
const NOTICED_MS = 3_000;

/** How long it takes until the nodes know why they are not connected, in milliseconds. */
const REASON_MS = 10_000;

/** A cluster at work, and its health as somebody sees it who asks one node first. */
async function setUp(seed: number, options: StageOptions = {}) {
  const stage = new Stage(seed, options);
  await stage.start();
  const health = async (first: SimulatedNode): Promise<ClusterHealth> => {
    const { client } = await stage.connect([first], { name: "status" });
    const { nodes } = await stage.wait(client.metadata());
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

/** What may be between a follower and the others. */
const cuts: Record<string, (stage: Stage, from: SimulatedNode, to: SimulatedNode) => void> = {
  "from all others": (stage, from, to) => stage.cut([from.machine], [to.machine]),
  "so that nobody hears it": ({ cluster }, from, to) => {
    cluster.network.block(from.machine, to.machine);
  },
  "so that it hears nobody": ({ cluster }, from, to) => {
    cluster.network.block(to.machine, from.machine);
  },
};

for (const [how, cut] of Object.entries(cuts)) {
  Deno.test(`a node that is cut off ${how} does not count as up, whoever is asked`, async () => {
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
        // Here even short frames come in pieces at times, and a piece is a sign of life.
        for (let i = 0; i < 3 && seen.states !== states; i++) {
          await stage.pass(700);
          seen = brief(await health(first));
        }
        assertEquals([seed, seen], [seed, cutOff]);
      }
      // By then the connections are given up, and dials have failed.
      await stage.pass(REASON_MS);
      const { obstacle } = (await health(alone)).nodes[alone.id - 1]!;
      assertMatch(
        obstacle!,
        /^Node \d cannot connect to node \d at 10\.0\.0\.\d:7402: no answer for 2 s$/,
      );
      await stage.wait(stage.publish(client, "queue"));
      network.healAll();
      await stage.pass(10_000);
      assertEquals([seed, brief(await health(alone))], [seed, well]);
      await stage.end();
    }
  });
}

Deno.test("two followers that do not reach each other: the leader may not fail", async () => {
  const { stage, health } = await setUp(1);
  const [a, b] = stage.followers as [SimulatedNode, SimulatedNode];
  stage.cut([a.machine], [b.machine]);
  await stage.pass(10_000);
  const seen = await health(a);
  assertEquals(brief(seen), { ...well, isHealthy: false, faultTolerance: 0 });
  assertEquals(seen.gaps.map(({ nodes }) => nodes), [[a.id, b.id]]);
});

Deno.test("a node that only the leader of one shard misses is cut off", async () => {
  for (let seed = 1;; seed++) {
    const { stage, health } = await setUp(seed, { shards: 4 });
    const { raftChecker, nodes } = stage.cluster;
    const leaders = nodes.filter(({ id }) => raftChecker.leads(id));
    // Wanted are shards that several nodes lead, and a node that one of these does not hear.
    if (leaders.length < 2) continue;
    stage.cluster.network.block(leaders[0]!.machine, leaders[1]!.machine);
    await stage.pass(NOTICED_MS);
    const { isHealthy, faultTolerance } = await health(nodes[0]!);
    assertEquals([isHealthy, faultTolerance], [false, 0]);
    return;
  }
});
