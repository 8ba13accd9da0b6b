import { assertEquals, assertMatch, assertObjectMatch, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { type Client, ErrorCode, FlowMQError } from "../../mod.ts";
import { coreOf, Restoration } from "../../client/internal.ts";
import { REPLY_QUEUE_SETTINGS } from "../../client/request/reply_queue.ts";
import { replyQueueOf } from "../../format/reply_queue.ts";
import { queueSettings } from "../../format/settings.ts";
import { until } from "../waiting.ts";
import { AmqpCluster } from "./amqp_cluster.ts";
import { HttpNode } from "./http_port.ts";
import { requestJson, sqs } from "./sqs_client.ts";
import { TestCluster } from "./test_cluster.ts";

async function assertFails(code: ErrorCode, call: () => Promise<unknown>): Promise<void> {
  assertEquals((await assertRejects(call, FlowMQError)).code, code);
}

async function settingsOf(client: Client, queue: string): Promise<Record<string, unknown>> {
  return { ...(await client.queue(queue).info()).settings };
}

/** Dead-letters a new message of a queue. */
async function deadLetter(client: Client, queue: string): Promise<void> {
  await client.queue(queue).publish("poison");
  await using consumer = await client.queue(queue).consume();
  for await (const delivery of consumer) return void await delivery.reject();
}

Deno.test("a tenant cannot exceed, change or look beyond its policies", async () => {
  await using cluster = await TestCluster.start(1);
  await using admin = await cluster.connect();
  await admin.users.add("admin", ["admin"]);
  const logIn = async (user: string, ...allow: string[]) =>
    await cluster.connect(1, "test", { token: (await admin.users.add(user, allow)).token });
  await using shop = await logIn("shop", "manage=shop.*", "publish=shop.*");
  await using sender = await logIn("sender", "publish=shop.*");
  await admin.policies.set("shop", { pattern: "shop.*", limits: { maxMessages: 9 }, maxQueues: 2 });
  await admin.policies.set("secret", { pattern: "secret.*" });

  await shop.queue("shop.auto").publish("x");
  assertObjectMatch(await settingsOf(shop, "shop.auto"), { maxMessages: 9 });
  const { id } = await shop.ensureQueue("shop.jobs", { leaseMs: 500 });
  for (const client of [shop, sender]) {
    assertObjectMatch(await client.createQueue("shop.jobs", { leaseMs: 500 }), { id, revision: 0 });
  }
  const violations = [
    () => shop.ensureQueue("shop.jobs", { maxMessages: 0 }),
    () => shop.createQueue("shop.more", { temporary: true }),
    () => shop.queue("shop.more").publish("x"),
    () => shop.queue("shop.jobs").request("x"),
  ];
  for (const call of violations) await assertFails(ErrorCode.policyViolation, call);
  await assertFails(ErrorCode.permissionDenied, () => shop.policies.delete("shop"));
  await assertFails(ErrorCode.policyNotFound, () => shop.policies.info("secret"));
  assertEquals((await shop.policies.list()).map(({ name, queues }) => [name, queues]), [[
    "shop",
    2,
  ]]);
});

Deno.test("a policy limits an automatically created dead-letter queue", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.policies.set("jobs", { pattern: "jobs", limits: { maxMessages: 10 } });
  await deadLetter(client, "jobs");
  await until(
    "the dead-letter queue exists",
    async () => (await client.policies.info("jobs")).queues === 2,
  );
  assertObjectMatch(await settingsOf(client, "jobs.dead"), { maxMessages: 10 });
});

Deno.test("a dead letter waits while a policy forbids its queue, and the error names it", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.policies.set("tight", { pattern: "*", maxQueues: 1 });
  await deadLetter(client, "jobs");
  const incoming = () => client.queue("jobs.dead").incoming({ limit: 0 });
  await until("the transfer fails", async () => (await incoming()).obstacle !== undefined);
  assertMatch((await incoming()).obstacle!, /Policy "tight" has reached its limit of 1/);
  await client.policies.delete("tight");
  await until("the dead letter arrives", async () => (await incoming()).count === 0);
  assertEquals((await client.queue("jobs.dead").info()).ready, 1);
});

