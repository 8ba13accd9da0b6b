/**
 * Translates the fields of a cron expression, as the crontab, Quartz, Spring, AWS and Azure write
 * them, into the form that `cron_times.ts` reads.
 *
 * These dialects mostly agree. They differ in whether seconds come first or the year last, whether
 * Sunday is day 0 or 1, and which values a field allows. A field that means the same in all of them
 * is left unchanged.
 *
 * @module
 */

/** An invalid or ambiguous field. The message suggests a fix. */
export class CronFieldError extends Error {
  override name = "CronFieldError";
}

interface Field {
  /** The name of the field in messages. */
  readonly what: string;
  readonly least: number;
  readonly most: number;
  /** The unit of its steps in durations; months and years have none, as their length varies. */
  readonly unit?: string;
  /** The full names of the values, in order. The first three letters suffice. */
  readonly names?: readonly string[];
}

const SECOND: Field = { what: "second", least: 0, most: 59, unit: "s" };
const MINUTE: Field = { what: "minute", least: 0, most: 59, unit: "m" };
const HOUR: Field = { what: "hour", least: 0, most: 23, unit: "h" };
const DAY: Field = { what: "day of the month", least: 1, most: 31 };
const MONTH: Field = {
  what: "month",
  least: 1,
  most: 12,
  names: [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
  ],
};
const WEEKDAY: Field = {
  what: "day of the week",
  least: 0,
  most: 7,
  names: ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"],
};
const YEAR: Field = { what: "year", least: 1970, most: 2199 };

