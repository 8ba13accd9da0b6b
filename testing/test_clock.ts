/**
 * A clock that runs in real time and can also jump forward. Wall time and monotonic time jump
 * together, so the node does not see a clock adjustment.
 *
 * All timers share one system timer. Timers that are due together run one per macrotask, in the
 * order of {@linkcode Rank}, so that a jump is not mistaken for an outage.
 *
 * @module
 */

import { clientLimits } from "../client/common/options.ts";
import type { Clock, TimerId } from "../lib/runtime/runtime.ts";
import {
  clearRealTimeout,
  nextMacrotask,
  realMs,
  type RealTimer,
  setRealTimeout,
} from "./real_time.ts";

/** Timers up to this length continue work in progress. Longer ones are periodic, or timeouts. */
const SHORT_MS_MAX = 10;

/** The clients pause for at most this long before they retry a rejected request or poll again. */
const RETRY_MS_MAX = 1_000;

/** The longest delay that system timers support. */
const TIMER_MS_MAX = 2 ** 31 - 1;

const Rank = {
  /** The clients' sweep pings the node before the node checks for silent connections. */
  clientSweep: 0,
  /** The node responds to long polls before the clients time them out. */
  node: 1,
  clientTimeout: 2,
} as const;

interface Timer {
  readonly id: TimerId;
  readonly callback: () => void;
  readonly ms: number;
  readonly dueMs: number;
  readonly rank: number;
  readonly isRetry: boolean;
}

function clientRank(ms: number): number {
  return ms <= clientLimits.sweepIntervalMs ? Rank.clientSweep : Rank.clientTimeout;
}

export class TestClock {
  readonly forNode: Clock = this.#view(() => Rank.node);
  readonly forClients: Clock = this.#view(clientRank);
  /** For the clients' pauses after a rejection, which `endRetryPauses()` cuts short. */
  readonly forRetries: Clock = this.#view(clientRank, true);
  readonly #epochMs: number;
  #offsetMs = -realMs();
  readonly #timers = new Map<TimerId, Timer>();
  #lastId = 0;
  #systemTimer: RealTimer | undefined;
  #systemDueMs = Infinity;
  /** Set while timers are due or running. */
  #running: Promise<void> | undefined;
  /** The owners that need the process to stay alive. */
  readonly #owners = new Set<object>();
  #isClosed = false;

  /** @param epochMs The initial wall time. */
  constructor(epochMs: number) {
    this.#epochMs = epochMs;
  }

  now(): number {
    return Math.floor(this.#epochMs + this.monotonic());
  }

  monotonic(): number {
    return realMs() + this.#offsetMs;
  }

  /** The monotonic due times of the clients' pending timeouts, latest first. */
  clientTimeouts(): number[] {
    return [...this.#timers.values()].filter(({ rank }) => rank === Rank.clientTimeout)
      .map(({ dueMs }) => dueMs).sort((a, b) => b - a);
  }

  /** The monotonic due time of the clients' last pending retry or poll; `undefined` if none. */
  get lastRetryDueMs(): number | undefined {
    let lastMs: number | undefined;
    for (const { ms, dueMs, rank } of this.#timers.values()) {
      if (rank === Rank.node || ms > RETRY_MS_MAX || ms === clientLimits.sweepIntervalMs) continue;
      lastMs = Math.max(lastMs ?? dueMs, dueMs);
    }
    return lastMs;
  }

  /** The time until the next short timer; `undefined` if there is none. */
  get nextShortMs(): number | undefined {
    const dueMs = this.#firstDueMs(SHORT_MS_MAX);
    return dueMs === Infinity ? undefined : Math.max(0, dueMs - this.monotonic());
  }

  /** Moves the clock forward. Timers that become due run once, however long the jump is. */
  jump(ms: number): void {
    this.#offsetMs += Math.max(0, ms);
    this.#wakeAt(this.#firstDueMs());
  }

  /** Makes the pending timers of `forRetries` due, without moving the clock. */
  endRetryPauses(): void {
    const dueMs = this.monotonic();
    for (const timer of this.#timers.values()) {
      if (timer.isRetry) this.#timers.set(timer.id, { ...timer, dueMs });
    }
    this.#wakeAt(this.#firstDueMs());
  }

  /**
   * Resolves when no timer is due. The in-memory disk and network use only timers and promises, so
   * no write or frame is in flight then.
   */
  async whenQuiet(): Promise<void> {
    do {
      await this.#running;
      await nextMacrotask();
    } while (this.#running !== undefined);
  }

  /** Pending timers keep the process alive only while an owner needs them to. */
  keepAlive(owner: object, isNeeded: boolean): void {
    if (isNeeded) this.#owners.add(owner);
    else this.#owners.delete(owner);
    this.#applyKeepAlive();
  }

  /** Cancels all timers, and ignores later ones. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timers.clear();
    this.#stopSystemTimer();
    await this.#running;
  }

  #view(rankOf: (ms: number) => number, isRetry = false): Clock {
    return {
      now: () => this.now(),
      monotonic: () => this.monotonic(),
      setTimeout: (callback, ms) => {
        const id = ++this.#lastId;
        if (this.#isClosed) return id;
        const dueMs = this.monotonic() + ms;
        this.#timers.set(id, { id, callback, ms, dueMs, rank: rankOf(ms), isRetry });
        this.#wakeAt(dueMs);
        return id;
      },
      clearTimeout: (id) => void this.#timers.delete(id),
    };
  }

  #firstDueMs(msMax = Infinity): number {
    let firstMs = Infinity;
    for (const { ms, dueMs } of this.#timers.values()) {
      if (ms <= msMax && dueMs < firstMs) firstMs = dueMs;
    }
    return firstMs;
  }

  #wakeAt(dueMs: number): void {
    if (this.#running !== undefined) return;
    const waitMs = dueMs - this.monotonic();
    if (waitMs <= 0) {
      this.#running = this.#runDue();
      return;
    }
    // Compared in real time, because a jump does not move the system timer.
    const systemDueMs = realMs() + waitMs;
    if (systemDueMs >= this.#systemDueMs) return;
    this.#stopSystemTimer();
    this.#systemDueMs = systemDueMs;
    this.#systemTimer = setRealTimeout(() => {
      this.#stopSystemTimer();
      this.#wakeAt(this.#firstDueMs());
    }, Math.min(Math.ceil(waitMs), TIMER_MS_MAX));
    this.#applyKeepAlive();
  }

  async #runDue(): Promise<void> {
    try {
      await nextMacrotask();
      for (let due = this.#due(); due.length > 0; due = this.#due()) {
        for (const { id, callback } of due) {
          if (!this.#timers.delete(id)) continue;
          callback();
          await nextMacrotask();
        }
      }
    } finally {
      this.#running = undefined;
      this.#wakeAt(this.#firstDueMs());
    }
  }

  #due(): Timer[] {
    const nowMs = this.monotonic();
    return [...this.#timers.values()].filter(({ dueMs }) => dueMs <= nowMs)
      .sort((a, b) => a.rank - b.rank || a.dueMs - b.dueMs);
  }

  #applyKeepAlive(): void {
    if (this.#owners.size > 0) this.#systemTimer?.ref();
    else this.#systemTimer?.unref();
  }

  #stopSystemTimer(): void {
    clearRealTimeout(this.#systemTimer);
    this.#systemTimer = undefined;
    this.#systemDueMs = Infinity;
  }
}
