/**
 * Job cancellation under faults, in virtual time.
 *
 * @module
 */

import { assert, assertEquals, assertInstanceOf, assertRejects } from "@std/assert";
import { type Delivery, JobCanceledError } from "../../../mod.ts";
import { ScenarioHarness } from "./harness.ts";

/** A cluster with two jobs in a queue whose leases are too long to be extended in a test. */
async function startWithJobs() {
  const stage = new ScenarioHarness(1, { shards: 1 });
  await stage.start();
  const admin = await stage.connect(stage.cluster.nodes, { name: "admin" });
  const worker = await stage.connect(stage.cluster.nodes, { name: "worker" });
  await stage.wait(admin.client.createQueue("jobs", { leaseMs: 600_000, maxDeliveries: 1 }));
  await stage.wait(admin.client.queue("jobs").publishBatch([{ body: "job-0" }, { body: "job-1" }]));
  return { stage, admin, worker, queue: worker.client.queue("jobs") };
}

Deno.test("a canceled handler is aborted at once, keeps its slot while it unwinds, and is no failure", async () => {
  const { stage, admin, queue } = await startWithJobs();
  const signals: AbortSignal[] = [];
  const failures: unknown[] = [];
  const unwound = Promise.withResolvers<void>();
  const report = queue.work(async (job, signal) => {
    signals.push(signal);
    if (job.offset > 0) return;
    await unwound.promise;
    throw new Error("interrupted");
  }, { maxJobs: 2, onFailure: (error) => void failures.push(error) });
  await stage.until(() => signals.length === 1);
  assertEquals(await stage.wait(admin.client.cancelJob("jobs/0/0")), "canceledRunning");
  await stage.pass(20);
  assertInstanceOf(signals[0]!.reason, JobCanceledError);
  await stage.pass(2_000);
  assertEquals(signals.length, 1);
  unwound.resolve();
  const { acked, canceled, lost, nacked } = await stage.wait(report);
  assertEquals([acked, canceled, lost, nacked, failures], [1, 1, 0, 0, []]);
  const again = ["jobs/0/0", "jobs/0/1"].map((id) => admin.client.cancelJob(id));
  assertEquals(await stage.wait(Promise.all(again)), ["alreadyCanceled", "finished"]);
  await stage.end();
});

Deno.test("a consumer that missed the push is notified when it reattaches, and drops its prefetched job", async () => {
  const { stage, admin, worker, queue } = await startWithJobs();
  const consumer = queue.consume({ prefetch: 2 });
  const delivery = (await stage.wait(consumer.next())).value!;
  const { cancelSignal } = delivery;
  stage.cut([worker.machine], stage.cluster.nodes.map(({ machine }) => machine));
  for (const id of ["jobs/0/0", "jobs/0/1"]) await stage.wait(admin.client.cancelJob(id));
  await stage.wait(admin.client.queue("jobs").publish("job-2"));
  assert(!delivery.isCanceled);
  stage.reset(worker.machine);
  stage.cluster.network.healAll();
  await stage.pass(2_000);
  assertInstanceOf(cancelSignal.reason, JobCanceledError);
  await assertRejects(() => stage.wait(delivery.ack()), JobCanceledError, "jobs/0/0");
  assertInstanceOf((await stage.wait(delivery.nack())).failure, JobCanceledError);
  assertEquals((await stage.wait(consumer.next())).value!.offset, 2);
  await stage.end();
});

Deno.test("an ack that races with a cancellation fails exactly if the job is canceled, and then publishes nothing", async () => {
  const { stage, admin, queue } = await startWithJobs();
  await stage.wait(admin.client.createQueue("results"));
  const bodies = Array.from({ length: 28 }, (_, i) => ({ body: `job-${i + 2}` }));
  await stage.wait(queue.publishBatch(bodies));
  const consumer = queue.consume({ prefetch: 30 });
  const outcomes = new Set<string>();
  let published = 0;
  for (let i = 0; i < 30; i++) {
    const delivery: Delivery = (await stage.wait(consumer.next())).value!;
    const publish = i % 2 === 0 ? [] : [{ queue: "results", body: `result-${i}` }];
    const ack = () => delivery.ack({ publish }).then(() => "acked", (error) => error.name);
    // The lead of the ack shrinks, and then that of the cancellation grows.
    const early = i < 10 ? ack() : undefined;
    if (i < 10) await stage.pass((10 - i) / 2);
    const canceling = admin.client.cancelJob(delivery.id);
    await stage.pass(Math.max(0, i - 10) / 2);
    const acking = early ?? ack();
    const outcome = (await stage.wait(Promise.all([canceling, acking]))).join(" ");
    if (outcome === "finished acked") published += publish.length;
    outcomes.add(outcome);
  }
  assertEquals([...outcomes].sort(), ["canceledRunning JobCanceledError", "finished acked"]);
  await stage.pass(1_000);
  assertEquals((await stage.wait(admin.client.queue("results").info())).published, published);
  await stage.end();
});

Deno.test("a job that is canceled in the turn of its delivery never reaches the consumer", async () => {
  const { stage, admin, queue } = await startWithJobs();
  await stage.wait(queue.publish("job-2"));
  const consumer = queue.consume({ prefetch: 1 });
  await stage.wait(consumer.next());
  const next = consumer.next();
  // Canceling the first job returns the credit, which leases the second.
  const both = ["jobs/0/0", "jobs/0/1"].map((id) => admin.client.cancelJob(id));
  assertEquals(await stage.wait(Promise.all(both)), ["canceledRunning", "canceledRunning"]);
  assertEquals((await stage.wait(next)).value!.offset, 2);
  await stage.end();
});

Deno.test("a cancellation whose response is lost in a failover is reported as this call's own", async () => {
  const { stage, admin } = await startWithJobs();
  const { leader, followers } = stage;
  const canceled = stage.world.counters;
  const canceling = admin.client.cancelJob("jobs/0/0", { timeoutMs: 50_000 });
  await stage.until(() => canceled.get("queue: ready messages canceled") === 1);
  stage.cut([leader.machine], [admin.machine, ...followers.map(({ machine }) => machine)]);
  stage.reset(admin.machine);
  assertEquals(await stage.wait(canceling), "canceledWaiting");
  assert(stage.cluster.leaders.some((node) => node !== leader));
  stage.cluster.network.healAll();
  await stage.end();
});
