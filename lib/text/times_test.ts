import { assertEquals, assertThrows } from "@std/assert";
import {
  isLocalTime,
  parseDuration,
  parsePastTime,
  parseTime,
  suspiciousTimeWarning,
  writeDuration,
} from "./times.ts";

const minute = 60_000;
const hour = 60 * minute;
const day = 24 * hour;

Deno.test("parseDuration() accepts common units", () => {
  const cases: [ms: number, texts: string[]][] = [
    [0, ["0", "0s", "0.0", "00"]],
    [250, ["250ms", "250 ms", "0.25s", ".25s", "250 milliseconds"]],
    [minute, ["1m", "60s", "1min", "1 minute", "1 Min", "60 sec", "60 seconds", "PT1M"]],
    [90 * minute, ["1h30m", "1h 30m", "1.5h", "90min", "1 hour 30 minutes", "1 hour and 30 min"]],
    [90 * minute, ["PT1H30M", "PT90M", "5400 seconds", "1 hr, 30 mins"]],
    [7 * day, ["1w", "7d", "1 week", "7 days", "P7D", "P1W", "168H"]],
    [1, ["0.2ms"]],
  ];
  for (const [ms, texts] of cases) {
    for (const text of texts) assertEquals(parseDuration(text), ms, text);
  }
});

Deno.test("parseDuration() errors suggest the correct format", () => {
  const cases = [
    ["10", "it needs a unit, such as 10s or 10m"],
    ["5M", "write 5m for minutes"],
    ["1mo", "write days, such as 30d or 365d"],
    ["1 year", "write days, such as 30d or 365d"],
    ["100us", "the smallest unit is the millisecond"],
    ["3 fortnights", '"fortnights" is not a valid time unit: use ms, s, m, h, d or w'],
    ["99999999999999d", "the duration is too long"],
  ] as const;
  for (const [text, advice] of cases) assertThrows(() => parseDuration(text), SyntaxError, advice);
  for (const text of ["", "s", "-1s", "1:30", "1s2", "P", "PT", "1,5h x", "soon"]) {
    assertThrows(() => parseDuration(text), SyntaxError, undefined, text);
  }
});

Deno.test("writeDuration() round-trips through parseDuration()", () => {
  const written = ["0ms", "250ms", "1500ms", "30s", "90s", "2m", "24m", "3h", "7d"];
  assertEquals(written.map((text) => writeDuration(parseDuration(text))), written);
});

Deno.test("writeDuration() prefers the unit that was typed", () => {
  assertEquals(writeDuration(day, "48h"), "24h");
  assertEquals(writeDuration(day, "3000 minutes"), "1440m");
  assertEquals(writeDuration(day, "2w"), "1d");
  assertEquals(writeDuration(1, "0"), "1ms");
});

Deno.test("parseTime() accepts ISO 8601, and defaults to the local time zone", () => {
  const now = new Date(2027, 0, 31, 12, 30).getTime();
  const cases: [text: string, time: Date][] = [
    ["2027-01-31T18:00Z", new Date(Date.UTC(2027, 0, 31, 18))],
    ["2027-01-31T18:00:01.5-02:30", new Date(Date.UTC(2027, 0, 31, 20, 30, 1, 500))],
    ["2027-01-31T18:00+0000", new Date(Date.UTC(2027, 0, 31, 18))],
    ["2027-01-31 18:00:30 +0100", new Date(Date.UTC(2027, 0, 31, 17, 0, 30))],
    ["2027-01-31 18:00 UTC", new Date(Date.UTC(2027, 0, 31, 18))],
    ["2027-01-31T18:00+01", new Date(Date.UTC(2027, 0, 31, 17))],
    ["2027-01-31 18:00", new Date(2027, 0, 31, 18)],
    ["2027-01-31 9:00", new Date(2027, 0, 31, 9)],
    ["2027-01-31T24:00", new Date(2027, 1, 1)],
    ["2028-02-29", new Date(2028, 1, 29)],
    ["2027-02-01", new Date(2027, 1, 1)],
    ["18:00", new Date(2027, 0, 31, 18)],
    ["9:00", new Date(2027, 1, 1, 9)],
    ["12:30", new Date(2027, 1, 1, 12, 30)],
    ["07:15:30", new Date(2027, 1, 1, 7, 15, 30)],
  ];
  for (const [text, time] of cases) assertEquals(new Date(parseTime(text, now)), time, text);
  assertEquals(parseTime("9:00Z", Date.UTC(2027, 0, 31, 8)), Date.UTC(2027, 0, 31, 9));
  assertEquals(parseTime("9:00+02:00", Date.UTC(2027, 0, 31, 8)), Date.UTC(2027, 1, 1, 7));
  const wrong = ["", "tomorrow", "2027-01-31T25:00", "2027-01-31T24:01", "24:00", "18", "9:60"];
  for (const text of [...wrong, "2027-01-31T", "2027-01-31Z18:00", "2027-01-31Z", "17000000000"]) {
    assertThrows(() => parseTime(text, now), SyntaxError, "such as", text);
  }
});

