/**
 * The batches of a producer that are not confirmed, and the numbers of their messages.
 *
 * The batches that were sent come first. Their numbers have no gap. After a failure all of them are sent
 * again, the oldest first: a new epoch begins, and errors from an earlier epoch no longer count.
 *
 * @module
 */

import type { Batch } from "./batch.ts";
import { clientLimits } from "../common/options.ts";

/** See the module comment. */
export class SendWindow {
  batches: Batch[] = [];
  /** The number of the first message in the next batch that is sent for the first time. */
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

  /** Whether all that was sent is confirmed or has failed. */
  get isAnswered(): boolean {
    return !this.batches.some((batch) => batch.wasSent);
  }

  /** The next batch to send, with its number; if `isHeld`, only one that was sent before. */
  next(isHeld: boolean): Batch | undefined {
    if (this.isFull) return undefined;
    for (let i = this.#inFlight; i < this.batches.length; i++) {
      const batch = this.batches[i]!;
      if (batch.isInFlight) continue;
      if (!batch.wasSent) {
        if (isHeld) return undefined;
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

  /** An attempt of an epoch was answered: if that is the present epoch, another batch may be sent. */
  landed(batch: Batch, epoch: number): void {
    if (epoch !== this.#epoch || !batch.isInFlight) return;
    batch.isInFlight = false;
    this.#inFlight--;
  }

  /** Begins a new epoch: all batches that were sent are to be sent again. */
  goBack(): void {
    this.#epoch++;
    this.#inFlight = 0;
    for (const batch of this.batches) batch.isInFlight = false;
  }

  /**
   * A batch was refused, so neither it nor any that was sent behind it is stored: their numbers are free again.
   *
   * @returns These batches, which stay in their places.
   */
  takeBackFrom(first: Batch): Batch[] {
    const refused = this.batches.slice(this.batches.indexOf(first)).filter((one) => one.wasSent);
    this.goBack();
    this.nextSequence = first.baseSequence;
    for (const batch of refused) batch.takeBack();
    return refused;
  }

  /** All batches from this place on were refused or never sent: frees their numbers, and drops those given up. */
  numberAgain(from: number): void {
    const refused = this.batches.splice(from);
    if (refused[0]?.wasSent) this.nextSequence = refused[0].baseSequence;
    for (const batch of refused) batch.baseSequence = -1;
    this.batches.push(...refused.filter((batch) => !batch.isGivenUp));
  }

  /** Takes out the batches that were sent. */
  takeSent(): Batch[] {
    const count = this.batches.findIndex((batch) => !batch.wasSent);
    return this.batches.splice(0, count === -1 ? this.batches.length : count);
  }

  /** Takes out the batches that were not sent. */
  takeUnsent(): Batch[] {
    const sent = this.takeSent();
    const unsent = this.batches;
    this.batches = sent;
    return unsent;
  }

  /** Takes out one batch; tells whether it was there. */
  remove(batch: Batch): boolean {
    // Confirmations come in order, so it is nearly always the first.
    const at = this.batches[0] === batch ? 0 : this.batches.indexOf(batch);
    if (at === -1) return false;
    if (at === 0) this.batches.shift();
    else this.batches.splice(at, 1);
    this.landed(batch, this.#epoch);
    return true;
  }
}
