import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import {
  type Client,
  connect,
  ErrorCode,
  type FlowMQError,
  QueueNotFoundError,
  type RedriveReport,
  type StartRedriveOptions,
} from "../../mod.ts";
import { denoClientRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { DeadLetterHeader, withDeadLetterHeaders } from "../../lib/wire/mod.ts";
import { until } from "../waiting.ts";
import { HttpNode } from "./http_port.ts";
import { TestCluster } from "./test_cluster.ts";

/** Fills a dead-letter queue with dead letters that name another queue as their source. */
async function bury(client: Client, queue: string, count: number, place = "mail.dead") {
  const messages = Array.from({ length: count }, (_, offset) => {
    const death = { queue, partition: 0, offset, deliveryCount: 1, atMs: 0 };
    const headers = withDeadLetterHeaders(
      { own: "x" },
      { ...death, reason: "rejected" },
      { ttlMs: 60_000 },
    );
    return { body: `${queue} ${offset}`, key: `${offset}`, headers };
  });
  await client.queue(place).publishBatch(messages);
}

/** Waits until a queue has no running redrive, and returns the newest one. */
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

Deno.test("a redrive continues without its client, and preserves each message", async () => {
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

Deno.test("failovers during a redrive neither lose nor duplicate dead letters", async () => {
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
    const leader = (await client.cluster.metadata()).shards[shard]!.leader;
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

Deno.test("a redrive can be canceled, and fails when its only destination is deleted", async () => {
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
  assertMatch(reason!, /Queue "attic" no longer exists/);
  assertEquals((await mail.redrives()).length, 2);
});

Deno.test("a rate-limited redrive skips the dead letters that stay without delay", async () => {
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
  // One log entry covers many dead letters.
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

Deno.test("a redrive from a shared dead-letter queue moves only the queue's own dead letters", async () => {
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
  // The first redrive selected only dead letters of "mail", so "sms" does not list it.
  const listed = await Promise.all(
    ["mail", "sms", "morgue"].map(async (name) => (await client.queue(name).redrives()).length),
  );
  assertEquals(listed, [2, 1, 2]);
});

Deno.test("starting a redrive requires the publish permission on the destination", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  for (const name of ["mail", "secret"]) await client.createQueue(name);
  await bury(client, "mail", 2);
  // A user who can publish to a dead-letter queue can name any queue as the source.
  await client.queue("mail.dead").publish("forged", {
    headers: { [DeadLetterHeader.queue]: "secret", [DeadLetterHeader.reason]: "rejected" },
  });
  await client.users.add("root", ["admin"]);
  const { token } = await client.users.add("clerk", ["consume=mail.dead", "publish=mail"]);
  await using clerk = await connect(cluster.server(), { token });
  const rejection = await assertRejects(() => {
    return clerk.queue("mail").startRedrive({ to: "secret" });
  }) as FlowMQError;
  assertEquals(rejection.code, ErrorCode.permissionDenied);
  await clerk.queue("mail").startRedrive();
  const { moved, left } = await ended(clerk, "mail");
  assertEquals([moved, left], [2, 1]);
  assertEquals((await client.queue("secret").info()).published, 0);
});

Deno.test("redrives are started, listed and canceled over HTTP", async () => {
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

Deno.test("no redrive command is logged until all nodes support redrives", async () => {
  await using cluster = await TestCluster.start(1, { holdsUpgrade: true, heldLevel: 1 });
  await using client = await cluster.connect();
  await client.createQueue("mail");
  await bury(client, "mail", 1);
  const rejection = await assertRejects(() => client.queue("mail").startRedrive()) as FlowMQError;
  assertEquals(rejection.code, ErrorCode.unknownRequest);
  assertMatch(rejection.message, /needs FlowMQ 0.3.0, but a node defers the upgrade/);
  assertEquals(await client.queue("mail").redrives(), []);
  await client.cluster.finishUpgrade();
  await client.queue("mail").startRedrive();
  assertEquals((await ended(client, "mail")).moved, 1);
});

Deno.test("a background redrive of a shared queue needs a publish permission", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("mail", { deadLetterQueue: "morgue" });
  await bury(client, "mail", 2, "morgue");
  await client.users.add("root", ["admin"]);
  const { token } = await client.users.add("reader", ["consume=morgue", "consume=mail"]);
  await using reader = await connect(cluster.server(), { token });
  for (const [queue, limit] of [["mail"], ["morgue"], ["mail", 1], ["morgue", 1]] as const) {
    const rejection = await assertRejects(() => reader.queue(queue).startRedrive({ limit }));
    assertEquals((rejection as FlowMQError).code, ErrorCode.permissionDenied);
  }
  const denied = [ErrorCode.permissionDenied, ErrorCode.permissionDenied];
  assertEquals(outcomeOf(await reader.queue("mail").redriveDeadLetters()), [0, denied]);
});

function outcomeOf({ moved, left }: RedriveReport): [number, number[]] {
  return [moved, left.map(({ error }) => (error as FlowMQError).code)];
}

Deno.test("concurrent redrives and purges of a shared dead-letter queue do not disturb each other", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const names = ["a", "b", "c", "d", "e"];
  for (const name of names) await client.createQueue(name, { deadLetterQueue: "morgue" });
  for (const name of [...names, ...names]) await bury(client, name, 150, "morgue");
  await client.queue("morgue").pause();
  const [a, b, purged] = await Promise.all([
    client.queue("a").redriveDeadLetters(),
    client.queue("b").redriveDeadLetters(),
    client.queue("c").purgeDeadLetters(),
    client.queue("d").startRedrive({ ratePerSecond: 1_000 }),
    client.queue("e").startRedrive({ ratePerSecond: 1_000 }),
  ]);
  assertEquals([a, b, purged], [{ moved: 300, left: [] }, { moved: 300, left: [] }, 300]);
  assertEquals([(await ended(client, "d")).moved, (await ended(client, "e")).moved], [300, 300]);
  assertEquals((await client.queue("morgue").info()).ready, 0);
  assertEquals(await client.queue("a").redrives(), [], "ended awaited redrives are not listed");
});

Deno.test("a redrive selects by reason, id and limit, and reports what stays", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("mail", { maxMessages: 8 });
  const mail = client.queue("mail");
  await client.queue("mail.dead").publishBatch(Array.from({ length: 12 }, (_, offset) => {
    const death = {
      queue: "mail",
      partition: 0,
      offset: 100 + offset,
      deliveryCount: 1,
      atMs: 0,
    };
    const reason = offset === 3 || offset === 4 ? "expired" : "rejected";
    const headers = withDeadLetterHeaders({}, { ...death, reason });
    return { body: `${offset}`, headers, priority: offset === 9 ? 5 : 0 };
  }));
  const arrived = async (...bodies: string[]) => {
    await until("they have arrived", async () => (await mail.info()).ready === bodies.length);
    await until("the outbox is empty", async () => (await mail.incoming()).count === 0);
    assertEquals(await bodiesOf(client, "mail"), bodies);
  };
  assertEquals((await mail.redriveDeadLetters({ limit: 2 })).moved, 2);
  await arrived("0", "9");
  assertEquals((await mail.redriveDeadLetters({ reason: "expired" })).moved, 2);
  await arrived("0", "3", "4", "9");
  const ids = ["mail/0/106", "mail.dead/0/6", "mail.dead/0/7", "mail/0/999"];
  assertEquals(outcomeOf(await mail.redriveDeadLetters({ ids })), [2, [
    ErrorCode.messageNotFound,
  ]]);
  await arrived("0", "3", "4", "6", "7", "9");

  await using consumer = client.queue("mail.dead").consume({ prefetch: 1 });
  await consumer.next();
  const [moved, codes] = outcomeOf(await mail.redriveDeadLetters());
  const { messageLeased, queueFull } = ErrorCode;
  assertEquals(
    [moved, codes.sort()],
    [2, [messageLeased, queueFull, queueFull, queueFull].sort()],
  );
  await mail.purge();
  assertEquals((await mail.redriveDeadLetters()).moved, 3);
});

Deno.test("a redrive covers all partitions and more ids than one request takes", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("mail");
  await client.createQueue("mail.dead", { partitions: 3 });
  await bury(client, "mail", 1_300);
  const ids = Array.from({ length: 1_200 }, (_, offset) => `mail/0/${offset}`);
  assertEquals((await client.queue("mail").redriveDeadLetters({ ids })).moved, 1_200);
  assertEquals((await client.queue("mail").redriveDeadLetters()).moved, 100);
});

Deno.test("a background redrive covers all partitions, and is listed and cancelled as one", async () => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("mail");
  await client.createQueue("mail.dead", { partitions: 3 });
  await bury(client, "mail", 90);
  const mail = client.queue("mail");
  const run = async (options: StartRedriveOptions) => {
    await mail.startRedrive(options);
    const { state, moved, left, limit } = await ended(client, "mail");
    return [state, moved, left, limit];
  };
  const ids = [0, 1, 2, 3, 4, 5, 999].map((offset) => `mail/0/${offset}`);
  assertEquals(await run({ ids }), ["done", 6, 1, undefined]);
  assertEquals(await run({ limit: 50 }), ["done", 50, 0, 50]);

  await bury(client, "mail", 60);
  const { id, total, ratePerSecond } = await mail.startRedrive({ ratePerSecond: 4 });
  assertEquals([total, ratePerSecond], [94, 4]);
  const { state, moved } = await mail.cancelRedrive(id);
  assertEquals(state, "cancelled");
  assertEquals(await run({}), ["done", 94 - moved, 0, undefined]);
  assertEquals((await mail.redrives()).map(({ state }) => state), [
    "done",
    "done",
    "cancelled",
    "done",
  ]);
  assertEquals((await client.queue("mail.dead").info()).ready, 0);
});

Deno.test("a redrive leaves a letter that is too large, and counts what it cannot list", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("small", { messageBytesMax: 100 });
  await bury(client, "mail", 1);
  await client.queue("mail.dead").publish("x".repeat(101));
  const report = await client.queue("mail").redriveDeadLetters({ to: "small" });
  assertEquals(outcomeOf(report), [1, [ErrorCode.messageTooLarge]]);
  await bury(client, "removed", 10_005, "removed.dead");
  const { left, unlisted } = await client.queue("removed").redriveDeadLetters();
  assertEquals([left.length, unlisted], [10_000, 5]);
});

Deno.test("an awaited redrive is cancelled by its signal, and fails when an operator cancels it", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("mail", { maxMessages: 1 });
  await bury(client, "mail", 3);
  const mail = client.queue("mail");
  // The queue is full, so each redrive keeps running for a second, long enough to cancel it.
  const running = async (): Promise<string> => {
    await until("it runs", async () => (await mail.redrives()).length === 1);
    return (await mail.redrives())[0]!.id;
  };
  const abort = new AbortController();
  const aborted = assertRejects(
    () => mail.redriveDeadLetters({ signal: abort.signal }),
    Error,
    "enough",
  );
  await running();
  abort.abort(new Error("enough"));
  await aborted;
  assertEquals(await mail.redrives(), []);
  const cancelled = assertRejects(() => mail.redriveDeadLetters(), Error, "it was cancelled");
  await mail.cancelRedrive(await running());
  await cancelled;
});

Deno.test("dead letters stay reachable after their queue gets another dead-letter queue", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const mail = client.queue("mail");
  await client.createQueue("mail");
  await bury(client, "mail", 6);
  await client.editQueue("mail", { deadLetterQueue: "morgue" });
  await mail.startRedrive({ limit: 1 });
  assertEquals((await ended(client, "mail")).moved, 1);
  await bury(client, "mail", 2, "morgue");
  const queues = (await mail.deadLetters()).map(({ id }) => id.split("/")[0]);
  assertEquals(queues, [...Array(5).fill("mail.dead"), "morgue", "morgue"]);
  assertEquals((await mail.redriveDeadLetters({ ids: ["mail.dead/0/2", "morgue/0/0"] })).moved, 2);
  assertEquals((await mail.redriveDeadLetters({ limit: 2 })).moved, 2);
  assertEquals(await mail.purgeDeadLetters(), 3);
});

