/**
 * The ack-and-publish commands that were applied for a session, so that a retry gets the right
 * response although its leases have ended.
 *
 * The client numbers these commands, and each states the number below which the client has received
 * all responses. Lower numbers are dropped, because they will not be retried.
 *
 * @module
 */

import { NO_SET } from "../structures/empty_collections.ts";
import { invariant } from "../structures/invariant.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import type { SettleWindowSnapshot } from "../../../format/machine_snapshot.ts";

/** The memory of one sequence number in a set. */
const SEQUENCE_BYTES = 32;

export class SettleWindow {
  /** The client has responses for all lower sequence numbers. */
  #floor = 0;
  /** The applied sequence numbers that may be retried, almost always in ascending order. */
  #done: Set<number> = NO_SET;

  get memoryBytes(): number {
    return this.#done.size * SEQUENCE_BYTES;
  }

  /** Whether a sequence number was applied and may still be retried. */
  has(sequence: number): boolean {
    return sequence >= this.#floor && this.#done.has(sequence);
  }

  add(sequence: number): void {
    if (sequence < this.#floor) return;
    if (this.#done === NO_SET) this.#done = new Set();
    this.#done.add(sequence);
  }

  /** Drops the sequence numbers below `floor`. */
  raiseFloor(floor: number): void {
    if (floor <= this.#floor) return;
    this.#floor = floor;
    for (const sequence of this.#done) {
      if (sequence >= floor) return;
      this.#done.delete(sequence);
    }
  }

  /** Copies the window; `undefined` if it was never used. */
  capture(): SettleWindowSnapshot | undefined {
    if (this.#floor === 0 && this.#done.size === 0) return undefined;
    return { floor: this.#floor, done: Float64Array.from(this.#done) };
  }

  /** Merges the session's window from another shard. */
  merge({ floor, done }: SettleWindowSnapshot): void {
    this.raiseFloor(floor);
    for (const sequence of done) this.add(sequence);
  }

  restore({ floor, done }: SettleWindowSnapshot): void {
    this.#floor = floor;
    if (done.length > 0) this.#done = new Set(done);
  }

  /** Checks the size limit. */
  checkInvariants(): void {
    invariant(
      this.#done.size <= 2 * COMMAND_BOUNDS.settlesUnansweredMax,
      "A settle window stays within its size limit",
    );
  }
}
