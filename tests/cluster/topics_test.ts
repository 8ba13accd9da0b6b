import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { flowmq, withDirectory } from "../../cli/_testing.ts";
import { coreOf } from "../../client/client.ts";
import { Restoration } from "../../client/manage/restoration.ts";
import { queueSettings } from "../../format/settings.ts";
import {
  type Client,
  connect,
  ErrorCode,
  FlowMQError,
  QueueNotFoundError,
  TopicNotFoundError,
} from "../../mod.ts";
import { outboxDatabase } from "../../testing/_testing.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

async function assertFails(call: Promise<unknown>, code: number, text = ""): Promise<void> {
  assertEquals((await assertRejects(() => call, FlowMQError, text)).code, code);
}

/** Only a restore can still bring a plain queue with the prefix of topics into a cluster. */
async function restorePlainQueue(client: Client, name: string): Promise<void> {
  const restore = new Restoration(coreOf(client));
  const restoration = crypto.randomUUID();
  const queue = { name, settings: queueSettings(), paused: false, replace: false, restoration };
  await restore.commit(restoration, 1, (await restore.stageQueue(queue)).id);
}

async function queuesFor(client: Client, topic: string, routingKey = ""): Promise<string[]> {
  const { routes } = await client.topic(topic).route([{ routingKey }]);
  return routes[0]!.queues.map(({ name }) => name);
}

