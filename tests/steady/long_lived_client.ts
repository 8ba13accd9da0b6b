/**
 * An application that keeps its connections, queues and workers for the whole test. It has its own
 * process, so that its heap can be measured.
 *
 * @module
 */

import { type Client, connect, type Queue } from "../../mod.ts";
import { until } from "../waiting.ts";
import { serveCommands } from "./control.ts";

export interface ClientArguments {
  readonly socket: string;
  readonly servers: readonly string[];
  readonly httpUrl: string;
  readonly token: string;
}

const { socket, servers, httpUrl, token }: ClientArguments = JSON.parse(Deno.args[0]!);

/** Longer than any test runs, and shorter than the time that the clock is advanced by. */
const KEEP_MS = 86_400_000;
const BODY = "b".repeat(100);

/** More than a trimmed producer window keeps. Ten times as many fill an untrimmed one. */
const CALLS_PER_STREAM = 150;

const PREFETCH = 1_000;

const options = { token, requestTimeoutMs: 30_000, sessionTimeoutMs: 30_000 };
const client = await connect(servers, { ...options, name: "long-lived" });
const overWebSocket = await connect(httpUrl, { ...options, name: "long-lived WebSocket" });
/** Deletes the queues of `client`, which is not notified. */
const cleaner = await connect(servers, { ...options, name: "long-lived cleaner" });
const CLIENTS = [client, overWebSocket, cleaner];

async function create(
  name: string,
  settings?: Parameters<Client["createQueue"]>[1],
  owner: Client = client,
): Promise<Queue> {
  await owner.createQueue(`app.${name}`, settings);
  return owner.queue(`app.${name}`);
}

function times<T>(count: number, run: (i: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, i) => run(i)));
}

const streams = await times(8, (i) => create(`stream-${i}`, {}, i > 0 ? client : overWebSocket));
const next = await create("next");
const jobs = await create("jobs", {
  partitions: 2,
  resultTtlMs: KEEP_MS,
  historyMs: KEEP_MS,
  maxDeliveries: 2,
  backoffFirstMs: 1,
});
const keyed = await create("keyed", { order: "key", keyRatePerSecond: 100 });
const [items, orders] = [await create("orders.items"), await create("orders.done")];
const unrecorded = await create("unrecorded", { resultTtlMs: 0 });
const reminders = await create("reminders");
const events = client.topic("app.events");
await client.topics.create("app.events");
await events.subscribe(next.name, { pattern: "a.*" });

// A worker that fails ends the process, and with it the test.
const work = { concurrency: 100, onFailure(): void {} };
for (const queue of [next, items, orders, reminders]) void queue.work(() => "done", work);
void keyed.work((job) => job.ack({ publish: [{ queue: next.name, body: BODY }] }), work);
void jobs.work(async (job) => {
  if (job.text() === "fail") throw new Error(`Job ${job.id} fails`);
  job.progress(50);
  await job.saveCheckpoint({ step: 1 });
  return BODY;
}, work);
for (const stream of streams) {
  void (async () => {
    for await (const delivery of stream.consume({ prefetch: PREFETCH })) void delivery.ack();
  })();
}

async function useJobFeatures(): Promise<void> {
  const id = crypto.randomUUID();
  await jobs.publish(BODY, { jobId: id, priority: 3 });
  await jobs.waitForJob(id);
  await jobs.publish(BODY, { unique: id, uniqueForMs: KEEP_MS });
  await jobs.publish(BODY, { unique: `debounce ${id}`, debounceMs: 10 });
  await jobs.publish("fail");
  // It blocks its key until its dead letter is purged.
  await jobs.publish("fail", { key: `fail ${id}` });
  await unrecorded.publish(BODY, { jobId: id });
  await client.cancelJob(`${unrecorded.name}/jobs/${id}`);
  await client.cancelJob((await jobs.publish(BODY, { delayMs: KEEP_MS })).id);
  await keyed.publish(BODY, { key: id, unique: id, debounceMs: 1_000 });
  await keyed.publish(BODY, { key: id });
  await keyed.cooldown({ key: `cooldown ${id}`, forMs: KEEP_MS });
  await events.publish(BODY, { routingKey: `a.${id}` });
  await next.request(BODY);
}

async function finishBatch(): Promise<void> {
  const batch = await client.batches.create({ completion: { queue: orders.name, body: BODY } });
  await batch.add(items.name, BODY);
  await batch.seal();
}

async function useReplyQueue(): Promise<void> {
  const queue = await create(`reply-${crypto.randomUUID()}`);
  await queue.publish(BODY);
  // A failover can lose the response, and the message then returns only after its lease.
  const [message] = await queue.receive({ leaseMs: 30_000, waitMs: 90_000 });
  await queue.settle([{ leaseId: message!.leaseId, operation: "ack" }]);
  await cleaner.deleteQueue(queue.name);
}

