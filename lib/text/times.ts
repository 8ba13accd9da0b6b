/**
 * Parses and formats human-readable durations and times, and warns about times that look wrong.
 *
 * The parsers throw a `SyntaxError` whose message completes "cannot use --flag VALUE: ". A time
 * without a zone is local time.
 *
 * @module
 */

import { parseDecimal } from "./decimals.ts";

const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 };

/** The shortest name of a unit. */
type Unit = keyof typeof UNIT_MS;

/** All names of each unit. */
const UNIT_NAMES: Readonly<Record<Unit, RegExp>> = {
  ms: /^(ms|msecs?|millis|milliseconds?)$/i,
  s: /^(s|secs?|seconds?)$/i,
  // Not "M" alone, which could mean months.
  m: /^(m|[mM][iI][nN]([sS]|[uU][tT][eE][sS]?)?)$/,
  h: /^(h|hrs?|hours?)$/i,
  d: /^(d|days?)$/i,
  w: /^(w|wks?|weeks?)$/i,
};

/** The lookbehind avoids a new attempt at each digit of a number, which takes quadratic time. */
const PART = /((?<!\d)\d+(?:\.\d+)?|\.\d+)\s*([a-zµ]+)/gi;

/**
 * Parses a duration such as `500ms`, `2.5s`, `10min`, `1h30m`, `1 hour`, `1w` or `PT5M`. Zero needs
 * no unit.
 *
 * @throws {SyntaxError} If the duration is invalid or has no unit.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(parseDuration("1m30s"), 90_000);
 * assertEquals(parseDuration("1 hour"), 3_600_000);
 * ```
 */
export function parseDuration(text: string): number {
  const trimmed = text.trim();
  if (/^0+(\.0+)?$/.test(trimmed)) return 0;
  if (/^\d+(\.\d+)?$/.test(trimmed)) {
    throw new SyntaxError(`it needs a unit, such as ${trimmed}s or ${trimmed}m`);
  }
  const parts = [...fromIsoDuration(trimmed).matchAll(PART)];
  const rest = fromIsoDuration(trimmed).replaceAll(PART, "").replaceAll(/[\s,]|\band\b/g, "");
  if (parts.length === 0 || rest !== "") {
    throw new SyntaxError("expected a duration with a unit, such as 500ms, 10s, 2m or 1h30m");
  }
  let ms = 0;
  for (const [, number, name] of parts) {
    // Programs print durations such as `1.234s`, without trailing zeros, or in ISO 8601.
    const isFraction = !number!.endsWith("0") || trimmed.startsWith("P");
    ms += (isFraction ? Number(number) : parseDecimal(number!)) * UNIT_MS[unitOf(name!, number!)];
  }
  if (ms > Number.MAX_SAFE_INTEGER) throw new SyntaxError("the duration is too long");
  // Zero often means "forever", so never round a positive duration down to it.
  return ms > 0 ? Math.max(1, Math.round(ms)) : 0;
}

/** Converts an ISO 8601 duration: `PT1H30M` becomes `1h30m`. */
function fromIsoDuration(text: string): string {
  const iso = /^P(?=[\dT])(\d+W)?(\d+D)?(?:T(?=\d)(\d+H)?(\d+M)?(\d+(?:\.\d+)?S)?)?$/.exec(text);
  return iso === null ? text : iso.slice(1).join("").toLowerCase();
}

function unitOf(name: string, number: string): Unit {
  const unit = (Object.keys(UNIT_NAMES) as Unit[]).find((one) => UNIT_NAMES[one].test(name));
  if (unit !== undefined) return unit;
  if (name === "M") throw new SyntaxError(`write ${number}m for minutes, or ${number}min`);
  if (/^(mo|months?|y|yrs?|years?)$/i.test(name)) {
    throw new SyntaxError("months and years differ in length: write days, such as 30d or 365d");
  }
  if (/^([nµu]s|(micro|nano)seconds?)$/i.test(name)) {
    throw new SyntaxError("the smallest unit is the millisecond, ms");
  }
  throw new SyntaxError(
    `${JSON.stringify(name)} is not a valid time unit: use ms, s, m, h, d or w`,
  );
}

/**
 * Formats a duration for {@linkcode parseDuration}.
 *
 * @param like A duration that the user typed. Its last unit is used if that gives a whole number.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(writeDuration(30_000), "30s");
 * assertEquals(writeDuration(90_000), "90s");
 * assertEquals(writeDuration(86_400_000, "36 hours"), "24h");
 * ```
 */
