/**
 * A producer's unconfirmed batches and their sequence numbers.
 *
 * Sent batches come first, with consecutive numbers. After a failure, all of them are resent,
 * oldest first. That starts a new epoch, and errors from earlier epochs are ignored.
 *
 * @module
 */

import type { Batch } from "./batch.ts";
import { clientLimits } from "../common/options.ts";

export class SendWindow {
  batches: Batch[] = [];
  /** The sequence number for the next batch that is sent for the first time. */
  nextSequence: number;
  #inFlight = 0;
  #epoch = 0;

  constructor(nextSequence: number) {
    this.nextSequence = nextSequence;
  }

  get epoch(): number {
    return this.#epoch;
  }

  get isFull(): boolean {
    return this.#inFlight >= clientLimits.batchesInFlightMax;
  }

  /** Whether every sent batch is confirmed or has failed. */
  get isAllCompleted(): boolean {
    return !this.batches.some((batch) => batch.wasSent);
  }

  /** The index from which on all batches are definitely not stored. */
  get rejectedFrom(): number {
    return this.batches.findLastIndex((one) => one.wasSent && one.isInDoubt) + 1;
  }

  /**
   * Returns the next batch to send, and assigns its sequence number. If `isSuspended`, returns only
   * batches that were sent before.
   */
  next(isSuspended: boolean): Batch | undefined {
    if (this.isFull) return undefined;
    for (let i = this.#inFlight; i < this.batches.length; i++) {
      const batch = this.batches[i]!;
      if (batch.isInFlight) continue;
      if (!batch.wasSent) {
        if (isSuspended) return undefined;
        batch.baseSequence = this.nextSequence;
        this.nextSequence += batch.messages.count;
      }
      batch.isInFlight = true;
      batch.attemptsInDoubt++;
      this.#inFlight++;
      return batch;
    }
    return undefined;
  }

  /** Records a response. Frees an in-flight slot if the attempt belongs to the current epoch. */
  recordResponse(batch: Batch, epoch: number): void {
    if (epoch !== this.#epoch || !batch.isInFlight) return;
    batch.isInFlight = false;
    this.#inFlight--;
  }

  /** Starts a new epoch, in which all sent batches are resent. */
  rewind(): void {
    this.#epoch++;
    this.#inFlight = 0;
    for (const batch of this.batches) batch.isInFlight = false;
  }

  /**
   * Frees the sequence numbers of a rejected batch and all later ones, none of which is stored.
   *
   * @returns These batches, which stay in the window.
   */
  resetFrom(first: Batch): Batch[] {
    const rejected = this.batches.slice(this.batches.indexOf(first)).filter((one) => one.wasSent);
    this.rewind();
    this.nextSequence = first.baseSequence;
    for (const batch of rejected) batch.reset();
    return rejected;
  }

  /**
   * Frees the sequence numbers of the batches from index `from` on, which were rejected or never
   * sent. Drops those that have already failed.
   */
  renumberFrom(from: number): void {
    const rejected = this.batches.splice(from);
    if (rejected[0]?.wasSent) this.nextSequence = rejected[0].baseSequence;
    for (const batch of rejected) batch.baseSequence = -1;
    this.batches.push(...rejected.filter((batch) => !batch.isAbandoned));
  }

  /** Removes and returns the sent batches. */
  takeSent(): Batch[] {
    const count = this.batches.findIndex((batch) => !batch.wasSent);
    return this.batches.splice(0, count === -1 ? this.batches.length : count);
  }

  /** Removes and returns the unsent batches. */
  takeUnsent(): Batch[] {
    const sent = this.takeSent();
    const unsent = this.batches;
    this.batches = sent;
    return unsent;
  }

  /** Removes a batch. Returns whether it was present. */
  remove(batch: Batch): boolean {
    // Confirmations come in order, so it is nearly always the first.
    const at = this.batches[0] === batch ? 0 : this.batches.indexOf(batch);
    if (at === -1) return false;
    if (at === 0) this.batches.shift();
    else this.batches.splice(at, 1);
    this.recordResponse(batch, this.#epoch);
    return true;
  }
}
