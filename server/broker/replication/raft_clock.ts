/**
 * The clock of one shard's Raft.
 *
 * Most ticks only advance a counter. They are skipped so that the node need not wake up, and Raft
 * catches up at the next tick or event. After a period without requests the shard may quiesce,
 * which stops this clock.
 *
 * @module
 */

import type { Raft } from "../../../raft/mod.ts";
import type { RaftTimings } from "../common/config.ts";
import type { ShardHost } from "../cluster/shard_host.ts";

/** Timers may fire this much early. */
const EARLY_MS = 1;

/** Converts elapsed time into Raft ticks. */
export class RaftClock {
  /** Ticks since the last request. */
  idleTicks: number;
  readonly #raft: Raft;
  readonly #timings: RaftTimings;
  readonly #host: ShardHost;
  /** The number of the last tick that Raft has counted. */
  #countedTick = 0;
  /** How many ticks after `#countedTick` may be skipped. */
  #skippableTicks = 0;

  constructor(
    raft: Raft,
    timings: RaftTimings,
    host: ShardHost,
  ) {
    this.#raft = raft;
    this.#timings = timings;
    this.#host = host;
    // A shard starts out idle.
    this.idleTicks = timings.quiesceTicks;
  }

  /** Runs a tick, including any skipped before it. */
  tick(): void {
    const hasMore = this.#raft.hasReady();
    const tick = this.#tickNow;
    // Ticks beyond the skippable ones are dropped, so that a paused process does not time out as
    // soon as it resumes.
    this.#advance(Math.min(tick - this.#countedTick, this.#skippableTicks + 1));
    this.#countedTick = tick;
    // The cap lets a paused process read its pending messages before its election timeout fires.
    const skippableTicksMax = hasMore ? 0 : Math.floor(this.#timings.electionTicks / 2);
    this.#skippableTicks = Math.min(this.#raft.idleTicks, skippableTicksMax);
  }

  /**
   * Applies the ticks skipped so far. Call before an event, because Raft measures timeouts from it.
   */
  catchUp(): void {
    if (this.#skippableTicks === 0) return;
    const ticks = Math.min(this.#tickNow - this.#countedTick, this.#skippableTicks);
    this.#skippableTicks -= ticks;
    this.#advance(ticks);
  }

  /** The time until the next tick that has an effect. */
  get idleMs(): number {
    if (this.#raft.isQuiesced) return this.#raft.hasReady() ? 0 : Infinity;
    if (this.#skippableTicks === 0) return 0;
    const nextMs = (this.#countedTick + this.#skippableTicks + 1) * this.#timings.tickMs;
    return nextMs - this.#host.clock.monotonic();
  }

  #advance(ticks: number): void {
    if (ticks === 0) return;
    this.#countedTick += ticks;
    this.idleTicks += ticks;
    const mayQuiesce = this.idleTicks > this.#timings.quiesceTicks &&
      this.#host.levels.areAllConnected;
    this.#raft.tick(mayQuiesce, ticks);
  }

  /** The number of the current tick. */
  get #tickNow(): number {
    return Math.floor((this.#host.clock.monotonic() + EARLY_MS) / this.#timings.tickMs);
  }
}
