/**
 * Rejects a new timing that users or other schedulers read in two ways. Stored timings are not
 * checked, so that they keep their due times, and each has an unambiguous form.
 *
 * @module
 */

import type { ScheduleTiming } from "../../queue/mod.ts";
import { CronFieldError, WEEKDAY_NUMBER, withWeekdayNames } from "./cron_fields.ts";
import { ScheduleError } from "./schedule_times.ts";

/**
 * @param read The normalized form of `given`.
 * @throws {CronFieldError} If the expression is ambiguous.
 * @throws {ScheduleError} If the time zone is ambiguous.
 */
export function rejectAmbiguous(
  given: { readonly cron: string; readonly timeZone: string },
  read: ScheduleTiming,
): void {
  if ("everyMs" in read) {
    if (given.timeZone === "UTC" && !given.cron.includes("TZ=")) return;
    throw new CronFieldError(
      "an interval has no time zone: remove the zone, or write a time of day, such as 0 9 * * *",
    );
  }
  rejectUnclearWeekday(given.cron);
  rejectUnclearDays(read.cron);
  rejectAbbreviation(read.timeZone);
  rejectInvertedSign(read.timeZone);
}

/** Rewrites a stored timing so that it has the same due times, and a new schedule can have it. */
export function unambiguous(timing: ScheduleTiming): ScheduleTiming {
  if ("everyMs" in timing) return timing;
  const { cron, timeZone } = timing;
  return {
    cron: withWeekdayNames(readingsOfDays(cron)?.either ?? cron),
    timeZone: isAbbreviation(timeZone) ? placeOf(timeZone) : offsetOf(timeZone) ?? timeZone,
  };
}

/** Quartz always has a `?` among its seven fields, and other libraries have seven without one. */
function rejectUnclearWeekday(cron: string): void {
  const fields = cron.trim().split(/\s+/).filter((field) => !field.includes("TZ="));
  if (fields.length !== 7 || fields.includes("?") || /^cron/i.test(fields[0]!)) return;
  if (fields[5]!.search(WEEKDAY_NUMBER) === -1) return;
  throw new CronFieldError(
    "Sunday is day 1 in Quartz, but day 0 in crontab: use the day's name, such as MON",
  );
}

function rejectUnclearDays(cron: string): void {
  const readings = readingsOfDays(cron);
  if (readings === undefined) return;
  throw new CronFieldError(
    "schedulers disagree on whether both day fields must match: " +
      `use "${readings.both}" for both, as in crontab, or "${readings.either}" for either`,
  );
}

/**
 * If a day field starts with `*`, cron requires both day fields to match. Most libraries, and
 * stored schedules, require only one of them, unless a field is a plain `*`.
 */
function readingsOfDays(cron: string): { both: string; either: string } | undefined {
  const fields = cron.split(" ");
  const at = fields.length === 5 ? 2 : 3;
  const [day = "*", , weekday = "*"] = fields.slice(at);
  if (day === "*" || weekday === "*" || weekday.startsWith("+")) return undefined;
  if (!day.startsWith("*") && !weekday.startsWith("*")) return undefined;
  const both = fields.with(at + 2, `+${weekday}`);
  const either = fields.with(at, day.replace("*", "1-31"))
    .with(at + 2, weekday.replace("*", "0-6"));
  return { both: both.join(" "), either: either.join(" ") };
}

function isAbbreviation(timeZone: string): boolean {
  return /^[a-z]{3}$/i.test(timeZone) && !/^(UTC|GMT)$/i.test(timeZone);
}

/** The place that an abbreviation stands for. An unknown one is left to be rejected. */
function placeOf(timeZone: string): string {
  try {
    return new Intl.DateTimeFormat("en", { timeZone }).resolvedOptions().timeZone;
  } catch {
    return timeZone;
  }
}

/**
 * `Intl` assigns each abbreviation to one place: BST is Bangladesh, and EST is Panama, which has no
 * daylight saving time.
 */
function rejectAbbreviation(timeZone: string): void {
  if (!isAbbreviation(timeZone)) return;
  throw new ScheduleError(
    `Ambiguous time zone ${JSON.stringify(timeZone)}: use the name of a place, such as ` +
      "Europe/London or America/New_York, or an offset, such as +01:00",
  );
}

/** The offset of a zone such as `Etc/GMT+5`, whose sign is inverted, as in POSIX. */
function offsetOf(timeZone: string): string | undefined {
  const [, sign, hours] = /^Etc\/GMT([+-])([1-9]\d?)$/i.exec(timeZone) ?? [];
  return hours && `${sign === "+" ? "-" : "+"}${hours.padStart(2, "0")}:00`;
}

function rejectInvertedSign(timeZone: string): void {
  const offset = offsetOf(timeZone);
  if (offset === undefined) return;
  throw new ScheduleError(
    `Ambiguous time zone ${
      JSON.stringify(timeZone)
    }: its sign is inverted, so it means UTC${offset}. ` +
      `Use an offset, such as ${offset}, or the name of a place`,
  );
}
