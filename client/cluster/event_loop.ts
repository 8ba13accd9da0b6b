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
 * After a block, the event loop **yields**: no handler starts until the responses that all
 * consumers await have arrived, or until the next sweep.
 *
 * A loop gets its message through a promise, a few microtasks after the claim. It therefore claims
 * only in a **turn** of its own, during which no other handler starts, and so none can block.
 *
 * @module
 */

import type { Clock, TimerId } from "../../lib/runtime/runtime.ts";
import { soon } from "../../lib/runtime/soon.ts";
import { ElapsedClock } from "../common/elapsed_clock.ts";
import { clientLimits } from "../common/options.ts";
import { atEndOfTurn } from "../common/turn.ts";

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

const { sweepIntervalMs } = clientLimits;

const SILENT_SWEEPS_MAX = clientLimits.stallMs / sweepIntervalMs;

/** The limit of `LiveNode.responseMs`. A response that spans a suspend can take hours. */
const RESPONSE_MS_MAX = 15_000;

/**
 * A sweep that is late by this share of the shortest lease counts as a block. A busy event loop is
 * often late by less, and a yield would only slow it down.
 */
const BLOCKED_LEASE_SHARE = 1 / 64;
const BLOCKED_MS_MIN = 50;
const BLOCKED_MS_MAX = 400;

/**
 * The duration of a recovery (see `lostDelivery()`). It is long enough for a reattach, the growth
 * of the congestion window, and short jobs.
 */
const RECOVERY_MS = 500;

/** How long a flush can wait for the turns of other consumers, unless a handler blocks. */
const FLUSH_DELAY_MS_MAX = 5;

const MANY_CLIENTS = 20;

const STARVED_PING_FACTOR = 4;

type Sweep = (nowMs: number) => void;

const eventLoops = new WeakMap<Clock, EventLoop>();

function noop(): void {}

export class EventLoop {
  readonly elapsed: ElapsedClock;
  readonly #clock: Clock;
  /** Each client's sweep, and the timer that `addSweep` started for it. */
  readonly #sweeps = new Map<Sweep, TimerId>();
  /** By address. */
  readonly #liveNodes = new Map<string, LiveNode>();
  /** Resolves with the time of the next sweep. */
  #next = Promise.withResolvers<number>();
  #timer: TimerId | undefined;
  /** Set from the timer's callback until the first client is swept. */
  #needsTimer = false;
  #dueMs = 0;
  /** How late the last sweep ran. */
  #lateMs = 0;
  /** A sweep that is later than this indicates that the application blocks the event loop. */
  #blockedMs = BLOCKED_MS_MAX;
  /** The time of the last sweep, on `elapsed`. */
  #sweptMs = 0;
  /** Set during a yield: the sessions and consumers that await a response. */
  #awaited: Set<object> | undefined;
  /** The tasks that wait for their turn, oldest first, each with the consumer that it serves. */
  readonly #turns = new Map<() => void, object>();
  /**
   * A long-lived iterator whose next entry is the oldest task. A new iterator would first have to
   * skip all deleted entries.
   */
  readonly #oldestTurns = this.#turns.entries();
  /** The consumer whose turn it is. */
  #turnOwner: object | undefined;
  /** The owner's loop that has claimed messages in this turn. */
  #turnLoop: object | undefined;
  /** Counts the calls of `takeTurn()`, each of which prolongs the turn. It is never 0. */
  #takenCount = 1;
  /** The flushes that wait for pending turns. `#flushAtMs` is their deadline, on `elapsed`. */
  readonly #flushes: (() => void)[] = [];
  #flushAtMs = 0;
  /** When the last yield began, on `elapsed`. */
  #yieldedMs = -Infinity;
  /** The consumers that have lost deliveries to a block, and have not had their recovery yet. */
  readonly #recovering = new Set<object>();
  /** Set during a recovery: its end, on `elapsed`. */
  #recoveryEndMs: number | undefined;

