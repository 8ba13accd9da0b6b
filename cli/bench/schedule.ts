/**
 * When each message is due in an open loop: at an even rate, whatever became of the ones before.
 *
 * A loop that waits for an answer before it sends again measures a slow second once, however many
 * messages would have suffered from it (coordinated omission). Here a message that could not be sent
 * in time is sent late, and its latency counts from the time at which it was due.
 *
 * @module
 */

import { sleep } from "../terminal/waiting.ts";

/** The time as the loop sees it. */
export interface ScheduleClock {
  /** A monotonic time in milliseconds. */
  now(): number;
  /** Waits, perhaps longer than it was asked to; the signal ends the wait. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
}

/** The time of this machine. */
const realTime: ScheduleClock = { now: () => performance.now(), sleep };

/** What is to be sent. */
export interface Pace {
  readonly ratePerSecond: number;
  readonly messages: number;
  /** Stops sending. */
  readonly signal?: AbortSignal;
  readonly clock?: ScheduleClock;
}

/**
 * Sends messages when they are due.
 *
 * @param send Gets the number of the message and the time at which it was due; must not wait.
 * @returns How many were sent, once the last one is.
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
