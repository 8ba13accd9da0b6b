/**
 * How many messages of a partition may be in transit to a consumer, or buffered for it.
 *
 * A window normally starts small, so that a new consumer does not lease a backlog of large
 * messages. A queue with a short length limit or TTL has no long backlog, and drops the part of a
 * burst that exceeds the window, so its window starts fully open.
 *
 * @module
 */

import type { QueueSettings } from "../../../../lib/wire/mod.ts";
import type { DeliveryMemory } from "../common/context.ts";

export interface WindowPolicy {
  /** The initial number of messages. */
  readonly first: number;
  /** The window shrinks until recent messages would fit into this size. */
  readonly bytes: number;
}

const WINDOW_MIN = 2;
const WINDOW_MAX = 4_096;

/** The window of a consumer that is far behind with its acks. */
const WINDOW_BEHIND = 256;

const GROWING: WindowPolicy = { first: 64, bytes: 4 << 20 };
const OPEN: WindowPolicy = { first: WINDOW_MAX, bytes: 16 << 20 };

/** With a longer TTL, a burst can wait for the window to grow. */
const SHORT_TTL_MS = 1_000;

/**
 * Until it has sent any, a window that grows must fit messages of this size into the connection's
 * share.
 */
const ASSUMED_BYTES = 512 << 10;

export function windowPolicyOf(
  { maxReady, maxReadyBytes, ttlMs }: QueueSettings,
  { shareBytes }: DeliveryMemory,
): WindowPolicy {
  const dropsBursts = maxReady >= 0 && maxReady < WINDOW_MAX ||
    maxReadyBytes >= 0 && maxReadyBytes < OPEN.bytes ||
    ttlMs > 0 && ttlMs <= SHORT_TTL_MS;
  if (dropsBursts) return OPEN;
  const fitting = Math.max(1, Math.floor(shareBytes / ASSUMED_BYTES));
  return { ...GROWING, first: Math.min(GROWING.first, fitting) };
}

export class CreditWindow {
  size: number;
  readonly #bytesMax: number;
  readonly #sizeBehind: number;
  /** The messages that were sent since the window was last resized, and their size. */
  #count = 0;
  #bytes = 0;

  constructor({ first, bytes }: WindowPolicy) {
    this.size = first;
    this.#bytesMax = bytes;
    this.#sizeBehind = Math.max(first, WINDOW_BEHIND);
  }

  /** The credit beyond the unacked messages. Bursts to a consumer with many only delay others. */
  stepBeyond(unacked: number): number {
    return unacked > WINDOW_MAX ? Math.min(this.size, this.#sizeBehind) : this.size;
  }

  /** Doubles a window that is used up, within the limit for its message size. */
  sent(count: number, bytes: number, memory: DeliveryMemory): void {
    this.#count += count;
    this.#bytes += bytes;
    if (this.#count < this.size && this.#bytes < this.#bytesMax) return;
    this.size = Math.max(
      WINDOW_MIN,
      Math.min(2 * this.size, this.#fitting(this.#bytes / this.#count, memory), WINDOW_MAX),
    );
    this.#count = this.#bytes = 0;
  }

  /** Shrinks the window after a message of this size did not fit. */
  shrink(messageBytes: number, memory: DeliveryMemory): void {
    this.size = Math.max(1, Math.min(this.size, this.#fitting(messageBytes, memory)));
    this.#count = this.#bytes = 0;
  }

  /** Half of the connection's share is left for bytes on their way to the socket. */
  #fitting(messageBytes: number, { shareBytes }: DeliveryMemory): number {
    return Math.floor(Math.min(this.#bytesMax, shareBytes / 2) / Math.max(1, messageBytes));
  }
}
