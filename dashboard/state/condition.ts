/**
 * How a queue stands, by its live numbers alone: most queues explain themselves, and nobody has to ask the cluster.
 *
 * @module
 */

import { deadLetterQueueOf, isDeadLetterQueue } from "../../queue/format/queue_name.ts";
import type { LiveQueue } from "./live.ts";

/**
 * - `paused`: somebody has paused it;
 * - `noConsumer`: messages are ready, and nobody consumes;
 * - `stuck`: messages are ready, there are consumers, and nothing is acked: the cluster knows why;
 * - `moving`: messages come or go;
 * - `atWork`: consumers have messages, and the next ack is still to come;
 * - `delayed`: all messages wait for their time;
 * - `kept`: dead letters wait for somebody to decide;
 * - `empty`: nothing is in it.
 */
export type Condition =
  | "paused"
  | "noConsumer"
  | "stuck"
  | "moving"
  | "atWork"
  | "delayed"
  | "kept"
  | "empty";

/** Without an ack for so long, a queue with ready messages stands still. */
const STILL_MS = 5_000;

export function conditionOf(queue: LiveQueue, nowMs: number): Condition {
  const { paused, ready, leased, delayed, consumers, rates } = queue;
  if (paused) return "paused";
  if (ready > 0 && consumers === 0) return isForDeadLetters(queue) ? "kept" : "noConsumer";
  if (ready > 0 && nowMs - queue.movedAtMs >= STILL_MS) return "stuck";
  if (rates.acked > 0 || rates.published > 0) return "moving";
  if (ready + leased > 0) return "atWork";
  return delayed > 0 ? "delayed" : "empty";
}

/** Whether somebody should look: messages wait that nobody gets. */
export function standsStill(queue: LiveQueue, nowMs: number): boolean {
  const condition = conditionOf(queue, nowMs);
  return condition === "noConsumer" || condition === "stuck" ||
    condition === "paused" && queue.ready > 0;
}

export function isForDeadLetters({ name, forDeadLetters = false }: LiveQueue): boolean {
  return isDeadLetterQueue(name, { forDeadLetters });
}

/** The queue in which the dead letters of a queue are. One that was made for those of others has them itself. */
export function deadLetterPlaceOf(queue: LiveQueue): string {
  return queue.forDeadLetters === true ? queue.name : deadLetterQueueOf(queue.name, queue);
}

/** How many dead letters of a queue wait now. Queues that share a place for them share the number. */
export function deadLettersOf(
  queue: LiveQueue,
  queues: ReadonlyMap<string, LiveQueue>,
): number {
  if (queue.dead === 0 && queue.forDeadLetters !== true) return 0;
  const letters = queues.get(deadLetterPlaceOf(queue));
  return letters === undefined ? 0 : letters.ready + letters.leased + letters.delayed;
}

/** How many dead letters wait in all places for them. */
export function deadLettersWaiting(queues: ReadonlyMap<string, LiveQueue>): number {
  let waiting = 0;
  for (const queue of queues.values()) {
    if (isForDeadLetters(queue)) waiting += queue.ready + queue.leased + queue.delayed;
  }
  return waiting;
}
