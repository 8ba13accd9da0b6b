/**
 * Messages as lines of JSON that can be published again: what `flowmq export` writes.
 *
 * @module
 */

import { bodyOf } from "../../http/common/json_forms.ts";
import type { MessageOptions, MessageProperties, PeekedMessage } from "../../mod.ts";

/** What is read of a message. */
export type ExportedMessage =
  & Pick<
    PeekedMessage,
    "key" | "headers" | "options" | "body" | "publishedAtMs" | "dueAtMs" | "uniqueTime"
  >
  & Partial<Pick<PeekedMessage, "expiresAtMs">>;

/**
 * Writes a message with all that a publish can say. Delay and time to live are what is left of them.
 *
 * @param nowMs The time of the cluster.
 * @returns The line without its end; `undefined` if the time to live is over.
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
  const { key, headers, options: { priority, unique, ttlMs }, publishedAtMs } = message;
  const { counts: isUnique = true, ...uniqueTime } = message.uniqueTime ?? {};
  // A restore shifts the expiry but not the publish time. Nodes before 0.4.0 report only the latter.
  const leftMs = ttlMs === undefined
    ? undefined
    : (message.expiresAtMs ?? publishedAtMs + ttlMs) - nowMs;
  if (leftMs !== undefined && leftMs <= 0) return undefined;
  const options: MessageProperties = {
    ...(priority === undefined ? {} : { priority }),
    ...(leftMs === undefined ? {} : { ttlMs: leftMs }),
    // Another message may have the text by now. Both come back.
    ...(unique === undefined || !isUnique ? {} : { unique, ...uniqueTime }),
    ...waitOf(message, nowMs, leftMs),
  };
  return JSON.stringify({
    key,
    headers: Object.keys(headers).length === 0 ? undefined : headers,
    options: Object.keys(options).length === 0 ? undefined : options,
    ...bodyOf(message.body),
  });
}

/** For how long the message still waits. A date stays a date. */
function waitOf(
  { options: { atMs }, dueAtMs = 0 }: ExportedMessage,
  nowMs: number,
  ttlMs = Infinity,
): Pick<MessageOptions, "delayMs" | "atMs"> {
  const delayMs = dueAtMs - nowMs;
  if (delayMs <= 0) return {};
  // One that expires before it is due can be published with a date only.
  return dueAtMs === atMs || delayMs >= ttlMs ? { atMs: dueAtMs } : { delayMs };
}
