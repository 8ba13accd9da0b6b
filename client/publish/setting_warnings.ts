/**
 * Warns of a debounce that loses its key's order. It is not rejected, because the queue's settings
 * can change while a publisher runs.
 *
 * @module
 */

import type { ClientCore } from "../cluster/core.ts";
import { warnOnce } from "../common/warnings.ts";
import type { MessageProperties } from "./message_properties.ts";

/** Whether a message has a debounce. */
export function dependsOnSettings(message: MessageProperties): boolean {
  return message.debounceMs !== undefined;
}

/** Checks a valid message against the cached settings of its queue. */
export function warnOfSettings(
  core: ClientCore,
  queue: string,
  message: MessageProperties,
): void {
  if (!dependsOnSettings(message)) return;
  const { settings } = core.queues.cached(queue) ?? {};
  const losesOrder = settings?.order === "key" && !settings.orderedDebounce;
  if (losesOrder && message.debounceMs !== undefined && message.key !== undefined) {
    warnOnce(
      "debounce without order",
      `publishes a debounced message to ${JSON.stringify(queue)} that later messages of its key ` +
        "can overtake. Set the queue's orderedDebounce.",
    );
  }
}

/**
 * Adds the check to a publish's callback. A queue's settings are unknown before its first publish.
 */
export function withSettingWarnings<Result>(
  core: ClientCore,
  queue: string,
  messages: readonly MessageProperties[],
  stored: (result: Result) => void,
): (result: Result) => void {
  // The caller may reuse its objects.
  const timings = messages.map(({ debounceMs, key }) => ({ debounceMs, key }));
  return (result) => {
    for (const timing of timings) warnOfSettings(core, queue, timing);
    stored(result);
  };
}
