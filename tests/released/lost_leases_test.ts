/**
 * The released client responds to a liveness probe (`liveness_probes.ts`), and ignores the failure
 * of an extension that follows their own ack.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import type { Client, Consumer, Delivery } from "../../mod.ts";
import { processTest } from "../process/process_test_case.ts";
import { until } from "../waiting.ts";
import { latestRelease } from "./released_version.ts";

/** With one shard, all consumers of a client share the session that is probed. */
const ONE_SHARD = { nodes: 1, serveArguments: ["--shards", "1"] };

processTest("the released client and lost leases", ONE_SHARD, async (test, context) => {
  const client = await test.connect("released", {}, (await latestRelease.client()).connect);
  await context.step(
    "it reattaches after a probe, and keeps its other leases and its acks",
    () => respondToProbes(client),
  );
  await context.step(
    "it counts a job as acked although its extension follows the ack",
    () => extendAfterAck(client),
  );
});

async function nextOf(consumer: Consumer): Promise<Delivery> {
  return (await consumer.next()).value!;
}

async function respondToProbes(client: Client): Promise<void> {
  const [silent, busy] = [client.queue("silent"), client.queue("busy")];
  await client.createQueue(silent.name, { partitions: 1, leaseMs: 200, backoffFirstMs: 0 });
  await client.createQueue(busy.name, { partitions: 1, leaseMs: 600_000 });
  await Promise.all([silent.publish("never settled"), busy.publish("held")]);
  await using acking = busy.consume();
  const held = await nextOf(acking);

  // Each redelivery needs a reattach, because this consumer settles nothing.
  await using neverAcking = silent.consume({ extendForMs: 0 });
  let isProbed = false;
  const probed = (async () => {
    while ((await nextOf(neverAcking)).deliveryCount < 3);
  })().finally(() => isProbed = true);
  let count = 1;
  for (; !isProbed; count++) {
    await busy.publish(`${count}`);
    const delivery = await nextOf(acking);
    assertEquals([delivery.text(), delivery.deliveryCount], [`${count}`, 1]);
    await delivery.ack();
  }
  await probed;
  await held.extendLease();
  await held.ack();
  const { acked, redelivered } = await busy.info();
  assertEquals({ acked, redelivered }, { acked: count, redelivered: 0 });
}

async function extendAfterAck(client: Client): Promise<void> {
  const queue = client.queue("race");
  await queue.publish("job");
  const seen: unknown[] = [];
  const report = await queue.work(async (job, signal) => {
    const [ack, extension] = await Promise.allSettled([job.ack(), job.extendLease()]);
    // A worker checks its leases every 100 ms.
    const checkedAtMs = performance.now() + 250;
    await until("the worker has checked its leases", () => performance.now() > checkedAtMs);
    seen.push(ack.status, extension.status, signal.aborted);
  }, { drain: true, onFailure: (error) => void seen.push(error) });
  assertEquals([seen, report.acked, report.lost], [["fulfilled", "rejected", false], 1, 0]);
}
