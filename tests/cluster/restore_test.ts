import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import type { RunningShard } from "../../server/broker/common/running_shard.ts";
import type { SavedCluster } from "../../server/broker/restore/restoration.ts";
import { Restorer } from "../../server/broker/restore/restoration.ts";
import type { RestoreChoice } from "../../server/broker/restore/restore_plan.ts";
import { coreOf } from "../../client/client.ts";
import { Restoration } from "../../client/manage/restoration.ts";
import { type Client, RequestTimeoutError } from "../../mod.ts";
import { LiveEntries, ShardMachine } from "../../server/queue/mod.ts";
import { partitionOfKey } from "../../lib/wire/mod.ts";
import { TestCluster } from "./test_cluster.ts";
import { until } from "../waiting.ts";

const HOUR = 3_600_000;

/** The contents that a backup of a node would have. */
function backupOf(shards: readonly RunningShard[]): SavedCluster {
  const needed = shards.map(() => new Set<number>());
  const machines = shards.map(({ id, machine }, at) => {
    const live = new LiveEntries((index) => needed[at]!.add(index));
    const parts = [...machine.capture().parts()];
    for (const part of parts) live.take(part);
    while (live.step());
    return ShardMachine.restore({ shard: id }, structuredClone(parts));
  });
  const logs = shards.map(({ store }, at) =>
    [...needed[at]!].sort((a, b) => a - b).map((index) => structuredClone(store.entry(index)))
  );
  return {
    machines,
    *transfers() {
      for (const [shard, { outbox }] of machines.entries()) {
        for (const { transfers } of outbox.lanes) {
          for (const transfer of transfers.values()) yield { shard, transfer };
        }
      }
    },
    async *entries() {
      for (const [shard, entries] of logs.entries()) {
        for (let at = 0; at < entries.length; at += 3) {
          yield { shard, entries: entries.slice(at, at + 3) };
        }
      }
      await Promise.resolve();
    },
  };
}

/** Starts a node whose shards can be inspected. */
async function startNode(shards: number, memoryLimitBytes = Infinity) {
  const inside: RunningShard[] = [];
  let applied = () => {};
  const observer = {
    opened: (shard: RunningShard) => void (inside[shard.id] = shard),
    ready: () => {},
    durable: () => {},
    applied: () => applied(),
  };
  const cluster = await TestCluster.start(1, { shards, observer, memoryLimitBytes });
  /** Calls `capture` right after the entry that grows the outbox, before any transfer can leave. */
  function whenOutboxGrows<T>(count: number, capture: () => T): Promise<T> {
    const size = inside[0]!.machine.outbox.size + count;
    return new Promise((resolve) => {
      applied = () => {
        if (inside[0]!.machine.outbox.size < size) return;
        applied = () => {};
        resolve(capture());
      };
    });
  }
  return { cluster, inside, whenOutboxGrows };
}

async function restoreInto(client: Client, backup: SavedCluster, choice: RestoreChoice = {}) {
  const restorer = new Restorer(backup, choice);
  const restoration = new Restoration(coreOf(client));
  const stagedIds: number[] = [];
  await restorer.run({
    now: () => restoration.now(),
    restoreQueue: async (queue) => {
      const staged = await restoration.stageQueue({ ...queue, replace: false });
      stagedIds.push(staged.id);
      return staged;
    },
    restorePartition: (shard, arrival) => restoration.restorePartition(shard, arrival),
    endRestoration: (id) => restoration.commit(id, stagedIds.length, Math.max(0, ...stagedIds)),
  }, crypto.randomUUID());
  return restorer;
}

/** The message state that a restore preserves. Leases end, and log positions change. */
async function messagesOf(client: Client, queue: string): Promise<unknown[]> {
  const { settings, paused } = await client.queue(queue).info();
  const messages = await Array.fromAsync(client.queue(queue).peek(), (one) => ({
    id: `${one.partition}/${one.offset}`,
    state: one.state === "leased" ? "ready" : one.state,
    key: one.key,
    headers: one.headers,
    options: one.options,
    body: one.body,
    deliveryCount: one.deliveryCount,
    publishedAtMs: one.publishedAtMs,
  }));
  return [settings, paused, ...messages.sort((a, b) => a.id < b.id ? -1 : 1)];
}