Deno.test("a limit on maxBytes caps the pending bytes of an existing topic", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.topics.create("shop.events", { maxPendingBytes: 1 << 30 });
  await client.createQueue("slow", { maxMessages: 1 });
  const topic = client.topic("shop.events");
  await topic.subscribe("slow");
  for (let at = 0; at < 8; at++) await topic.publish("x".repeat(60_000));
  const backpressure = async () => (await topic.info()).backpressure;
  assertEquals(await backpressure(), undefined);
  await client.policies.set("shop", { pattern: "shop.*", limits: { maxBytes: 100_000 } });
  await until("the topic is full", async () => !!await backpressure());
  assertMatch((await backpressure())!, /raise the maxBytes limit of policy "shop"/);
  await client.policies.delete("shop");
  assertEquals(await backpressure(), undefined);
});

Deno.test("policies.set() rejects a misspelled field, and accepts its own result", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const misspelled = { pattern: "*", limit: { maxMessages: 1 } };
  await assertRejects(() => client.policies.set("all", misspelled), TypeError, 'no field "limit"');
  const policy = await client.policies.set("all", { pattern: "*", limits: { maxMessages: 1 } });
  assertEquals(await client.policies.set("all", policy), { ...policy, changed: false });
});

Deno.test("an AMQP declaration gets the values of a policy, and cannot exceed it", async () => {
  await using amqp = await AmqpCluster.start(1);
  await using client = await amqp.cluster.connect();
  const limits = { maxReady: 10, maxDeliveries: 5 };
  await client.policies.set("all", {
    pattern: "*",
    defaults: { ttlMs: 9_000 },
    limits,
    maxQueues: 2,
  });
  const channel = await amqp.channel();
  await channel.assertQueue("jobs");
  await channel.assertQueue("jobs");
  assertObjectMatch(await settingsOf(client, "jobs"), { ttlMs: 9_000, ...limits });
  const connection = await amqp.connect();
  const open = async () => (await connection.createChannel()).on("error", () => {});
  const tooLong = async () => await (await open()).assertQueue("long", { maxLength: 11 });
  assertMatch(
    (await assertRejects(tooLong, Error)).message,
    /406.*Policy "all" limits x-max-length /,
  );
  await (await open()).assertQueue("", { exclusive: true });
  const tooMany = async () => await (await open()).assertExchange("events", "topic");
  assertMatch((await assertRejects(tooMany, Error)).message, /406.*Policy "all" has reached/);
});

Deno.test("an SQS queue gets the values of a policy, and cannot exceed it", async () => {
  await using node = await HttpNode.start();
  const { url } = node;
  const policy = { pattern: "*", limits: { ttlMs: 60_000 }, maxQueues: 1 };
  const headers = { "content-type": "application/json" };
  const init = { method: "PUT", headers, body: JSON.stringify(policy) };
  assertObjectMatch(await (await fetch(`${url}/v1/policies/all`, init)).json(), policy);
  const { QueueUrl } = await sqs(url, "CreateQueue", { QueueName: "jobs" });
  assertEquals(await sqs(url, "CreateQueue", { QueueName: "jobs" }), { QueueUrl });
  const read = { QueueUrl, AttributeNames: ["MessageRetentionPeriod"] };
  assertEquals(await sqs(url, "GetQueueAttributes", read), {
    Attributes: { MessageRetentionPeriod: "60" },
  });
  const requests = {
    SetQueueAttributes: { QueueUrl, Attributes: { MessageRetentionPeriod: "61" } },
    CreateQueue: { QueueName: "more" },
  };
  for (const [action, input] of Object.entries(requests)) {
    const { status, body } = await requestJson(url, action, input);
    assertEquals([status, body["__type"]], [403, "com.amazonaws.sqs#OverLimit"]);
    assertMatch(
      String(body["message"]),
      action === "CreateQueue"
        ? /Policy "all" has reached/
        : /Policy "all" limits MessageRetentionPeriod of "jobs" to 60: requested value is 61\./,
    );
  }
  const metrics = await (await fetch(`${url}/metrics`)).text();
  assertMatch(metrics, /^flowmq_policy_queues\{policy="all"\} 1$/m);
});

Deno.test("requests work under limits that the fixed settings of a reply queue exceed", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  const limits = { maxDeliveries: 5, removeUnusedMs: 60_000 };
  await client.policies.set("all", { pattern: "*", limits });
  const working = client.queue("jobs").work(() => "pong", { maxJobs: 1 });
  const name = replyQueueOf("0".repeat(32));
  await client.createQueue(name, REPLY_QUEUE_SETTINGS);
  assertEquals((await client.queue("jobs").request("ping")).text(), "pong");
  await working;
  assertObjectMatch(await settingsOf(client, name), { maxDeliveries: 0, removeUnusedMs: 60_000 });
  assertEquals((await client.policies.info("all")).exceeding, 0);
});

