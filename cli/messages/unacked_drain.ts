/**
 * Ends `flowmq sub --no-ack --no-wait` when its own leases block the remaining messages.
 *
 * A drain waits for every ready message. One that waits for the ack of an earlier message, as with
 * key order, never reaches a consumer that does not ack.
 *
 * @module
 */

import { coreOf } from "../../client/internal.ts";
import type { Client } from "../../mod.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import { sleep } from "../terminal/waiting.ts";

const POLL_MS = 100;

/**
 * After this many polls without a delivery, one missing message no longer counts as in transit. A
 * poison candidate is leased, but not sent until its consumer has settled all others.
 */
const RESERVED_POLLS = 20;

/** A consumer that settles nothing. */
export interface UnackedConsumer {
  readonly queue: string;
  /** Absent if it consumes all partitions. */
  readonly partitions: readonly number[] | undefined;
  /** The number of messages that it has received so far, by partition. */
  readonly taken: ReadonlyMap<number, number>;
}

/**
 * Waits until the consumer can get no more messages.
 *
 * @returns The number of ready messages that remain, or `undefined` if the signal was aborted.
 */
export async function waitUntilBlocked(
  client: Client,
  consumer: UnackedConsumer,
  signal: AbortSignal,
  clock: Clock | undefined,
): Promise<number | undefined> {
  const total = () => consumer.taken.values().reduce((sum, count) => sum + count, 0);
  for (let silentPolls = 0;;) {
    const before = total();
    await sleep(POLL_MS, signal, clock);
    if (signal.aborted) return undefined;
    silentPolls = total() === before ? silentPolls + 1 : 0;
    if (silentPolls === 0) continue;
    const reservedMax = silentPolls > RESERVED_POLLS ? 1 : 0;
    // The consumer reports outages and a deleted queue.
    const left = await blockedCount(client, consumer, reservedMax, signal).catch(() => undefined);
    if (left !== undefined) return left;
  }
}

/** Returns the number of ready messages, or `undefined` if the consumer may still get one. */
async function blockedCount(
  client: Client,
  { queue: name, partitions: wanted, taken }: UnackedConsumer,
  reservedMax: number,
  signal: AbortSignal,
): Promise<number | undefined> {
  const queue = client.queue(name);
  const { settings, partitions } = await queue.info({ signal });
  const activity = await queue.activity({ signal });
  const { sessions } = coreOf(client);
  const isRateLimited = settings.ratePerSecond > 0 || settings.keyRatePerSecond > 0;
  const limitsKeys = settings.order === "key" || settings.keyConcurrency > 0;
  let left = 0;
  for (const { partition, ready } of partitions) {
    if (wanted?.includes(partition) === false) continue;
    const one = activity.find((one) => one.partition === partition);
    const own = one?.consumers.find(({ sessionId }) => sessions.find(one.shard, sessionId));
    if (!own?.receiving || own.held > (taken.get(partition) ?? 0) + reservedMax) return undefined;
    // A shard leases a deliverable message at once, so only a rate limit can bring another.
    if (isRateLimited && ready > (limitsKeys ? one!.keys?.blocked ?? 0 : 0)) return undefined;
    left += ready;
  }
  return left;
}
