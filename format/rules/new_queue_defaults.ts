/**
 * The defaults of a new queue.
 *
 * The defaults in `QUEUE_SETTINGS` are the baseline of the format: stored data omits them, so they
 * can never change. The values here can, because a node writes them into the command that creates a
 * queue.
 *
 * @module
 */

import type { Policy } from "../queue_info.ts";
import { isDeadLetterQueue } from "../queue_name.ts";
import { isReplyQueue } from "../reply_queue.ts";
import {
  type GivenSettings,
  PORT_SETTING_NAMES,
  type QueueSettings,
  queueSettings,
} from "../settings.ts";

/** The defaults that differ from the baseline. */
export const NEW_QUEUE_DEFAULTS = {
  order: "key",
  // The retries last 15 hours on average, and more than 12 hours if all get the least jitter.
  maxDeliveries: 45,
  backoffMaxMs: 30 * 60_000,
  resultTtlMs: 24 * 60 * 60_000,
  maxResults: 100_000,
} as const satisfies Partial<QueueSettings>;

/** The settings of a queue that is created without any. Help and documentation show these. */
export const NEW_QUEUE_SETTINGS: QueueSettings = queueSettings(NEW_QUEUE_DEFAULTS);

/**
 * The defaults for the settings of a new queue that neither its creator nor a policy gives.
 *
 * @param policies The policies that cover the name, most specific first.
 */
export function newQueueDefaults(
  name: string,
  given: GivenSettings,
  policies: readonly Policy[],
): Partial<QueueSettings> {
  if (keepsBaseline(name, given)) return {};
  const stated: GivenSettings = Object.assign(
    {},
    ...policies.map(({ defaults }) => defaults).toReversed(),
    given,
  );
  const defaults: GivenSettings = {
    ...NEW_QUEUE_DEFAULTS,
    // These ask for parallel jobs of a key, such as a tenant. A rate limit alone does not.
    ...(stated.fairKeys || stated.keyConcurrency) && { order: "fifo" },
    // A program that chooses how long its results are kept has not agreed to lose them earlier.
    ...stated.resultTtlMs !== undefined && { maxResults: 0 },
  };
  return Object.fromEntries(
    Object.entries(defaults).filter(([one]) => stated[one as keyof GivenSettings] === undefined),
  );
}

/**
 * The queues of SQS and AMQP behave like the products that they replace. Replies and dead letters
 * are not jobs, and need neither key order nor records.
 */
function keepsBaseline(name: string, given: GivenSettings): boolean {
  return isReplyQueue(name) || isDeadLetterQueue(name, given) ||
    PORT_SETTING_NAMES.some((one) => Object.keys(given[one] ?? {}).length > 0);
}
