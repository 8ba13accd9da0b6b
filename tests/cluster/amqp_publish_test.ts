/** End-to-end tests of AMQP exchanges, bindings and publishing. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { CopySender } from "../../server/ports/amqp/publish/copy_sender.ts";
import { QueueCache } from "../../client/cluster/queue_cache.ts";
import type { Client } from "../../mod.ts";
import { until, within } from "../waiting.ts";
import { type QueueTable, QueueTables } from "../../client/cluster/queue_tables.ts";
import { AmqpCluster } from "./amqp_cluster.ts";

type Channel = Awaited<ReturnType<AmqpCluster["channel"]>>;
type Options = NonNullable<Parameters<Channel["publish"]>[3]>;

/** Publishes, and resolves with the confirm. */
function publish(
  channel: Channel,
  exchange: string,
  key: string,
  body: string,
  options: Options = {},
): Promise<"ack" | "nack"> {
  return new Promise((resolve) => {
    channel.publish(exchange, key, Buffer.from(body), options, (error) => {
      resolve(error ? "nack" : "ack");
    });
  });
}

/** Removes a queue's messages, and returns their bodies in delivery order. */
async function take(client: Client, name: string): Promise<string> {
  const queue = client.queue(name);
  const messages = await queue.receive({ max: 1_000, waitMs: 0 });
  await queue.settle(messages.map(({ leaseId }) => ({ leaseId, operation: "ack" })));
  return messages.map((message) => message.text()).join(" ");
}

/** The text with which the node closes a channel after `act`. */
async function errorOf(channel: Channel, act: (channel: Channel) => unknown): Promise<string> {
  const closed = new Promise<Error>((resolve) => channel.on("error", resolve));
  Promise.resolve(act(channel)).catch(() => {});
  return (await closed).message;
}

