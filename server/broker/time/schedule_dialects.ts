/**
 * Parses schedule expressions in the syntax of the crontab, Quartz, Spring, AWS and systemd. Each
 * form keeps its native meaning, or is rejected with a message that suggests an alternative.
 *
 * The result is a normalized expression, so every node interprets it the same way.
 *
 * @module
 */

import { parseDuration } from "../../../lib/text/times.ts";
import { isSameTiming, type ScheduleTiming } from "../../../format/schedule.ts";
import { rejectAmbiguous, unambiguous } from "./ambiguous_timing.ts";
import { CronFieldError, readCronFields } from "./cron_fields.ts";
import { CRON_ALIASES } from "./cron_times.ts";
import { readOnCalendar } from "./on_calendar.ts";
import { ScheduleError } from "./schedule_times.ts";

/**
 * Normalizes a schedule's timing.
 *
 * @param stored The timings of the schedules that this one may repeat. A repeated timing is
 *   returned as it is stored, even if a new schedule could not have it.
 * @param wasStored Whether another cluster has stored the timing. If it is ambiguous, it is then
 *   rewritten with the due times that it had there.
 * @throws {ScheduleError} If it is invalid, or the dialects disagree on its meaning.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * assertEquals(readTiming({ cron: "cron(0 10 ? * 2-6 *)", timeZone: "UTC" }), {
 *   cron: "0 10 * * 1-5",
 *   timeZone: "UTC",
 * });
 * assertEquals(readTiming({ cron: "@every 1h30m", timeZone: "UTC" }), { everyMs: 5_400_000 });
 * ```
 */
export function readTiming(
  timing: ScheduleTiming,
  stored: readonly ScheduleTiming[] = [],
  wasStored = false,
): ScheduleTiming {
  const isStored = (form: ScheduleTiming): boolean => stored.some((one) => isSameTiming(one, form));
  if ("everyMs" in timing || isStored(timing)) return timing;
  try {
    const read = readExpression(timing.cron.trim(), timing.timeZone);
    if (isStored(read)) return read;
    if (!wasStored) rejectAmbiguous(timing, read);
    return unambiguous(read);
  } catch (error) {
    if (!(error instanceof CronFieldError || error instanceof SyntaxError)) throw error;
    throw new ScheduleError(
      `Cannot read the cron expression ${JSON.stringify(timing.cron)}: ${error.message}`,
    );
  }
}

function readExpression(text: string, timeZone: string): ScheduleTiming {
  const [, zone, inZone] = /^(?:CRON_)?TZ=["']?([^\s"']+)["']?\s+(.*)$/s.exec(text) ?? [];
  if (zone !== undefined) return readExpression(inZone!, oneZone(zone, timeZone));

  const [, interval] = /^(?:@?every\s+|rate\s*\(\s*)([^)]+)\)?$/i.exec(text) ?? [];
  if (interval !== undefined) return { everyMs: parseDuration(interval) };

  if (text.startsWith("@")) {
    if (CRON_ALIASES.has(text.toLowerCase())) return { cron: text, timeZone };
    throw new CronFieldError(
      /^@reboot$/i.test(text)
        ? "@reboot is not supported: publish the message when your machine starts"
        : `expected one of ${[...CRON_ALIASES.keys()].join(", ")}, or @every 90m`,
    );
  }
  if (/^(at\s*\(|\d{4}-\d\d-\d\d)/i.test(text)) {
    throw new CronFieldError(
      "schedules are recurring: for a single message, use flowmq pub --at or publish({ at })",
    );
  }
  const [, aws] = /^cron\s*\((.*)\)$/is.exec(text) ?? [];
  if (aws !== undefined) return { cron: readCronFields(aws, true), timeZone };

  const isFields = !text.includes(":") && text.split(/\s+/).length >= 5;
  const calendar = isFields || text === "" ? undefined : readOnCalendar(text);
  if (calendar === undefined) return { cron: readCronFields(text), timeZone };
  return {
    cron: calendar.cron.startsWith("@") ? calendar.cron : readCronFields(calendar.cron),
    timeZone: calendar.timeZone === undefined ? timeZone : oneZone(calendar.timeZone, timeZone),
  };
}

/**
 * The time zone that an expression names. A separately given zone must match it or be UTC, the
 * default.
 */
function oneZone(named: string, given: string): string {
  if (given === "UTC" || given === named) return named;
  throw new CronFieldError(`its time zone ${named} conflicts with the separately given ${given}`);
}
