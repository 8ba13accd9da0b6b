import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { withNode } from "../../cli/_testing.ts";
import { captureWarnings } from "../../client/_testing.ts";
import { FlowMQError, type Queue } from "../../mod.ts";
import { startTestBroker } from "../../testing/mod.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

const HOUR_MS = 3_600_000;

/** Acks all deliverable messages, and returns their bodies. */
async function drain(queue: Queue): Promise<string> {
  const bodies: string[] = [];
  for (let some; (some = await queue.receive({ max: 10, waitMs: 0 })).length > 0;) {
    await queue.settle(some.map(({ leaseId }) => ({ leaseId, operation: "ack" })));
    bodies.push(...some.map((one) => one.text()));
  }
  return bodies.sort().join();
}

Deno.test("the cooldown of a key uses no attempt, and survives a failover and a move", async () => {
  await using cluster = await TestCluster.start(3, { shards: 2 });
  const leader = await cluster.leader();
  await using client = await cluster.connect(leader % 3 + 1);
  await client.createQueue("hooks", { fairKeys: true, partitions: 2, maxDeliveries: 1 });
  const queue = client.queue("hooks");
  const { id } = await queue.publish("a1", { key: "a" });
  await queue.work((job) => job.cooldown({ forMs: HOUR_MS }), { maxJobs: 1 });
  for (const body of ["a2", "b1", "c1"]) await queue.publish(body, { key: body[0] });
  await cluster.stopNode(leader);
  await queue.move({ shards: [1] });
  await queue.move({ shards: [0] });
  assertEquals(await drain(queue), "b1,c1");
  assertEquals((await client.explain(id))[0]!.reason, "keyCooldown");
  const { cooldowns: [cooldown] } = await queue.cooldowns();
  assertEquals(await queue.cooldown({ key: "a", forMs: 1 }), cooldown);
  assertEquals(await queue.liftCooldowns({ key: "b" }), false);
  assertEquals(await queue.liftCooldowns({ key: "a" }), true);
  assertEquals(await drain(queue), "a1,a2");
});

Deno.test("the cooldown of a queue pauses every partition of the test broker", async () => {
  await using broker = await startTestBroker();
  await using client = await broker.connect();
  await client.createQueue("calls", { partitions: 3 });
  const queue = client.queue("calls");
  await queue.publish("first");
  const until = broker.now() + HOUR_MS;
  await queue.work((job) => job.cooldown({ until }), { maxJobs: 1 });
  for (const key of "abcdef") await queue.publish(key, { key });
  const runs: [atMs: number, failures: number][] = [];
  const worker = queue.work((job) => void runs.push([broker.now(), job.failures]), { maxJobs: 7 });
  await broker.advance(2 * HOUR_MS);
  await worker;
  assert(runs.every(([atMs, failures]) => atMs >= until && failures === 0), String(runs));
});

Deno.test("a key's cooldown delays only the job in a queue that ignores keys", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  await client.createQueue("plain", { order: "fifo" });
  const queue = client.queue("plain");
  const { id } = await queue.publish("x", { key: "a" });
  await assertRejects(() => queue.cooldown({ key: "a", forMs: 1 }), FlowMQError, "--fair-keys");
  const warnings = await captureWarnings(async () => {
    await using consumer = queue.consume();
    const job = (await consumer.next()).value!;
    for (const options of [{}, { forMs: NaN }, { forMs: 1, until: 1 }, { forMs: 1, scope: "x" }]) {
      assertThrows(() => job.cooldown(options as never), TypeError);
    }
    const { untilMs, failure } = await job.cooldown({ forMs: HOUR_MS });
    assertEquals([untilMs, failure], [undefined, undefined]);
  });
  assertMatch(String(warnings), /failed to start a cooldown.*--fair-keys/);
  assertEquals((await client.message(id)).state, "delayed");
  assertEquals((await queue.cooldowns()).cooldowns, []);
});

Deno.test("flowmq queue cooldown starts, lists and lifts cooldowns", () =>
  withNode(async (call) => {
    await call("queue add hooks --fair-keys");
    await call("pub hooks x --key acme");
    const paused = /^key "acme" is paused until \d/;
    assertMatch((await call("queue cooldown hooks --key acme --for 1h")).stdout, paused);
    assertMatch((await call("queue cooldown hooks")).stdout, paused);
    assertMatch((await call("explain hooks")).stdout, /its key is in a cooldown until/);
    assertEquals((await call("queue cooldown hooks --lift")).stdout, "lifted\n");
    assertEquals((await call("queue cooldown hooks")).stdout, "no cooldowns\n");
  }));

Deno.test("HTTP starts, lists and lifts cooldowns", async () => {
  await using node = await HttpNode.start();
  await node.ask("PUT /v1/queues/hooks", { body: { fairKeys: true } });
  const path = "/v1/queues/hooks/cooldowns";
  assertEquals((await node.ask(`POST ${path}?key=acme`)).status, 400);
  assertEquals((await node.ask(`POST ${path}?for=1h`, { body: { key: "acme" } })).status, 400);
  const cooldown = await node.json(`POST ${path}?key=acme&for=1h`);
  assertEquals(await node.json(`GET ${path}`), { cooldowns: [cooldown], unlisted: 0 });
  assertEquals(await node.json(`DELETE ${path}?key=acme`), { lifted: true });
});

Deno.test("the cooldown of a key holds back a named producer's messages in any partition", async () => {
  await using cluster = await TestCluster.start();
  await using client = await cluster.connect();
  await client.createQueue("hooks", { fairKeys: true, partitions: 4 });
  const queue = client.queue("hooks");
  await using producer = await queue.producer("importer");
  for (const key of "abcdef") {
    await producer.publish(key, { key });
    if (key !== "f") await queue.cooldown({ key, forMs: HOUR_MS });
  }
  assertEquals(await drain(queue), "f");
  assertEquals((await queue.cooldowns()).cooldowns.length, 5);
});
