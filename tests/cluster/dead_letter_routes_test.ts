import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import { type Client, FlowMQError, RequestFailedError } from "../../mod.ts";
import { deathHistoryOf } from "../../format/transfer.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

async function take(client: Client, queue: string) {
  const [message] = await client.queue(queue).receive({ waitMs: 10_000 });
  assert(message !== undefined, `no message in ${queue}`);
  return message!;
}

async function reject(client: Client, queue: string, reason = "no"): Promise<void> {
  const { leaseId } = await take(client, queue);
  await client.queue(queue).settle([{ leaseId, operation: "reject", reason }]);
}

function stepsOf({ headers }: { headers: Readonly<Record<string, string>> }): string[] {
  return deathHistoryOf(headers).map(({ queue, reason, count }) => `${queue} ${reason} ${count}`);
}

Deno.test("dead letters are routed", async (t) => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const names = async () => (await client.queues()).map(({ name }) => name);
  const info = (queue: string) => client.queue(queue).info();
  const takeUnrouted = async (queue: string) => {
    await until("NAME.dead exists", async () => (await names()).includes(`${queue}.dead`));
    return await take(client, `${queue}.dead`);
  };

  await t.step("through a topic, in order, and a redrive restores the routing key", async () => {
    await client.topics.create("failed");
    await client.createQueue("morgue", { forDeadLetters: true });
    await client.topic("failed").subscribe("morgue", { routingKey: "late" });
    const settings = { deadLetterTopic: "failed", deadLetterRoutingKey: "late" };
    await client.createQueue("mail", { ...settings, deadLetterExpired: true });
    const bodies = Array.from({ length: 1_500 }, (_, i) => `${i}`);
    await client.queue("mail").publishBatch(bodies.map((body) => ({ body, ttlMs: 1 })));
    await until("all arrive", async () => (await info("morgue")).ready === bodies.length);
    const letters = await Array.fromAsync(client.queue("morgue").peek());
    assertEquals(letters.map((letter) => letter.text()), bodies);
    const { topic, routingKey, options, headers } = letters[0]!;
    assertEquals([topic, routingKey, options.ttlMs], ["failed", "late", undefined]);
    assertEquals(deathHistoryOf(headers)[0]!.ttlMs, 1);
    await client.queue("morgue").purge();

    await client.queue("mail").publish("bad");
    await reject(client, "mail");
    await until("it arrives", async () => (await info("morgue")).ready === 1);
    assertEquals((await client.queue("morgue").redriveDeadLetters()).moved, 1);
    assertEquals((await take(client, "mail")).headers, { "flowmq-job-id": "mail/0/1500" });
    const listed = await flowmq(["queue", "dlq", "ls", "mail", "--server", cluster.server()]);
    assertMatch(
      listed.stderr.join(),
      /keeps no dead letters: they are published to topic "failed"/,
    );
  });

  await t.step("in a loop with a rejection, which a republished message starts anew", async () => {
    await client.createQueue("work", { deadLetterForward: "work.dead" });
    const wait = { ttlMs: 1, deadLetterExpired: true, deadLetterForward: "work" };
    await client.createQueue("work.dead", wait);
    await client.queue("work").publish("job");
    for (let i = 0; i < 3; i++) await reject(client, "work");
    const message = await take(client, "work");
    assertEquals(stepsOf(message), ["work.dead expired 3", "work rejected 3"]);
    await client.queue("work").publish("again", { headers: message.headers });
    assertEquals(stepsOf(await take(client, "work")), []);
  });

  await t.step("but not in a cycle of expiry, through a topic or through feeds", async () => {
    const expiring = { ttlMs: 1, deadLetterExpired: true };
    await client.topics.create("ring");
    await client.createQueue("spin", { ...expiring, deadLetterTopic: "ring" });
    await client.createQueue("audit");
    for (const queue of ["spin", "audit"]) await client.topic("ring").subscribe(queue);
    await client.createQueue("fed", { ...expiring, deadLetterForward: "feeder" });
    await client.createQueue("feeder", { feeds: [{ queue: "fed" }] });
    await client.queue("spin").publish("x");
    await client.queue("feeder").publish("x");
    await until("the copy expires twice", async () => (await info("fed")).dead >= 2);
    await until("the outbox is empty", async () => {
      return (await client.queue("feeder").incoming()).count === 0;
    });
    assertEquals(stepsOf(await take(client, "audit")), ["spin expired 1"]);
    assertEquals(stepsOf(await takeUnrouted("fed")), ["fed expired 2"]);
    assertEquals([(await info("spin")).published, (await info("feeder")).published], [1, 2]);
  });

  await t.step("by routing key, also on overflow, without creating that queue", async () => {
    await client.createQueue("eu/a");
    await client.createQueue("small", {
      maxMessages: 1,
      overflow: "dropOldest",
      deadLetterOverflow: true,
      deadLetterForward: "eu/{routingKey}",
    });
    const before = await names();
    await client.queue("small").publishBatch(["missing", "a", "a"].map((key, i) => {
      return { body: `${i}`, headers: { "flowmq-routing-key": key } };
    }));
    const message = await take(client, "eu/a");
    assertEquals([message.text(), stepsOf(message)], ["1", ["small overflow 1"]]);
    assertEquals((await takeUnrouted("small")).text(), "0");
    assertEquals(await names(), [...before, "small.dead"].sort());
    assertEquals((await info("eu/a")).settings.forDeadLetters, false);
  });

  await t.step("also when failWhenFull rejects a publish, which still fails", async () => {
    const settings = { maxMessages: 1, deadLetterOverflow: true, deadLetterForward: "eu/a" };
    await client.createQueue("strict", settings);
    await client.queue("strict").publish("stored");
    const publish = () => client.queue("strict").publish("rejected", { failWhenFull: true });
    await assertRejects(publish, Error, "it is full");
    const message = await take(client, "eu/a");
    assertEquals([message.text(), stepsOf(message)], ["rejected", ["strict overflow 1"]]);
  });

  await t.step(
    "or kept in NAME.dead without a topic, and the requester gets the failure",
    async () => {
      await client.createQueue("rpc", { deadLetterTopic: "none" });
      const failed = assertRejects(
        () => client.queue("rpc").request("x"),
        RequestFailedError,
        "no",
      );
      await reject(client, "rpc");
      await failed;
      assertEquals((await takeUnrouted("rpc")).text(), "x");
    },
  );

  await t.step("or kept in NAME.dead if no subscription matches", async () => {
    await client.topics.create("picky");
    await client.createQueue("wanted");
    await client.topic("picky").subscribe("wanted", { headers: { kind: "a" } });
    await client.createQueue("sorted", { deadLetterTopic: "picky" });
    for (const kind of ["a", "b"]) {
      await client.queue("sorted").publish(kind, { headers: { kind } });
      await reject(client, "sorted");
    }
    assertEquals((await take(client, "wanted")).text(), "a");
    assertEquals((await takeUnrouted("sorted")).text(), "b");
    assertEquals((await info("sorted.dead")).published, 1);
  });

  await t.step("or dropped without a target, if an AMQP client declared the queue", async () => {
    const amqpDeclaration = { durable: "true" };
    await client.createQueue("rabbit", { amqpDeclaration, deadLetterForward: "rabbit.dead" });
    await client.queue("rabbit").publish("x");
    await reject(client, "rabbit");
    await until("it is dropped", async () => {
      return (await client.queue("rabbit.dead").incoming()).count === 0;
    });
    assertEquals((await names()).includes("rabbit.dead"), false);
  });

  await t.step("or discarded, but never to two destinations", async () => {
    await client.createQueue("brief", { discardDeadLetters: true });
    await client.queue("brief").publish("x");
    await reject(client, "brief");
    const { dead, dropped } = await info("brief");
    assertEquals([dead, dropped], [0, 1]);
    await assertRejects(
      () => client.editQueue("brief", { deadLetterTopic: "failed" }),
      FlowMQError,
      "Cannot combine deadLetterTopic and discardDeadLetters",
    );
  });
});