Deno.test("topics and subscriptions, through the client", async (t) => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const orders = client.topic("orders");
  const run = async (...args: string[]) => {
    const { code, stderr } = await flowmq([...args, "--server", cluster.server()]);
    assertEquals(code, 0, stderr.join("\n"));
    return stderr.join("\n");
  };
  await Promise.all(["eu", "audit", "rest"].map((name) => client.createQueue(name)));

  await t.step("a missing topic is reported and never created", async () => {
    await assertRejects(() => orders.publish("x"), TopicNotFoundError, "flowmq topic add orders");
    await assertRejects(() => orders.subscribe("eu"), TopicNotFoundError);
    await assertRejects(() => client.topics.edit("orders", {}), TopicNotFoundError);
    assertEquals((await client.queues()).length, 3);
  });

  await t.step("options are compared, accepted or updated", async () => {
    const { id } = await client.topics.create("orders", { tags: { a: "1" } });
    await assertFails(client.topics.create("orders"), ErrorCode.topicExists, "tags");
    const accepted = await client.topics.create("orders", {
      autoDelete: true,
      acceptExisting: true,
    });
    assertEquals([accepted.id, accepted.autoDelete, accepted.tags], [id, false, { a: "1" }]);
    const updated = await client.topics.ensure("orders", { fallback: "rest" });
    assertEquals([updated.fallback, updated.tags, updated.revision], ["rest", { a: "1" }, 1]);
    assertEquals(await client.topics.list({ tags: { a: "1" } }), [await orders.info()]);
    const queue = await client.createQueue("eu", { tags: { a: "1" }, acceptExisting: true });
    assertEquals(queue.settings.tags, {});
  });

  await t.step("an exclusive consumer cannot attach to a topic", async () => {
    const consumer = client.queue(orders.target).consume({ exclusive: true });
    await assertFails(consumer.next(), ErrorCode.invalidArgument, "is a topic");
  });

  await t.step("subscriptions change one at a time, and route at once", async () => {
    const filter = { pattern: "*.eu" };
    const changes = [orders.subscribe("eu", filter), orders.subscribe(client.queue("eu"), filter)];
    assertEquals(await Promise.all(changes), [true, false]);
    assertEquals(await queuesFor(client, "orders", "paid.eu"), ["eu"]);
    assertEquals(await queuesFor(client, "orders", "paid.us"), ["rest"]);
    assertEquals((await orders.route([{}])).usesHeaders, false);
    await orders.subscribe("audit", { headers: { vip: null } });
    const { usesHeaders, routes } = await orders.route([{ headers: { vip: "" } }]);
    assertEquals([usesHeaders, routes[0]!.queues.map(({ name }) => name)], [true, ["audit"]]);
    assertEquals(await client.queue("eu").subscriptions(), [
      { topic: "orders", target: "eu", ...filter },
    ]);
    await assertRejects(() => orders.subscribe("nope"), QueueNotFoundError, "flowmq queue add");
    const missing = await assertRejects(() => orders.subscribe("topic:no"), TopicNotFoundError);
    assertEquals(missing.topic, "no");
    await assertRejects(() => orders.subscribe("eu", { key: "k" } as never), TypeError, '"key"');
    assertEquals(await orders.unsubscribe("eu"), false);
  });

  await t.step("long lists and routes arrive in several replies", async () => {
    await client.topics.create("big");
    const big = client.topic("big");
    const keys = Array.from({ length: 300 }, (_, at) => `${1_000 + at}`.padEnd(250, "x"));
    const name = "n".repeat(300);
    await Promise.all(keys.map((routingKey) => big.subscribe("eu", { routingKey, name })));
    const all = await big.subscriptions();
    assertEquals(all.map(({ routingKey }) => routingKey), keys);
    assertEquals(await big.subscriptions({ after: all[4]!, limit: 2 }), all.slice(5, 7));
    const asked = [...keys, ...keys, "other"].map((routingKey) => ({ routingKey }));
    const counts = (await big.route(asked)).routes.map(({ queues }) => queues.length);
    assertEquals(counts, [...Array(600).fill(1), 0]);
    await assertFails(client.topics.delete("big", { ifUnused: true }), ErrorCode.topicInUse);
    await client.topics.delete("big");
    assertEquals((await client.queue("eu").subscriptions()).length, 1);
  });

  await t.step("a topic is not a queue, and a queue is not a topic", async () => {
    const asQueue = client.queue(orders.target);
    assertEquals((await client.queues()).map(({ name }) => name), ["audit", "eu", "rest"]);
    const calls = [
      () => asQueue.consume().next(),
      () => asQueue.receive(),
      () => asQueue.purge(),
      () => asQueue.move(),
      () => client.ensureQueue(orders.target, { partitions: 2 }),
      () => client.deleteQueue(orders.target),
      () => client.editQueue("eu", { feeds: [{ queue: orders.target }] }),
      () => client.editQueue("eu", { deadLetterQueue: orders.target }),
    ];
    for (const call of calls) await assertRejects(call, FlowMQError, "is a topic");
    await restorePlainQueue(client, "topic:plain");
    await client.queue("topic:plain").publish("x");
    await assertRejects(() => client.topic("plain").publish("x"), TopicNotFoundError);
    await assertFails(client.topics.ensure("plain"), ErrorCode.topicExists, "a queue is named");
    await client.deleteQueue("topic:plain");
  });

  await t.step(
    "a backup restores topics and subscriptions",
    () =>
      withDirectory(async (directory) => {
        const [all, some] = [`${directory}/all`, `${directory}/some`];
        const saved = await orders.subscriptions();
        await run("backup", all);
        await run("backup", some, "--queue", "eu");

        const json = async (...args: string[]) =>
          JSON.parse((await flowmq([...args, "--json"])).stdout);
        const server = ["--server", cluster.server()];
        const one = `${directory}/one`;
        assertEquals((await json("backup", one, "--queue", orders.target, ...server)).queues, 0);
        const checked = await json("backup", "check", one);
        const planned = await json("restore", one, "--replace", "--dry-run", ...server);
        for (const { queues, topics } of [checked, planned]) {
          assertEquals([queues, topics], [[], ["orders"]]);
        }

        await client.deleteQueue("eu");
        assertMatch(await run("restore", some), /skipped a subscription of "eu"/);
        assertEquals(await client.queue("eu").subscriptions(), []);
        await run("restore", all, "--queue", orders.target, "--replace");
        assertEquals(await orders.subscriptions(), saved);
        assertMatch(await run("restore", all, "--queue", "eu", "--as", "copy"), /no subscriptions/);
        assertEquals(await client.queue("copy").subscriptions(), []);

        await orders.subscribe("eu", { routingKey: "later" });
        await orders.subscribe("copy", { routingKey: "later" });
        await run("restore", all, "--queue", "eu", "--replace");
        assertEquals(await queuesFor(client, "orders", "later"), ["copy", "eu"]);
        await client.topics.edit("orders", { fallback: "" });
        await run("restore", all, "--replace", "--paused");
        assertEquals(await queuesFor(client, "orders", "later"), ["copy"]);
        assertEquals(await queuesFor(client, "orders", "paid.eu"), ["eu"]);
        assertEquals(await queuesFor(client, "orders", "paid.us"), ["rest"]);

        assertMatch(
          await run("restore", all, "--queue", orders.target, "--as", "topic:again"),
          /skipped the saved subscribers of "topic:again", .*"eu"/,
        );
        assertEquals(await client.topic("again").subscriptions(), []);
        assertEquals((await client.topic("again").info()).tags, { a: "1" });
      }),
  );

  await t.step(
    "copies wait for a full queue, also in a backup, and block no other",
    () =>
      withDirectory(async (directory) => {
        await client.topics.create("news", { autoDelete: true });
        const news = client.topic("news");
        await client.createQueue("fast");
        await client.createQueue("slow", { maxMessages: 1 });
        await Promise.all([news.subscribe("fast"), news.subscribe("slow")]);
        const bodies = Array.from({ length: 2_500 }, (_, at) => `${at}`);
        const receive = async (queue: string) => {
          const seen: string[] = [];
          for await (const message of client.queue(queue).consume({ prefetch: bodies.length })) {
            assertEquals([message.topic, message.routingKey], ["news", undefined]);
            if (seen.push(message.text()) === bodies.length) break;
          }
          assertEquals(seen, bodies);
        };
        // More than one batch, and without the header that `Topic` sets.
        await client.queue(news.target).publishBatch(bodies.map((body) => ({ body })));
        await receive("fast");
        assert((await news.info()).pendingCopies > 0);
        await run("backup", `${directory}/b`);
        await client.topics.delete("news", { force: true });
        // Otherwise its copies in the outbox would arrive in addition to the restored ones.
        await client.deleteQueue("slow");
        await run("restore", `${directory}/b`, "--replace");
        assertEquals(await Promise.all([news.unsubscribe("fast"), news.unsubscribe("slow")]), [
          true,
          true,
        ]);
        await assertFails(client.topics.delete("news"), ErrorCode.topicInUse, "force");
        await client.editQueue("slow", { maxMessages: 0 });
        await receive("slow");
        assertEquals((await client.queue("slow").info()).published, bodies.length);
        await assertRejects(() => news.info(), TopicNotFoundError);
      }),
  );

  await t.step("permissions cover both ends, and hide other queues", async () => {
    const login = async (admin: Client, name: string, allow: string[]) =>
      await connect(cluster.server(), { token: (await admin.users.add(name, allow)).token });
    await using admin = await login(client, "root", ["admin"]);
    const allow = ["publish=topic:orders", "consume=topic:again", "publish=eu", "consume=copy"];
    await using shop = await login(admin, "shop", allow);
    const denied = ErrorCode.permissionDenied;
    await assertFails(shop.topic("orders").subscribe("eu"), denied, "consume=topic:orders");
    await assertFails(shop.topic("again").subscribe("copy"), denied, "publish=copy");
    await assertFails(shop.topic("again").unsubscribe("audit"), denied);
    assert(await shop.topic("again").subscribe("eu"));
    await assertFails(shop.topic("again").route([{}]), denied);
    await assertFails(shop.queue("audit").subscriptions(), denied);
    await assertFails(shop.topics.ensure("orders", { autoDelete: true }), denied);
    assertEquals((await shop.topics.ensure("orders", { tags: { a: "1" } })).autoDelete, false);
    const targets = (await shop.topic("orders").subscriptions()).map(({ target }) => target);
    assertEquals(targets, ["copy", "eu"]);
    const keys = ["paid.eu", "later", "other"].map((routingKey) => ({ routingKey }));
    assertEquals(
      (await shop.topic("orders").route(keys)).routes
        .map(({ queues, unlisted, canPublish }) => [queues.length, unlisted, canPublish]),
      [[1, 0, true], [1, 0, false], [0, 1, false]],
    );
    await using owner = await login(admin, "owner", ["manage=topic:own"]);
    await assertFails(owner.topics.create("own", { fallback: "eu" }), denied, "publish=eu");
    await owner.topics.create("own");
    assertEquals((await owner.topics.list()).map(({ name }) => name), ["own"]);
  });
});

