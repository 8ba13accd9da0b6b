/**
 * The producer window of each session for each partition.
 *
 * A window may exist for a partition that is not, or not yet, in this shard: it then records
 * rejections. Windows are deleted with their session or partition.
 *
 * A client may have up to 1,024 batches in flight, but does not report which responses it has
 * received. A window therefore keeps that many only while they are recent, or while its client may
 * be about to resend them. A log entry has at most one batch, so the recent batches of all windows
 * together are bounded too.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import type { ProducerSnapshot } from "../../../format/machine_snapshot.ts";
import { ProducerWindow } from "./producer_window.ts";
import type { ProducerPosition } from "../../../format/replies.ts";
import { Counts } from "../structures/counts.ts";
import type { SessionTable } from "./session_table.ts";

/** Windows are trimmed this many times while a batch is recent. */
const TRIMS_PER_PERIOD = 8;

/** The current end of a shard's log. */
interface LogEnd {
  readonly appliedIndex: number;
  readonly nowMs: number;
}

/** A captured window. */
export interface ProducerCapture {
  readonly sessionId: number;
  readonly partitionId: number;
  readonly window: ProducerWindow;
}

/** All producer windows of a shard. */
export class PublisherTable {
  readonly #limits: MachineLimits;
  /** By session, then by partition. */
  readonly #windows = new Map<number, Map<number, ProducerWindow>>();
  /** By partition: the sessions that have a window for it. */
  readonly #sessions = new Map<number, Set<number>>();
  /** By partition: the memory of its windows. */
  readonly charges = new Counts<number>();
  /** The windows with more than `windowBatchesKept` batches. */
  readonly #long = new Map<ProducerWindow, readonly [sessionId: number, partitionId: number]>();

  constructor(limits: MachineLimits) {
    this.#limits = limits;
  }

  /** Call after a window has recorded a batch. */
  recharge(sessionId: number, partitionId: number, window: ProducerWindow): void {
    const { memoryBytes } = window;
    this.charges.add(partitionId, memoryBytes - window.chargedBytes);
    window.chargedBytes = memoryBytes;
    if (window.size > this.#limits.windowBatchesKept && !this.#long.has(window)) {
      this.#long.set(window, [sessionId, partitionId]);
    }
  }

  /** Whether the command that followed this log index and time must end with {@linkcode trim}. */
  isTrimDue(previousIndex: number, previousMs: number, { appliedIndex, nowMs }: LogEnd): boolean {
    const { windowRecentEntries, windowRecentMs } = this.#limits;
    return this.#long.size > 0 &&
      (crosses(previousIndex, appliedIndex, windowRecentEntries / TRIMS_PER_PERIOD) ||
        crosses(previousMs, nowMs, windowRecentMs / TRIMS_PER_PERIOD));
  }

  /**
   * Drops the batches that are neither recent nor among the last of their window.
   *
   * @param sessions Spares the windows of those whose clients are disconnected, or have just attached.
   */
  trim({ appliedIndex, nowMs }: LogEnd, sessions?: SessionTable): void {
    const { windowBatchesKept, windowRecentEntries, windowRecentMs } = this.#limits;
    const recent = {
      afterIndex: appliedIndex - windowRecentEntries,
      afterMs: nowMs - windowRecentMs,
      lastIndex: appliedIndex,
    };
    const resendsAfterIndex = appliedIndex - windowRecentEntries / TRIMS_PER_PERIOD;
    for (const [window, [sessionId, partitionId]] of this.#long) {
      const session = sessions?.get(sessionId);
      if (session?.state === "detached") continue;
      if (session?.state === "attached" && session.attachIndex > resendsAfterIndex) continue;
      window.trim(windowBatchesKept, recent);
      if (window.size <= windowBatchesKept) this.#long.delete(window);
      this.recharge(sessionId, partitionId, window);
    }
  }

  window(sessionId: number, partitionId: number): ProducerWindow | undefined {
    return this.#windows.get(sessionId)?.get(partitionId);
  }

  count(sessionId: number): number {
    return this.#windows.get(sessionId)?.size ?? 0;
  }

