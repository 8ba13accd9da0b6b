/**
 * Deduplication, limits and key order for each source of messages, also during growth and moves,
 * and dead-letter chains. `docs/internals/design/admission.md` lists the other tests of each
 * source.
 *
 * @module
 */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { flowmq } from "../../cli/_testing.ts";
import type { Client, Queue } from "../../mod.ts";
import { partitionOfKey } from "../../lib/wire/mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

const KEYS = 12;

/** Messages with the numbers from `from` up to `end` as their bodies. */
function numbered(from: number, end: number): { body: string; key: string }[] {
  return Array.from({ length: end - from }, (_, at) => {
    return { body: `${from + at}`, key: `key-${(from + at) % KEYS}` };
  });
}

/**
 * Consumes `count` numbered messages, and checks that each key has all of its messages once and in
 * order.
 */
async function assertKeyOrder(client: Client, queue: string, count: number): Promise<void> {
  const seen = new Map<string, number[]>();
  const acks: Promise<unknown>[] = [];
  await using consumer = client.queue(queue).consume({ prefetch: 2_000 });
  for (let left = count; left > 0;) {
    const { value: delivery } = await consumer.next();
    acks.push(delivery!.ack());
    const { key } = delivery!;
    if (key === undefined) continue;
    seen.set(key, [...seen.get(key) ?? [], Number(delivery!.text())]);
    left--;
  }
  await Promise.all(acks);
  for (const [key, numbers] of seen) {
    const expected = numbered(0, count).filter((one) => one.key === key);
    assertEquals(numbers, expected.map(({ body }) => Number(body)), key);
  }
  const target = client.queue(queue);
  await until("the outbox is empty", async () => (await target.incoming()).count === 0);
  assertEquals((await target.info()).ready, 0);
}

/** Checks that `count` messages arrive, each in the partition of its key. */
async function assertAtHome(client: Client, name: string, count: number): Promise<void> {
  const queue = client.queue(name);
  await until("all have arrived", async () => (await queue.info()).ready >= count);
  const { partitions } = await queue.info();
  for await (const { key, partition } of queue.peek()) {
    assertEquals(partition, partitionOfKey(key!, partitions.length), key);
  }
}

/** Creates a queue that is full, so that transfers to it wait. */
async function createFull(client: Client, name: string): Promise<void> {
  await client.createQueue(name, { maxMessages: 1 });
  await client.queue(name).publish("blocker");
}

/** Grows a full queue to four partitions, then frees capacity. */
async function growAndUnblock(client: Client, name: string): Promise<void> {
  await client.editQueue(name, { partitions: 4 });
  await client.removeMessage(`${name}/0/0`);
  await client.editQueue(name, { maxMessages: 0 });
}

Deno.test("fan-out copies keep key order while their target grows with a backlog", async () => {
  await using cluster = await TestCluster.start(1, { shards: 3 });
  await using client = await cluster.connect();
  await client.createQueue("ledger", { maxMessages: 300 });
  await client.createQueue("events", { feeds: [{ queue: "ledger" }], feedsOnly: true });
  // More copies than the outbox accepts for one partition, so the rest wait in the source queue.
  await client.queue("events").publishBatch(numbered(0, 2_500));
  await client.editQueue("ledger", { partitions: 5 });
  await client.queue("events").publishBatch(numbered(2_500, 3_000));
  await client.editQueue("ledger", { maxMessages: 0 });
  await assertKeyOrder(client, "ledger", 3_000);
});

Deno.test("acks that publish keep key order while their target grows", async () => {
  await using cluster = await TestCluster.start(1, { shards: 3 });
  await using client = await cluster.connect();
  await createFull(client, "next");
  const forward = async (messages: readonly { body: string }[]) => {
    await using worker = await cluster.connect();
    await worker.queue("jobs").publish("job");
    await using consumer = worker.queue("jobs").consume();
    const publish = messages.map((message) => ({ queue: "next", ...message }));
    await (await consumer.next()).value!.ack({ publish });
  };
  // Send a whole batch without keys first. The full partition keeps rejecting it, and so never sees
  // the keyed messages whose partition will change.
  await forward(Array.from({ length: 256 }, () => ({ body: "" })));
  await forward(numbered(0, 100));
  await client.editQueue("next", { partitions: 4 });
  await forward(numbered(100, 200));
  const { partitions } = await client.queue("next").info();
  assertEquals(partitions.map(({ published }) => published), [1, 0, 0, 0]);
  await growAndUnblock(client, "next");
  await assertKeyOrder(client, "next", 200);
});

