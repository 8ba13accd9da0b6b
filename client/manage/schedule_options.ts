/**
 * Schedule options and their validation.
 *
 * @module
 */

import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";
import {
  argumentTypeError,
  checkHeaders,
  type MessageHeaders,
  type ScheduleTiming,
  withoutRequestHeaders,
} from "../../lib/wire/mod.ts";
import type { ScheduledMessage } from "../../format/schedule.ts";
import {
  encodeProperties,
  type MessageProperties,
  uniqueTimeOf,
} from "../publish/message_properties.ts";
import type { OptionNames } from "../common/option_names.ts";
import { checkOptions, type WaitOptions, wholeMs } from "../common/options.ts";
import type { ClientCore } from "../cluster/core.ts";
import { markOf } from "../publish/checked_message.ts";
import { encodeBody, type MessageBody } from "../typed/message_body.ts";
import { withTypeMark } from "../typed/type_mark.ts";
import { routedHeaders } from "../topics/routing_key.ts";
import { withJobId } from "../common/job_id.ts";

/** When a schedule publishes, and what. Requires exactly one of `cron` and `everyMs`. */
export interface ScheduleOptions<Body = string | Uint8Array> extends WaitOptions {
  /**
   * The schedule's id within its queue. Two schedules with the same timing and message need
   * different ids.
   * @default {that of an identical schedule, or else a generated one}
   */
  readonly id?: string | undefined;
  /**
   * A cron expression: minute, hour, day of month, month, day of week. With six fields, the first
   * is seconds. Also accepts `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`, and Quartz, AWS
   * and systemd expressions.
   */
  readonly cron?: string | undefined;
  /**
   * The time zone of `cron`: a name such as `Europe/Berlin`, or an offset such as `+01:00`.
   * @default {"UTC"}
   */
  readonly timeZone?: string | undefined;
  /**
   * The interval in milliseconds, at least 1,000. The first message is published after one
   * interval.
   */
  readonly everyMs?: number | undefined;
  /**
   * The body of each message. Body, key and headers together are limited to 65,535 bytes. @default
   * {""}
   */
  readonly body?: Body | undefined;
  /** The key of each message. */
  readonly key?: string | undefined;
  /** The routing key of each message, for a schedule of `topic:NAME`. */
  readonly routingKey?: string | undefined;
  /**
   * The custom job id of every message. It names the unfinished ones, or else the last to finish.
   */
  readonly jobId?: string | number | undefined;
  /** The headers of each message. The schedule adds two: its id and the due time. */
  readonly headers?: MessageHeaders | undefined;
  /** The TTL of each message, up to ten years. */
  readonly ttlMs?: number | undefined;
  /** The priority, from 0 to 15. Higher priorities are delivered first. @default {0} */
  readonly priority?: number | undefined;
  /** Delays each message by this long after its due time, up to ten years. */
  readonly delayMs?: number | undefined;
  /**
   * A deduplication key of up to 1,024 bytes of UTF-8. A run is skipped while a message with the
   * same key is waiting or leased in the queue's first partition, so unconsumed messages do not
   * pile up.
   */
  readonly unique?: string | undefined;
  /** With `unique`: `"delivery"` skips a run only until the earlier message is delivered. */
  readonly uniqueUntil?: "delivery" | undefined;
}

const optionNames: OptionNames<ScheduleOptions> = [
  "id",
  "cron",
  "timeZone",
  "everyMs",
  "body",
  "key",
  "routingKey",
  "jobId",
  "headers",
  "ttlMs",
  "priority",
  "delayMs",
  "unique",
  "uniqueUntil",
];

/** Message options that schedules do not support, with the reason. */
const unsupportedOptions = {
  at: "cron or everyMs determines when each message is due",
  uniqueForMs: "a schedule already publishes only once per due time",
  debounceMs: "use unique to skip a run while the previous one is waiting",
  debounceMaxMs: "use unique to skip a run while the previous one is waiting",
} as const;

/** A validated schedule. */
export interface CheckedSchedule {
  readonly timing: ScheduleTiming;
  readonly message: ScheduledMessage;
}

const encoder = new TextEncoder();

/**
 * Validates schedule options.
 *
 * @throws {TypeError} when a value has the wrong type, or not exactly one of `cron` and `everyMs`
 *   is given.
 * @throws {RangeError} when a value is out of range.
 */
export function checkSchedule(
  options: ScheduleOptions<MessageBody> & MessageProperties,
  core: ClientCore,
): CheckedSchedule {
  const { cron, everyMs, timeZone = "UTC", key } = options;
  const { unique, uniqueUntil } = options;
  const body = options.body === undefined ? "" : encodeBody(options.body);
  rejectUnsupportedOptions(options);
  checkOptions("add a schedule", options, optionNames);
  const headers = withTypeMark(routedHeaders(options) ?? {}, markOf(core, options.body, options));
  encodeProperties(options, core.runtime.clock);
  uniqueTimeOf({ unique, uniqueUntil });
  if ((cron === undefined) === (everyMs === undefined)) {
    throw argumentTypeError("Cannot create a schedule: specify exactly one of cron and everyMs");
  }
  if (cron === undefined && timeZone !== "UTC") {
    throw argumentTypeError(
      "Cannot create a schedule with everyMs and timeZone, because an interval has no time zone: " +
        "remove timeZone, or use cron",
    );
  }
  const { priority = 0 } = options;
  const ttlMs = wholeMs(options.ttlMs);
  const delayMs = wholeMs(options.delayMs);
  const message = {
    ...(key === undefined ? {} : { key }),
    headers: checkHeaders(withJobId(withoutRequestHeaders(headers), options.jobId)!),
    body: typeof body === "string" ? encoder.encode(body) : body,
    ...(priority === 0 ? {} : { priority }),
    ...omitUndefined({ ttlMs, delayMs, unique, uniqueUntil }),
  };
  const timing = cron === undefined ? { everyMs: wholeMs(everyMs)! } : { cron, timeZone };
  return { timing, message };
}

function rejectUnsupportedOptions(options: MessageProperties): void {
  for (const [name, instead] of Object.entries(unsupportedOptions)) {
    if (options[name as keyof typeof unsupportedOptions] === undefined) continue;
    throw argumentTypeError(`Cannot add a schedule with option ${name}: ${instead}`);
  }
}