/** Matches the digits that are days in a weekday field, unlike those of a step or of `FRI#3`. */
export const WEEKDAY_NUMBER = /(?<![\d/#])\d+/g;

/** How weekdays are numbered. */
type WeekdayNumbers = "sunday-is-0" | "sunday-is-1" | "unclear";

/**
 * Translates an expression to five fields, six with leading seconds, or seven with a trailing year.
 *
 * @throws {CronFieldError} If it is invalid, or the dialects disagree on its meaning.
 */
export function readCronFields(expression: string, isAws = false): string {
  const given = expression.trim().split(/\s+/);
  const last = given.at(-1)!;
  if (/^(UTC$|[a-z]+\/[a-z])/i.test(last)) {
    throw new CronFieldError(`${last} is a time zone: pass it separately, as timeZone or --tz`);
  }
  if (given.length < 5 || given.length > 7 || (isAws && given.length !== 6)) {
    throw new CronFieldError(
      isAws
        ? "cron(…) needs six fields: minute, hour, day, month, weekday, year"
        : "expected five fields (minute, hour, day, month, weekday), or six with seconds first",
    );
  }
  const isYearLast = given.length === 6 && (isAws || hasYearLast(given));
  const hasSeconds = given.length === 7 || (given.length === 6 && !isYearLast);
  const numbers = weekdayNumbers(given, hasSeconds, isAws);
  const fields = [
    ...(hasSeconds ? [SECOND] : []),
    MINUTE,
    HOUR,
    DAY,
    MONTH,
    WEEKDAY,
    ...(given.length === 7 || isYearLast ? [YEAR] : []),
  ];
  const read = given.map((text, at) => readField(text, fields[at]!, numbers));
  if (given.length === 5 || (!isYearLast && given.length === 6)) return read.join(" ");
  const year = read.pop()!;
  if (year === "*") return read.join(" ");
  return [...(hasSeconds ? [] : ["0"]), ...read, year].join(" ");
}

/**
 * Names the weekdays of a translated expression that has a year. With numbers, it would be rejected
 * as ambiguous when it is copied from a listing or an export.
 */
export function withWeekdayNames(cron: string): string {
  const fields = cron.split(" ");
  if (fields.length < 7) return cron;
  const nameOf = (day: string): string => WEEKDAY.names![Number(day) % 7]!.slice(0, 3);
  return fields.with(5, fields[5]!.replace(WEEKDAY_NUMBER, nameOf).toUpperCase()).join(" ");
}

/**
 * Infers the weekday numbering from the dialect. Only Quartz, Spring and AWS support "?", and only
 * Quartz has seven fields.
 */
function weekdayNumbers(
  given: readonly string[],
  hasSeconds: boolean,
  isAws: boolean,
): WeekdayNumbers {
  const hasMark = given.includes("?");
  if (given.length === 5 || (hasSeconds && !hasMark)) return "sunday-is-0";
  const isUnambiguous = hasSeconds ? given.length === 7 : hasMark || isAws;
  return isUnambiguous ? "sunday-is-1" : "unclear";
}

/** Whether the last of six fields is a year, and the first a minute, as AWS writes them. */
function hasYearLast([, , third, fourth, fifth, last]: readonly string[]): boolean {
  return third === "?" || fifth === "?" || /^(19|20|21)\d\d/.test(last!) ||
    startsWithName(fourth!, MONTH) || startsWithName(fifth!, WEEKDAY);
}

function startsWithName(text: string, { names }: Field): boolean {
  const word = /^[a-z]{3}/i.exec(text)?.[0].toLowerCase();
  return word !== undefined && names!.some((name) => name.startsWith(word));
}

function readField(text: string, field: Field, numbers: WeekdayNumbers): string {
  if (text === "?" && (field === DAY || field === WEEKDAY)) return "*";
  // In the cron library, a leading "+" requires both the weekday and the day of the month to match.
  const [, both, items] = /^(\+?)(.*)$/.exec(text)!;
  if (both !== "" && field !== WEEKDAY) throw invalidField(text, field);
  return both + items!.split(",").map((item) => readItem(item, field, numbers)).join(",");
}

function readItem(item: string, field: Field, numbers: WeekdayNumbers): string {
  if (item === "*") return item;
  const monthDay = field === DAY ? readMonthDay(item) : undefined;
  if (monthDay !== undefined) return monthDay;
  // FRI#3 is the third Friday of a month, FRIL the last one.
  const which = field === WEEKDAY ? /(#[1-5L]|L)$/i.exec(item)?.[0] : undefined;
  if (which !== undefined) {
    if (item.length === 1) {
      throw new CronFieldError("L means Saturday in Quartz and Sunday in Spring: use SAT or SUN");
    }
    const days = readItem(item.slice(0, -which.length), field, numbers);
    return days.split(",").map((day) => day + which).join(",");
  }

  const [, first, last, step] = /^(\*|[a-z]+|\d+)(?:-([a-z]+|\d+))?(?:\/(\d+))?$/i.exec(item) ?? [];
  if (first === undefined || (first === "*" && last !== undefined)) throw invalidField(item, field);
  const steps = step === undefined ? "" : `/${checkStep(Number(step), item, field)}`;
  // Spell out the year range, because the cron library would count steps from the year 0.
  if (first === "*") return field === YEAR ? `${field.least}-${field.most}${steps}` : item;
  const from = valueOf(first, field, numbers);
  if (last === undefined) {
    if (step === undefined) return keep(first, from);
    // Rewrite `5/15` as a range, because the crontab allows steps only on ranges.
    const most = field === WEEKDAY ? 6 : field.most;
    return from === field.least && field !== YEAR ? `*${steps}` : `${from}-${most}${steps}`;
  }
  let to = valueOf(last, field, numbers);
  if (to === 0 && field === WEEKDAY && from > 0) to = 7;
  if (from <= to) return `${keep(first, from)}-${keep(last, to)}${steps}`;
  // A wrapping range, such as Friday to Monday or hours 22 to 2.
  if (step !== undefined || field === YEAR) {
    throw new CronFieldError(`range ${JSON.stringify(item)} ends before it starts: use two ranges`);
  }
  return `${from}-${field === WEEKDAY ? 6 : field.most},${field.least}-${to}`;
}

/** Keeps a value's spelling, unless that would be parsed as a different number. */
function keep(text: string, value: number): string {
  const isSame = /^\d+$/.test(text) ? Number(text) === value : text.length === 3;
  return isSame ? text : String(value);
}

function valueOf(text: string, field: Field, numbers: WeekdayNumbers): number {
  if (!/^\d+$/.test(text)) {
    const word = text.toLowerCase();
    const at = word.length < 3 ? -1 : field.names?.findIndex((name) => name.startsWith(word)) ?? -1;
    if (at < 0) throw invalidField(text, field);
    return field.least + at;
  }
  const value = Number(text);
  if (field === WEEKDAY && numbers === "unclear") {
    const [quartz, spring] = [value + 6, value].map((day) => WEEKDAY.names![day % 7]!.slice(0, 3));
    throw new CronFieldError(
      `weekday ${text} means ${quartz} in Quartz and AWS, but ${spring} in Spring and crontab: ` +
        "use the day's name",
    );
  }
  const shift = field === WEEKDAY && numbers === "sunday-is-1" ? 1 : 0;
  if (value < field.least + shift || value > field.most) throw invalidField(text, field, shift);
  return value - shift;
}

function checkStep(step: number, item: string, { what, least, most, unit }: Field): number {
  const count = most - least + 1;
  if (step >= 1 && step <= count) return step;
  const advice = unit === undefined || step === 0 ? "" : `: use @every ${step}${unit}`;
  throw new CronFieldError(
    `the step of the ${what} in ${JSON.stringify(item)} must be 1 to ${count}${advice}`,
  );
}

/**
 * Parses `L` (last day), `LW` (last weekday) and `15W` (weekday nearest the 15th); `undefined` for
 * anything else.
 */
function readMonthDay(item: string): string | undefined {
  if (/^(L|LW)$/i.test(item)) return item.toUpperCase();
  if (/^WL$/i.test(item)) return "LW";
  if (/^L-\d+W?$/i.test(item)) {
    throw new CronFieldError(
      "offsets from the end of the month are not supported: " +
        "use L (the last day) or LW (the last weekday)",
    );
  }
  const day = /^(\d+)W$/i.exec(item)?.[1];
  if (day === undefined) return undefined;
  valueOf(day, DAY, "sunday-is-0");
  return `${day}W`;
}

function invalidField(text: string, field: Field, shift = 0): CronFieldError {
  const shown = JSON.stringify(text);
  if (/^H\b/.test(text)) {
    return new CronFieldError(`Jenkins hash values like ${shown} are not supported: use a number`);
  }
  const { what, least, most, names } = field;
  const named = names === undefined
    ? ""
    : `, or ${names[0]!.slice(0, 3)} to ${names.at(-1)!.slice(0, 3)}`;
  return new CronFieldError(
    `${shown} is not a valid ${what}: expected ${least + shift} to ${most}${named}`,
  );
}