Deno.test("both HTTP routes select by reason, id and limit", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  await client.createQueue("mail");
  await bury(client, "mail", 9);
  const redrive = (body: object) =>
    node.json("POST /v1/queues/mail/dead-letters:redrive", { body });
  assertEquals(await redrive({ reason: "expired" }), { moved: 0, left: [] });
  assertEquals(await redrive({ reason: "rejected", limit: 2 }), { moved: 2, left: [] });
  const body = { reason: "rejected", ids: ["mail/0/5", "mail/0/99"], limit: 3 };
  await node.json("POST /v1/queues/mail/redrives", { body });
  const { deathReason, limit, moved, left } = await ended(client, "mail");
  assertEquals([deathReason, limit, moved, left], ["rejected", 3, 1, 1]);
});

Deno.test("a pending redrive keeps the process alive between its polls", async () => {
  await using cluster = await TestCluster.start(1);
  const states: boolean[] = [];
  const runtime = { ...denoClientRuntime(), keepAlive: (isOn: boolean) => void states.push(isOn) };
  await using client = await connect(cluster.server(1), { runtime });
  await client.createQueue("mail", { maxMessages: 1 });
  await bury(client, "mail", 3);
  states.length = 0;
  // The redrive waits a second for the full queue, and must keep the process alive meanwhile.
  assertEquals((await client.queue("mail").redriveDeadLetters()).moved, 1);
  assertEquals(states.includes(false), false);
});

