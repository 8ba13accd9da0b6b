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
    await stage.wait(client.createQueue(queue, { partitions: 2, resultTtlMs: 3_600_000 }));
  }
  const batch = await stage.wait(
    client.batches.create({ completion: { queue: "done", body: "end" } }),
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
      const { state, total, succeeded } = await client.batches.status(job.batchId!);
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

  // A listing continues across failovers.
  const members = client.batches.members(batch.id);
  const { value: head } = await stage.wait(members.next());
  await failOver(stage);
  const listed = [head!, ...await stage.wait(Array.fromAsync(members))];
  assertEquals(new Set(listed.map(({ id }) => id)).size, 80);
  assertEquals(listed.map(({ state }) => state), Array(80).fill("completed"));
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
  assertEquals((await stage.wait(caller.client.batches.cancel(batch.id))).state, "canceled");
  stage.cut([caller.machine], stage.cluster.nodes.map(({ machine }) => machine));
  for (const node of stage.cluster.nodes) node.kill();
  for (const node of stage.cluster.nodes) node.start();
  await stage.pass(10_000);
  for (const queue of queues) {
    assertEquals((await stage.wait(client.queue(queue).info())).purged, 20);
  }
  assertEquals((await stage.wait(client.queue("done").info())).ready, 0);
  await stage.wait(client.queue("done.dead").work(() => {}, { maxJobs: 1 }));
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
  assertEquals((await stage.wait(client.batches.status(batch.id))).state, "open");
  await stage.end();
});

Deno.test("members whose verdict is late cost no job of a newer batch or another publisher", async () => {
  const { stage, client } = await start(4);
  const { nodes, raftChecker } = stage.cluster;
  const leaderOf = (shard: number) =>
    nodes[raftChecker.shards(shard).findIndex(({ leading }) => leading)]!;
  await stage.until(() => new Set([0, 1, 2].map(leaderOf)).size === 3);
  for (const [queue, shard] of [["ends", 1], ["mails", 2]] as const) {
    await stage.wait(client.createQueue(queue));
    await stage.wait(client.queue(queue).move({ shards: [shard] }));
  }
  const mails = client.queue("mails");
  const keys = [
    { unique: "live" },
    { unique: "window", uniqueForMs: 600_000 },
    { unique: "burst", debounceMs: 5_000 },
  ];
  let count = 0;
  const create = (unique?: string) =>
    stage.wait(
      client.batches.create({ completion: { queue: "ends", body: `end-${count++} ` }, unique }),
    );
  const add = (name: string, batchTicket?: string) =>
    stage.wait(
      Promise.all(
        keys.map((key) => mails.publish(`${name}-${key.unique}`, { ...key, batchTicket })),
      ),
    );
  const [canceled, replaced] = [await create(), await create("import")];
  await add("canceled", canceled.ticket);
  await stage.pass(100);

  // Both leaders keep their majority, but no verdict gets from one to the other.
  stage.cut([leaderOf(1).machine], [leaderOf(2).machine]);
  await stage.wait(client.batches.cancel(canceled.id));
  const newer = await create("import");
  await add("newer", newer.ticket);
  await add("other");
  await add("replaced", replaced.ticket);
  await stage.wait(newer.seal({ count: keys.length }));
  await stage.pass(200);
  stage.cluster.network.healAll();
  assertEquals((await stage.wait(mails.info())).purged, 0);

  await stage.pass(20_000);
  const ran: string[] = [];
  await stage.wait(mails.work((job) => void ran.push(job.text()), { drain: true }));
  const expected = ["newer", "other"].flatMap((name) => keys.map((key) => `${name}-${key.unique}`));
  assertEquals(ran.sort(), expected.sort());
  const { state, succeeded } = await stage.wait(client.batches.wait(newer.id));
  assertEquals([state, succeeded], ["completed", keys.length]);
  for (const queue of ["ends", "ends.dead"]) {
    await stage.wait(client.queue(queue).work(() => {}, { maxJobs: 1 }));
  }
  await stage.end();
});