Deno.test("a restored job batch completes once, and a restored copy does not affect the original", async () => {
  const { cluster, inside } = await startNode(2);
  await using _ = cluster;
  await using client = await cluster.connect();
  const ackOne = async (queue: string, children = 0) => {
    await using consumer = client.queue(queue).consume({ prefetch: 1 });
    const publish = Array.from({ length: children }, () => ({ queue, body: "", joinBatch: true }));
    await (await consumer.next()).value!.ack({ publish });
  };
  const finish = async (id: string) => {
    const { state, total, succeeded } = await client.batches.wait(id, { timeoutMs: 20_000 });
    return [state, total, succeeded];
  };
  const inner = await client.batches.create({ completion: { queue: "jobs" } });
  const outer = await client.batches.create({ completion: { queue: "done" }, unique: "k" });
  for (const batch of [inner, inner, outer]) await batch.add("jobs", "");
  await Promise.all([inner.seal(), outer.seal()]);
  await ackOne("jobs");
  await until("it is counted", async () => (await client.batches.status(inner.id)).succeeded === 1);
  const [forCopy, forAll] = [backupOf(inside), backupOf(inside)];

  await restoreInto(client, forCopy, { queues: ["jobs"], as: "copy" });
  for (const children of [1, 0, 0]) await ackOne("copy", children);
  assertEquals(await finish("copy/0/0"), ["completed", 3, 3]);
  for (const { id } of [inner, outer]) assertEquals((await client.batches.status(id)).pending, 1);

  for (const queue of ["jobs", "done"]) await client.deleteQueue(queue);
  await restoreInto(client, forAll);
  await ackOne("jobs");
  assertEquals(await finish(inner.id), ["completed", 2, 2]);
  assertEquals((await client.batches.status(outer.id)).state, "sealed");
  assertEquals(
    (await client.batches.create({ completion: { queue: "done" }, unique: "k" })).id,
    outer.id,
  );
  await ackOne("jobs");
  await ackOne("jobs");
  assertEquals(await finish(outer.id), ["completed", 1, 1]);
});

Deno.test("the expiry of a batch continues after a restore", async () => {
  const { cluster, inside } = await startNode(1);
  await using _ = cluster;
  await using client = await cluster.connect();
  const { id } = await client.batches.create({
    completion: { queue: "done" },
    expiresInMs: 40_000,
  });
  const { expiresAtMs } = await client.batches.status(id);
  const backup = backupOf(inside);
  await client.deleteQueue("done");
  await cluster.advance(45_000);
  await restoreInto(client, backup);
  const restored = await client.batches.status(id);
  assertEquals(restored.state, "open");
  assert(restored.expiresAtMs >= expiresAtMs + 45_000);
  await cluster.advance(45_000);
  await assertRejects(() => client.batches.wait(id), Error, "has expired");
});

Deno.test("a restored job keeps its finishedAt, and the TTL of its record continues", async () => {
  const { cluster, inside } = await startNode(1);
  await using _ = cluster;
  await using client = await cluster.connect();
  await client.createQueue("jobs", { resultTtlMs: 20_000 });
  const { id } = await client.queue("jobs").publish("one");
  await client.queue("jobs").work(() => "done", { maxJobs: 1 });
  const { finishedAtMs } = await client.job(id);
  for (let restores = 0; restores < 2; restores++) {
    const backup = backupOf(inside);
    await client.deleteQueue("jobs");
    await cluster.advance(25_000);
    await restoreInto(client, backup);
    await cluster.advance(2_000);
    const job = await client.job(id);
    assertEquals([job.state, job.finishedAtMs], ["completed", finishedAtMs]);
  }
  await cluster.advance(22_000);
  assertEquals(inside[0]!.machine.jobMemory(), undefined);
});

Deno.test("in a restored copy, a replaced job names its replacement in the copy", async () => {
  const { cluster, inside } = await startNode(1);
  await using _ = cluster;
  await using client = await cluster.connect();
  await client.createQueue("jobs", { resultTtlMs: 60_000, historyMs: 60_000 });
  const message = { body: "", unique: "u", debounceMs: 60_000 };
  await client.queue("jobs").publishBatch([message, message]);
  await restoreInto(client, backupOf(inside), { queues: ["jobs"], as: "copy" });
  assertEquals((await client.job("copy/0/0")).replacedBy, "copy/0/1");
  assertEquals((await client.messageHistory("copy/0/0")).happenings.at(-1)!.detail, "copy/0/1");
});

