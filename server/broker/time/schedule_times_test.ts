import { assert, assertEquals, assertThrows } from "@std/assert";
import { ScheduleError, ScheduleTimes } from "./schedule_times.ts";

function cron(expression: string, timeZone = "UTC"): ScheduleTimes {
  return new ScheduleTimes({ cron: expression, timeZone });
}

const may = Date.UTC(2026, 4, 1);
const day = 24 * 60 * 60 * 1_000;

Deno.test("ScheduleTimes.upTo() finds the latest of many due times, matching a linear search", () => {
  const times = [
    ["* * * * *", 2 * 60 * 60 * 1_000],
    ["*/7 3 * * *", 3 * day],
    ["15,45 * 8-9 * * *", day],
    ["0 0 1 * *", 400 * day],
    // This includes the nights of both daylight saving transitions.
    ["*/20 * * * *", day / 4, "Europe/Berlin", Date.UTC(2026, 9, 24, 22)],
    ["30 2 * * *", 3 * day, "Europe/Berlin", Date.UTC(2026, 9, 24)],
    ["0,30 2-3 * * *", 3 * day, "Europe/Berlin", Date.UTC(2026, 2, 28)],
  ] as const;
  for (const [expression, span, timeZone, from = may] of times) {
    const schedule = cron(expression, timeZone);
    const first = schedule.after(from);
    for (let i = 0; i <= 40; i++) {
      const nowMs = first + Math.floor(span * i / 40) + i * 37;
      let dueMs = first;
      let nextMs = schedule.after(dueMs);
      while (nextMs <= nowMs) nextMs = schedule.after(dueMs = nextMs);
      assertEquals(schedule.upTo(first, nowMs), { dueMs, nextMs }, `${expression} at ${nowMs}`);
    }
  }
});

Deno.test("ScheduleTimes.upTo() keeps the phase of an interval schedule", () => {
  const times = new ScheduleTimes({ everyMs: 5_000 });
  assertEquals(times.upTo(1_200, 1_200), { dueMs: 1_200, nextMs: 6_200 });
  assertEquals(times.upTo(1_200, 6_199), { dueMs: 1_200, nextMs: 6_200 });
  assertEquals(times.upTo(1_200, 1_000_000), { dueMs: 996_200, nextMs: 1_001_200 });
});

Deno.test("ScheduleTimes.replan() resumes from now when the cluster clock has gone back", () => {
  const noon = may + day / 2;
  const daily = cron("0 6 * * *");
  const six = may + day + day / 4;
  const plan = (times: ScheduleTimes, lastMs: number, nowMs = noon) =>
    times.replan({ nextMs: lastMs + day, lastMs }, nowMs);
  assertEquals(plan(daily, six + 100 * day), six);
  // A due time that fired slightly early is not fired again; one that fired much too early is.
  assertEquals(plan(daily, six, six - 60_000), six + day);
  assertEquals(plan(daily, six, six - 61_000), six);
  assertEquals(plan(cron("* * * * *"), noon + 3_600_000, noon + 1), noon + 60_000);
  assertEquals(plan(cron("*/10 * * * * *"), noon + 20_000), noon + 30_000);
  const every = new ScheduleTimes({ everyMs: 7_000 });
  for (const nextMs of [noon + 100 * day + 3, noon - 100 * day + 3]) {
    const dueMs = every.replan({ nextMs, lastMs: nextMs - 7_000 }, noon);
    assertEquals([dueMs > noon && dueMs <= noon + 7_000, (dueMs - nextMs) % 7_000], [true, 0]);
  }
});

Deno.test("ScheduleTimes always advances across offset changes", () => {
  for (const expression of ["*/15 * * * *", "30 2 * * *", "0 1-3 * * *"]) {
    const times = cron(expression, "Europe/Berlin");
    for (const change of [Date.UTC(2026, 2, 29), Date.UTC(2026, 9, 25)]) {
      let ms = change - day;
      while (ms < change + 2 * day) {
        const next = times.after(ms);
        assert(next > ms, `${expression}: ${next} after ${ms}`);
        ms = next;
      }
    }
  }
});

Deno.test("ScheduleTimes evaluates expressions in their time zone", () => {
  assertEquals(cron("0 9 * * *", "Asia/Tokyo").after(may), may + day);
  assertEquals(cron("@daily").after(may), may + day);
  assertEquals(cron("*/10 * * * * *").after(may), may + 10_000);
});

Deno.test("ScheduleTimes reports when there is no due time", () => {
  assertEquals(cron("0 0 30 2 *").after(may), 0);
  assertEquals(cron("0 0 31 4,6,9,11 *").after(may), 0);
});

Deno.test("ScheduleTimes explains invalid input", () => {
  const cases = [
    [
      "61 * * * *",
      "UTC",
      'Cannot read the cron expression "61 * * * *": Invalid value for minute: 61',
    ],
    [
      "2030-01-01T00:00:00",
      "UTC",
      "expected five fields (minute, hour, day, month, weekday), or six",
    ],
    ["", "UTC", "expected five fields"],
    ["* * * *", "UTC", "five, six, or seven space separated parts"],
    [
      "* * * * *",
      "Mars/Olympus",
      'Unknown time zone "Mars/Olympus": expected a name such as',
    ],
  ] as const;
  for (const [expression, timeZone, message] of cases) {
    assertThrows(() => cron(expression, timeZone), ScheduleError, message);
  }
});
