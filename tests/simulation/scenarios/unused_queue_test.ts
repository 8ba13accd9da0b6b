/**
 * Scenario tests for queues that are deleted after a period without consumers.
 *
 * @module
 */

import { assert } from "@std/assert";
import type { Client } from "../../../client/mod.ts";
import { ScenarioHarness } from "./harness.ts";

/**
 * A consumer that attaches within this time before a queue expires may be too late to prevent the
 * deletion.
 */
const LATE_MS = 1_000;

/** A queue that is used now and then. */
interface Used {
  readonly name: string;
  readonly removeUnusedMs: number;
  readonly uses: { readonly beganMs: number; endedMs: number }[];
  isGone: boolean;
}

Deno.test("an unused queue is deleted eventually and never early, across failovers", async () => {
  let uses = 0;
  for (let seed = 1; seed <= 4; seed++) {
    const stage = new ScenarioHarness(seed, { shards: 3 });
    const { world, cluster } = stage;
    for (const node of cluster.nodes) node.start();
    const { client } = await stage.connect(cluster.nodes, { name: "client" });
    // The cluster accepts the setting once all nodes have connected to each other.
    await stage.pass(3_000);
    const endMs = world.nowMs + 60_000;
    const queues: Used[] = [];
    for (let i = 0; i < 8; i++) {
      const removeUnusedMs = [2_000, 5_000, 12_000][i % 3]!;
      const name = `replies-${i}`;
      await stage.wait(client.createQueue(name, { removeUnusedMs, partitions: 1 + i % 2 }));
      const now = { beganMs: world.nowMs, endedMs: world.nowMs };
      queues.push({ name, removeUnusedMs, uses: [now], isGone: false });
    }
    const visitors = queues.map(async (queue) => {
      for (;;) {
        await world.timeline.pass(world.random.between(0, 1.2 * queue.removeUnusedMs));
        if (queue.isGone || world.nowMs > endMs) return;
        const use = { beganMs: world.nowMs, endedMs: Infinity };
        queue.uses.push(use);
        await useOnce(client, queue.name, world.random.chance(0.5)).then(() => {
          use.endedMs = world.nowMs;
          uses++;
        }, () => queue.uses.splice(queue.uses.indexOf(use), 1));
      }
    });
    const watch = () => {
      const catalog = newestCatalog(stage);
      for (const queue of queues) {
        if (queue.isGone || catalog.find(queue.name)?.state === "ready") continue;
        queue.isGone = true;
        const { endedMs } = queue.uses.findLast(({ beganMs }) => beganMs <= world.nowMs - LATE_MS)!;
        // A node measures the idle time on its own clock, which can run fast.
        const rate = Math.max(...cluster.nodes.map(({ machine }) => machine.rate));
        const idleMs = (world.nowMs - endedMs) * rate;
        const what = `seed ${seed}: ${queue.name} ended ${idleMs} ms after its last use`;
        assert(idleMs >= queue.removeUnusedMs, what);
      }
    };
    while (world.nowMs < endMs) {
      await stage.pass(50);
      watch();
      if (world.random.chance(0.002)) cluster.leaders[0]?.kill();
      for (const node of cluster.nodes) node.start();
    }
    await stage.wait(Promise.all(visitors));
    await stage.until(() => {
      watch();
      return queues.every(({ isGone }) => isGone);
    });
    await stage.wait(client.close());
    await stage.end();
  }
  assert(uses > 50, `${uses}`);
});

/** Opens a consumer briefly, or receives once. */
async function useOnce(client: Client, queue: string, byReceiving: boolean): Promise<void> {
  if (byReceiving) return void await client.queue(queue).receive({ waitMs: 100 });
  for await (const delivery of client.queue(queue).consume({ drain: true })) await delivery.ack();
}

/** The queues on the replica that has applied the most entries. */
function newestCatalog({ cluster }: ScenarioHarness) {
  const machines = cluster.raftChecker.shards(0).map(({ machine }) => machine);
  return machines.reduce((a, b) => a.appliedIndex > b.appliedIndex ? a : b).catalog!;
}
