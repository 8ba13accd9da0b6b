/**
 * Test fixture: SQS queues and AMQP exchanges whose behavior depends on their port settings.
 *
 * @module
 */

import { assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import * as amqplib from "npm:amqplib@2.4.6";
import { type NodeConfig, silentLogger } from "../../server/broker/mod.ts";
import { coreOf } from "../../client/internal.ts";
import { serveHttp } from "../../server/ports/http/mod.ts";
import type { Client } from "../../mod.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { AmqpCluster } from "./amqp_cluster.ts";
import { sqs } from "./sqs_client.ts";

/** The URLs of a node's ports. */
export interface Ports {
  readonly http: string;
  /** Omit it for a release without AMQP, or for its data. */
  readonly amqp?: string | undefined;
}

/** Runs a test on a node with both ports. */
export async function withPorts(
  settings: Partial<NodeConfig>,
  test: (client: Client, ports: Ports, amqp: AmqpCluster) => Promise<void>,
): Promise<void> {
  await using amqp = await AmqpCluster.start(1, settings);
  const { cluster } = amqp;
  await using client = await cluster.connect();
  const http = serveHttp(cluster.nodes.get(1)!, cluster.portRuntime, {
    listen: { hostname: "127.0.0.1", port: 0 },
    log: silentLogger,
  });
  try {
    await test(client, { http: `http://${formatAddress(http.address)}`, amqp: amqp.url() }, amqp);
  } finally {
    await http.close();
  }
}

const ATTRIBUTES = {
  FifoQueue: "true",
  ContentBasedDeduplication: "true",
  DeduplicationScope: "messageGroup",
  FifoThroughputLimit: "perMessageGroupId",
  KmsDataKeyReusePeriodSeconds: "600",
  MaximumMessageSize: "2048",
  Policy: '{"Version":"2012-10-17"}',
  RedriveAllowPolicy: '{"redrivePermission":"allowAll"}',
  RedrivePolicy:
    '{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:failed.fifo","maxReceiveCount":3}',
};

const ARGUMENTS = {
  "x-dead-letter-exchange": "",
  "x-dead-letter-routing-key": "failed",
  "x-delivery-limit": 5,
  "x-expires": 86_400_000,
  "x-max-length": 1_000,
  "x-max-length-bytes": 1_000_000,
  "x-max-priority": 3,
  "x-message-ttl": 86_400_000,
  "x-overflow": "reject-publish",
  "x-queue-type": "quorum",
  "x-single-active-consumer": true,
};

const HIDDEN = { internal: true, autoDelete: true, alternateExchange: "events" };

/** Runs `use` with a channel on a connection of its own. */
async function withChannel(
  url: string,
  use: (channel: amqplib.ConfirmChannel) => Promise<unknown>,
): Promise<void> {
  const connection = await amqplib.connect(url, { noDelay: true });
  try {
    await use((await connection.createConfirmChannel()).on("error", () => {}));
  } finally {
    await connection.close();
  }
}

/** Creates queues and exchanges with every attribute and argument that a port setting stores. */
export async function declareAll({ http, amqp }: Ports): Promise<void> {
  const Attributes = { FifoQueue: "true", SqsManagedSseEnabled: "false" };
  await sqs(http, "CreateQueue", { QueueName: "failed.fifo", Attributes });
  const tags = { owner: "shop" };
  await sqs(http, "CreateQueue", { QueueName: "orders.fifo", Attributes: ATTRIBUTES, tags });
  if (amqp === undefined) return;
  await withChannel(amqp, async (channel) => {
    await channel.assertExchange("events", "fanout");
    await channel.assertExchange("hidden", "direct", HIDDEN);
    await channel.assertQueue("tasks", { arguments: ARGUMENTS });
  });
}

/** Replaces the tags of everything that `declareAll` has created. */
export async function replaceTags(client: Client, { amqp }: Ports): Promise<void> {
  const tags = { team: "billing" };
  await client.ensureQueue("orders.fifo", { tags });
  if (amqp === undefined) return;
  await client.editQueue("tasks", { tags });
  await client.topics.ensure("events", { tags });
  await client.topics.edit("hidden", { tags });
}

/** The names of all tags that the catalog stores, for queues and topics. */
export async function tagNames(client: Client): Promise<string[]> {
  const all = await coreOf(client).queues.list({}, { withTopics: true });
  return [...new Set(all.flatMap(({ settings }) => Object.keys(settings.tags)))].sort();
}

/** Checks that everything behaves as `declareAll` has declared it. It can be repeated. */
export async function assertAsDeclared({ http, amqp }: Ports): Promise<void> {
  const QueueUrl = `${http}/000000000000/orders.fifo`;
  const shown = await sqs(http, "GetQueueAttributes", {
    QueueUrl,
    AttributeNames: Object.keys(ATTRIBUTES),
  });
  assertEquals(shown, { Attributes: ATTRIBUTES });
  const MessageBody = crypto.randomUUID();
  const ids = new Set();
  for (const MessageGroupId of ["a", "b", "a"]) {
    ids.add(
      (await sqs(http, "SendMessage", { QueueUrl, MessageBody, MessageGroupId }))["MessageId"],
    );
  }
  assertEquals(ids.size, 2, "equal bodies are deduplicated per group");
  if (amqp === undefined) return;
  await withChannel(amqp, async (channel) => {
    const { queue } = await channel.assertQueue("", { exclusive: true });
    await channel.bindQueue(queue, "events", "ignored");
    channel.publish("events", "user.created", Buffer.from("x"));
    await channel.waitForConfirms();
    assertEquals((await channel.checkQueue(queue)).messageCount, 1, "the exchange is a fanout");
    await channel.assertExchange("hidden", "direct", HIDDEN);
    await channel.assertQueue("tasks", { arguments: ARGUMENTS });
    await assertRejects(() => channel.assertQueue("tasks"), Error, "inequivalent arg");
  });
  await withChannel(amqp, async (channel) => {
    const closed = new Promise<Error>((resolve) => channel.on("error", resolve));
    channel.publish("hidden", "", Buffer.from("x"));
    assertEquals(/internal exchange/.test((await closed).message), true);
  });
}
