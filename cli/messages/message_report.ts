/**
 * Formats messages and consumers for `flowmq queue peek`, `msg get` and `queue info`.
 *
 * @module
 */

import type { ConsumerReport, KeyBlockReport, PeekedMessage } from "../../mod.ts";
import { formatMs, oneLine } from "../terminal/format.ts";

export function consumerName({ sessionId, clientName, address }: ConsumerReport): string {
  if (sessionId === 0) return clientName;
  const name = clientName === "" ? "unnamed" : oneLine(clientName, 40);
  // An AMQP connection is named after its address.
  if (address !== null && clientName.startsWith(address)) return name;
  return `${name} (${address ?? "not connected"})`;
}

export function formatState(
  { state, lease, dueAtMs, block }: PeekedMessage,
  nowMs: number,
): string {
  if (lease !== undefined) {
    const left = formatMs(Math.max(0, lease.endsAtMs - nowMs));
    return `leased to ${consumerName(lease.consumer)}, ${left} left`;
  }
  if (dueAtMs !== undefined) return `${state}, due in ${formatMs(Math.max(0, dueAtMs - nowMs))}`;
  return block === undefined ? state : `${state}, ${describeBlock(block, nowMs)}`;
}

/** Describes what a ready message waits for. */
export function describeBlock(block: KeyBlockReport, nowMs: number): string {
  switch (block.by) {
    case "rate":
      return `${block.ofQueue ? "queue" : "key"} rate limit allows it in ` +
        formatMs(Math.max(0, block.untilMs - nowMs));
    case "growing":
      return "blocked by its key's messages in other partitions";
    default: {
      const isDeadLetter = block.by === "returned" && block.isDeadLetter;
      return `blocked by ${
        isDeadLetter ? "the dead letter of " : ""
      }offset ${block.offset} with the same key`;
    }
  }
}

const utf8 = new TextDecoder();

/** Returns the start of a body as a single line. */
export function bodyPreview(body: Uint8Array, lengthMax: number): string {
  // Decode only the start. A character has at most 4 bytes, so one that the cut splits lies beyond
  // the visible part.
  return oneLine(utf8.decode(body.subarray(0, lengthMax * 4 + 4)), lengthMax);
}
