/**
 * Evicts AMQP connections whose memory backpressure cannot limit (`connection_memory.ts`), starting
 * with the user who holds the most: those that stopped within a message, and those that request
 * much more than they read. Consumers get no deliveries beyond the limit, so being slow never
 * causes an eviction.
 *
 * @module
 */

import type { BufferPool } from "../../../broker/mod.ts";
import { FairShare, type Holder, isStalled } from "../../../../lib/runtime/fair_share.ts";
import type { Clock } from "../../../../lib/runtime/runtime.ts";
import { AmqpError } from "../codec/mod.ts";

/**
 * Beyond the limit times this factor, unsent bytes count too, and clients need not have stalled.
 */
const OVERDRAFT = 1.5;

export interface MemoryHolder extends Holder {
  /** Ends the connection and frees its buffers. */
  evict(error: AmqpError): void;
}

export class PortMemory {
  readonly pool: BufferPool;
  readonly #clock: Clock;
  /** The bytes of incomplete messages. */
  readonly #open = new FairShare<MemoryHolder>();
  /** Those and the unsent bytes: all that only the client can free. */
  readonly #evictable = new FairShare<MemoryHolder>();

  constructor(pool: BufferPool, clock: Clock) {
    this.pool = pool;
    this.#clock = clock;
  }

  /** Records the bytes of a connection that wait for its client. */
  set(holder: MemoryHolder, owner: string, openBytes: number, unsentBytes: number): void {
    this.#open.set(holder, owner, openBytes);
    this.#evictable.set(holder, owner, openBytes + unsentBytes);
    if (this.#evictable.total > this.pool.bytesMax * OVERDRAFT) {
      this.#evict(this.#evictable, () => true);
    }
  }

  delete(holder: MemoryHolder): void {
    this.#open.delete(holder);
    this.#evictable.delete(holder);
  }

  /**
   * Evicts clients that stalled within a message while they are the main cause of a shortage. Call
   * periodically.
   */
  check(): void {
    const nowMs = this.#clock.monotonic();
    while (this.pool.freeBytes < 0 && this.#open.total > this.pool.bytesMax / 2) {
      if (!this.#evict(this.#open, (holder) => isStalled(holder, nowMs))) return;
    }
  }

  #evict(from: FairShare<MemoryHolder>, canEvict: (holder: MemoryHolder) => boolean): boolean {
    const victim = from.victimFor("", 0, this.#clock.monotonic(), canEvict);
    if (victim === undefined) return false;
    this.delete(victim);
    victim.evict(
      new AmqpError(
        "RESOURCE_ERROR",
        `AMQP connections have used up the node's ${this.pool.bytesMax} bytes of buffers, and this one ` +
          "held the most: read its responses, complete its messages, or raise --amqp-buffer-bytes",
      ),
    );
    return true;
  }
}
