/**
 * Job batches under faults, in virtual time. `JobBatchModel` checks that none completes early.
 *
 * @module
 */

import { assertEquals, assertRejects } from "@std/assert";
import { ErrorCode, FlowMQError } from "../../../mod.ts";
import { ScenarioHarness } from "./harness.ts";

async function start(seed: number) {
  const stage = new ScenarioHarness(seed, { shards: 3 });
  await stage.start();
  const options = { name: "app", requestTimeoutMs: 60_000 };
  const { client, machine } = await stage.connect(stage.cluster.nodes, options);
  for (const queue of ["parents", "children", "done"]) {
    await stage.wait(client.createQueue(queue, { partitions: 2 }));
  }
  const batch = await stage.wait(
    client.createBatch({ completion: { queue: "done", body: "end" } }),
  );
  return { stage, client, machine, batch };
}

/** Kills each node in turn, and so the leader of every shard. */
async function failOver(stage: ScenarioHarness): Promise<void> {
  for (const node of stage.cluster.nodes) {
    await stage.pass(15);
    node.kill();
    await stage.pass(1_500);
    node.start();
    await stage.pass(500);
  }
}

Deno.test("a batch with children completes exactly once through failovers and a move", async () => {
  const { stage, client, batch } = await start(1);
  const seen: unknown[] = [];
  const work = [
    client.queue("parents").work(async (job) => {
      const publish = [{ queue: "children", body: `child-of-${job.text()}`, joinBatch: true }];
      await job.ack({ publish });
    }, { maxJobs: 40 }),
    client.queue("children").work(() => {}, { maxJobs: 40 }),
    client.queue("done").work(async (job) => {
      const { state, total, succeeded } = await client.batch(job.batchId!);
      seen.push([state, total, succeeded]);
    }, { maxJobs: 1 }),
  ];
  const add = (from: number) =>
    Array.from(
      { length: 20 },
      (_, i) => batch.add("parents", `p${from + i}`, { delayMs: 300 * i }),
    );
  const first = add(0);
  await failOver(stage);
  await stage.wait(
    Promise.all([...first, client.queue("done").move(), client.queue("parents").move()]),
  );
  const rest = Promise.all([...add(20), batch.seal()]);
  await failOver(stage);
  await stage.wait(Promise.all([rest, ...work]));
  assertEquals(seen, [["completed", 80, 80]]);
  assertEquals((await stage.wait(client.queue("done").info())).published, 1);
  await stage.end();
});

Deno.test("a cancellation reaches all members although its caller is gone and all nodes crash", async () => {
  const { stage, client, batch } = await start(2);
  const queues = ["parents", "children"];
  await stage.wait(Promise.all(
    Array.from({ length: 40 }, (_, i) => batch.add(queues[i % 2]!, `m${i}`, { key: `${i}` })),
  ));
  await stage.pass(100);
  const caller = await stage.connect(stage.cluster.nodes, { name: "caller" });
  assertEquals((await stage.wait(caller.client.cancelBatch(batch.id))).state, "canceled");
  stage.cut([caller.machine], stage.cluster.nodes.map(({ machine }) => machine));
  for (const node of stage.cluster.nodes) node.kill();
  for (const node of stage.cluster.nodes) node.start();
  await stage.pass(10_000);
  for (const queue of queues) {
    assertEquals((await stage.wait(client.queue(queue).info())).purged, 20);
  }
  await stage.wait(client.queue("done").work(() => {}, { maxJobs: 1 }));
  await stage.end();
});

Deno.test("seal() refuses to guess after an add whose outcome is unknown", async () => {
  const { stage, client, machine, batch } = await start(3);
  await stage.wait(batch.add("parents", "first", { key: "k" }));
  stage.cut([machine], stage.cluster.nodes.map(({ machine }) => machine));
  const adding = assertRejects(() => batch.add("parents", "second", { key: "k", timeoutMs: 500 }));
  const error = await assertRejects(() => stage.wait(batch.seal()), FlowMQError);
  assertEquals(error.code, ErrorCode.batchInDoubt);
  await adding;
  stage.cluster.network.healAll();
  assertEquals((await stage.wait(client.batch(batch.id))).state, "open");
  await stage.end();
});
