/**
 * The cluster clock (`ClusterClockState`): the wall-clock time that the nodes agree on. It keeps
 * one wrong clock from delivering messages early or making schedules skip a day.
 *
 * Nodes poll each other's clocks (`outgoing_stream.ts`). The cluster clock is the latest time that
 * a majority of clocks has reached, so only a majority of wrong clocks can put it ahead. With nodes
 * unreachable it may run behind rather than ahead, because delivering a message late is better than
 * expiring it early.
 *
 * A reading with a long round trip is ignored: the network was slow, or one of the processes was
 * paused.
 *
 * Between readings the cluster clock advances with monotonic time. It follows the majority
 * immediately if that is within one second. A larger jump (all clocks were set, or all machines
 * were suspended) is followed once it has persisted for a minute.
 *
 * Nodes also exchange the cluster clock itself. A node that has just started or resumed adopts that
 * of its peers.
 *
 * A machine without a clock battery boots in 1970. Such a clock is ignored until it is set, and
 * then counts immediately.
 *
 * @module
 */

import type { Clock } from "../../../lib/runtime/runtime.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { PeerClock } from "../../../lib/wire/mod.ts";
import type { Logger } from "../common/logger.ts";

/** Clocks that are further apart than this disagree. */
export const CLOCK_TOLERANCE_MS = 1_000;

/** The longest accepted round trip. A reading's error is at most half of it. */
const ROUND_TRIP_MS_MAX = 1_000;

/** The wall clock and the monotonic clock must be read within this time of each other. */
const READ_GAP_MS_MAX = 5;

/** How long a jump must persist before the cluster clock follows it. */
const JUMP_CONFIRM_MS = 60_000;

/** A clock that shows a time before 2020 was never set. */
export const EARLIEST_MS = 1_577_836_800_000;

/**
 * The offsets of a peer's system clock and cluster clock from this machine's clock; positive if
 * ahead.
 */
export interface ClockDifference {
  readonly clockMs: number;
  readonly calendarMs?: number;
}

/** A source of wall-clock time. */
export interface WallClock {
  /** In milliseconds since 1970. */
  now(): number;
}

/** This node's view of the cluster clock. */
export class ClusterClock implements WallClock {
  readonly #nodeId: NodeId;
  readonly #nodeCount: () => number;
  readonly #clock: Clock;
  readonly #log: Logger;
  /** By node: how far its clock is ahead of this node's monotonic time. */
  readonly #clocks = new Map<NodeId, number>();
  /** The same offsets for the cluster clocks of peers that are synchronized. */
  readonly #peerClusterClocks = new Map<NodeId, number>();
  /** The nodes that have reported a clock, even one that was never set. */
  readonly #reported = new Set<NodeId>();
  /** How far the cluster clock is ahead of this node's monotonic time. */
  #offsetMs: number;
  /** Whether a majority of clocks was known at some time since this node started. */
  #hadMajority = false;
  #isSynced = false;
  /** A jump of the majority that has not been followed yet. */
  #jump: { readonly to: number; readonly sinceMs: number } | undefined;
  /** The last jump that was followed. */
  #followed = { byMs: 0, atMs: -Infinity };
  /** The nodes whose clocks were reported as wrong. */
  readonly #skewed = new Set<NodeId>();

  /** @param nodeCount Returns the current number of nodes. */
  constructor(nodeId: NodeId, nodeCount: () => number, clock: Clock, log: Logger) {
    this.#nodeId = nodeId;
    this.#nodeCount = nodeCount;
    this.#clock = clock;
    this.#log = log;
    this.#offsetMs = EARLIEST_MS - clock.monotonic();
    this.check();
  }

  /** Milliseconds since the epoch. Advances monotonically between checks. */
  now(): number {
    return this.#clock.monotonic() + this.#offsetMs;
  }

  /**
   * The size of the jump followed in the last minute, or 0. Shard logs may not reflect it yet
   * (`cluster_facts.ts`).
   */
  get jumpedByMs(): number {
    const { byMs, atMs } = this.#followed;
    return this.#clock.monotonic() - atMs < JUMP_CONFIRM_MS ? byMs : 0;
  }

  /** The reading that this node reports to peers. */
  get reading(): PeerClock {
    const { clockMs } = this;
    return this.#isSynced
      ? { clockMs, calendarMs: Math.max(0, Math.floor(this.now())) }
      : { clockMs };
  }

  get #majority(): number {
    return Math.floor(this.#nodeCount() / 2) + 1;
  }

