/**
 * The history of a partition: its message events within a time window, and the acked messages that
 * can be replayed.
 *
 * A queue whose `historyMs` is 0 has no history and no overhead. Otherwise every event is recorded.
 * An acked message takes one bit: its entry stays in the log, and its batch in the index, until the
 * ack leaves the window. The window shrinks when the history reaches its memory limit.
 *
 * ```text
 *   acked ──▶ replayable ── replay ──▶ replaying ── outbox ──▶ a new message in the same partition
 *                 └── the window has passed: evicted
 * ```
 *
 * A replay selects all messages acked since a given time, up to a given log entry. A retry
 * therefore finds nothing: if a replayed message is acked again, that ack has a later index. The
 * messages go through the shard's outbox (`outbox.ts`), oldest first, as capacity allows.
 *
 * @module
 */

import {
  EVENT_BYTES,
  type HistoryEvent,
  HistoryEventKind,
  HistoryEvents,
  type HistoryEventsCapture,
} from "./history_events.ts";
import type { TopicShard } from "../fanout/topic_copies.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import type { HistoryBudget } from "./history_budget.ts";
import type { Consumer } from "../messages/consumer.ts";
import type { CanceledDelivery } from "../messages/effects.ts";
import { invariant } from "../structures/invariant.ts";
import type {
  HistoryEventsSnapshot,
  HistoryPart,
  OffsetRuns,
  Throttles,
} from "../../../format/machine_snapshot.ts";
import type { HistoryReport } from "../../../format/views/message_view.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { hasFeature } from "../../../format/feature_level.ts";
import { FULL_RETRY_MS, type Outbox, SHARE_RETRY_MS } from "../tables/outbox.ts";
import type { DedupBudget } from "../messages/dedup_windows.ts";
import type { Session } from "../sessions/session_table.ts";
import type { Tally } from "../messages/tally.ts";
import type { JobBudget } from "./job_budget.ts";
import { countStep, sliceOf } from "../structures/work.ts";
import type { JobShard } from "./job_table.ts";
import { LargeMap, LargeSet } from "../structures/large_collections.ts";

/** The shard state that a partition and its history depend on. */
export interface PartitionShard extends TopicShard {
  readonly limits: TopicShard["limits"] & Pick<MachineLimits, "dueAtOnce" | "partitionRows">;
  /** The log index of the command that is being applied. */
  readonly appliedIndex: number;
  /** Log time. */
  readonly nowMs: number;
  /** See `feature_level.ts`. */
  readonly level: number;
  /** See `cluster_clock.ts`. */
  readonly calendarAheadMs: number;
  readonly historyBudget: HistoryBudget;
  readonly dedupBudget: DedupBudget;
  readonly jobBudget: JobBudget;
  readonly throttles: Throttles;
  readonly outbox: Pick<
    Outbox,
    | "deadLetter"
    | "admitsDeadLetter"
    | "isSaturated"
    | "replay"
    | "copy"
    | "isFullAbove"
    | "isFullForCopies"
  >;
  readonly sessions: { get(id: number): Pick<Session, "clientName" | "consumer"> | undefined };
  readonly tally: Tally;
  readonly effects: JobShard["effects"] & {
    readonly canceled: { push(delivery: CanceledDelivery): unknown };
    readonly unresponsive: { push(consumer: Consumer): unknown };
  };
}

/** This many evictions take about as long as one step of other due work. */
const EVICTIONS_PER_STEP = 8;

/** A captured history. */
export interface HistoryState {
  readonly part: HistoryPart;
  readonly happenings: HistoryEventsCapture;
  readonly replayable: OffsetSet;
  readonly replaying: OffsetSet;
}

/** A client that caused events. */
interface Client {
  readonly name: string;
  /** The number of events in the history that name this client. At 0, the client is dropped. */
  eventCount: number;
}

/** The approximate memory use of a client, excluding its name. */
const CLIENT_BYTES = 64;

/** The granularity of event expiry. */
const STEP_MS = 1_000;

/** The number of offsets to scan linearly before looking up the next retained message. */
const STEPS_MAX = 1_000;

/** A replay whose leader has failed between two slices continues after this time. */
const NEXT_SLICE_MS_MAX = 1_000;

export class History {
  readonly #shard: PartitionShard;
  readonly #partitionId: number;
  /** Called when events were evicted early, because less of the log may then be needed. */
  readonly #onEvicted: () => void;
  readonly #events = new HistoryEvents();
  /** Messages that were acked within the window. */
  readonly #replayable = new OffsetSet();
  /** Messages being replayed that are not in the outbox yet. */
  readonly #replaying = new OffsetSet();
  /** By session id. */
  readonly #clients = new LargeMap<number, Client>();
  #windowMs = 0;
  /** The history is complete from this time on, within its window. */
  #beganMs: number;
  /** When to move the next messages of a replay to the outbox. */
  #nextReplayMs = 0;
  #bytes = 0;
  /** A lower bound for the retained offsets. */
  #low = Infinity;