Deno.test("a restore delivers routed dead letters in transit, and renames their history", async () => {
  const { cluster, inside, whenOutboxGrows } = await startNode(1);
  await using _ = cluster;
  await using client = await cluster.connect();
  await client.createQueue("jobs", { deadLetterForward: "{routingKey}" });
  const jobs = client.queue("jobs");
  await jobs.publishBatch([{ body: "" }, { body: "", headers: { "flowmq-routing-key": "none" } }]);
  const leases = await jobs.receive({ max: 2 });
  const captured = whenOutboxGrows(2, () => backupOf(inside));
  await jobs.settle(leases.map(({ leaseId }) => ({ leaseId, operation: "reject" })));
  const backup = await captured;
  assertEquals(backup.machines[0]!.outbox.size, 2);
  await restoreInto(client, backup, { as: "copy" });
  const messages = await Array.fromAsync(client.queue("copy").peek());
  assertEquals(messages.length, 1);
  assertMatch(messages[0]!.headers["flowmq-dead-history"]!, /^\[{"queue":"copy",/);
  const names = (await client.queues()).map(({ name }) => name).sort();
  assertEquals(names, ["copy", "copy.dead", "jobs", "jobs.dead"]);
  assertEquals((await client.queue("copy.dead").info()).ready, 1);
});

Deno.test("a restore keeps a dead letter in transit to a topic without a matching subscription", async () => {
  const { cluster, inside, whenOutboxGrows } = await startNode(1);
  await using _ = cluster;
  await using client = await cluster.connect();
  await client.topics.create("failed");
  await client.createQueue("jobs", { deadLetterTopic: "failed" });
  const jobs = client.queue("jobs");
  await jobs.publish("lost");
  const [lease] = await jobs.receive();
  const captured = whenOutboxGrows(1, () => backupOf(inside));
  await jobs.settle([{ leaseId: lease!.leaseId, operation: "reject" }]);
  await restoreInto(client, await captured, { queues: ["jobs"], as: "copy" });
  const kept = await Array.fromAsync(client.queue("copy.dead").peek(), (one) => one.text());
  assertEquals(kept, ["lost"]);
});

Deno.test("dead letters in transit to a topic reach its restored subscriber, behind its pending copies", async () => {
  const { cluster, inside, whenOutboxGrows } = await startNode(1);
  await using _ = cluster;
  await using client = await cluster.connect();
  await client.topics.create("failed");
  await client.createQueue("audit", { maxMessages: 1 });
  await client.queue("audit").publish("first");
  await client.topic("failed").subscribe("audit");
  const bodies = Array.from({ length: 600 }, (_, at) => `${at}`);
  await client.topic("failed").publishBatch(bodies.map((body) => ({ body })));
  await client.createQueue("jobs", { deadLetterTopic: "failed" });
  const jobs = client.queue("jobs");
  await jobs.publish("dead");
  const leases = await jobs.receive({ max: 1 });
  const captured = whenOutboxGrows(1, () => [backupOf(inside), backupOf(inside)] as const);
  await jobs.settle(leases.map(({ leaseId }) => ({ leaseId, operation: "reject" })));
  const [forSubscriber, forSource] = await captured;
  await restoreInto(client, forSubscriber, { queues: ["audit"], as: "copy" });
  const restored = await Array.fromAsync(client.queue("copy").peek(), (one) => one.text());
  assertEquals(restored, ["first", ...bodies, "dead"]);
  const { skipped } = await restoreInto(client, forSource, { queues: ["jobs"], as: "again" });
  assertEquals([...skipped], [["topic:failed", 1]]);
});

Deno.test("a backup restores all messages into a cluster with a different shard count", async () => {
  const { cluster, inside } = await startNode(2);
  await using old = cluster;
  await using from = await old.connect();
  const settings = { partitions: 5, order: "key", maxDeliveries: 2, backoffFirstMs: HOUR } as const;
  await from.createQueue("orders", settings);
  const orders = from.queue("orders");
  for (let at = 0; at < 200; at++) {
    await orders.publish(`order ${at}`, { key: `k${at % 17}`, headers: { at: `${at}` } });
  }
  await orders.publish("later", { delayMs: HOUR, ttlMs: 2 * HOUR });
  await orders.publish("at last", { at: Date.now() + HOUR, priority: 3 });
  {
    await using consumer = orders.consume({ prefetch: 50 });
    for (let at = 0; at < 30; at++) await (await consumer.next()).value!.ack();
    for (let at = 0; at < 5; at++) await (await consumer.next()).value!.nack();
    for (let at = 0; at < 5; at++) await (await consumer.next()).value!.reject("broken");
  }
  const consumer = orders.consume({ prefetch: 10 });
  await consumer.next();
  for (const shared of [false, true]) {
    assertEquals((await orders.receive({ leaseMs: HOUR, shared })).length, 1);
  }
  const expected = await messagesOf(from, "orders");
  const backup = backupOf(inside);
  await consumer.close();

  await using other = await TestCluster.start(1, { shards: 3 });
  await using to = await other.connect();
  const { messages, arrived } = await restoreInto(to, backup);
  assertEquals([arrived, messages], [172, 172]);
  assertEquals(await messagesOf(to, "orders"), expected);
  assertEquals((await to.queue("orders").deadLetters()).length, 5);
  const stats = await to.queue("orders").info();
  assertEquals([stats.published, stats.acked, stats.dead], [202, 30, 5]);
  // The restored queues work, and keep key order.
  const last = new Map<string, number>();
  await using rest = to.queue("orders").consume();
  for (let at = 0; at < 50; at++) {
    const message = (await rest.next()).value!;
    const { key = "", headers } = message;
    assert(Number(headers.at) > (last.get(key) ?? -1));
    last.set(key, Number(headers.at));
    await message.ack();
  }
});

Deno.test("a transfer that was in progress during a backup is restored once", async () => {
  const { cluster, inside } = await startNode(3);
  await using old = cluster;
  await using from = await old.connect();
  // These queues are full, so the messages stay in transit.
  await from.createQueue("jobs.dead", { maxMessages: 1, maxDeliveries: 0 });
  await from.createQueue("audit", { maxMessages: 1 });
  await from.createQueue("bills", { maxMessages: 1, feeds: [{ queue: "audit" }] });
  const jobs = from.queue("jobs");
  await jobs.publishBatch(["a", "b", "c", "d", "e"].map((body) => ({ body })));
  for await (const job of jobs.consume({ drain: true, prefetch: 1 })) {
    if (job.text() < "d") await job.reject("broken");
    else await job.ack({ publish: [{ queue: "bills", body: `bill for ${job.text()}` }] });
  }
  await until("all are on their way", async () => {
    const { ready } = await from.queue("jobs.dead").info();
    return ready === 1 && (await from.queue("bills").info()).ready === 1 &&
      (await from.queue("audit").info()).ready === 1;
  });
  assert(inside.some(({ machine }) => machine.outbox.size > 0));
  const backup = backupOf(inside);

  await using other = await TestCluster.start(1, { shards: 2 });
  await using to = await other.connect();
  await restoreInto(to, backup);
  const bodies = async (queue: string) =>
    (await Array.fromAsync(to.queue(queue).peek(), (one) => one.text())).sort();
  assertEquals(await bodies("jobs.dead"), ["a", "b", "c"]);
  assertEquals(await bodies("bills"), ["bill for d", "bill for e"]);
  assertEquals(await bodies("audit"), ["bill for d", "bill for e"]);
  assertEquals(await bodies("jobs"), []);
});

Deno.test("transfers in a backup follow their keys if the target has grown", async () => {
  const { cluster, inside } = await startNode(1);
  await using old = cluster;
  await using from = await old.connect();
  const keys = Array.from({ length: 8 }, (_, i) => `key-${i}`);
  const keyed = (body: string) => keys.map((key) => ({ body, key }));
  await from.createQueue("jobs", { historyMs: HOUR });
  const jobs = from.queue("jobs");
  await jobs.publishBatch([...keyed("replayed"), ...keyed("redriven")]);
  for await (const job of jobs.consume({ drain: true })) {
    await (job.text() === "replayed" ? job.ack() : job.reject());
  }
  await until("all are dead", async () => (await from.queue("jobs.dead").info()).ready === 8);
  await from.editQueue("jobs", { maxMessages: 1 });
  await jobs.publish("full");
  await from.createQueue("events", { feeds: [{ queue: "jobs" }], feedsOnly: true });
  // The full partition keeps rejecting this batch, so it never sees the keyed messages that wait
  // behind it in the outbox.
  await from.queue("events").publishBatch(Array.from({ length: 256 }, () => ({ body: "plain" })));
  const waiting = (count: number) =>
    until("they wait", async () => (await jobs.incoming()).count === 256 + count);
  await jobs.replay({ since: 0 });
  await waiting(8);
  await jobs.startRedrive();
  await waiting(16);
  await from.editQueue("jobs", { partitions: 4 });
  await from.queue("events").publishBatch(keyed("copied"));
  await waiting(24);

  await using other = await TestCluster.start(1, { shards: 2 });
  await using to = await other.connect();
  await restoreInto(to, backupOf(inside));
  const all = await Array.fromAsync(to.queue("jobs").peek());
  assertEquals(all.length, 1 + 256 + 24);
  for (const key of keys) {
    assertEquals(
      all.filter((one) => one.key === key).map((one) => [one.text(), one.partition]),
      ["replayed", "redriven", "copied"].map((body) => [body, partitionOfKey(key, 4)]),
    );
  }
});

Deno.test("a copy restored beside the original has its own dead letters, schedules and producers", async () => {
  const { cluster, inside } = await startNode(2);
  await using _ = cluster;
  await using client = await cluster.connect();
  await client.createQueue("jobs", { historyMs: HOUR });
  const jobs = client.queue("jobs");
  {
    await using producer = await jobs.producer("importer");
    for (const body of ["one", "two", "three"]) await producer.publish(body);
  }
  await jobs.publish("five", { unique: "u", uniqueForMs: HOUR });
  {
    await using consumer = jobs.consume({ prefetch: 1 });
    await (await consumer.next()).value!.reject("broken");
    await (await consumer.next()).value!.ack();
  }
  await jobs.schedules.add({ id: "daily", everyMs: 24 * HOUR, body: "tick", headers: { a: "b" } });
  await until("the message is dead", async () => (await jobs.deadLetters()).length === 1);
  const expected = await messagesOf(client, "jobs");
  const backup = backupOf(inside);
  const choice = { queues: ["jobs"], as: "copy", isPaused: true };
  await restoreInto(client, backup, choice);

  assertEquals(await messagesOf(client, "jobs"), expected);
  const [settings, , ...messages] = expected;
  assertEquals(await messagesOf(client, "copy"), [settings, true, ...messages]);
  const copy = client.queue("copy");
  const [schedule] = await copy.schedules.list();
  assertEquals([schedule!.id, schedule!.paused], ["daily", true]);
  assertEquals((await jobs.schedules.list())[0]!.paused, false);
  // The deduplication key is still in use, and the producer's sequence numbers continue.
  assert((await copy.publish("six", { unique: "u", uniqueForMs: HOUR })).duplicate);
  await using producer = await copy.producer("importer");
  assertEquals(producer.nextSequence, 3);
  await using original = await jobs.producer("importer");
  assertEquals(original.nextSequence, 3);
  // A message that was dead-lettered in the original is redriven into the copy.
  await Promise.all([copy.resume(), client.queue("copy.dead").resume()]);
  assertEquals((await copy.redriveDeadLetters()).moved, 1);
  assertEquals((await jobs.deadLetters()).length, 1);
  assertEquals((await copy.replay({ since: 0 })).count, 1);
  await until("both are back", async () => (await copy.info()).ready === 4);
  assertEquals((await jobs.info()).ready, 2);
});

Deno.test("a restored schedule fires with its key and deduplication key", async () => {
  const { cluster, inside } = await startNode(1);
  await using old = cluster;
  await using from = await old.connect();
  const options = { everyMs: 1_000, body: "tick", key: "k", unique: "u" };
  await from.queue("jobs").schedules.ensure("often", options);

  await using other = await TestCluster.start(1, { shards: 2 });
  await using to = await other.connect();
  await restoreInto(to, backupOf(inside));
  const jobs = to.queue("jobs");
  await jobs.purge();
  const [message] = await jobs.receive({ waitMs: 20_000 });
  assertEquals([message!.text(), message!.key, message!.options.unique], ["tick", "k", "u"]);
});

Deno.test("a restore survives failovers, and its queue is unavailable until it completes", async () => {
  const { cluster, inside } = await startNode(2);
  await using old = cluster;
  await using from = await old.connect();
  await from.createQueue("jobs", { partitions: 4 });
  const messages = Array.from({ length: 2_000 }, (_, at) => ({ body: `${at}`, key: `${at % 50}` }));
  await from.queue("jobs").publishBatch(messages);
  const expected = await messagesOf(from, "jobs");
  const backup = backupOf(inside);

  await using other = await TestCluster.start(3, { shards: 3 });
  await using to = await other.connect();
  const restorer = new Restorer(backup, {});
  const restoration = new Restoration(coreOf(to));
  let requests = 0;
  const stopOne = async (id: number) => {
    await other.stopNode(id);
    await other.startNode(id);
  };
  const stopping: Promise<void>[] = [];
  const stagedIds: number[] = [];
  await restorer.run({
    now: () => restoration.now(),
    restoreQueue: async (queue) => {
      const staged = await restoration.stageQueue({ ...queue, replace: false });
      stagedIds.push(staged.id);
      return staged;
    },
    restorePartition: async (shard, arrival) => {
      if (++requests === 3) stopping.push(stopOne(2).then(() => stopOne(3)));
      const answer = await restoration.restorePartition(shard, arrival);
      // Retry as if the response had been lost.
      assertEquals(await restoration.restorePartition(shard, arrival), answer);
      return answer;
    },
    endRestoration: async (id) => {
      const late = () => to.queue("jobs").publish("new", { timeoutMs: 300 });
      // During a failover, a publish can time out before any node has rejected it.
      await until("a publish is rejected because of the restore", async () => {
        const { cause } = await assertRejects(late, RequestTimeoutError);
        return String(cause).includes('Queue "jobs" is being restored from a backup');
      });
      await Promise.all(stopping);
      await restoration.commit(id, stagedIds.length, Math.max(...stagedIds));
    },
  }, "r1");
  assertEquals(await messagesOf(to, "jobs"), expected);
  const comparisons = await to.cluster.compareReplicas();
  for (const { replicas } of comparisons) {
    assertEquals(new Set(replicas.map((one) => "hash" in one ? one.hash : one)).size, 1);
  }
});

Deno.test("a queue that was growing resumes its growth after a restore", async () => {
  const { cluster, inside } = await startNode(2);
  await using old = cluster;
  await using from = await old.connect();
  await from.createQueue("jobs", { partitions: 2, order: "key" });
  const publish = (first: number, client = from) =>
    Promise.all(Array.from({ length: 100 }, (_, at) => {
      return client.queue("jobs").publish(`${first + at}`, { key: `${at % 20}` });
    }));
  await publish(0);
  await from.editQueue("jobs", { partitions: 5 });
  await until("it is growing", async () => {
    return (await from.queue("jobs").info()).growingFrom !== undefined;
  });
  await publish(100);
  const backup = backupOf(inside);

  await using other = await TestCluster.start(1, { shards: 3 });
  await using to = await other.connect();
  await restoreInto(to, backup);
  assertEquals((await to.queue("jobs").info()).growingFrom, 2);
  await publish(200, to);
  const last = new Map<string, number>();
  await using consumer = to.queue("jobs").consume();
  for (let at = 0; at < 300; at++) {
    const message = (await consumer.next()).value!;
    const { key = "" } = message;
    assert(Number(message.text()) > (last.get(key) ?? -1), `key ${key} is out of order`);
    last.set(key, Number(message.text()));
    await message.ack();
  }
  await until("it has grown", async () => {
    return (await to.queue("jobs").info()).growingFrom === undefined;
  });
});

Deno.test("a restored growth still holds back only its paused key", async () => {
  const { cluster, inside } = await startNode(2);
  await using old = cluster;
  await using from = await old.connect();
  await from.createQueue("jobs", { order: "key" });
  const [paused, other] = [..."abcdefgh"].filter((key) => partitionOfKey(key, 2) === 1);
  const take = async (client: Client) => {
    await using consumer = client.queue("jobs").consume({ prefetch: 1 });
    const message = (await consumer.next()).value!;
    await message.ack();
    return message.text();
  };
  await from.queue("jobs").cooldown({ key: paused, forMs: 3_600_000 });
  await from.queue("jobs").publish("first", { key: paused });
  await from.editQueue("jobs", { partitions: 2 });
  await from.queue("jobs").publish("second", { key: paused });
  await from.queue("jobs").publish("before", { key: other });
  assertEquals(await take(from), "before");
  const backup = backupOf(inside);

  await using restored = await TestCluster.start(1, { shards: 3 });
  await using to = await restored.connect();
  await restoreInto(to, backup);
  await to.queue("jobs").publish("after", { key: other });
  assertEquals(await take(to), "after");
  await to.queue("jobs").liftCooldowns();
  assertEquals([await take(to), await take(to)], ["first", "second"]);
});

Deno.test("a restored key still waits for its dead letter, and runs its redrive first", async () => {
  const { cluster, inside } = await startNode(2);
  await using _ = cluster;
  await using from = await cluster.connect();
  await from.createQueue("jobs", { order: "key", maxDeliveries: 1 });
  for (const city of ["London", "Paris"]) await from.queue("jobs").publish(city, { key: "ada" });
  await from.queue("jobs").work((job) => job.nack(), { maxJobs: 1 });
  await until("the dead letter is stored", async () => {
    return (await from.queue("jobs").deadLetters()).length === 1;
  });
  const backup = backupOf(inside);

  await using restored = await TestCluster.start(1, { shards: 3 });
  await using to = await restored.connect();
  await restoreInto(to, backup);
  assertEquals(await to.queue("jobs").receive({ waitMs: 2_000 }), []);
  await to.queue("jobs").redriveDeadLetters();
  const cities: string[] = [];
  await to.queue("jobs").work((job) => void cities.push(job.text()), { maxJobs: 2 });
  assertEquals(cities, ["London", "Paris"]);
});

Deno.test("an impossible restore is rejected before it changes anything", async () => {
  const { cluster, inside } = await startNode(1);
  await using _ = cluster;
  await using client = await cluster.connect();
  await client.createQueue("one");
  await client.createQueue("two");
  const refused = (choice: RestoreChoice, message: string) =>
    assertRejects(() => restoreInto(client, backupOf(inside), choice), Error, message);
  await refused(
    { queues: ["three"] },
    'There is no queue "three" in the backup: it has "one", "two"',
  );
  await refused({ as: "copy" }, 'restored as "copy", but the selection has "one", "two"');
  await refused({}, 'Queue "one" already exists');
  assertEquals((await client.queues()).map(({ name }) => name), ["one", "two"]);
});

Deno.test("a restore keeps auto-delete queues, and skips temporary and half-deleted ones", async () => {
  const { cluster, inside } = await startNode(2);
  await using _ = cluster;
  await using client = await cluster.connect();
  await client.createQueue("temporary", { temporary: true });
  await client.createQueue("auto", { autoDelete: true });
  const { id: partitionId, shard } = (await client.createQueue("retired")).partitions[0]!;
  const consumeOne = async (whileLeased = () => {}) => {
    await using consumer = client.queue("auto").consume();
    assertEquals((await consumer.next()).value!.text(), "kept");
    whileLeased();
  };
  await client.queue("auto").publish("kept");
  let backup!: SavedCluster;
  await consumeOne(() => backup = backupOf(inside));
  const machine = backup.machines[shard]!;
  machine.apply(
    { index: machine.appliedIndex + 1, term: 1, timestampMs: machine.timestampMs },
    { kind: "retirePartition", partitionId, ifEmpty: true, ifUnused: true },
  );

  const { plan } = await restoreInto(client, backup);
  assertEquals(plan.queues.map(({ name }) => name), ["auto"]);
  await consumeOne();
  await assertRejects(() => client.queue("auto").info(), Error, "not found");
});

Deno.test("a backup of a node with full memory fits a node of that size, and a smaller one says why not", async () => {
  const { cluster, inside } = await startNode(1, 8 << 20);
  await using _ = cluster;
  await using client = await cluster.connect();
  await client.createQueue("jobs", { order: "key" });
  let count = 0;
  for (let isStored = true; isStored; count += isStored ? 100 : 0) {
    const batch = Array.from({ length: 100 }, (_, i) => ({ body: "a", key: `${count + i}` }));
    const published = client.queue("jobs").publishBatch(batch, { timeoutMs: 1_000 });
    isStored = await published.then(() => true, () => false);
  }

  await using same = await TestCluster.start(1, { memoryLimitBytes: 8 << 20 });
  await using restored = await same.connect();
  await restoreInto(restored, backupOf(inside));
  assertEquals((await restored.queue("jobs").info()).ready, count);

  await using small = await TestCluster.start(1, { memoryLimitBytes: 2 << 20 });
  await using refused = await small.connect();
  await assertRejects(() => restoreInto(refused, backupOf(inside)), Error, "raise --memory-limit");
});
