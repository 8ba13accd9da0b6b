/** A queue may have a lower message size limit than its nodes. */

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { FlowMQError, MessageTooLargeError } from "../../mod.ts";
import { HttpNode } from "./http_port.ts";

const large = "x".repeat(101);

Deno.test("a queue rejects messages over its limit, and accepts others published with them", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const queue = client.queue("small");
  await client.createQueue(queue.name, { messageBytesMax: 100 });
  const published = await Promise.allSettled([
    queue.publish("a"),
    queue.publish(large),
    queue.publish("x".repeat(95), { key: "12345" }),
    queue.publish("x".repeat(95), { key: "123456" }),
    queue.publishBatch([{ body: "b" }, { body: large }, { body: "c" }]),
    queue.publish("d"),
  ]);
  assertEquals(published.map(({ status }) => status[0]).join(""), "frfrrf");
  const { reason } = published[1] as PromiseRejectedResult;
  assertEquals(
    [reason.constructor, reason.message, reason.maybeApplied],
    [
      MessageTooLargeError,
      'Cannot publish a message over 100 bytes to queue "small": its size is 101 bytes ' +
      "(raise the limit with: flowmq queue edit --max-message-bytes)",
      false,
    ],
  );
  assertEquals((await queue.info()).ready, 5, "those of a batch that are not too large are stored");

  const refused = await node.ask("POST /v1/queues/small/messages", { body: large });
  assertEquals(refused.status, 413);
  assertStringIncludes((await refused.json()).detail, 'over 100 bytes to queue "small"');
  const work = client.queue("work");
  await work.publish("go on");
  await using consumer = work.consume();
  const { value: delivery } = await consumer.next();
  const next = { queue: queue.name, body: large };
  await assertRejects(() => delivery!.ack({ publish: [next] }), MessageTooLargeError, "100 bytes");
  await delivery!.ack({ publish: [{ ...next, body: "e" }] });
  await assertRejects(
    () => queue.schedules.add({ everyMs: 60_000, body: large }),
    FlowMQError,
    'Queue "small" accepts messages of at most 100 bytes: the scheduled message has 101',
  );

  await client.editQueue(queue.name, { messageBytesMax: 0 });
  await queue.publish(large);
  await client.editQueue(queue.name, { messageBytesMax: 1 });
  await using producer = await queue.producer("importer");
  assertEquals((await producer.publish("f"))?.duplicate, false);
  await assertRejects(() => producer.publish("ff"), MessageTooLargeError, "its size is 2");
});
