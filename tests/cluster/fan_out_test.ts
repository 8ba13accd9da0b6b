import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import { ExitCode } from "../../cli/terminal/exit_codes.ts";
import type { Client } from "../../mod.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

/** The bodies of a queue's messages, sorted. */
async function textsIn(client: Client, queue: string): Promise<string[]> {
  return (await Array.fromAsync(client.queue(queue).peek(), (message) => message.text())).sort();
}

/** Waits until a queue has received `count` messages, then checks that no more arrive. */
async function hasHad(client: Client, queue: string, count: number): Promise<void> {
  const published = async () => (await client.queue(queue).info()).published;
  await until(`${queue} has had ${count} messages`, async () => await published() >= count);
  await new Promise((resolve) => setTimeout(resolve, 100));
  assertEquals(await published(), count, queue);
}

Deno.test("a message fans out to several queues with all its fields", async () => {
  await using cluster = await TestCluster.start(3, { shards: 3 });
  await using client = await cluster.connect();
  await client.createQueue("bills", { partitions: 3 });
  await client.createQueue("mails");
  const feeds = "bills?key=eu-*,mails?header.type=paid&key=eu-1,missing";
  const { code, stderr } = await flowmq(
    ["queue", "add", "orders", "--partitions", "2", "--feeds", feeds, "--server", cluster.server()],
  );
  assertEquals(code, ExitCode.ok, stderr.join("\n"));
  const orders = client.queue("orders");
  const headers = { type: "paid", "x-id": "7" };
  await orders.publish("both", { key: "eu-1", headers, priority: 7, unique: "u", delayMs: 50 });
  await orders.publish("one", { key: "eu-2", headers });
  await orders.publish("none", { headers });
  await hasHad(client, "bills", 2);
  await hasHad(client, "mails", 1);
  assertEquals((await orders.info()).published, 3);
  await using consumer = client.queue("mails").consume();
  const { value: copy } = await consumer.next();
  assertEquals(
    [copy!.text(), copy!.key, copy!.headers, copy!.options.priority, copy!.options.unique],
    ["both", "eu-1", headers, 7, undefined],
  );
  await copy!.ack();
  // A target that is created later receives messages published from then on.
  await client.createQueue("missing");
  await orders.publish("late");
  await hasHad(client, "missing", 1);
  // A target that grows receives messages in all its partitions.
  await client.editQueue("bills", { partitions: 6 });
  await orders.publishBatch(
    Array.from({ length: 60 }, (_, i) => ({ body: `${i}`, key: `eu-${i}` })),
  );
  await hasHad(client, "bills", 62);
  const { partitions } = await client.queue("bills").info();
  assertEquals(partitions.every(({ published }) => published > 0), true);
  for (const { partition } of partitions) {
    // A keyed copy is in the partition that a client would have chosen.
    for await (const { key } of client.queue("bills").peek({ partition })) {
      if (key === undefined || Number(key.slice(3)) < 3) continue;
      const [receipt] = await client.queue("bills").publishBatch([{ body: "probe", key }]);
      assertEquals(receipt!.partition, partition);
      break;
    }
  }
});

Deno.test("a full fan-out target blocks no other target, and gets its copies when it has capacity", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("small", { maxMessages: 10 });
  await client.createQueue("large");
  const feeds = [{ queue: "small" }, { queue: "large" }];
  await client.createQueue("orders", { feeds, feedsOnly: true });
  const count = 2_000;
  const messages = Array.from({ length: count }, (_, i) => ({ body: `${i}` }));
  await client.queue("orders").publishBatch(messages);
  await hasHad(client, "large", count);
  const { ready, acked } = await client.queue("orders").info();
  assertEquals([ready, acked], [0, count]);
  const waiting = async () => (await client.queue("small").incoming({ limit: 0 })).count;
  await until("all others wait", async () => await waiting() >= count - 300);
  await until("the queue is reported as full", async () => {
    return /is full/.test((await client.queue("small").incoming()).obstacle ?? "");
  });
  const told = await flowmq(["queue", "info", "small", "--server", cluster.server()]);
  assertMatch(told.stdout, /messages in transit to queue small, .* full/);
  const seen: string[] = [];
  const acks: Promise<unknown>[] = [];
  const consume = async () => {
    for await (const delivery of client.queue("small").consume()) {
      seen.push(delivery.text());
      acks.push(delivery.ack());
      if (seen.length === count) break;
    }
  };
  await consume();
  await Promise.all(acks);
  assertEquals(seen, messages.map(({ body }) => body), "in order, each once");
  await hasHad(client, "small", count);
});

Deno.test("a message that returns to its queue does not fan out again", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("mails");
  await client.createQueue("orders", { feeds: [{ queue: "mails" }], historyMs: 60_000 });
  const orders = client.queue("orders");
  await orders.publishBatch([{ body: "good" }, { body: "bad" }]);
  await hasHad(client, "mails", 2);
  for await (const delivery of orders.consume({ drain: true })) {
    if (delivery.text() === "bad") await delivery.reject();
    else await delivery.ack();
  }
  await until("one is dead", async () => (await orders.deadLetters()).length === 1);
  assertEquals((await orders.redriveDeadLetters()).moved, 1);
  assertEquals((await orders.replay({ since: 0 })).count, 1);
  await until("both are back", async () => (await orders.info()).ready === 2);
  await hasHad(client, "mails", 2);
  // A message published with an ack counts as new, so it fans out.
  await client.queue("jobs").publish("job");
  await using consumer = client.queue("jobs").consume();
  const { value: job } = await consumer.next();
  await job!.ack({ publish: [{ queue: "orders", body: "new" }] });
  await hasHad(client, "mails", 3);
  assertEquals(await textsIn(client, "mails"), ["bad", "good", "new"]);
});

Deno.test("fan-out and shared dead-letter queues work over HTTP", async () => {
  await using node = await HttpNode.start({ shards: 2 });
  const put = async (queue: string, body: object) => {
    const headers = { "content-type": "application/json" };
    const url = `${node.url}/v1/queues/${queue}`;
    const answer = await fetch(url, { method: "PUT", headers, body: JSON.stringify(body) });
    return [answer.status, await answer.json()] as const;
  };
  await put("mails", {});
  const feeds = [{ queue: "mails", key: "eu-*", headers: { type: "paid" } }];
  const [status, queue] = await put("orders", { feeds, deadLetterQueue: "morgue" });
  assertEquals([status, queue.settings.feeds], [200, feeds]);
  const [, { detail }] = await put("mails", { feeds: [{ queue: "orders" }] });
  assertMatch(detail, /would create a loop/);
  assertMatch((await put("x", { feeds: [{ key: "a" }] }))[1].detail, /feeds\[0\]\.queue is/);
  await using client = await node.cluster.connect();
  await client.queue("orders").publish("bad");
  for await (const delivery of client.queue("orders").consume({ drain: true })) {
    await delivery.reject();
  }
  const letters = async (queue: string) =>
    (await (await fetch(`${node.url}/v1/queues/${queue}/dead-letters`)).json()).deadLetters.length;
  await until("it is dead", async () => await letters("orders") === 1);
  assertEquals([await letters("morgue"), await letters("mails")], [1, 0]);
});

Deno.test("fan-out cannot form a cycle", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("a", { feeds: [{ queue: "b" }] });
  await assertRejects(
    () => client.createQueue("b", { feeds: [{ queue: "a" }] }),
    Error,
    "would create a loop",
  );
  await client.queue("b").publish("fine");
});
