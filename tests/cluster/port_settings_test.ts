import { assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { flowmq } from "../../cli/_testing.ts";
import { MemoryTerminal } from "../../cli/terminal/_memory_terminal.ts";
import { coreOf, topicRequest } from "../../client/internal.ts";
import type { Client } from "../../mod.ts";
import { until } from "../waiting.ts";
import type { AmqpChannel, AmqpCluster } from "./amqp_cluster.ts";
import { assertAsDeclared, declareAll, replaceTags, tagNames, withPorts } from "./port_settings.ts";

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

Deno.test("a reserved tag is rejected, unless it repeats its setting or is a removal", () =>
  withPorts({}, async (client, ports) => {
    await declareAll(ports);
    const scope = "sqs:DeduplicationScope";
    const attempts = [
      () => client.createQueue("new", { tags: { "amqp.durable": "true" } }),
      () => client.editQueue("orders.fifo", { tags: { [scope]: "queue" } }),
      () => client.editQueue("orders.fifo", { changeTags: { [scope]: "queue" } }),
      () => client.topics.edit("events", { tags: { "amqp.deleted": "true" } }),
    ];
    for (const attempt of attempts) await assertRejects(attempt, Error, "is reserved");
    await client.editQueue("orders.fifo", {
      changeTags: { [scope]: "messageGroup", "sqs:Policy": null, "sqs:note": "a" },
    });
    await client.topics.edit("events", { tags: { "amqp.type": "fanout", "amqp.note": "b" } });
    assertEquals((await client.queue("orders.fifo").info()).settings.tags, {
      owner: "shop",
      "sqs:note": "a",
    });
    assertEquals((await client.topic("events").info()).tags, { "amqp.note": "b" });
    await assertAsDeclared(ports);
  }));

Deno.test("with portTags, reserved tags set fields, within the size limit of their setting", () =>
  withPorts({}, async (client) => {
    const core = coreOf(client);
    const tags = { "sqs:Policy": "{}", "amqp.durable": "true", team: "mail" };
    const { settings } = await core.queues.create("jobs", { tags }, false, { portTags: true });
    assertEquals(
      [settings.tags, settings.sqsAttributes, settings.amqpDeclaration],
      [{ team: "mail" }, { Policy: "{}" }, { durable: "true" }],
    );
    const changes = { changeTags: { "amqp.durable": "x".repeat(33_000) } };
    const edit = () => core.queues.edit("jobs", { settings: changes }, { portTags: true });
    await assertRejects(edit, Error, "at most 32768");
    const topic = { topic: "t", options: changes, ifExists: "update", portTags: true } as const;
    const create = () => topicRequest(core, "create", { kind: "createTopic", ...topic }, {});
    await assertRejects(create, Error, "at most 32768");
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
    assertEquals(
      { amqpDeclaration, autoDelete, pendingCopies },
      {
        amqpDeclaration: { durable: "true", type: "direct" },
        autoDelete: false,
        pendingCopies: WAITING,
      },
    );
  }));
