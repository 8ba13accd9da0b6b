/**
 * How much a target queue can take without dropping or rejecting a message.
 *
 * @module
 */

import type { QueueLimit } from "../../server/ports/amqp/common/shovel.ts";
import type { MovedQueue, QueueState } from "./dialect.ts";
import { storedBytesOf } from "./flowmq_dialect.ts";
import type { Delivery } from "./link.ts";

/**
 * A queue with consumers is in use, so half of its limit stays free for its publishers, and for
 * requeued messages. The first message may use all of it.
 */
function freeIn({ max, used }: QueueLimit, { consumers }: QueueState, isFirst = false): number {
  return (consumers === 0 || isFirst && used === 0 ? max : Math.ceil(max / 2)) - used;
}

/**
 * Bounds the unknown size of a queue by the messages that the move has stored since it was empty.
 */
export class StoredSizes {
  #count = 0;
  #bytes = 0;
  #largest = 0;

  add(messages: readonly Delivery[]): void {
    for (const { body: { length } } of messages) {
      this.#count++;
      this.#bytes += length;
      this.#largest = Math.max(this.#largest, length);
    }
  }

  bound(state: QueueState): QueueState {
    if (state.ready === 0) this.#count = this.#bytes = this.#largest = 0;
    const used = Math.min(this.#bytes, state.ready * this.#largest);
    const limits = state.limits
      .map((one) => one.used === Infinity && state.ready <= this.#count ? { ...one, used } : one);
    return { ...state, limits };
  }
}

/**
 * About how many messages of an average size fit. 1 means that the next may, depending on its size.
 */
export function capacityOf(state: QueueState, averageBytes: number): number {
  return Math.min(...state.limits.map((limit) => {
    const free = freeIn(limit, state);
    return free <= 0
      ? 0
      : Math.max(1, Math.floor(free / (limit.unit === "messages" ? 1 : averageBytes)));
  }));
}

/** How many of the first messages can be published together. */
export function fittingCount(
  messages: readonly Delivery[],
  queue: MovedQueue,
  state: QueueState,
): number {
  const ends = state.limits.map((limit) => {
    let total = 0;
    return messages.findIndex((message, at) => {
      // FlowMQ rounds the sizes within a batch up to their average.
      total += sizeIn(limit, message, queue) + (at > 0 && limit.unit !== "messages" ? 1 : 0);
      return total > freeIn(limit, state, at === 0);
    });
  });
  // If a queue rejects a message as too large, no later one may have overtaken it.
  const { messageBytesMax: max } = state;
  const large = max === 0 ? -1 : messages.findIndex((one) => storedBytesOf(one, queue) > max);
  return Math.min(messages.length, ...[...ends, large || 1].filter((end) => end >= 0));
}

/** The limit that a message exceeds even in an empty queue, if any. */
export function limitBelow(
  message: Delivery,
  queue: MovedQueue,
  state: QueueState,
): QueueLimit | undefined {
  return state.limits.find((limit) => sizeIn(limit, message, queue) > limit.max);
}

function sizeIn({ unit }: QueueLimit, message: Delivery, queue: MovedQueue): number {
  if (unit === "messages") return 1;
  return unit === "bodyBytes" ? message.body.length : storedBytesOf(message, queue);
}

export function describeLimit({ max, unit }: QueueLimit): string {
  return `${max} ${unit === "messages" ? unit : "bytes"}`;
}

/**
 * How many messages a queue lost while it stored some. Capacity should prevent any loss, but
 * another publisher can use it up, and a limit can change.
 *
 * @param mayExpire Whether messages have a TTL of their own.
 */
export function lossBetween(
  before: QueueState,
  after: QueueState,
  stored: number,
  mayExpire: boolean,
): number {
  const isUnused = before.consumers === 0 && after.consumers === 0;
  if (before.dropped !== undefined && after.dropped !== undefined) {
    // The count includes what consumers reject. A queue that was at its limit is still near it.
    const isNearLimit = after.limits.some(({ used, max }) => used > Math.ceil(max / 2));
    return isUnused || isNearLimit ? after.dropped - before.dropped : 0;
  }
  if (!after.mayDrop || !isUnused || after.ttlMs > 0 || mayExpire) return 0;
  return Math.max(0, before.ready + stored - after.ready);
}
