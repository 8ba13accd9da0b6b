/** End-to-end tests of debouncing. */

import { assertEquals, assertRejects } from "@std/assert";
import { FlowMQError, type MessageProperties } from "../../mod.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

const HOUR = { unique: "u", debounceMs: 3_600_000 };

Deno.test("only the last message of a burst is delivered", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("docs", { partitions: 3, maxMessages: 3, historyMs: 60_000 });
  const queue = client.queue("docs");
  const first = await queue.publish("a", HOUR);
  const [second] = await queue.publishBatch([{ body: "b", ...HOUR }, { body: "c", ...HOUR }]);
  await queue.publish("d", { unique: "u", debounceMs: 1, debounceMaxMs: 1 });
  const received = await queue.receive({ max: 9, waitMs: 10_000 });
  assertEquals(received.map((message) => message.text()), ["d"]);
  const { what, detail } = (await client.messageHistory(first.id)).happenings.at(-1)!;
  assertEquals([what, detail], ["replaced", second!.id]);
});

Deno.test("unsupported uses of debounceMs are rejected, and other messages are stored", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("source", { feeds: [{ queue: "target" }] });
  const queue = client.queue("source");
  const invalid: [MessageProperties, string][] = [
    [{ debounceMs: 5 }, "requires a deduplication key"],
    [{ unique: "u", debounceMaxMs: 5 }, "requires debounceMs"],
    [{ ...HOUR, delayMs: 5 }, "both debounceMs and delayMs"],
    [{ ...HOUR, uniqueForMs: 5 }, "both debounceMs and uniqueForMs"],
    [{ ...HOUR, debounceMs: 0 }, "debounceMs: it must be an integer from 1"],
    [{ ...HOUR, debounceMaxMs: 5 }, "debounceMaxMs: it must be an integer from 3600000"],
  ];
  for (const [options, message] of invalid) {
    await assertRejects(() => queue.publish("x", options), Error, message);
  }
  const schedule = { everyMs: 1_000, body: "", ...HOUR };
  await assertRejects(() => queue.schedules.add(schedule), TypeError, "option debounceMs");
  await using producer = await queue.producer("import");
  await assertRejects(() => producer.publish("x", HOUR), TypeError, "using debounceMs");
  const [rejected, stored] = [queue.publish("x", HOUR), queue.publish("y")];
  await assertRejects(() => rejected, FlowMQError, "because it fans out");
  assertEquals((await stored).offset, 0);
});

Deno.test("messages can be debounced over HTTP", async () => {
  await using node = await HttpNode.start();
  const statusOf = async (query: string, body: string) => {
    const response = await node.ask(`POST /v1/queues/docs/messages?${query}`, { body });
    await response.body?.cancel();
    return response.status;
  };
  assertEquals(await statusOf("unique=u&debounce=1h&debounce-max=2h", "a"), 201);
  assertEquals(await statusOf("lines=true", JSON.stringify({ body: "b", options: HOUR })), 200);
  assertEquals(await statusOf("debounce=1h", "c"), 400);
  const { delayed, repeated } = await (await node.ask("GET /v1/queues/docs")).json();
  assertEquals([delayed, repeated], [1, 1]);
});

Deno.test("a waiter learns what replaced its job, and a batch does not wait for that job", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("docs", { resultTtlMs: 60_000 });
  const completion = { queue: "done", body: "done" };
  const batch = await client.batches.create({ completion, onFailure: "continue" });
  const { id } = await batch.add("docs", "first", HOUR);
  const waiting = assertRejects(() => client.waitForJob(id), FlowMQError, "replaced by docs/0/1");
  const second = await batch.add("docs", "second", HOUR);
  await waiting;
  await batch.seal();
  await client.cancelJob(second.id);
  assertEquals((await client.queue("done").receive({ waitMs: 10_000 })).length, 1);
});

Deno.test("a released job is not replaced, although it is ready", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const queue = client.queue("docs");
  await queue.publish("first", { unique: "u", debounceMs: 1 });
  const [message] = await queue.receive({ waitMs: 10_000 });
  await queue.settle([{ leaseId: message!.leaseId, operation: "release" }]);
  await queue.publish("second", HOUR);
  assertEquals((await queue.receive()).map((one) => one.text()), ["first"]);
});
