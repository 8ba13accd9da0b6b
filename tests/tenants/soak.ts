/**
 * Runs every feature through every port at a steady rate, and checks that the memory, disk use,
 * file descriptors and latency of three nodes stay flat.
 *
 * `deno task gate run soak --minutes 60`
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { parseArgs } from "@std/cli/parse-args";
import * as amqplib from "npm:amqplib@2.4.6";
import { AwsClient } from "npm:aws4fetch@1.0.20";
import { sleep } from "../../cli/terminal/waiting.ts";
import { type Client, connect } from "../../mod.ts";
import { diskBytes } from "../disk_usage.ts";
import { CalmTenant } from "./calm_tenant.ts";
import { SharedCluster, type Tenant } from "./shared_cluster.ts";

/** Every retention is this short, so that the state is steady early in the run. */
const KEEP_MS = 60_000;
/** With the default sizes, the log and its spare segments would still be growing in a short run. */
const SMALL_LOG = ["--segment-bytes=2MiB", "--snapshot-bytes=4MiB"];
const BODY = "b".repeat(1_000);

const errors = new Map<string, number>();

function note({ message }: Error): void {
  errors.set(message, (errors.get(message) ?? 0) + 1);
}

/** Calls `step` at a fixed interval, unless its last call is still running. */
function every(ms: number, step: (n: number) => Promise<unknown>): void {
  void (async () => {
    for (let n = 0;; n++) await Promise.all([Promise.try(step, n).catch(note), sleep(ms)]);
  })();
}

async function startNative(client: Client, { servers, token }: Tenant): Promise<void> {
  const retries = { maxDeliveries: 2, backoffFirstMs: 100 };
  await client.ensureQueue("soak.jobs", {
    partitions: 2,
    resultTtlMs: KEEP_MS,
    historyMs: KEEP_MS,
    ...retries,
  });
  await client.ensureQueue("soak.keyed", {
    order: "key",
    maxBytes: 64 << 20,
    ttlMs: KEEP_MS,
    keyRatePerSecond: 100,
  });
  await client.ensureQueue("soak.expiring", { ttlMs: 5_000 });
  await client.ensureQueue("soak.next");
  await client.topics.ensure("soak.events");
  for (const queue of ["soak.next", "soak.expiring"]) {
    await client.topic("soak.events").subscribe(queue, { pattern: "a.*" });
  }
  const [jobs, keyed, next] = ["jobs", "keyed", "next"].map((name) => client.queue(`soak.${name}`));
  await next!.schedules.ensure("tick", { everyMs: 1_000 });
  const options = { concurrency: 100, onFailure(): void {} };
  jobs!.work((job) => {
    if (job.text() === "fail") throw new Error("This job fails");
    job.progress(50);
    return BODY;
  }, options).catch(note);
  keyed!.work((job) => job.ack({ publish: [{ queue: "soak.next", body: "a" }] }), options).catch(
    note,
  );
  next!.work(() => "done", options).catch(note);
  const ten = <T>(n: number, make: (i: number) => T): T[] =>
    Array.from({ length: 10 }, (_, i) => make(n * 10 + i));
  every(
    200,
    (n) =>
      jobs!.publishBatch(
        ten(
          n,
          (i) => ({
            body: BODY,
            jobId: i,
            unique: `${i}`,
            uniqueForMs: KEEP_MS,
            priority: i % 10,
            delayMs: i % 3 * 500,
          }),
        ),
      ),
  );
  every(200, (n) => keyed!.publishBatch(ten(n, (i) => ({ body: BODY, key: `${i >> 1}` }))));
  every(
    200,
    (n) =>
      Promise.all(
        ten(n, (i) => client.topic("soak.events").publish(BODY, { routingKey: `a.${i}` })),
      ),
  );
  every(1_000, () => next!.request("question"));
  every(1_000, async () => client.waitForJob((await jobs!.publish("wait")).id));
  every(1_000, async () => client.cancelJob((await jobs!.publish("late", { delayMs: 30_000 })).id));
  every(1_000, () => jobs!.publish("fail"));
  every(30_000, () => jobs!.purgeDeadLetters());
  // A finished batch is kept for 7 days, so its completion queue is replaced instead.
  every(2_000, async (n) => {
    const generation = Math.floor(n / 30);
    const queue = `soak.done-${generation}`;
    if (n % 30 === 0) await client.ensureQueue(queue);
    if (n % 30 === 15 && generation > 0) await client.deleteQueue(`soak.done-${generation - 1}`);
    const done = await client.queue(queue).receive({ max: 10, waitMs: 0 });
    for (const { leaseId } of done) {
      await client.queue(queue).settle([{ leaseId, operation: "ack" }]);
    }
    const batch = await client.batches.create({ completion: { queue, body: "done" } });
    await Promise.all(ten(0, () => batch.add("soak.jobs", "member")));
    await batch.seal();
  });
  every(5_000, async (n) => {
    await using own = await connect(servers, { token });
    await own.queue(`soak.brief-${n}`).publish("a");
    await own.deleteQueue(`soak.brief-${n}`);
  });
}

