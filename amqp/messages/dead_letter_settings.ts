/**
 * Maps `x-dead-letter-exchange` and `x-dead-letter-routing-key` to queue settings.
 *
 * @module
 */

import { OWN_ROUTING_KEY } from "../../queue/format/setting_kinds.ts";
import type { QueueSettings } from "../../wire/mod.ts";
import type { VirtualHost } from "../common/virtual_host.ts";

/** The settings of a declared queue. Without an exchange, it keeps no dead letters. */
export function deadLetterSettings(
  vhost: VirtualHost,
  exchange: string | undefined,
  routingKey: string | undefined,
): Partial<QueueSettings> {
  // No queue has the empty name.
  if (exchange === undefined || exchange === "" && routingKey === "") {
    return { discardDeadLetters: true };
  }
  const deadLetterRoutingKey = routingKey ?? OWN_ROUTING_KEY;
  return {
    ...(exchange === ""
      ? { deadLetterForward: vhost.toNative(deadLetterRoutingKey) }
      : { deadLetterTopic: vhost.toNative(exchange) }),
    deadLetterRoutingKey,
    deadLetterExpired: true,
    deadLetterOverflow: true,
  };
}
