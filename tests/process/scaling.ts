/**
 * Measures how a node's CPU time, wall time and peak memory grow with the size of a workload. Each
 * case runs at a small and a large size, on fresh nodes. Neither time nor memory should grow by
 * more than the size does. The rate and the node's CPU time per item cover the whole case,
 * including its publishes and acks. The client's CPU time shows how much of the wall time is not
 * the node's.
 *
 * `deno run -A tests/process/scaling.ts --cases delayed,workers --nodes 1`
 *
 * - `--program PATH` measures another executable, or the `main.ts` of another checkout.
 * - `--sizes 1000,10000` replaces the sizes of the selected cases.
 * - `--batch 500` sets the messages per publish call.
 *
 * @module
 */

import { assertEquals } from "@std/assert";
import { parseArgs } from "@std/cli/parse-args";
import { versionOf } from "../program_version.ts";
import { LocalCluster } from "../../cli/local_cluster/local_cluster.ts";
import { processUsage } from "../../cli/local_cluster/local_processes.ts";
import { type SelfCommand, selfCommand } from "../../cli/local_cluster/self_command.ts";
import { sleep } from "../../cli/terminal/waiting.ts";
import { type Client, connect, type Delivery, type MessageProperties } from "../../mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { saveServedClient } from "../speed/served_client.ts";

const BODY = new Uint8Array(200).fill(120);
const QUEUE = "jobs";
const BATCHES_IN_FLIGHT = 8;
const PREFETCH = 1_000;

/** How long the `delayed` case allows for publishing, so that all messages are delayed at once. */
const PUBLISH_MS_PER_MESSAGE = 0.01;

const RESULT_BYTES = 100;
const RESULT_SAMPLES = 100;

const PUBLISHES_PER_DEBOUNCE_KEY = 10;
const CANCELS_IN_FLIGHT = 500;
/** A prime, so that its multiples visit every offset once, out of order. */
const CANCEL_STRIDE = 7_919;
const MAX_CONCURRENCY = 100;
const LIMITED_WORKERS = 4;

const JOBS_PER_WORKER = 10;

const CONNECTS_IN_FLIGHT = 50;

const TOPIC = "events";
const REQUESTS_IN_FLIGHT = 100;
const MESSAGES_PER_SUBSCRIPTION = 10;

const flags = parseArgs(Deno.args, {
  string: ["cases", "sizes", "nodes", "batch", "program"],
  default: { nodes: "1", batch: "500" },
});

interface Case {
  readonly sizes: readonly number[];
  run(client: Client, size: number, servers: string[]): Promise<void>;
  /** The same workload without the feature. The difference in peak memory is printed per item. */
  baseline?: Case["run"];
}

const COLUMNS = [
  ["CPU s", 2],
  ["wall s", 2],
  ["peak MB", 0],
  ["items/s", 0],
  ["CPU µs/item", 1],
  ["client CPU s", 2],
] as const satisfies readonly [title: string, decimals: number][];

const MESSAGES = [100_000, 1_000_000];
const JOBS = [20_000, 200_000];
const SUBSCRIPTIONS = [1_000, 10_000];

