/**
 * Warns of message options that the settings of the queue defeat: a job id in a queue without
 * records, or a debounce that loses its key's order. They are not rejected, because
 * the queue's settings can change while a publisher runs.
 *
 * @module
 */

import type { ClientCore } from "../cluster/core.ts";
import { warnOnce } from "../common/warnings.ts";
import { type MessageProperties, ownJobId } from "./message_properties.ts";

/** Whether a message has a debounce or its own job id. */
export function dependsOnSettings(message: MessageProperties): boolean {
  return (message.debounceMs ?? ownJobId(message)) !== undefined;
}

/** Checks a valid message against the cached settings of its queue. */
export function warnOfSettings(
  core: ClientCore,
  queue: string,
  message: MessageProperties,
): void {
  if (!dependsOnSettings(message)) return;
  const { settings, topic } = core.queues.cached(queue) ?? {};
  const keepsNoIds = settings?.resultTtlMs === 0 && topic === undefined && !settings.feeds.length;
  if (keepsNoIds && ownJobId(message) !== undefined) {
    warnOnce(
      "jobId without records",
      `publishes a job to ${JSON.stringify(queue)} that its jobId cannot find, because the queue ` +
        "keeps no job records. Set its resultTtlMs.",
    );
  }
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
  const timings = messages.map((message) => {
    const { debounceMs, key } = message;
    return { debounceMs, key, jobId: ownJobId(message) };
  });
  return (result) => {
    for (const timing of timings) warnOfSettings(core, queue, timing);
    stored(result);
  };
}
