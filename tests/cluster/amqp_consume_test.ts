/** End-to-end tests of AMQP consumers, `basic.get`, acks and prefetch, with amqplib. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import type { Options } from "npm:amqplib@2.4.6";
import { connect, type QueueSettings } from "../../mod.ts";
import { until, within } from "../waiting.ts";
import { type AmqpChannel, AmqpCluster, type AmqpMessage } from "./amqp_cluster.ts";

const REPLY_TO = "amq.rabbitmq.reply-to";

/** The messages that a consumer has received. A cancellation by the node sets `isCanceled`. */
class Inbox {
  readonly messages: AmqpMessage[] = [];
  isCanceled = false;
  tag = "";

  static async of(channel: AmqpChannel, queue: string, options?: Options.Consume): Promise<Inbox> {
    const inbox = new Inbox();
    const { consumerTag } = await channel.consume(queue, (message) => {
      if (message === null) inbox.isCanceled = true;
      else inbox.messages.push(message);
    }, options);
    inbox.tag = consumerTag;
    return inbox;
  }

  /** Waits for a total of `count` messages. A redelivered one is marked with `*`. */
  async texts(count: number): Promise<string> {
    await until(`${count} messages have arrived`, () => this.messages.length >= count);
    return this.messages.map(textOf).join(" ");
  }
}

function textOf(message: AmqpMessage | false): string {
  return message ? `${message.content}${message.fields.redelivered ? "*" : ""}` : "empty";
}

function errorOf(channel: AmqpChannel): Promise<string> {
  return new Promise((resolve) => channel.once("error", ({ message }) => resolve(message)));
}

