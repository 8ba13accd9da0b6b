import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { coreOf } from "../../client/internal.ts";
import { type Client, ErrorCode, FlowMQError } from "../../mod.ts";
import { until } from "../waiting.ts";
import { TestCluster } from "./test_cluster.ts";

const SHORT = { maxMessages: 10, overflow: "dropOldest" } as const;

function fill(client: Client, queue: string, length: number): Promise<unknown> {
  return client.queue(queue).publishBatch(Array.from({ length }, () => ({ body: "x" })));
}

async function assertRefused(change: () => Promise<unknown>, message: RegExp): Promise<void> {
  const error = await assertRejects(change, FlowMQError);
  assertEquals(error.code, ErrorCode.dataLoss);
  assertMatch(error.message, message);
}

Deno.test("a change of settings deletes data only with acceptLoss", async (t) => {
  await using cluster = await TestCluster.start(1, { shards: 2 });
  await using client = await cluster.connect();
  const info = (queue: string) => client.queue(queue).info();

  await t.step("a lower limit", async () => {
    await fill(client, "events", 50);
    const message = /delete 40 messages of queue "events".*acceptLoss/;
    await assertRefused(() => client.editQueue("events", SHORT), message);
    await assertRefused(() => client.ensureQueue("events", SHORT), message);
    const { ready, settings } = await info("events");
    assertEquals([ready, settings.maxMessages], [50, 0]);
    await client.ensureQueue("events", { ...SHORT, acceptLoss: true });
    assertEquals((await info("events")).ready, 10);
  });

  await t.step("a limit that the queue fits needs none", async () => {
    await fill(client, "few", 10);
    await client.editQueue("few", SHORT);
  });

  await t.step("messages in transit count", async () => {
    await client.createQueue("full", { maxMessages: 10 });
    await client.topics.create("news");
    await client.topic("news").subscribe("full");
    for (let i = 0; i < 13; i++) await client.topic("news").publish("x");
    await until("it is full", async () => (await info("full")).ready === 10);
    await assertRefused(() => client.editQueue("full", SHORT), /delete 3 messages/);
  });

  await t.step("results count, but records without one do not", async () => {
    await client.createQueue("reports", { resultTtlMs: 3_600_000 });
    await fill(client, "reports", 3);
    await client.queue("reports").work(() => {}, { maxJobs: 1 });
    await client.queue("reports").work(() => 5, { maxJobs: 2 });
    await client.editQueue("reports", { maxResults: 2 });
    await assertRefused(() => client.editQueue("reports", { maxResults: 1 }), /delete 1 result /);
    await assertRefused(() => client.editQueue("reports", { resultTtlMs: 0 }), /delete 2 results/);
    await client.editQueue("reports", { resultTtlMs: 0, acceptLoss: true });
  });

  await t.step("a shorter resultTtlMs, although no result is older than it yet", async () => {
    await fill(client, "totals", 2);
    await client.queue("totals").work(() => {}, { maxJobs: 1 });
    await client.ensureQueue("totals", { resultTtlMs: 3_600_000 });
    await client.queue("totals").work(() => 5, { maxJobs: 1 });
    const shorter = { resultTtlMs: 600_000 };
    await assertRefused(() => client.ensureQueue("totals", shorter), /delete 1 result /);
    await client.ensureQueue("totals", { resultTtlMs: 7_200_000 });
    await client.ensureQueue("totals", { ...shorter, acceptLoss: true });
  });

  await t.step("a TTL for a dead-letter queue needs none while jobs run", async () => {
    await client.createQueue("mail.dead");
    await client.queue("mail").publish("x", { delayMs: 60_000 });
    await client.editQueue("mail.dead", { ttlMs: 86_400_000 });
    await client.editQueue("mail", { maxDeliveries: 2 });
  });

  await t.step("a new queue that turns another into its dead-letter queue", async () => {
    await client.createQueue("offers", { ttlMs: 3_600_000, deadLetterExpired: true });
    await fill(client, "offers", 3);
    const settings = { deadLetterQueue: "offers" };
    await assertRefused(() => client.createQueue("new", settings), /3 messages of queue "offers"/);
    assertEquals((await info("offers")).settings.forDeadLetters, false);
    await client.ensureQueue("new", { ...settings, acceptLoss: true });
    assertEquals((await info("offers")).settings.forDeadLetters, true);
  });

  /** Exactly one of two concurrent edits must be refused. */
  const assertOneRefused = async (...edits: Promise<unknown>[]): Promise<void> => {
    const errors = (await Promise.allSettled(edits)).filter((one) => one.status === "rejected");
    assertEquals(errors.map(({ reason }) => reason.code), [ErrorCode.dataLoss]);
  };

  await t.step("two concurrent edits of a queue that are each harmless", async () => {
    await fill(client, "raced", 50);
    await assertOneRefused(
      client.editQueue("raced", { maxMessages: 10 }),
      client.editQueue("raced", { overflow: "dropOldest" }),
    );
    assertEquals((await info("raced")).ready, 50);
  });

  await t.step("concurrent edits of a queue and of its dead-letter queue", async () => {
    await client.createQueue("other", { ttlMs: 3_600_000, deadLetterExpired: true });
    await client.createQueue("roomy");
    await fill(client, "other", 50);
    await assertOneRefused(
      client.editQueue("roomy", SHORT),
      client.editQueue("other", { deadLetterQueue: "roomy" }),
    );
  });
});

