/**
 * The options of a schedule, and their checks.
 *
 * Version 0.2.0 ignored some options that people gave, such as `tz`. They count now, or are refused. But what a
 * program has set up by then goes on, since it has to start again with a later version.
 *
 * @module
 */

import type { Clock } from "../../runtime/runtime.ts";
import {
  checkHeaders,
  type MessageHeaders,
  type ScheduleTiming,
  withoutRequestNote,
} from "../../wire/mod.ts";
import type { ScheduledMessage } from "../../queue/format/schedule.ts";
import {
  encodeProperties,
  type MessageProperties,
  propertyNames,
  uniqueTimeOf,
} from "../publish/message_properties.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { waitOptionNames, type WaitOptions, wholeMs } from "../common/options.ts";
import { encodeBody, type MessageBody } from "../typed/message_body.ts";

/** When a schedule publishes, and what. It takes either `cron` or `everyMs`. */
export interface ScheduleOptions<Body = string | Uint8Array> extends WaitOptions {
  /**
   * The name of the schedule in its queue. With an id, you can add the schedule again without getting a
   * second one.
   * @default {eight random letters and digits}
   */
  readonly id?: string | undefined;
  /**
   * When the schedule is due: minute, hour, day of the month, month, day of the week. With six fields, the
   * first one is the second. It can also be `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`, or an
   * expression of Quartz, AWS or systemd.
   */
  readonly cron?: string | undefined;
  /** The time zone of `cron`, such as `Europe/Berlin`. @default {"UTC"} */
  readonly timeZone?: string | undefined;
  /** The same as `timeZone`, by the name of the flag of `flowmq queue schedule add`. */
  readonly tz?: string | undefined;
  /** The time from one message to the next, in milliseconds: 1,000 or more. The first one comes after this time. */
  readonly everyMs?: number | undefined;
  /** The body of each message. Body, key and headers together: up to 65,535 bytes. @default {""} */
  readonly body?: Body | undefined;
  /** The key of each message. With a key, the queue must have only one partition. */
  readonly key?: string | undefined;
  /** The headers of each message. The schedule adds two: its id, and the time that was due. */
  readonly headers?: MessageHeaders | undefined;
  /** Each message expires so long after it was published: up to ten years. */
  readonly ttlMs?: number | undefined;
  /** From 0 to 9; a message with a higher priority is delivered first. @default {0} */
  readonly priority?: number | undefined;
  /** Each message is delivered so long after it was due, at the earliest: up to ten years. */
  readonly delayMs?: number | undefined;
  /**
   * A message is left out while another one with the same text is in the first partition of the queue, waiting or held
   * by a consumer. So messages that nobody takes do not gather. Up to 1,024 bytes of UTF-8.
   */
  readonly unique?: string | undefined;
  /** With `unique`: `"delivery"` leaves a message out only while the other one has not been delivered. */
  readonly uniqueUntil?: "delivery" | undefined;
}

const ownNames: OptionNames<ScheduleOptions> = [
  "id",
  "cron",
  "timeZone",
  "tz",
  "everyMs",
  "body",
  "key",
  "headers",
  "ttlMs",
  "priority",
  "delayMs",
  "unique",
  "uniqueUntil",
];
const knownNames: OptionNames<ScheduleOptions & MessageProperties> = [
  ...ownNames,
  ...waitOptionNames,
  ...propertyNames,
];

/** What single messages can be published with, and those of a schedule cannot. */
const notOfSchedules = {
  at: "cron or everyMs says when each message is due",
  uniqueForMs: "each due time is fired once",
} as const;

/** A schedule as its options describe it. */
export interface CheckedSchedule {
  readonly timing: ScheduleTiming;
  readonly message: ScheduledMessage;
  /** What version 0.2.0 understood, if it ignored some of the options. */
  readonly before: Pick<CheckedSchedule, "timing" | "message"> | undefined;
  /** Why there can be no such schedule, unless it is there already. */
  readonly refusal: TypeError | undefined;
}

const encoder = new TextEncoder();

/**
 * Checks the options of a schedule.
 *
 * @throws {TypeError} when a value has the wrong type, or there is neither `cron` nor `everyMs`, or both.
 * @throws {RangeError} when a value is out of range.
 */
export function checkSchedule(
  options: ScheduleOptions<MessageBody> & MessageProperties,
  clock: Clock,
): CheckedSchedule {
  const { cron, everyMs, tz, timeZone = tz ?? "UTC", key, headers = {} } = options;
  const { unique, uniqueUntil } = options;
  const body = options.body === undefined ? "" : encodeBody(options.body);
  checkOptionNames("add a schedule", options, knownNames, ownNames);
  encodeProperties(options, clock);
  uniqueTimeOf({ unique, uniqueUntil });
  if ((cron === undefined) === (everyMs === undefined)) {
    throw new TypeError("Cannot make a schedule as it takes either cron or everyMs");
  }
  const { priority = 0 } = options;
  const ttlMs = wholeMs(options.ttlMs);
  const delayMs = wholeMs(options.delayMs);
  const plain = {
    ...(key === undefined ? {} : { key }),
    // CBOR encodes a Map like an object, so schedules have always accepted one.
    headers: headers instanceof Map ? headers : checkHeaders(withoutRequestNote(headers)),
    body: typeof body === "string" ? encoder.encode(body) : body,
    ...(ttlMs === undefined ? {} : { ttlMs }),
    ...(priority === 0 ? {} : { priority }),
  };
  const message = {
    ...plain,
    ...(delayMs === undefined ? {} : { delayMs }),
    ...(unique === undefined ? {} : { unique }),
    ...(uniqueUntil === undefined ? {} : { uniqueUntil }),
  };
  const timingIn = (timeZone: string): ScheduleTiming =>
    cron === undefined ? { everyMs: wholeMs(everyMs)! } : { cron, timeZone };
  const refusal = refusalOf(options);
  const { timeZone: zoneBefore = "UTC" } = options;
  const isReadAnew = refusal !== undefined || cron !== undefined && zoneBefore !== timeZone ||
    takesLevel2(message);
  const before = isReadAnew ? { timing: timingIn(zoneBefore), message: plain } : undefined;
  return { timing: timingIn(timeZone), message, before, refusal };
}

/** Whether a message asks for something that nodes before 0.3.0 would leave out. */
export function takesLevel2(
  { delayMs, unique }: Pick<ScheduledMessage, "delayMs" | "unique">,
): boolean {
  return delayMs !== undefined || unique !== undefined;
}

function refusalOf(options: MessageProperties): TypeError | undefined {
  for (const [name, instead] of Object.entries(notOfSchedules)) {
    if (options[name as keyof typeof notOfSchedules] === undefined) continue;
    return new TypeError(`Cannot add a schedule with option ${name}: ${instead}`);
  }
  return undefined;
}
