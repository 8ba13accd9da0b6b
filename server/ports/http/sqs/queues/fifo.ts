/**
 * Caches what message actions need to know about a queue: its settings, and whether it is an SQS
 * FIFO queue.
 *
 * Thousands of requests per second need this, so each queue is refreshed at most once per second. A
 * change is visible within two seconds. While the catalog has no leader, the cached info stays in
 * use, because messages do not depend on the catalog.
 *
 * @module
 */

import { coreOf, type QueueTable } from "../../../../../client/internal.ts";
import {
  type Client,
  type QueueInfo,
  QueueNotFoundError,
  type QueueSettings,
  type WaitOptions,
} from "../../../../../client/mod.ts";
import { sqsAttribute } from "../../../../../format/rules/reserved_tags.ts";
import { withTimeout } from "../../../../../lib/runtime/waiting.ts";

/** The age at which an entry is refreshed, in milliseconds. */
const CACHE_TTL_MS = 1_000;

/** Up to this age, requests use the entry without waiting for the refresh. */
const USABLE_MS = 1_500;

/** How long to wait for a refresh before falling back to the stale entry. */
const REFRESH_WAIT_MS = 500;

/** The maximum age of a fallback entry. */
const FALLBACK_AGE_MS_MAX = 60_000;

interface CacheEntry {
  info: QueueInfo | undefined;
  atMs: number;
  /** The pending refresh. */
  next: Promise<QueueInfo> | undefined;
}

const caches = new WeakMap<Client, QueueTable<CacheEntry>>();

/** Whether a queue is an SQS FIFO queue, which delivers the messages of a group in order. */
export function isFifo(
  { name, settings }: Pick<QueueInfo, "name" | "settings">,
): boolean {
  return isFifoName(name) && settings.order === "key";
}

/** Whether the `DeduplicationScope` of a queue is `messageGroup`. */
export function isDeduplicatedByGroup(settings: QueueSettings): boolean {
  return sqsAttribute(settings, "DeduplicationScope") === "messageGroup";
}

/**
 * Returns a warning if a FIFO queue cannot deduplicate as its `DeduplicationScope` promises. The
 * message group determines the partition, and each partition deduplicates on its own.
 */
export function deduplicationWarning(
  queue: Pick<QueueInfo, "name" | "settings">,
): string | undefined {
  const { settings } = queue;
  if (!isFifo(queue) || isDeduplicatedByGroup(settings)) return undefined;
  const scope = sqsAttribute(settings, "DeduplicationScope") ?? "queue";
  if (scope !== "queue") {
    const [name, value] = [queue.name, scope].map((text) => JSON.stringify(text));
    return `FIFO queue ${name} has the invalid DeduplicationScope ${value}, so it drops ` +
      'duplicates across message groups. Set it to "messageGroup" or "queue"';
  }
  if (settings.partitions === 1) return undefined;
  return `FIFO queue ${
    JSON.stringify(queue.name)
  } has ${settings.partitions} partitions, so a deduplication ID ` +
    "that is sent in two message groups may be stored twice. Use a queue with one partition, or set the SQS " +
    "attribute DeduplicationScope to messageGroup";
}

/** Whether a name is that of a FIFO queue. */
export function isFifoName(name: string): boolean {
  return name.endsWith(".fifo");
}

/**
 * Returns the cached info of a queue. It can be stale, so publishers must pass `create: false` to
 * avoid recreating a queue that was just deleted.
 *
 * @throws {QueueNotFoundError} If there is no such queue.
 */
export async function queueInfo(
  client: Client,
  name: string,
  wait: WaitOptions = {},
): Promise<QueueInfo> {
  const { nowMs, runtime: { clock } } = coreOf(client);
  const queue = cacheEntryOf(client, name);
  const ageMs = queue.info === undefined ? Infinity : nowMs - queue.atMs;
  if (ageMs < CACHE_TTL_MS) return queue.info!;
  const next = queue.next ??= refreshEntry(client, name, queue, wait);
  if (ageMs < USABLE_MS) {
    next.catch(() => {});
    return queue.info!;
  }
  if (ageMs >= FALLBACK_AGE_MS_MAX) return await next;
  return await withTimeout(next, clock, REFRESH_WAIT_MS, queue.info!);
}

/** Invalidates the entry after this node changed the queue. */
export function forgetQueue(client: Client, name: string): void {
  caches.get(client)?.delete(name);
}

function cacheEntryOf(client: Client, name: string): CacheEntry {
  let queues = caches.get(client);
  if (queues === undefined) caches.set(client, queues = coreOf(client).tables.create());
  let queue = queues.get(name);
  if (queue === undefined) {
    queue = { info: undefined, atMs: 0, next: undefined };
    queues.set(name, queue);
  }
  return queue;
}

async function refreshEntry(
  client: Client,
  name: string,
  queue: CacheEntry,
  { timeoutMs }: WaitOptions,
): Promise<QueueInfo> {
  const core = coreOf(client);
  const atMs = core.nowMs;
  try {
    // No abort signal: other requests may be waiting for the same refresh.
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
