/**
 * Creates and probes the data that the HTTP, SQS and AMQP ports store.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import * as amqplib from "npm:amqplib@2.4.6";
import { sqs } from "../cluster/sqs_client.ts";
import { asJson, type Facts } from "./state.ts";

/** The URLs of a node's ports. */
export interface Ports {
  readonly http: string;
  readonly amqp: string;
}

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

/** The queue has four partitions, and the quotes change the partition of a key. */
const IDEMPOTENT_REQUESTS = [
  ["order-17", ""],
  ['"order-18"', ""],
  ['"order-19"', ""],
  ['"order-20"', "&key=customer&priority=2"],
] as const;

/** Creates queues and exchanges with every attribute and argument that a level stores as a tag. */
export async function fillPorts(ports: Ports, level: number, prefix: string): Promise<void> {
  const { http, amqp } = ports;
  await sqs(http, "CreateQueue", { QueueName: `${prefix}-standard` });
  await sqs(http, "CreateQueue", {
    QueueName: `${prefix}-failed.fifo`,
    Attributes: { FifoQueue: "true", SqsManagedSseEnabled: "false" },
  });
  const deadLetterTargetArn = `arn:aws:sqs:us-east-1:000000000000:${prefix}-failed.fifo`;
  await sqs(http, "CreateQueue", {
    QueueName: `${prefix}-orders.fifo`,
    tags: { owner: "shop" },
    Attributes: {
      FifoQueue: "true",
      ContentBasedDeduplication: "true",
      DeduplicationScope: "messageGroup",
      FifoThroughputLimit: "perMessageGroupId",
      KmsDataKeyReusePeriodSeconds: "600",
      MaximumMessageSize: "2048",
      Policy: '{"Version":"2012-10-17"}',
      // Releases with level 7 reject the protections that they do not provide.
      ...level < 7 && { KmsMasterKeyId: "alias/orders" },
      RedriveAllowPolicy: JSON.stringify({ redrivePermission: level < 7 ? "denyAll" : "allowAll" }),
      RedrivePolicy: JSON.stringify({ deadLetterTargetArn, maxReceiveCount: 3 }),
    },
  });
  await sqs(http, "SendMessage", {
    QueueUrl: `${http}/000000000000/${prefix}-orders.fifo`,
    MessageBody: "sent over SQS",
    MessageGroupId: "a",
    MessageAttributes: { count: { DataType: "Number", StringValue: "7" } },
  });
  const created = await fetch(`${http}/v1/queues/${prefix}.once`, {
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ partitions: 4 }),
  });
  if (!created.ok) throw new Error(await created.text());
  await created.body?.cancel();
  await publishIdempotently(http, prefix, "one tea");
  if (level < 3) return;
  await withChannel(amqp, async (channel) => {
    await declare(channel, prefix);
    await channel.bindQueue(`${prefix}.tasks`, `${prefix}.events`, "ignored");
    channel.publish(`${prefix}.events`, "user.created", Buffer.from("sent over AMQP"), {
      contentType: "text/plain",
      correlationId: "17",
      persistent: true,
      priority: 2,
      headers: { nested: { count: 7 } },
    });
    await channel.waitForConfirms();
  });
}

async function declare(channel: amqplib.Channel, prefix: string): Promise<void> {
  await channel.assertExchange(`${prefix}.events`, "fanout");
  await channel.assertExchange(`${prefix}.hidden`, "direct", {
    internal: true,
    autoDelete: true,
    alternateExchange: `${prefix}.events`,
  });
  await channel.assertQueue(`${prefix}.tasks`, { arguments: ARGUMENTS });
}

/** Uses the data of `fillPorts()`, and returns the results. It changes the data. */
export async function probePorts(ports: Ports, level: number, prefix: string): Promise<Facts> {
  const { http, amqp } = ports;
  const results: Facts = {};
  const urlOf = (name: string): string => `${http}/000000000000/${prefix}-${name}`;
  for (const name of ["standard", "failed.fifo", "orders.fifo"]) {
    const QueueUrl = urlOf(name);
    results[name] = await sqs(http, "GetQueueAttributes", { QueueUrl, AttributeNames: ["All"] });
    results[`${name} tags`] = JSON.stringify(await sqs(http, "ListQueueTags", { QueueUrl }));
  }
  results["sqsMessages"] = (await sqs<{ Messages: Facts[] }>(http, "ReceiveMessage", {
    QueueUrl: urlOf("orders.fifo"),
    MessageAttributeNames: ["All"],
    AttributeNames: ["MessageGroupId", "MessageDeduplicationId", "SentTimestamp"],
  })).Messages.map(({ ReceiptHandle: _, ...message }) => message);
  const ids = new Set<unknown>();
  for (const MessageGroupId of ["a", "b", "a"]) {
    const message = { QueueUrl: urlOf("orders.fifo"), MessageBody: "equal", MessageGroupId };
    ids.add((await sqs(http, "SendMessage", message))["MessageId"]);
  }
  results["storedOfEqualBodies"] = ids.size;
  results["retries"] = await publishIdempotently(http, prefix, "one tea");
  results["conflicts"] = await publishIdempotently(http, prefix, "one coffee");
  if (level < 3) return asJson(results);

  await withChannel(amqp, async (channel) => {
    await declare(channel, prefix);
    const message = await channel.get(`${prefix}.tasks`, { noAck: true }) as amqplib.GetMessage;
    const { content, fields: { exchange, routingKey }, properties } = message;
    results["amqpMessage"] = { body: content.toString(), exchange, routingKey, properties };
    results["otherArguments"] = await channel.assertQueue(`${prefix}.tasks`).catch(codeOf);
  });
  await withChannel(amqp, async (channel) => {
    const closed = new Promise((resolve) => channel.on("error", resolve));
    channel.publish(`${prefix}.hidden`, "", Buffer.from("x"));
    results["internalExchange"] = codeOf(await closed);
  });
  return asJson(results);
}

/** Logs in over AMQP. Returns whether the port accepts the password. */
export async function acceptsPassword(
  { amqp }: Ports,
  name: string,
  password: string,
): Promise<boolean> {
  const url = Object.assign(new URL(amqp), { username: name, password });
  try {
    await withChannel(url.href, () => Promise.resolve());
    return true;
  } catch (error) {
    if (String(error).includes("403")) return false;
    throw error;
  }
}

function codeOf(error: unknown): unknown {
  return (error as { code: unknown }).code;
}

/** Returns the message's partition and offset for each request, or the status of an error. */
async function publishIdempotently(http: string, prefix: string, body: string): Promise<string[]> {
  const outcomes: string[] = [];
  for (const [key, query] of IDEMPOTENT_REQUESTS) {
    const url = `${http}/v1/queues/${prefix}.once/messages?unique-for=1d${query}`;
    const headers = { "idempotency-key": key };
    const response = await fetch(url, { method: "POST", headers, body });
    const { partition, offset } = await response.json();
    outcomes.push(response.ok ? `${partition}/${offset}` : `${response.status}`);
  }
  return outcomes;
}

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
