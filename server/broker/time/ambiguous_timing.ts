/**
 * Rejects a new timing that users or other schedulers read in two ways. Stored timings are not
 * checked, so that they keep their due times.
 *
 * @module
 */

import type { ScheduleTiming } from "../../queue/mod.ts";
import { CronFieldError, WEEKDAY_NUMBER } from "./cron_fields.ts";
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

/**
 * If a day field starts with `*`, cron requires both day fields to match. Most libraries require
 * only one of them, unless a field is a plain `*`.
 */
function rejectUnclearDays(cron: string): void {
  const fields = cron.split(" ");
  const at = fields.length === 5 ? 2 : 3;
  const [day = "*", , weekday = "*"] = fields.slice(at);
  if (day === "*" || weekday === "*" || weekday.startsWith("+")) return;
  if (!day.startsWith("*") && !weekday.startsWith("*")) return;
  const both = fields.with(at + 2, `+${weekday}`);
  const either = fields.with(at, day.replace("*", "1-31"))
    .with(at + 2, weekday.replace("*", "0-6"));
  throw new CronFieldError(
    "schedulers disagree on whether both day fields must match: " +
      `use "${both.join(" ")}" for both, as in crontab, or "${either.join(" ")}" for either`,
  );
}

/**
 * `Intl` assigns each abbreviation to one place: BST is Bangladesh, and EST is Panama, which has no
 * daylight saving time.
 */
function rejectAbbreviation(timeZone: string): void {
  if (!/^[a-z]{3}$/i.test(timeZone) || /^(UTC|GMT)$/i.test(timeZone)) return;
  throw new ScheduleError(
    `Ambiguous time zone ${JSON.stringify(timeZone)}: use the name of a place, such as ` +
      "Europe/London or America/New_York, or an offset, such as +01:00",
  );
}
