/**
 * The recent cancellations of a partition.
 *
 * An ended message leaves no trace, so a late ack of a canceled message would pass for a retried
 * one, and a retried cancellation would find a finished job. These records tell them apart.
 *
 * Messages that were delivered have a table of their own, so that canceling a large backlog does
 * not evict the records that lease holders need.
 *
 * @module
 */

import { CANCELLATION_BOUNDS } from "../../../format/cancellation.ts";
import { FEATURE_DEFAULTS, type FeatureHost, type PartitionFeature } from "./feature.ts";
import { LargeMap } from "../structures/large_collections.ts";

/** How far a message had come when it was canceled. Stored in snapshots. */
export const CanceledStage = {
  undelivered: 0,
  /** Waiting after a delivery, whose consumer may still try to settle it. */
  requeued: 1,
  running: 2,
} as const;

export interface CancellationRecord {
  readonly offset: number;
  readonly stage: number;
  /** Identifies the request that canceled the message; 0 for none. */
  readonly token: number;
  /** When the record may be dropped, in log time. */
  untilMs: number;
  /** The next newer record of its table. */
  next: CancellationRecord | undefined;
}

/** Records by offset, oldest first. A `Map` alone scans its deleted entries to find the oldest. */
class RecordTable {
  oldest: CancellationRecord | undefined;
  #newest: CancellationRecord | undefined;
  readonly #records = new LargeMap<number, CancellationRecord>();

  get size(): number {
    return this.#records.size;
  }

  get(offset: number): CancellationRecord | undefined {
    return this.#records.get(offset);
  }

  values(): Iterable<CancellationRecord> {
    return this.#records.values();
  }

  /** The offset must be new. */
  add(offset: number, stage: number, token: number, untilMs: number): void {
    const record = { offset, stage, token, untilMs, next: undefined };
    this.#records.set(offset, record);
    if (this.oldest === undefined) this.oldest = record;
    else this.#newest!.next = record;
    this.#newest = record;
  }

  dropOldest(): void {
    const record = this.oldest!;
    this.#records.delete(record.offset);
    this.oldest = record.next;
    record.next = undefined;
  }
}

/** A snapshot row is offset, stage, token and `untilMs`. */
const ROW_FIELDS = 4;

export class Cancellations {
  /** When the oldest record of either table is due; `Infinity` if there are none. */
  firstDeadlineMs = Infinity;
  readonly #undelivered = new RecordTable();
  readonly #delivered = new RecordTable();
  readonly #tables = [this.#undelivered, this.#delivered];

  get memoryBytes(): number {
    return (this.#undelivered.size + this.#delivered.size) * 100;
  }

  /** Whether a record may have been evicted before it was due. */
  get isFull(): boolean {
    return this.#tables.some(({ size }) => size === CANCELLATION_BOUNDS.countMax);
  }

  get(offset: number): CancellationRecord | undefined {
    return this.#delivered.get(offset) ?? this.#undelivered.get(offset);
  }

  /** Records a cancellation. Its retention starts at `fromMs`. */
  add(offset: number, stage: number, token: number, fromMs: number): void {
    const table = this.#tableOf(stage);
    if (table.size === CANCELLATION_BOUNDS.countMax) table.dropOldest();
    table.add(offset, stage, token, fromMs + CANCELLATION_BOUNDS.retentionMs);
    this.#findDeadline();
  }

  /** Drops the records that are due, oldest first. One with a long lease keeps those behind it. */
  dropExpired(nowMs: number): void {
    if (nowMs < this.firstDeadlineMs) return;
    for (const table of this.#tables) {
      while (table.oldest !== undefined && table.oldest.untilMs <= nowMs) table.dropOldest();
    }
    this.#findDeadline();
  }

  /** Restarts the retention after a time in which clients could not reach the partition. */
  renew(nowMs: number): void {
    const untilMs = nowMs + CANCELLATION_BOUNDS.retentionMs;
    for (const table of this.#tables) {
      for (const record of table.values()) record.untilMs = Math.max(record.untilMs, untilMs);
    }
    this.#findDeadline();
  }

  /** The rows for the partition's snapshot header. */
  capture(): Float64Array {
    const rows = new Float64Array(ROW_FIELDS * (this.#undelivered.size + this.#delivered.size));
    let at = 0;
    for (const table of this.#tables) {
      for (const { offset, stage, token, untilMs } of table.values()) {
        rows.set([offset, stage, token, untilMs], at);
        at += ROW_FIELDS;
      }
    }
    return rows;
  }

  restore(rows: Float64Array): void {
    for (let at = 0; at < rows.length; at += ROW_FIELDS) {
      const stage = rows[at + 1]!;
      this.#tableOf(stage).add(rows[at]!, stage, rows[at + 2]!, rows[at + 3]!);
    }
    this.#findDeadline();
  }

  #tableOf(stage: number): RecordTable {
    return stage === CanceledStage.undelivered ? this.#undelivered : this.#delivered;
  }

  #findDeadline(): void {
    this.firstDeadlineMs = Math.min(
      this.#undelivered.oldest?.untilMs ?? Infinity,
      this.#delivered.oldest?.untilMs ?? Infinity,
    );
  }
}

export const CANCELLATIONS: PartitionFeature<Cancellations> = {
  ...FEATURE_DEFAULTS,
  create: () => new Cancellations(),
  isUnused: (records) => records.firstDeadlineMs === Infinity,
  isIdle: () => false,
  memoryBytes: (records) => records.memoryBytes,
  retainedBytes: (records) => ({ otherBytes: records.memoryBytes }),
  release: null,
  published: null,
  ending: null,
  purging: null,
  renewed: (records, { shard }) => records.renew(shard.nowMs),
  deadlines: {
    firstMs: (records) => records.firstDeadlineMs,
    advance(records, _, nowMs) {
      records.dropExpired(nowMs);
      return 0;
    },
  },
  logEntries: null,
  retention: null,
  checkInvariants: null,
  capture: null,
  parts: {},
  header: {
    capture: (records) => ({ canceled: records.capture() }),
    isIn: (part) => part.canceled !== undefined,
    restore: (records, part) => records.restore(part.canceled!),
    moved: (part, { shiftMs }) => ({
      canceled: part.canceled!.map((value, at) =>
        at % ROW_FIELDS === ROW_FIELDS - 1 ? value + shiftMs : value
      ),
    }),
  },
};

/** Records the cancellation of a live message, if a lease holder or a retry may need it. */
export function recordCancellation(
  { features, messages, shard }: FeatureHost,
  offset: number,
  isRunning: boolean,
  token: number,
): void {
  const wasDelivered = messages.deliveryCountOf(offset) > 0;
  if (!wasDelivered && token === 0) return;
  const { running, requeued, undelivered } = CanceledStage;
  const stage = isRunning ? running : wasDelivered ? requeued : undelivered;
  const leaseEndMs = isRunning ? messages.leases.deadlineAt(messages.leaseOf(offset)) : 0;
  features.ensure(CANCELLATIONS).add(offset, stage, token, Math.max(shard.nowMs, leaseEndMs));
}