async function startPorts({ httpUrls, amqpUrls, token, sqsKey }: Tenant): Promise<void> {
  const json = async (request: Promise<Response>) => {
    const response = await request;
    if (!response.ok) throw new Error(`HTTP ${response.status}: ${await response.text()}`);
    return await response.json();
  };
  const headers = { authorization: `Bearer ${token}` };
  every(500, async (n) => {
    const post = (path: string, body = "") =>
      json(
        fetch(`${httpUrls[n % 3]}/v1/queues/soak.http/${path}`, { method: "POST", headers, body }),
      );
    await post("messages", BODY);
    for (const { leaseId } of (await post("messages:receive?max=10")).messages) {
      await post(`messages:settle?ack=${leaseId}`);
    }
  });
  const aws = new AwsClient({ ...sqsKey, service: "sqs", region: "us-east-1" });
  const sqs = (action: string, request: object) =>
    json(aws.fetch(httpUrls[1]!, {
      headers: {
        "x-amz-target": `AmazonSQS.${action}`,
        "content-type": "application/x-amz-json-1.0",
      },
      body: JSON.stringify(request),
    }));
  const { QueueUrl } = await sqs("CreateQueue", {
    QueueName: "soak-sqs.fifo",
    Attributes: { FifoQueue: "true" },
  });
  every(500, async (n) => {
    await sqs("SendMessage", {
      QueueUrl,
      MessageBody: BODY,
      MessageGroupId: `${n}`,
      MessageDeduplicationId: `${n}`,
    });
    const { Messages = [] } = await sqs("ReceiveMessage", { QueueUrl, MaxNumberOfMessages: 10 });
    for (const { ReceiptHandle } of Messages) {
      await sqs("DeleteMessage", { QueueUrl, ReceiptHandle });
    }
  });
  const channel = await (await amqplib.connect(amqpUrls[2]!)).on("error", note)
    .createConfirmChannel();
  await channel.assertQueue("soak.amqp");
  await channel.consume("soak.amqp", (message) => message && channel.ack(message));
  every(200, () => {
    for (let i = 0; i < 10; i++) channel.sendToQueue("soak.amqp", Buffer.from(BODY));
    return channel.waitForConfirms();
  });
}

/** Watches the disks for a minute, because their use rises and falls with each snapshot. */
async function peakDiskBytes({ local: { nodes } }: SharedCluster): Promise<number> {
  let peak = 0;
  for (let ms = 0; ms < 60_000; ms += 2_000) {
    await sleep(2_000);
    peak = Math.max(peak, ...nodes.map(({ settings }) => diskBytes(settings.dataDirectory)));
  }
  return peak;
}

/** Takes a minute, and returns the highest value of any node for each resource. */
async function sample(cluster: SharedCluster, calm: CalmTenant): Promise<Record<string, number>> {
  const { nodes } = cluster.local;
  const diskMiB = Math.round(await peakDiskBytes(cluster) / 2 ** 20);
  const report = calm.report();
  for (const message of report.errors) note(new Error(message));
  return {
    memoryMiB: Math.max(...cluster.memoryMiB("VmRSS")),
    stateKiB: Math.round((await cluster.admin.cluster.nodeStatus()).stateBytes! / 1_024),
    diskMiB,
    descriptors: Math.max(
      ...nodes.map(({ pid }) => [...Deno.readDirSync(`/proc/${pid}/fd`)].length),
    ),
    p99Ms: report.p99Ms.publish,
  };
}

async function run(minutes: number): Promise<boolean> {
  await using cluster = await SharedCluster.start("512MiB", { serveArguments: SMALL_LOG });
  const calm = await CalmTenant.start(await cluster.addTenant("calm"));
  const tenant = await cluster.addTenant("soak");
  await startNative(await connect(tenant.servers, { token: tenant.token }), tenant);
  await startPorts(tenant);
  const samples: Record<string, number>[] = [];
  while (samples.length < minutes) {
    samples.push(await sample(cluster, calm));
    console.log(`minute ${samples.length}: ${JSON.stringify(samples.at(-1))}`);
  }
  // Single minutes vary, so whole quarters are compared. The first one warms up.
  const median = (name: string, quarter: number): number => {
    const values = samples.slice(
      Math.floor(minutes * (quarter - 1) / 4),
      Math.ceil(minutes * quarter / 4),
    ).map((one) => one[name]!);
    return values.sort((a, b) => a - b)[values.length >> 1]!;
  };
  const growing = Object.keys(samples[0]!).filter((name) => {
    console.log(`${name}: ${[1, 2, 3, 4].map((quarter) => median(name, quarter)).join(", ")}`);
    return median(name, 4) > 1.25 * median(name, 2) + 5;
  });
  for (const name of growing) console.log(`FAILED ${name} grows`);
  for (const [message, count] of errors) console.log(`FAILED ${count} times: ${message}`);
  return growing.length + errors.size === 0;
}

const { minutes } = parseArgs(Deno.args, { string: ["minutes"], default: { minutes: "60" } });
Deno.exit(await run(Number(minutes)) ? 0 : 1);
