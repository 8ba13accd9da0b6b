/**
 * The producer and worker API of each system behind one interface. This module runs in Node.js.
 *
 * @module
 */

import * as flowmq from "../../mod.ts";

/** How long results are kept. None expires during a run. */
const resultSeconds = 3_600;

export interface Payload {
  readonly id: number;
  readonly to: string;
  readonly text: string;
}

export interface QueueOptions {
  /** The servers, each as `host:port`. */
  readonly servers: readonly string[];
  /** The URL of another FlowMQ client than this checkout's. */
  readonly module: string | undefined;
  readonly name: string;
  /** The number of jobs that the worker may hold at once. */
  readonly concurrency: number;
  /** Whether the queue stores the return value of `handle`. pg-boss is not measured this way. */
  readonly keepsResults: boolean;
  readonly handle: (payload: Payload) => unknown;
}

/** A new queue with a running worker. The producer and the worker have separate connections. */
export interface JobQueue {
  /** Resolves when the job is synced to disk. */
  publish(payload: Payload): Promise<unknown>;
  /** Reads a result from the server, given the value that `publish()` resolved with. */
  storedResult?(receipt: unknown): Promise<unknown>;
  close(): Promise<void>;
}

async function openFlowMq(options: QueueOptions): Promise<JobQueue> {
  const { servers, module, name, concurrency, keepsResults, handle } = options;
  const { connect } = module === undefined ? flowmq : await importInstalled<typeof flowmq>(module);
  const producer = await connect([...servers]);
  const consumer = await connect([...servers]);
  await producer.ensureQueue(name, { resultTtlMs: keepsResults ? resultSeconds * 1_000 : 0 });
  const queue = producer.queue(name);
  const stop = new AbortController();
  const working = consumer.queue(name).work((job) => handle(job.json() as Payload), {
    concurrency,
    signal: stop.signal,
  });
  return {
    publish: (payload) => queue.publish(payload),
    storedResult: async (receipt) => (await producer.job((receipt as flowmq.Receipt).id)).result,
    async close() {
      stop.abort();
      await working;
      await Promise.all([producer.close(), consumer.close()]);
    },
  };
}

/**
 * Imports a package that only the benchmark installs. The specifier is a variable so that the type
 * checker and the bundler do not download the package.
 */
function importInstalled<Module>(specifier: string): Promise<Module> {
  return import(specifier);
}

interface BullMq {
  Queue: new (name: string, options: object) => {
    add(name: string, data: Payload, options: object): Promise<unknown>;
    getJob(id: string): Promise<{ returnvalue: unknown } | undefined>;
    close(): Promise<void>;
  };
  Worker: new (
    name: string,
    processor: (job: { data: Payload }) => Promise<unknown>,
    options: object,
  ) => { waitUntilReady(): Promise<unknown>; close(): Promise<void> };
}

async function openBullMq(options: QueueOptions): Promise<JobQueue> {
  const { servers, name, concurrency, keepsResults, handle } = options;
  const { Queue, Worker } = await importInstalled<BullMq>("bullmq");
  // The auto-pipelining of ioredis is off by default, and makes this load slower.
  const connection = hostAndPort(servers);
  const queue = new Queue(name, { connection });
  const worker = new Worker(name, ({ data }) => Promise.resolve(handle(data)), {
    connection,
    concurrency,
  });
  await worker.waitUntilReady();
  const removeOnComplete = keepsResults ? { age: resultSeconds } : true;
  return {
    publish: (payload) => queue.add("job", payload, { removeOnComplete }),
    storedResult: async (job) => (await queue.getJob((job as { id: string }).id))?.returnvalue,
    async close() {
      await Promise.all([worker.close(), queue.close()]);
    },
  };
}

interface PgBoss {
  start(): Promise<unknown>;
  stop(): Promise<void>;
  createQueue(name: string): Promise<void>;
  send(name: string, data: Payload): Promise<unknown>;
  work(
    name: string,
    options: object,
    handler: (jobs: { data: Payload }[]) => Promise<void>,
  ): Promise<string>;
  notifyWorker(id: string): void;
}

/**
 * By default, a pg-boss worker fetches one job every two seconds. This one fetches batches, and
 * `notifyWorker()` skips every polling delay. LISTEN/NOTIFY would also wake it, but is slower under
 * load, because PostgreSQL serializes the commits that notify.
 */
async function openPgBoss({ servers, name, concurrency, handle }: QueueOptions): Promise<JobQueue> {
  const { PgBoss } = await importInstalled<{ PgBoss: new (options: object) => PgBoss }>("pg-boss");
  const connection = { ...hostAndPort(servers), user: "postgres", database: "postgres" };
  const producer = new PgBoss(connection);
  const consumer = new PgBoss(connection);
  await producer.start();
  await producer.createQueue(name);
  await consumer.start();
  const worker: string = await consumer.work(name, { batchSize: concurrency }, (jobs) => {
    for (const { data } of jobs) handle(data);
    // This has the effect of `burstWhenBatchFull`, which is ignored for batches of one.
    if (jobs.length === concurrency) consumer.notifyWorker(worker);
    return Promise.resolve();
  });
  return {
    async publish(payload) {
      await producer.send(name, payload);
      consumer.notifyWorker(worker);
    },
    async close() {
      await Promise.all([consumer.stop(), producer.stop()]);
    },
  };
}

function hostAndPort([server]: readonly string[]): { host: string; port: number } {
  const [host, port] = server!.split(":");
  return { host: host!, port: Number(port) };
}

export const clients = { flowmq: openFlowMq, bullmq: openBullMq, "pg-boss": openPgBoss };

export type ClientName = keyof typeof clients;

/** The settings above, as the results record them. `n` is the number of jobs in flight. */
export const clientSettings: Readonly<Record<ClientName, string>> = {
  "flowmq": "concurrency: n, resultTtlMs: 0",
  "bullmq": "concurrency: n, removeOnComplete: true",
  "pg-boss": "batchSize: n, notifyWorker() after each send and each full batch",
};

/** The settings with results kept. */
export const resultSettings: Readonly<Partial<Record<ClientName, string>>> = {
  flowmq: `concurrency: n, resultTtlMs: ${resultSeconds * 1_000}`,
  bullmq: `concurrency: n, removeOnComplete: { age: ${resultSeconds} }`,
};
