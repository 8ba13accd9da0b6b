/**
 * Consumers that let their leases expire, in virtual time.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { Consumer, Delivery, QueueSettings } from "../../../mod.ts";
import { ScenarioHarness } from "./harness.ts";

async function start(leaseMs: number, more: Partial<QueueSettings> = {}) {
  const stage = new ScenarioHarness(1, { shards: 1 });
  await stage.start();
  const admin = await stage.connect(stage.cluster.nodes, { name: "admin" });
  const worker = await stage.connect(stage.cluster.nodes, { name: "worker" });
  const settings = { leaseMs, maxDeliveries: 3, backoffFirstMs: 0, ...more };
  await stage.wait(admin.client.createQueue("jobs", settings));
  const next = async (consumer: Consumer): Promise<Delivery> =>
    (await stage.wait(consumer.next())).value!;
  return { stage, worker, jobs: admin.client.queue("jobs"), next };
}

Deno.test("a silent consumer costs a job one attempt, and the next jobs go to an idle consumer", async () => {
  const { stage, worker, jobs, next } = await start(2_000);
  worker.client.queue("jobs").consume({ prefetch: 1 }).next().catch(() => {});
  await stage.pass(500);
  stage.cut([worker.machine], stage.cluster.nodes.map(({ machine }) => machine));
  await stage.wait(jobs.publish("job-0"));
  await stage.pass(7_000);
  const idle = jobs.consume();
  await stage.wait(jobs.publishBatch([{ body: "job-1" }, { body: "job-2" }]));
  const deliveries = [await next(idle), await next(idle), await next(idle)];
  assertEquals(deliveries.map((one) => [one.offset, one.deliveryCount]), [[0, 2], [1, 1], [2, 1]]);
  await stage.wait(Promise.all(deliveries.map((one) => one.ack())));
  stage.cluster.network.healAll();
  await stage.end();
});

Deno.test("a paused host with three workers costs a job one attempt, and they all resume", async () => {
  const { stage, jobs } = await start(1_000);
  const { nodes, network } = stage.cluster;
  const paused = [];
  for (const name of ["a", "b", "c"]) {
    const { client, machine } = await stage.connect(nodes, { name });
    paused.push({ machine, first: client.queue("jobs").consume({ prefetch: 1 }).next() });
  }
  await stage.pass(500);
  const healthy = jobs.consume({ prefetch: 1 });
  const received = healthy.next();
  await stage.pass(500);
  stage.cut(paused.map(({ machine }) => machine), nodes.map(({ machine }) => machine));
  await stage.wait(jobs.publish("job-0"));
  const delivery = (await stage.wait(received)).value!;
  assertEquals(delivery.deliveryCount, 2);
  await stage.wait(delivery.ack());
  await stage.wait(healthy.close());
  network.healAll();
  await stage.wait(jobs.publishBatch(paused.map((_, i) => ({ body: `job-${i + 1}` }))));
  const resumed = (await stage.wait(Promise.all(paused.map(({ first }) => first))))
    .map(({ value }) => value!);
  assertEquals(resumed.map(({ offset }) => offset).sort(), [1, 2, 3]);
  await stage.wait(Promise.all(resumed.map((one) => one.ack())));
  await stage.end();
});

Deno.test("idle consumers that ping the leader get their deliveries without a withdrawal", async () => {
  const { stage, worker, jobs } = await start(1_000);
  const firsts = [0, 1].map(() => worker.client.queue("jobs").consume({ prefetch: 1 }).next());
  await stage.pass(5_000);
  await stage.wait(jobs.publishBatch([{ body: "job-0" }, { body: "job-1" }]));
  const [shard] = stage.cluster.raftChecker.shards(0).filter(({ leading }) => leading);
  const { appliedIndex } = shard!.machine;
  const deliveries = await stage.wait(Promise.all(firsts));
  assertEquals(shard!.machine.appliedIndex, appliedIndex);
  await stage.wait(Promise.all(deliveries.map(({ value }) => value!.ack())));
  await stage.end();
});

Deno.test("the only consumer gets a message that it never settles until it is dead-lettered", async () => {
  const { stage, worker, jobs, next } = await start(200);
  const consumer = worker.client.queue("jobs").consume({ prefetch: 1, extendForMs: 0 });
  await stage.wait(jobs.publishBatch([{ body: "job-0" }, { body: "job-1" }]));
  const deliveries: Delivery[] = [];
  while (deliveries.length < 4) deliveries.push(await next(consumer));
  assertEquals(
    deliveries.map((one) => [one.offset, one.deliveryCount]),
    [[0, 1], [0, 2], [0, 3], [1, 1]],
  );
  await stage.end();
});

Deno.test("a silent single active consumer keeps its role until its session expires", async () => {
  const { stage, worker, jobs, next } = await start(2_000, { singleActiveConsumer: true });
  worker.client.queue("jobs").consume({ prefetch: 1 }).next().catch(() => {});
  await stage.pass(500);
  const standby = jobs.consume();
  stage.cut([worker.machine], stage.cluster.nodes.map(({ machine }) => machine));
  await stage.wait(jobs.publish("job-0"));
  // The node closes a silent connection after 30 s, and the session expires 30 s later.
  await stage.pass(55_000);
  assertEquals((await stage.wait(jobs.info())).ready, 1);
  const delivery = await next(standby);
  assertEquals(delivery.deliveryCount, 2);
  await stage.wait(delivery.ack());
  stage.cluster.network.healAll();
  await stage.end();
});

Deno.test("an unresponsive consumer resumes although the leader fails before its probe", async () => {
  const { stage, worker, jobs, next } = await start(2_000);
  const consumer = worker.client.queue("jobs").consume({ prefetch: 1, extendForMs: 0 });
  await stage.wait(jobs.publish("job-0"));
  await next(consumer);
  const { leader, cluster } = stage;
  const shards = cluster.raftChecker.shards(0);
  await stage.until(() => shards.some(({ machine }) => machine.effects.unresponsive.length > 0));
  leader.kill();
  const delivery = await next(consumer);
  assertEquals(delivery.deliveryCount, 2);
  await stage.wait(delivery.ack());
  leader.start();
  await stage.end();
});

Deno.test("a probe reaches a consumer whose requests a follower relays", async () => {
  const { stage, jobs, next } = await start(2_000);
  const relayed = await stage.connect(stage.followers, { name: "relayed" });
  stage.cut([relayed.machine], [stage.leader.machine]);
  const consumer = relayed.client.queue("jobs").consume({ prefetch: 1, extendForMs: 0 });
  await stage.wait(jobs.publish("job-0"));
  let delivery = await next(consumer);
  while (delivery.deliveryCount < 3) delivery = await next(consumer);
  await stage.wait(delivery.ack());
  stage.cluster.network.healAll();
  await stage.end();
});
