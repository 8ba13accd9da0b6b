import { assert, assertEquals } from "@std/assert";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";
import { Overviews } from "../../server/ports/http/common/overview.ts";

Deno.test("a queue that collects routed dead letters does not need attention", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const targets = ["failed", "forwarded", "work"];
  for (const name of targets) await client.createQueue(name);
  await client.topics.create("dlx");
  await client.topic("dlx").subscribe("failed");
  const routes = { a: { deadLetterTopic: "dlx" }, b: { deadLetterForward: "forwarded" } };
  for (const [name, route] of Object.entries(routes)) {
    await client.createQueue(name, route);
    await client.queue(name).publishBatch([{ body: "good" }, { body: "bad" }]);
    await using consumer = client.queue(name).consume();
    await (await consumer.next()).value!.ack();
    await (await consumer.next()).value!.reject("no");
  }
  // A delay queue has no consumers, and its target needs one.
  await client.createQueue("delay", {
    deadLetterForward: "work",
    maxMessages: 1,
    overflow: "dropOldest",
    deadLetterOverflow: true,
  });
  for (const body of ["a", "b"]) await client.queue("delay").publish(body);
  for (const name of targets) {
    await until(`${name} has a message`, async () => (await client.queue(name).info()).ready === 1);
  }

  const { queues } = await new Overviews(client).get();
  assertEquals(targets.map((name) => queues.get(name)!.condition), [
    "deadLetters",
    "deadLetters",
    "noConsumer",
  ]);
  assertEquals(["a", "b"].map((name) => queues.get(name)!.deadLetterTarget), [
    "topic:dlx",
    "forwarded",
  ]);
});

Deno.test("the overview reports a queue as full when it rejects a publish", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const limits = [{ maxMessages: 2 }, { maxBytes: 150 }, { maxReady: 2 }, { maxReadyBytes: 150 }];
  const isFull = async (name: string) =>
    (await new Overviews(client).get()).queues.get(name)!.isFull;
  for (const limit of limits) {
    const queue = client.queue(Object.keys(limit)[0]!);
    await client.createQueue(queue.name, limit);
    await queue.publish(new Uint8Array(100));
    assertEquals(await isFull(queue.name), undefined, queue.name);
    await queue.publish(new Uint8Array(100));
    assertEquals(await isFull(queue.name), true, queue.name);
    assert(
      await queue.publish("x", { failWhenFull: true }).then(() => false, () => true),
      queue.name,
    );
  }
});
