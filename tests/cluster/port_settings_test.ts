import { assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { type NodeConfig, silentLogger } from "../../broker/mod.ts";
import { flowmq } from "../../cli/_testing.ts";
import { MemoryTerminal } from "../../cli/terminal/memory_terminal.ts";
import { serveHttp } from "../../http/mod.ts";
import type { Client } from "../../mod.ts";
import { formatAddress } from "../../runtime/address.ts";
import { until } from "../waiting.ts";
import { type AmqpChannel, AmqpCluster } from "./amqp_cluster.ts";
import {
  assertAsDeclared,
  declareAll,
  type Ports,
  replaceTags,
  tagNames,
} from "./port_settings.ts";

/** Runs a test on a node with both ports. */
async function withPorts(
  settings: Partial<NodeConfig>,
  test: (client: Client, ports: Ports, amqp: AmqpCluster) => Promise<void>,
): Promise<void> {
  await using amqp = await AmqpCluster.start(1, settings);
  const { cluster } = amqp;
  await using client = await cluster.connect();
  const level = settings.heldLevel ?? 4;
  await until(
    `the catalog is at level ${level}`,
    () => cluster.nodes.get(1)!.status().shards[0]!.featureLevel! >= level,
  );
  const http = serveHttp(cluster.nodes.get(1)!, cluster.portRuntime, {
    listen: { hostname: "127.0.0.1", port: 0 },
    log: silentLogger,
  });
  try {
    await test(client, { http: `http://${formatAddress(http.address)}`, amqp: amqp.url() }, amqp);
  } finally {
    await http.close();
  }
}

Deno.test("replacing tags keeps SQS attributes and AMQP declarations", () =>
  withPorts({}, async (client, ports) => {
    await declareAll(ports);
    assertEquals(await tagNames(client), ["owner"]);
    await replaceTags(client, ports);
    assertEquals(await tagNames(client), ["team"]);
    await assertAsDeclared(ports);
  }));

Deno.test("exported definitions keep SQS attributes, AMQP declarations and bindings", async () => {
  const definitions = ({ cluster }: AmqpCluster, command: string, stdin = "") =>
    flowmq(["definitions", command, "-", "-s", cluster.server()], new MemoryTerminal({ stdin }));
  let exported = "";
  await withPorts({}, async (_, ports, amqp) => {
    await declareAll(ports);
    const channel = await amqp.channel();
    await channel.bindQueue("tasks", "amq.match", "key", { "x-match": "any", kind: "mail" });
    await channel.bindExchange("hidden", "amq.topic", "order.#");
    await channel.assertQueue("", { exclusive: true });
    exported = (await definitions(amqp, "export")).stdout;
    assertEquals([/amq\.gen/.test(exported), exported.match(/- topic: /g)?.length], [false, 2]);
  });
  await withPorts({}, async (_, ports, amqp) => {
    assertEquals((await definitions(amqp, "apply", exported)).code, 0);
    assertEquals((await definitions(amqp, "export")).stdout, exported);
    assertEquals((await definitions(amqp, "apply", exported)).stdout, "no changes\n");
    await assertAsDeclared(ports);
  });
});

Deno.test("below level 4, replacing tags keeps the reserved ones, and the upgrade moves them", () =>
  withPorts({ holdsUpgrade: true, heldLevel: 3 }, async (client, ports) => {
    await declareAll(ports);
    await replaceTags(client, ports);
    // Older nodes read these.
    const { settings } = await client.queue("orders.fifo").info();
    assertEquals([settings.tags["sqs:DeduplicationScope"], settings.tags["owner"]], [
      "messageGroup",
      undefined,
    ]);
    assertEquals(settings.sqsAttributes, {});
    assertEquals((await client.topic("events").info()).tags["amqp.type"], "fanout");
    await assertAsDeclared(ports);
    await client.cluster.finishUpgrade();
    assertEquals(await tagNames(client), ["team"]);
    assertEquals((await client.topic("events").info()).amqpDeclaration, {
      durable: "true",
      type: "fanout",
    });
    await assertAsDeclared(ports);
  }));

Deno.test("a tag with a reserved name changes nothing, and the client warns of it", () =>
  withPorts({}, async (client, ports) => {
    await declareAll(ports);
    const warnings: string[] = [];
    const { warn } = console;
    console.warn = (text) => void warnings.push(text);
    try {
      const changeTags = { "sqs:DeduplicationScope": "queue", "sqs:Policy": null, "sqs:note": "a" };
      await client.editQueue("orders.fifo", { changeTags });
      await client.topics.edit("events", { tags: { "amqp.type": "direct", "amqp.note": "b" } });
      // A program for 0.4.0 may repeat this at each start.
      const tags = { "amqp.durable": "true" };
      for (let i = 0; i < 2; i++) await client.createQueue("native", { tags });
    } finally {
      console.warn = warn;
    }
    const names = warnings.map((text) => /ignores the tag (\S+),/.exec(text)?.[1]);
    assertEquals(names, ["sqs:DeduplicationScope", "amqp.type", "amqp.durable"]);
    assertEquals(await tagNames(client), ["amqp.note", "owner", "sqs:note"]);
    assertEquals((await client.queue("native").info()).settings.amqpDeclaration, {});
    await assertAsDeclared(ports);
  }));

/** Publishes a message. Returns how many messages a queue has then. */
async function countAfter(amqp: AmqpCluster, exchange: string, queue: string): Promise<number> {
  const channel = await amqp.channel();
  channel.publish(exchange, "user.created", Buffer.from("x"));
  await channel.waitForConfirms();
  return (await channel.checkQueue(queue)).messageCount;
}

async function bind(channel: AmqpChannel, queue: string, key: string): Promise<void> {
  await channel.assertQueue(queue);
  await channel.bindQueue(queue, "events", key);
}

Deno.test("bindings to a native topic work if only the publisher declares it as a fanout", () =>
  withPorts({}, async (client, _, amqp) => {
    await client.topics.ensure("events");
    const [publisher, consumer] = [await amqp.channel(), await amqp.channel()];
    await bind(consumer, "early", "");
    await bind(consumer, "patterned", "order.*");
    await publisher.assertExchange("events", "fanout");
    await bind(consumer, "late", "ignored");
    assertEquals(await countAfter(amqp, "events", "early"), 1);
    assertEquals(await countAfter(amqp, "events", "late"), 2);
    // Any declaration still fits, and so does the topic's own.
    await (await amqp.channel()).assertExchange("events", "direct", { durable: false });
    await client.topics.create("events");
    for (const [queue, key] of [["early", ""], ["patterned", "order.*"], ["late", "ignored"]]) {
      await consumer.unbindQueue(queue!, "events", key!);
    }
    assertEquals(await client.topic("events").subscriptions(), []);
  }));

/** Creates the exchange `dlx`, with a copy that waits for the full queue `full`. */
async function blockedExchange(client: Client, channel: AmqpChannel): Promise<void> {
  await channel.assertExchange("dlx", "fanout");
  await client.createQueue("full", { maxMessages: 1 });
  await client.queue("full").publish("first");
  await channel.bindQueue("full", "dlx", "");
  // The outbox takes some of the copies, and those outlive the topic.
  const bodies = Array.from({ length: WAITING }, () => ({ body: "waiting" }));
  await client.topic("dlx").publishBatch(bodies);
}

const WAITING = 3_000;

Deno.test("exchange.delete succeeds while copies wait for a full queue, and they still arrive", () =>
  withPorts({}, async (client, _, amqp) => {
    const channel = await amqp.channel();
    await blockedExchange(client, channel);
    await channel.deleteExchange("dlx");
    assertEquals((await client.topic("dlx").info()).subscriptions, 0);
    await assertRejects(async () => (await amqp.channel()).checkExchange("dlx"), Error, "404");
    await assertRejects(() => countAfter(amqp, "dlx", "full"));
    await client.editQueue("full", { maxMessages: 0 });
    await until("all copies have arrived", async () => {
      await amqp.cluster.advance(100);
      return (await client.queue("full").info()).ready === WAITING + 1;
    });
    assertEquals(await client.topics.list(), []);
  }));

Deno.test("an exchange can be declared with another type while its earlier copies wait", () =>
  withPorts({}, async (client, _, amqp) => {
    const channel = await amqp.channel();
    await blockedExchange(client, channel);
    await channel.deleteExchange("dlx");
    await channel.assertExchange("dlx", "direct");
    const { amqpDeclaration, autoDelete, pendingCopies } = await client.topic("dlx").info();
    assertEquals({ amqpDeclaration, autoDelete, pendingCopies }, {
      amqpDeclaration: { durable: "true", type: "direct" },
      autoDelete: false,
      pendingCopies: WAITING,
    });
  }));
