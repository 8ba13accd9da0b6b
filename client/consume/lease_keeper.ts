/**
 * Extends the leases of messages that take long.
 *
 * Every third of a lease there is a round. It extends the leases of the messages that the round before had
 * seen, too. Messages that are new since then have two thirds of their lease left, and are nearly always
 * settled by the next round. So a consumer that keeps up sends nothing but acks.
 *
 * @module
 */

import type { HeldMessages } from "./held_messages.ts";

/** A message as a round has seen it. */
interface Aged {
  readonly deliveryCount: number;
  /** How many rounds have seen it. */
  readonly rounds: number;
}

/** For how many messages the keeper remembers that it has stopped extending them. */
const tooOldMax = 1_000;

/** Decides which leases to extend, and when. */
export class LeaseKeeper {
  readonly #intervalMs: number;
  readonly #roundsMax: number;
  readonly #extendForMs: number;
  #nextMs = 0;
  /** The newest messages that were held for too long: offset to delivery count. */
  readonly #tooOld = new Map<number, number>();
  /** The messages that the last round has seen. */
  #aged = new Map<number, Aged>();

  /** `extendForMs` is about how long the lease of one message is extended. */
  constructor(leaseMs: number, extendForMs: number) {
    this.#extendForMs = extendForMs;
    this.#intervalMs = leaseMs / 3;
    this.#roundsMax = extendForMs / this.#intervalMs;
  }

  /** Holds a round if it is time for one, and returns the offsets of the leases to extend. */
  due(nowMs: number, held: HeldMessages): number[] {
    if (nowMs < this.#nextMs || held.size === 0) return [];
    this.#nextMs = nowMs + this.#intervalMs;
    const aged = new Map<number, Aged>();
    const due: number[] = [];
    for (const [offset, deliveryCount] of held) {
      const before = this.#aged.get(offset);
      const rounds = before?.deliveryCount === deliveryCount ? before.rounds + 1 : 1;
      aged.set(offset, { deliveryCount, rounds });
      if (rounds > 1 && rounds <= this.#roundsMax) due.push(offset);
      else if (rounds > 1 && rounds !== Infinity) this.#noteTooOld(offset, deliveryCount);
    }
    this.#aged = aged;
    return due;
  }

  /** Why a lease is over, if the reason is that the client has stopped extending it. */
  whyOver(offset: number, deliveryCount: number): string | undefined {
    if (this.#tooOld.get(offset) !== deliveryCount) return undefined;
    return `the consumer extends leases for ${this.#extendForMs} ms, and extendForMs sets that`;
  }

  #noteTooOld(offset: number, deliveryCount: number): void {
    this.#tooOld.delete(offset);
    this.#tooOld.set(offset, deliveryCount);
    if (this.#tooOld.size > tooOldMax) this.#tooOld.delete(this.#tooOld.keys().next().value!);
  }

  /** Stops extending a lease. */
  letEnd(offset: number, deliveryCount: number): void {
    this.#aged.set(offset, { deliveryCount, rounds: Infinity });
  }
}
