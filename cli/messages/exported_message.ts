/**
 * The format of `flowmq export`: one JSON line per message, which can be published again.
 *
 * @module
 */

import { withTypeMark } from "../../client/basics.ts";
import { bodyOf } from "../../server/ports/http/common/json_forms.ts";
import type { MessageOptions, MessageProperties, PeekedMessage } from "../../mod.ts";

/** The message fields that an export uses. */
export type ExportedMessage =
  & Pick<
    PeekedMessage,
    "key" | "headers" | "options" | "body" | "publishedAtMs" | "dueAtMs" | "uniqueTime"
  >
  & Partial<Pick<PeekedMessage, "expiresAtMs" | "typeMark">>;

/**
 * Serializes a message with all its publish options. Delay and TTL are exported as their remaining
 * time.
 *
 * @param nowMs The cluster's current time.
 * @returns The line without a line ending, or `undefined` if the TTL has expired.
 *
 * @example
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const message = {
 *   key: "table-7",
 *   headers: {},
 *   options: { priority: 9, ttlMs: 60_000 },
 *   body: new TextEncoder().encode("one coffee"),
 *   publishedAtMs: 1_000,
 *   dueAtMs: undefined,
 *   uniqueTime: undefined,
 * };
 * assertEquals(
 *   exportedLine(message, 11_000),
 *   '{"key":"table-7","options":{"priority":9,"ttlMs":50000},"body":"one coffee"}',
 * );
 * assertEquals(exportedLine(message, 61_000), undefined);
 * ```
 */
export function exportedLine(message: ExportedMessage, nowMs: number): string | undefined {
  const { key, options: { priority, unique, ttlMs, atMs = 0, delayMs = 0 } } = message;
  const headers = withTypeMark(message.headers, message.typeMark);
  const { counts: isUnique = true, ...uniqueTime } = message.uniqueTime ?? {};
  // Prefer `expiresAtMs`, because a restore shifts the expiry but not the publish time. A message
  // that is read from the log has only the publish time.
  const firstDueMs = Math.max(message.publishedAtMs + delayMs, atMs);
  const expiresAtMs = ttlMs === undefined ? undefined : message.expiresAtMs ?? firstDueMs + ttlMs;
  if (expiresAtMs !== undefined && expiresAtMs <= nowMs) return undefined;
  // The TTL of the imported message starts after its remaining delay.
  const remainingTtlMs = expiresAtMs &&
    Math.max(1, expiresAtMs - Math.max(nowMs, message.dueAtMs ?? 0));
  const options: MessageProperties = {
    ...(priority === undefined ? {} : { priority }),
    ...(remainingTtlMs === undefined ? {} : { ttlMs: remainingTtlMs }),
    // If another message has taken over the deduplication key, omit it. Otherwise the import would
    // skip one of the two as a duplicate.
    ...(unique === undefined || !isUnique ? {} : { unique, ...uniqueTime }),
    ...remainingDelay(message, nowMs),
  };
  return JSON.stringify({
    key,
    headers: Object.keys(headers).length === 0 ? undefined : headers,
    options: Object.keys(options).length === 0 ? undefined : options,
    ...bodyOf(message.body),
  });
}

/** Returns the remaining delay. A message that was scheduled for a date keeps that date. */
function remainingDelay(
  { options: { atMs }, dueAtMs = 0 }: ExportedMessage,
  nowMs: number,
): Pick<MessageOptions, "delayMs" | "atMs"> {
  const delayMs = dueAtMs - nowMs;
  if (delayMs <= 0) return {};
  return dueAtMs === atMs ? { atMs: dueAtMs } : { delayMs };
}