const CASES: Record<string, Case> = {
  /** Deliveries are out of log order, and the larger backlog does not fit the log cache. */
  "random-delays": {
    sizes: [20_000, 100_000],
    async run(client, size) {
      await client.createQueue(QUEUE);
      await Promise.all([
        consume(client, QUEUE, size),
        publish(client, size, () => ({ delayMs: 1_000 + Math.floor(Math.random() * 8_000) })),
      ]);
    },
  },
  /** All messages become due within one second, in random order. */
  "delayed": {
    sizes: MESSAGES,
    async run(client, size) {
      const dueMs = Date.now() + size * PUBLISH_MS_PER_MESSAGE;
      await publish(client, size, () => ({ atMs: Math.floor(dueMs + Math.random() * 1_000) }));
      await consume(client, QUEUE, size);
    },
  },
  "keys": {
    sizes: MESSAGES,
    async run(client, size) {
      await client.createQueue(QUEUE, { order: "key" });
      await publish(client, size, (i) => ({ key: `key-${i}` }));
      await consume(client, QUEUE, size);
    },
  },
  /** The keys outlive their messages. */
  "deduplication": {
    sizes: MESSAGES,
    async run(client, size) {
      await publish(client, size, (i) => ({ unique: `key-${i}`, uniqueForMs: 3_600_000 }));
      await consume(client, QUEUE, size);
    },
  },
  /** Every message is rejected. The dead letters are consumed once all have arrived. */
  "dead-letters": {
    sizes: MESSAGES,
    async run(client, size) {
      const deadLetterQueue = "failed";
      await client.createQueue(deadLetterQueue, { forDeadLetters: true });
      await client.createQueue(QUEUE, { deadLetterQueue });
      await publish(client, size, () => ({}));
      const consumer = client.queue(QUEUE).consume({ prefetch: PREFETCH });
      const rejecting = (async () => {
        for await (const delivery of consumer) void delivery.reject("failed");
      })();
      while ((await client.queue(deadLetterQueue).info()).ready < size) await sleep(100);
      await consumer.close();
      await rejecting;
      await consume(client, deadLetterQueue, size);
    },
  },
  /** Every message expires into the dead-letter queue, and is then redriven to another queue. */
  "redrive": {
    sizes: MESSAGES,
    async run(client, size) {
      const [deadLetterQueue, to] = ["failed", "retried"];
      await client.createQueue(deadLetterQueue, { forDeadLetters: true });
      await client.createQueue(to);
      await client.createQueue(QUEUE, { deadLetterQueue, ttlMs: 1, deadLetterExpired: true });
      await publish(client, size, () => ({}));
      while ((await client.queue(deadLetterQueue).info()).ready < size) await sleep(100);
      await client.queue(QUEUE).startRedrive({ to });
      while ((await client.queue(to).info()).ready < size) await sleep(100);
    },
  },
  /** Every job is acked with a result, and no record expires. */
  "results": {
    sizes: MESSAGES,
    async run(client, size) {
      await client.createQueue(QUEUE, { resultTtlMs: 3_600_000 });
      await publish(client, size, () => ({}));
      await consume(client, QUEUE, size, (one) => one.ack({ answer: resultOf(one.offset) }));
      for (let offset = size - 1; offset >= 0; offset -= Math.ceil(size / RESULT_SAMPLES)) {
        assertEquals((await client.job(`${QUEUE}/0/${offset}`)).result, resultOf(offset));
      }
    },
    async baseline(client, size) {
      await client.createQueue(QUEUE);
      await publish(client, size, () => ({}));
      await consume(client, QUEUE, size);
    },
  },
  /** Every job has a custom id, and no record expires. */
  "custom-ids": {
    sizes: [50_000, 500_000],
    async run(client, size) {
      await client.createQueue(QUEUE, { resultTtlMs: 3_600_000 });
      await publish(client, size, (i) => ({ jobId: `order-${i}` }));
      await consume(client, QUEUE, size);
      assertEquals((await client.queue(QUEUE).job(`order-${size - 1}`)).state, "completed");
    },
    async baseline(client, size) {
      await client.createQueue(QUEUE, { resultTtlMs: 3_600_000 });
      await publish(client, size, () => ({}));
      await consume(client, QUEUE, size);
    },
  },
  /** Nine of ten publishes replace a delayed message. */
  "debounce": {
    sizes: JOBS,
    async run(client, size) {
      const keys = Math.ceil(size / PUBLISHES_PER_DEBOUNCE_KEY);
      await publish(client, size, (i) => ({ unique: `key-${i % keys}`, debounceMs: 3_600_000 }));
      assertEquals((await client.queue(QUEUE).info()).delayed, keys);
    },
  },
  /** Every job of a backlog is canceled by its id, with one request each. */
  "cancel": {
    sizes: [10_000, 100_000],
    async run(client, size) {
      await publish(client, size, () => ({}));
      const stride = size % CANCEL_STRIDE === 0 ? 1 : CANCEL_STRIDE;
      await inParallel(size, CANCELS_IN_FLIGHT, async (i) => {
        assertEquals(await client.cancelJob(`${QUEUE}/0/${i * stride % size}`), "canceledWaiting");
      });
    },
  },
  /** Workers drain a backlog, and each could use the whole of `maxConcurrency`. */
  "concurrency": {
    sizes: JOBS,
    async run(client, size) {
      await client.createQueue(QUEUE, { maxConcurrency: MAX_CONCURRENCY });
      await publish(client, size, () => ({}));
      const done = new AbortController();
      let left = size;
      const handler = () => void (--left === 0 && done.abort());
      const options = { concurrency: MAX_CONCURRENCY, signal: done.signal };
      await inParallel(LIMITED_WORKERS, LIMITED_WORKERS, () => {
        return client.queue(QUEUE).work(handler, options);
      });
      assertEquals((await client.queue(QUEUE).info()).acked, size);
    },
  },
  /** Every job reports its progress once, and its record keeps the value. */
  "progress": {
    sizes: JOBS,
    async run(client, size) {
      await client.createQueue(QUEUE, { resultTtlMs: 3_600_000 });
      await publish(client, size, () => ({}));
      await consume(client, QUEUE, size, (delivery) => {
        delivery.progress({ step: delivery.offset });
        return delivery.ack();
      });
      assertEquals((await client.job(`${QUEUE}/0/${size - 1}`)).progress, { step: size - 1 });
    },
  },
  /** All jobs are members of one batch, and are pending at once. */
  "batch-members": {
    sizes: JOBS,
    async run(client, size) {
      const batch = await client.batches.create({ completion: { queue: "completions", body: "" } });
      await publish(client, size, () => ({ batchTicket: batch.ticket }));
      await client.batches.open(batch.ticket).seal({ count: size });
      await consume(client, QUEUE, size);
      assertEquals((await client.batches.wait(batch.id)).succeeded, size);
    },
  },
  /** One queue gets this many subscriptions, one request each. */
  "subscribe": {
    sizes: SUBSCRIPTIONS,
    async run(client, size) {
      await subscribeByKey(client, size);
      assertEquals((await client.topic(TOPIC).info()).subscriptions, size);
    },
  },
  /** Each message matches one of the subscriptions, of which there is one per ten messages. */
  "topic-keys": {
    sizes: SUBSCRIPTIONS.map((count) => count * MESSAGES_PER_SUBSCRIPTION),
    async run(client, size) {
      const keys = size / MESSAGES_PER_SUBSCRIPTION;
      await subscribeByKey(client, keys);
      const batch = Number(flags.batch);
      await Promise.all([
        consume(client, QUEUE, size),
        inParallel(Math.ceil(size / batch), BATCHES_IN_FLIGHT, (n) => {
          const messages = Array.from({ length: Math.min(batch, size - n * batch) }, (_, i) => {
            return { body: BODY, routingKey: `key-${(n * batch + i) % keys}` };
          });
          return client.topic(TOPIC).publishBatch(messages);
        }),
      ]);
    },
  },
  /** One message goes to this many queues. Creating and subscribing them is included. */
  "topic-fan-out": {
    sizes: SUBSCRIPTIONS,
    async run(client, size) {
      await client.topics.create(TOPIC);
      await inParallel(size, REQUESTS_IN_FLIGHT, async (i) => {
        await client.createQueue(`queue-${i}`);
        await client.topic(TOPIC).subscribe(`queue-${i}`);
      });
      await client.topic(TOPIC).publish(BODY);
      await inParallel(size, REQUESTS_IN_FLIGHT, async (i) => {
        while ((await client.queue(`queue-${i}`).info()).ready === 0) await sleep(200);
      });
    },
  },
  /** Each worker has its own connection, and runs one job at a time. */
  "workers": {
    sizes: [500, 5_000],
    async run(client, size, servers) {
      await client.createQueue(QUEUE);
      const clients: Client[] = [];
      let jobsDone = 0;
      await inParallel(size, CONNECTS_IN_FLIGHT, async () => {
        const one = await connect(servers);
        void one.queue(QUEUE).work(() => void jobsDone++, { concurrency: 1 });
        clients.push(one);
      });
      while ((await client.queue(QUEUE).info()).consumers < size) await sleep(100);
      await publish(client, size * JOBS_PER_WORKER, () => ({}));
      while (jobsDone < size * JOBS_PER_WORKER) await sleep(10);
      await inParallel(size, CONNECTS_IN_FLIGHT, (i) => clients[i]!.close());
    },
  },
};