export function writeDuration(ms: number, like = ""): string {
  const name = [...fromIsoDuration(like.trim()).matchAll(PART)].at(-1)?.[2] ?? "";
  const units: Unit[] = ["d", "h", "m", "s"];
  const typed = (Object.keys(UNIT_NAMES) as Unit[]).filter((one) => UNIT_NAMES[one].test(name));
  const unit = [...typed, ...units].find((one) => ms > 0 && ms % UNIT_MS[one] === 0) ?? "ms";
  return `${ms / UNIT_MS[unit]}${unit}`;
}

const DATE = /(?:(\d{4})-(\d\d)-(\d\d)(?:(?:T| +)(?=\d)|$))?/;
const CLOCK = /(?:(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?: *(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?))?)?/;
const TIME = new RegExp(`^(?=.)${DATE.source}${CLOCK.source}$`, "i");

/** The parsed components of a time. */
interface TimeParts {
  /** Year, month and day; `undefined` if there is only a time of day. */
  readonly date: readonly [number, number, number] | undefined;
  /** The time of day: milliseconds since midnight. */
  readonly clockMs: number;
  /** The offset from UTC, or `undefined` for local time. */
  readonly offsetMs: number | undefined;
}

function readTime(text: string): TimeParts | undefined {
  const match = TIME.exec(text.trim());
  if (match === null) return undefined;
  const [, year, month, day, hours = "0", minutes = "0", seconds = "0", fraction = "0", zone] =
    match;
  const clockMs = Number(hours) * UNIT_MS.h + Number(minutes) * UNIT_MS.m +
    Number(seconds) * UNIT_MS.s + Math.floor(Number(`0.${fraction}`) * 1_000);
  // With a date, 24:00 is the end of that day.
  const endMs = year === undefined ? UNIT_MS.d - 1 : UNIT_MS.d;
  if (Number(minutes) > 59 || Number(seconds) > 59 || clockMs > endMs) return undefined;
  const offsetMs = zone === undefined ? undefined : offsetOf(zone);
  if (year === undefined) return { date: undefined, clockMs, offsetMs };
  const date = [Number(year), Number(month), Number(day)] as const;
  const days = new Date(Date.UTC(date[0], date[1], 0)).getUTCDate();
  if (date[1] < 1 || date[1] > 12) throw new SyntaxError(`there is no month ${month}`);
  if (date[2] < 1 || date[2] > days) {
    throw new SyntaxError(`there is no such day: ${year}-${month} has ${days} days`);
  }
  return { date, clockMs, offsetMs };
}

function offsetOf(zone: string): number {
  const match = /^([+-])(\d\d):?(\d\d)?$/.exec(zone);
  if (match === null) return 0;
  const [, sign, hours, minutes = "0"] = match;
  return (sign === "-" ? -1 : 1) * (Number(hours) * UNIT_MS.h + Number(minutes) * UNIT_MS.m);
}

/**
 * Converts a parsed time to a timestamp, `days` later. Without a date, it uses the day of `nowMs`.
 */
function toTimestamp({ date, clockMs, offsetMs }: TimeParts, nowMs: number, days = 0): number {
  if (offsetMs !== undefined) {
    const today = Math.floor((nowMs + offsetMs) / UNIT_MS.d) * UNIT_MS.d;
    const midnight = date === undefined ? today : Date.UTC(date[0], date[1] - 1, date[2]);
    return midnight + days * UNIT_MS.d + clockMs - offsetMs;
  }
  const now = new Date(nowMs);
  const [year, month, day] = date ?? [now.getFullYear(), now.getMonth() + 1, now.getDate()];
  // Let `Date` resolve the time of day. Adding milliseconds to midnight would be wrong on days with
  // a daylight saving change.
  const minutes = Math.floor(clockMs / UNIT_MS.m);
  return new Date(year, month - 1, day + days, 0, minutes, 0, clockMs % UNIT_MS.m).getTime();
}

/**
 * Parses a time such as `2027-01-31T18:00`, `2027-01-31 18:00:30.5` or `2027-01-31T18:00+0100`.
 * `2027-01-31` means the start of that day, and `9:00` means the next 9:00.
 *
 * @throws {SyntaxError} If the time is invalid, or the day does not exist.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(parseTime("2027-01-31T18:00+01:00", 0), Date.UTC(2027, 0, 31, 17));
 * ```
 */
export function parseTime(text: string, nowMs: number): number {
  const time = readTime(text);
  if (time === undefined) {
    throw new SyntaxError(
      timeFormatHint(text) ??
        "expected a time, such as 2027-01-31T18:00, 2027-01-31T18:00Z or 18:00",
    );
  }
  const ms = toTimestamp(time, nowMs);
  return time.date === undefined && ms <= nowMs ? toTimestamp(time, nowMs, 1) : ms;
}

