/**
 * What an action about messages has to know of its queue: its settings, and whether it is a FIFO queue of SQS.
 *
 * Thousands of requests a second need this, so the cluster is asked about a queue once a second at most. A change is seen
 * after two seconds at the latest. While the catalog of the cluster has no leader, what was known counts on: messages do
 * not need the catalog.
 *
 * @module
 */

import { coreOf } from "../../../client/client.ts";
import type { Client, QueueInfo, QueueSettings, WaitOptions } from "../../../client/mod.ts";
import { QueueNotFoundError } from "../../../client/mod.ts";
import { inTime } from "../../../runtime/waiting.ts";

/** How old a queue's info may be before the cluster is asked again, in milliseconds. */
const FRESH_MS = 1_000;

/** How old it may be for requests that do not wait for the answer. */
const USABLE_MS = 1_500;

/** How long the answer may take before the old info has to do. */
const ANSWER_MS = 500;

/** How old a queue's info can be that does. */
const KNOWN_MS = 60_000;

/** How many queues are remembered for a client. */
const QUEUES_MAX = 10_000;

interface Known {
  info: QueueInfo | undefined;
  atMs: number;
  /** The answer that is under way. */
  next: Promise<QueueInfo> | undefined;
}

const known = new WeakMap<Client, Map<string, Known>>();

/** Whether a queue is one that SQS calls FIFO: messages of a group come one after the other. */
export function isFifo(
  { name, settings }: Pick<QueueInfo, "name" | "settings">,
): boolean {
  return isFifoName(name) && settings.order === "key";
}

/** Whether the `DeduplicationScope` of a queue is `messageGroup`. */
export function isDeduplicatedByGroup({ tags }: QueueSettings): boolean {
  return tags["sqs:DeduplicationScope"] === "messageGroup";
}

/**
 * Returns a warning if a FIFO queue cannot deduplicate as its `DeduplicationScope` promises. A group chooses the partition,
 * and each partition deduplicates on its own. Version 0.3.0 allows such queues, so they are not rejected.
 */
export function deduplicationWarning(
  queue: Pick<QueueInfo, "name" | "settings">,
): string | undefined {
  const { settings } = queue;
  if (!isFifo(queue) || settings.partitions === 1 || isDeduplicatedByGroup(settings)) {
    return undefined;
  }
  return `FIFO queue ${
    JSON.stringify(queue.name)
  } has ${settings.partitions} partitions, so a deduplication ID ` +
    "that is sent in two message groups may be stored twice. Use a queue with one partition, or set the SQS " +
    "attribute DeduplicationScope to messageGroup";
}

/** Whether a name is one for a FIFO queue. */
export function isFifoName(name: string): boolean {
  return name.endsWith(".fifo");
}

/**
 * Finds the info of a queue. It can be out of date: whoever publishes there says `create: false`, so that a queue that
 * was deleted a moment ago does not come back.
 *
 * @throws {QueueNotFoundError} If there is no such queue.
 */
export async function queueInfo(
  client: Client,
  name: string,
  wait: WaitOptions = {},
): Promise<QueueInfo> {
  const { nowMs, runtime: { clock } } = coreOf(client);
  const queue = remembered(client, name);
  const ageMs = queue.info === undefined ? Infinity : nowMs - queue.atMs;
  if (ageMs < FRESH_MS) return queue.info!;
  const next = queue.next ??= ask(client, name, queue, wait);
  if (ageMs < USABLE_MS) {
    next.catch(() => {});
    return queue.info!;
  }
  if (ageMs >= KNOWN_MS) return await next;
  return await inTime(next, clock, ANSWER_MS, queue.info!);
}

/** Has the next request ask the cluster: the queue was changed here. */
export function forgetQueue(client: Client, name: string): void {
  known.get(client)?.delete(name);
}

function remembered(client: Client, name: string): Known {
  let queues = known.get(client);
  if (queues === undefined) known.set(client, queues = new Map());
  let queue = queues.get(name);
  if (queue === undefined) {
    queue = { info: undefined, atMs: 0, next: undefined };
    const [oldest] = queues.keys();
    if (queues.size >= QUEUES_MAX) queues.delete(oldest!);
    queues.set(name, queue);
  }
  return queue;
}

async function ask(
  client: Client,
  name: string,
  queue: Known,
  { timeoutMs }: WaitOptions,
): Promise<QueueInfo> {
  const core = coreOf(client);
  const atMs = core.nowMs;
  try {
    // Others may wait for the answer, too: it does not end with the request that has asked.
    queue.info = await core.queues.refresh(name, { timeoutMs });
    queue.atMs = atMs;
    return queue.info;
  } catch (error) {
    if (queue.info === undefined || error instanceof QueueNotFoundError) forgetQueue(client, name);
    throw error;
  } finally {
    queue.next = undefined;
  }
}
