/**
 * Extends the leases of long-running messages.
 *
 * A round runs every third of a lease, and extends the messages that the previous round also saw.
 * Newer messages have two thirds of their lease left and are nearly always settled before the next
 * round, so a consumer that keeps up sends only acks.
 *
 * @module
 */

import type { LeasedOffsets } from "./leased_offsets.ts";

interface LeaseAge {
  readonly deliveryCount: number;
  /** The time since the first round that saw this delivery, or `Infinity` after `stopRenewing`. */
  readonly ageMs: number;
}

/** The maximum size of `#tooOld`. */
const tooOldMax = 1_000;

/** Decides which leases to extend, and when. */
export class LeaseRenewer {
  /** May change at any time, because the cluster then restarts the leases. */
  leaseMs: number;
  readonly extendForMs: number;
  #lastMs = -Infinity;
  #lastBlockedMs = -Infinity;
  /** The most recent messages that outlived `extendForMs`: offset to delivery count. */
  readonly #tooOld = new Map<number, number>();
  /** The messages seen by the last round. */
  #aged = new Map<number, LeaseAge>();

  /** `extendForMs` is approximately how long one message's lease is extended. */
  constructor(leaseMs: number, extendForMs: number) {
    this.leaseMs = leaseMs;
    this.extendForMs = extendForMs;
  }

  /** Runs a round if one is due, and returns the offsets to extend. */
  due(nowMs: number, held: LeasedOffsets): number[] {
    const intervalMs = this.leaseMs / 3;
    if (nowMs < this.#lastMs + intervalMs || held.size === 0) return [];
    this.#lastMs = nowMs;
    const aged = new Map<number, LeaseAge>();
    const due: number[] = [];
    for (const [offset, deliveryCount] of held) {
      const before = this.#aged.get(offset);
      const ageMs = before?.deliveryCount === deliveryCount ? before.ageMs + intervalMs : 0;
      aged.set(offset, { deliveryCount, ageMs });
      if (ageMs === 0 || ageMs === Infinity) continue;
      if (ageMs + intervalMs <= this.extendForMs) due.push(offset);
      else this.#noteTooOld(offset, deliveryCount);
    }
    this.#aged = aged;
    return due;
  }

  /**
   * Returns the offsets to extend after the event loop was blocked. Unlike `due()`, it includes new
   * messages, because the next round may be late too, and it does not advance their ages.
   */
  dueAfterBlock(nowMs: number, held: LeasedOffsets): number[] {
    const intervalMs = this.leaseMs / 3;
    if (nowMs < this.#lastBlockedMs + intervalMs || held.size === 0) return [];
    this.#lastBlockedMs = nowMs;
    return Array.from(held, ([offset]) => offset)
      .filter((offset) => (this.#aged.get(offset)?.ageMs ?? 0) + intervalMs < this.extendForMs);
  }

  /** Explains an expired lease, if it expired because the client stopped extending it. */
  expiryReason(offset: number, deliveryCount: number): string | undefined {
    if (this.#tooOld.get(offset) !== deliveryCount) return undefined;
    return `the consumer stopped extending it after ${this.extendForMs} ms; raise extendForMs`;
  }

  #noteTooOld(offset: number, deliveryCount: number): void {
    this.#tooOld.delete(offset);
    this.#tooOld.set(offset, deliveryCount);
    if (this.#tooOld.size > tooOldMax) this.#tooOld.delete(this.#tooOld.keys().next().value!);
  }

  /** Stops extending a lease. */
  stopRenewing(offset: number, deliveryCount: number): void {
    this.#aged.set(offset, { deliveryCount, ageMs: Infinity });
  }
}
