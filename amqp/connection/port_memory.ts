/**
 * Limits the memory that all AMQP connections hold together.
 *
 * Over the limit, each connection gets only small buffers, which applies backpressure. That frees
 * nothing for a client that stopped reading, or stopped within a message, so those are evicted,
 * starting with the user who holds the most.
 *
 * @module
 */

import { FairShare, type Holder, isStalled } from "../../runtime/fair_share.ts";
import type { Clock } from "../../runtime/runtime.ts";
import { AmqpError } from "../codec/mod.ts";

/** Beyond the limit times this factor, clients are evicted without waiting for them to stall. */
const OVERDRAFT = 1.5;

export interface MemoryHolder extends Holder {
  /** Ends the connection and frees its buffers. */
  evict(error: AmqpError): void;
}

export class PortMemory {
  readonly bytesMax: number;
  readonly #clock: Clock;
  readonly #all = new FairShare<MemoryHolder>();
  /** The bytes that only the client can free. */
  readonly #evictable = new FairShare<MemoryHolder>();

  constructor(bytesMax: number, clock: Clock) {
    this.bytesMax = bytesMax;
    this.#clock = clock;
  }

  get bytes(): number {
    return this.#all.total;
  }

  get isScarce(): boolean {
    return this.#all.total > this.bytesMax;
  }

  /** Records the bytes of a connection that wait for the cluster, and those that wait for its client. */
  set(holder: MemoryHolder, owner: string, clusterBytes: number, clientBytes: number): void {
    this.#all.set(holder, owner, clusterBytes + clientBytes);
    if (clientBytes > 0) this.#evictable.set(holder, owner, clientBytes);
    else this.#evictable.delete(holder);
    if (this.#evictable.total > this.bytesMax * OVERDRAFT) this.#evict(() => true);
  }

  delete(holder: MemoryHolder): void {
    this.#all.delete(holder);
    this.#evictable.delete(holder);
  }

  /** Evicts stalled clients while they are the main cause of a shortage. Call periodically. */
  check(): void {
    const nowMs = this.#clock.monotonic();
    while (this.isScarce && this.#evictable.total > this.bytesMax / 2) {
      if (!this.#evict((holder) => isStalled(holder, nowMs))) return;
    }
  }

  #evict(canEvict: (holder: MemoryHolder) => boolean): boolean {
    const victim = this.#evictable.victimFor("", 0, this.#clock.monotonic(), canEvict);
    if (victim === undefined) return false;
    this.delete(victim);
    victim.evict(
      new AmqpError(
        "RESOURCE_ERROR",
        `AMQP connections have used up the node's ${this.bytesMax} bytes of buffers, and this one ` +
          "held the most: set a prefetch count, use fewer channels, or raise --amqp-buffer-bytes",
      ),
    );
    return true;
  }
}