  /** This node's system clock. */
  get clockMs(): number {
    return Math.max(0, Math.floor(this.#clock.now()));
  }

  /**
   * Whether a majority of clocks has agreed since this node started. Until then the cluster clock
   * may be behind.
   */
  get isSynced(): boolean {
    return this.#isSynced;
  }

  /**
   * Whether the time is still undecided and another node's clock could decide it, because the known
   * clocks disagree or are too few.
   */
  get isInDispute(): boolean {
    return !this.#isSynced && (this.#clocks.size > 1 || this.#reported.size < this.#majority);
  }

  /** How far the system clock is ahead of the cluster clock; negative if it is behind. */
  get aheadMs(): number {
    return Math.round(this.#ownMs - this.#offsetMs);
  }

  /**
   * Handles a peer's clock reading.
   *
   * @param requestedMs When the reading was requested, in this node's monotonic time.
   * @returns The peer's offsets; `undefined` if the round trip took too long.
   */
  onReading(node: NodeId, requestedMs: number, peerClock: PeerClock): ClockDifference | undefined {
    const nowMs = this.#clock.monotonic();
    if (nowMs - requestedMs > ROUND_TRIP_MS_MAX) return undefined;
    const { clockMs, calendarMs } = peerClock;
    const midpointMs = (requestedMs + nowMs) / 2 + this.#ownMs;
    const difference = {
      clockMs: clockMs - midpointMs,
      ...(calendarMs === undefined ? {} : { calendarMs: calendarMs - midpointMs }),
    };
    this.recordOffsets(node, difference);
    return difference;
  }

  /** Records a peer's clock offsets. */
  recordOffsets(node: NodeId, { clockMs, calendarMs }: ClockDifference): void {
    const ownMs = this.#ownMs;
    this.#record(node, ownMs + clockMs);
    if (calendarMs === undefined) this.#peerClusterClocks.delete(node);
    else this.#peerClusterClocks.set(node, ownMs + calendarMs);
    this.#follow();
  }

  /** Forgets the clock of a disconnected peer. */
  lost(node: NodeId): void {
    this.#reported.delete(node);
    this.#clocks.delete(node);
    this.#peerClusterClocks.delete(node);
    this.#skewed.delete(node);
  }

  /** Reads this node's system clock. Call about once per second. */
  check(): void {
    this.#record(this.#nodeId, this.#ownMs);
    this.#follow();
    this.#logSkew(this.#nodeId, this.aheadMs);
    for (const [node, clock] of this.#clocks) {
      if (node !== this.#nodeId) this.#logSkew(node, clock - this.#offsetMs);
    }
  }

  /**
   * How far the system clock is ahead of monotonic time. Retries if the process was paused between
   * the two reads.
   */
  get #ownMs(): number {
    for (;;) {
      const beforeMs = this.#clock.monotonic();
      const clockMs = this.#clock.now();
      if (this.#clock.monotonic() - beforeMs <= READ_GAP_MS_MAX) return clockMs - beforeMs;
    }
  }

  #record(node: NodeId, aheadMs: number): void {
    this.#reported.add(node);
    if (aheadMs + this.#clock.monotonic() < EARLIEST_MS) this.#clocks.delete(node);
    else this.#clocks.set(node, aheadMs);
  }

  #follow(): void {
    const elsewhere = this.#majorityTime(this.#peerClusterClocks);
    if (!this.#isSynced && elsewhere.by !== undefined) {
      this.#isSynced = true;
      this.#offsetMs = elsewhere.by;
      return;
    }
    const { by: reached, isAgreed } = this.#majorityTime(this.#clocks);
    if (reached === undefined) return;
    const isMajority = this.#clocks.size >= this.#majority;
    this.#hadMajority ||= isMajority;
    // Keep the current time after losing the majority, because the disconnected nodes may have the
    // correct clocks.
    if (!this.#isSynced && this.#hadMajority && !isMajority) return;
    const jumpMs = reached - this.#offsetMs;
    if (!this.#isSynced || Math.abs(jumpMs) <= CLOCK_TOLERANCE_MS) {
      this.#isSynced ||= isAgreed;
      this.#offsetMs = reached;
      this.#jump = undefined;
      return;
    }
    if (!isAgreed) {
      this.#jump = undefined;
      return;
    }
    // The peers' cluster clocks already show the new time, so only this machine was suspended.
    // Follow at once.
    if (elsewhere.isAgreed && Math.abs(reached - elsewhere.by!) <= CLOCK_TOLERANCE_MS) {
      this.#log.info("Cluster clock resynchronized with peers", { byMs: Math.round(jumpMs) });
      return this.#jumpTo(reached);
    }
    const nowMs = this.#clock.monotonic();
    if (this.#jump === undefined || Math.abs(reached - this.#jump.to) > CLOCK_TOLERANCE_MS) {
      this.#jump = { to: reached, sinceMs: nowMs };
    } else if (nowMs - this.#jump.sinceMs >= JUMP_CONFIRM_MS) {
      this.#log.warn("System clocks jumped; cluster clock adjusted", { byMs: Math.round(jumpMs) });
      this.#jumpTo(reached);
    }
  }

  #jumpTo(offsetMs: number): void {
    this.#followed = { byMs: offsetMs - this.#offsetMs, atMs: this.#clock.monotonic() };
    this.#offsetMs = offsetMs;
    this.#jump = undefined;
  }

  /**
   * The latest time that a majority of clocks has reached (all of them, if fewer are known), and
   * whether a majority agrees on it.
   */
  #majorityTime(clocks: ReadonlyMap<NodeId, number>): {
    readonly by: number | undefined;
    readonly isAgreed: boolean;
  } {
    const sorted = [...clocks.values()].sort((a, b) => a - b);
    const by = sorted[Math.max(0, sorted.length - this.#majority)];
    const agreeing = sorted.filter((clock) => Math.abs(clock - by!) <= CLOCK_TOLERANCE_MS);
    return { by, isAgreed: agreeing.length >= this.#majority };
  }

  /** Logs when a clock becomes wrong, and when it becomes correct again. */
  #logSkew(node: NodeId, aheadMs: number): void {
    const isWrong = Math.abs(aheadMs) > CLOCK_TOLERANCE_MS;
    if (isWrong === this.#skewed.has(node)) return;
    const peerField = node === this.#nodeId ? {} : { peer: node };
    if (isWrong) {
      this.#skewed.add(node);
      this.#log.warn("Clock skew detected; ignoring the skewed clock", {
        ...peerField,
        aheadMs: Math.round(aheadMs),
      });
    } else {
      this.#skewed.delete(node);
      this.#log.info("Clock skew resolved", peerField);
    }
  }
}
