/**
 * The history of a partition: what happened to its messages within a window of time, and which acked
 * messages can be brought back.
 *
 * A queue whose `historyMs` is 0 has no history, and pays nothing. With a history, every happening is noted.
 * An acked message takes one bit: its entry stays in the log, and its batch in the index, until the ack falls
 * out of the window. The window is shorter where the memory for the histories of the shard is short.
 *
 * ```text
 *   acked ──▶ replayable ── replay ──▶ replaying ── outbox ──▶ a new message in the same partition
 *                 └── the window has passed: forgotten
 * ```
 *
 * A replay takes all messages that were acked since some time and up to some entry of the log. So a replay
 * that is repeated finds nothing: if a message that it brought back is acked again, that ack comes later.
 * The messages go through the outbox of the shard (`outbox.ts`), the oldest first, as there is room.
 *
 * @module
 */

import {
  type Happening,
  HAPPENING_BYTES,
  HappeningKind,
  Happenings,
  type HappeningsCapture,
} from "./happenings.ts";
import { HistoryRoom } from "./history_room.ts";
import { invariant } from "../structures/invariant.ts";
import type { HappeningsSnapshot, HistoryPart, OffsetRuns } from "../format/machine_snapshot.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { FULL_RETRY_MS, type Outbox } from "../tables/outbox.ts";
import { TextRoom } from "../messages/remembered_texts.ts";
import type { Session } from "../sessions/session_table.ts";
import { type Tally, UNREAD } from "./tally.ts";

/** What a partition, and its history, need of their shard. */
export interface PartitionShard {
  /** The log index of the command that is being applied. */
  readonly appliedIndex: number;
  /** The time of the log. */
  readonly nowMs: number;
  /** See `feature_level.ts`. */
  readonly level: number;
  /** See `calendar.ts`. */
  readonly calendarAheadMs: number;
  readonly historyRoom: HistoryRoom;
  readonly textRoom: TextRoom;
  readonly outbox: Pick<Outbox, "bury" | "revive" | "copy" | "isFullAbove">;
  readonly sessions: { get(id: number): Pick<Session, "clientName" | "consumer"> | undefined };
  readonly tally: Tally;
}

/** The shard of a partition on its own, for tests. */
export const NO_SHARD: PartitionShard = {
  appliedIndex: 0,
  nowMs: 0,
  level: 0,
  calendarAheadMs: 0,
  historyRoom: new HistoryRoom(0),
  textRoom: new TextRoom(Infinity),
  outbox: { bury: () => true, revive: () => false, copy: () => true, isFullAbove: () => false },
  sessions: new Map(),
  tally: UNREAD,
};

/** What a history holds. */
export interface HistoryReport {
  /** It knows everything that happened since. */
  readonly sinceMs: number;
  /** How many happenings these are. */
  readonly happenings: number;
  /** About how much memory they take. */
  readonly bytes: number;
  /** Acked messages that can be brought back. */
  readonly replayable: number;
  /** Messages that are being brought back, and are not in the outbox yet. */
  readonly replaying: number;
}

/** What is captured of a history. */
export interface HistoryState {
  readonly part: HistoryPart;
  readonly happenings: HappeningsCapture;
  readonly replayable: OffsetSet;
  readonly replaying: OffsetSet;
}

/** A client that something was done by. */
interface Client {
  readonly name: string;
  /** How many happenings name it. */
  happenings: number;
}

/** About how much memory a client takes, besides its name. */
const CLIENT_BYTES = 64;

/** Happenings are forgotten in steps of this time. */
const STEP_MS = 1_000;

/** This many offsets are passed one by one, before the next kept message is looked up. */
const STEPS_MAX = 1_000;

/** The history of one partition. */
export class History {
  readonly #shard: PartitionShard;
  /** Called when something was forgotten early, as less of the log may be needed then. */
  readonly #released: () => void;
  readonly #happenings = new Happenings();
  /** Messages that were acked within the window. */
  readonly #replayable = new OffsetSet();
  /** Messages that are being brought back, and are not in the outbox yet. */
  readonly #replaying = new OffsetSet();
  /** By session. */
  readonly #clients = new Map<number, Client>();
  #windowMs = 0;
  /** Everything that happened at this time or later is known, as far as the window reaches. */
  #beganMs: number;
  /** When the next messages go to the outbox, if there are any. */
  #feedMs = 0;
  #bytes = 0;
  /** No message below is kept. */
  #low = Infinity;

  /** Begins a history that keeps nothing yet. `released` is called when something was forgotten early. */
  constructor(shard: PartitionShard, released: () => void) {
    this.#shard = shard;
    this.#released = released;
    this.#beganMs = shard.nowMs;
  }

