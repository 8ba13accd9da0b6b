/**
 * Open-loop scheduling: messages are due at a constant rate, regardless of earlier responses.
 *
 * A loop that waits for each response records a stall only once, however many messages it would
 * have delayed (coordinated omission). Here, a message that misses its slot is sent late, and its
 * latency counts from its due time.
 *
 * @module
 */

import { sleep } from "../terminal/waiting.ts";

export interface ScheduleClock {
  /** Monotonic time in milliseconds. */
  now(): number;
  /** Sleeps, possibly longer than requested. The signal ends the sleep early. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
}

const realTime: ScheduleClock = { now: () => performance.now(), sleep };

export interface Pace {
  readonly ratePerSecond: number;
  readonly messages: number;
  readonly signal?: AbortSignal;
  readonly clock?: ScheduleClock;
}

/**
 * Sends each message at its due time.
 *
 * @param send Receives the message number and its due time. Must not block.
 * @returns The number of messages sent.
 */
export async function sendOnSchedule(
  { ratePerSecond, messages, signal, clock = realTime }: Pace,
  send: (number: number, dueAt: number) => void,
): Promise<number> {
  const startedAt = clock.now();
  const intervalMs = 1_000 / ratePerSecond;
  for (let number = 0; number < messages; number++) {
    const dueAt = startedAt + number * intervalMs;
    for (let now = clock.now(); now < dueAt && !signal?.aborted; now = clock.now()) {
      await clock.sleep(dueAt - now, signal);
    }
    if (signal?.aborted) return number;
    send(number, dueAt);
  }
  return messages;
}
