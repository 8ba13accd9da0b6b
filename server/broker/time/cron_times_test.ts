import { assertEquals, assertStrictEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { CronTimes } from "./cron_times.ts";
import { TimeZone } from "./time_zone.ts";

const minute = 60_000;
const hour = 60 * minute;

function timesIn(timeZone: string, expression: string, fromMs: number, count: number): string[] {
  const times = new CronTimes(expression, TimeZone.of(timeZone));
  const found: string[] = [];
  for (let ms = fromMs; found.length < count;) {
    ms = times.after(ms);
    if (ms === Infinity) break;
    found.push(new Date(ms).toISOString().replace(":00.000Z", "Z"));
  }
  return found;
}

Deno.test("a repeating schedule keeps firing through a repeated hour", () => {
  const oneOClock = Date.UTC(2026, 9, 25, 0, 0) - 1;
  assertEquals(timesIn("Europe/Berlin", "*/20 * * * *", oneOClock, 7), [
    "2026-10-25T00:00Z",
    "2026-10-25T00:20Z",
    "2026-10-25T00:40Z",
    "2026-10-25T01:00Z",
    "2026-10-25T01:20Z",
    "2026-10-25T01:40Z",
    "2026-10-25T02:00Z",
  ]);
  assertEquals(timesIn("Europe/Berlin", "0 * * * *", oneOClock, 3), [
    "2026-10-25T00:00Z",
    "2026-10-25T01:00Z",
    "2026-10-25T02:00Z",
  ]);
});

Deno.test("a daily schedule fires once on a day with a repeated hour", () => {
  for (const at of [Date.UTC(2026, 9, 24, 12), Date.UTC(2026, 9, 25, 0, 30) - 1]) {
    assertEquals(timesIn("Europe/Berlin", "30 2 * * *", at, 2), [
      "2026-10-25T00:30Z",
      "2026-10-26T01:30Z",
    ]);
  }
  // The clock shows this hour for the second time.
  assertEquals(timesIn("Europe/Berlin", "30 2 * * *", Date.UTC(2026, 9, 25, 1, 10), 1), [
    "2026-10-26T01:30Z",
  ]);
});

Deno.test("the search ends for an expression that is never due, even near an offset change", () => {
  const times = new CronTimes("0 0 30 2 *", TimeZone.of("Europe/Berlin"));
  for (
    const ms of [Date.UTC(2026, 5, 1), Date.UTC(2026, 9, 24, 12), Date.UTC(2026, 9, 25, 1, 10)]
  ) {
    assertEquals(times.after(ms), Infinity);
  }
});

Deno.test("a schedule created during a repeated hour is next due in the future", () => {
  const secondTenPastOne = Date.UTC(2026, 10, 1, 6, 10);
  const times = new CronTimes("*/10 * * * * *", TimeZone.of("America/New_York"));
  assertEquals(times.after(secondTenPastOne), secondTenPastOne + 10_000);
});

Deno.test("a due time that a forward change skips fires once, shifted by the change", () => {
  const before = Date.UTC(2026, 2, 29, 0, 50);
  assertEquals(timesIn("Europe/Berlin", "30 2 * * *", before, 2), [
    "2026-03-29T01:30Z",
    "2026-03-30T00:30Z",
  ]);
  assertEquals(timesIn("Europe/Berlin", "*/15 2 * * *", before, 2), [
    "2026-03-29T01:00Z",
    "2026-03-30T00:00Z",
  ]);
  // In Havana the clocks skip midnight.
  assertEquals(timesIn("America/Havana", "0 0 * * *", Date.UTC(2027, 2, 13, 6), 2), [
    "2027-03-14T05:00Z",
    "2027-03-15T04:00Z",
  ]);
});

/** A zone's local time, computed independently of the code under test. */
class SlowClock {
  readonly #format: Intl.DateTimeFormat;

  constructor(timeZone: string) {
    this.#format = new Intl.DateTimeFormat("en-US", {
      timeZone,
      hourCycle: "h23",
      year: "numeric",
      month: "numeric",
      day: "numeric",
      hour: "numeric",
      minute: "numeric",
    });
  }

  /** In milliseconds since local 1970. */
  shownAt(ms: number): number {
    const [month, day, year, hours, minutes] = this.#format.format(ms).match(/\d+/g)!.map(Number);
    return Date.UTC(year!, month! - 1, day, hours, minutes);
  }
}

interface Fields {
  readonly text: string;
  readonly minutes: ReadonlySet<number>;
  readonly hours: ReadonlySet<number>;
  readonly weekdays: ReadonlySet<number>;
}

function fits({ minutes, hours, weekdays }: Fields, shownMs: number): boolean {
  const shown = new Date(shownMs);
  return minutes.has(shown.getUTCMinutes()) && hours.has(shown.getUTCHours()) &&
    weekdays.has(shown.getUTCDay());
}