  /** Creates a window, unless the session is at its limit. */
  open(sessionId: number, partitionId: number, nextSequence: number): ProducerWindow | undefined {
    if (this.count(sessionId) >= this.#limits.producersPerSession) return undefined;
    const window = new ProducerWindow(this.#limits.windowBatches, nextSequence);
    this.#add(sessionId, partitionId, window);
    return window;
  }

  /** Transfers the windows of a session to another that has none. */
  move(from: number, to: number): void {
    const windows = this.#windows.get(from);
    if (windows === undefined) return;
    invariant(!this.#windows.has(to), "A session that takes over windows has none of its own");
    this.#windows.delete(from);
    this.#windows.set(to, windows);
    for (const [partitionId, window] of windows) {
      if (this.#long.has(window)) this.#long.set(window, [to, partitionId]);
      this.#sessions.get(partitionId)!.delete(from);
      this.#sessions.get(partitionId)!.add(to);
    }
  }

  /** A session's next sequence number for each partition, in order of first use. */
  positions(sessionId: number): ProducerPosition[] {
    return Array.from(this.#windows.get(sessionId) ?? [], ([partitionId, window]) => {
      return { partitionId, nextSequence: window.nextSequence };
    });
  }

  /** Captures the windows for a partition, sorted by session id. */
  of(partitionId: number): ProducerCapture[] {
    const sessionIds = [...this.#sessions.get(partitionId) ?? []].sort((a, b) => a - b);
    return sessionIds.map((sessionId) => {
      const window = this.window(sessionId, partitionId)!.capture();
      return { sessionId, partitionId, window };
    });
  }

  deleteSession(sessionId: number): void {
    for (const [partitionId, window] of this.#windows.get(sessionId) ?? []) {
      const sessionIds = this.#sessions.get(partitionId)!;
      sessionIds.delete(sessionId);
      this.charges.add(partitionId, -window.chargedBytes);
      this.#long.delete(window);
      if (sessionIds.size === 0) this.#sessions.delete(partitionId);
    }
    this.#windows.delete(sessionId);
  }

  deletePartition(partitionId: number): void {
    for (const sessionId of this.#sessions.get(partitionId) ?? []) {
      const windows = this.#windows.get(sessionId)!;
      this.#long.delete(windows.get(partitionId)!);
      windows.delete(partitionId);
      if (windows.size === 0) this.#windows.delete(sessionId);
    }
    this.#sessions.delete(partitionId);
    this.charges.add(partitionId, -this.charges.of(partitionId));
  }

  capture(): ProducerCapture[] {
    const producers: ProducerCapture[] = [];
    for (const [sessionId, windows] of this.#windows) {
      for (const [partitionId, window] of windows) {
        producers.push({ sessionId, partitionId, window: window.capture() });
      }
    }
    return producers;
  }

  restore(saved: ProducerSnapshot): void {
    const window = ProducerWindow.restore(this.#limits.windowBatches, saved);
    this.#add(saved.sessionId, saved.partitionId, window);
  }

  /**
   * Checks the windows, and that both indexes agree. `isLive` returns whether a session may have a
   * window for a partition.
   */
  checkInvariants(isLive: (sessionId: number, partitionId: number) => boolean): void {
    let listed = 0;
    for (const sessionIds of this.#sessions.values()) {
      invariant(sessionIds.size > 0, "Only partitions with publishers are listed");
      listed += sessionIds.size;
    }
    for (const [sessionId, windows] of this.#windows) {
      invariant(windows.size > 0, "Only sessions that publish are listed");
      for (const [partitionId, window] of windows) {
        window.checkInvariants();
        invariant(
          isLive(sessionId, partitionId),
          "A window belongs to a session and a partition that exist",
        );
        invariant(this.#sessions.get(partitionId)?.has(sessionId), "A publisher is listed");
        listed--;
      }
    }
    invariant(listed === 0, "Only publishers are listed");
    for (const [window, key] of this.#long) {
      invariant(this.window(...key) === window, "A long window is listed under its session");
    }
  }

  #add(sessionId: number, partitionId: number, window: ProducerWindow): void {
    const windows = this.#windows.get(sessionId);
    if (windows === undefined) this.#windows.set(sessionId, new Map([[partitionId, window]]));
    else windows.set(partitionId, window);
    const sessionIds = this.#sessions.get(partitionId);
    if (sessionIds === undefined) this.#sessions.set(partitionId, new Set([sessionId]));
    else sessionIds.add(sessionId);
    this.recharge(sessionId, partitionId, window);
  }
}

/** Whether a multiple of `step` is above `from`, and at most `to`. */
function crosses(from: number, to: number, step: number): boolean {
  return Math.floor(from / step) < Math.floor(to / step);
}
