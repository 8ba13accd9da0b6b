/** End-to-end tests of the `x-delayed-message` exchange. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import type { ConfirmChannel, Options } from "npm:amqplib@2.4.6";
import { until } from "../waiting.ts";
import { AmqpCluster, type AmqpMessage } from "./amqp_cluster.ts";

const DELAYED = "x-delayed-message";
const DELAY_MS = 20_000;
const DAY_MS = 86_400_000;

function declare(channel: ConfirmChannel, name: string, type?: unknown, others = {}) {
  const table = type === undefined ? {} : { "x-delayed-type": type };
  return channel.assertExchange(name, DELAYED, { arguments: table, ...others });
}

/** Resolves when the message is confirmed. */
function publish(
  channel: ConfirmChannel,
  exchange: string,
  key: string,
  delay: unknown,
  { headers, ...options }: Options.Publish = {},
): Promise<void> {
  const all = { ...options, headers: { ...headers, "x-delay": delay } };
  channel.publish(exchange, key, Buffer.from("job"), all);
  return channel.waitForConfirms();
}

Deno.test("AMQP delayed exchanges", async (t) => {
  await using amqp = await AmqpCluster.start(1, { shards: 2 });
  const { cluster } = amqp;
  await using client = await cluster.connect();
  const channel = await amqp.channel();
  /** The ready and the delayed messages of each queue. */
  const counts = (...queues: string[]) =>
    Promise.all(queues.map(async (queue) => {
      const { ready, delayed } = await client.queue(queue).info();
      return `${ready}+${delayed}`;
    })).then((all) => all.join(" "));
  const reaches = (expected: string, ...queues: string[]) =>
    until(`${queues} have ${expected}`, async () => await counts(...queues) === expected);
  const advanceTo = (expected: string, ...queues: string[]) =>
    cluster.advanceUntil(expected, async () => await counts(...queues) === expected, 5_000);
  const get = async (queue: string, noAck = true) =>
    await channel.get(queue, { noAck }) as AmqpMessage;
  async function bound(queue: string, exchange: string, key = "", options?: Options.AssertQueue) {
    await channel.assertQueue(queue, options);
    await channel.bindQueue(queue, exchange, key);
  }
  await declare(channel, "later", "direct");

  await t.step("validates declarations", async () => {
    await channel.assertExchange("plain", "direct");
    await client.topics.create("native");
    const cases: [(channel: ConfirmChannel) => Promise<unknown>, string][] = [
      ...[undefined, 1, "other", DELAYED].map((type): typeof cases[number] => [
        (c) => declare(c, "new", type),
        "invalid arg 'x-delayed-type'",
      ]),
      [(c) => c.assertExchange("later", "direct"), `received 'direct' but current is '${DELAYED}'`],
      [(c) => declare(c, "plain", "direct"), `received '${DELAYED}' but current is 'direct'`],
      [(c) => declare(c, "amq.direct", "direct"), "inequivalent arg 'type'"],
      [(c) => declare(c, "later", "direct", { durable: false }), "inequivalent arg 'durable'"],
      [(c) => declare(c, "native", "direct"), "no AMQP client has created"],
    ];
    for (const [act, text] of cases) {
      await assertRejects(async () => await act(await amqp.channel()), Error, text);
    }
    // RabbitMQ does not compare x-delayed-type.
    for (const type of ["direct", "fanout", undefined]) await declare(channel, "later", type);
    const { amqpDeclaration } = await client.topic("later").info();
    assertEquals(amqpDeclaration, { type: "direct", durable: "true", delayed: "true" });
  });

  await t.step("routes by each x-delayed-type, and negates the header", async () => {
    const types = ["direct", "fanout", "topic", "headers"];
    const startMs = cluster.now();
    for (const type of types) {
      await declare(channel, type, type);
      await channel.assertQueue(type);
      await channel.bindQueue(type, type, type === "topic" ? "a.*" : "a.b", { kind: "a" });
      await publish(channel, type, "a.b", DELAY_MS, { headers: { kind: "a" } });
      await publish(channel, type, "b.b", DELAY_MS, { headers: { kind: "b" } });
    }
    assertEquals(await counts(...types), "0+1 0+2 0+1 0+1");
    assertEquals((await channel.checkQueue("direct")).messageCount, 0);
    await advanceTo("1+0 2+0 1+0 1+0", ...types);
    assert(cluster.now() - startMs >= DELAY_MS);
    const { fields, properties } = await get("direct");
    assertEquals([fields.exchange, fields.routingKey], ["direct", "a.b"]);
    assertEquals(properties.headers, { kind: "a", "x-delay": -DELAY_MS });
    channel.publish("direct", "a.b", Buffer.from("again"), properties);
    await channel.waitForConfirms();
    assertEquals(await counts("direct"), "1+0", "a republished message is not delayed again");
  });

  await t.step("reads x-delay in every numeric and string type", async () => {
    await bound("types", "later", "types");
    const typed = ["short", "unsignedshort", "int", "unsignedint", "long", "float", "double"]
      .map((type) => ({ "!": type, value: DELAY_MS }));
    const delays = [...typed, 20_000.9, "20000", "+20000", Buffer.from("20000"), 60 * DAY_MS];
    for (const delay of delays) await publish(channel, "later", "types", delay);
    assertEquals(await counts("types"), `0+${delays.length}`);
    const ignored = [0, -5, "-5", 0.5, true, null, [DELAY_MS], 3_651 * DAY_MS];
    for (const delay of ignored) {
      await publish(channel, "later", "types", delay);
      assertEquals((await get("types")).properties.headers, { "x-delay": delay });
    }
    const other = await amqp.channel();
    const closed = new Promise<Error>((resolve) => other.on("error", resolve));
    await assertRejects(() => publish(other, "later", "types", "5s"));
    assert((await closed).message.includes("invalid x-delay '5s'"));
    await bound("now", "plain");
    for (const delay of ["5s", DELAY_MS]) await publish(channel, "plain", "", delay);
    assertEquals(await counts("now"), "2+0", "other exchanges ignore the header");
  });

  await t.step("returns a mandatory message only if it has no route", async () => {
    const returned: string[] = [];
    channel.on("return", ({ fields }) => returned.push(fields.routingKey));
    for (const key of ["types", "none"]) {
      await publish(channel, "later", key, DELAY_MS, { mandatory: true });
    }
    assertEquals(returned, ["none"]);
  });

  await t.step("delays only the copies that pass through it", async () => {
    await channel.assertExchange("front", "fanout");
    await channel.assertExchange("behind", "fanout");
    await channel.assertExchange("rest", "fanout");
    await declare(channel, "middle", "direct", { alternateExchange: "rest" });
    await channel.bindExchange("middle", "front", "");
    await channel.bindExchange("behind", "middle", "k");
    await bound("at-once", "front");
    await bound("chained", "behind");
    await bound("unmatched", "rest");
    for (const key of ["k", "other"]) await publish(channel, "front", key, DELAY_MS);
    assertEquals(await counts("at-once", "chained", "unmatched"), "2+0 0+1 0+1");
    assertEquals((await get("at-once")).properties.headers, { "x-delay": DELAY_MS });
    await channel.assertExchange("first", "direct", { alternateExchange: "middle" });
    await publish(channel, "first", "k", DELAY_MS);
    assertEquals(await counts("chained"), "0+2");
  });

  await t.step("as a dead-letter exchange, delays a message once", async () => {
    const dead = { deadLetterExchange: "later", deadLetterRoutingKey: "retry" };
    await bound("work", "later", "retry", dead);
    await publish(channel, "", "work", DELAY_MS);
    channel.reject(await get("work", false), false);
    await reaches("0+1", "work");
    await advanceTo("1+0", "work");
    const message = await get("work", false);
    assertEquals(message.properties.headers!["x-delay"], -DELAY_MS);
    assertEquals(message.properties.headers!["x-death"]![0]!.count, 1);
    channel.reject(message, false);
    await until("it is back at once", async () => await counts("work") === "1+0");
  });

  await t.step("starts TTLs, and counts toward a length limit, after the delay", async () => {
    await channel.assertQueue("expired");
    const dead = { deadLetterExchange: "", deadLetterRoutingKey: "expired" };
    await bound("queue-ttl", "later", "ttl", { ...dead, messageTtl: 15_000 });
    await bound("own-ttl", "later", "own", dead);
    await bound("short", "later", "short", { maxLength: 1 });
    await publish(channel, "later", "ttl", DELAY_MS);
    await publish(channel, "later", "own", DELAY_MS, { expiration: "15000" });
    for (let i = 0; i < 3; i++) await publish(channel, "later", "short", DELAY_MS);
    const queues = ["queue-ttl", "own-ttl", "short", "expired"];
    assertEquals(await counts(...queues), "0+1 0+1 0+3 0+0");
    await advanceTo("1+0 1+0 1+0 0+0", ...queues);
    await advanceTo("0+0 0+0 1+0 2+0", ...queues);
  });

  await t.step("delays the messages of a user who may only publish to the exchange", async () => {
    const queues = ["at-once", "chained"];
    for (const queue of queues) await channel.purgeQueue(queue);
    const admin = await client.users.add("admin", ["admin"]);
    await using root = await cluster.connect(1, "admin", { token: admin.token });
    const { token } = await root.users.add("app", ["publish=topic:middle", "publish=topic:front"]);
    const sender = await (await amqp.connect(1, { password: token })).createConfirmChannel();
    for (const exchange of ["middle", "front"]) await publish(sender, exchange, "k", DELAY_MS);
    await until("the copies have arrived", async () => {
      const [now, later] = await Promise.all(queues.map((name) => root.queue(name).info()));
      return now!.ready === 1 && later!.delayed === 2;
    });
  });
});

Deno.test("a delayed AMQP message survives a failover and a restart", async () => {
  await using amqp = await AmqpCluster.start(3, { shards: 1 });
  const { cluster } = amqp;
  const leader = await cluster.leader();
  const channel = await amqp.channel(leader);
  await declare(channel, "later", "fanout");
  await channel.assertQueue("jobs", { messageTtl: 1_000_000 });
  await channel.bindQueue("jobs", "later", "");
  const startMs = cluster.now();
  await publish(channel, "later", "", 3_000);
  const listen = cluster.address(leader);
  await amqp.stopNode(leader);
  await (await cluster.startNode(leader, { listen })).whenServing();
  amqp.open(leader);
  const received: AmqpMessage[] = [];
  await (await amqp.channel(leader)).consume("jobs", (one) => void (one && received.push(one)));
  await cluster.advanceUntil("it is delivered", () => received.length > 0, 500);
  assert(cluster.now() - startMs >= 3_000);
  assertEquals(received.map(({ properties }) => properties.headers), [{ "x-delay": -3_000 }]);
});
