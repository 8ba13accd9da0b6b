/**
 * The loads of a tenant that uses as much as it can, through every port. Each runs until its
 * process is killed, and ignores errors. The process prints `STARTED` when the load's setup is
 * complete.
 *
 * `deno run -A floods.ts NAME TENANT_JSON`
 *
 * @module
 */

import * as amqplib from "npm:amqplib@2.4.6";
import { AwsClient } from "npm:aws4fetch@1.0.20";
import { sleep } from "../../cli/terminal/waiting.ts";
import { type Client, connect, type MessageProperties } from "../../mod.ts";
import type { Tenant } from "./shared_cluster.ts";
import { Buffer } from "node:buffer";

const DAY_MS = 86_400_000;
const BATCH = 1_000;

export const STARTED = "started";

/** Runs `count` loops at once. Each call gets a new number. */
function repeat(count: number, step: (n: number) => Promise<unknown>): void {
  let next = 0;
  for (let i = 0; i < count; i++) {
    void (async () => {
      for (;;) await step(next++).catch((error) => (note(error), sleep(100)));
    })();
  }
}

const noted = new Set<string>();

/** Prints each kind of error once. */
function note({ message }: Error): void {
  const kind = message.replaceAll(/[\d.]+/g, "");
  if (noted.size < 20 && !noted.has(kind)) console.log(message.slice(0, 240));
  noted.add(kind);
}

async function checked(request: Promise<Response>): Promise<void> {
  const response = await request;
  const text = await response.text();
  if (!response.ok) throw new Error(`HTTP ${response.status}: ${text}`);
}

/** A tenant's connections to each port. */
class Ports {
  constructor(readonly tenant: Tenant, readonly client: Client) {}

  native(
    queue: string,
    propertiesOf: (i: number) => MessageProperties,
    body = "a",
    count = BATCH,
  ): void {
    repeat(4, (n) => {
      const batch = Array.from(
        { length: count },
        (_, i) => ({ body, ...propertiesOf(n * count + i) }),
      );
      return this.client.queue(queue).publishBatch(batch, { timeoutMs: 2_000 });
    });
  }

  http(
    pathOf: (n: number) => string,
    bodyOf: (n: number) => string = () => "a",
    method = "POST",
    type = "application/json",
  ): void {
    const { httpUrls, token } = this.tenant;
    const headers = { authorization: `Bearer ${token}`, "content-type": type };
    repeat(
      6,
      (n) =>
        checked(fetch(`${httpUrls[n % 3]}/v1/${pathOf(n)}`, { method, headers, body: bodyOf(n) })),
    );
  }

  httpLines(queue: string, lineOf: (i: number) => object): void {
    const lines = (n: number): string =>
      Array.from({ length: 200 }, (_, i) => JSON.stringify({ body: "a", ...lineOf(n * 200 + i) }))
        .join("\n");
    this.http(() => `queues/${queue}/messages`, lines, "POST", "application/jsonl");
  }

  sqs(action: string, requestOf: (n: number) => object, count = 6): void {
    const { httpUrls, sqsKey } = this.tenant;
    const aws = new AwsClient({ ...sqsKey, service: "sqs", region: "us-east-1", retries: 0 });
    const headers = {
      "x-amz-target": `AmazonSQS.${action}`,
      "content-type": "application/x-amz-json-1.0",
    };
    repeat(
      count,
      (n) => checked(aws.fetch(httpUrls[n % 3]!, { headers, body: JSON.stringify(requestOf(n)) })),
    );
  }

  sqsSend(queue: string, fieldsOf: (i: number) => object): void {
    this.sqs("SendMessageBatch", (n) => ({
      QueueUrl: this.sqsUrl(queue),
      Entries: Array.from(
        { length: 10 },
        (_, i) => ({ Id: `${i}`, MessageBody: "a", ...fieldsOf(n * 10 + i) }),
      ),
    }));
  }

