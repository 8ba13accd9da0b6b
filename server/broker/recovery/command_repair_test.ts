/**
 * One pass of the documented procedure gets a cluster past a bug in the handler of a log command.
 * `every_command_test.ts` repairs the state machine alone, for every command.
 */

import { assertEquals } from "@std/assert";
import type { Command } from "../../queue/mod.ts";
import { Stage } from "../../../tests/cluster/halted_stage.ts";
import type { Outcome } from "../common/running_shard.ts";
import { type Bug, plantBug, sampleOf } from "../../../tests/cluster/command_samples.ts";

const CASES: readonly (readonly [nodes: number, Bug, Command["kind"]])[] = [
  // Commands for a partition, from a client and from a reconciler.
  [1, "exception", "publish"],
  [3, "exception", "settle"],
  [3, "exception", "updatePartition"],
  [1, "miscount", "transfer"],
  [3, "miscount", "purgePartition"],
  // Every new leader proposes this command, although the repair has paused it.
  [1, "exception", "beginTerm"],
  [3, "exception", "beginTerm"],
  // Other commands without a partition.
  [1, "exception", "liftQuarantine"],
  [3, "exception", "setUser"],
  [3, "exception", "addNode"],
  [1, "miscount", "tick"],
  [3, "miscount", "createQueue"],
];

async function check(nodes: number, kind: string, bug: Bug): Promise<void> {
  await using stage = await Stage.start(nodes, 0);
  const { cluster, client, bad } = stage;
  const neighbor = await stage.neighbor();
  const { partitionId } = (await bad.info()).partitions[0]!;
  await client.close();
  const sample = sampleOf(kind, partitionId);
  // An election can happen at any time, and the new leader's own command may halt the shard first.
  // Once that leader has begun its term, an earlier attempt is either applied or lost.
  const isHalted = () => cluster.nodes.keys().some((node) => stage.status(node).isHalted);
  const propose = async (): Promise<void> => {
    for (; !isHalted(); await cluster.advance(10)) {
      const leader = stage.replicas.get(stage.status(1).leader);
      if (!leader?.hasBegunTerm) continue;
      const outcome = new Promise<Outcome>((done) => leader.propose(sample.slice(), done));
      if ((await outcome).kind === "applied") return;
    }
  };
  const appliedIndex = Math.max(...cluster.nodes.keys().map((id) => stage.status(id).appliedIndex));
  using _ = plantBug(bug, sample, partitionId, appliedIndex);
  await propose();
  if (bug === "miscount") {
    await using publisher = await cluster.connect();
    await publisher.queue(bad.name).publish("detects").catch(() => {});
  }

  await stage.quarantine();
  // An operator does not repeat the command that lifts a quarantine.
  if (kind !== "liftQuarantine") await propose();
  await using again = await cluster.connect();
  await again.queue(neighbor).publish("after");
  const messages = await Array.fromAsync(again.queue(neighbor).peek());
  assertEquals(messages.map((message) => message.text()), ["before", "after"]);
  assertEquals((await again.queue(stage.good.name).info()).ready, 1);
  await stage.serving();
}

for (const [nodes, bug, kind] of CASES) {
  Deno.test(`${nodes} node(s) resume after one repair: ${bug} in ${kind}`, () => {
    return check(nodes, kind, bug);
  });
}