/** Calls `task` for each number below `count`, with `width` calls in flight. */
async function inParallel(
  count: number,
  width: number,
  task: (i: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  await Promise.all(Array.from({ length: width }, async () => {
    while (next < count) await task(next++);
  }));
}

function publish(
  client: Client,
  count: number,
  propertiesOf: (i: number) => MessageProperties,
): Promise<void> {
  const batch = Number(flags.batch);
  return inParallel(Math.ceil(count / batch), BATCHES_IN_FLIGHT, (n) => {
    const messages = Array.from({ length: Math.min(batch, count - n * batch) }, (_, i) => {
      return { body: BODY, ...propertiesOf(n * batch + i) };
    });
    return client.queue(QUEUE).publishBatch(messages);
  });
}

/** Subscribes one queue to `count` exact routing keys. */
async function subscribeByKey(client: Client, count: number): Promise<void> {
  await client.createQueue(QUEUE);
  await client.topics.create(TOPIC);
  await inParallel(count, REQUESTS_IN_FLIGHT, (i) => {
    return client.topic(TOPIC).subscribe(QUEUE, { routingKey: `key-${i}` });
  });
}

function resultOf(offset: number): string {
  return String(offset).padStart(RESULT_BYTES, "x");
}

async function consume(
  client: Client,
  queue: string,
  count: number,
  ack: (delivery: Delivery) => Promise<unknown> = (delivery) => delivery.ack(),
): Promise<void> {
  let left = count;
  for await (const delivery of client.queue(queue).consume({ prefetch: PREFETCH })) {
    const acked = ack(delivery);
    if (--left > 0) continue;
    await acked;
    return;
  }
}

/** The figures of one run, in the order of `COLUMNS`. Those of the nodes are summed. */
async function measure(
  run: Case["run"],
  size: number,
  program: SelfCommand,
  usesServedClient = false,
): Promise<number[]> {
  const nodes = Number(flags.nodes);
  await using cluster = await LocalCluster.start({ nodes, ...allocateAddresses(nodes), program });
  const module: { connect: typeof connect } = usesServedClient
    ? await import(await saveServedClient(cluster))
    : { connect };
  await using client = await module.connect(cluster.servers);
  const usage = () => processUsage(cluster.nodes.map(({ pid }) => pid!))!;
  const clientSeconds = () => processUsage([Deno.pid])!.cpuSeconds;
  const [before, clientBefore] = [usage(), clientSeconds()];
  const startedMs = performance.now();
  await run(client, size, cluster.servers);
  const { cpuSeconds, memoryPeakBytes } = usage();
  const wallSeconds = (performance.now() - startedMs) / 1_000;
  const nodeSeconds = cpuSeconds - before.cpuSeconds;
  return [
    nodeSeconds,
    wallSeconds,
    memoryPeakBytes / 1e6,
    size / wallSeconds,
    nodeSeconds * 1e6 / size,
    clientSeconds() - clientBefore,
  ];
}

/** Measures one case with the client that the program serves. Returns the figures by column. */
export async function measureCase(
  name: string,
  size: number,
  program: SelfCommand,
): Promise<Record<(typeof COLUMNS)[number][0], number>> {
  const figures = await measure(CASES[name]!.run, size, program, true);
  return Object.fromEntries(COLUMNS.map(([title], i) => [title, figures[i]!])) as never;
}

async function chooseProgram(path: string | undefined): Promise<SelfCommand> {
  // Importing the default may build the executable.
  if (path === undefined) return (await import("./program.ts")).program;
  if (!path.endsWith(".ts")) return { path, args: [] };
  const source = selfCommand(false);
  return { ...source, args: source.args.with(-1, path) };
}

function printRow(name: string, cells: readonly string[]): void {
  console.log(name.padEnd(14) + cells.map((cell) => cell.padStart(13)).join(""));
}

function printFigures(name: string, size: number, figures: readonly number[]): void {
  printRow(name, [String(size), ...figures.map((figure, i) => figure.toFixed(COLUMNS[i]![1]))]);
}

if (import.meta.main) {
  const names: string[] = flags.cases?.split(",") ?? Object.keys(CASES);
  const unknown = names.find((name) => !Object.hasOwn(CASES, name));
  if (unknown !== undefined) {
    throw new Error(`Unknown case "${unknown}". The cases are: ${Object.keys(CASES).join(", ")}`);
  }
  const program = await chooseProgram(flags.program);
  console.log(await versionOf(program));
  printRow("case", ["size", ...COLUMNS.map(([title]) => title)]);
  for (const name of names) {
    const rows: number[][] = [];
    const { sizes, run, baseline } = CASES[name]!;
    for (const size of flags.sizes?.split(",").map(Number) ?? sizes) {
      const figures = await measure(run, size, program);
      printFigures(name, size, figures);
      rows.push([size, ...figures]);
      if (baseline === undefined) continue;
      const without = await measure(baseline, size, program);
      printFigures("  without", size, without);
      const bytes = (figures[2]! - without[2]!) * 1e6 / size / Number(flags.nodes);
      console.log(`  ${bytes.toFixed(0)} bytes of peak memory per item and node`);
    }
    if (rows.length < 2) continue;
    printRow("  growth", rows.at(-1)!.map((last, i) => `${(last / rows[0]![i]!).toFixed(1)}x`));
  }
}
