/**
 * Expires leases, delays and timeouts in a shard that receives no commands.
 *
 * The state machine has no clock; it takes the time from each command. If none arrives by the next
 * deadline, the leader proposes a tick.
 *
 * @module
 */

import type { RunningShard } from "../common/running_shard.ts";

export class Deadlines {
  readonly #shard: RunningShard;
  /** Set while a proposed tick has no outcome yet, so that only one is in flight at a time. */
  #isProposed = false;
  /** Called with the outcome of the next tick. */
  readonly #waiters: ((isApplied: boolean) => void)[] = [];

  constructor(shard: RunningShard) {
    this.#shard = shard;
  }

  /** The next deadline in log time, if this node leads and it is not after `untilMs`. */
  nextMs(untilMs: number): number | undefined {
    const { hasBegunTerm, machine } = this.#shard;
    return hasBegunTerm ? machine.nextDeadlineMs(untilMs) : undefined;
  }

  /** Proposes a tick if a deadline has passed. */
  check(): void {
    if (this.#isProposed || !this.#shard.hasBegunTerm) return;
    if (this.nextMs(this.#shard.nowMs) !== undefined) this.#tick();
  }

  /**
   * Calls `done` once a partition has no bulk change (`server/queue/features/bulk_change.ts`), so
   * that a response never precedes its effect.
   *
   * @param lost Called instead if this node stops leading. The next leader finishes the change.
   */
  afterBulkChange(partitionId: number, done: () => void, lost: () => void): void {
    if (!this.#shard.machine.hasBulkChange(partitionId)) return done();
    this.#waiters.push((isApplied) =>
      isApplied ? this.afterBulkChange(partitionId, done, lost) : lost()
    );
    if (!this.#isProposed) this.#tick();
  }

  #tick(): void {
    this.#isProposed = true;
    this.#shard.proposeOwn({ kind: "tick" }, ({ kind }) => {
      this.#isProposed = false;
      for (const waiter of this.#waiters.splice(0)) waiter(kind === "applied");
      // A tick does a bounded amount of work, so more may be due.
      if (kind === "applied") this.check();
    });
  }
}
