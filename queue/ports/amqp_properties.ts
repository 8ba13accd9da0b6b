/**
 * What the state machine knows of a message that was published over AMQP.
 *
 * @module
 */

import { hasFeature } from "../format/feature_level.ts";
import type { QueueSettings } from "../format/settings.ts";

/** The header that holds the encoded properties, in Base64. */
export const PROPERTIES_HEADER = "flowmq-amqp";

/**
 * Whether the byte limit counts only the body of an AMQP message, as RabbitMQ's
 * `x-max-length-bytes` does. A partition tracks one size for each message, so `maxBytes` prevents it.
 */
export function countsOnlyBodies(
  { maxBytes, maxReadyBytes }: QueueSettings,
  level: number,
): boolean {
  return maxReadyBytes >= 0 && maxBytes === 0 && hasFeature(level, "bodyLimits");
}
