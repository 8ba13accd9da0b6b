import { assert, assertEquals, assertRejects } from "@std/assert";
import { type Client, FlowMQError } from "../../mod.ts";
import { FEATURE_LEVEL, FEATURES } from "../../format/feature_level.ts";
import { NEW_QUEUE_DEFAULTS, NEW_QUEUE_SETTINGS } from "../../format/rules/new_queue_defaults.ts";
import { replyQueueOf } from "../../format/reply_queue.ts";
import { pickSettings, type QueueSettings, queueSettings } from "../../format/settings.ts";
import { backoffMs } from "../../server/queue/messages/backoff.ts";
import { TestCluster } from "./test_cluster.ts";

const HOUR_MS = 3_600_000;
const NAMES = Object.keys(NEW_QUEUE_DEFAULTS);
const BASELINE = pickSettings(queueSettings(), NAMES);

/** The values of the settings whose defaults differ from the baseline. */
async function defaultsOf(client: Client, queue: string): Promise<Partial<QueueSettings>> {
  return pickSettings((await client.queue(queue).info()).settings, NAMES);
}

Deno.test("the default retries start at once, and last 12 hours with the least jitter", () => {
  const { maxDeliveries, backoffJitterPercent } = NEW_QUEUE_SETTINGS;
  const steady = { ...NEW_QUEUE_SETTINGS, backoffJitterPercent: 0 };
  const waits = Array.from(
    { length: maxDeliveries - 1 },
    (_, at) => backoffMs(steady, 1, 0, at + 1, FEATURE_LEVEL),
  );
  assertEquals(waits[0], 100);
  const totalMs = waits.reduce((sum, one) => sum + one);
  assert(totalMs * (1 - backoffJitterPercent / 100) >= 12 * HOUR_MS);
});

Deno.test("a queue gets the new defaults, however it is created", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.createQueue("created");
  await client.ensureQueue("ensured");
  await client.queue("published").publish("x");
  await client.queue("consumed").work(() => {}, { drain: true });
  for (const name of ["created", "ensured", "published", "consumed"]) {
    assertEquals(await defaultsOf(client, name), NEW_QUEUE_DEFAULTS, name);
  }
});

Deno.test("the caller's settings come first, then a policy's, then the new defaults", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const cases: [Partial<QueueSettings>, Partial<QueueSettings>][] = [
    [{ order: "fifo" }, { order: "fifo" }],
    [{ fairKeys: true }, { order: "fifo" }],
    [{ keyConcurrency: 4 }, { order: "fifo" }],
    [{ keyRatePerSecond: 5 }, {}],
    [{ keyRatePerSecond: 5, keyConcurrency: 4 }, { order: "fifo" }],
    [{ fairKeys: true, order: "key" }, {}],
    [{ fairKeys: false, keyConcurrency: 0 }, {}],
    [{ maxDeliveries: 10 }, { maxDeliveries: 10 }],
    [{ resultTtlMs: 0 }, { resultTtlMs: 0, maxResults: 0 }],
    [{ resultTtlMs: HOUR_MS }, { resultTtlMs: HOUR_MS, maxResults: 0 }],
    [{ maxResults: 7 }, { maxResults: 7 }],
  ];
  for (const [at, [given, differences]] of cases.entries()) {
    const expected = { ...NEW_QUEUE_DEFAULTS, ...differences };
    await client.createQueue(`caller${at}`, given);
    assertEquals(await defaultsOf(client, `caller${at}`), expected, JSON.stringify(given));
    await client.policies.set(`policy${at}`, { pattern: `policy${at}`, defaults: given });
    await client.createQueue(`policy${at}`);
    assertEquals(await defaultsOf(client, `policy${at}`), expected, JSON.stringify(given));
  }

  const defaults = { fairKeys: true, backoffMaxMs: 5_000 };
  await client.policies.set("both", { pattern: "both", defaults, limits: { maxDeliveries: 20 } });
  await client.createQueue("both", { fairKeys: false, backoffMaxMs: 9_000 });
  const expected = { ...NEW_QUEUE_DEFAULTS, backoffMaxMs: 9_000, maxDeliveries: 20 };
  assertEquals(await defaultsOf(client, "both"), expected);
});

Deno.test("a declaration gets the same defaults if a publisher has created its queue", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const declarations = [{ fairKeys: true }, { keyConcurrency: 4 }, { resultTtlMs: 48 * HOUR_MS }];
  for (const [at, given] of declarations.entries()) {
    await client.queue(`used${at}`).publish("x", { key: "k" });
    const { settings } = await client.ensureQueue(`used${at}`, given);
    assertEquals(settings, (await client.ensureQueue(`new${at}`, given)).settings);
  }

  // Neither an order that was chosen nor an operator's edit follows that rule.
  const limit = { fairKeys: true };
  await client.createQueue("chosen", { order: "key" });
  assertEquals((await client.ensureQueue("chosen", limit)).settings.order, "key");
  await client.createQueue("edited");
  assertEquals((await client.editQueue("edited", limit)).settings.order, "key");
});

Deno.test("a declared rate limit per key keeps the key order of an existing queue", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.queue("jobs").publish("x", { key: "k" });
  assertEquals((await client.ensureQueue("jobs", { keyRatePerSecond: 50 })).settings.order, "key");
});

Deno.test("the queues of ports, replies and dead letters keep the baseline", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const replies = replyQueueOf("a".repeat(32));
  await client.createQueue(replies);
  await client.createQueue("sqs", { sqsAttributes: { CreatedTimestamp: "1" } });
  await client.createQueue("amqp", { amqpDeclaration: { durable: "true" } });
  await client.createQueue("jobs", { deadLetterQueue: "failed" });
  await client.queue("mails.dead").publish("x");
  for (const name of [replies, "sqs", "amqp", "failed", "mails.dead"]) {
    assertEquals(await defaultsOf(client, name), BASELINE, name);
  }
});

Deno.test("a queue keeps the baseline while the upgrade is deferred", async () => {
  const heldLevel = FEATURES.newQueueDefaults - 1;
  await using cluster = await TestCluster.start(1, { holdsUpgrade: true, heldLevel });
  await using client = await cluster.connect();
  await client.createQueue("jobs");
  assertEquals(await defaultsOf(client, "jobs"), BASELINE);
});

Deno.test("creating a queue that exists compares only the given settings", async () => {
  await using cluster = await TestCluster.start(1);
  await using admin = await cluster.connect();
  await admin.users.add("admin", ["admin"]);
  const { token } = await admin.users.add("worker", ["consume=jobs"]);
  await using worker = await cluster.connect(1, "test", { token });
  await admin.createQueue("jobs", { ...BASELINE, leaseMs: 5_000, tags: { team: "shop" } });
  for (const client of [admin, worker]) {
    await client.createQueue("jobs");
    await client.createQueue("jobs", { leaseMs: 5_000 });
    const create = (settings: object) => () => client.createQueue("jobs", settings);
    await assertRejects(create({ order: "key" }), FlowMQError, "order is fifo, not key");
    await assertRejects(create({ changeTags: { team: "mail" } }), FlowMQError, "tags is");
  }
  assertEquals(await defaultsOf(admin, "jobs"), BASELINE);
});