Deno.test("replayed messages go to the partition that their key has now", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("orders", { historyMs: 60_000 });
  await client.queue("orders").publishBatch(numbered(0, 60));
  await assertKeyOrder(client, "orders", 60);
  await client.editQueue("orders", { partitions: 6 });
  await client.queue("orders").replay({ since: 0 });
  await assertAtHome(client, "orders", 60);
  await assertKeyOrder(client, "orders", 60);
});

Deno.test("redriven and chained dead letters follow their keys when the target grows", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await createFull(client, "chained");
  await client.editQueue("chained", { deadLetterQueue: "morgue" });
  await createFull(client, "redriven");
  for (const [name, deadLetterQueue] of [["a", "chained"], ["b", "morgue"]] as const) {
    await client.createQueue(name, { deadLetterQueue });
    await client.queue(name).publishBatch(numbered(0, 24));
    for await (const delivery of client.queue(name).consume({ drain: true })) {
      await delivery.reject();
    }
  }
  await until("all are dead", async () => (await client.queue("morgue").info()).ready === 24);
  await client.queue("morgue").startRedrive({ to: "redriven" });
  for (const name of ["chained", "redriven"]) {
    await until("all wait", async () => (await client.queue(name).incoming()).count === 24);
    await growAndUnblock(client, name);
    await assertAtHome(client, name, 24);
    await assertKeyOrder(client, name, 24);
  }
});

Deno.test("a schedule with a key follows its key, and keeps its deduplication", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("accounts", { order: "fifo" });
  const queue = client.queue("accounts");
  const { key } = numbered(0, KEYS).find(({ key }) => partitionOfKey(key, 4) > 0)!;
  const options = { everyMs: 1_000, body: "", key, unique: "u", uniqueUntil: "delivery" } as const;
  await queue.schedules.ensure("interest", options);
  await queue.schedules.pause("interest");
  await client.editQueue("accounts", { partitions: 4 });
  await queue.purge();
  assertEquals((await queue.schedules.ensure("interest", options)).created, false);
  assert((await queue.schedules.ensure("yearly", { cron: "@yearly", body: "", key })).created);
  await queue.schedules.resume("interest");
  await using consumer = queue.consume();
  // The schedule's second message is stored while the first is still leased.
  const next = async () => (await consumer.next()).value!;
  const deliveries = [await next(), await next()];
  for (const { partition } of deliveries) assertEquals(partition, partitionOfKey(key, 4));
});

Deno.test("a named producer stays in its partition when the queue grows, and waits while that is full", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await createFull(client, "lines");
  await using producer = await client.queue("lines").producer("importer");
  const stored = Promise.all(
    numbered(0, 60).map(({ body, key }) => producer.publish(body, { key })),
  );
  await client.editQueue("lines", { partitions: 4 });
  assertEquals((await client.queue("lines").info()).published, 1);
  await growAndUnblock(client, "lines");
  assertEquals((await stored).map((receipt) => receipt!.partition), Array(60).fill(0));
  await assertKeyOrder(client, "lines", 60);
});

/** Moves a queue with one partition to the other one of two shards. */
async function moveAway(client: Client, name: string): Promise<void> {
  const queue = client.queue(name);
  const { shard } = (await queue.info()).partitions[0]!;
  assertEquals((await queue.move({ shards: [1 - shard] })).length, 1);
}

async function settleAll(queue: Queue, operation: "ack" | "reject"): Promise<void> {
  for await (const delivery of queue.consume({ drain: true })) await delivery[operation]();
}

const FORWARDED = numbered(0, 36);

/**
 * The message sources that use the outbox. Each sends `FORWARDED` to the queue "target", after
 * `fill` has filled that queue.
 */
