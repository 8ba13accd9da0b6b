/**
 * Leases that a client cannot prove, and the fencing token of `docs/guide/guarantees.md`.
 *
 * @module
 */

import { assert, assertEquals, assertInstanceOf } from "@std/assert";
import { type Delivery, LeaseExpiredError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("the signal of a purged job aborts, and the worker counts it as lost", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("jobs");
  await queue.publish("job");
  let given: AbortSignal | undefined;
  const report = queue.work((_job, signal) => {
    given = signal;
    return new Promise((resolve) => signal.addEventListener("abort", resolve));
  }, { maxJobs: 1, leaseMs: 3_000 });
  await until("the job starts", () => given !== undefined);
  await queue.purge({ leased: true });
  const { acked, lost } = await report;
  assertInstanceOf(given!.reason, LeaseExpiredError);
  assertEquals([acked, lost], [0, 1]);
});

for (
  const { name, order, leaseMs, expectedMs } of [
    { name: "follows an earlier change", order: "edit, attach, start", expectedMs: 6_000 },
    { name: "follows a change while it is idle", order: "attach, edit, start", expectedMs: 6_000 },
    { name: "follows a change while a job runs", order: "attach, start, edit", expectedMs: 6_000 },
    { name: "keeps its own", order: "attach, start, edit", leaseMs: 9_000, expectedMs: 9_000 },
  ]
) {
  Deno.test(`the lease duration of a worker ${name}`, async () => {
    await using cluster = await TestCluster.start(1, { shards: 1 });
    await using admin = await cluster.connect();
    await admin.createQueue("jobs", { leaseMs: 60_000 });
    // The session timeout limits a proof, and would cause extensions of its own.
    await using client = await cluster.connect(1, "worker", { sessionTimeoutMs: 120_000 });
    const finished = Promise.withResolvers<void>();
    let id = "";
    let report: Promise<{ acked: number; lost: number }> | undefined;
    for (const step of order.split(", ")) {
      if (step === "edit") await admin.editQueue("jobs", { leaseMs: 6_000 });
      else if (step === "attach") {
        report = client.queue("jobs").work((job) => {
          id = job.id;
          return finished.promise;
        }, { maxJobs: 1, leaseMs });
        await until("it attaches", async () => (await admin.queue("jobs").info()).consumers === 1);
      } else {
        await admin.queue("jobs").publish("job");
        await until("the job starts", () => id !== "");
      }
    }
    await cluster.advance(8_000);
    const { lease, deliveryCount } = (await admin.message(id)).message!;
    finished.resolve();
    const { acked, lost } = await report!;
    const durationMs = lease && lease.endsAtMs - lease.sinceMs;
    assertEquals([durationMs, deliveryCount, acked, lost], [expectedMs, 1, 1, 0]);
  });
}

Deno.test("partition, offset and delivery count grow with every delivery of a key", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("jobs", { order: "key", backoffFirstMs: 0 });
  const queue = client.queue("jobs");
  await using consumer = queue.consume();
  const keys = ["a", "b", "c", "d", "e", "f"];
  const tokens = new Map<string | undefined, bigint>();
  const publish = () => queue.publishBatch(keys.map((key) => ({ key, body: "x" })));
  async function settleEach(settle: (delivery: Delivery) => Promise<unknown>): Promise<void> {
    const deliveries: Delivery[] = [];
    while (deliveries.length < keys.length) deliveries.push((await consumer.next()).value!);
    for (const { key, partition, offset, deliveryCount } of deliveries) {
      const token = BigInt(partition) << 96n | BigInt(offset) << 32n | BigInt(deliveryCount);
      assert(token > (tokens.get(key) ?? 0n), `${key}: ${partition}/${offset}/${deliveryCount}`);
      tokens.set(key, token);
    }
    await Promise.all(deliveries.map(settle));
  }
  await publish();
  await publish();
  await settleEach((delivery) => delivery.nack());
  await settleEach((delivery) => delivery.release());
  await settleEach((delivery) => delivery.ack());
  await settleEach((delivery) => delivery.reject());
  const deadLetters = async () =>
    (await client.queue("jobs.dead").info().catch(() => undefined))?.ready === keys.length;
  await until("the dead letters arrive", deadLetters);
  await queue.redriveDeadLetters();
  await settleEach((delivery) => delivery.nack());
  await queue.move({ shards: [1 - (await queue.info()).partitions[0]!.shard] });
  await settleEach((delivery) => delivery.ack());
  for (const partitions of [2, 5]) {
    await client.editQueue("jobs", { partitions });
    await publish();
    await settleEach((delivery) => delivery.ack());
    await until("the queue has grown", async () => (await queue.info()).growingFrom === undefined);
  }
  assert([...tokens.values()].some((token) => token >> 96n > 1n));
});
