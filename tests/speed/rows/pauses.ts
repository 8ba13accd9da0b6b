/**
 * The longest block of a node's event loop during one operation on a million messages.
 *
 * @module
 */

import { LocalCluster } from "../../../cli/local_cluster/local_cluster.ts";
import { sleep } from "../../../cli/terminal/waiting.ts";
import type { MessageProperties } from "../../../client/publish/message_properties.ts";
import { type Client, connect, type CreateQueueOptions } from "../../../mod.ts";
import { longestBlockMs } from "../longest_block.ts";
import type { Row } from "../row.ts";

const QUEUE = "backlog";
const MESSAGES = 1_000_000;
const BATCH = 1_000;
const BATCHES_IN_FLIGHT = 4;
const BODY = new Uint8Array(16);
const CONSUMERS = 16;
const HOUR_MS = 3_600_000;
const POLL_MS = 20;

interface Operation {
  readonly name: string;
  readonly settings: CreateQueueOptions;
  /** @default {1} */
  readonly nodes?: number;
  /** The properties of the message with a number. */
  readonly message?: (number: number) => MessageProperties;
  /** Runs between the publishing and the measurement. */
  prepare?(client: Client): Promise<unknown>;
  /** Resolves when the operation has had its whole effect. */
  run(client: Client): Promise<unknown>;
}

const keyed = (number: number): MessageProperties => ({ key: `key-${number % 10_000}` });

/** Edits the queue, and waits until it has this many messages, all of them ready. */
function edit(change: CreateQueueOptions, left: number): Operation["run"] {
  return async (client) => {
    await client.editQueue(QUEUE, change);
    for (;; await sleep(POLL_MS)) {
      const { ready, delayed } = await client.queue(QUEUE).info();
      if (ready === left && delayed === 0) return;
    }
  };
}

/** Leases all messages to consumers that settle none of them, after their first. */
async function leaseAll(client: Client): Promise<void> {
  const queue = client.queue(QUEUE);
  for (let count = 0; count < CONSUMERS; count++) {
    const consumer = queue.consume({ prefetch: MESSAGES / CONSUMERS, extendForMs: 0 });
    await (await consumer.next()).value!.ack();
  }
  while ((await queue.info()).ready > 0) await sleep(POLL_MS);
}

const OPERATIONS: readonly Operation[] = [{
  name: "longer-delay",
  settings: { delayMs: HOUR_MS, retroactiveDelay: true },
  run: (client) => client.editQueue(QUEUE, { delayMs: 2 * HOUR_MS }),
}, {
  name: "removed-delay",
  settings: { delayMs: HOUR_MS, retroactiveDelay: true, order: "key" },
  message: keyed,
  run: edit({ delayMs: 0 }, MESSAGES),
}, {
  name: "expiry",
  settings: { ttlMs: HOUR_MS, retroactiveTtl: true, order: "key" },
  message: keyed,
  run: edit({ ttlMs: 1_000 }, 0),
}, {
  name: "delayed-expiry",
  settings: { delayMs: HOUR_MS, ttlMs: 2 * HOUR_MS, retroactiveTtl: true },
  run: edit({ ttlMs: 1_000 }, 0),
}, {
  name: "lower-limit",
  settings: { overflow: "dropOldest", order: "key" },
  message: keyed,
  run: edit({ maxMessages: 10 }, 10),
}, {
  name: "purge",
  settings: { order: "key" },
  message: keyed,
  run: (client) => client.queue(QUEUE).purge(),
}, {
  name: "purge-jobs",
  settings: { resultTtlMs: HOUR_MS },
  run: (client) => client.queue(QUEUE).purge(),
}, {
  name: "delete",
  settings: { order: "key" },
  message: keyed,
  run: (client) => client.deleteQueue(QUEUE),
}, {
  name: "close",
  settings: { leaseMs: HOUR_MS },
  prepare: leaseAll,
  run: (client) => client.close(),
}, {
  name: "lease-expiry",
  settings: { leaseMs: 8_000 },
  async prepare(client) {
    await leaseAll(client);
    await client.queue(QUEUE).pause();
  },
  async run(client) {
    while ((await client.queue(QUEUE).info()).leased > 0) await sleep(POLL_MS);
  },
}, {
  name: "failover",
  settings: { leaseMs: HOUR_MS },
  nodes: 3,
  prepare: leaseAll,
  async run(client) {
    const { shards } = await client.cluster.metadata();
    await client.cluster.drainNode(shards[0]!.leader!);
    // The consumers attach to the new leader, and report their leases.
    await sleep(3_000);
    await client.queue(QUEUE).publish(BODY);
  },
}, {
  name: "replay",
  settings: { historyMs: HOUR_MS },
  prepare: (client) =>
    client.queue(QUEUE).work(() => {}, { concurrency: 5 * BATCH, maxJobs: MESSAGES }),
  async run(client) {
    const queue = client.queue(QUEUE);
    const { count } = await queue.replay({ since: new Date(0) });
    while ((await queue.info()).ready < count) await sleep(POLL_MS);
  },
}];

async function fill(client: Client, { message }: Operation): Promise<void> {
  let next = 0;
  await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, async () => {
    while (next < MESSAGES) {
      const batch = Array.from({ length: BATCH }, () => next++);
      await client.queue(QUEUE).publishBatch(batch.map((at) => ({ body: BODY, ...message?.(at) })));
    }
  }));
}

export const rows: readonly Row[] = OPERATIONS.map((operation) => ({
  name: `pause-${operation.name}`,
  async measure(path) {
    const { nodes = 1 } = operation;
    await using cluster = await LocalCluster.start({ nodes, program: { path, args: [] } });
    await using client = await connect(cluster.servers);
    await client.createQueue(QUEUE, { resultTtlMs: 0, ...operation.settings, partitions: 1 });
    await fill(client, operation);
    await operation.prepare?.(client);
    let durationMs = 0;
    const blockMs = await longestBlockMs(cluster.servers, async () => {
      const startMs = performance.now();
      await operation.run(client);
      durationMs = performance.now() - startMs;
    });
    return { "longest block, ms": blockMs, "whole operation, ms": durationMs };
  },
}));
