/**
 * Warns of messages whose TTL ends before their delay does, so that no consumer receives them. They
 * are not rejected, because released versions accept them.
 *
 * @module
 */

import type { ClientCore } from "../cluster/core.ts";
import { warnOnce } from "../common/warnings.ts";
import type { MessageProperties } from "./message_properties.ts";

/** Whether a message has its own due time or TTL. */
export function isTimed({ delayMs, at, atMs, debounceMs, ttlMs }: MessageProperties): boolean {
  return (delayMs ?? at ?? atMs ?? debounceMs ?? ttlMs) !== undefined;
}

/** Checks a valid message against the cached settings of its queue. */
export function warnOfEarlyExpiry(
  core: ClientCore,
  queue: string,
  message: MessageProperties,
): void {
  if (!isTimed(message)) return;
  const settings = core.queues.cached(queue)?.settings;
  const ttlMs = Math.min(message.ttlMs || Infinity, settings?.ttlMs || Infinity);
  const at = message.at ?? message.atMs;
  const dueInMs = message.debounceMs ?? message.delayMs ??
    (at === undefined ? settings?.delayMs ?? 0 : Number(at) - core.runtime.clock.now());
  if (dueInMs < ttlMs) return;
  const owner = ttlMs === message.ttlMs ? "its" : "the queue's";
  warnOnce(
    "expires before it is due",
    `publishes a message to ${JSON.stringify(queue)} that expires before it is due: it is due in ` +
      `${Math.ceil(dueInMs)} ms, but ${owner} ttlMs is ${ttlMs}, counted from the publish. ` +
      "Raise the TTL or shorten the delay.",
  );
}

/** Adds the check to a publish's callback. A queue's settings are unknown before its first publish. */
export function withExpiryWarning<Result>(
  core: ClientCore,
  queue: string,
  messages: readonly MessageProperties[],
  stored: (result: Result) => void,
): (result: Result) => void {
  // The caller may reuse its objects.
  const timings = messages.map(({ delayMs, at, atMs, debounceMs, ttlMs }) => (
    { delayMs, at, atMs, debounceMs, ttlMs }
  ));
  return (result) => {
    for (const timing of timings) warnOfEarlyExpiry(core, queue, timing);
    stored(result);
  };
}