  /**
   * Creates a history with an empty window. `onEvicted` is called when events were evicted early.
   */
  constructor(shard: PartitionShard, partitionId: number, onEvicted: () => void) {
    this.#partitionId = partitionId;
    this.#shard = shard;
    this.#onEvicted = onEvicted;
    this.#beganMs = shard.nowMs;
  }

  /** Whether the history is disabled and no replay is in progress. */
  get isUnused(): boolean {
    return this.#windowMs === 0 && this.#replaying.size === 0;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The number of acked messages retained for replay. */
  get kept(): number {
    return this.#replayable.size + this.#replaying.size;
  }

  get replaying(): number {
    return this.#replaying.size;
  }

  /** The next deadline, if any. */
  get firstDeadlineMs(): number | undefined {
    const { firstMs } = this.#events;
    const evictAtMs = firstMs === undefined ? Infinity : this.#endMs(firstMs);
    const first = this.#replaying.size === 0 ? evictAtMs : Math.min(evictAtMs, this.#nextReplayMs);
    return first === Infinity ? undefined : first;
  }

  /** Sets how long events are retained; 0 disables the history. */
  setWindow(windowMs: number): void {
    if (windowMs > 0 && this.#windowMs === 0) this.#beganMs = this.#shard.nowMs;
    this.#windowMs = windowMs;
    if (windowMs > 0) return this.#shard.historyBudget.join(this);
    this.releaseBudget();
    this.#events.clear();
    this.#replayable.clear();
    this.#clients.clear();
    this.#bytes = 0;
  }

  /** Releases its share of the memory budget, as when its partition is deleted. */
  releaseBudget(): void {
    this.#shard.historyBudget.leave(this);
  }

  /**
   * Records an event. `by` is the consumer involved; `undefined` if there is none, as for an
   * expired TTL or a removal.
   */
  record(
    kind: HistoryEventKind,
    offset: number,
    by?: { readonly sessionId: number; readonly consumerId: number },
    deliveryCount = 0,
    detail?: string,
  ): void {
    const { sessionId = 0, consumerId = 0 } = by ?? {};
    // Sessionless leases have no consumer to record.
    const consumer = sessionId === 0 ? 0 : consumerId;
    this.#add(kind, offset, 1, sessionId, consumer, deliveryCount, detail);
  }

  /** Retains a message for replay until the event of its ack, which must follow, is evicted. */
  keep(offset: number): void {
    if (this.#windowMs === 0) return;
    this.#replayable.add(offset);
    this.#low = Math.min(this.#low, offset);
  }

  /** Records one event for consecutive messages. */
  recordRange(kind: HistoryEventKind, offset: number, count: number, sessionId = 0): void {
    this.#add(kind, offset, count, sessionId, 0, 0, undefined);
  }

  /**
   * Evicts the events that have left the window, in up to `stepsMax` steps, and returns their
   * number. Below feature level 4, it evicts all of them, and counts no steps.
   */
  evictExpired(stepsMax: number): number {
    const { nowMs, level } = this.#shard;
    const isSliced = hasFeature(level, "bulkChanges");
    let count = 0;
    for (; !isSliced || count < stepsMax * EVICTIONS_PER_STEP; count++) {
      const { firstMs } = this.#events;
      if (firstMs === undefined || this.#endMs(firstMs) > nowMs) break;
      if (count % EVICTIONS_PER_STEP === 0) countStep();
      this.#evictOldest();
    }
    return isSliced ? Math.floor(count / EVICTIONS_PER_STEP) : 0;
  }

  /**
   * Evicts the oldest events until the history fits its share of the memory budget, and its
   * throttle.
   */
  trim(): void {
    const { historyBudget, throttles } = this.#shard;
    const throttledBytes = throttles.get(this.#partitionId)?.historyBytes ?? Infinity;
    const share = Math.min(historyBudget.share, throttledBytes);
    if (this.#bytes <= share) return;
    while (this.#bytes > share && this.#events.size > 0) {
      this.#beganMs = this.#evictOldest().atMs + 1;
    }
    this.#onEvicted();
  }

  /**
   * Starts a replay of the messages acked at or after `sinceMs`, by an entry up to `untilIndex`.
   * Returns their number.
   *
   * @param beforeMs Leaves later acks to the next call. Nothing is sent meanwhile, to keep the
   *   order.
   */
  replay(sinceMs: number, untilIndex: number, beforeMs = Infinity): number {
    let count = 0;
    for (const { offset, atMs } of this.#events.acked(sinceMs, untilIndex)) {
      if (atMs >= beforeMs) break;
      countStep();
      // An earlier replay may have selected this message.
      if (!this.#replayable.has(offset)) continue;
      this.#replayable.delete(offset);
      this.#replaying.add(offset);
      count++;
    }
    this.#nextReplayMs = this.#shard.nowMs + (beforeMs === Infinity ? 0 : NEXT_SLICE_MS_MAX);
    return count;
  }

  /**
   * The `beforeMs` with which a replay visits about a slice of acks; `undefined` if no more follow.
   */
  replaySliceEndMs(sinceMs: number, untilIndex: number): number | undefined {
    const slice = sliceOf(this.#shard);
    return this.#events.acked(sinceMs, untilIndex)
      .find(({ atMs }, at) => at >= slice && atMs > sinceMs)?.atMs;
  }

  /**
   * Passes the messages being replayed to `take`, oldest first. If it returns `false`, the rest are
   * retried later.
   */
  drainReplay(countMax: number, take: (offset: number) => boolean): number {
    if (this.#replaying.size === 0 || this.#nextReplayMs > this.#shard.nowMs) return 0;
    let count = 0;
    for (const offset of this.#replaying.first(countMax)) {
      if (!take(offset)) {
        const { nowMs, level } = this.#shard;
        const hasShares = hasFeature(level, "transitShares");
        this.#nextReplayMs = nowMs + (hasShares ? SHARE_RETRY_MS : FULL_RETRY_MS);
        break;
      }
      countStep();
      this.#replaying.delete(offset);
      this.record(HistoryEventKind.replayed, offset);
      count++;
    }
    return count;
  }

  /**
   * The lowest offset whose entry must be retained. At most `lowOffset`, the oldest live message.
   */
  lowestKept(lowOffset: number): number {
    if (this.#replayable.size === 0 && this.#replaying.size === 0) return this.#low = lowOffset;
    const farOffset = this.#low + STEPS_MAX;
    while (this.#low < lowOffset && !this.keeps(this.#low)) {
      if (++this.#low < farOffset) continue;
      const [replayable = Infinity] = this.#replayable.first(1);
      const [replaying = Infinity] = this.#replaying.first(1);
      this.#low = Math.min(replayable, replaying, lowOffset);
    }
    return Math.min(this.#low, lowOffset);
  }

  /** Whether an acked message is retained for replay. */
  keeps(offset: number): boolean {
    return this.#replayable.has(offset) || this.#replaying.has(offset);
  }

  /** The lowest retained offset in `[from, end)`; `Infinity` for none. */
  nextKept(from: number, end: number): number {
    return Math.min(this.#replayable.next(from, end), this.#replaying.next(from, end));
  }

  /** The retained offsets, unordered. */
  *keptOffsets(): Generator<number> {
    yield* this.#replayable;
    yield* this.#replaying;
  }

  /** The events of a message. */
  of(offset: number): HistoryEvent[] {
    const found: HistoryEvent[] = [];
    let waits = true;
    for (const event of this.#events.of(offset)) {
      // A purge event covers all messages, but removes only the waiting ones.
      if (event.kind === HistoryEventKind.purged && !waits) continue;
      waits = WAITING_AFTER.has(event.kind);
      found.push(event);
    }
    return found;
  }

  /** The client name of a session that has events in this history. */
  clientName(sessionId: number): string | undefined {
    return this.#clients.get(sessionId)?.name;
  }

  get report(): HistoryReport {
    return {
      sinceMs: Math.max(this.#beganMs, this.#shard.nowMs - this.#windowMs),
      happenings: this.#events.size,
      bytes: this.#bytes,
      replayable: this.#replayable.size,
      replaying: this.#replaying.size,
    };
  }

  capture(): HistoryState {
    return {
      part: {
        beganMs: this.#beganMs,
        feedMs: this.#nextReplayMs,
        clients: Array.from(this.#clients, ([sessionId, { name }]) => [sessionId, name]),
      },
      happenings: this.#events.capture(),
      replayable: this.#replayable.capture(),
      replaying: this.#replaying.capture(),
    };
  }

  /** Must be called before `restoreEvents`. */
  restore({ beganMs, feedMs, clients }: HistoryPart): void {
    this.#beganMs = beganMs;
    this.#nextReplayMs = feedMs;
    for (const [sessionId, name] of clients) {
      this.#clients.set(sessionId, { name, eventCount: 0 });
      this.#bytes += CLIENT_BYTES + 2 * name.length;
    }
  }

  restoreEvents(part: HistoryEventsSnapshot): void {
    this.#events.restore(part);
    const details = new LargeMap(part.details);
    for (const [at, sessionId] of part.sessionId.entries()) {
      if (sessionId > 0) this.#clients.get(sessionId)!.eventCount++;
      this.#bytes += bytesOf(details.get(at));
    }
  }

  restoreReplayable(runs: OffsetRuns): void {
    this.#replayable.restore(runs);
    this.#low = Math.min(this.#low, runs.firstOffset);
  }

  restoreReplaying(runs: OffsetRuns): void {
    this.#replaying.restore(runs);
    this.#low = Math.min(this.#low, runs.firstOffset);
  }

  checkInvariants(isGone: (offset: number) => boolean): void {
    this.#replayable.checkInvariants();
    this.#replaying.checkInvariants();
    invariant(!this.isUnused, "A disabled history is discarded");
    invariant(
      this.#bytes <= this.#shard.historyBudget.share,
      "A history stays within its memory share",
    );
    const acked = new LargeSet<number>();
    const clients = new LargeMap<number, number>();
    let bytes = 0;
    for (const { kind, offset, sessionId, detail } of this.#events) {
      if (kind === HistoryEventKind.acked) acked.add(offset);
      if (sessionId > 0) clients.set(sessionId, (clients.get(sessionId) ?? 0) + 1);
      bytes += bytesOf(detail);
    }
    for (const [sessionId, { name, eventCount }] of this.#clients) {
      invariant(clients.get(sessionId) === eventCount, "A client's event count is correct");
      bytes += CLIENT_BYTES + 2 * name.length;
    }
    invariant(clients.size === this.#clients.size, "Every session with events has a client entry");
    invariant(bytes === this.#bytes, "A history's byte count is correct");
    for (const offset of this.#replayable) {
      invariant(acked.has(offset) && isGone(offset), "A replayable message was acked");
      invariant(
        !this.#replaying.has(offset),
        "A message is not both replayable and being replayed",
      );
      invariant(offset >= this.#low, "No retained offset is below the lower bound");
    }
    for (const offset of this.#replaying) {
      invariant(
        isGone(offset) && offset >= this.#low,
        "A message being replayed has ended and is retained",
      );
    }
  }

  #add(
    kind: HistoryEventKind,
    offset: number,
    count: number,
    sessionId: number,
    consumerId: number,
    deliveryCount: number,
    detail: string | undefined,
  ): void {
    if (this.#windowMs === 0) return;
    const { appliedIndex: index, nowMs: atMs } = this.#shard;
    this.#events.add({
      kind,
      offset,
      count,
      index,
      atMs,
      sessionId,
      consumerId,
      deliveryCount,
      ...(detail === undefined ? {} : { detail }),
    });
    if (sessionId > 0) this.#countClient(sessionId);
    this.#bytes += bytesOf(detail);
    this.trim();
  }

  #countClient(sessionId: number): void {
    const client = this.#clients.get(sessionId);
    if (client !== undefined) {
      client.eventCount++;
      return;
    }
    const name = this.#shard.sessions.get(sessionId)?.clientName ?? "";
    this.#clients.set(sessionId, { name, eventCount: 1 });
    this.#bytes += CLIENT_BYTES + 2 * name.length;
  }

  #evictOldest(): HistoryEvent {
    const oldest = this.#events.shift();
    const { kind, offset, sessionId, detail } = oldest;
    if (kind === HistoryEventKind.acked && this.#replayable.has(offset)) {
      this.#replayable.delete(offset);
    }
    this.#bytes -= bytesOf(detail);
    const client = this.#clients.get(sessionId);
    if (client !== undefined && --client.eventCount === 0) {
      this.#clients.delete(sessionId);
      this.#bytes -= CLIENT_BYTES + 2 * client.name.length;
    }
    return oldest;
  }

  /** When an event leaves the window. */
  #endMs(atMs: number): number {
    return Math.ceil((atMs + this.#windowMs) / STEP_MS) * STEP_MS;
  }
}

/** The events after which a message is waiting. */
const WAITING_AFTER: ReadonlySet<HistoryEventKind> = new Set([
  HistoryEventKind.published,
  HistoryEventKind.nacked,
  HistoryEventKind.returned,
  HistoryEventKind.leaseExpired,
  HistoryEventKind.sessionTimedOut,
]);

function bytesOf(detail: string | undefined): number {
  return EVENT_BYTES + (detail === undefined ? 0 : 2 * detail.length);
}
