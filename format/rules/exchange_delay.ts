/**
 * The header that carries a message's `x-delay` through delayed AMQP exchanges.
 *
 * The AMQP port sets it to the requested delay. A copy that is routed through a delayed exchange
 * gets that delay as its `delayMs`, and the header is negated, so that no later exchange delays it
 * again.
 *
 * @module
 */

import { COMMAND_BOUNDS, isIntegerIn } from "../limits.ts";

type Headers = { readonly [name: string]: string };

export const EXCHANGE_DELAY_HEADER = "flowmq-amqp-delay";

function delayOf(value: number): number | undefined {
  return isIntegerIn(value, 1, COMMAND_BOUNDS.messageTimeMsMax) ? value : undefined;
}

/** The delay that a delayed exchange would apply to a message, if any. */
export function requestedDelayMs(headers: Headers): number | undefined {
  return delayOf(Number(headers[EXCHANGE_DELAY_HEADER]));
}

/** The delay that a delayed exchange has applied to a message, if any. */
export function appliedDelayMs(headers: Headers): number | undefined {
  return delayOf(-Number(headers[EXCHANGE_DELAY_HEADER]));
}

/** The headers of a copy that gets its requested delay. */
export function withAppliedDelay(headers: Headers, delayMs: number): Headers {
  return { ...headers, [EXCHANGE_DELAY_HEADER]: String(-delayMs) };
}