  private constructor(clock: Clock) {
    this.#clock = clock;
    this.elapsed = new ElapsedClock(clock);
  }

  /** Returns the instance for all clients that use this clock. */
  static of(clock: Clock): EventLoop {
    let eventLoop = eventLoops.get(clock);
    if (eventLoop === undefined) eventLoops.set(clock, eventLoop = new EventLoop(clock));
    return eventLoop;
  }

  /** Whether there are enough clients that their redials can overload the event loop. */
  get hasManyClients(): boolean {
    return this.#sweeps.size >= MANY_CLIENTS;
  }

  get wasBlocked(): boolean {
    return this.#lateMs > this.#blockedMs;
  }

  /**
   * Lowers the delay that counts as a blocked event loop, so that it suits a lease of this
   * duration.
   */
  noteLease(leaseMs: number): void {
    const blockedMs = Math.max(BLOCKED_MS_MIN, leaseMs * BLOCKED_LEASE_SHARE);
    this.#blockedMs = Math.min(this.#blockedMs, blockedMs);
  }

  /**
   * Whether handlers must wait because the event loop was blocked. An overdue sweep runs first, to
   * detect the block. The check uses the last reading of `elapsed`.
   */
  mustYield(): boolean {
    if (this.elapsed.lastMs - this.#sweptMs > sweepIntervalMs + this.#blockedMs) {
      if (this.#timer !== undefined) this.#clock.clearTimeout(this.#timer);
      this.#sweep(true);
    }
    return this.#awaited !== undefined;
  }

  /** Whether a consumer may start a handler now. A new delivery must not overtake waiting tasks. */
  mayStart(owner: object): boolean {
    return !this.mustYield() && (this.#turnOwner ?? owner) === owner && this.#isAdmitted(owner);
  }

  /** Like `mayStart()`, but also excludes all other handlers until `loop` has its message. */
  takeTurn(owner: object, loop: object): boolean {
    if (!this.mayStart(owner) || (this.#turnLoop ??= loop) !== loop) return false;
    this.#takenCount++;
    if (this.#turnOwner === undefined) this.#runTurn(owner);
    return true;
  }

  /** Resolves in a turn of `owner`. The caller must check again that it may start. */
  awaitTurn(owner: object): Promise<void> {
    return new Promise((resolve) => this.inTurn(owner, resolve));
  }

  /**
   * Call when a consumer has lost a delivery. If a blocked event loop was the cause, the next block
   * would let the lease of the redelivery expire too. Such consumers therefore get a **recovery**:
   * a period in which only their handlers may start.
   */
  lostDelivery(owner: object): void {
    if (this.elapsed.now() - this.#yieldedMs > RECOVERY_MS) return;
    this.#recovering.add(owner);
    // The recovery begins in a turn of a recovering consumer: in this one, or else in an empty one.
    // Giving up this turn would let every other consumer block once more.
    if (this.#turnOwner === owner) this.#recoveryEndMs ??= this.elapsed.lastMs + RECOVERY_MS;
    else this.inTurn(owner, noop);
  }

  #isAdmitted(owner: object): boolean {
    return this.#recoveryEndMs === undefined || this.#recovering.has(owner);
  }

  /** Makes the current yield, if there is one, last until `responded(party)`. */
  awaitResponse(party: object): void {
    this.#awaited?.add(party);
  }

  responded(party: object): void {
    if (this.#awaited?.delete(party) && this.#awaited.size === 0) this.#endYield();
  }

  /**
   * Runs a task that hands messages to the application, after the tasks that already wait. A turn
   * lasts a few microtasks, so that a handler that blocks does so before the next task's claims.
   */
  inTurn(owner: object, task: () => void): void {
    this.#turns.set(task, owner);
    if (this.#turnOwner === undefined) this.#nextTurn();
  }

  /** Runs `flush` after the turns that wait, so that the acks of many consumers share one write. */
  afterTurns(flush: () => void): void {
    if (this.#turnOwner === undefined) return flush();
    if (this.#flushes.push(flush) === 1) this.#flushAtMs = this.elapsed.lastMs + FLUSH_DELAY_MS_MAX;
  }

  #nextTurn(): void {
    this.#turnOwner = this.#turnLoop = undefined;
    if (this.#turns.size > 0) this.#startTurn();
    if (this.#flushes.length === 0) return;
    if (this.#turnOwner !== undefined && this.elapsed.lastMs < this.#flushAtMs) return;
    for (const flush of this.#flushes.splice(0)) flush();
  }

  #startTurn(): void {
    this.elapsed.now();
    if (this.mustYield()) return;
    const turns = this.#recoveryEndMs === undefined ? this.#oldestTurns : this.#turns;
    for (const [task, owner] of turns) {
      if (this.#isAdmitted(owner) && this.#turns.delete(task)) return this.#runTurn(owner, task);
    }
  }

  #runTurn(owner: object, task = noop): void {
    this.#turnOwner = owner;
    if (this.#recovering.has(owner)) this.#recoveryEndMs ??= this.elapsed.now() + RECOVERY_MS;
    task();
    atEndOfTurn(() => this.#takenCount, () => this.#nextTurn());
  }

  #endYield(): void {
    this.#awaited = undefined;
    if (this.#turnOwner === undefined) this.#nextTurn();
  }

  /**
   * Calls `sweep` ten times per second, in the caller's async context. A timer per client would
   * cost more than the sweeps.
   */
  addSweep(sweep: Sweep): void {
    if (this.#sweeps.size === 0) {
      this.#dueMs = this.#clock.monotonic() + sweepIntervalMs;
      this.#sweptMs = this.elapsed.now();
    }
    // Do not rely on the shared timer yet: it is lost if an application's test has left a client
    // open and then removed its fake timers.
    this.#sweeps.set(sweep, this.#startTimer());
    this.#listen(sweep);
  }

  removeSweep(sweep: Sweep): void {
    const firstTimer = this.#sweeps.get(sweep);
    if (firstTimer === undefined) return;
    this.#clock.clearTimeout(firstTimer);
    this.#sweeps.delete(sweep);
    if (this.#sweeps.size === 0) this.#stop();
  }

  /** Records a response from `address`, and how long its request or dial took. */
  recordResponse(address: string, responseMs: number): void {
    responseMs = Math.min(responseMs, RESPONSE_MS_MAX);
    const node = this.#liveNodes.get(address);
    if (node === undefined) {
      this.#liveNodes.set(address, { responseMs, silentSweeps: 0, lookups: 0 });
      return;
    }
    node.responseMs = Math.max(node.responseMs, responseMs);
    node.silentSweeps = 0;
  }

  /**
   * Counts a leader lookup for a response that is overdue at `address`. False if over the limit.
   */
  admitLookup(address: string): boolean {
    const node = this.#liveNodes.get(address);
    return node === undefined || ++node.lookups <= LOOKUPS_PER_SWEEP;
  }

  /**
   * The timeout of a dial after `timeouts` consecutive ones to its address have timed out.
   *
   * If the lag exceeds the timeout, no dial completes, so the lag is never measured and the redials
   * of many clients sustain it. With few clients the timeout is fixed, because a fresh dial finds a
   * recovered node sooner than TCP's retransmissions do.
   */
  dialTimeoutMs(timeouts: number): number {
    const { dialTimeoutMs, dialTimeoutMsMax } = clientLimits;
    if (!this.hasManyClients) return dialTimeoutMs;
    return Math.min(dialTimeoutMs * 2 ** timeouts, dialTimeoutMsMax);
  }

  /**
   * Extends the ping timeout while the node responds to others of many clients. Their sockets can
   * be starved for seconds while the measured lag is low, and closing them would start a storm.
   */
  pingTimeoutMs(address: string, configuredMs: number): number {
    const mayBeStarved = this.hasManyClients && this.#liveNodes.has(address);
    return mayBeStarved ? STARVED_PING_FACTOR * configuredMs : configuredMs;
  }

  /** The shortest timeout that the lag allows, at one address or at the slowest. */
  timeoutMsMin(address?: string): number {
    let lagMs = this.#lateMs;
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
        let dueMs = startMs + ms;
        const check = () => {
          const nowMs = clock.monotonic();
          // After a blocked turn, this timer may run before the sweep has measured the delay.
          const timeoutMs = Math.max(this.timeoutMsMin(address), 2 * (nowMs - dueMs));
          const leftMs = Math.min(startMs + timeoutMs - nowMs, clientLimits.stallMs);
          extended.delete(id);
          if (leftMs < 1) return callback();
          dueMs = nowMs + leftMs;
          extended.set(id, clock.setTimeout(check, leftMs));
        };
        const id = clock.setTimeout(check, ms);
        return id;
      },
      clearTimeout: (id) => clock.clearTimeout(extended.get(id) ?? id),
    };
  }

  /**
   * Each sweep is a promise callback of its own. That restores its client's async context
   * (`AsyncLocalStorage`), and keeps an exception from affecting other clients.
   */
  #listen(sweep: Sweep): void {
    void this.#next.promise.then((nowMs) => {
      if (!this.#sweeps.has(sweep)) return;
      this.#listen(sweep);
      // Start the interval after all sweeps, so that long ones leave time for reading sockets.
      // Starting it from here keeps the timer from retaining the context of a closed client.
      if (this.#needsTimer) soon(() => this.#schedule());
      this.#needsTimer = false;
      sweep(nowMs);
    });
  }

  #schedule(): void {
    // A sweep may have closed the last client.
    if (this.#sweeps.size === 0) return;
    this.#dueMs = this.#clock.monotonic() + sweepIntervalMs;
    this.#timer = this.#startTimer();
  }

  /** Starts a timer for the next sweep. If there are several, only the first has an effect. */
  #startTimer(): TimerId {
    const next = this.#next;
    return this.#clock.setTimeout(() => {
      if (this.#next === next) this.#sweep();
    }, sweepIntervalMs);
  }

  #stop(): void {
    if (this.#timer !== undefined) this.#clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    // The callbacks of the old promise refer to the closed clients.
    this.#next = Promise.withResolvers();
    this.#lateMs = 0;
    this.#blockedMs = BLOCKED_MS_MAX;
    this.#liveNodes.clear();
    this.#recoveryEndMs = undefined;
    this.#recovering.clear();
    // End the yield, because a consumer's loop may still wait for its turn, and no sweep will
    // follow.
    this.#endYield();
  }

  #sweep(isOverdue = false): void {
    const nowMs = this.#clock.monotonic();
    this.#lateMs = nowMs - this.#dueMs;
    this.#sweptMs = this.elapsed.now();
    for (const [address, node] of this.#liveNodes) {
      node.responseMs *= DECAY;
      node.lookups = 0;
      if (++node.silentSweeps >= SILENT_SWEEPS_MAX) this.#liveNodes.delete(address);
    }
    this.#needsTimer = true;
    this.#next.resolve(nowMs);
    this.#next = Promise.withResolvers();
    const isBlocked = isOverdue || this.wasBlocked;
    if (this.#recoveryEndMs !== undefined && (isBlocked || this.#sweptMs >= this.#recoveryEndMs)) {
      this.#recoveryEndMs = undefined;
      this.#recovering.clear();
      soon(() => this.#turnOwner ?? this.#nextTurn());
    }
    if (isBlocked) this.#yieldedMs = this.#sweptMs;
    // A yield ends even if this sweep is late too, so that a dead node cannot stop all handlers. It
    // ends in a microtask, because the caller may be in the middle of a claim, which the next turn
    // must not overtake.
    if (this.#awaited !== undefined) return soon(() => this.#endYield());
    if (!isBlocked) return;
    // The clients' sweeps run in microtasks, and add the responses that they await.
    this.#awaited = new Set([this]);
    atEndOfTurn(() => 1, () => this.responded(this));
  }
}