const OUTBOX_SOURCES: Record<string, {
  /** The source queue. */
  from: string;
  checksSize?: true;
  send(client: Client, fill: () => Promise<void>): Promise<unknown>;
}> = {
  "messages published with an ack": {
    from: "source",
    checksSize: true,
    async send(client, fill) {
      await fill();
      await client.queue("source").publish("job");
      await using consumer = client.queue("source").consume();
      const publish = FORWARDED.map((message) => ({ queue: "target", ...message }));
      await (await consumer.next()).value!.ack({ publish });
    },
  },
  "fan-out copies": {
    from: "source",
    async send(client, fill) {
      await fill();
      await client.createQueue("source", { feeds: [{ queue: "target" }] });
      await client.queue("source").publishBatch(FORWARDED);
    },
  },
  "dead letters": {
    from: "source",
    async send(client, fill) {
      await fill();
      await client.createQueue("source", { deadLetterQueue: "target" });
      await client.queue("source").publishBatch(FORWARDED);
      await settleAll(client.queue("source"), "reject");
    },
  },
  "redriven messages": {
    from: "target.dead",
    checksSize: true,
    async send(client, fill) {
      const target = client.queue("target");
      await target.publishBatch(FORWARDED);
      await settleAll(target, "reject");
      const areDead = async () => (await target.deadLetters()).length === FORWARDED.length;
      await until("all are dead", areDead);
      await fill();
      await target.startRedrive();
    },
  },
  "replayed messages": {
    from: "target",
    async send(client, fill) {
      const target = client.queue("target");
      await target.publishBatch(FORWARDED);
      await settleAll(target, "ack");
      await fill();
      await target.replay({ since: 0 });
    },
  },
};

for (const [name, { from, checksSize, send }] of Object.entries(OUTBOX_SOURCES)) {
  Deno.test(`${name} wait for a full queue, and keep key order when source and target move`, async () => {
    await using cluster = await TestCluster.start(1, { shards: 2 });
    await using client = await cluster.connect();
    // A queue with a dead-letter queue of its own may receive dead letters, and stays an ordinary
    // queue.
    await client.createQueue("target", { historyMs: 60_000, deadLetterQueue: "target.dead" });
    const target = client.queue("target");
    await send(client, async () => {
      await target.publish("blocker");
      await client.editQueue("target", { maxMessages: 1, messageBytesMax: checksSize ? 0 : 1 });
    });
    await until("all wait", async () => (await target.incoming()).count === FORWARDED.length);
    for (const queue of new Set([from, "target"])) await moveAway(client, queue);
    assertEquals((await target.info()).ready, 1);
    await client.editQueue("target", { maxMessages: 0 });
    await assertKeyOrder(client, "target", FORWARDED.length);
  });
}

Deno.test("messages published with an ack are deduplicated on arrival", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const next = client.queue("next");
  await next.publish("first", { unique: "u" });
  await client.queue("jobs").publish("job");
  await using consumer = client.queue("jobs").consume();
  const publish = ["u", "v", "v"].map((unique, at) => ({ queue: "next", body: `${at}`, unique }));
  await (await consumer.next()).value!.ack({ publish });
  await until("all have arrived", async () => (await next.info()).published === 4);
  assertEquals(await Array.fromAsync(next.peek(), (one) => one.text()), ["first", "1"]);
});

Deno.test("a schedule fires into a full queue that has moved, behind earlier messages of its key", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("accounts", { order: "key", maxMessages: 1 });
  const queue = client.queue("accounts");
  await queue.publish("published", { key: "k" });
  await queue.schedules.ensure("interest", { everyMs: 1_000, body: "scheduled", key: "k" });
  await moveAway(client, "accounts");
  const { ready } = await queue.info();
  await cluster.advanceUntil("it has fired", async () => (await queue.info()).ready > ready);
  const received = await queue.receive({ max: 2 });
  assertEquals(received.map((one) => one.text()), ["published"]);
  await queue.settle([{ leaseId: received[0]!.leaseId, operation: "ack" }]);
  const [next] = await queue.receive();
  assertEquals([next!.text(), next!.key], ["scheduled", "k"]);
});

