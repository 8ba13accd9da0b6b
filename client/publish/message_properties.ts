/**
 * Message properties: everything that is published with a message besides its body.
 *
 * @module
 */

import {
  argumentRangeError,
  argumentTypeError,
  type DedupWindowOptions,
  encodeMessageOptions,
  type MessageHeaders,
  messageTimeMsMax,
  uniqueDigestBytesMax,
  uniqueForMsMax,
  utf8Length,
} from "../../lib/wire/mod.ts";
import { isDate } from "../../lib/runtime/realms.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import { checkOptionNames, type OptionNames } from "../common/option_names.ts";
import { checkType, inRange, wholeMs } from "../common/options.ts";
import { debounceOptionsOf } from "./debounce_options.ts";

/** The optional properties of a published message. */
export interface MessageProperties {
  /** Selects the partition. Messages with the same key stay in order. */
  readonly key?: string | undefined;
  /**
   * What a topic's subscriptions filter on, up to 255 bytes. It is stored as the header
   * `flowmq-routing-key`. Unlike `key`, it does not affect the order.
   */
  readonly routingKey?: string | undefined;
  /**
   * An id of your choice, of up to 128 characters without `/`. The job can then be read, awaited
   * and canceled as `QUEUE/jobs/ID` in each queue that it reaches. It does not deduplicate: for
   * that, also pass it as `unique`.
   */
  readonly jobId?: string | number | undefined;
  /** Custom headers, as names and values. */
  readonly headers?: MessageHeaders | undefined;
  /** Delays delivery by at least this long, up to ten years. */
  readonly delayMs?: number | undefined;
  /**
   * Delays delivery until this time. A number is milliseconds since the epoch, and a time in the
   * past means no delay. Cannot be combined with `delayMs`.
   */
  readonly at?: Date | number | undefined;
  /**
   * Like `at`, under the name that a received message's `options` use, so that they can be
   * republished. `at` and `delayMs` take precedence.
   */
  readonly atMs?: number | undefined;
  /**
   * The TTL, up to ten years. The message expires this long after it first became due, unless it is
   * leased at that moment.
   */
  readonly ttlMs?: number | undefined;
  /** The priority, from 0 to 15. Higher priorities are delivered first. @default {0} */
  readonly priority?: number | undefined;
  /**
   * A deduplication key of up to 1,024 bytes of UTF-8. The message is not stored if another message
   * with the same value is waiting or leased; the receipt is then that of the other message, with
   * `duplicate: true`. The value can be reused once that message is acked. Without `key`, it
   * selects the partition. With `key`, only messages in that key's partition are compared.
   */
  readonly unique?: string | undefined;
  /**
   * With `unique`: the deduplication window, up to one week. The window starts with the first
   * message and lasts even after that message is acked. Duplicates within it are not stored, and
   * get the first message's receipt. Only for `publish()` and `publishBatch()`.
   */
  readonly uniqueForMs?: number | undefined;
  /**
   * With `unique`: `"delivery"` frees the deduplication key when the message is first delivered
   * instead of when it is acked. A trigger that arrives while the previous one is being processed
   * is then not lost. Only for `publish()`, `publishBatch()` and schedules.
   */
  readonly uniqueUntil?: "delivery" | undefined;
  /**
   * With `uniqueForMs`: a fingerprint of up to 64 bytes, such as a hash of the body. A message with
   * the same `unique` and a different digest is rejected with the code `uniqueConflict`.
   */
  readonly uniqueDigest?: string | undefined;
  /**
   * Makes the message a member of the job batch with this ticket. `JobBatch.add()` sets it, and
   * also counts the members for `seal()`.
   */
  readonly batchTicket?: string | undefined;
  /**
   * With `unique`: debounces the message. It replaces the waiting, never delivered message with the
   * same `unique`, and is due this long from now. A running job is never replaced. Cannot be
   * combined with a delay, `uniqueForMs` or `uniqueUntil`. Only for `publish()` and
   * `publishBatch()`.
   */
  readonly debounceMs?: number | undefined;
  /**
   * With `debounceMs`: the maximum wait. The message is due at most this long after the first of
   * the messages that replaced each other. @default {no limit}
   */
  readonly debounceMaxMs?: number | undefined;
}

/** A message to be published. */
export interface OutgoingMessage<Body = string | Uint8Array> extends MessageProperties {
  /** The body, as for `Queue.publish()`. */
  readonly body: Body;
}

/** The names of {@linkcode MessageProperties}. */
export const propertyNames: OptionNames<MessageProperties> = [
  "key",
  "routingKey",
  "jobId",
  "headers",
  "delayMs",
  "at",
  "atMs",
  "ttlMs",
  "priority",
  "unique",
  "uniqueForMs",
  "uniqueUntil",
  "uniqueDigest",
  "batchTicket",
  "debounceMs",
  "debounceMaxMs",
];

/**
 * Validates and encodes the options of a message.
 *
 * @returns The bytes for `PublishBatch.add`; `undefined` if the message has no options.
 * @throws {TypeError} when a value has the wrong type, or two options are mutually exclusive.
 * @throws {RangeError} when a value is out of range.
 */
