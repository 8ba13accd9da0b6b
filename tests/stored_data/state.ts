/**
 * Reads the state of a cluster. The generator runs this code with the client of a release, and the
 * test runs it with the current client.
 *
 * @module
 */

import type { Client, PeekedMessage, Queue } from "../../mod.ts";

export type Facts = Record<string, unknown>;

export interface QueueState {
  readonly settings: Facts;
  readonly paused: boolean;
  readonly counts: Facts;
  readonly messages: readonly Facts[];
  readonly deaths: readonly unknown[];
  readonly schedules: readonly unknown[];
  readonly cooldowns?: readonly unknown[];
  readonly batches?: readonly unknown[];
}

/** All state that can be listed. The optional fields depend on the feature level. */
export interface State {
  readonly queues: Record<string, QueueState>;
  readonly users?: readonly unknown[];
  readonly topics?: readonly Facts[];
  readonly policies?: readonly unknown[];
}

const COUNTS = [
  "published",
  "acked",
  "purged",
  "ready",
  "leased",
  "delayed",
  "dead",
  "expired",
  "dropped",
  "redelivered",
  "bytesPublished",
] as const;

/** Reads the state that a feature level has. */
export async function readState(client: Client, level: number): Promise<State> {
  const queues = await Promise.all(
    (await client.queues()).map(async ({ name }) => [name, await readQueue(client, name, level)]),
  );
  return asJson({
    queues: Object.fromEntries(queues),
    ...(level >= 1 && { users: await client.users.list() }),
    ...(level >= 3 && { topics: await readTopics(client) }),
    ...(level >= 4 && { policies: await client.policies.list() }),
  });
}

async function readQueue(client: Client, name: string, level: number): Promise<QueueState> {
  const queue = client.queue(name);
  const report = await queue.info();
  const deadLetters = report.dead === 0 ? [] : await queue.deadLetters();
  return {
    settings: { ...report.settings },
    paused: report.paused,
    counts: Object.fromEntries(COUNTS.map((count) => [count, report[count]])),
    messages: await readMessages(queue),
    deaths: deadLetters.map(({ death }) => death),
    schedules: await queue.schedules.list(),
    ...(level >= 3 && { batches: await client.batches.list(name) }),
    ...(level >= 5 && { cooldowns: (await queue.cooldowns()).cooldowns }),
  };
}

/** Reads every message of a queue, in the order of partitions and offsets. */
export async function readMessages(queue: Pick<Queue, "peek">): Promise<Facts[]> {
  const messages = await Array.fromAsync(queue.peek({ pageSize: 1_000 }));
  return messages.sort((a, b) => a.partition - b.partition || a.offset - b.offset).map(factsOf);
}

function factsOf(message: PeekedMessage): Facts {
  const { id, state, key = null, headers, options, deliveryCount, term, index } = message;
  const { publishedAtMs, dueAtMs = null, expiresAtMs = null, progress, lease } = message;
  return {
    ...{ id, state, key, headers, options, deliveryCount, term, index },
    ...{ publishedAtMs, dueAtMs, expiresAtMs, progress },
    // Latin-1 keeps every byte, and keeps text readable.
    body: Array.from(message.body, (byte) => String.fromCharCode(byte)).join(""),
    holder: lease?.consumer?.clientName ?? null,
  };
}

async function readTopics(client: Client): Promise<Facts[]> {
  return await Promise.all((await client.topics.list()).map(async (topic) => ({
    ...topic,
    subscriptions: await client.topic(topic.name).subscriptions(),
  })));
}

/** Returns a value as a record stores it. */
export function asJson<T>(value: T): T {
  return JSON.parse(JSON.stringify(value));
}
