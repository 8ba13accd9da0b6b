import { assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { readTiming } from "./schedule_dialects.ts";
import { ScheduleError, ScheduleTimes } from "./schedule_times.ts";

/** Translates an expression; the result has its time zone if that is not UTC. */
function read(cron: string, timeZone = "UTC"): string {
  const timing = readTiming({ cron, timeZone });
  if ("everyMs" in timing) return `every ${timing.everyMs}`;
  return timing.timeZone === "UTC" ? timing.cron : `${timing.cron} in ${timing.timeZone}`;
}

function assertReads(cases: Readonly<Record<string, string>>): void {
  for (const [text, expected] of Object.entries(cases)) assertEquals(read(text), expected, text);
}

function assertInvalid(cases: Readonly<Record<string, string>>): void {
  for (const [text, advice] of Object.entries(cases)) {
    assertThrows(() => read(text), ScheduleError, advice, text);
  }
}

Deno.test("a crontab expression is unchanged", () => {
  const expressions = [
    "* * * * *",
    "*/5 0-23/2 1,15 jan-MAR Mon-Fri",
    "0 9 * * FRI-SUN",
    "0 9 * * 5-7",
    "0 9 1 * +MON",
    "*/10 * * * * *",
    "30 0 9 * * 1-5",
    "0 0 12 1 1 * 2030",
    "0 9 * * FRI#L",
    "0 9 1,L * 1-5#2",
    "@daily",
    "@Weekly",
  ];
  for (const text of expressions) assertEquals(read(text), text);
});

Deno.test("crontab names and ranges are parsed in their common spellings", () => {
  assertReads({
    "0 9 * * monday": "0 9 * * 1",
    "0 9 1 september *": "0 9 1 9 *",
    "0 9 * * FRI-MON": "0 9 * * 5-6,0-1",
    "0 22-2 * * *": "0 22-23,0-2 * * *",
    "5/15 * * * *": "5-59/15 * * * *",
    "@every 1h30m": "every 5400000",
    "CRON_TZ=Europe/Berlin 0 9 * * *": "0 9 * * * in Europe/Berlin",
    "TZ=Asia/Tokyo @daily": "@daily in Asia/Tokyo",
  });
  assertInvalid({
    "0 9 * * noday": '"noday" is not a valid day of the week: expected 0 to 7, or sun to sat',
    "61 * * * *": '"61" is not a valid minute: expected 0 to 59',
    "*/90 * * * *": "use @every 90m",
    "H 9 * * *": 'Jenkins hash values like "H" are not supported',
    "@reboot": "publish the message when your machine starts",
    "@fortnightly": "expected one of @hourly",
    "* * * *": "expected five fields (minute, hour, day, month, weekday)",
    "0 9 * * * /usr/bin/backup": '"/usr/bin/backup" is not a valid day of the week',
    "2030-01-01T00:00:00Z": "for a single message, use flowmq pub --at",
  });
  assertEquals(read("CRON_TZ=Asia/Tokyo 0 9 * * *", "Asia/Tokyo"), "0 9 * * * in Asia/Tokyo");
  assertThrows(
    () => read("CRON_TZ=Asia/Tokyo 0 9 * * *", "Europe/Berlin"),
    ScheduleError,
    "conflicts with",
  );
});

Deno.test("a question mark matches any day, and does not affect the other day field", () => {
  assertReads({
    "0 12 ? * MON": "0 12 * * MON",
    "0 0 1 * ?": "0 0 1 * *",
    "0 12 ? * 1-5": "0 12 * * 1-5",
  });
});

Deno.test("AWS has the year last, and Sunday is its day 1", () => {
  assertReads({
    "0 10 * * ? *": "0 10 * * *",
    "cron(0 10 * * ? *)": "0 10 * * *",
    "cron(0/15 8-17 ? * 2-6 *)": "*/15 8-17 * * 1-5",
    "0 10 ? * 1 *": "0 10 * * 0",
    "0 9 ? * 2#1 2030": "0 0 9 * * MON#1 2030",
    "0 9 L * ? *": "0 9 L * *",
    "rate(5 minutes)": "every 300000",
    "rate(1 day)": "every 86400000",
  });
  assertInvalid({
    "cron(0 10 * * *)": "cron(…) needs six fields",
    "at(2030-01-01T00:00:00)": "for a single message, use flowmq pub --at",
    "0 10 * * 1 2030": "weekday 1 means sun in Quartz and AWS, but mon in Spring",
  });
});

Deno.test("Quartz has seconds first, and Sunday is day 1 if the expression is unambiguously Quartz", () => {
  assertReads({
    "0 0 12 * * ?": "0 0 12 * * *",
    "0 15 10 ? * MON-FRI": "0 15 10 * * MON-FRI",
    "0 15 10 ? * 6L 2030-2032": "0 15 10 * * FRIL 2030-2032",
    "0 15 10 ? * FRI#3": "0 15 10 * * FRI#3",
    "0 15 10 LW * ?": "0 15 10 LW * *",
    "0 0/5 14,18 15W * ?": "0 */5 14,18 15W * *",
  });
  assertInvalid({
    "0 15 10 ? * 2-6": "weekday 2 means mon in Quartz and AWS, but tue in Spring",
    "0 15 10 ? * L": "use SAT or SUN",
    "0 15 10 L-3 * ?": "use L (the last day) or LW",
  });
});

Deno.test("a day field that starts with * beside another is rejected, with both readings", () => {
  assertInvalid({
    "0 9 */1 * 1-5": 'use "0 9 */1 * +1-5" for both, as in crontab, or "0 9 1-31/1 * 1-5" for',
    "0 0 1-7 * */7": 'use "0 0 1-7 * +*/7" for both, as in crontab, or "0 0 1-7 * 0-6/7" for',
    "0 0 9 *,5 * MON": "whether both day fields must match",
  });
  const daysOf = (cron: string): number[] => {
    const times = new ScheduleTimes(readTiming({ cron, timeZone: "UTC" }));
    let ms = Date.UTC(2027, 0, 1, 12);
    return Array.from({ length: 3 }, () => new Date(ms = times.after(ms)).getUTCDate());
  };
  assertEquals(daysOf("0 9 */1 * +1-5"), [4, 5, 6]);
  assertEquals(daysOf("0 0 1-7 * +*/7"), [3, 7, 7]);
  assertEquals(daysOf("0 0 1-7 * 0-6/7"), [2, 3, 4]);
  assertReads({ "0 9 */2 * *": "0 9 */2 * *", "0 0 12 1/1 * ? *": "0 0 12 */1 * *" });
});

Deno.test("seven fields without ? need weekday names, which their stored form has too", () => {
  assertInvalid({ "0 0 9 * * 2 *": "use the day's name", "TZ=UTC 0 0 9 * * 1-5 2030": "day 0" });
  for (const text of ["0 0 9 ? * 7-2 2030", "0 0 9 * * FRI#3 2030", "cron(0 9 ? * 2-6/2 2030)"]) {
    assertEquals(read(read(text)), read(text));
  }
});

Deno.test("a time zone abbreviation is rejected, and so is a zone that has no effect", () => {
  for (const zone of ["BST", "ist", "PST", "EST", "CET"]) {
    assertThrows(() => read("@daily", zone), ScheduleError, `Ambiguous time zone "${zone}": use`);
  }
  for (const zone of ["GMT", "+01:00", "Japan"]) {
    assertEquals(read("@daily", zone), `@daily in ${zone}`);
  }
  assertThrows(() => read("@every 24h", "Nowhere/Land"), ScheduleError, "has no time zone");
  assertInvalid({
    "CRON_TZ=BST @daily": "Ambiguous time zone",
    "CRON_TZ=Asia/Tokyo @every 1h": "has no time zone",
    "0 9 * * * Europe/Berlin": "Europe/Berlin is a time zone: pass it separately",
    "0 0 */40 * *": 'the step of the day of the month in "*/40" must be 1 to 31',
  });
});

Deno.test("the text that created a stored timing still yields that timing", () => {
  for (
    const [cron, stored] of [
      ["0 9 */1 * 1-5", { cron: "0 9 */1 * 1-5", timeZone: "UTC" }],
      ["CRON_TZ=BST 0 9 * * monday", { cron: "0 9 * * 1", timeZone: "BST" }],
      ["0 0 9 * * 2 *", { cron: "0 0 9 * * 2", timeZone: "UTC" }],
      ["0 9 ? * 2#1 2030", { cron: "0 0 9 * * 1#1 2030", timeZone: "UTC" }],
      ["TZ=Asia/Tokyo @every 1h", { everyMs: 3_600_000 }],
    ] as const
  ) assertEquals(readTiming({ cron, timeZone: "UTC" }, [stored]), stored);
});

Deno.test("systemd calendar events are parsed", () => {
  assertReads({
    "Mon..Fri 09:00": "0 9 * * Mon-Fri",
    "Mon,Wed *-*-* 09:05:30": "30 5 9 * * Mon,Wed",
    "*-*-01 06:30:00 Europe/Berlin": "30 6 1 * * in Europe/Berlin",
    "*:0/15": "*/15 * * * *",
    "12-25 08:00": "0 8 25 12 *",
    "Mon *-*-1..7 09:00": "0 9 1-7 * +Mon",
    "*-*~01 12:00": "0 12 L * *",
    daily: "@daily",
    quarterly: "0 0 1 1,4,7,10 *",
  });
  assertInvalid({
    weekly: "Monday in systemd but Sunday in crontab",
    "*-*~03 12:00": "only the last day (~01)",
    hello: "expected five fields",
  });
});

Deno.test("any input is parsed or rejected, without a crash", async () => {
  const word = fc.constantFrom(
    ...[
      "constructor",
      "__proto__",
      "@",
      "?",
      "*",
      "L",
      "W",
      "#",
      "/",
      "-",
      "..",
      "~",
      ":",
      ",",
      "+",
    ],
    ...[
      "0",
      "5",
      "99",
      "2030",
      "mon",
      "cron(",
      "rate(",
      "at(",
      ")",
      "TZ=",
      "@every",
      "1h",
      " ",
      " ",
    ],
  );
  const texts = fc.oneof(
    fc.array(word, { maxLength: 14 }).map((words) => words.join("")),
    fc.string(),
  );
  await fc.assert(
    fc.property(texts, (cron) => {
      try {
        new ScheduleTimes(readTiming({ cron, timeZone: "UTC" })).after(Date.UTC(2027, 0));
      } catch (error) {
        if (!(error instanceof ScheduleError)) throw error;
      }
    }),
    { seed: 1, numRuns: 2_000 },
  );
  assertInvalid({ constructor: "expected five fields", "": "expected five fields" });
});

const DAY_MS = 24 * 60 * 60 * 1_000;

/** The days that a Quartz field matches, computed independently of the code under test. */
const DAY_FIELDS: Readonly<Record<string, (day: Date) => boolean>> = {
  "L * ?": (day) => isLast(day),
  "LW * ?": (day) => isWorkday(day) && !daysUntilEnd(day).some(isWorkday),
  "15W * ?": (day) => isNearest(day, 15),
  "1W * ?": (day) => isNearest(day, 1),
  "31W * ?": (day) => isNearest(day, 31),
  "1/10 * ?": (day) => [1, 11, 21, 31].includes(day.getUTCDate()),
  "1,30 * ?": (day) => [1, 30].includes(day.getUTCDate()),
  "? * 2": (day) => day.getUTCDay() === 1,
  "? * 7-2": (day) => [6, 0, 1].includes(day.getUTCDay()),
  "1,30 * MON": (day) => [1, 30].includes(day.getUTCDate()) || day.getUTCDay() === 1,
  "13 * +FRI": (day) => day.getUTCDate() === 13 && day.getUTCDay() === 5,
  "? * 6#3": (day) => day.getUTCDay() === 5 && Math.ceil(day.getUTCDate() / 7) === 3,
  "? * 1#5": (day) => day.getUTCDay() === 0 && day.getUTCDate() > 28,
  "? * 3L": (day) => day.getUTCDay() === 2 && isLast(day, 7),
  "29 2 ?": (day) => day.getUTCMonth() === 1 && day.getUTCDate() === 29,
};

function isWorkday(day: Date): boolean {
  return day.getUTCDay() % 6 !== 0;
}

/** Whether the month changes within `days` days. */
function isLast(day: Date, days = 1): boolean {
  return new Date(day.getTime() + days * DAY_MS).getUTCMonth() !== day.getUTCMonth();
}

function daysUntilEnd(day: Date): Date[] {
  const rest: Date[] = [];
  for (let one = day; !isLast(one);) rest.push(one = new Date(one.getTime() + DAY_MS));
  return rest;
}

/** Whether a day is the weekday of its month that is nearest to the given date. */
function isNearest(day: Date, date: number): boolean {
  const wanted = new Date(Date.UTC(day.getUTCFullYear(), day.getUTCMonth(), date));
  if (!isWorkday(day) || wanted.getUTCMonth() !== day.getUTCMonth()) return false;
  const near = [0, -1, 1, -2, 2].map((days) => new Date(wanted.getTime() + days * DAY_MS))
    .find((one) => isWorkday(one) && one.getUTCMonth() === day.getUTCMonth());
  return near?.getTime() === day.getTime();
}

Deno.test("Quartz day fields match a day-by-day search", async () => {
  const field = fc.constantFrom(...Object.keys(DAY_FIELDS));
  await fc.assert(
    fc.property(field, fc.integer({ min: 2020, max: 2060 }), (field, year) => {
      const from = Date.UTC(year, 0);
      const expected = Array.from({ length: 731 }, (_, at) => from + at * DAY_MS)
        .filter((ms) => DAY_FIELDS[field]!(new Date(ms)));
      const times = new ScheduleTimes(
        readTiming({ cron: `0 0 0 ${field} 2020-2070`, timeZone: "UTC" }),
      );
      const found: number[] = [];
      for (
        let ms = times.after(from - 1);
        ms > 0 && ms <= from + 730 * DAY_MS;
        ms = times.after(ms)
      ) {
        found.push(ms);
      }
      const show = (all: number[]) => all.map((ms) => new Date(ms).toISOString().slice(0, 10));
      assertEquals(show(found), show(expected), `${field} from ${year}`);
    }),
    { seed: 1, numRuns: 60 },
  );
});

Deno.test("a time zone with an inverted sign is rejected with its offset, unless it is stored", () => {
  assertThrows(() => read("@daily", "Etc/GMT+5"), ScheduleError, "Use an offset, such as -05:00");
  assertInvalid({ "CRON_TZ=etc/gmt-14 @daily": "Use an offset, such as +14:00" });
  assertEquals(read("@daily", "Etc/GMT+0"), "@daily in Etc/GMT+0");
  const stored = { cron: "0 9 * * *", timeZone: "Etc/GMT+5" };
  assertEquals(readTiming(stored, [stored]), stored);
});
