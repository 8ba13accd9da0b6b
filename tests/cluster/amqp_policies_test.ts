/** Runs the recipes that docs/reference/rabbitmq.md gives for RabbitMQ's policy keys. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { flowmq } from "../../cli/_testing.ts";
import { repositoryRoot } from "../paths.ts";
import { until } from "../waiting.ts";
import { AmqpCluster, type AmqpMessage } from "./amqp_cluster.ts";

const manual = await Deno.readTextFile(`${repositoryRoot}docs/reference/rabbitmq.md`);
const section = manual.split("## Policies")[1]!.split("\n#")[0]!;
const recipes = new Map(
  section.matchAll(/^\| `(.+?)` +\| `(.+?)`/gm).map(([, key, flags]) => [key!, flags!]),
);

Deno.test("the recipes for RabbitMQ policies", async (t) => {
  await using amqp = await AmqpCluster.start(1);
  const channel = await amqp.channel();
  const untested = new Set(recipes.keys());
  const run = async (command: string): Promise<void> => {
    const { code, stderr } = await flowmq([...command.split(" "), "-s", amqp.cluster.server()]);
    assertEquals(code, 0, stderr.join());
  };
  const declare = async (queue: string, ...policy: string[]): Promise<void> => {
    await channel.assertQueue(queue);
    for (const key of policy) {
      await run(`queue edit ${queue} ${recipes.get(key)}`);
      untested.delete(key);
    }
    await channel.assertQueue(queue);
  };
  const send = (queue: string, ...bodies: string[]): Promise<void> => {
    for (const body of bodies) channel.sendToQueue(queue, Buffer.from(body));
    return channel.waitForConfirms();
  };
  const next = async (queue: string): Promise<AmqpMessage> => {
    await until(`${queue} has a message`, async () => {
      return (await channel.checkQueue(queue)).messageCount > 0;
    });
    return await channel.get(queue) as AmqpMessage;
  };
  /** The body, routing key and reason of the next dead letter. */
  const nextDead = async (queue = "dead"): Promise<string> => {
    const { content, fields, properties } = await next(queue);
    return `${content.subarray(0, 1)} ${fields.routingKey} ${
      properties.headers!["x-first-death-reason"]
    }`;
  };
  const dlx = "dead-letter-exchange: dlx";
  await channel.assertExchange("dlx", "fanout");
  await channel.assertQueue("dead");
  await channel.bindQueue("dead", "dlx", "");

  await t.step("rejected and expired messages reach the dead-letter exchange", async () => {
    await declare("rejected", dlx);
    await send("rejected", "a");
    channel.reject(await next("rejected"), false);
    assertEquals(await nextDead(), "a rejected rejected");
    await declare("delay", dlx, "message-ttl: 300", "dead-letter-routing-key: late");
    await send("delay", "b");
    assertEquals(await nextDead(), "b late expired");
  });

  await t.step(
    "a length limit dead-letters the oldest message, or rejects the newest",
    async () => {
      await declare("short", dlx, "max-length: 2");
      await send("short", "a", "b", "c");
      assertEquals(await nextDead(), "a short maxlen");
      await declare("small", dlx, "max-length-bytes: 1024");
      await send("small", "a".repeat(600), "b".repeat(600));
      assertEquals(await nextDead(), "a small maxlen");
      await declare("short", "overflow: reject-publish");
      await assertRejects(() => send("short", "d"), Error, "nacked");
      assertEquals(`${(await next("short")).content}`, "b");
      await using client = await amqp.cluster.connect();
      assertEquals((await client.queue("short").info()).dead, 1, "the nacked one is not included");
    },
  );

  await t.step("a delivery limit counts redeliveries, with the default exchange", async () => {
    await declare("late");
    const policy = ['dead-letter-exchange: ""', "dead-letter-routing-key: late"];
    await declare("limited", ...policy, "delivery-limit: 1");
    await send("limited", "a");
    channel.nack(await next("limited"));
    channel.nack(await next("limited"));
    assertEquals(await nextDead("late"), "a late delivery_limit");
  });

  await t.step("expires has the setting of x-expires", async () => {
    await declare("unused", "expires: 60000");
    await channel.assertQueue("declared", { expires: 60_000 });
    await using client = await amqp.cluster.connect();
    const settingsOf = async (queue: string) => (await client.queue(queue).info()).settings;
    assertEquals(
      (await settingsOf("unused")).removeUnusedMs,
      (await settingsOf("declared")).removeUnusedMs,
    );
  });

  await t.step("an alternate exchange gets unroutable messages", async () => {
    await channel.assertExchange("orders", "direct");
    await channel.assertExchange("unrouted", "fanout");
    await declare("rest");
    await channel.bindQueue("rest", "unrouted", "");
    await run(/`flowmq (topic edit .+?)`/.exec(section)![1]!.replace("EXCHANGE", "orders"));
    channel.publish("orders", "unknown", Buffer.from("a"));
    assertEquals(`${(await next("rest")).content}`, "a");
  });

  assert(untested.size === 0, `Recipes without a test: ${[...untested]}`);
});
