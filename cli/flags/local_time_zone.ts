/**
 * Checks that Deno interprets this machine's time zone correctly.
 *
 * `TZ` may hold a POSIX rule, such as `CET-1CEST`, or a file path. Deno silently treats most of
 * these as UTC, or as standard time all year.
 *
 * @module
 */

import { TimeZone } from "../../server/broker/time/time_zone.ts";

/** Explains why local times cannot be parsed reliably. Returns `undefined` if they can. */
export function localTimeZoneProblem(tz: string | undefined, year: number): string | undefined {
  if (tz === undefined || tz === "") return undefined;
  // Compare both January and July, so that daylight saving time is covered in either hemisphere.
  const isKnown = [0, 6].every((month) => {
    const first = new Date(year, month, 1);
    return offsetMinutes(tz, first.getTime()) === -first.getTimezoneOffset();
  });
  if (isKnown) return undefined;
  return `cannot determine the local time zone from TZ=${JSON.stringify(tz)}: add a UTC offset ` +
    "to the time, as in 2027-01-31T18:00+01:00, or set TZ to a name such as Europe/Berlin";
}

/** Returns the UTC offset of the zone in `TZ`, or `undefined` if it cannot be determined. */
function offsetMinutes(tz: string, ms: number): number | undefined {
  const fixed = /^:?(?:[A-Za-z]{3,}|<[^>]+>)([+-]?)(\d\d?)(?::(\d\d))?$/.exec(tz);
  if (fixed !== null) {
    const [, sign, hours, minutes = "0"] = fixed;
    // POSIX offsets have the opposite sign: they are added to local time to get UTC.
    return (sign === "-" ? 1 : -1) * (Number(hours) * 60 + Number(minutes));
  }
  try {
    const place = tz.replace(/^:/, "");
    // /etc/localtime is a symlink to the zone file.
    const file = place.startsWith("/") ? Deno.realPathSync(place) : place;
    const name = file.replace(/^.*\/zoneinfo\//, "").replace(/^(posix|right)\//, "");
    return TimeZone.of(name).offsetMs(ms) / 60_000;
  } catch {
    return undefined;
  }
}
