/** States that a bug has damaged stay readable, and queues work around a quarantined partition. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { flowmq } from "../../../cli/_testing.ts";
import { LoggedMessages } from "../../../cli/node/logged_messages.ts";
import { FlowMQError, type Queue } from "../../../mod.ts";
import { Stage } from "../../../tests/cluster/halted_stage.ts";
import { plantCommandBug, purges } from "../../../tests/cluster/planted_bug.ts";
import { ShardTables } from "../../queue/machine/shard_tables.ts";
import { invariant } from "../../queue/structures/invariant.ts";
import { decodeMachine, encodeMachine, MalformedStateError } from "../snapshots/machine_codec.ts";
import { recoverNode } from "./recover_node.ts";
import { planRecovery } from "./recovery_plan.ts";
import { inspectSurvivor } from "./survivor.ts";

/** Makes a method of the tables of shard 1 find a broken invariant. */
function breakInvariant(method: "checkInvariants" | "finishRestore"): Disposable {
  const original = ShardTables.prototype[method];
  const set = (value: unknown) => void Object.assign(ShardTables.prototype, { [method]: value });
  set(function (this: ShardTables, argument: never) {
    invariant(this.shard !== 1, "planted");
    original.call(this, argument);
  });
  return { [Symbol.dispose]: () => set(original) };
}

function snapshotIndex({ replicas }: Stage): number {
  return replicas.get(1)!.store.storedSnapshot?.index ?? 0;
}

async function publishUntil(stage: Stage, isDone: () => boolean): Promise<void> {
  while (!isDone()) {
    await stage.bad.publish("x".repeat(10_000));
    await stage.cluster.advance(100);
  }
}

const smallSnapshots = { limits: { snapshotBytes: 20_000 } };

Deno.test("a snapshot that cannot be loaded does not replace the last good one", async () => {
  await using stage = await Stage.start(1, 1, smallSnapshots);
  await publishUntil(stage, () => snapshotIndex(stage) > 0);
  const good = snapshotIndex(stage);
  {
    using _ = breakInvariant("finishRestore");
    await publishUntil(stage, () => stage.errors.length > 0 || snapshotIndex(stage) > good);
    assertEquals(snapshotIndex(stage), good);
    assertStringIncludes(`${stage.errors[0]!.error}`, "planted");
  }
  await publishUntil(stage, () => snapshotIndex(stage) > good);
});

Deno.test("a snapshot that breaks an invariant is read by the tools and the node, with a warning", async () => {
  await using stage = await Stage.start(3, 1, smallSnapshots);
  const { cluster, bad } = stage;
  await publishUntil(stage, () => snapshotIndex(stage) > 0);
  const { ready } = await bad.info();
  using _bug = plantCommandBug(purges(bad.name));
  const { shard, index, term } = await stage.purge();
  for (const node of [1, 2, 3]) await cluster.stopNode(node);
  using _ = breakInvariant("checkInvariants");
  const files = cluster.disk(1);

  const dump = new LoggedMessages(files, "/data/shard-1", 1);
  assertEquals([...dump.read(bad.name)].length, ready);
  assertStringIncludes(dump.warning!, "planted");
  assertStringIncludes((await stage.skip(1, { shard, index, term })).warning!, "planted");
  const survivor = inspectSurvivor(files, "/data");
  assertStringIncludes(survivor.shards[1]!.warning!, "planted");
  const runtime = { files, clock: { now: Date.now }, random: Math.random, processId: 1 };
  await recoverNode(runtime, "/data", survivor, planRecovery([survivor]));

  stage.errors.length = 0;
  await cluster.startNode(1);
  await using client = await cluster.connect();
  assertEquals((await client.queue(bad.name).info()).ready, ready);
  assertEquals(stage.errors, [{ shard: 1 }]);
  // A follower rejects such a snapshot, and keeps its own state.
  const state = encodeMachine(stage.replicas.get(1)!.machine.capture().parts());
  await assertRejects(async () => await decodeMachine(1, state), MalformedStateError, "planted");
});

/** Quarantines one partition of a queue that has four, and returns its number. */
async function quarantineOne(stage: Stage, queue: Queue): Promise<number> {
  const { partitions } = await stage.client.createQueue(queue.name, { partitions: 4 });
  const { id, number } = partitions.find(({ shard }) => shard === 1)!;
  for (let i = 0; i < 4; i++) await queue.publish("before");
  using _ = plantCommandBug(purges(stage.bad.name));
  await stage.purge();
  await stage.repair(1, { ...await stage.halted(), quarantine: id });
  await stage.serving();
  return number;
}

Deno.test("keyless messages avoid a quarantined partition until it is lifted", async () => {
  await using stage = await Stage.start(1);
  const { cluster, client } = stage;
  const running = client.queue("wide");
  const frozen = await quarantineOne(stage, running);
  const run = (...words: string[]) => flowmq([...words, "-s", cluster.server()]);
  const partitionsOf = async (queue: Queue) => {
    const used = new Set<number>();
    for (let i = 0; i < 12; i++) {
      used.add((await queue.publish("x")).partition);
    }
    return [...used].sort();
  };
  const healthy = [0, 1, 2, 3].filter((number) => number !== frozen);

  await using fresh = await cluster.connect();
  assertEquals(await partitionsOf(fresh.queue("wide")), healthy);
  for (let i = 0; i < 12; i++) assertEquals((await run("pub", "wide", "x")).code, 0);
  // A publisher that is already running learns of the quarantine from one rejection.
  const error = await assertRejects(() => partitionsOf(running), FlowMQError, "is quarantined");
  assertEquals(error.maybeApplied, false);
  await cluster.advance(100);
  assertEquals(await partitionsOf(running), healthy);
  const keyed = Array.from({ length: 20 }, (_, i) => ({ key: `${i}`, body: "x" }));
  await assertRejects(() => running.publishBatch(keyed), FlowMQError);

  await run("quarantine", "lift", "--shard=1");
  await cluster.advance(2_000);
  await partitionsOf(running);
  assertEquals(await partitionsOf(running), [0, 1, 2, 3]);
});

Deno.test("a consumer serves the healthy partitions, and the quarantined one after the lift", async () => {
  await using stage = await Stage.start(1);
  const { cluster, client } = stage;
  const queue = client.queue("wide");
  const frozen = await quarantineOne(stage, queue);
  const run = (...words: string[]) => flowmq([...words, "-s", cluster.server()]);

  // A drain must not report that the queue is empty.
  const drain = await run("sub", "wide", "--no-wait");
  assertEquals(drain.stdout, "before\n".repeat(3));
  assert(drain.code !== 0);
  assertStringIncludes(drain.stderr.join(), "is quarantined");

  await using other = await cluster.connect();
  await using consumer = other.queue("wide").consume();
  await cluster.advance(10_000);
  await other.queue("wide").publish("during");
  const { value: during } = await consumer.next();
  assertEquals(during!.text(), "during");
  await run("quarantine", "lift", "--shard=1");
  const { value: lifted } = await consumer.next();
  assertEquals([lifted!.text(), lifted!.partition], ["before", frozen]);
});
