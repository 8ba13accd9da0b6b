/**
 * What a message is published with besides its body.
 *
 * @module
 */

import {
  encodeMessageOptions,
  type MessageHeaders,
  messageTimeMsMax,
  uniqueDigestBytesMax,
  uniqueForMsMax,
  type UniqueTime,
  utf8Length,
} from "../../wire/mod.ts";
import { isDate, showValue } from "../../runtime/realms.ts";
import type { Clock } from "../../runtime/runtime.ts";
import type { OptionNames } from "../common/option_names.ts";
import { wholeMs } from "../common/options.ts";

/** What a message may be published with besides its body. */
export interface MessageProperties {
  /** Decides the partition: messages with the same key stay in order. */
  readonly key?: string | undefined;
  /** Names and their values. */
  readonly headers?: MessageHeaders | undefined;
  /** The message is delivered after this time at the earliest: up to ten years. */
  readonly delayMs?: number | undefined;
  /**
   * The message is delivered at this time at the earliest; a number is milliseconds since 1970. A time in the
   * past means at once. Not together with `delayMs`.
   */
  readonly at?: Date | number | undefined;
  /** The same as the options of a received message have it, so that they can be published again. `at` and `delayMs` go before it. */
  readonly atMs?: number | undefined;
  /** The message expires so long after it was published, unless a consumer holds it then: up to ten years. */
  readonly ttlMs?: number | undefined;
  /** From 0 to 9; a message with a higher priority is delivered first. @default {0} */
  readonly priority?: number | undefined;
  /**
   * Stores the message only if no other one with the same text here is in the queue, waiting or held by a
   * consumer. Otherwise the receipt is that of the other message, with `duplicate: true`. After that one is
   * acked, the text is free again. Without a key, the text decides the partition; with a key, only messages
   * in the partition of the key are compared. Up to 1,024 bytes of UTF-8.
   */
  readonly unique?: string | undefined;
  /**
   * With `unique`: stores the message only if none was published with the same text within this time, up to a
   * week. The time counts from the first one, whatever has become of it, and its receipt is the answer to all others.
   * Only for `publish()` and `publishBatch()`.
   */
  readonly uniqueForMs?: number | undefined;
  /**
   * With `unique`: `"delivery"` frees the text when the message is first delivered, and not when it is acked. So a
   * trigger is not lost that comes while a consumer works on the one before. Only for `publish()`, `publishBatch()` and
   * schedules.
   */
  readonly uniqueUntil?: "delivery" | undefined;
  /**
   * With `uniqueForMs`: a short text, such as a hash of the body, up to 64 bytes. Another message with the same
   * `unique` and another digest is refused with the code `uniqueConflict`.
   */
  readonly uniqueDigest?: string | undefined;
}

/** A message to be published. */
export interface OutgoingMessage<Body = string | Uint8Array> extends MessageProperties {
  /** As for `Queue.publish()`. Do not change an array before the message is confirmed. */
  readonly body: Body;
}

/** The names of {@linkcode MessageProperties}. */
export const propertyNames: OptionNames<MessageProperties> = [
  "key",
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
];

/**
 * Checks and encodes the options of a message.
 *
 * @returns The bytes for `PublishBatch.add`; `undefined` if the message has no options.
 * @throws {TypeError} when a value has the wrong type, or two exclude each other.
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
    throw new TypeError("Cannot publish with both delayMs and at: leave one of them out");
  }
  const dueMs = at === undefined ? atMs : timeOf(at, clock.now());
  const options = encodeMessageOptions({
    ...(delayMs === undefined ? {} : { delayMs }),
    ...(dueMs === undefined || delayMs !== undefined ? {} : { atMs: dueMs }),
    ...(ttlMs === undefined ? {} : { ttlMs }),
    ...(priority === undefined ? {} : { priority }),
    ...(unique === undefined ? {} : { unique }),
  });
  if (delayMs !== undefined && ttlMs !== undefined && ttlMs <= delayMs) {
    throw new RangeError(
      `Cannot publish a message that expires before it is due: delayMs is ${delayMs}, ` +
        `ttlMs is ${ttlMs}`,
    );
  }
  return options;
}

/**
 * Checks for how long a message is unique.
 *
 * @throws {TypeError} when a value has the wrong type, or there is nothing that it could be about.
 * @throws {RangeError} when a value is out of range.
 */
export function uniqueTimeOf(
  { unique, uniqueForMs: forMs, uniqueUntil, uniqueDigest }: MessageProperties,
): UniqueTime | undefined {
  const uniqueForMs = wholeMs(forMs);
  if (uniqueUntil !== undefined) {
    if (uniqueUntil !== "delivery") {
      const given = JSON.stringify(uniqueUntil);
      throw new TypeError(`Cannot publish with uniqueUntil ${given}: there is only "delivery"`);
    }
    if (unique === undefined) {
      throw new TypeError(
        "Cannot publish with uniqueUntil and without unique, the text that it is for",
      );
    }
    if (uniqueForMs !== undefined || uniqueDigest !== undefined) {
      throw new TypeError(
        "Cannot publish with both uniqueUntil and uniqueForMs: a text is unique until the delivery, or for a time",
      );
    }
    return { uniqueUntil };
  }
  if (uniqueForMs === undefined && uniqueDigest === undefined) return undefined;
  if (unique === undefined) {
    throw new TypeError(
      "Cannot publish with uniqueForMs and without unique, the text that it is for",
    );
  }
  if (uniqueForMs === undefined) {
    throw new TypeError("Cannot publish with uniqueDigest and without uniqueForMs");
  }
  if (!(uniqueForMs >= 1 && uniqueForMs <= uniqueForMsMax)) {
    throw new RangeError(
      `Cannot publish a message whose uniqueForMs is not from 1 to ${uniqueForMsMax}: ` +
        `current value is ${showValue(forMs)}`,
    );
  }
  if (uniqueDigest === undefined) return { uniqueForMs };
  if (typeof uniqueDigest !== "string") {
    throw new TypeError(
      `Cannot publish a message whose uniqueDigest is not text: current value is ${typeof uniqueDigest}`,
    );
  }
  const bytes = utf8Length(uniqueDigest);
  if (bytes > uniqueDigestBytesMax) {
    throw new RangeError(
      `Cannot publish a message with a uniqueDigest over ${uniqueDigestBytesMax} bytes: ` +
        `current length is ${bytes}`,
    );
  }
  return { uniqueForMs, uniqueDigest };
}

/** A time as a whole number of milliseconds; one before 1970 becomes 0. */
function timeOf(at: Date | number, nowMs: number): number {
  const ms = isDate(at) ? at.getTime() : at;
  if (typeof ms !== "number") {
    throw new TypeError(
      `Cannot publish at a time that is neither a Date nor a number: current value is ${typeof ms}`,
    );
  }
  // Otherwise microseconds instead of milliseconds would delay a message by fifty thousand years.
  if (Number.isNaN(ms) || ms > nowMs + messageTimeMsMax) {
    throw new RangeError(
      `Cannot publish at a time that is not within ten years, in milliseconds since the epoch: ` +
        `current value is ${ms}`,
    );
  }
  // In milliseconds this is in January 1970: the message would go out at once, and not in time.
  if (ms * 1_000 > nowMs && ms * 1_000 <= nowMs + messageTimeMsMax) {
    throw new RangeError(
      `Cannot publish at ${ms} as that looks like seconds: in milliseconds since the epoch, ` +
        `${new Date(ms * 1_000).toISOString()} is ${ms * 1_000}`,
    );
  }
  return Math.max(0, Math.ceil(ms));
}