Deno.test("dead letters with the same deduplication key are all stored", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  const jobs = client.queue("jobs");
  for (const body of ["first", "second"]) {
    await jobs.publish(body, { unique: "u" });
    await using consumer = jobs.consume();
    await (await consumer.next()).value!.reject();
  }
  await until("both are dead", async () => (await jobs.deadLetters()).length === 2);
});

Deno.test("fan-out copies keep key order while their source moves with a backlog", async () => {
  await using cluster = await TestCluster.start(1, { shards: 3 });
  await using client = await cluster.connect();
  await client.createQueue("ledger");
  const { partitions } = await client.createQueue("events", { feeds: [{ queue: "ledger" }] });
  const events = client.queue("events");
  let count = 0;
  let isMoving = true;
  const move = events.move({ shards: [(partitions[0]!.shard + 1) % 3] })
    .finally(() => isMoving = false);
  while (isMoving && count < 8_000) await events.publishBatch(numbered(count, count += 1_000));
  await move;
  await events.publishBatch(numbered(count, count += 100));
  await assertKeyOrder(client, "ledger", count);
});

Deno.test("dead letters pass through a chain, and return through a retry loop", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("a", { deadLetterQueue: "b" });
  await client.ensureQueue("b", { deadLetterQueue: "c" });
  await client.queue("a").publish("chained");
  for (const name of ["a", "b"]) {
    await using consumer = client.queue(name).consume();
    await (await consumer.next()).value!.reject();
  }
  await using last = client.queue("c").consume();
  assertEquals((await last.next()).value!.headers["flowmq-dead-queue"], "b");

  await client.createQueue("jobs", { deadLetterQueue: "wait" });
  await client.ensureQueue("wait", { deadLetterQueue: "jobs", ttlMs: 50, deadLetterExpired: true });
  await client.queue("jobs").publish("retried");
  await using consumer = client.queue("jobs").consume();
  for (let round = 0; round < 2; round++) await (await consumer.next()).value!.reject();
  const { value: retried } = await consumer.next();
  assertEquals([retried!.text(), retried!.headers["flowmq-dead-queue"]], ["retried", "wait"]);
  await retried!.ack();
  assertEquals((await client.queue("jobs").info()).published, 3);
});

Deno.test("the command line warns of a fan-out target that does not exist", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  const run = async (...words: string[]) =>
    (await flowmq(["queue", ...words, "--server", cluster.server()])).stderr.join("\n");
  assertMatch(await run("add", "orders", "--feeds", "mails"), /target not found: "mails"/);
  assertMatch(await run("info", "orders"), /target not found: "mails"/);
  await run("add", "mails");
  assertMatch(await run("edit", "orders", "--feeds", "mails,sms"), /target not found: "sms"\./);
});

Deno.test("a feedsOnly queue explains why it finds no duplicate and gives no reply", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  await client.createQueue("mails");
  await client.createQueue("orders", { feeds: [{ queue: "mails" }], feedsOnly: true });
  const orders = client.queue("orders");
  const timed = { unique: "a", uniqueForMs: 60_000 };
  await orders.publish("", timed);
  await assertRejects(() => orders.publish("", { unique: "b" }), TypeError, "with unique alone");
  const request = orders.request("", { timeoutMs: 1_500 });
  await assertRejects(() => request, Error, "has feedsOnly");
});

Deno.test("failWhenFull stores the messages that fit, and rejects the others at once", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("small", { maxMessages: 3 });
  const queue = client.queue("small");
  const publish = (body: string, priority = 0) =>
    queue.publish(body, { failWhenFull: true, priority }).then(
      ({ offset }) => offset,
      ({ message }) => message.includes("it is full") ? "full" : message,
    );
  const outcomes = [publish("a", 9), publish("b", 15), publish("c", 10), publish("d")];
  assertEquals(await Promise.all(outcomes), [0, 1, 2, "full"]);
  assertEquals(await publish("e"), "full");
  const [first] = await queue.receive({ max: 1 });
  await client.removeMessage("small/0/2");
  assertEquals(await Promise.all([publish("f"), publish("g")]), [3, "full"]);
  const rest = await queue.receive({ max: 9 });
  assertEquals([first!, ...rest].map((message) => message.text()), ["b", "a", "f"]);
});
