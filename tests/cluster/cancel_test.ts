/**
 * Job cancellation through threads, moved partitions, HTTP and the command line.
 *
 * @module
 */

import { assertEquals, assertInstanceOf } from "@std/assert";
import { JobCanceledError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

Deno.test("a cancellation reaches its consumer on another thread, before and after a move", async () => {
  await using cluster = await TestCluster.start(1, { shards: 3, threads: 2 });
  await using client = await cluster.connect();
  await using admin = await cluster.connect();
  await client.createQueue("jobs", { leaseMs: 600_000 });
  const queue = client.queue("jobs");
  await using consumer = queue.consume();
  for (const shard of [1, 2, 0]) {
    const { id } = await queue.publish("job");
    const { cancelSignal } = (await consumer.next()).value!;
    await admin.queue("jobs").move({ shards: [shard] });
    assertEquals(await admin.cancelJob(id), "canceledRunning");
    await until("the signal aborts", () => cancelSignal.aborted);
    assertInstanceOf(cancelSignal.reason, JobCanceledError);
  }
  assertEquals(await admin.cancelJob("jobs/0/0"), "alreadyCanceled");
});

Deno.test("a sessionless holder learns of a cancellation when it settles", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("jobs", { historyMs: 60_000 });
  const queue = client.queue("jobs");
  await queue.publish("now");
  const later = await queue.publish("later", { delayMs: 60_000 });
  const { id, leaseId } = (await queue.receive())[0]!;
  assertEquals(await node.json("POST /v1/queues/jobs/messages/0/0:cancel"), {
    cancellation: "canceledRunning",
  });
  assertEquals(await client.cancelJob(later.id), "canceledWaiting");
  const [result] = await queue.settle([{ leaseId, operation: "ack" }]);
  assertEquals(result!.status, "canceled");
  const response = await node.ask(`POST /v1/queues/jobs/messages:settle?extend=${leaseId}`);
  assertEquals([response.status, (await response.text()).includes('"jobCanceled"')], [409, true]);
  assertEquals((await client.messageHistory(id)).happenings.at(-1)!.what, "canceled");
});
