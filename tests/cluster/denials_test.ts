/**
 * Denials name the permission that is missing. `permissions_test.ts`, `http_api_test.ts` and
 * `cli/commands/permissions_test.ts` check that for the client, the HTTP API and the commands.
 *
 * @module
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { type Client, ErrorCode, FlowMQError, RequestTimeoutError } from "../../mod.ts";
import { replyQueueOf } from "../../lib/wire/mod.ts";
import { coreOf } from "../../client/internal.ts";
import { until } from "../waiting.ts";
import { type AmqpChannel, AmqpCluster } from "./amqp_cluster.ts";
import { HttpNode } from "./http_port.ts";
import { grantUntilAllowed } from "./named_permissions.ts";
import { TestCluster } from "./test_cluster.ts";

async function connectAdmin(cluster: TestCluster): Promise<Client> {
  await using stranger = await cluster.connect();
  const { token } = await stranger.users.add("admin", ["admin"]);
  return await cluster.connect(1, "test", { token });
}

Deno.test("denials of requests, reply queues and first uses name the permission that helps", async () => {
  await using cluster = await TestCluster.start(1);
  await using admin = await connectAdmin(cluster);
  const grantsFor = (call: (client: Client) => Promise<unknown>, ...start: string[]) =>
    grantUntilAllowed(admin, `${call}`, async (token) => {
      await using client = await cluster.connect(1, "test", { token });
      const error = await call(client).then(() => undefined, (error) => error);
      if (error?.code === ErrorCode.permissionDenied) return error.message;
      assert(error === undefined || error instanceof RequestTimeoutError, `${error}`);
    }, start);

  const request = (client: Client) => client.queue("jobs").request("x", { timeoutMs: 200 });
  assertEquals(await grantsFor(request, "consume=jobs"), ["publish=jobs"]);
  assertEquals(await grantsFor(request, "publish=other"), ["publish=jobs"]);

  const replies = replyQueueOf("0".repeat(32), "admin");
  await admin.createQueue(replies);
  for (const use of ["info", "receive", "purge"] as const) {
    assertEquals(await grantsFor((client) => client.queue(replies)[use](), "publish"), ["admin"]);
  }

  assertEquals(await grantsFor((client) => client.queue("new").publish("x"), "monitor"), [
    "publish=new",
  ]);
  const drain = (client: Client) =>
    client.queue("newer").work(() => {}, { drain: true, create: true });
  assertEquals(await grantsFor(drain, "monitor"), ["consume=newer"]);
});

Deno.test("granting the permission that a denial names allows each SQS action", async () => {
  await using node = await HttpNode.start();
  await using admin = await connectAdmin(node.cluster);
  const arn = (name: string) => `arn:aws:sqs:us-east-1:000000000000:${name}`;
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: arn("dead"), maxReceiveCount: 2 });
  await admin.createQueue("dead", { forDeadLetters: true });
  await admin.createQueue("other");
  const actions: [action: string, input: object, ...granted: string[]][] = [
    ["CreateQueue", { QueueName: "q" }, "manage=q"],
    ["GetQueueUrl", { QueueName: "q" }, "monitor=q"],
    ["GetQueueAttributes", { AttributeNames: ["All"] }, "monitor=q"],
    ["SetQueueAttributes", { Attributes: { RedrivePolicy } }, "manage=q", "publish=dead"],
    ["TagQueue", { Tags: { a: "b" } }, "manage=q"],
    ["ListQueueTags", {}, "monitor=q"],
    ["UntagQueue", { TagKeys: ["a"] }, "manage=q"],
    ["AddPermission", { Label: "a", AWSAccountIds: ["1"], Actions: ["*"] }, "manage=q"],
    ["RemovePermission", { Label: "a" }, "manage=q"],
    ["SendMessage", { MessageBody: "x" }, "publish=q"],
    ["SendMessageBatch", { Entries: [{ Id: "a", MessageBody: "x" }] }, "publish=q"],
    ["ReceiveMessage", {}, "consume=q"],
    [
      "StartMessageMoveTask",
      { SourceArn: arn("dead"), DestinationArn: arn("other") },
      "consume=dead",
      "publish=other",
    ],
    ["ListMessageMoveTasks", { SourceArn: arn("dead") }, "manage=dead"],
    ["PurgeQueue", {}, "manage=q"],
    ["DeleteQueue", {}, "manage=q"],
  ];
  for (const [action, input, ...expected] of actions) {
    const granted = await grantUntilAllowed(admin, action, async (token) => {
      const response = await node.ask("POST /", {
        headers: {
          "authorization": `Bearer ${token}`,
          "content-type": "application/x-amz-json-1.0",
          "x-amz-target": `AmazonSQS.${action}`,
        },
        body: { QueueUrl: `${node.url}/000000000000/q`, ...input },
      });
      const text = await response.text();
      if (response.status === 403) return JSON.parse(text).message;
      assertEquals(response.status, 200, `${action}: ${text}`);
    });
    assertEquals(granted, expected, action);
  }
});

Deno.test("granting the permission that a denial names allows each AMQP method", async () => {
  await using amqp = await AmqpCluster.start();
  await using admin = await connectAdmin(amqp.cluster);
  const publish = (exchange: string, key: string) => (channel: AmqpChannel) =>
    new Promise((resolve, reject) => {
      channel.on("error", reject).on("ack", resolve);
      channel.publish(exchange, key, Buffer.from("x"));
    });
  const methods: [call: (channel: AmqpChannel) => Promise<unknown>, ...granted: string[]][] = [
    [(channel) => channel.assertQueue("q"), "manage=q"],
    [(channel) => channel.checkQueue("q"), "monitor=q"],
    [(channel) => channel.assertExchange("x", "direct"), "manage=topic:x"],
    [(channel) => channel.checkExchange("x"), "monitor=topic:x"],
    [(channel) => channel.bindQueue("q", "x", "a"), "publish=q", "consume=topic:x"],
    [publish("", "q"), "publish=q"],
    [publish("x", "a"), "publish=topic:x"],
    [(channel) => channel.get("q"), "consume=q"],
    [(channel) => channel.consume("q", () => {}), "consume=q"],
    [(channel) => channel.unbindQueue("q", "x", "a"), "publish=q", "consume=topic:x"],
    [(channel) => channel.purgeQueue("q"), "manage=q"],
    [(channel) => channel.deleteExchange("x"), "manage=topic:x"],
    [(channel) => channel.deleteQueue("q"), "manage=q"],
  ];
  for (const [call, ...expected] of methods) {
    const granted = await grantUntilAllowed(admin, `${call}`, async (password) => {
      const connection = await amqp.connect(1, { password });
      const channel = (await connection.createConfirmChannel()).on("error", () => {});
      const error = await call(channel).then(() => undefined, (error) => error);
      await connection.close();
      // amqplib puts the reply text in quotes.
      return error?.message.replace(/"$/, "");
    });
    assertEquals(granted, expected, `${call}`);
  }
});

Deno.test("the cancel permission cancels jobs and withdraws requests, and nothing else", async () => {
  await using cluster = await TestCluster.start(1);
  await using admin = await connectAdmin(cluster);
  const { token } = await admin.users.add("app", ["publish=jobs", "cancel=jobs"]);
  await using app = await cluster.connect(1, "test", { token });
  const queue = app.queue("jobs");
  assertEquals(await app.cancelJob((await queue.publish("x")).id), "canceledWaiting");

  const untilReady = (count: number) =>
    until(`${count} messages are ready`, async () => (await queue.info()).ready === count);
  const controller = new AbortController();
  const rejected = assertRejects(() => queue.request("x", { signal: controller.signal }));
  await untilReady(1);
  controller.abort();
  await rejected;
  await untilReady(0);

  for (const call of [() => queue.purge(), () => queue.pause(), () => app.deleteQueue("jobs")]) {
    await assertRejects(call, FlowMQError, "requires the permission manage=jobs");
  }
});

Deno.test("the cancel permission follows a dead-lettered job, and reads nothing but its state", async () => {
  await using cluster = await TestCluster.start(1);
  await using admin = await connectAdmin(cluster);
  await admin.createQueue("jobs", { partitions: 2 });
  const queue = admin.queue("jobs");
  for (const verb of ["cancel", "manage"]) {
    const { token } = await admin.users.add(verb, [`${verb}=jobs`]);
    await using app = await cluster.connect(1, "test", { token });
    const { id, partition, offset } = await queue.publish("x");
    await using consumer = queue.consume();
    await (await consumer.next()).value!.reject("a secret");
    await consumer.close();
    await until("it is dead-lettered", async () => (await queue.deadLetters()).length === 1);
    assertEquals(await app.cancelJob(id), "finished");
    await assertRejects(() => app.job(id), FlowMQError, "requires the permission");

    const { id: partitionId, shard } = (await coreOf(app).queues.find("jobs"))
      .partitions[partition]!;
    const request = { kind: "findJob", partitionId, offset, toCancel: true } as const;
    const found = await coreOf(app).shards.request("find", request, {}, shard);
    assertEquals([found.state, found.error], ["failed", undefined]);

    await queue.redriveDeadLetters();
    assertEquals(await app.cancelJob(id), "canceledWaiting");
  }
});
