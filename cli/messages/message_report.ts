/**
 * Formats messages and consumers for `flowmq queue peek`, `msg get` and `queue info`.
 *
 * @module
 */

import type { ConsumerReport, PeekedMessage } from "../../mod.ts";
import { formatMs, oneLine } from "../terminal/format.ts";

export function consumerName({ sessionId, clientName, address }: ConsumerReport): string {
  if (sessionId === 0) return clientName;
  const name = clientName === "" ? "no name" : oneLine(clientName, 40);
  return `${name} (${address ?? "not connected"})`;
}

export function formatState(
  { state, lease, dueAtMs, block }: PeekedMessage,
  nowMs: number,
): string {
  if (lease !== undefined) {
    const left = formatMs(Math.max(0, lease.endsAtMs - nowMs));
    return `leased to ${consumerName(lease.consumer)}, ${left} to go`;
  }
  if (dueAtMs !== undefined) return `${state}, due in ${formatMs(Math.max(0, dueAtMs - nowMs))}`;
  if (block === undefined) return state;
  switch (block.by) {
    case "rate":
      return `${state}, its ${block.ofQueue ? "queue" : "key"} in ` +
        formatMs(Math.max(0, block.untilMs - nowMs));
    case "growing":
      return `${state}, after those of its key in other partitions`;
    default:
      return `${state}, after offset ${block.offset} of its key`;
  }
}

const utf8 = new TextDecoder();

/** Returns the start of a body as a single line. */
export function bodyStart(body: Uint8Array, lengthMax: number): string {
  // A character has at most 4 bytes, so a truncated one falls outside the visible part.
  return oneLine(utf8.decode(body.subarray(0, lengthMax * 4 + 4)), lengthMax);
}