Deno.test("AMQP publishing", async (t) => {
  await using amqp = await AmqpCluster.start(1, {
    limits: { machine: { topicCopies: 50, outboxTransfers: 50 } },
  });
  await using client = await amqp.cluster.connect();
  const connection = await amqp.connect();
  const channel = await connection.createConfirmChannel();
  const returned: string[] = [];
  channel.on("return", ({ content }) => returned.push(String(content)));
  for (const name of ["a", "b"]) await channel.assertQueue(name);
  const takeBoth = async () => [await take(client, "a"), await take(client, "b")];

  await t.step("routes by type, and keeps the order across exchanges", async () => {
    await channel.assertExchange("fan", "fanout");
    await channel.bindQueue("b", "fan", "one");
    await channel.bindQueue("b", "fan", "two");
    await channel.unbindQueue("b", "fan", "one");
    await channel.bindQueue("a", "amq.direct", "*");
    await channel.bindQueue("a", "amq.topic", "x.*");
    await channel.bindExchange("fan", "amq.topic", "#.y");
    const sent = [[""], ["amq.topic", "x.y"], [""], ["amq.direct", "*"], ["amq.direct", "z"]];
    await Promise.all(sent.map(([to, key = "a"], i) => publish(channel, to!, key, `${i}`)));
    assertEquals(await takeBoth(), ["0 1 2 3", "1"]);
    await channel.unbindExchange("fan", "amq.topic", "#.y");
    await publish(channel, "amq.topic", "x.y", "5");
    await publish(channel, "", "a", "6", { CC: ["a", "none"], BCC: ["b"] });
    assertEquals(await takeBoth(), ["5 6", "6"]);
  });

  await t.step("every exchange on a route matches the routing key, CC and BCC", async () => {
    await channel.assertExchange("outer", "direct", { alternateExchange: "fan" });
    await channel.assertExchange("nested", "direct");
    await channel.bindExchange("nested", "outer", "first");
    await channel.bindQueue("a", "nested", "second");
    await Promise.all([
      publish(channel, "outer", "first", "0", { CC: "second" }),
      publish(channel, "outer", "second", "1", { BCC: "first" }),
      publish(channel, "outer", "first", "2"),
      publish(channel, "outer", "third", "3", { BCC: "first" }),
      publish(channel, "outer", "third", "4", { CC: "second" }),
    ]);
    assertEquals(await takeBoth(), ["0 1", "4"], "only a message without any match falls back");
  });

  await t.step("rejects a message with too many keys for the exchanges on its route", async () => {
    await channel.assertExchange("hub", "fanout");
    await Promise.all(Array.from({ length: 12 }, async (_, at) => {
      await channel.assertExchange(`spoke${at}`, "direct");
      await channel.bindExchange(`spoke${at}`, "hub", "");
    }));
    await channel.bindQueue("a", "spoke0", "k9");
    const CC = Array.from({ length: 1_000 }, (_, at) => `k${at}`);
    assertEquals(await publish(channel, "hub", "", "0", { CC: CC.slice(0, 500) }), "ack");
    const other = await connection.createConfirmChannel();
    assertMatch(await errorOf(other, (c) => publish(c, "hub", "", "1", { CC })), /1000 CC and BCC/);
    assertEquals(await takeBoth(), ["0", ""]);
  });

  await t.step("matches headers, and falls back to the alternate exchange", async () => {
    await channel.assertExchange("h", "headers", { alternateExchange: "fan" });
    await channel.bindQueue("a", "h", "", { n: 1, any: null, "x-ignored": 1 });
    await channel.bindQueue("a", "h", "", { "x-match": "any-with-x", "x-k": "v", m: 2 });
    const all = [{ n: 1, any: "?" }, { n: 1 }, { "x-k": "v" }, {}];
    await Promise.all(all.map((headers, i) => publish(channel, "h", "", `${i}`, { headers })));
    assertEquals(await takeBoth(), ["0 2", "1 3"]);
  });

  await t.step("routes by headers that fill a frame", async () => {
    const headers = { m: 2, fill: new Array(50_000).fill(null) };
    assertEquals(await publish(channel, "h", "", "1", { headers }), "ack");
    assertEquals(await takeBoth(), ["1", ""]);
  });

  await t.step("bounds the copies of a large message that are in memory at once", async () => {
    await Promise.all(Array.from({ length: 24 }, async (_, at) => {
      await client.createQueue(`wide${at}`);
      await channel.bindQueue(`wide${at}`, "amq.fanout", "");
    }));
    const { send } = CopySender.prototype;
    const pending: number[] = [];
    CopySender.prototype.send = function (publication, target) {
      pending.push(publication.pendingCopies);
      send.call(this, publication, target);
    };
    const confirm = await publish(channel, "amq.fanout", "", "x".repeat(1_000_000));
    CopySender.prototype.send = send;
    assertEquals([confirm, pending.length], ["ack", 24]);
    assert(Math.max(...pending) < 20, pending.join());
  });

  await t.step("bounds the lookups of missing queues that run at once", async () => {
    const { refresh } = QueueCache.prototype;
    let [running, most] = [0, 0];
    QueueCache.prototype.refresh = function (...args) {
      most = Math.max(most, ++running);
      return refresh.apply(this, args).finally(() => running--);
    };
    const confirms = await Promise.all(
      Array.from({ length: 1_000 }, (_, at) => publish(channel, "", `missing${at}`, "x")),
    );
    QueueCache.prototype.refresh = refresh;
    assertEquals(new Set(confirms), new Set(["ack"]));
    assert(most > 1 && most <= 256, `${most}`);
  });

  await t.step("returns unroutable messages before the ack, and creates no queue", async () => {
    await channel.assertQueue("gone");
    await publish(channel, "", "gone", "stored");
    await client.deleteQueue("gone");
    for (const [exchange, key] of [["", "gone"], ["", ""], ["", "topic:fan"], ["amq.match", ""]]) {
      assertEquals(await publish(channel, exchange!, key!, "back", { mandatory: true }), "ack");
      assertEquals(returned.splice(0), ["back"], key);
    }
    await publish(channel, "", "gone", "dropped");
    assertEquals(returned, []);
    await assertRejects(() => client.queue("gone").info(), Error, "not found");
  });

  await t.step("an empty alternate exchange is none", async () => {
    const own = (await connection.createConfirmChannel()).on("error", () => {});
    const keys: string[] = [];
    own.on("return", ({ fields }) => keys.push(fields.routingKey));
    for (let i = 0; i < 2; i++) {
      await own.assertExchange("bare", "direct", { alternateExchange: "" });
    }
    await publish(own, "bare", "a", "back", { mandatory: true });
    assertEquals([keys, await take(client, "a")], [["a"], ""]);
  });

  await t.step("a returned message keeps CC, and loses BCC", async () => {
    const headers: unknown[] = [];
    channel.once("return", ({ properties }) => headers.push(properties.headers));
    await publish(channel, "", "none", "back", { mandatory: true, CC: ["y"], BCC: ["z"] });
    assertEquals([returned.splice(0), headers], [["back"], [{ CC: ["y"] }]]);
  });

  await t.step("a mandatory reply to a caller that has left is not returned", async () => {
    const address = `amq.rabbitmq.reply-to.caller.${"0".repeat(32)}`;
    assertEquals(await publish(channel, "", address, "late", { mandatory: true }), "ack");
    await publish(channel, "amq.match", address, "no reply", { mandatory: true });
    assertEquals(returned.splice(0), ["no reply"]);
  });

  await t.step("treats an invalid name like one that does not exist", async () => {
    const before = returned.length;
    for (const key of ["", "a\nb"]) {
      assertEquals(await publish(channel, "", key, "lost", { mandatory: true }), "ack");
    }
    assertEquals(returned.splice(before), ["lost", "lost"]);
    for (const name of ["a\tb", "x".repeat(255)]) {
      const acts = [
        (one: Channel) => one.checkExchange(name),
        (one: Channel) => one.publish(name, "", Buffer.from("lost")),
      ];
      for (const act of acts) {
        assertMatch(await errorOf(await connection.createConfirmChannel(), act), /NOT_FOUND/);
      }
    }
  });

  await t.step("nacks what exceeds the length limit, while other queues store it", async () => {
    await channel.assertQueue("two", { maxLength: 2, overflow: "reject-publish" });
    await channel.bindQueue("two", "fan", "");
    const confirms = ["1", "2", "3"].map((body) => publish(channel, "fan", "", body));
    assertEquals(await Promise.all(confirms), ["ack", "ack", "nack"]);
    assertEquals([await take(client, "two"), await take(client, "b")], ["1 2", "1 2 3"]);
    assertEquals(await publish(channel, "", "two", "4"), "ack");
    await channel.deleteQueue("two");
  });

  await t.step("applies expiration, and priority only with x-max-priority", async () => {
    await channel.assertQueue("urgent", { maxPriority: 10 });
    await channel.bindQueue("urgent", "fan", "");
    await Promise.all([
      publish(channel, "fan", "", "late", { expiration: 0 }),
      ...[9, 10, 200].map((priority) => publish(channel, "fan", "", `${priority}`, { priority })),
    ]);
    await until("it has expired", async () => (await channel.checkQueue("b")).messageCount === 3);
    assertEquals([await take(client, "urgent"), await take(client, "b")], ["10 200 9", "9 10 200"]);
  });

  await t.step("a topic's copies are ordered by each queue's x-max-priority", async () => {
    await channel.assertExchange("ranks", "fanout");
    const queues = { ranked: { maxPriority: 5 }, unranked: {} };
    for (const [queue, options] of Object.entries(queues)) {
      await channel.assertQueue(queue, options);
      await channel.bindQueue(queue, "ranks", "");
    }
    for (const priority of [1, 5, 9]) {
      await client.topic("ranks").publish(`${priority}`, { priority });
    }
    for (const queue of Object.keys(queues)) {
      await until("they arrive", async () => (await channel.checkQueue(queue)).messageCount === 3);
    }
    assertEquals(
      [await take(client, "ranked"), await take(client, "unranked")],
      ["5 9 1", "1 5 9"],
    );
  });

  await t.step("a quorum queue favors priorities above 4, two to one", async () => {
    await channel.assertQueue("quorum", { arguments: { "x-queue-type": "quorum" } });
    await Promise.all(
      [0, 5, 9, 7].map((priority) => publish(channel, "", "quorum", `${priority}`, { priority })),
    );
    assertEquals(await take(client, "quorum"), "5 9 0 7");
  });

  await t.step("stores unconfirmed publishes before an orderly close", async () => {
    const other = await amqp.connect();
    const plain = await other.createChannel();
    for (const body of ["1", "2"]) plain.publish("amq.direct", "*", Buffer.from(body));
    await plain.close();
    assertEquals(await take(client, "a"), "1 2");
  });

  await t.step("closes the channel with RabbitMQ's errors", async () => {
    await channel.assertExchange("inner", "direct", { internal: true });
    await client.createQueue("tiny", { messageBytesMax: 1_024 });
    const cases: [(channel: Channel) => unknown, RegExp][] = [
      [(c) => c.checkExchange("none"), /404.*no exchange 'none' in vhost/],
      [(c) => c.assertExchange("fan", "direct"), /406.*arg 'type'.*'direct' but current is 'fan/],
      [(c) => c.assertExchange("h", "headers"), /406.*'alternate-exchange'.*received none/],
      [(c) => c.assertExchange("d", "x-consistent-hash"), /406.*unknown exchange type/],
      [(c) => c.assertExchange("amq.new", "direct"), /403.*reserved prefix/],
      [(c) => c.deleteExchange("amq.topic"), /403.*system exchange/],
      [(c) => c.deleteExchange("fan", { ifUnused: true }), /406.*in use/],
      [(c) => c.bindQueue("a", "", "a"), /403.*default exchange/],
      [(c) => c.bindQueue("none", "fan", ""), /404.*no queue/],
      [(c) => c.bindExchange("none", "fan", ""), /404.*no exchange 'none'/],
      [(c) => c.bindQueue("a", "h", "", { "x-match": "most" }), /406.*x-match/],
      [(c) => publish(c, "inner", "", ""), /403.*internal exchange/],
      [(c) => publish(c, "", "a", "", { userId: "eve" }), /406.*user_id/],
      [(c) => publish(c, "h", "", "", { userId: "eve" }), /406.*user_id/],
      [(c) => publish(c, "amq.match", "", "", { userId: "eve" }), /406.*user_id/],
      [(c) => publish(c, "", "tiny", "x".repeat(2_000)), /406.*"tiny"/],
      [(c) => ["", "none", ""].map((to, i) => publish(c, to, "a", `${i}`)), /404.*no exchange/],
    ];
    for (const [act, expected] of cases) {
      assertMatch(await errorOf(await connection.createConfirmChannel(), act), expected);
    }
    assertEquals(await take(client, "a"), "0", "only the publish before the error is stored");
  });

  const shovelTo = async (queue: string, login = {}): Promise<Channel> =>
    await (await amqp.connect(1, { ...login, name: `flowmq-shovel/${queue}` }))
      .createConfirmChannel();

  await t.step(
    "a shovel's message reaches only its queue, and looks like the original",
    async () => {
      for (const name of ["moved", "other"]) await channel.assertQueue(name);
      const shovel = await shovelTo("moved");
      const options = { userId: "eve", CC: "other", headers: { "x-delay": 60_000 } };
      for (const exchange of ["", "absent"]) {
        assertEquals(await publish(shovel, exchange, "other", "1", options), "ack");
        const message = await channel.get("moved", { noAck: true });
        if (message === false) throw new Error("The message has not arrived");
        const { fields, properties: { userId, headers } } = message;
        assertEquals(
          [fields.exchange, fields.routingKey, userId, headers],
          [exchange, "other", "eve", { CC: ["other"], "x-delay": 60_000 }],
        );
      }
      assertEquals(await take(client, "other"), "");
    },
  );

  const death = (queue: string, reason: string, count: number) => ({
    count,
    reason,
    queue,
    time: { "!": "timestamp", value: 1_700_000_000 },
    exchange: "",
    "routing-keys": [queue],
  });
  const next = async (queue: string) => {
    const got: Exclude<Awaited<ReturnType<Channel["get"]>>, false>[] = [];
    await until(`${queue} has a message`, async () => {
      const message = await channel.get(queue);
      return message !== false && got.push(message) > 0;
    });
    return got[0]!;
  };

  await t.step(
    "a moved message continues its x-death, also from inside its delay queue",
    async () => {
      const via = (key: string) => ({ deadLetterExchange: "", deadLetterRoutingKey: key });
      await channel.assertQueue("work", via("retry"));
      await channel.assertQueue("retry", { ...via("work"), messageTtl: 1 });
      const headers = {
        "x-death": [death("retry", "expired", 2), death("intake", "delivery_limit", 1)],
        "x-first-death-queue": "intake",
        "x-first-death-reason": "delivery_limit",
      };
      await publish(await shovelTo("work"), "", "work", "1", { headers });
      const moved = await next("work");
      assertEquals<unknown>(moved.properties.headers, headers);
      channel.reject(moved, false);
      const summary = async (): Promise<unknown[]> => {
        const message = await next("work");
        channel.ack(message);
        const { "x-death": deaths, "x-first-death-queue": first } = message.properties.headers!;
        return [first, ...deaths!.map(({ queue, count }) => `${queue} ${count}`)];
      };
      assertEquals(await summary(), ["intake", "retry 3", "work 1", "intake 1"]);
      await publish(await shovelTo("retry"), "", "retry", "2", { headers });
      assertEquals(await summary(), ["intake", "retry 3", "intake 1"], "its expiry is no cycle");
      await publish(channel, "", "retry", "3", { headers });
      assertEquals(await summary(), ["retry", "retry 1"], "any other publisher starts anew");
    },
  );

  await t.step("a malformed or huge x-death does not fail a move", async () => {
    await client.createQueue("snug", { messageBytesMax: 2_000 });
    const valid = death("a", "rejected", 1);
    const changes = [
      { count: -1 },
      { reason: "?" },
      { time: 1 },
      { queue: null },
      { queue: "q".repeat(20_000) },
      { time: { "!": "timestamp", value: 2 ** 50 } },
    ];
    const values = ["text", [], [1], ...changes.map((change) => [{ ...valid, ...change }])];
    const shovel = await shovelTo("moved");
    for (const value of [...values, Array(400).fill(valid)]) {
      const headers = { "x-death": value };
      assertEquals(await publish(shovel, "", "k", "1", { headers }), "ack");
      const message = await next("moved");
      channel.ack(message);
      assertEquals(message.properties.headers as unknown, headers);
    }
    const headers = { "x-death": [valid] };
    const body = "x".repeat(1_500);
    assertEquals(await publish(await shovelTo("snug"), "", "k", body, { headers }), "ack");
    assertEquals(await take(client, "snug"), body);
  });

  await t.step("a shovel's rejected message stays unconfirmed, and the others move", async () => {
    const nested = (depth: number): unknown => depth === 0 ? 1 : { in: nested(depth - 1) };
    const shovel = await shovelTo("moved");
    const lost = await shovelTo("deleted");
    const outcomes: string[] = [];
    for (
      const rejected of [
        publish(shovel, "", "k", "deep", { headers: nested(40) }),
        publish(shovel, "", "k", "x".repeat(2 ** 20 + 1)),
        publish(shovel, "", "k", "x".repeat(2 ** 20)),
        publish(shovel, "", "k", "keys", { CC: Array(1_001).fill("k") }),
        publish(lost, "", "k", "no queue"),
      ]
    ) void rejected.then((outcome) => outcomes.push(outcome));
    const moved = ["1", "2"].map((body) => publish(shovel, "", "k", body));
    assertEquals(await Promise.all(moved), ["ack", "ack"]);
    // This waits for the channel's publishes, and fails if it has closed.
    await lost.checkQueue("moved");
    assertEquals([await take(client, "moved"), outcomes], ["1 2", []]);
  });

  await t.step("a shovel waits for a full queue, which dead-letters nothing", async () => {
    const limit = { "x-max-length": 1, "x-overflow": "reject-publish-dlx" };
    const deadLetters = { deadLetterExchange: "", deadLetterRoutingKey: "other" };
    await channel.assertQueue("narrow", { ...deadLetters, arguments: limit });
    const shovel = await shovelTo("narrow");
    const confirms = ["1", "2", "3"].map((body) => publish(shovel, "", "k", body));
    let bodies = "";
    await until("all have moved", async () => (bodies += await take(client, "narrow")).length > 2);
    assertEquals([bodies.replaceAll(" ", ""), await take(client, "other")], ["123", ""]);
    assertEquals(await Promise.all(confirms), ["ack", "ack", "ack"]);
  });

  await t.step("fits a native topic, and deletes an exchange with its last binding", async () => {
    await client.topics.create("native");
    await channel.assertExchange("native", "fanout", { durable: false });
    await channel.bindQueue("a", "native", "");
    await client.topic("native").publish("1", { routingKey: "any" });
    await until("the copy has arrived", async () => await take(client, "a") === "1");
    for (let i = 0; i < 2; i++) await channel.deleteExchange("native");
    await channel.unbindQueue("a", "native", "");
    await channel.assertExchange("brief", "direct", { autoDelete: true });
    await channel.bindQueue("a", "brief", "k");
    await channel.unbindQueue("a", "brief", "k");
    const names = (await client.topics.list()).map(({ name }) => name);
    assertEquals(names.filter((name) => name === "brief" || name === "native"), []);
  });

  await t.step(
    "publishes through the topic for a user who may not publish to its queues",
    async () => {
      await client.users.add("admin", ["admin"]);
      const { token } = await client.users.add("sender", ["publish=topic:amq.direct"]);
      const sender = await (await amqp.connect(1, { password: token })).createConfirmChannel();
      assertEquals(await publish(sender, "amq.direct", "*", "1"), "ack");
      await until("the copy has arrived", async () => await take(client, "a") === "1");
      assertMatch(await errorOf(sender, (c) => publish(c, "", "a", "2")), /403/);
    },
  );

  await t.step("a shovel needs a token with the permission to publish to its queue", async () => {
    const { token } = await client.users.add("mover", ["publish=moved"]);
    const denied = await shovelTo("other", { password: token });
    void publish(denied, "", "moved", "1");
    await denied.checkQueue("moved");
    assertEquals([await take(client, "other"), await take(client, "moved")], ["", ""]);
    await assertRejects(() => shovelTo("moved", { password: "guess" }));
  });

  await t.step(
    "a redrive returns a moved dead letter only to a queue that its user may write",
    async () => {
      for (const name of ["own", "foreign"]) await client.createQueue(name);
      await client.createQueue("parked", { forDeadLetters: true });
      const { token } = await client.users.add("operator", [
        "publish=own",
        "publish=parked",
        "consume=parked",
      ]);
      const shovel = await shovelTo("parked", { password: token });
      for (const name of ["own", "foreign"]) {
        await publish(shovel, "", "k", name, {
          headers: { "x-death": [death(name, "maxlen", 1)] },
        });
      }
      const letters = await client.queue("parked").deadLetters();
      assertEquals(letters.map(({ death }) => death?.reason), ["overflow", "overflow"]);
      await using operator = await amqp.cluster.connect(1, "operator", { token });
      const { left } = await operator.queue("parked").redriveDeadLetters();
      assertEquals(left.map(({ error }) => error.message.includes("publish=foreign")), [true]);
      await until("the redrive", async () => await take(client, "own") === "own");
      assertEquals([await take(client, "foreign"), await take(client, "parked")], ["", "foreign"]);
    },
  );

  await t.step("keeps the order of an exchange that needs its topic for some keys", async () => {
    await client.createQueue("ours");
    await client.topics.create("mixed");
    await client.topic("mixed").subscribe("ours");
    await client.topic("mixed").subscribe("b", { routingKey: "both" });
    const { token } = await client.users.add("partial", ["publish=topic:mixed", "publish=ours"]);
    const sender = await (await amqp.connect(1, { password: token })).createConfirmChannel();
    const keys = ["one", "both", "one", "one", "both", "one"];
    await Promise.all(keys.map((key, i) => publish(sender, "mixed", key, `${i}`)));
    for (const [i, key] of keys.entries()) await publish(sender, "mixed", key, `${6 + i}`);
    await until("all have arrived", async () => (await client.queue("ours").info()).ready === 12);
    assertEquals(await take(client, "ours"), "0 1 2 3 4 5 6 7 8 9 10 11");
  });

  await t.step("reports a full topic, also to a publisher without confirms", async () => {
    await client.createQueue("stuck", { maxMessages: 1 });
    await client.topics.create("jam");
    const jam = client.topic("jam");
    await jam.subscribe("stuck");
    const { token } = await client.users.add("jammer", ["publish=topic:jam"]);
    const sender = await amqp.connect(1, { password: token });
    const confirmed = await sender.createConfirmChannel();
    await until("the topic is full", async () => {
      const all = Array.from({ length: 200 }, () => publish(confirmed, "jam", "", ""));
      return (await Promise.all(all)).includes("nack");
    });
    const closed = new Promise((resolve) => sender.on("close", resolve));
    (await sender.createChannel()).publish("jam", "", Buffer.from("lost"));
    assertMatch(
      String(await within("it is closed", closed)),
      /320.*jam.* full\. Consume or delete/,
    );
  });
});

Deno.test("AMQP publishes are confirmed across a failover, and stored once and in order", async () => {
  await using amqp = await AmqpCluster.start(3, { shards: 1 });
  const leader = await amqp.cluster.leader();
  const survivor = leader % 3 + 1;
  const channel = await amqp.channel(survivor);
  await channel.assertQueue("a");
  await channel.bindQueue("a", "amq.fanout", "");
  const confirms: Promise<string>[] = [];
  const publishSome = async (): Promise<void> => {
    for (let i = 0; i < 20; i++) {
      confirms.push(publish(channel, i % 3 ? "" : "amq.fanout", "a", `${confirms.length}`));
    }
    await confirms.at(-15);
  };
  await publishSome();
  await Promise.all([publishSome(), amqp.stopNode(leader).then(publishSome), publishSome()]);
  assertEquals(new Set(await Promise.all(confirms)), new Set(["ack"]));
  await using client = await amqp.cluster.connect(survivor);
  assertEquals(await take(client, "a"), [...confirms.keys()].join(" "));
});

Deno.test("what a connection remembers about exchanges is in tables that expire", async () => {
  const { create } = QueueTables.prototype;
  const tables: QueueTable<unknown>[] = [];
  QueueTables.prototype.create = function <Value>(removed?: (value: Value) => void) {
    const table = create.call(this, removed as never);
    tables.push(table);
    return table as QueueTable<Value>;
  };
  using _ = { [Symbol.dispose]: () => void (QueueTables.prototype.create = create) };
  await using amqp = await AmqpCluster.start();
  const channel = await amqp.channel();
  const rows = () => tables.filter((table) => table.get("events") !== undefined).length;
  await channel.assertQueue("jobs");
  await channel.assertExchange("events", "headers", { autoDelete: true });
  await channel.bindQueue("jobs", "events", "", { region: "eu" });
  channel.publish("events", "", Buffer.from("x"), { headers: { region: "eu" } });
  await channel.waitForConfirms();
  assertEquals(rows(), 1, "It routes by headers");
  await channel.assertExchange("events", "headers", { autoDelete: true });
  assertEquals(rows(), 2, "It was declared while it had bindings");
});