Deno.test("a redrive stops at the limit of a dropOldest queue, and a purge takes no selection", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("mail", { maxMessages: 3, overflow: "dropOldest" });
  const mail = client.queue("mail");
  await mail.publish("live");
  await bury(client, "mail", 5);
  const { queueFull } = ErrorCode;
  assertEquals(outcomeOf(await mail.redriveDeadLetters()), [2, [queueFull, queueFull, queueFull]]);
  await assertRejects(() => mail.purgeDeadLetters({ ids: [] } as object), TypeError, "deletes all");
  await assertRejects(() => mail.purge(["mail/0/0"] as object), TypeError, "deletes all");
  await assertRejects(() => mail.redriveDeadLetters(["mail/0/0"] as object), TypeError, "{ ids:");
  await mail.startRedrive();
  await cluster.advance(300);
  const received = [];
  for await (const message of mail.consume({ prefetch: 1 })) {
    await message.ack();
    if (received.push(message.text()) === 6) break;
  }
  assertEquals(received[0], "live");
});

Deno.test("a purge of a shared dead-letter queue spares letters that arrive while it runs", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("mail", { deadLetterQueue: "failed" });
  await bury(client, "mail", 2_000, "failed");
  const purging = client.queue("mail").purgeDeadLetters();
  const count = async () => (await client.queue("failed").info()).ready;
  await until("the purge has started", async () => await count() < 2_000);
  await bury(client, "mail", 3, "failed");
  assertEquals([await purging, await count()], [2_000, 3]);
});

Deno.test("a redrive right after a failure includes the dead letters in transit", async () => {
  await using cluster = await TestCluster.start(3, { shards: 2 });
  await using client = await cluster.connect();
  await client.createQueue("shared", { forDeadLetters: true });
  for (let round = 0; round < 8; round++) {
    const queue = client.queue(`mail-${round}`);
    await client.createQueue(queue.name, round % 4 < 2 ? {} : { deadLetterQueue: "shared" });
    // Large messages stay in transit for longer.
    await queue.publishBatch(Array(4).fill({ body: new Uint8Array(500_000) }));
    await queue.work((job) => job.reject("down"), { maxJobs: 4, concurrency: 4 });
    const { moved } = round % 2 === 0
      ? await queue.redriveDeadLetters()
      : await queue.startRedrive().then(() => ended(client, queue.name));
    assertEquals(moved, 4, queue.name);
  }
});
