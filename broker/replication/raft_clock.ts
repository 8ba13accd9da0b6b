/**
 * The clock of one shard's Raft.
 *
 * Most of its ticks only have to be counted. These are left out, so that a node need not wake up for them: Raft counts
 * them with the next tick, or as soon as something happens. And the clock stands still while the shard rests, which it
 * may do when nobody has asked it for anything for a while.
 *
 * @module
 */

import type { Raft } from "../../raft/mod.ts";
import type { RaftTimings } from "../common/config.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { hasFeature } from "../../queue/mod.ts";

/** Timers may end so much too early. */
const EARLY_MS = 1;

/** Tells Raft how much time has passed. */
export class RaftClock {
  /** Ticks since somebody asked for something. */
  idleTicks: number;
  readonly #raft: Raft;
  readonly #timings: RaftTimings;
  readonly #host: ShardHost;
  /** The number of the last tick that Raft has counted. */
  #countedTick = 0;
  /** How many ticks after that may be left out. */
  #quietTicks = 0;

  constructor(
    raft: Raft,
    timings: RaftTimings,
    host: ShardHost,
  ) {
    this.#raft = raft;
    this.#timings = timings;
    this.#host = host;
    // Nobody has asked for anything yet.
    this.idleTicks = timings.restTicks;
  }

  /** A tick, or the first one after some were left out. */
  tick(): void {
    const hasMore = this.#raft.hasReady();
    const tick = this.#tickNow;
    // Late ones do not count: this process may have been asleep.
    this.#pass(Math.min(tick - this.#countedTick, this.#quietTicks + 1));
    this.#countedTick = tick;
    // So that a process that was asleep hears what came meanwhile before it misses the leader.
    const quietTicksMax = hasMore ? 0 : Math.floor(this.#timings.electionTicks / 2);
    this.#quietTicks = Math.min(this.#raft.quietTicks, quietTicksMax);
  }

  /** Lets Raft count the ticks that were left out by now, as it measures from what happens next. */
  catchUp(): void {
    if (this.#quietTicks === 0) return;
    const ticks = Math.min(this.#tickNow - this.#countedTick, this.#quietTicks);
    this.#quietTicks -= ticks;
    this.#pass(ticks);
  }

  /** How long it is until the next tick that does something, in milliseconds. */
  get quietMs(): number {
    if (this.#raft.isResting) return this.#raft.hasReady() ? 0 : Infinity;
    if (this.#quietTicks === 0) return 0;
    const nextMs = (this.#countedTick + this.#quietTicks + 1) * this.#timings.tickMs;
    return nextMs - this.#host.clock.monotonic();
  }

  #pass(ticks: number): void {
    if (ticks === 0) return;
    this.#countedTick += ticks;
    this.idleTicks += ticks;
    const mayRest = this.idleTicks > this.#timings.restTicks &&
      hasFeature(this.#host.levels.common, "quiescence");
    this.#raft.tick(mayRest, ticks);
  }

  /** The number of the tick that it is time for. */
  get #tickNow(): number {
    return Math.floor((this.#host.clock.monotonic() + EARLY_MS) / this.#timings.tickMs);
  }
}