  sqsUrl(queue: string): string {
    return `${this.tenant.httpUrls[0]}/000000000000/${queue}`;
  }

  /** Runs `use` on a connection to each node, and on a new one whenever it fails. */
  amqp(use: (channel: amqplib.ConfirmChannel, n: number) => Promise<unknown>, count = 3): void {
    repeat(count, async (n) => {
      const connection = await amqplib.connect(this.tenant.amqpUrls[n % 3]!);
      connection.on("error", note).on(
        "blocked",
        (reason) => note(new Error(`AMQP blocked: ${reason}`)),
      );
      try {
        await use((await connection.createConfirmChannel()).on("error", note), n);
      } finally {
        await connection.close().catch(() => {});
      }
    });
  }

  amqpPublish(queue: string, optionsOf: (i: number) => amqplib.Options.Publish): void {
    this.amqp(async (channel) => {
      for (;;) {
        for (let i = 0; i < 200; i++) channel.sendToQueue(queue, Buffer.from("a"), optionsOf(i));
        await channel.waitForConfirms();
      }
    });
  }
}

export const FLOODS: Record<string, (ports: Ports) => Promise<void>> = {
  async keyed(ports) {
    await ports.client.ensureQueue("noisy.keyed", { order: "key" });
    ports.native("noisy.keyed", (i) => ({ key: `${i}` }));
    ports.httpLines("noisy.keyed", (i) => ({ key: `http ${i}` }));
    ports.sqsSend("noisy.keyed", (i) => ({ MessageGroupId: `sqs-${i}` }));
  },

  async delayed(ports) {
    await ports.client.ensureQueue("noisy.delayed");
    ports.native(
      "noisy.delayed",
      (i) => ({ delayMs: DAY_MS + i * 7_919 % DAY_MS, ttlMs: 3 * DAY_MS + i % DAY_MS }),
    );
    ports.http(() => "queues/noisy.delayed/messages?delay=1d");
    ports.sqsSend("noisy.delayed", () => ({ DelaySeconds: 900 }));
    ports.amqpPublish("noisy.delayed", (i) => ({ expiration: DAY_MS + i }));
  },

  async prioritized(ports) {
    await ports.client.ensureQueue("noisy.prioritized", { fairKeys: true });
    ports.native("noisy.prioritized", (i) => ({ priority: i % 10, key: `${i % 1_000}` }));
    ports.httpLines("noisy.prioritized", (i) => ({ options: { priority: i % 10 } }));
    ports.amqpPublish("noisy.prioritized", (i) => ({ priority: i % 10 }));
  },

  async deduplicated(ports) {
    await ports.client.ensureQueue("noisy.unique");
    await ports.client.ensureQueue("noisy.windows");
    ports.native("noisy.unique", (i) => ({ unique: `${i}`.padStart(200, "k") }));
    ports.native("noisy.windows", (i) => ({ unique: `${i}`, uniqueForMs: DAY_MS }));
    ports.http((n) => `queues/noisy.windows/messages?unique=http-${n}&unique-for=1d`);
    ports.sqs(
      "CreateQueue",
      () => ({ QueueName: "noisy-sqs.fifo", Attributes: { FifoQueue: "true" } }),
      1,
    );
    ports.sqsSend(
      "noisy-sqs.fifo",
      (i) => ({ MessageGroupId: `${i}`, MessageDeduplicationId: `${i}` }),
    );
  },

  async results(ports) {
    await ports.client.ensureQueue("noisy.results", { resultTtlMs: DAY_MS });
    ports.native("noisy.results", (i) => ({ jobId: `${i}` }));
    const result = "r".repeat(1_024);
    repeat(1, () => ports.client.queue("noisy.results").work(() => result, { concurrency: 1_000 }));
  },

  queues(ports) {
    const tags = Object.fromEntries(
      Array.from({ length: 40 }, (_, i) => [`t${i}`, "v".repeat(250)]),
    );
    repeat(32, (n) => ports.client.createQueue(`noisy.native-${n}`, { tags }));
    repeat(8, (n) => ports.client.queue(`noisy.auto-${n}`).publish("a", { timeoutMs: 2_000 }));
    ports.http((n) => `queues/noisy.http-${n}`, () => "{}", "PUT");
    ports.sqs("CreateQueue", (n) => ({ QueueName: `noisy-sqs-${n}` }));
    ports.amqp(async (channel, n) => {
      for (let i = 0;; i++) await channel.assertQueue(`noisy.amqp-${n}-${i}`);
    });
    return Promise.resolve();
  },

  async subscriptions(ports) {
    const { client } = ports;
    await client.ensureQueue("noisy.target");
    for (let i = 0; i < 20; i++) await client.topics.ensure(`noisy.topic-${i}`);
    repeat(
      64,
      (n) =>
        client.topic(`noisy.topic-${n % 20}`).subscribe("noisy.target", {
          routingKey: `${n}`.padStart(200, "k"),
        }),
    );
    ports.amqp(async (channel, n) => {
      await channel.assertExchange("noisy.exchange", "direct");
      for (let i = 0;; i++) await channel.bindQueue("noisy.target", "noisy.exchange", `${n}-${i}`);
    });
  },

  /** Acks that publish, copies and dead letters, all for a queue that is full. */
  async transit(ports) {
    const { client } = ports;
    await client.ensureQueue("noisy.full", { maxMessages: 10 });
    await client.ensureQueue("noisy.source");
    await client.topics.ensure("noisy.events");
    await client.topic("noisy.events").subscribe("noisy.full");
    ports.native("noisy.source", () => ({}), "a", 100);
    const publish = Array.from({ length: 100 }, () => ({ queue: "noisy.full", body: "a" }));
    repeat(
      1,
      () =>
        client.queue("noisy.source").work((job) => job.ack({ publish }), {
          concurrency: 100,
          onFailure() {},
        }),
    );
    const body = "e".repeat(10_000);
    repeat(32, () => client.topic("noisy.events").publish(body, { timeoutMs: 2_000 }));
  },

  async slowConsumers(ports) {
    const { client, tenant: { servers, token, httpUrls } } = ports;
    await client.ensureQueue("noisy.large", { leaseMs: DAY_MS });
    const batch = Array(2).fill({ body: "x".repeat(400_000) });
    for (let i = 0; i < 1_000; i++) {
      if (
        !await client.queue("noisy.large").publishBatch(batch, { timeoutMs: 2_000 }).catch(note)
      ) break;
    }
    await client.queue("noisy.large").pause();
    for (let i = 0; i < 24; i++) {
      const own = await connect(servers, { token });
      void own.queue("noisy.large").consume({ prefetch: 1_000 })[Symbol.asyncIterator]().next();
    }
    ports.amqp(async (channel) => {
      await channel.consume("noisy.large", () => {});
      await new Promise(() => {});
    }, 24);
    for (let i = 0; i < 12; i++) {
      const url = `${httpUrls[i % 3]}/v1/queues/noisy.large/messages:receive?max=10&wait=20s`;
      fetch(url, { method: "POST", headers: { authorization: `Bearer ${token}` } }).catch(note);
    }
    ports.sqs(
      "ReceiveMessage",
      () => ({
        QueueUrl: ports.sqsUrl("noisy.large"),
        MaxNumberOfMessages: 10,
        WaitTimeSeconds: 20,
      }),
      12,
    );
    await sleep(1_000);
    await client.queue("noisy.large").resume();
    // The process then reads from none of its connections.
    setTimeout(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));
  },
};

if (import.meta.main) {
  const tenant: Tenant = JSON.parse(Deno.args[1]!);
  await FLOODS[Deno.args[0]!]!(
    new Ports(tenant, await connect(tenant.servers, { token: tenant.token })),
  );
  console.log(STARTED);
}