Deno.test("AMQP consumers", async (t) => {
  await using amqp = await AmqpCluster.start(1);
  await using client = await amqp.cluster.connect();
  /** Waits for an effect that must not need a timeout of the node. */
  const soon = async (what: string, condition: () => boolean | Promise<boolean>) => {
    const startMs = amqp.cluster.now();
    await until(what, condition);
    assert(amqp.cluster.now() - startMs < 5_000, what);
  };
  const fill = async (name: string, count: number, settings?: Partial<QueueSettings>) => {
    if (settings === undefined) await (await amqp.channel()).assertQueue(name);
    else await client.createQueue(name, settings);
    const queue = client.queue(name);
    const keys = Array.from({ length: count }, (_, at) => `${at}`);
    if (count > 0) await queue.publishBatch(keys.map((key) => ({ body: key, key })));
    return queue;
  };

  await t.step("consumers that start together are all counted, and each is checked", async () => {
    const queue = await fill("together", 0);
    const channel = await amqp.channel();
    await Promise.all(Array.from({ length: 20 }, () => Inbox.of(channel, "together")));
    assertEquals((await channel.checkQueue("together")).consumerCount, 20);
    await client.deleteQueue("together");
    await client.createQueue("together");
    const inbox = await Inbox.of(channel, "together");
    await queue.publish("new");
    assertEquals(await inbox.texts(1), "new");

    await fill("alone", 0);
    await Inbox.of(channel, "alone", { exclusive: true });
    const error = errorOf(channel);
    await assertRejects(() => Inbox.of(channel, "alone"));
    assertMatch(await error, /403.*in exclusive use/);
  });

  await t.step("prefetch, multiple acks, requeues in place, and unknown tags", async () => {
    const queue = await fill("acks", 6);
    const channel = await amqp.channel();
    await channel.prefetch(3);
    const inbox = await Inbox.of(channel, "acks");
    assertEquals(await inbox.texts(3), "0 1 2");
    assertEquals((await queue.info()).leased, 3);
    channel.nack(inbox.messages[1]!, true, true);
    assertEquals(await inbox.texts(5), "0 1 2 0* 1*");
    channel.ack(inbox.messages[3]!, true);
    assertEquals(await inbox.texts(7), "0 1 2 0* 1* 3 4");
    await channel.recover();
    assertMatch(await inbox.texts(10), / 4 1\* 3\* 4\*$/);
    const failed = errorOf(channel);
    channel.ackAll();
    channel.ack(inbox.messages[0]!);
    assertMatch(await failed, /406.*unknown delivery tag 1/);
    // The last message was leased by then, but is marked only if it was also sent.
    const last = await (await amqp.channel()).get("acks");
    assertEquals(textOf(last), inbox.messages.length === 10 ? "5" : "5*");
    assertEquals((await queue.info()).acked, 5);
  });

  await t.step("a canceled consumer is not counted, and its messages can be acked", async () => {
    const queue = await fill("cancel", 3);
    const [channel, other] = [await amqp.channel(), await amqp.channel()];
    await channel.prefetch(2);
    const inbox = await Inbox.of(channel, "cancel", { exclusive: true });
    await inbox.texts(2);
    await assertRejects(
      async () => Inbox.of(await amqp.channel(), "cancel"),
      Error,
      "in exclusive use",
    );
    await channel.cancel(inbox.tag);
    assertEquals((await other.checkQueue("cancel")).consumerCount, 0);
    const next = await Inbox.of(other, "cancel", { exclusive: true, noAck: true });
    channel.ack(inbox.messages[0]!);
    await channel.close();
    assertEquals(await next.texts(2), "2 1*");
    await client.deleteQueue(queue.name);
    await until("basic.cancel arrives", () => next.isCanceled);
    await assertRejects(() => Inbox.of(other, "cancel"), Error, "404");
  });

  await t.step("a channel that deletes its consumer's queue gets delete-ok first", async () => {
    await fill("deleted", 0);
    const channel = await amqp.channel();
    const events: string[] = [];
    // amqplib reports a cancellation synchronously, but a response through a promise.
    await channel.consume("deleted", () => setTimeout(() => events.push("basic.cancel")));
    await channel.deleteQueue("deleted");
    events.push("queue.delete-ok");
    await until("basic.cancel arrives", () => events.length === 2);
    assertEquals(events, ["queue.delete-ok", "basic.cancel"]);
  });

  await t.step("a reused consumer tag closes the connection", async () => {
    await fill("tags", 0);
    const connection = await amqp.connect();
    const channel = await connection.createChannel();
    const closed = new Promise<Error>((resolve) => connection.once("close", resolve));
    await Inbox.of(channel, "tags", { consumerTag: "t" });
    await assertRejects(() => Inbox.of(channel, "tags", { consumerTag: "t" }));
    assertMatch((await closed).message, /530.*reuse consumer tag 't'/);
  });

  await t.step("get counts exactly, and polling an empty queue writes nothing", async () => {
    const queue = await fill("get", 2);
    const channel = await amqp.channel();
    const first = await channel.get("get");
    assertEquals([textOf(first), first && first.fields.messageCount], ["0", 1]);
    assertEquals(textOf(await channel.get("get", { noAck: true })), "1");
    assertEquals((await channel.checkQueue("get")).consumerCount, 0);
    const clock = await fill("clock", 0, {});
    const { index } = await clock.publish("before");
    for (let i = 0; i < 3; i++) assertEquals(await channel.get("get"), false);
    assertEquals((await clock.publish("after")).index, index + 1);
    await channel.close();
    assertEquals([(await queue.info()).ready, (await queue.info()).acked], [1, 1]);
  });

  await t.step("x-delivery-limit counts nacks and closed channels", async () => {
    const channel = await amqp.channel();
    await channel.assertQueue("limit", {
      arguments: { "x-queue-type": "quorum", "x-delivery-limit": 2 },
    });
    await client.queue("limit").publish("x");
    const counts = [];
    for (const closes of [false, true, false]) {
      const own = await amqp.channel();
      const message = await own.get("limit") as AmqpMessage;
      counts.push(message.properties.headers?.["x-delivery-count"]);
      if (!closes) own.nack(message);
      await own.close();
    }
    assertEquals(counts, [undefined, 1, 2]);
    assertEquals(await channel.get("limit"), false);
  });

  await t.step("each consumer has its own prefetch, whatever the client's name", async () => {
    const requests = await fill("requests", 5);
    await fill("replies", 5);
    const channel = await (await amqp.connect(1, { product: "py-amqp" })).createChannel();
    await channel.prefetch(2);
    assertEquals(await (await Inbox.of(channel, "requests")).texts(2), "0 1");
    await channel.prefetch(3);
    assertEquals(await (await Inbox.of(channel, "replies")).texts(3), "0 1 2");
    assertEquals((await requests.info()).leased, 2);
  });

  await t.step("the server properties make kombu choose a global prefetch for Celery", async () => {
    const properties = (await amqp.connect()).connection.serverProperties;
    assertMatch(`${properties.product} ${properties.version}`, /^RabbitMQ 3\.([3-9]|\d\d)\.\d+$/);
    assertMatch(properties.information, /^FlowMQ \d/);
  });

  await t.step("a global prefetch changes live, and neither hoards nor starves", async () => {
    const [busy, late] = [await fill("busy", 20), await fill("late", 5)];
    const channel = await amqp.channel();
    await channel.prefetch(1, true);
    const [ofBusy, ofLate] = [await Inbox.of(channel, "busy"), await Inbox.of(channel, "late")];
    await ofBusy.texts(1);
    await channel.prefetch(2, true);
    const all = () => [...ofBusy.messages, ...ofLate.messages];
    const leased = async () => (await busy.info()).leased + (await late.info()).leased;
    await until("the excess is returned", async () => all().length === 2 && await leased() === 2);
    for (let count = 4; count <= 14; count += 2) {
      channel.ackAll();
      await until("two more arrive", () => all().length === count);
    }
    assert(ofLate.messages.length >= 2, "The second queue gets its turns");
    assertMatch(await ofLate.texts(2), /^0 1( 2)?( 3)?( 4)?$/);
    assertEquals(all().filter(({ fields }) => fields.redelivered), []);
  });

  await t.step("a prefetch of 1 holds across partitions, including new ones", async () => {
    const queue = await fill("parts", 8, { partitions: 3, resultTtlMs: 60_000 });
    const channel = await amqp.channel();
    await channel.prefetch(1);
    const inbox = await Inbox.of(channel, "parts");
    await client.editQueue("parts", { partitions: 4 });
    await using other = await amqp.cluster.connect();
    let total = 9;
    while ((await other.queue("parts").publish("new")).partition !== 3) total++;
    for (let count = 1; count <= total; count++) {
      await inbox.texts(count);
      assertEquals(inbox.messages.length, count);
      channel.ack(inbox.messages.at(-1)!);
    }
    await channel.close();
    assertEquals((await queue.info()).acked, total);
  });

  await t.step(
    "without a prefetch, credit grows, but not for a client that stops reading",
    async () => {
      await fill("many", 5_000);
      await (await Inbox.of(await amqp.channel(), "many")).texts(5_000);
      const queue = await fill("large", 0);
      const connection = await amqp.connect();
      await Inbox.of(await connection.createChannel(), "large");
      const { stream } = connection.connection as unknown as {
        stream: { read: unknown; destroy(error: Error): void };
      };
      stream.read = () => null;
      const body = new Uint8Array(200_000);
      for (let i = 0; i < 10; i++) await queue.publishBatch(Array(30).fill({ body }));
      const { leased } = await queue.info();
      assert(leased < 200, `${leased} messages are leased`);
      stream.destroy(new Error("broken"));
      await soon("all are requeued", async () => (await queue.info()).ready === 300);
      const messages = await queue.receive({ max: 1 });
      assertEquals(messages.map(({ offset, deliveryCount }) => [offset, deliveryCount]), [[0, 2]]);
    },
  );

  await t.step("a length limit or a TTL of 0 drops no burst that a consumer can take", async () => {
    const queues = {
      short: { maxLength: 10 },
      refusing: { maxLength: 10, overflow: "reject-publish" },
      light: { arguments: { "x-max-length-bytes": 100 } },
      instant: { messageTtl: 0 },
    };
    for (const [queue, options] of Object.entries(queues)) {
      const channel = await amqp.channel();
      await channel.assertQueue(queue, options);
      const noAck = queue === "short" || queue === "instant";
      if (!noAck) await channel.prefetch(1_000);
      const inbox = await Inbox.of(channel, queue, { noAck });
      for (let i = 0; i < 1_000; i++) channel.sendToQueue(queue, Buffer.from("job"));
      await channel.waitForConfirms();
      await inbox.texts(1_000);
    }
  });

  await t.step(
    "a short queue takes its messages back from a client that stops reading",
    async () => {
      const queue = await fill("short-large", 0, { maxReady: 100 });
      const connection = await amqp.connect();
      await Inbox.of(await connection.createChannel(), "short-large");
      const { stream } = connection.connection as unknown as {
        stream: { read: unknown; destroy(error: Error): void };
      };
      stream.read = () => null;
      const body = new Uint8Array(1_000_000);
      for (let i = 0; i < 10; i++) await queue.publishBatch(Array(5).fill({ body }));
      await soon("the buffered ones are returned", async () => (await queue.info()).ready > 32);
      stream.destroy(new Error("broken"));
    },
  );

  await t.step("a consumer that loses its permission is canceled", async () => {
    await fill("secret", 1);
    const { token } = await client.users.add("root", ["admin"]);
    await using admin = await connect(amqp.cluster.server(), { token });
    const user = await admin.users.add("worker", ["consume=secret", "publish=other"]);
    const channel = await (await amqp.connect(1, { password: user.token })).createChannel();
    const inbox = await Inbox.of(channel.on("error", () => {}), "secret");
    await inbox.texts(1);
    await admin.users.edit("worker", ["publish=secret"]);
    await soon("basic.cancel arrives", () => inbox.isCanceled);
    await assertRejects(() => channel.get("secret"), Error, "403");
  });
});

