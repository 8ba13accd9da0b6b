/**
 * Scenario tests for queues that end with their client or their last consumer.
 *
 * @module
 */

import { assert, assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import { coreOf } from "../../../client/client.ts";
import { ErrorCode, FlowMQError } from "../../../client/mod.ts";
import { ScenarioHarness } from "./harness.ts";

const sessionTimeoutMs = 5_000;

async function start(seed: number): Promise<ScenarioHarness> {
  const stage = new ScenarioHarness(seed, { shards: 2 });
  for (const node of stage.cluster.nodes) node.start();
  // The feature level is raised once all nodes have connected to each other.
  await stage.pass(3_000);
  return stage;
}

/** The queue names on the replica of the catalog that has applied the most entries. */
function names({ cluster }: ScenarioHarness): string[] {
  const machines = cluster.raftChecker.shards(0).map(({ machine }) => machine);
  const newest = machines.reduce((a, b) => a.appliedIndex > b.appliedIndex ? a : b);
  return newest.catalog!.list().map(({ name }) => name);
}

Deno.test("temporary and auto-delete queues survive failovers, but not their client", async () => {
  const stage = await start(1);
  const { nodes } = stage.cluster;
  const { client, machine } = await stage.connect(nodes, { sessionTimeoutMs });
  const { client: other } = await stage.connect(nodes, {});
  await stage.wait(client.createQueue("own", { temporary: true }));
  await stage.wait(client.ensureQueue("own", { temporary: true, leaseMs: 500 }));
  await stage.wait(client.createQueue("shared", { autoDelete: true }));
  await stage.wait(client.createQueue("unconsumed", { autoDelete: true }));
  await stage.wait(other.createQueue("other", { temporary: true }));
  for (const [name, temporary] of [["own", true], ["own", false], ["shared", true]] as const) {
    const creation = () => stage.wait(other.createQueue(name, { temporary }));
    assertEquals((await assertRejects(creation, FlowMQError)).code, ErrorCode.queueLocked);
  }
  client.queue("shared").consume().next().catch(() => {});
  for (const node of nodes) {
    await stage.pass(1_000);
    node.kill();
    await stage.pass(2 * sessionTimeoutMs);
    node.start();
    await stage.pass(2_000);
  }
  assertEquals(names(stage), ["other", "own", "shared", "unconsumed"]);

  stage.cut([machine], nodes.map((node) => node.machine));
  stage.reset(machine);
  await stage.until(() => names(stage).length === 2);
  assertEquals(names(stage), ["other", "unconsumed"]);
  await stage.wait(other.close());
  await stage.until(() => names(stage).length === 1);
  await stage.wait(client.close({ timeoutMs: 100 }));
  await stage.end();
});

Deno.test("ifEmpty never deletes a confirmed message, and a crash leaves no half-deleted queue", async () => {
  const stage = await start(2);
  const { cluster: { nodes }, world: { random, timeline } } = stage;
  const { client } = await stage.connect(nodes, {});
  const { client: publisher } = await stage.connect(nodes, {});
  const outcomes = new Set<boolean>();
  for (let round = 0; round < 24; round++) {
    const name = `queue-${round}`;
    await stage.wait(client.createQueue(name));
    await stage.wait(publisher.queue(name).info());
    const after = (ms: number) => timeline.pass(random.between(0, ms));
    const published = after(30)
      .then(() => publisher.queue(name).publish(name, { create: false }))
      .then(() => true, () => false);
    const deleted = after(10)
      .then(() => client.deleteQueue(name, { ifEmpty: true }))
      .then(() => true, () => false);
    if (round % 3 === 0) {
      await stage.wait(after(15));
      nodes[round / 3 % 3]!.kill();
    }
    const [isPublished, isDeleted] = await stage.wait(Promise.all([published, deleted]));
    assert(isPublished !== isDeleted, `round ${round}: both ${isDeleted}`);
    for (const node of nodes) node.start();
    await stage.until(() => names(stage).includes(name) === isPublished);
    outcomes.add(isDeleted);
    await stage.pass(500);
  }
  assertEquals(outcomes.size, 2);
  await stage.wait(Promise.all([client.close(), publisher.close()]));
  await stage.end();
});

Deno.test("a lookup with use restarts the idle timer, and createQueue does not", async () => {
  const stage = await start(3);
  const { client } = await stage.connect(stage.cluster.nodes, {});
  const declare = () => stage.wait(client.createQueue("delay", { removeUnusedMs: 3_000 }));
  const { id } = await declare();
  for (let round = 0; round < 5; round++) {
    await stage.pass(2_500);
    const lookup = { kind: "findQueue", name: "delay", use: true } as const;
    assertEquals((await stage.wait(coreOf(client).queues.request("find", lookup, {}))).id, id);
  }
  for (let round = 0; round < 7; round++) {
    await stage.pass(1_000);
    await declare();
  }
  assert((await declare()).id > id);
  await stage.until(() => names(stage).length === 0);
  await stage.wait(client.close());
  await stage.end();
});

Deno.test("ifEmpty keeps a queue while a topic's confirmed copy is in transit to it", async () => {
  const stage = await start(4);
  const { client } = await stage.connect(stage.cluster.nodes, {});
  const topic = client.topic("news");
  await stage.wait(client.topics.create("news"));
  await stage.wait(client.createQueue("slow", { maxMessages: 1 }));
  await stage.wait(topic.subscribe("slow"));
  const first = await stage.wait(client.queue("slow").publish("first"));
  await stage.wait(topic.publish("second"));
  // The full queue rejects the copy, whose retries back off.
  await stage.pass(4_000);
  // A purge would also remove the copy.
  assert(await stage.wait(client.removeMessage(first.id)));
  const error = await stage.wait(client.deleteQueue("slow", { ifEmpty: true }).catch((e) => e));
  assertInstanceOf(error, FlowMQError);
  assertEquals(error.code, ErrorCode.queueNotEmpty);
  await stage.wait(client.close());
  await stage.end();
});
