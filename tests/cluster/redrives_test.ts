import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import {
  type Client,
  connect,
  ErrorCode,
  type FlowMQError,
  QueueNotFoundError,
} from "../../mod.ts";
import { DeadLetterHeader, withDeathNote } from "../../wire/mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

/** Puts messages into a queue for dead letters as if they had died in another one. */
async function bury(client: Client, queue: string, count: number, place = "mail.dead") {
  const messages = Array.from({ length: count }, (_, offset) => {
    const death = { queue, partition: 0, offset, deliveryCount: 1, atMs: 0 };
    const headers = withDeathNote({ own: "x" }, { ...death, reason: "rejected" }, {
      ttlMs: 60_000,
    });
    return { body: `${queue} ${offset}`, key: `${offset}`, headers };
  });
  await client.queue(place).publishBatch(messages);
}

/** Waits until no redrive of a queue goes on, and gives the newest. */
async function ended(client: Client, queue: string) {
  let redrives = await client.queue(queue).redrives();
  await until(`the redrive of ${queue} has ended`, async () => {
    redrives = await client.queue(queue).redrives();
    return redrives.every(({ state }) => state !== "running");
  });
  return redrives.at(-1)!;
}

async function bodiesOf(client: Client, queue: string): Promise<string[]> {
  return (await Array.fromAsync(client.queue(queue).peek(), (one) => one.text())).sort();
}

Deno.test("a redrive goes on without its client, and each letter is as it was", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("mail", { partitions: 3 });
  await bury(client, "mail", 1_000);
  await bury(client, "removed", 2);
  await client.queue("mail.dead").publish("by hand");
  const other = await cluster.connect();
  const { state, total } = await other.queue("mail").startRedrive();
  await other.close();
  assertEquals([state, total], ["running", 1_003]);
  const { id: _, startedAtMs, endedAtMs, ...redrive } = await ended(client, "mail");
  assertEquals(redrive, { state: "done", total: 1_003, moved: 1_000, left: 3 });
  assertEquals(startedAtMs > Date.now() - 60_000 && endedAtMs! >= startedAtMs, true);
  await until("all are there", async () => (await client.queue("mail").info()).ready === 1_000);
  assertEquals((await client.queue("mail.dead").info()).ready, 3);
  const [message] = await Array.fromAsync(client.queue("mail").peek({ pageSize: 1 }));
  assertEquals([message!.headers, message!.options], [{ own: "x" }, { ttlMs: 60_000 }]);
  const { partitions } = await client.queue("mail").info();
  assertEquals(partitions.every(({ ready }) => ready > 100), true, "keys choose the partition");
});

Deno.test("leaders that die in the middle lose no dead letter, and double none", async () => {
  await using cluster = await TestCluster.start(3, { shards: 2 });
  await using client = await cluster.connect();
  const count = 1_500;
  await client.createQueue("mail");
  await bury(client, "mail", count);
  await client.queue("mail").startRedrive({ ratePerSecond: 500 });
  const { shard } = (await client.queue("mail.dead").info()).partitions[0]!;
  for (let i = 0; i < 2; i++) {
    const { moved: before } = (await client.queue("mail").redrives())[0]!;
    await until("some more have moved", async () => {
      return (await client.queue("mail").redrives())[0]!.moved > before;
    });
    const leader = (await client.metadata()).shards[shard]!.leader;
    assertEquals((await client.queue("mail").redrives())[0]!.state, "running");
    await cluster.stopNode(leader);
    await cluster.startNode(leader);
  }
  const { state, moved, left } = await ended(client, "mail");
  assertEquals([state, moved, left], ["done", count, 0]);
  await until("all are there", async () => (await client.queue("mail").info()).ready >= count);
  const expected = Array.from({ length: count }, (_, i) => `mail ${i}`).sort();
  assertEquals(await bodiesOf(client, "mail"), expected);
  assertEquals((await client.queue("mail.dead").info()).ready, 0);
});

Deno.test("a redrive can be cancelled, and fails when the queue that all go to is deleted", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const mail = client.queue("mail");
  await client.createQueue("mail");
  assertEquals(await mail.redrives(), []);
  await assertRejects(() => mail.startRedrive(), QueueNotFoundError, "mail.dead");
  await bury(client, "mail", 20);
  await assertRejects(() => mail.startRedrive({ to: "attic" }), QueueNotFoundError, "attic");
  await assertRejects(() => mail.startRedrive({ ratePerSecond: 0 }), RangeError);
  const { id } = await mail.startRedrive({ ratePerSecond: 1 });
  const twice = await assertRejects(() => mail.startRedrive()) as FlowMQError;
  assertEquals(twice.code, ErrorCode.redriveRunning);
  assertEquals((await mail.cancelRedrive(id)).state, "cancelled");
  const unknown = await assertRejects(() => mail.cancelRedrive("x")) as FlowMQError;
  assertEquals(unknown.code, ErrorCode.redriveNotFound);

  await client.createQueue("attic");
  await mail.startRedrive({ to: "attic", ratePerSecond: 1 });
  await until("one has moved", async () => (await mail.redrives())[1]!.moved > 0);
  await client.deleteQueue("attic");
  const { state, to, reason } = await ended(client, "mail");
  assertEquals([state, to], ["failed", "attic"]);
  assertMatch(reason!, /no queue "attic"/);
  assertEquals((await mail.redrives()).length, 2);
});

