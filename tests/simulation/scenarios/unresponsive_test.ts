/**
 * Consumers that let their leases expire, in virtual time.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { Consumer, Delivery } from "../../../mod.ts";
import { ScenarioHarness } from "./harness.ts";

async function start(leaseMs: number) {
  const stage = new ScenarioHarness(1, { shards: 1 });
  await stage.start();
  const admin = await stage.connect(stage.cluster.nodes, { name: "admin" });
  const worker = await stage.connect(stage.cluster.nodes, { name: "worker" });
  const settings = { leaseMs, maxDeliveries: 3, backoffFirstMs: 0 };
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