export function encodeProperties(
  properties: MessageProperties,
  clock: Pick<Clock, "now">,
): Uint8Array | undefined {
  const { at, atMs, priority, unique } = properties;
  const isPlain = properties.delayMs === undefined && at === undefined && atMs === undefined &&
    properties.ttlMs === undefined && priority === undefined && unique === undefined;
  if (isPlain) return undefined;
  const delayMs = wholeMs(properties.delayMs);
  const ttlMs = wholeMs(properties.ttlMs);
  if (delayMs !== undefined && at !== undefined) {
    throw argumentTypeError("Cannot publish with both delayMs and at: specify only one");
  }
  const due = at === undefined ? atMs : at;
  const dueMs = due === undefined ? undefined : timeOf(due, clock.now());
  return encodeMessageOptions({
    ...(delayMs === undefined ? {} : { delayMs }),
    ...(dueMs === undefined || delayMs !== undefined ? {} : { atMs: dueMs }),
    ...(ttlMs === undefined ? {} : { ttlMs }),
    ...(priority === undefined ? {} : { priority }),
    ...(unique === undefined ? {} : { unique }),
  });
}

/**
 * Validates the options that set how long a message is deduplicated.
 *
 * @throws {TypeError} when a value has the wrong type, or an option that it depends on is missing.
 * @throws {RangeError} when a value is out of range.
 */
export function uniqueTimeOf(properties: MessageProperties): DedupWindowOptions | undefined {
  if (properties.debounceMs !== undefined || properties.debounceMaxMs !== undefined) {
    return debounceOptionsOf(properties);
  }
  const { unique, uniqueForMs: forMs, uniqueUntil, uniqueDigest } = properties;
  const uniqueForMs = wholeMs(forMs);
  if (uniqueUntil !== undefined) {
    if (uniqueUntil !== "delivery") {
      const given = JSON.stringify(uniqueUntil);
      throw argumentTypeError(`Cannot publish with uniqueUntil ${given}: it must be "delivery"`);
    }
    if (unique === undefined) {
      throw argumentTypeError(
        "Cannot publish with uniqueUntil: it requires a deduplication key (unique)",
      );
    }
    if (uniqueForMs !== undefined || uniqueDigest !== undefined) {
      throw argumentTypeError(
        "Cannot publish with both uniqueUntil and uniqueForMs: specify only one",
      );
    }
    return { uniqueUntil };
  }
  if (uniqueForMs === undefined && uniqueDigest === undefined) return undefined;
  if (unique === undefined) {
    throw argumentTypeError(
      "Cannot publish with uniqueForMs: it requires a deduplication key (unique)",
    );
  }
  if (uniqueForMs === undefined) {
    throw argumentTypeError("Cannot publish with uniqueDigest: it requires uniqueForMs");
  }
  inRange("uniqueForMs", uniqueForMs, 1, uniqueForMsMax);
  if (uniqueDigest === undefined) return { uniqueForMs };
  checkType("a uniqueDigest", uniqueDigest, "string");
  const bytes = utf8Length(uniqueDigest);
  if (bytes > uniqueDigestBytesMax) {
    throw argumentRangeError(
      `Cannot publish a message with a uniqueDigest over ${uniqueDigestBytesMax} bytes: ` +
        `current length is ${bytes}`,
    );
  }
  return { uniqueForMs, uniqueDigest };
}

/** Converts a time to whole milliseconds since the epoch, clamped at 0. */
function timeOf(at: Date | number, nowMs: number): number {
  const ms = isDate(at) ? at.getTime() : at;
  if (typeof ms !== "number") {
    throw argumentTypeError(
      `Cannot publish at a time that is neither a Date nor a number: current type is ${typeof ms}`,
    );
  }
  if (Number.isNaN(ms)) {
    throw argumentRangeError("Cannot publish at an invalid time: `at` is NaN or an invalid Date");
  }
  // The upper bound catches a time in microseconds, which would delay the message by fifty thousand
  // years.
  if (ms > nowMs + messageTimeMsMax) {
    throw argumentRangeError(
      `Cannot publish at ${ms}: the time must be in milliseconds since the epoch, ` +
        "and at most ten years from now",
    );
  }
  // Reject a future time in seconds. As milliseconds it is in January 1970, so the message would be
  // delivered immediately.
  if (ms * 1_000 > nowMs && ms * 1_000 <= nowMs + messageTimeMsMax) {
    throw argumentRangeError(
      `Cannot publish at ${ms}: the value looks like seconds. In milliseconds since the epoch, ` +
        `${new Date(ms * 1_000).toISOString()} is ${ms * 1_000}`,
    );
  }
  return Math.max(0, Math.ceil(ms));
}

/** Whether this is a received or listed message, which can be published again as it is. */
function isStoredMessage(message: object): boolean {
  return typeof (message as { text?: unknown }).text === "function";
}

/** The `jobId` of a publish. A stored message that is republished has only that of its old job. */
export function ownJobId(properties: MessageProperties): string | number | undefined {
  return isStoredMessage(properties) ? undefined : properties.jobId ?? undefined;
}

/** Throws a `TypeError` if a message to publish has a field that is not `known`. */
export function checkMessageFields(what: string, message: object, known: readonly string[]): void {
  if (isStoredMessage(message)) return;
  // A dead letter is plain data, so that a caller can spread it and replace a field.
  const names = "death" in Object(message)
    ? [...known, "id", "offset", "death", "typeMark"]
    : known;
  checkOptionNames<Record<string, unknown>>(what, message, names);
}
