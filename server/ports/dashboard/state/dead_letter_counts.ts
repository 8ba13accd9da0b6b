/**
 * Finds and counts the dead letters of queues, using the live counts.
 *
 * @module
 */

import {
  deadLetterQueueOf,
  isDeadLetterQueue,
  sourceQueueOf,
} from "../../../../format/queue_name.ts";
import type { LiveQueueStats } from "../../http/common/shapes.ts";

function isForDeadLetters(
  { name, forDeadLetters = false, deadLetterRoute = "discarded" }: LiveQueueStats,
): boolean {
  // A queue that routes its dead letters is an ordinary one, whatever its name.
  return deadLetterRoute === "discarded" && isDeadLetterQueue(name, { forDeadLetters });
}

/**
 * Whether an ordinary queue holds dead letters that a topic or `deadLetterForward` routed to it.
 */
export function isCollector(queue: LiveQueueStats): boolean {
  return queue.condition === "deadLetters" && !isForDeadLetters(queue);
}

/**
 * The queue that holds a queue's dead letters. For a dead-letter queue, this is the queue itself.
 */
export function deadLetterQueueNameOf(queue: LiveQueueStats): string {
  return queue.forDeadLetters === true ? queue.name : deadLetterQueueOf(queue.name, queue);
}

/**
 * How many dead letters of a queue wait now. In a shared dead-letter queue, this is an estimate.
 */
export function deadLetterCountOf(
  queue: LiveQueueStats,
  queues: ReadonlyMap<string, LiveQueueStats>,
): number {
  if (queue.dead === 0 && queue.forDeadLetters !== true) return 0;
  const letters = queues.get(deadLetterQueueNameOf(queue));
  const all = letters === undefined ? 0 : letters.ready + letters.leased + letters.delayed;
  const isShared = queue.forDeadLetters !== true && letters?.forDeadLetters === true;
  return isShared ? Math.min(all, queue.dead) : all;
}

/**
 * How many messages are in a queue's dead-letter queue, plus its default one, which it may have
 * used before. This is an upper bound for its dead letters, even if its own `dead` count was reset
 * by recreating it.
 */
export function messagesToSearch(
  queue: LiveQueueStats,
  queues: ReadonlyMap<string, LiveQueueStats>,
): number {
  const places = new Set([deadLetterQueueNameOf(queue)]);
  if (queue.forDeadLetters !== true) places.add(deadLetterQueueOf(queue.name));
  return [...places].reduce((sum, place) => {
    const { ready = 0, leased = 0, delayed = 0 } = queues.get(place) ?? {};
    return sum + ready + leased + delayed;
  }, 0);
}

/**
 * Whether a queue has dead letters. `X.dead` is counted only if its messages are not already
 * counted for `X`.
 */
export function hasDeadLetters(
  queue: LiveQueueStats,
  queues: ReadonlyMap<string, LiveQueueStats>,
): boolean {
  if (deadLetterCountOf(queue, queues) > 0 || isCollector(queue)) return true;
  if (!isForDeadLetters(queue) || queue.ready + queue.leased + queue.delayed === 0) return false;
  const origin = queues.get(sourceQueueOf(queue.name));
  return origin === undefined || deadLetterQueueNameOf(origin) !== queue.name ||
    deadLetterCountOf(origin, queues) === 0;
}

/** The total number of messages waiting in all dead-letter queues. */
export function totalDeadLetters(
  queues: ReadonlyMap<string, LiveQueueStats>,
  states: readonly ("ready" | "leased" | "delayed")[] = ["ready", "leased", "delayed"],
): number {
  let waiting = 0;
  for (const queue of queues.values()) {
    if (!isForDeadLetters(queue) && !isCollector(queue)) continue;
    for (const state of states) waiting += queue[state];
  }
  return waiting;
}