Deno.test("a slow redrive passes at once over what stays", async () => {
  await using cluster = await TestCluster.start(1, { shards: 1 });
  await using client = await cluster.connect();
  await client.createQueue("mail");
  await bury(client, "removed", 1_000);
  await bury(client, "mail", 2);
  const before = await client.queue("mail").publish("before");
  await client.queue("mail").startRedrive({ ratePerSecond: 1 });
  const { moved, left } = await ended(client, "mail");
  const after = await client.queue("mail").publish("after");
  assertEquals([moved, left], [2, 1_000]);
  // The log has an entry for many of them, and not for each.
  assert(after.index - before.index < 200, `${after.index - before.index} entries`);
});

Deno.test("a redrive waits while the queue is full", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("mail", { maxMessages: 10 });
  await bury(client, "mail", 3_000);
  await client.queue("mail").startRedrive();
  await until("it is full", async () => (await client.queue("mail").info()).ready >= 10);
  const { state, moved } = (await client.queue("mail").redrives())[0]!;
  assertEquals([state, moved <= 2_000], ["running", true]);
  await client.editQueue("mail", { maxMessages: 0 });
  assertEquals((await ended(client, "mail")).moved, 3_000);
  await until("all are there", async () => (await client.queue("mail").info()).ready === 3_000);
});

Deno.test("only the dead letters of the queue go back where several share a place", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  for (const name of ["mail", "sms"]) await client.createQueue(name, { deadLetterQueue: "morgue" });
  await bury(client, "mail", 3, "morgue");
  await bury(client, "sms", 300, "morgue");
  await bury(client, "mail", 3, "morgue");
  await client.queue("mail").startRedrive();
  const { diedIn, moved, left } = await ended(client, "mail");
  assertEquals([diedIn, moved, left], ["mail", 6, 0]);
  assertEquals((await client.queue("morgue").info()).ready, 300);
  await client.queue("morgue").startRedrive({ to: "mail" });
  assertEquals((await ended(client, "morgue")).moved, 300);
  await until("all are there", async () => (await client.queue("mail").info()).ready === 306);
  // The first redrive has nothing to do with the other queue.
  const listed = await Promise.all(
    ["mail", "sms", "morgue"].map(async (name) => (await client.queue(name).redrives()).length),
  );
  assertEquals(listed, [2, 1, 2]);
});

Deno.test("whoever begins a redrive has to be allowed to publish where the letters go", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  for (const name of ["mail", "secret"]) await client.createQueue(name);
  await bury(client, "mail", 2);
  // Whoever can publish to a dead-letter queue can write any queue there.
  await client.queue("mail.dead").publish("forged", {
    headers: { [DeadLetterHeader.queue]: "secret", [DeadLetterHeader.reason]: "rejected" },
  });
  await client.users.add("root", ["admin"]);
  const { token } = await client.users.add("clerk", ["consume=mail.dead", "publish=mail"]);
  await using clerk = await connect(cluster.server(), { token });
  const refusal = await assertRejects(() => {
    return clerk.queue("mail").startRedrive({ to: "secret" });
  }) as FlowMQError;
  assertEquals(refusal.code, ErrorCode.permissionDenied);
  await clerk.queue("mail").startRedrive();
  const { moved, left } = await ended(clerk, "mail");
  assertEquals([moved, left], [2, 1]);
  assertEquals((await client.queue("secret").info()).published, 0);
});

Deno.test("redrives are begun, listed and cancelled over HTTP", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("mail");
  await bury(client, "mail", 5);
  const body = { ratePerSecond: 1 };
  const begun = await node.ask("POST /v1/queues/mail/redrives", { body });
  const { id, startedAt, ...redrive } = await begun.json();
  assertEquals([begun.status, typeof startedAt], [201, "string"]);
  const expected = {
    queue: "mail",
    state: "running",
    ratePerSecond: 1,
    total: 5,
    left: 0,
    moved: 0,
  };
  assertEquals(redrive, expected);
  assertEquals((await node.ask("POST /v1/queues/mail/redrives")).status, 409);
  const { state, endedAt } = await node.json(`POST /v1/queues/mail/redrives/${id}:cancel`);
  assertEquals([state, typeof endedAt], ["cancelled", "string"]);
  const { redrives } = await node.json("GET /v1/queues/mail/redrives");
  assertEquals((redrives as { id: string }[]).map((one) => one.id), [id]);
  assertEquals((await node.ask("POST /v1/queues/mail/redrives/x:cancel")).status, 404);
  assertEquals(node.errors, []);
});

Deno.test("nothing of a redrive is written before all nodes know what that is", async () => {
  await using cluster = await TestCluster.start(1, { holdsUpgrade: true, heldLevel: 1 });
  await using client = await cluster.connect();
  await client.createQueue("mail");
  await bury(client, "mail", 1);
  const refusal = await assertRejects(() => client.queue("mail").startRedrive()) as FlowMQError;
  assertEquals(refusal.code, ErrorCode.unknownRequest);
  assertMatch(refusal.message, /before all nodes have FlowMQ 0.3.0/);
  assertEquals(await client.queue("mail").redrives(), []);
  await client.finishUpgrade();
  await client.queue("mail").startRedrive();
  assertEquals((await ended(client, "mail")).moved, 1);
});