Deno.test("AMQP and native consumers are detached when their user loses all access to the queue", async () => {
  await using amqp = await AmqpCluster.start(1);
  await using open = await amqp.cluster.connect();
  const root = await open.users.add("root", ["admin"]);
  await using admin = await connect(amqp.cluster.server(), { token: root.token });
  const { token } = await admin.users.add("worker", ["consume=jobs"]);
  await admin.createQueue("jobs", { singleActiveConsumer: true });
  const queue = admin.queue("jobs");
  await queue.publish("a");
  const channel = await (await amqp.connect(1, { password: token })).createChannel();
  const revoked = await Inbox.of(channel.on("error", () => {}), "jobs");
  await revoked.texts(1);
  await using worker = await connect(amqp.cluster.server(), { token });
  const nativeFailed = assertRejects(() => Array.fromAsync(worker.queue("jobs").consume()));
  await until("both consumers are attached", async () => (await queue.info()).consumers === 2);

  await admin.users.edit("worker", ["consume=other"]);
  await until("basic.cancel arrives", () => revoked.isCanceled);
  await within("the native consumer fails", nativeFailed);
  await until("both consumers are detached", async () => (await queue.info()).consumers === 0);
  const authorized = await (await amqp.connect(1, { password: root.token })).createChannel();
  assertEquals(await (await Inbox.of(authorized, "jobs")).texts(1), "a*");
});

