/**
 * Key runs: several messages of one key that were received together, in a queue with key order.
 *
 * Normally a key has one message in flight, which blocks all others. A run has several, and each
 * may be requeued or extended independently. A leased or delayed message blocks those
 * after it, never those before it. This table therefore tracks the messages of a run from their
 * delivery until they are gone.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import { NO_MAP, NO_NUMBERS } from "../structures/empty_collections.ts";
import { LargeMap, sortedNumbers } from "../structures/large_collections.ts";

export class KeyRuns {
  /** By key hash: the offsets of the delivered messages that are still live, ascending. */
  #runs: Map<number, number[]> = NO_MAP;
  readonly #isReady: (offset: number) => boolean;

  /** `isReady` returns whether a message was requeued and is ready again. */
  constructor(isReady: (offset: number) => boolean) {
    this.#isReady = isReady;
  }

  /** The number of keys with a run. */
  get size(): number {
    return this.#runs.size;
  }

  /** The array of a run starts with space for 17 offsets. */
  get memoryBytes(): number {
    return this.#runs.size * 240;
  }

  /** Adds a message, starting a run for its key if needed. */
  begin(hash: number, offset: number): void {
    if (this.#runs === NO_MAP) this.#runs = new LargeMap();
    if (!this.#runs.has(hash)) this.#runs.set(hash, []);
    this.add(hash, offset);
  }

  /** Adds a delivered message, if its key has a run. */
  add(hash: number, offset: number): void {
    const run = this.#runs.get(hash);
    if (run === undefined) return;
    const last = run.findLastIndex((other) => other <= offset);
    if (run[last] !== offset) run.splice(last + 1, 0, offset);
  }

  /** Removes a message, if present. */
  delete(hash: number, offset: number): void {
    const run = this.#runs.get(hash);
    const at = run?.indexOf(offset) ?? -1;
    if (at < 0) return;
    run!.splice(at, 1);
    if (run!.length === 0) this.#runs.delete(hash);
  }

  /** The first message of a key's run; `undefined` if the key has no run. */
  first(hash: number): number | undefined {
    return this.#runs.get(hash)?.[0];
  }

  /**
   * Whether a key may deliver although some of its messages are leased or delayed, because
   * the first one is ready again.
   */
  isFree(hash: number): boolean {
    const first = this.first(hash);
    return first !== undefined && this.#isReady(first);
  }

  /** The first leased or delayed message of a key's run, if any. */
  firstBlocking(hash: number): number | undefined {
    return this.#runs.get(hash)?.find((offset) => !this.#isReady(offset));
  }

  /** The number of messages before `offset` in its run. */
  countBefore(hash: number, offset: number): number {
    return this.#runs.get(hash)!.indexOf(offset);
  }

  clear(): void {
    this.#runs = NO_MAP;
  }

  /** The messages of all runs, ascending. */
  offsets(): Float64Array {
    if (this.#runs.size === 0) return NO_NUMBERS;
    return sortedNumbers(this.#runs.values().flatMap((run) => run));
  }

  /** Checks that runs are sorted and not empty. */
  checkInvariants(wasDelivered: (hash: number, offset: number) => boolean): void {
    for (const [hash, run] of this.#runs) {
      invariant(run.length > 0, "A key run is not empty");
      invariant(
        run.every((offset, at) => at === 0 || run[at - 1]! < offset),
        "A key run is sorted",
      );
      invariant(
        run.every((offset) => wasDelivered(hash, offset)),
        "The messages of a run were delivered, and have not ended",
      );
    }
  }
}
