/**
 * Computes the due times of a cron expression in a time zone with daylight saving time.
 *
 * The cron library is used only to find the next matching local time, ignoring offset changes. Its
 * own time zone support has a bug: for a repeated hour, it always picks the first occurrence.
 * Called during the second, it returns a time in the past, and a caller that iterates from there
 * loops forever.
 *
 * The rules are those of cron. An expression with fixed times fires once at each, even if the local
 * clock repeats or skips that time. A repeating expression, such as every ten minutes, follows the
 * local clock.
 *
 * @module
 */

import { Cron } from "npm:croner@11.2.3";
import type { ClockChange, TimeZone } from "./time_zone.ts";

/** The crontab's aliases for common expressions. */
export const CRON_ALIASES: ReadonlyMap<string, string> = new Map([
  ["@hourly", "0 * * * *"],
  ["@daily", "0 0 * * *"],
  ["@midnight", "0 0 * * *"],
  ["@weekly", "0 0 * * 0"],
  ["@monthly", "0 0 1 * *"],
  ["@yearly", "0 0 1 1 *"],
  ["@annually", "0 0 1 1 *"],
]);

/**
 * The default year range. It bounds the library's search for a date that never occurs, such as
 * February 30.
 */
const YEARS = "1970-2199";

/**
 * By the position of a day field: the range that replaces `?`, or a wildcard in a list (`*,5`). The
 * library would ignore that field, while stored schedules fire on the days of either field.
 */
const DAY_RANGES = [[3, "1-31"], [5, "0-6"]] as const;

const HOUR_MS = 60 * 60 * 1_000;

/** How far ahead to search for offset changes. */
const NEAR_MS = 48 * HOUR_MS;

/**
 * A parsed expression takes over 80 KiB, for the library's table of years. Schedules therefore keep
 * only the text, and this many recently parsed expressions are shared.
 */
const PARSED_MAX = 32;

const parsed = new Map<string, Cron>();

function parse(pattern: string): Cron {
  let cron = parsed.get(pattern);
  if (cron !== undefined) return cron;
  // The library works on local times as if they were UTC.
  parsed.set(pattern, cron = new Cron(pattern, { utcOffset: 0, paused: true }));
  if (parsed.size > PARSED_MAX) parsed.delete(parsed.keys().next().value!);
  return cron;
}

/** The due times of one expression. */
export class CronTimes {
  readonly #pattern: string;
  readonly #zone: TimeZone;
  /** Whether the expression matches every hour of the day. */
  readonly #isHourly: boolean;
  /**
   * Whether the second, minute or hour field is a wildcard or a full range, with or without a step.
   */
  readonly #isRepeating: boolean;

  /**
   * @param expression Five crontab fields, with optional leading seconds and trailing year.
   * @throws {TypeError} If the library cannot parse the expression.
   */
  constructor(expression: string, zone: TimeZone) {
    const text = expression.trim();
    const fields = (CRON_ALIASES.get(text.toLowerCase()) ?? text).split(/\s+/);
    if (fields.length === 5) fields.unshift("0");
    if (fields.length === 6) fields.push(YEARS);
    for (const [at, range] of DAY_RANGES) {
      const field = fields[at] ?? "*";
      if (field !== "*") fields[at] = field.replaceAll(/(?<=^|,)[*?](?=,|$)/g, range);
    }
    this.#pattern = fields.join(" ");
    parse(this.#pattern);
    this.#zone = zone;
    const clock = fields.slice(0, 3);
    this.#isHourly = /^([*?](\/1)?|0-23)$/.test(clock[2]!);
    this.#isRepeating = clock.some((field) => /^([*?]|0-59|0-23)/.test(field));
  }

  /** The first due time after a moment; `Infinity` if there is none. */
  after(ms: number): number {
    let fromMs = ms;
    let offsetMs = this.#zone.offsetMs(ms);
    /** The local time after which to search. */
    let localMs = ms + offsetMs;
    /** The single due time that replaces those skipped by a forward change. */
    let substituteMs = Infinity;

    const last = this.#zone.changeAfter(ms - NEAR_MS / 2);
    if (last !== undefined && last.atMs <= ms) {
      const skippedMs = this.#skippedBy(last);
      if (skippedMs > ms) substituteMs = skippedMs;
      if (!this.#isRepeating) localMs = Math.max(localMs, last.atMs + last.beforeMs - 1);
    }
    while (true) {
      const nextMs = this.#nextLocalTime(localMs) - offsetMs;
      const change = this.#zone.changeAfter(fromMs);
      if (change !== undefined && change.atMs <= nextMs) {
        const { atMs, beforeMs, afterMs } = change;
        substituteMs = Math.min(substituteMs, this.#skippedBy(change));
        const isBack = afterMs < beforeMs;
        localMs = atMs + (isBack && !this.#isRepeating ? beforeMs : afterMs) - 1;
        fromMs = atMs;
        offsetMs = afterMs;
      } else if (nextMs <= fromMs + NEAR_MS || substituteMs <= nextMs) {
        return Math.min(nextMs, substituteMs);
      } else {
        // Skip ahead to shortly before the match, because nothing is due until then, whatever
        // offset changes lie in between.
        fromMs = nextMs - NEAR_MS * 3 / 4;
        offsetMs = this.#zone.offsetMs(fromMs);
        localMs = fromMs + offsetMs;
      }
    }
  }

  /** The first due time that a forward change skips, shifted by the size of the change. */
  #skippedBy({ atMs, beforeMs, afterMs }: ClockChange): number {
    if (this.#isHourly || afterMs < beforeMs) return Infinity;
    const localMs = this.#nextLocalTime(atMs + beforeMs - 1);
    return localMs < atMs + afterMs ? localMs - beforeMs : Infinity;
  }

  /** The next matching local time, in milliseconds since local 1970. */
  #nextLocalTime(localMs: number): number {
    let nextMs = this.#nextMatch(localMs);
    if (nextMs === Infinity) return nextMs;
    // The library treats February 30 as March 2 and continues from there, so also check from March
    // 1.
    for (let ms = marchAfter(localMs); ms <= nextMs; ms = marchAfter(ms)) {
      nextMs = Math.min(nextMs, this.#nextMatch(ms - 1));
    }
    return nextMs;
  }

  #nextMatch(localMs: number): number {
    try {
      return parse(this.#pattern).nextRun(new Date(localMs))?.getTime() ?? Infinity;
    } catch (error) {
      // The library recurses for each month without such a day, and can overflow the stack.
      if (error instanceof RangeError) return Infinity;
      throw error;
    }
  }
}

function marchAfter(ms: number): number {
  const year = new Date(ms).getUTCFullYear();
  const march = Date.UTC(year, 2);
  return march > ms ? march : Date.UTC(year + 1, 2);
}
