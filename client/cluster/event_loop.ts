/**
 * The state that all clients of one event loop share: the sweep timer, and the current lag.
 *
 * An overloaded event loop runs its timers almost on time, while responses wait for seconds in
 * socket buffers. One connection cannot distinguish that from a dead node, and its lookups, dials
 * and retries would add to the overload. The timeouts that detect failures therefore last at least
 * twice the lag, which is the larger of:
 *
 * - the time that a node's recent responses took, on any connection to its address. A node that
 *   stops responding has no such time after `stallMs`, so failover is not delayed.
 * - the delay of the sweep timer. After a blocked turn, timers run before sockets are read.
 *
 * Sockets are not read in a fair order, so some responses are late even by that measure. The
 * lookups that they cause are rate limited for as long as the node responds on any connection.
 *
 * @module
 */

import type { Clock, TimerId } from "../../runtime/runtime.ts";
import { clientLimits } from "../common/options.ts";

/** A node that has recently responded. */
interface LiveNode {
  /** The recent maximum of its response times. */
  responseMs: number;
  /** The number of sweeps since the last response. */
  silentSweeps: number;
  /** The number of leader lookups that its overdue responses have caused in this sweep. */
  lookups: number;
}

/** The limit of `LiveNode.lookups`. */
const LOOKUPS_PER_SWEEP = 8;

/** Applied to each response time on every sweep, which halves it in about `stallMs`. */
const DECAY = 0.85;

const SILENT_SWEEPS_MAX = clientLimits.stallMs / clientLimits.sweepIntervalMs;

/** A sweep timer that is off by this much may have been lost; see `addSweep`. */
const TIMER_LOST_MS = 1_000;

const eventLoops = new WeakMap<Clock, EventLoop>();

export class EventLoop {
  readonly #clock: Clock;
  readonly #sweeps = new Set<(nowMs: number) => void>();
  /** By address. */
  readonly #liveNodes = new Map<string, LiveNode>();
  #timer: TimerId | undefined;
  #dueMs = 0;
  /** How late the last sweep ran. */
  #lateMs = 0;

  private constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the instance for all clients that use this clock. */
  static of(clock: Clock): EventLoop {
    let eventLoop = eventLoops.get(clock);
    if (eventLoop === undefined) eventLoops.set(clock, eventLoop = new EventLoop(clock));
    return eventLoop;
  }

  /** Calls `sweep` ten times per second. A timer per client would cost more than the sweeps. */
  addSweep(sweep: (nowMs: number) => void): void {
    this.#sweeps.add(sweep);
    // An application's test may have left a client open and then removed its fake timers.
    const isLost = Math.abs(this.#clock.monotonic() - this.#dueMs) > TIMER_LOST_MS;
    if (this.#timer !== undefined && !isLost) return;
    this.#stop();
    this.#schedule();
  }

  removeSweep(sweep: (nowMs: number) => void): void {
    this.#sweeps.delete(sweep);
    if (this.#sweeps.size === 0) this.#stop();
  }

  /** Records a response from `address`, and how long its request or dial took. */
  recordResponse(address: string, responseMs: number): void {
    const node = this.#liveNodes.get(address);
    if (node === undefined) {
      this.#liveNodes.set(address, { responseMs, silentSweeps: 0, lookups: 0 });
      return;
    }
    node.responseMs = Math.max(node.responseMs, responseMs);
    node.silentSweeps = 0;
  }

  /** Counts a leader lookup for a response that is overdue at `address`. False if over the limit. */
  admitLookup(address: string): boolean {
    const node = this.#liveNodes.get(address);
    return node === undefined || ++node.lookups <= LOOKUPS_PER_SWEEP;
  }

  /** The shortest timeout that the lag allows, at one address or at the slowest. */
  timeoutMsMin(nowMs: number, address?: string): number {
    let lagMs = Math.max(this.#lateMs, nowMs - this.#dueMs);
    const nodes = address === undefined ? this.#liveNodes.values() : [this.#liveNodes.get(address)];
    for (const node of nodes) lagMs = Math.max(lagMs, node?.responseMs ?? 0);
    return 2 * lagMs;
  }

  /** Returns a clock for timeouts, whose timers last at least {@linkcode timeoutMsMin}. */
  timeoutClock(address?: string): Clock {
    const clock = this.#clock;
    /** The current timer for the id of each timer that was extended. */
    const extended = new Map<TimerId, TimerId>();
    return {
      now: () => clock.now(),
      monotonic: () => clock.monotonic(),
      setTimeout: (callback, ms) => {
        const startMs = clock.monotonic();
        const check = () => {
          const nowMs = clock.monotonic();
          const leftMs = startMs + this.timeoutMsMin(nowMs, address) - nowMs;
          extended.delete(id);
          if (leftMs < 1) return callback();
          extended.set(id, clock.setTimeout(check, Math.min(leftMs, clientLimits.stallMs)));
        };
        const id = clock.setTimeout(check, ms);
        return id;
      },
      clearTimeout: (id) => clock.clearTimeout(extended.get(id) ?? id),
    };
  }

  #schedule(): void {
    this.#dueMs = this.#clock.monotonic() + clientLimits.sweepIntervalMs;
    this.#timer = this.#clock.setTimeout(() => this.#sweep(), clientLimits.sweepIntervalMs);
  }

  #stop(): void {
    if (this.#timer !== undefined) this.#clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#lateMs = 0;
    this.#liveNodes.clear();
  }

  #sweep(): void {
    // A sweep may close the last client, which stops the timer.
    const timer = this.#timer;
    const nowMs = this.#clock.monotonic();
    this.#lateMs = nowMs - this.#dueMs;
    for (const [address, node] of this.#liveNodes) {
      node.responseMs *= DECAY;
      node.lookups = 0;
      if (++node.silentSweeps >= SILENT_SWEEPS_MAX) this.#liveNodes.delete(address);
    }
    try {
      for (const sweep of this.#sweeps) sweep(nowMs);
    } finally {
      // Start the interval afterward, so that a long sweep leaves time for reading sockets.
      if (this.#timer === timer) this.#schedule();
    }
  }
}