Deno.test("a limit on maxBytes caps the copies that wait in a queue with feeds", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.policies.set("all", { pattern: "*", limits: { maxBytes: 1_000 } });
  await client.createQueue("slow");
  await client.createQueue("source", { feeds: [{ queue: "slow" }], feedsOnly: true });
  const flood = async () => {
    for (let at = 0; at < 8; at++) {
      const body = "x".repeat(900_000);
      await client.queue("source").publish(body, { timeoutMs: 500 });
    }
  };
  await assertRejects(flood, FlowMQError, 'raise the maxBytes limit of policy "all"');
});

Deno.test("SQS takes over a placeholder dead-letter queue that has the values of a policy", async () => {
  await using node = await HttpNode.start();
  await using client = await node.cluster.connect();
  const { url } = node;
  const limits = { maxMessages: 10, ttlMs: 60_000 };
  await client.policies.set("all", { pattern: "*", limits });
  const { QueueUrl } = await sqs(url, "CreateQueue", { QueueName: "failed" });
  const deadLetterTargetArn = "arn:aws:sqs:us-east-1:000000000000:failed";
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn, maxReceiveCount: 1 });
  await sqs(url, "CreateQueue", { QueueName: "jobs", Attributes: { RedrivePolicy } });
  await sqs(url, "DeleteQueue", { QueueUrl });
  await deadLetter(client, "jobs");
  await until("it exists", async () => (await client.policies.info("all")).queues === 2);
  await sqs(url, "CreateQueue", { QueueName: "failed", Attributes: { VisibilityTimeout: "7" } });
  assertObjectMatch(await settingsOf(client, "failed"), { ...limits, leaseMs: 7_000 });
});

Deno.test("an AMQP length above a policy's limit on all messages is rejected, not lowered", async () => {
  await using amqp = await AmqpCluster.start(1);
  await using client = await amqp.cluster.connect();
  const limits = { maxMessages: 100, maxBytes: 9_000, ttlMs: 9_000, maxDeliveries: 5 };
  await client.policies.set("all", { pattern: "*", limits });
  const connection = await amqp.connect();
  const tooHigh = {
    "x-max-length": 100,
    "x-max-length-bytes": 9_000,
    "x-message-ttl": 9_000,
    "x-delivery-limit": 4,
  };
  for (const [name, limit] of Object.entries(tooHigh)) {
    const channel = (await connection.createChannel()).on("error", () => {});
    const declare = () => channel.assertQueue("jobs", { arguments: { [name]: 10_000 } });
    const { message } = await assertRejects(declare, Error);
    assertMatch(
      message,
      new RegExp(`406.*limits ${name} of "jobs" to ${limit}: .*is 10000\\. Lower it`),
    );
  }
  await client.createQueue("native", { maxReady: 100 });
  await client.createQueue("unlimited");
  for (const name of ["native", "unlimited"]) {
    await assertFails(ErrorCode.policyViolation, () => client.editQueue(name, { maxReady: 101 }));
  }
});

Deno.test("a limit from a policy drops no message through a default of AMQP", async () => {
  await using amqp = await AmqpCluster.start(1);
  await using client = await amqp.cluster.connect();
  await client.policies.set("a", { pattern: "a.*", limits: { maxBytes: 2_000, maxDeliveries: 1 } });
  await client.policies.set("b", { pattern: "b.*", defaults: { maxMessages: 2 } });
  const channel = await (await amqp.connect()).createConfirmChannel();
  await channel.assertQueue("a.jobs");
  let confirmed = 0;
  for (let i = 0; i < 5; i++) {
    const error = await new Promise((resolve) =>
      channel.sendToQueue("a.jobs", Buffer.alloc(900), {}, resolve)
    );
    if (!error) confirmed++;
  }
  assertEquals([confirmed, (await client.queue("a.jobs").info()).ready], [2, 2]);
  assertObjectMatch(await settingsOf(client, "a.jobs"), { discardDeadLetters: false });

  await channel.assertQueue("a.ring", { maxLength: 50, arguments: { "x-overflow": "drop-head" } });
  assertObjectMatch(await settingsOf(client, "a.ring"), { overflow: "dropOldest" });
  await channel.assertQueue("b.ring", { maxLength: 50 });
  assertObjectMatch(await settingsOf(client, "b.ring"), {
    maxMessages: 0,
    overflow: "dropOldest",
    discardDeadLetters: true,
  });
});