/** Dead-letters more messages than one command processes, and more than the outbox holds. */
async function overflow(): Promise<void> {
  const id = crypto.randomUUID();
  const dead = await create(`full-${id}`, { forDeadLetters: true, maxMessages: 1 });
  await dead.publish(BODY);
  const queue = await create(`burst-${id}`, {
    deadLetterQueue: dead.name,
    deadLetterExpired: true,
    ttlMs: KEEP_MS,
    retroactiveTtl: true,
  });
  await queue.publishBatch(Array(21_000).fill({ body: "a" }));
  await client.editQueue(queue.name, { ttlMs: 1, acceptLoss: true });
  await client.deleteQueue(queue.name);
  // Dead letters in transit would create their queue again.
  await dead.purge();
  await client.deleteQueue(dead.name);
}

async function abandonReplyQueue(): Promise<void> {
  const queue = await create(`reply-${crypto.randomUUID()}`);
  await queue.receive({ waitMs: 0 });
  await cleaner.deleteQueue(queue.name);
}

function remindCustomer(i: number): Promise<unknown> {
  const timeZone = ["Europe/Berlin", "America/New_York", "Asia/Tokyo"][i % 3]!;
  const id = crypto.randomUUID();
  return reminders.schedules.add({ id, cron: "0 * * * *", timeZone, body: BODY });
}

async function isEmpty(queue: Queue): Promise<boolean> {
  const { ready, leased, delayed } = await queue.info();
  return ready + leased + delayed === 0;
}

const COMMANDS = {
  /** Fills the lease tables, which keep their largest size, and the windows of the quiet queues. */
  async warmUp(): Promise<void> {
    for (const queue of [...streams, jobs, next, items, orders, reminders]) {
      await queue.publishBatch(Array(PREFETCH).fill({ body: BODY }));
    }
    await Promise.all([jobs, jobs, keyed, next, items].map(async (queue) => {
      for (let i = 0; i < CALLS_PER_STREAM; i++) await queue.publish(BODY, { key: `${i}` });
    }));
    for (let i = 0; i < CALLS_PER_STREAM; i++) await events.publish(BODY, { routingKey: "a.a" });
  },

  /** Uses every feature of a partition. */
  async useFeatures(): Promise<void> {
    await times(20, useJobFeatures);
    for (let i = 0; i < 6; i++) {
      await Promise.all([times(25, finishBatch), times(15, useReplyQueue)]);
    }
  },

  overflow,

  /** Gives each new customer an hourly schedule, and a few queues that stay empty. */
  async serveCustomers(): Promise<void> {
    await times(60, remindCustomer);
    for (let i = 0; i < 5; i++) await times(60, abandonReplyQueue);
  },

  async awaitSchedules(): Promise<void> {
    await until("no schedule is due", async () => {
      return (await reminders.schedules.list()).every(({ nextMs }) => nextMs > Date.now());
    });
  },

  /**
   * Publishes at least this many messages, waits until they are acked, and returns their number.
   */
  async stream(messages: number): Promise<number> {
    const length = Math.ceil(messages / streams.length / CALLS_PER_STREAM);
    const batch = Array(length).fill({ body: BODY });
    await Promise.all(streams.map(async (stream) => {
      for (let i = 0; i < CALLS_PER_STREAM; i++) await stream.publishBatch(batch);
      await until(`${stream.name} is empty`, () => isEmpty(stream));
    }));
    return length * streams.length * CALLS_PER_STREAM;
  },

  async drain(): Promise<void> {
    const schedules = await reminders.schedules.list();
    await Promise.all(schedules.map(({ id }) => reminders.schedules.remove(id)));
    for (const queue of [jobs, keyed, next, items, orders, reminders]) {
      await until(`${queue.name} is empty`, () => isEmpty(queue));
    }
    await until("no dead letter is in transit", async () => {
      await jobs.purgeDeadLetters();
      return (await client.queue(`${jobs.name}.dead`).incoming()).count === 0;
    });
    await jobs.purgeDeadLetters();
  },

  /** Returns when every connection has been used. */
  async ping(): Promise<void> {
    // A client pings its idle connections in a sweep, ten times per second.
    for (let i = 0; i < 2; i++) await new Promise((resolve) => setTimeout(resolve, 110));
    // A client that loses its connection anyway connects again.
    await Promise.allSettled(CLIENTS.map((one) => one.whoAmI()));
  },
};

export type ClientCommands = typeof COMMANDS;

void serveCommands(socket, COMMANDS);
// Stdin closes when the test exits, however it does.
await Deno.stdin.readable.pipeTo(new WritableStream());
Deno.exit();