/** Finds due times by checking the clock every minute. */
function dueSlowly(fields: Fields, clock: SlowClock, fromMs: number, toMs: number): number[] {
  const repeats = fields.text.split(" ").slice(0, 2).some((field) => field.startsWith("*"));
  const due = new Set<number>();
  const seen = new Set<number>();
  // Start some hours early, to cover skipped due times that fire after `fromMs`, and repeated
  // hours.
  let lastMs = clock.shownAt(fromMs - 5 * hour - minute);
  for (let ms = fromMs - 5 * hour; ms <= toMs; ms += minute) {
    const shownMs = clock.shownAt(ms);
    if (fits(fields, shownMs) && (repeats || !seen.has(shownMs))) due.add(ms);
    seen.add(shownMs);
    for (let over = lastMs + minute; fields.hours.size < 24 && over < shownMs; over += minute) {
      if (!fits(fields, over)) continue;
      due.add(ms + over - lastMs - minute);
      break;
    }
    lastMs = shownMs;
  }
  return [...due].filter((ms) => ms > fromMs && ms <= toMs).sort((a, b) => a - b);
}

function field(least: number, most: number): fc.Arbitrary<{ text: string; values: Set<number> }> {
  const all = Array.from({ length: most - least + 1 }, (_, at) => least + at);
  return fc.oneof(
    fc.constant({ text: "*", values: new Set(all) }),
    fc.integer({ min: 2, max: most }).map((step) => ({
      text: `*/${step}`,
      values: new Set(all.filter((one) => one % step === 0)),
    })),
    fc.uniqueArray(fc.constantFrom(...all), { minLength: 1, maxLength: 3 }).map((some) => ({
      text: some.join(","),
      values: new Set(some),
    })),
  );
}

const fields: fc.Arbitrary<Fields> = fc.tuple(field(0, 59), field(0, 23), field(0, 6)).map(
  ([minutes, hours, weekdays]) => ({
    text: `${minutes.text} ${hours.text} * * ${weekdays.text}`,
    minutes: minutes.values,
    hours: hours.values,
    weekdays: weekdays.values,
  }),
);

/**
 * The clocks of these zones change by one hour, by half an hour, by two, at midnight, at noon of
 * UTC, and never.
 */
const ZONES = [
  "Europe/Berlin",
  "Europe/Dublin",
  "America/New_York",
  "America/Havana",
  "America/Santiago",
  "America/St_Johns",
  "Africa/Casablanca",
  "Africa/Cairo",
  "Asia/Beirut",
  "Asia/Kolkata",
  "Australia/Lord_Howe",
  "Antarctica/Troll",
  "Pacific/Chatham",
  "UTC",
];

Deno.test("due times match those of a minute-by-minute search", async () => {
  const zone = fc.constantFrom(...ZONES);
  const year = fc.integer({ min: 2020, max: 2036 });
  let changes = 0;
  await fc.assert(
    fc.property(zone, year, fields, fc.boolean(), fc.nat(), (name, year, fields, isFirst, at) => {
      const timeZone = TimeZone.of(name);
      const half = Date.UTC(year, isFirst ? 0 : 6);
      // Around a change of the clocks, if there is one in this half of the year.
      let fromMs = half + at % 180 * 24 * hour;
      for (let ms = half; ms < half + 183 * 24 * hour; ms += 48 * hour) {
        const change = timeZone.changeAfter(ms);
        if (change === undefined) continue;
        fromMs = change.atMs - at % 300 * minute;
        changes++;
        break;
      }
      const toMs = fromMs + 12 * hour;
      const times = new CronTimes(fields.text, timeZone);
      const found: number[] = [];
      for (let ms = times.after(fromMs); ms <= toMs; ms = times.after(ms)) found.push(ms);
      const show = (all: number[]) => all.map((ms) => new Date(ms).toISOString());
      assertEquals(show(found), show(dueSlowly(fields, new SlowClock(name), fromMs, toMs)));
    }),
    { seed: 1, numRuns: 50 },
  );
  assertEquals(changes > 25, true);
});

Deno.test("all spellings of a time zone share one formatter", () => {
  assertStrictEquals(TimeZone.of("Asia/Tokyo"), TimeZone.of("asia/TOKYO"));
  assertThrows(() => TimeZone.of("Asia/To\u212Ayo"), RangeError);
  assertEquals(["-02:30", "+02"].map((name) => TimeZone.of(name).offsetMs(0) / hour), [-2.5, 2]);
});

Deno.test("a stored ?, or a list of days with a wildcard, matches every day", () => {
  for (const days of ["? * MON", "23 * ?", "*,5 * MON", "5,* * MON", "23 * *,5", "23 * 5,*"]) {
    const expression = `0 9 ${days}`;
    assertEquals(timesIn("UTC", expression, Date.UTC(2027, 0, 6), 2), [
      "2027-01-06T09:00Z",
      "2027-01-07T09:00Z",
    ], expression);
  }
});