  /** Whether nothing is kept, and no message is being brought back. */
  get isOver(): boolean {
    return this.#windowMs === 0 && this.#replaying.size === 0;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** How many acked messages are kept, to be brought back. */
  get kept(): number {
    return this.#replayable.size + this.#replaying.size;
  }

  get replaying(): number {
    return this.#replaying.size;
  }

  /** When time brings something to it, `undefined` for never. */
  get firstDeadlineMs(): number | undefined {
    const { firstMs } = this.#happenings;
    const passesMs = firstMs === undefined ? Infinity : this.#endMs(firstMs);
    const first = this.#replaying.size === 0 ? passesMs : Math.min(passesMs, this.#feedMs);
    return first === Infinity ? undefined : first;
  }

  /** Sets for how long happenings are kept, 0 for not at all. */
  setWindow(windowMs: number): void {
    if (windowMs > 0 && this.#windowMs === 0) this.#beganMs = this.#shard.nowMs;
    this.#windowMs = windowMs;
    if (windowMs > 0) return this.#shard.historyRoom.join(this);
    this.leave();
    this.#happenings.clear();
    this.#replayable.clear();
    this.#clients.clear();
    this.#bytes = 0;
  }

  /** Gives its room to the others, as its partition is deleted. */
  leave(): void {
    this.#shard.historyRoom.leave(this);
  }

  /**
   * Notes what happened to a message. `by` is the consumer that did it, `undefined` where time or
   * the queue did.
   */
  note(
    kind: HappeningKind,
    offset: number,
    by?: { readonly sessionId: number; readonly consumerId: number },
    deliveryCount = 0,
    detail?: string,
  ): void {
    const { sessionId = 0, consumerId = 0 } = by ?? {};
    if (kind === HappeningKind.acked && this.#windowMs > 0) {
      this.#replayable.add(offset);
      this.#low = Math.min(this.#low, offset);
    }
    // Whoever has a lease that belongs to no session is nobody in particular.
    const consumer = sessionId === 0 ? 0 : consumerId;
    this.#add(kind, offset, 1, sessionId, consumer, deliveryCount, detail);
  }

  /** Notes what happened to neighbours at once. */
  noteAll(kind: HappeningKind, offset: number, count: number, sessionId = 0): void {
    this.#add(kind, offset, count, sessionId, 0, 0, undefined);
  }

  /** Forgets what has fallen out of the window. */
  passTime(): void {
    const { nowMs } = this.#shard;
    for (;;) {
      const { firstMs } = this.#happenings;
      if (firstMs === undefined || this.#endMs(firstMs) > nowMs) return;
      this.#forgetOldest();
    }
  }

  /** Forgets its oldest happenings, as far as it has more than its share of the room. */
  trim(): void {
    const { share } = this.#shard.historyRoom;
    if (this.#bytes <= share) return;
    while (this.#bytes > share && this.#happenings.size > 0) {
      this.#beganMs = this.#forgetOldest().atMs + 1;
    }
    this.#released();
  }

  /**
   * Begins to bring back the messages that were acked since a time, by an entry up to `untilIndex`,
   * and counts them.
   */
  replay(sinceMs: number, untilIndex: number): number {
    let count = 0;
    for (const offset of this.#happenings.acked(sinceMs, untilIndex)) {
      // It was brought back before.
      if (!this.#replayable.has(offset)) continue;
      this.#replayable.delete(offset);
      this.#replaying.add(offset);
      count++;
    }
    this.#feedMs = this.#shard.nowMs;
    return count;
  }

  /**
   * Hands over messages that are being brought back, the oldest first, until `take` takes no more.
   * It is asked again later then.
   */
  feed(countMax: number, take: (offset: number) => boolean): number {
    if (this.#replaying.size === 0 || this.#feedMs > this.#shard.nowMs) return 0;
    let count = 0;
    for (const offset of this.#replaying.first(countMax)) {
      if (!take(offset)) {
        this.#feedMs = this.#shard.nowMs + FULL_RETRY_MS;
        break;
      }
      this.#replaying.delete(offset);
      this.note(HappeningKind.replayed, offset);
      count++;
    }
    return count;
  }

  /**
   * Finds an offset below which no entry has to be kept: up to `lowOffset`, the oldest message that
   * is alive.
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

  /** Tells whether an acked message is kept, to be brought back. */
  keeps(offset: number): boolean {
    return this.#replayable.has(offset) || this.#replaying.has(offset);
  }

  /** Finds the lowest message that is kept, from one offset up to another; `Infinity` where there is none. */
  nextKept(from: number, end: number): number {
    return Math.min(this.#replayable.next(from, end), this.#replaying.next(from, end));
  }

  /** The messages that are kept, in no order. */
  *keptOffsets(): Generator<number> {
    yield* this.#replayable;
    yield* this.#replaying;
  }

  /** Tells what happened to a message. */
  of(offset: number): Happening[] {
    const found: Happening[] = [];
    let waits = true;
    for (const happening of this.#happenings.of(offset)) {
      // A purge is noted for all messages, and removes only those that wait.
      if (happening.kind === HappeningKind.purged && !waits) continue;
      waits = LEAVES_IT_WAITING.has(happening.kind);
      found.push(happening);
    }
    return found;
  }

  /** The name of the client of a session, if it has done something here. */
  clientName(sessionId: number): string | undefined {
    return this.#clients.get(sessionId)?.name;
  }

  get report(): HistoryReport {
    return {
      sinceMs: Math.max(this.#beganMs, this.#shard.nowMs - this.#windowMs),
      happenings: this.#happenings.size,
      bytes: this.#bytes,
      replayable: this.#replayable.size,
      replaying: this.#replaying.size,
    };
  }

  /** Takes hold of the history as it is now. */
  capture(): HistoryState {
    return {
      part: {
        beganMs: this.#beganMs,
        feedMs: this.#feedMs,
        clients: Array.from(this.#clients, ([sessionId, { name }]) => [sessionId, name]),
      },
      happenings: this.#happenings.capture(),
      replayable: this.#replayable.capture(),
      replaying: this.#replaying.capture(),
    };
  }

  /** Takes over a part of a snapshot, before the happenings. */
  restore({ beganMs, feedMs, clients }: HistoryPart): void {
    this.#beganMs = beganMs;
    this.#feedMs = feedMs;
    for (const [sessionId, name] of clients) {
      this.#clients.set(sessionId, { name, happenings: 0 });
      this.#bytes += CLIENT_BYTES + 2 * name.length;
    }
  }

  restoreHappenings(part: HappeningsSnapshot): void {
    this.#happenings.restore(part);
    const details = new Map(part.details);
    for (const [at, sessionId] of part.sessionId.entries()) {
      if (sessionId > 0) this.#clients.get(sessionId)!.happenings++;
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

  /** Checks what must hold between two commands. */
  checkInvariants(isGone: (offset: number) => boolean): void {
    this.#replayable.checkInvariants();
    this.#replaying.checkInvariants();
    invariant(!this.isOver, "A history that is over is not kept");
    invariant(this.#bytes <= this.#shard.historyRoom.share, "A history has its share of the room");
    const acked = new Set<number>();
    const clients = new Map<number, number>();
    let bytes = 0;
    for (const { kind, offset, sessionId, detail } of this.#happenings) {
      if (kind === HappeningKind.acked) acked.add(offset);
      if (sessionId > 0) clients.set(sessionId, (clients.get(sessionId) ?? 0) + 1);
      bytes += bytesOf(detail);
    }
    for (const [sessionId, { name, happenings }] of this.#clients) {
      invariant(clients.get(sessionId) === happenings, "A client counts what it has done");
      bytes += CLIENT_BYTES + 2 * name.length;
    }
    invariant(clients.size === this.#clients.size, "Whoever has done something is known");
    invariant(bytes === this.#bytes, "A history counts its bytes");
    for (const offset of this.#replayable) {
      invariant(acked.has(offset) && isGone(offset), "What can be brought back was acked");
      invariant(!this.#replaying.has(offset), "What is brought back is taken once");
      invariant(offset >= this.#low, "No offset is kept below the lowest");
    }
    for (const offset of this.#replaying) {
      invariant(
        isGone(offset) && offset >= this.#low,
        "What is brought back was acked, and is kept",
      );
    }
  }

  #add(
    kind: HappeningKind,
    offset: number,
    count: number,
    sessionId: number,
    consumerId: number,
    deliveryCount: number,
    detail: string | undefined,
  ): void {
    if (this.#windowMs === 0) return;
    const { appliedIndex: index, nowMs: atMs } = this.#shard;
    this.#happenings.add({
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
      client.happenings++;
      return;
    }
    const name = this.#shard.sessions.get(sessionId)?.clientName ?? "";
    this.#clients.set(sessionId, { name, happenings: 1 });
    this.#bytes += CLIENT_BYTES + 2 * name.length;
  }

  #forgetOldest(): Happening {
    const oldest = this.#happenings.shift();
    const { kind, offset, sessionId, detail } = oldest;
    if (kind === HappeningKind.acked && this.#replayable.has(offset)) {
      this.#replayable.delete(offset);
    }
    this.#bytes -= bytesOf(detail);
    const client = this.#clients.get(sessionId);
    if (client !== undefined && --client.happenings === 0) {
      this.#clients.delete(sessionId);
      this.#bytes -= CLIENT_BYTES + 2 * client.name.length;
    }
    return oldest;
  }

  /** When a happening falls out of the window. */
  #endMs(atMs: number): number {
    return Math.ceil((atMs + this.#windowMs) / STEP_MS) * STEP_MS;
  }
}

/** After these, a message waits. */
const LEAVES_IT_WAITING: ReadonlySet<HappeningKind> = new Set([
  HappeningKind.published,
  HappeningKind.nacked,
  HappeningKind.returned,
  HappeningKind.leaseExpired,
  HappeningKind.sessionTimedOut,
]);

function bytesOf(detail: string | undefined): number {
  return HAPPENING_BYTES + (detail === undefined ? 0 : 2 * detail.length);
}
