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
  /** By partition, then by session. */
  readonly #windows = new Map<number, Map<number, ProducerWindow>>();
  /**
   * By session: its partitions, in order of first use. An array is much smaller than a map, which
   * matters when many clients exit without closing their sessions.
   */
  readonly #partitions = new Map<number, number[]>();
  /** By partition: the memory of its windows. */
  readonly charges = new Counts<number>();
  /** The windows with more than `windowBatchesKept` batches. */
  readonly #trimCandidates = new Map<
    ProducerWindow,
    readonly [sessionId: number, partitionId: number]
  >();

  constructor(limits: MachineLimits) {
    this.#limits = limits;
  }

  /** Call after a window has recorded a batch. */
  recharge(sessionId: number, partitionId: number, window: ProducerWindow): void {
    const { memoryBytes } = window;
    if (memoryBytes !== window.chargedBytes) {
      this.charges.add(partitionId, memoryBytes - window.chargedBytes);
      window.chargedBytes = memoryBytes;
    }
    if (!window.isTrimCandidate && window.size > this.#limits.windowBatchesKept) {
      window.isTrimCandidate = true;
      this.#trimCandidates.set(window, [sessionId, partitionId]);
    }
  }

  /** Whether the command that followed this log index and time must end with {@linkcode trim}. */
  isTrimDue(previousIndex: number, previousMs: number, { appliedIndex, nowMs }: LogEnd): boolean {
    const { windowRecentEntries, windowRecentMs } = this.#limits;
    return this.#trimCandidates.size > 0 &&
      (crossesMultiple(previousIndex, appliedIndex, windowRecentEntries / TRIMS_PER_PERIOD) ||
        crossesMultiple(previousMs, nowMs, windowRecentMs / TRIMS_PER_PERIOD));
  }

  /**
   * Drops the batches that are neither recent nor among the last of their window.
   *
   * @param sessions If given, sessions that are disconnected or have just attached keep their
   *   batches, because their clients may be about to resend them.
   */
  trim({ appliedIndex, nowMs }: LogEnd, sessions?: SessionTable): void {
    const { windowBatchesKept, windowRecentEntries, windowRecentMs } = this.#limits;
    const recent = {
      afterIndex: appliedIndex - windowRecentEntries,
      afterMs: nowMs - windowRecentMs,
      lastIndex: appliedIndex,
    };
    const resendsAfterIndex = appliedIndex - windowRecentEntries / TRIMS_PER_PERIOD;
    for (const [window, [sessionId, partitionId]] of this.#trimCandidates) {
      const session = sessions?.get(sessionId);
      if (session?.state === "detached") continue;
      if (session?.state === "attached" && session.attachIndex > resendsAfterIndex) continue;
      window.trim(windowBatchesKept, recent);
      if (window.size <= windowBatchesKept) this.#unlist(window);
      this.recharge(sessionId, partitionId, window);
    }
  }

  window(sessionId: number, partitionId: number): ProducerWindow | undefined {
    return this.#windows.get(partitionId)?.get(sessionId);
  }

  count(sessionId: number): number {
    return this.#partitions.get(sessionId)?.length ?? 0;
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
    if (this.count(from) === 0) return;
    invariant(this.count(to) === 0, "A session that takes over windows has none of its own");
    for (const partitionId of this.#partitions.get(from)!) {
      const window = this.window(from, partitionId)!;
      this.#remove(from, partitionId);
      this.#add(to, partitionId, window);
    }
    this.#partitions.delete(from);
  }

  /** A session's next sequence number for each partition, in order of first use. */
  positions(sessionId: number): ProducerPosition[] {
    return (this.#partitions.get(sessionId) ?? []).map((partitionId) => {
      return { partitionId, nextSequence: this.window(sessionId, partitionId)!.nextSequence };
    });
  }

  /** Captures the windows for a partition, sorted by session id. */
  of(partitionId: number): ProducerCapture[] {
    const sessionIds = [...this.#windows.get(partitionId)?.keys() ?? []].sort((a, b) => a - b);
    return sessionIds.map((sessionId) => {
      const window = this.window(sessionId, partitionId)!.capture();
      return { sessionId, partitionId, window };
    });
  }

  deleteSession(sessionId: number): void {
    for (const partitionId of this.#partitions.get(sessionId) ?? []) {
      this.#remove(sessionId, partitionId);
    }
    this.#partitions.delete(sessionId);
  }

  deletePartition(partitionId: number): void {
    for (const sessionId of this.#windows.get(partitionId)?.keys() ?? []) {
      this.#remove(sessionId, partitionId);
      const partitionIds = this.#partitions.get(sessionId)!;
      partitionIds.splice(partitionIds.lastIndexOf(partitionId), 1);
      if (partitionIds.length === 0) this.#partitions.delete(sessionId);
    }
  }

  capture(): ProducerCapture[] {
    const producers: ProducerCapture[] = [];
    for (const [sessionId, partitionIds] of this.#partitions) {
      for (const partitionId of partitionIds) {
        const window = this.window(sessionId, partitionId)!.capture();
        producers.push({ sessionId, partitionId, window });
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
    for (const windows of this.#windows.values()) {
      invariant(windows.size > 0, "Only partitions with publishers are listed");
      listed += windows.size;
    }
    for (const [sessionId, partitionIds] of this.#partitions) {
      invariant(partitionIds.length > 0, "Only sessions that publish are listed");
      for (const partitionId of partitionIds) {
        const window = this.window(sessionId, partitionId);
        invariant(window !== undefined, "A publisher is listed");
        window.checkInvariants();
        invariant(
          isLive(sessionId, partitionId),
          "A window belongs to a session and a partition that exist",
        );
        listed--;
      }
    }
    invariant(listed === 0, "Only publishers are listed");
    for (const [window, key] of this.#trimCandidates) {
      invariant(this.window(...key) === window, "A long window is listed under its session");
    }
  }

  #add(sessionId: number, partitionId: number, window: ProducerWindow): void {
    const partitionIds = this.#partitions.get(sessionId);
    // The window of an arriving partition can replace an existing window. The partition then keeps
    // its position in the session's list.
    if (this.window(sessionId, partitionId) !== undefined) this.#remove(sessionId, partitionId);
    else if (partitionIds === undefined) this.#partitions.set(sessionId, [partitionId]);
    else partitionIds.push(partitionId);
    const windows = this.#windows.get(partitionId);
    if (windows === undefined) this.#windows.set(partitionId, new Map([[sessionId, window]]));
    else windows.set(sessionId, window);
    this.recharge(sessionId, partitionId, window);
  }

  #unlist(window: ProducerWindow): void {
    window.isTrimCandidate = false;
    this.#trimCandidates.delete(window);
  }

  /** Removes a window, but leaves its partition in the session's list. */
  #remove(sessionId: number, partitionId: number): void {
    const windows = this.#windows.get(partitionId)!;
    const window = windows.get(sessionId)!;
    this.charges.add(partitionId, -window.chargedBytes);
    window.chargedBytes = 0;
    this.#unlist(window);
    windows.delete(sessionId);
    if (windows.size === 0) this.#windows.delete(partitionId);
  }
}

/** Whether a multiple of `step` is above `from`, and at most `to`. */
function crossesMultiple(from: number, to: number, step: number): boolean {
  return from !== to && Math.floor(from / step) < Math.floor(to / step);
}