Deno.test("routing keys, and mistakes with topics", async (t) => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const topic = client.queue("topic:t");
  const [source, sink] = [client.queue("source"), client.queue("sink")];
  await Promise.all([client.topics.create("t"), client.createQueue("sink")]);
  await client.topic("t").subscribe("sink", { routingKey: "r" });
  const routed = { body: "x", routingKey: "r" };
  const lease = async () => {
    await source.publish("in");
    return (await source.receive({ waitMs: 5_000 }))[0]!;
  };
  const arrival = async () => (await sink.receive({ max: 1, waitMs: 3_000 }))[0];

  const paths: Record<string, () => Promise<unknown>> = {
    "publish()": () => topic.publish("x", { routingKey: "r" }),
    "a batch": () => topic.publishBatch([{ ...routed, headers: { "flowmq-routing-key": "old" } }]),
    async "an ack"() {
      await source.publish("in");
      await using consumer = source.consume();
      await (await consumer.next()).value!.ack({ publish: [{ queue: topic.name, ...routed }] });
    },
    async "settle()"() {
      const publish = [await topic.prepare("x", { routingKey: "r" })];
      await source.settle([{ leaseId: (await lease()).leaseId, operation: "ack", publish }]);
    },
    async "a named producer"() {
      await using producer = await topic.producer("p");
      await producer.publish("x", { routingKey: "r" });
    },
    async "the relay"() {
      using db = outboxDatabase();
      db.exec("INSERT INTO flowmq_outbox (queue, body, routing_key) VALUES ('topic:t', 'x', 'r')");
      const stop = new AbortController();
      const relay = client.relay({
        dialect: "sqlite",
        query: (sql, values) => db.prepare(sql).all(...values),
        signal: stop.signal,
      });
      await until("the row is published", () => !db.prepare("SELECT 1 FROM flowmq_outbox").get());
      stop.abort();
      await relay;
    },
  };
  for (const [path, publish] of Object.entries(paths)) {
    await t.step(`routingKey works with ${path}`, async () => {
      await publish();
      const message = await arrival();
      assertEquals([message?.routingKey, message?.topic], ["r", "t"]);
    });
  }

  await t.step("no message creates a queue for a missing topic", async () => {
    const missing = client.queue("topic:missing");
    const publish = [{ queue: missing.name, ...routed }];
    const { leaseId } = await lease();
    for (
      const call of [
        () => missing.publish("x", { routingKey: "r" }),
        () => missing.publishBatch([routed]),
        () => missing.publish("x"),
        () => missing.producer("p"),
        () => missing.work(() => {}),
        () =>
          source.settle([{
            leaseId,
            operation: "ack",
            publish: [{ queue: missing.name, body: "" }],
          }]),
        () => missing.schedules.ensure("s", { everyMs: 1_000, ...routed }),
        () => source.settle([{ leaseId, operation: "ack", publish }]),
      ]
    ) await assertRejects(call as () => Promise<unknown>, TopicNotFoundError);
    for (const options of [{}, { acceptExisting: true }, { temporary: true }]) {
      await assertFails(client.createQueue(missing.name, options), ErrorCode.queueNameInvalid);
    }
    await assertRejects(() => missing.info(), QueueNotFoundError);
    await assertRejects(() => topic.publish("x", { routingKey: "k".repeat(256) }), TypeError);
  });

  await t.step("a message with a routing key fails for a plain queue with the prefix", async () => {
    const plain = client.queue("topic:plain");
    await restorePlainQueue(client, plain.name);
    await using producer = await plain.producer("p");
    const publish = [{ queue: plain.name, ...routed }];
    const { leaseId } = await lease();
    for (
      const call of [
        () => plain.publish("x", { routingKey: "r" }),
        () => plain.publishBatch([routed]),
        () => producer.publish("x", { routingKey: "r" }),
        () => plain.schedules.add({ everyMs: 1_000, ...routed }),
        () => source.settle([{ leaseId, operation: "ack", publish }]),
      ]
    ) {
      await assertRejects(call as () => Promise<unknown>, TopicNotFoundError);
      const unrouted = plain.publish("kept");
      await assertRejects(call as () => Promise<unknown>, TopicNotFoundError);
      await unrouted;
    }
    await producer.publish("kept");
    assertEquals((await plain.info()).ready, 6);

    // The publisher notices when another client swaps the queue and the topic.
    await using other = await cluster.connect();
    await other.deleteQueue(plain.name);
    await other.topics.create("plain");
    await plain.publish("x", { routingKey: "r" });
    await other.topics.delete("plain");
    await restorePlainQueue(other, plain.name);
    await assertRejects(() => plain.publish("x", { routingKey: "r" }), TopicNotFoundError);
  });

  await t.step("a topic refuses a deduplication key without a window", async () => {
    const message = { body: "x", unique: "order-17" };
    await using producer = await topic.producer("p");
    const { leaseId } = await lease();
    for (
      const call of [
        () => client.topic("t").publish("x", { unique: "order-17" }),
        () => topic.publishBatch([{ body: "first" }, message]),
        () => producer.publish("x", { unique: "order-17" }),
        () => topic.schedules.add({ everyMs: 1_000, ...message }),
        () =>
          source.settle([{
            leaseId,
            operation: "ack",
            publish: [{ queue: topic.name, ...message }],
          }]),
      ]
    ) await assertRejects(call as () => Promise<unknown>, TypeError, "with unique alone");
  });

  await t.step("the prefix is rejected where a topic's bare name belongs", async () => {
    const hint = 'omit the prefix, as in "t"';
    await assertRejects(() => client.topics.ensure("topic:t"), TypeError, hint);
    const settings = { deadLetterTopic: "topic:t" };
    await assertRejects(() => client.editQueue("source", settings), TypeError, hint);
  });

  await t.step("a deletion with an unknown option deletes nothing", async () => {
    for (const name of ["if_empty", "onlyIfEmpty"]) {
      const options = { [name]: true };
      await assertRejects(() => client.deleteQueue("sink", options), TypeError, name);
      await assertRejects(() => client.topics.delete("t", options), TypeError, name);
    }
    assertEquals(await queuesFor(client, "t", "r"), ["sink"]);
  });

  await t.step("a misspelled routing key throws", async () => {
    const misspelled = client.topic("t").publish("x", { routing_key: "r" } as object);
    await assertRejects(() => misspelled, TypeError, "did you mean routingKey?");
  });

  await t.step("explain() accepts a topic, and a request to it fails at once", async () => {
    await client.topics.create("lonely");
    assertEquals((await client.explain("topic:lonely"))[0]!.reason, "noSubscription");
    const request = client.queue("topic:lonely").request("x", { timeoutMs: 2_000 });
    await assertFails(request, ErrorCode.invalidArgument, '"topic:lonely": it is a topic');
    assertEquals((await client.topic("lonely").info()).published, 0);
  });

  await t.step("a direct publisher can set the topic header", async () => {
    await sink.publish("x", { headers: { "flowmq-topic": "claimed" } });
    assertEquals((await arrival())?.topic, "claimed");
  });

  await t.step("failWhenFull does not wait behind a blocked publish", async () => {
    await client.createQueue("full", { maxReady: 1 });
    const full = client.queue("full");
    await full.publish("1");
    const wait = { timeoutMs: 3_000 };
    const first = full.publish("2", wait);
    const failing = full.publish("lost", { failWhenFull: true });
    const second = full.publish("3", wait);
    await assertFails(failing, ErrorCode.queueFull, "maxReady");
    await assertFails(full.publish("lost", { failWhenFull: true }), ErrorCode.queueFull);
    await client.editQueue("full", { maxReady: -1 });
    await Promise.all([first, second]);
    assertEquals((await full.receive({ max: 9 })).map((one) => one.text()), ["1", "2", "3"]);
  });

  await t.step("a temporary queue with discardDeadLetters leaves no queue behind", async () => {
    await client.createQueue("brief", { temporary: true, discardDeadLetters: true });
    const brief = client.queue("brief");
    await brief.publish("x");
    await using consumer = brief.consume();
    await (await consumer.next()).value!.reject();
    assertEquals((await brief.info()).dropped, 1);
    await assertRejects(() => client.queue("brief.dead").info(), QueueNotFoundError);
  });
});

Deno.test("after a failover, routes include every confirmed subscription", async () => {
  await using cluster = await TestCluster.start(3, { shards: 1 });
  const leader = await cluster.leader();
  await using client = await cluster.connect(leader % 3 + 1);
  await Promise.all([client.createQueue("q"), client.topics.create("t")]);
  await client.topic("t").subscribe("q");
  await cluster.stopNode(leader);
  assertEquals(await queuesFor(client, "t"), ["q"]);
});
