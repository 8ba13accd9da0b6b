/**
 * Formats numbers and times for display.
 *
 * @module
 */

const whole = new Intl.NumberFormat("en");
const short = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });

export function count(value: number): string {
  return whole.format(value);
}

/**
 * Abbreviates counts of 10,000 or more, as in `45.7K`, for places where the exact number does not
 * matter.
 */
export function compactCount(value: number): string {
  return value < 10_000 ? whole.format(value) : short.format(value);
}

/**
 * Formats a rate in messages per second.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals([0, 0.25, 3.21, 12.7, 45_678].map(rate), ["0", "0.3", "3.2", "13", "45.7K"]);
 * ```
 */
export function rate(value: number): string {
  return value < 10 ? String(Math.round(value * 10) / 10) : compactCount(Math.round(value));
}

/** `1 message`, `2 messages`. */
export function pluralize(value: number, one: string, more = `${one}s`): string {
  return `${count(value)} ${value === 1 ? one : more}`;
}

export function bytes(value: number): string {
  if (value < 1_000) return pluralize(value, "byte");
  const units = ["kB", "MB", "GB", "TB", "PB"];
  let size = value / 1_000;
  let unit = 0;
  for (; size >= 999.5 && unit < units.length - 1; unit++) size /= 1_000;
  return `${size < 10 ? size.toFixed(1) : Math.round(size)} ${units[unit]}`;
}

/** Formats a size that may be unknown. */
export function size(value: number | null | undefined): string {
  return typeof value === "number" ? bytes(value) : "–";
}

const UNITS = [["d", 86_400_000], ["h", 3_600_000], ["min", 60_000], ["s", 1_000]] as const;

/**
 * Formats a duration in a single unit.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals([400, 59_000, 5_400_000, 200_000_000].map(formatDuration), ["now", "59 s", "1 h", "2 d"]);
 * ```
 */
export function formatDuration(ms: number): string {
  for (const [unit, unitMs] of UNITS) {
    if (ms >= unitMs) return `${Math.floor(ms / unitMs)} ${unit}`;
  }
  return "now";
}

/** Formats an age without "ago", for places that are already labeled as an age. */
export function age(at: string | undefined, nowMs: number): string {
  return at === undefined ? "–" : formatDuration(nowMs - Date.parse(at));
}

/** Formats the time since a past event. */
export function ago(at: string, nowMs = Date.now()): string {
  const ms = nowMs - Date.parse(at);
  return ms < 1_000 ? "now" : `${formatDuration(ms)} ago`;
}

/** Formats the time until a future event. */
export function until(at: string, nowMs = Date.now()): string {
  const ms = Date.parse(at) - nowMs;
  return ms < 1_000 ? "now" : `in ${formatDuration(ms)}`;
}

const clock = new Intl.DateTimeFormat("en-GB", { timeStyle: "long" });
const day = new Intl.DateTimeFormat("en-GB", {
  weekday: "short",
  day: "numeric",
  month: "short",
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
  timeZoneName: "short",
});

/** Formats a time in the local time zone, omitting the date if it is today. */
export function formatTime(at: string): string {
  const date = new Date(at);
  return date.toDateString() === new Date().toDateString() ? clock.format(date) : day.format(date);
}

/**
 * A key that sorts the numbers in a name by value. Comparing keys is much faster than
 * `Intl.Collator`.
 *
 * @example
 * ```ts
 * import { assert } from "@std/assert";
 *
 * assert(naturalKey("tenant-2") < naturalKey("tenant-10"));
 * ```
 */
export function naturalKey(name: string): string {
  return name.replace(/\d+/g, (digits) => digits.padStart(20, "0"));
}
