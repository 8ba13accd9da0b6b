/**
 * Computes the due times of schedules.
 *
 * Only the leader does this, with its own time zone database, and writes the results to the log.
 * Replicas therefore agree even if their databases differ.
 *
 * @module
 */

import type { Schedule, ScheduleTiming } from "../../queue/mod.ts";
import { CronTimes } from "./cron_times.ts";
import { TimeZone } from "./time_zone.ts";

/** An invalid cron expression or time zone. The message is for users. */
export class ScheduleError extends Error {
  override name = "ScheduleError";
}

/**
 * After the clock is set back, a due time that already fired is not fired again if it is at most
 * this far ahead, because clocks are often corrected by a few seconds.
 */
const EARLY_MS_MAX = 60_000;

/** The times of one schedule. */
export class ScheduleTimes {
  readonly #timing: ScheduleTiming;
  readonly #cron: CronTimes | undefined;

  /**
   * @param timing When the schedule is due.
   * @throws {ScheduleError} If it is invalid.
   *
   * @example
   * ```ts
   * import { assertEquals } from "@std/assert";
   *
   * const times = new ScheduleTimes({ cron: "30 6 * * 1-5", timeZone: "UTC" });
   * const friday = Date.UTC(2026, 4, 1, 12);
   * assertEquals(times.after(friday), Date.UTC(2026, 4, 4, 6, 30));
   * ```
   */
  constructor(timing: ScheduleTiming) {
    this.#timing = timing;
    this.#cron = "cron" in timing ? parseCron(timing.cron, timing.timeZone) : undefined;
  }

  /** The first due time after a moment, in milliseconds since 1970; 0 if there is none. */
  after(ms: number): number {
    if ("everyMs" in this.#timing) return ms + this.#timing.everyMs;
    const nextMs = this.#cron!.after(ms);
    return nextMs === Infinity ? 0 : nextMs;
  }

  /**
   * Finds the due time to fire: the latest one up to now, which stands in for any missed ones.
   *
   * @param dueMs A due time that has passed.
   * @returns The newest due time, and the one after it; 0 if there is none.
   */
  upTo(dueMs: number, nowMs: number): { readonly dueMs: number; readonly nextMs: number } {
    const newestMs = "everyMs" in this.#timing
      ? nowMs - (nowMs - dueMs) % this.#timing.everyMs
      : this.#newest(dueMs, nowMs);
    return { dueMs: newestMs, nextMs: this.after(newestMs) };
  }

  /**
   * Recomputes a due time that is too far ahead because the cluster clock went back.
   *
   * @param nextMs The stored due time.
   * @param lastMs The last due time fired, which may also be in the future.
   */
  replan({ nextMs, lastMs }: Pick<Schedule, "nextMs" | "lastMs">, nowMs: number): number {
    const sinceMs = lastMs - nowMs <= EARLY_MS_MAX ? Math.max(lastMs, nowMs) : nowMs;
    if (!("everyMs" in this.#timing)) return this.after(sinceMs);
    // Keep the phase of `nextMs`.
    const { everyMs } = this.#timing;
    return sinceMs + everyMs - remainder(sinceMs - nextMs, everyMs);
  }

  /** Finds the latest due time by binary search, because very many may have passed. */
  #newest(dueMs: number, nowMs: number): number {
    let found = dueMs;
    const second = this.after(dueMs);
    if (second === 0 || second > nowMs) return dueMs;
    // No due time lies between `high` and now. Cron has a resolution of one second.
    let high = nowMs - nowMs % 1_000;
    while (found < high) {
      const middle = found + Math.floor((high - found) / 2_000) * 1_000;
      const next = this.after(middle);
      if (next !== 0 && next <= nowMs) found = next;
      else high = middle;
    }
    return found;
  }
}

/** The remainder of a division, never negative. */
function remainder(value: number, divisor: number): number {
  return ((value % divisor) + divisor) % divisor;
}

function parseCron(cron: string, timeZone: string): CronTimes {
  const zone = findTimeZone(timeZone);
  // Reject a single word, which the cron library would parse as a one-time date.
  const isMoment = !cron.trim().startsWith("@") && !/\s/.test(cron.trim());
  if (isMoment) {
    throw invalidCron(cron, "expected five fields (minute, hour, day, month, weekday), or six");
  }
  try {
    return new CronTimes(cron, zone);
  } catch (error) {
    throw invalidCron(cron, (error as Error).message.replace(/^CronPattern: /, ""));
  }
}

function findTimeZone(name: string): TimeZone {
  try {
    return TimeZone.of(name);
  } catch {
    throw new ScheduleError(
      `Unknown time zone ${JSON.stringify(name)}: expected a name such as ` +
        "Europe/Berlin, an offset such as +02:00, or UTC",
    );
  }
}

function invalidCron(cron: string, why: string): ScheduleError {
  return new ScheduleError(`Cannot read the cron expression ${JSON.stringify(cron)}: ${why}`);
}
