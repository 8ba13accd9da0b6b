/**
 * Keeps a client that reconnects after its node has died from being locked out by its old sessions.
 *
 * Those sessions hold exclusive queues and consumers until they expire. They cannot be taken over
 * sooner: a session without a connection may belong to a live client whose node is looking for a
 * new leader. A conflicting method therefore waits until the session has expired, or is attached
 * again.
 *
 * @module
 */

import { type QueueTable, requestEachShard } from "../../../../client/internal.ts";
import { Backoff } from "../../../../lib/runtime/waiting.ts";
import type { QueueInfo } from "../../../../lib/wire/mod.ts";
import type { ChannelContext, ConnectionContext } from "../common/context.ts";

/** Short at first, because a live session is attached again soon after a failover. */
const POLL = { msMin: 25, msMax: 500, factor: 1.5 };

/** The messages and consumers of a queue. */
export interface QueueUsage {
  readonly ready: number;
  readonly consumers: number;
  /** It has consumers, but none with a connection. */
  readonly isAbandoned: boolean;
  /** The same, and that consumer is exclusive. */
  readonly isAbandonedExclusive: boolean;
}

/**
 * Repeats a lookup while its result depends on a session without a connection, but no longer than
 * the request timeout. Returns the last result.
 */
export async function pollWhile<T>(
  channel: ChannelContext,
  isPending: (result: T) => boolean,
  lookUp: () => Promise<T>,
): Promise<T> {
  const { core } = channel.connection;
  const endMs = core.nowMs + core.settings.requestTimeoutMs;
  const backoff = new Backoff(POLL, core.runtime.random);
  for (;;) {
    const result = await lookUp();
    if (!isPending(result) || core.nowMs >= endMs) return result;
    if (!channel.isOpen || !channel.isConnected) return result;
    await core.pause(backoff.next(), core.cluster.closed);
  }
}

/**
 * Returns `undefined` if the queue's partition is deleted, and its catalog entry is about to be.
 */
export async function usageOf(
  { connection: { core } }: ChannelContext,
  queue: QueueInfo,
): Promise<QueueUsage | undefined> {
  const replies = await requestEachShard(queue, (shard, partitions) => {
    const partitionIds = partitions.map(({ id }) => id);
    const request = { kind: "queueStats", partitionIds, exact: true, abandoned: true } as const;
    return core.shards.request(`inspect queue ${JSON.stringify(queue.name)}`, request, {}, shard);
  });
  const stats = replies.flatMap(({ partitions }) => partitions);
  if (stats.length < queue.partitions.length) return undefined;
  const abandoned = replies.flatMap(({ abandoned = [] }) => abandoned);
  return {
    ready: stats.reduce((sum, { ready }) => sum + ready, 0),
    // A consumer attaches to every partition.
    consumers: Math.max(...stats.map(({ consumers }) => consumers)),
    isAbandoned: abandoned.length > 0,
    isAbandonedExclusive: abandoned.some(({ isExclusive }) => isExclusive),
  };
}

/**
 * After a conflict with a queue's consumers: waits while none of them has a connection. Returns
 * whether they are gone.
 */
export async function consumersExpired(
  channel: ChannelContext,
  queue: QueueInfo,
): Promise<boolean> {
  const usage = await pollWhile(
    channel,
    (usage: QueueUsage | undefined) => usage?.isAbandoned === true,
    () => usageOf(channel, queue),
  );
  return channel.isOpen && (usage === undefined || usage.consumers === 0);
}

/**
 * The auto-delete queues that a connection has declared while they were abandoned, and does not
 * consume yet. Such a queue is deleted when the old session expires, which is also when a waiting
 * method continues. The client would not expect a 404 for a queue that it has just declared.
 */
export class AbandonedQueues {
  readonly #connection: ConnectionContext;
  /** By AMQP name: until when a deletion is attributed to the old session. */
  readonly #untilMs: QueueTable<number>;

  constructor(connection: ConnectionContext) {
    this.#connection = connection;
    this.#untilMs = connection.core.tables.create();
  }

  add(name: string): void {
    const { nowMs, settings } = this.#connection.core;
    this.#untilMs.set(name, nowMs + settings.requestTimeoutMs);
  }

  delete(name: string): void {
    this.#untilMs.delete(name);
  }

  has(name: string): boolean {
    return this.#connection.core.nowMs < (this.#untilMs.get(name) ?? -Infinity);
  }
}