/**
 * Parses a time in the past. Like {@linkcode parseTime}, but `9:00` means the most recent 9:00.
 * Also accepts a relative time, such as `10m` or `2 hours ago`.
 *
 * @throws {SyntaxError} If the text is neither a time nor a duration.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(parsePastTime("1m", 100_000), 40_000);
 * assertEquals(parsePastTime("1970-01-01T00:01Z", 100_000), 60_000);
 * ```
 */
export function parsePastTime(text: string, nowMs: number): number {
  const time = readTime(text);
  if (time !== undefined) {
    const ms = toTimestamp(time, nowMs);
    return Math.max(0, time.date === undefined && ms > nowMs ? toTimestamp(time, nowMs, -1) : ms);
  }
  const otherMs = parseDateFallback(text);
  if (otherMs !== undefined) return Math.max(0, otherMs);
  try {
    return Math.max(0, nowMs - parseDuration(text.replace(/\s+ago\s*$/i, "")));
  } catch {
    throw new SyntaxError(
      timeFormatHint(text) ??
        "expected a time such as 2026-01-31T12:00Z, or 10m for 10 minutes ago",
    );
  }
}

/**
 * Falls back to `Date.parse()` for text that starts with a date: `2026-01-31 10:00 pm`, `2026-01-31
 * 10:00 PST`, `2026-01-31Z`.
 */
function parseDateFallback(text: string): number | undefined {
  // Validate the day first, because `Date.parse()` would roll a nonexistent day over into the next
  // month.
  if (!/^\d{4}-\d\d-\d\d\D/.test(text) || readTime(text.slice(0, 10)) === undefined) {
    return undefined;
  }
  const ms = Date.parse(text);
  return Number.isNaN(ms) ? undefined : ms;
}

/** Suggests the right format for a time that is written in another common format. */
function timeFormatHint(text: string): string | undefined {
  const trimmed = text.trim();
  // Seconds or milliseconds since 1970, in the years 2001 to 2286.
  if (/^\d{10}$|^\d{13}$/.test(trimmed)) {
    const ms = Number(trimmed) * (trimmed.length === 10 ? 1_000 : 1);
    return `expected a date, not a Unix timestamp: use ${new Date(ms).toISOString()}`;
  }
  if (/^\d{1,4}[./-]\d{1,2}[./-]\d{1,4}\b/.test(trimmed) && !/^\d{4}-\d\d-\d\d/.test(trimmed)) {
    return "expected a date as YYYY-MM-DD, such as 2027-01-31";
  }
  return undefined;
}

/** Whether a time for {@linkcode parseTime} is in local time, because it has no zone. */
export function isLocalTime(text: string): boolean {
  const match = TIME.exec(text.trim());
  return match !== null && match.at(-1) === undefined;
}

/**
 * A time up to this far in the past counts as now, because clocks differ and users omit seconds.
 */
const PAST_TOLERANCE_MS = 60_000;

/**
 * A timestamp between these two is probably in seconds: read as milliseconds, it would be before
 * 1973.
 */
const YEAR_2000_S = 946_684_800;
const YEAR_1973_MS = 100_000_000_000;

/**
 * Warns about a time that is probably a mistake: it is in the past, or in seconds instead of
 * milliseconds. A message with such a time would be due immediately.
 *
 * @returns A warning, or `undefined` if the time is fine. Zero is fine, and means "immediately".
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const now = Date.UTC(2027, 0, 31);
 * assertEquals(
 *   suspiciousTimeWarning(1893456000, now),
 *   "1893456000 looks like seconds, but is read as milliseconds since 1970: " +
 *     "for 2030-01-01T00:00:00.000Z, use 1893456000000",
 * );
 * assertEquals(
 *   suspiciousTimeWarning(Date.UTC(2026, 0, 31), now),
 *   "2026-01-31T00:00:00.000Z is in the past: the message is due immediately",
 * );
 * assertEquals(suspiciousTimeWarning(now + 1, now), undefined);
 * ```
 */
export function suspiciousTimeWarning(ms: number, nowMs: number): string | undefined {
  if (ms === 0 || !(ms < nowMs - PAST_TOLERANCE_MS)) return undefined;
  if (ms >= YEAR_2000_S && ms < YEAR_1973_MS) {
    const intendedMs = Math.round(ms * 1_000);
    return `${ms} looks like seconds, but is read as milliseconds since 1970: for ` +
      `${new Date(intendedMs).toISOString()}, use ${intendedMs}`;
  }
  const time = new Date(ms);
  if (Number.isNaN(time.getTime())) return undefined;
  return `${time.toISOString()} is in the past: the message is due immediately`;
}