Deno.test("every time parser rejects a day that does not exist", () => {
  for (const read of [parseTime, parsePastTime]) {
    assertThrows(() => read("2027-02-31", 0), SyntaxError, "no such day: 2027-02 has 28 days");
    assertThrows(() => read("2027-04-31T10:00Z", 0), SyntaxError, "2027-04 has 30 days");
    assertThrows(() => read("2027-02-00", 0), SyntaxError, "no such day");
    assertThrows(() => read("2027-13-01", 0), SyntaxError, "there is no month 13");
  }
});

Deno.test("other date formats are rejected with the correct format", () => {
  for (const read of [parseTime, parsePastTime]) {
    assertThrows(() => read("1893456000", 0), SyntaxError, "use 2030-01-01T00:00:00.000Z");
    assertThrows(() => read("1893456000000", 0), SyntaxError, "use 2030-01-01T00:00:00.000Z");
    for (const text of ["31.01.2027", "01/31/2027", "2027/01/31", "2027-1-31"]) {
      assertThrows(() => read(text, 0), SyntaxError, "YYYY-MM-DD, such as 2027-01-31", text);
    }
  }
});

Deno.test("parsePastTime() parses absolute and relative times", () => {
  const nowMs = Date.UTC(2026, 0, 31, 12);
  const times = ["2026-01-31T11:59Z", "2026-01-31T12:59:00+01:00", "1m", "60s", "1 minute ago"];
  assertEquals(times.map((text) => parsePastTime(text, nowMs)), times.map(() => nowMs - minute));
  assertEquals(parsePastTime("2026-01-31", nowMs), new Date(2026, 0, 31).getTime());
  assertEquals(parsePastTime("11:00Z", nowMs), nowMs - hour);
  assertEquals(parsePastTime("13:00Z", nowMs), nowMs - 23 * hour);
  assertEquals(parsePastTime("2026-01-31 07:00 pm PST", 0), Date.UTC(2026, 1, 1, 3));
  assertEquals(parsePastTime("2026-01-31Z", 0), Date.UTC(2026, 0, 31));
  assertThrows(() => parsePastTime("2026-02-30 7:00 pm", 0), SyntaxError, "no such day");
  for (const text of ["", "soon", "12", "2026", "-5m", "2026-01-31T25:00"]) {
    assertThrows(() => parsePastTime(text, nowMs), SyntaxError, "10m for 10 minutes ago");
  }
});

Deno.test("isLocalTime() reports whether a time depends on the local time zone", () => {
  const local = ["2027-01-31", "2027-01-31T18:00", "9:00"];
  const other = ["2027-01-31T18:00Z", "9:00 +0100", "10m", "soon", ""];
  assertEquals(local.map(isLocalTime), local.map(() => true));
  assertEquals(other.map(isLocalTime), other.map(() => false));
});

Deno.test("suspiciousTimeWarning() warns about past times and about seconds", () => {
  const nowMs = Date.UTC(2027, 0, 31);
  assertEquals(
    suspiciousTimeWarning(nowMs - day, nowMs),
    "2027-01-30T00:00:00.000Z is in the past: the message is due immediately",
  );
  assertEquals(suspiciousTimeWarning(nowMs / 1_000, nowMs)?.includes("looks like seconds"), true);
  // No warning for zero, `NaN`, times that count as now, and times in the future.
  for (const ms of [0, nowMs - 30_000, nowMs, nowMs + day, NaN]) {
    assertEquals(suspiciousTimeWarning(ms, nowMs), undefined);
  }
});
