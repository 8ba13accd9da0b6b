/**
 * Translates systemd calendar events, such as `Mon..Fri *-*-* 09:00`, into cron fields.
 *
 * @module
 */

import { CronFieldError } from "./cron_fields.ts";

/** systemd's shorthands, with their crontab equivalents. */
const SHORTHANDS: ReadonlyMap<string, string> = new Map([
  ["minutely", "* * * * *"],
  ["hourly", "@hourly"],
  ["daily", "@daily"],
  ["monthly", "@monthly"],
  ["quarterly", "0 0 1 1,4,7,10 *"],
  ["semiannually", "0 0 1 1,7 *"],
  ["yearly", "@yearly"],
  ["annually", "@yearly"],
]);

const WEEKDAYS = /^(sun|mon|tue|wed|thu|fri|sat)[a-z]*([.,-].*)?$/i;

/**
 * Parses a systemd calendar event. Returns fields for `readCronFields()` or an alias, plus the time
 * zone if it names one; `undefined` if the text is not a calendar event.
 *
 * @throws {CronFieldError} If cron cannot express it.
 */
export function readOnCalendar(
  text: string,
): { readonly cron: string; readonly timeZone?: string } | undefined {
  const word = SHORTHANDS.get(text.toLowerCase());
  if (word !== undefined) return { cron: word };
  if (/^weekly$/i.test(text)) {
    throw new CronFieldError(
      "weekly means Monday in systemd but Sunday in crontab: use 0 0 * * MON or @weekly",
    );
  }
  const parts = text.split(/\s+/);
  const timeZone = parts.length > 1 && /^(UTC|[A-Za-z_]+\/\S+)$/.test(parts.at(-1)!)
    ? parts.pop()
    : undefined;
  const weekdays = WEEKDAYS.test(parts[0]!) ? parts.shift() : undefined;
  const time = parts.at(-1)?.includes(":") ? parts.pop()! : "0:0:0";
  const date = parts.shift() ?? "*-*-*";
  const [, year = "*", month, separator, day] =
    /^(?:([^-~]+)-)?([^-~]+)([-~])([^-~]+)$/.exec(date) ?? [];
  const [hour, minute, second = "0", ...more] = time.split(":");
  if (day === undefined || parts.length > 0 || more.length > 0) return undefined;
  if (separator === "~" && !/^0?1$/.test(day)) {
    throw new CronFieldError("only the last day (~01) can be counted from the end of the month");
  }
  const monthDay = separator === "~" ? "L" : day;
  // In systemd both the weekday and the day of the month must match; in the crontab either is
  // enough.
  const both = weekdays !== undefined && monthDay !== "*" ? "+" : "";
  const fields = [second, minute, hour, monthDay, month, both + (weekdays ?? "*"), year]
    .map((field) => field!.replaceAll("..", "-").replaceAll(/\b0+(?=\d)/g, ""));
  if (year === "*") fields.pop();
  if (year === "*" && fields[0] === "0") fields.shift();
  return { cron: fields.join(" "), ...(timeZone === undefined ? {} : { timeZone }) };
}
