/**
 * Partition history in the reference model: a list of events that every query scans.
 *
 * @module
 */

import { type HistoryEvent, HistoryEventKind } from "../features/history_events.ts";
import type { HistoryReport } from "../../../format/views/message_view.ts";
import type { ModelShard } from "./model_shard.ts";

/** An event in which only the offset is required. */
export type PartialEvent = Pick<HistoryEvent, "offset"> & Partial<HistoryEvent>;

export class HistoryModel {
  windowMs = 0;
  beganMs = 0;
  /** The limit of its throttle. */
  bytesMax = Infinity;
  events: HistoryEvent[] = [];
  /** All offsets ever selected for a replay. */
  readonly replayed = new Set<number>();
  /** The selected offsets that are not in the outbox yet. */
  replaying: number[] = [];
  feedMs = 0;

  /** Acked messages that can be replayed. */
  get replayable(): number[] {
    return this.events
      .filter(({ kind, offset }) => kind === HistoryEventKind.acked && !this.replayed.has(offset))
      .map(({ offset }) => offset);
  }

  /** The acked messages that are still retained. */
  get kept(): Set<number> {
    return new Set([...this.replayable, ...this.replaying]);
  }

  bytes(names: ReadonlyMap<number, string>): number {
    const sessions = new Set(this.events.map(({ sessionId }) => sessionId));
    sessions.delete(0);
    const texts = this.events.map(({ detail = "" }) => detail);
    return 50 * this.events.length + 2 * texts.join("").length +
      64 * sessions.size + 2 * [...sessions].map((id) => names.get(id)!).join("").length;
  }

  firstDeadlineMs(): number {
    const passesMs = this.events.map(({ atMs }) => this.#endMs(atMs));
    return Math.min(...passesMs, this.replaying.length === 0 ? Infinity : this.feedMs);
  }

  /** Records an event, if history is enabled. */
  note(kind: HistoryEventKind, event: PartialEvent, shard: ModelShard): void {
    if (this.windowMs === 0) return;
    const { index, nowMs: atMs, historyShare, clientNames } = shard;
    const { offset, count = 1, sessionId = 0, consumerId = 0, detail } = event;
    const isAboutDelivery = sessionId !== 0 || detail !== undefined || ABOUT_DELIVERY.has(kind);
    this.events.push({
      kind,
      offset,
      count,
      index,
      atMs,
      sessionId,
      consumerId: sessionId === 0 ? 0 : consumerId,
      deliveryCount: isAboutDelivery ? event.deliveryCount ?? 0 : 0,
      ...(detail === undefined ? {} : { detail }),
    });
    this.trim(historyShare, clientNames);
  }

  /** Evicts up to `countMax` expired events, and returns their number. */
  forget(nowMs: number, countMax: number): number {
    const { length } = this.events;
    this.events = this.events.filter(({ atMs }, at) => this.#endMs(atMs) > nowMs || at >= countMax);
    return length - this.events.length;
  }

  trim(share: number, names: ReadonlyMap<number, string>): void {
    while (this.bytes(names) > Math.min(share, this.bytesMax)) {
      this.beganMs = this.events.shift()!.atMs + 1;
    }
  }

  setWindow(windowMs: number, nowMs: number): void {
    if (windowMs > 0 && this.windowMs === 0) this.beganMs = nowMs;
    if (windowMs === 0) this.events = [];
    this.windowMs = windowMs;
  }

  replay(sinceMs: number, untilIndex: number, nowMs: number): number {
    const acked = this.events.filter(({ kind, offset, atMs, index }) =>
      kind === HistoryEventKind.acked && !this.replayed.has(offset) && atMs >= sinceMs &&
      index <= untilIndex
    );
    for (const { offset } of acked) {
      this.replayed.add(offset);
      this.replaying.push(offset);
    }
    this.replaying.sort((a, b) => a - b);
    this.feedMs = nowMs;
    return acked.length;
  }

  of(offset: number): HistoryEvent[] {
    let waits = true;
    return this.events.filter((event) => {
      const isAbout = offset >= event.offset && offset < event.offset + event.count;
      if (!isAbout || (event.kind === HistoryEventKind.purged && !waits)) return false;
      waits = [1, 4, 6, 7, 8].includes(event.kind);
      return true;
    });
  }

  report(nowMs: number, names: ReadonlyMap<number, string>): HistoryReport | undefined {
    if (this.windowMs === 0 && this.replaying.length === 0) return undefined;
    return {
      sinceMs: Math.max(this.beganMs, nowMs - this.windowMs),
      happenings: this.events.length,
      bytes: this.bytes(names),
      replayable: this.replayable.length,
      replaying: this.replaying.length,
    };
  }

  #endMs(atMs: number): number {
    const ms = atMs + this.windowMs;
    return ms % 1_000 === 0 ? ms : ms - ms % 1_000 + 1_000;
  }
}

/** The events that always refer to a delivery. */
const ABOUT_DELIVERY: ReadonlySet<HistoryEventKind> = new Set([
  HistoryEventKind.leased,
  HistoryEventKind.acked,
  HistoryEventKind.nacked,
  HistoryEventKind.rejected,
  HistoryEventKind.returned,
  HistoryEventKind.leaseExpired,
]);
