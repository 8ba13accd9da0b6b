/**
 * Maps `x-dead-letter-exchange` and `x-dead-letter-routing-key` to queue settings.
 *
 * @module
 */

import { LOCAL_ROUTING_KEY, OWN_ROUTING_KEY } from "../../../../format/setting_kinds.ts";
import { forwardPrefixOf } from "../../../../format/rules/dead_letter_route.ts";
import type { QueueSettings } from "../../../../lib/wire/mod.ts";
import { AmqpError } from "../common/errors.ts";
import type { VirtualHost } from "../common/virtual_host.ts";

/** The settings of a declared queue. Without an exchange, it keeps no dead letters. */
export function deadLetterSettings(
  vhost: VirtualHost,
  exchange: string | undefined,
  routingKey: string | undefined,
): Partial<QueueSettings> {
  // No queue has the empty name.
  if (exchange === undefined || exchange === "" && routingKey === "") {
    return { discardDeadLetters: true, deadLetterOverflow: false };
  }
  if (routingKey === OWN_ROUTING_KEY) {
    throw new AmqpError(
      "PRECONDITION_FAILED",
      `invalid arg 'x-dead-letter-routing-key': '${routingKey}' is reserved. Choose another key, ` +
        "or omit the argument to keep each message's routing key",
    );
  }
  const deadLetterRoutingKey = routingKey ?? OWN_ROUTING_KEY;
  // `deadLetterForward` would expand the end of such a key. The key that it inserts stays literal.
  const placeholder = vhost.isLocal ? LOCAL_ROUTING_KEY : OWN_ROUTING_KEY;
  const queue = forwardPrefixOf(deadLetterRoutingKey) === undefined
    ? deadLetterRoutingKey
    : placeholder;
  return {
    ...(exchange === ""
      ? { deadLetterForward: vhost.toNative(queue) }
      : { deadLetterTopic: vhost.toNative(exchange) }),
    deadLetterRoutingKey,
    deadLetterExpired: true,
    deadLetterOverflow: true,
  };
}