Deno.test("an unchanged declaration undoes no edit", async (t) => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const declare = async (queue: string, leaseMs: number, by = client) =>
    (await by.ensureQueue(queue, { leaseMs })).settings.leaseMs;

  await t.step("but a changed one applies, and can be rolled back", async () => {
    await client.ensureQueue("a", { leaseMs: 1_000, maxMessages: 10 });
    await client.editQueue("a", { leaseMs: 9_000 });
    const { settings } = await client.ensureQueue("a", { leaseMs: 1_000, maxMessages: 20 });
    assertEquals([settings.leaseMs, settings.maxMessages], [9_000, 20]);
    await assertRejects(() => client.createQueue("a", { leaseMs: 1_000 }), Error, "already exists");
    assertEquals([await declare("a", 2_000), await declare("a", 1_000)], [2_000, 1_000]);
  });

  await t.step("of either of two programs", async () => {
    assertEquals([await declare("b", 1_000), await declare("b", 2_000)], [1_000, 2_000]);
    await client.editQueue("b", { leaseMs: 9_000 });
    assertEquals([await declare("b", 1_000), await declare("b", 2_000)], [9_000, 9_000]);
  });

  await t.step("of a client that does not mark its requests", async () => {
    const declareUnmarked = async (leaseMs: number) => {
      const [{ shards }, fields] = [coreOf(client), { name: "c", settings: { leaseMs } }];
      const { queue } = await shards
        .request("create", { kind: "createQueue", ...fields, acceptExisting: false })
        .catch(() => shards.request("edit", { kind: "editQueue", ...fields }));
      return queue.settings.leaseMs;
    };
    for (const leaseMs of [1_000, 2_000, 1_000]) {
      assertEquals(await declareUnmarked(leaseMs), leaseMs);
    }
    await client.editQueue("c", { leaseMs: 9_000 });
    assertEquals(await declareUnmarked(1_000), 9_000);
  });

  await t.step("that is still being committed, also with acceptLoss", async () => {
    await declare("raced", 1_000);
    const change = { name: "raced", settings: { leaseMs: 1_000 }, acceptLoss: true };
    await Promise.all([
      client.editQueue("raced", { leaseMs: 9_000 }),
      coreOf(client).shards.request("edit", { kind: "editQueue", ...change, isDeclaration: true }),
    ]);
    assertEquals((await client.queue("raced").info()).settings.leaseMs, 9_000);
  });

  await t.step("of a topic", async () => {
    await client.topics.ensure("t", { fallback: "a" });
    await client.topics.edit("t", { fallback: "b" });
    assertEquals((await client.topics.ensure("t", { fallback: "a" })).fallback, "b");
    assertEquals((await client.topics.ensure("t", { fallback: "c" })).fallback, "c");
  });

  await t.step("of a user without the permission manage", async () => {
    const { token } = await client.users.add("boss", ["admin"]);
    await using boss = await cluster.connect(1, "test", { token });
    const user = await boss.users.add("worker", ["consume=b"]);
    await using worker = await cluster.connect(1, "test", { token: user.token });
    assertEquals(await declare("b", 1_000, worker), 9_000);
    await assertRejects(() => declare("b", 3_000, worker), FlowMQError, "manage");
  });
});

Deno.test("a queue cannot allow larger messages than the node", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const large = { messageBytesMax: 8 << 20 };
  await assertRejects(() => client.ensureQueue("q", large), FlowMQError, "--message-bytes-max");
  await client.ensureQueue("q");
  await assertRejects(() => client.editQueue("q", large), FlowMQError, "--message-bytes-max");
  const body = new Uint8Array(2 << 20);
  await assertRejects(() => client.queue("q").publish(body), FlowMQError, "--message-bytes-max");
});