Deno.test("AMQP on three nodes: direct reply-to, and a failover that redelivers nothing", async () => {
  await using amqp = await AmqpCluster.start(3);
  const leader = await amqp.cluster.leader();
  const [one, two] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
  await using open = await amqp.cluster.connect(one);
  const { token } = await open.users.add("root", ["admin"]);
  await using admin = await connect(amqp.cluster.server(one), { token });
  const channelOf = async (id: number, name: string, allow: string) => {
    const { token: password } = await admin.users.add(name, [allow]);
    return await (await amqp.connect(id, { password })).createConfirmChannel();
  };
  await admin.createQueue("rpc");
  const caller = await channelOf(one, "caller", "publish=rpc");
  const server = await channelOf(two, "server", "consume=rpc");
  const replies = await Inbox.of(caller, REPLY_TO, { noAck: true });
  for (const body of "abc") caller.sendToQueue("rpc", Buffer.from(body), { replyTo: REPLY_TO });
  await caller.waitForConfirms();
  const polled = await server.get("rpc") as AmqpMessage;
  await server.prefetch(1);
  const requests = await Inbox.of(server, "rpc");
  await requests.texts(1);
  const { replyTo } = polled.properties;
  assertMatch(replyTo, /^amq\.rabbitmq\.reply-to\.caller\.[0-9a-f]{32}$/);
  server.sendToQueue(replyTo, Buffer.from("A"), { correlationId: "7" });
  await replies.texts(1);
  assertEquals(replies.messages[0]!.properties.correlationId, "7");

  await amqp.stopNode(leader);
  server.ack(requests.messages[0]!, true);
  server.sendToQueue(replyTo, Buffer.from("B"));
  assertEquals([await requests.texts(2), await replies.texts(2)], ["b c", "A B"]);
  server.ackAll();
  assertEquals(await server.get("rpc"), false);
  const { acked, redelivered } = await admin.queue("rpc").info();
  assertEquals([acked, redelivered], [3, 0]);

  await caller.close();
  server.sendToQueue(replyTo, Buffer.from("late"));
  await server.waitForConfirms();
});