Deno.test("a topic's maxPendingBytes above a policy's limit is rejected", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.policies.set("shop", { pattern: "shop.*", limits: { maxBytes: 1_000 } });
  const ensure = (maxPendingBytes: number) => client.topics.ensure("shop.a", { maxPendingBytes });
  await assertFails(ErrorCode.policyViolation, () => ensure(1_001));
  await ensure(1_000);
  await assertFails(ErrorCode.policyViolation, () => ensure(1_001));
});

Deno.test("maxResults needs a queue that keeps records", async () => {
  await using cluster = await TestCluster.start(1);
  await using client = await cluster.connect();
  await client.policies.set("kept", { pattern: "kept", defaults: { resultTtlMs: 1_000 } });
  await client.policies.set("jobs", { pattern: "jobs", limits: { maxResults: 9 } });
  await client.createQueue("kept", { maxResults: 5 });
  const unused = { maxResults: 5, resultTtlMs: 0 };
  await assertFails(ErrorCode.settingsInvalid, () => client.createQueue("jobs", unused));
  await client.createQueue("jobs", { resultTtlMs: 0 });
  await assertFails(ErrorCode.settingsInvalid, () => client.editQueue("jobs", { maxResults: 5 }));
  await client.editQueue("jobs", { maxResults: 5, resultTtlMs: 1_000 });
  await client.editQueue("jobs", { resultTtlMs: 0 });
});

Deno.test("a tenant cannot use a restore to exceed its policy", async () => {
  await using cluster = await TestCluster.start(1);
  await using admin = await cluster.connect();
  await admin.users.add("admin", ["admin"]);
  const { token } = await admin.users.add("shop", ["manage=*", "publish=*", "consume=*"]);
  await using shop = await cluster.connect(1, "test", { token });
  await admin.policies.set("shop", { pattern: "shop.*", limits: { maxMessages: 9 } });
  const queue = { name: "shop.a", settings: queueSettings({}), paused: false, restoration: "r" };
  const restore = new Restoration(coreOf(shop));
  await assertFails(
    ErrorCode.permissionDenied,
    () => restore.stageQueue({ ...queue, replace: true }),
  );
  assertEquals(await admin.queues(), []);
});

Deno.test("under a policy, AMQP keeps drop-head, and dead-letters a nacked message only on request", async () => {
  await using amqp = await AmqpCluster.start(1);
  await using client = await amqp.cluster.connect();
  await client.policies.set("a", { pattern: "a.*", limits: { maxMessages: 2, maxBytes: 1 << 30 } });
  const limits = { maxMessages: 2, maxDeliveries: 5 };
  await client.policies.set("b", { pattern: "b.*", limits, defaults: { overflow: "dropOldest" } });
  await client.policies.set("c", {
    pattern: "c.*",
    limits,
    defaults: { deadLetterOverflow: true },
  });
  const channel = await (await amqp.connect()).createConfirmChannel();
  await channel.assertExchange("dlx", "fanout");
  const dlx = { "x-dead-letter-exchange": "dlx" };
  const cases: [queue: string, args: Record<string, unknown>, nacked: number, dead: number][] = [
    ["a.length", { ...dlx, "x-max-length": 1 }, 0, 2],
    ["a.bytes", { ...dlx, "x-max-length-bytes": 1 << 20 }, 0, 1],
    ["a.drop", { ...dlx, "x-overflow": "drop-head" }, 0, 1],
    ["a.plain", dlx, 1, 0],
    ["a.reject", { ...dlx, "x-overflow": "reject-publish" }, 1, 0],
    ["a.both", { ...dlx, "x-overflow": "reject-publish-dlx" }, 1, 1],
    ["b.plain", dlx, 0, 1],
    ["c.plain", dlx, 1, 0],
    ["c.bare", {}, 1, 0],
  ];
  for (const [queue, args, ...expected] of cases) {
    await channel.assertQueue(queue, { arguments: args });
    let nacked = 0;
    for (let i = 0; i < 3; i++) {
      const error = await new Promise((resolve) =>
        channel.sendToQueue(queue, Buffer.from("x"), {}, resolve)
      );
      if (error) nacked++;
    }
    assertEquals([nacked, (await client.queue(queue).info()).dead], expected, queue);
  }
});
