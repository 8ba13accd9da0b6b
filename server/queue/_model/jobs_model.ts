/**
 * The job records of a partition in the reference model, derived from its message events. Runs are
 * too short to reach the fixed limits.
 *
 * @module
 */

import type { MessageLabels } from "../../../format/feeds.ts";
import { batchIdOfTicket, JobBatchHeader, parseMembership } from "../../../format/job_batch.ts";
import { JOB_ID_HEADER, type JobFacts, jobOrigin } from "../../../format/job_record.ts";
import type { JobState, LocatedJob } from "../../../format/job_status.ts";
import type { QueueSettings } from "../../../format/settings.ts";
import type { DeathReason } from "../../../format/transfer.ts";
import { HistoryEventKind } from "../features/history_events.ts";
import type { PartialEvent } from "./history_model.ts";
import { resultFor } from "./job_steps.ts";
import { isLive, isParked, type ModelMessage } from "./message_model.ts";

interface Owner {
  readonly queueName: string;
  readonly number: number;
  readonly settings: QueueSettings;
  readonly messages: readonly ModelMessage[];
}

interface Shard {
  readonly nowMs: number;
  readonly level: number;
  readonly index: number;
  readonly limits: { readonly dueAtOnce: number };
}

interface ModelJob {
  /** `reason` is set early for a parked dead letter. */
  status: { -readonly [Name in keyof LocatedJob]?: LocatedJob[Name] };
  origin?: number;
}

const STATES: ReadonlyMap<HistoryEventKind, JobState> = new Map([
  [HistoryEventKind.acked, "completed"],
  [HistoryEventKind.dead, "failed"],
  [HistoryEventKind.canceled, "canceled"],
  [HistoryEventKind.expired, "expired"],
  [HistoryEventKind.dropped, "dropped"],
  [HistoryEventKind.removed, "removed"],
  [HistoryEventKind.replaced, "replaced"],
]);

function isFailedDelivery(reason: DeathReason | undefined): boolean {
  return reason === "rejected" || reason === "maxDeliveries";
}

export class JobsModel {
  /** Whether the acks of the current command have results. */
  hasResults = false;
  isThrottled = false;
  /** Set when the throttle has kept a change from being recorded. */
  hasSkipped = false;
  readonly #owner: Owner;
  readonly #shard: Shard;
  readonly #jobs = new Map<number, ModelJob>();
  /** By offset, from the first event of a job at feature level 6. */
  readonly #facts = new Map<number, JobFacts>();
  readonly #ended = new Set<number>();
  readonly #failed = new Set<number>();
  /** By offset: when a job without a record yet was purged. */
  readonly #purged = new Map<number, number>();

  constructor(owner: Owner, shard: Shard) {
    this.#owner = owner;
    this.#shard = shard;
  }

  get isEnabled(): boolean {
    return this.#owner.settings.resultTtlMs > 0;
  }

  get firstDeadlineMs(): number {
    return this.#purged.size > 0 ? this.#shard.nowMs : Math.min(...this.#expiries().values());
  }

  /** The log entries that hold results. */
  get entries(): number[] {
    return [...this.#jobs.values()].flatMap(({ status }) => status.storedResult?.entryIndex ?? []);
  }

  /** After a move, all results are in one entry. */
  arrive(entryIndex: number): void {
    for (const { status } of this.#jobs.values()) {
      if (status.storedResult) status.storedResult = { ...status.storedResult, entryIndex };
    }
  }

  /** Records up to `countMax` purged jobs, and returns their number. */
  recordPurged(countMax: number): number {
    const hasNotes = this.#jobs.values().some(({ status }) => status.finishedAtMs === undefined);
    const hasLabels = this.#facts.entries().some(([offset, { key, batchId }]) =>
      (key ?? batchId) !== undefined && !this.#ended.has(offset)
    );
    const isSkipped = this.isThrottled && !hasNotes && !hasLabels;
    const jobs = [...this.#purged].slice(0, isSkipped ? Infinity : Math.max(0, countMax));
    for (const [offset, endedMs] of jobs) {
      this.#purged.delete(offset);
      this.#end(this.#owner.messages[offset]!, "removed", false, endedMs);
    }
    return isSkipped ? 0 : jobs.length;
  }

  /**
   * Drops up to `countMax` expired records in the order in which they ended, and returns their
   * number.
   */
  dropExpired(countMax: number): number {
    const due = [...this.#expiries()].filter(([, atMs]) => atMs <= this.#shard.nowMs)
      .slice(0, Math.max(0, countMax));
    for (const [offset] of due) this.#jobs.delete(offset);
    return due.length;
  }

  /** Drops old records early. Returns `undefined` if none may go, or else the oldest kept time. */
  evict(countMax: number): number | undefined {
    const limitMs = this.#shard.nowMs - 5_000;
    const endOf = (offset: number) => this.#jobs.get(offset)?.status.finishedAtMs ?? Infinity;
    const recorded = [...this.#expiries().keys()];
    if (this.#owner.settings.maxResults === 0 || endOf(recorded[0]!) > limitMs) return undefined;
    for (let left = countMax; left > 0 && endOf(recorded[0]!) <= limitMs; left--) {
      this.#jobs.delete(recorded.shift()!);
    }
    return Math.min(endOf(recorded[0]!), limitMs);
  }

  evictErrors(offsets: readonly number[]): void {
    for (const offset of this.#owner.settings.maxResults === 0 ? [] : offsets) {
      const { reason, finishedAtMs } = this.#jobs.get(offset)?.status ?? {};
      if ((reason ?? finishedAtMs) === undefined) this.#dropDetail(offset, "error");
    }
  }

  applySettings(): void {
    if (this.isEnabled) return;
    this.recordPurged(Infinity);
    this.#jobs.clear();
    this.#facts.clear();
  }

  /** @param headers The headers of a batch member, or else `undefined`. */
  published(
    offset: number,
    key: string | undefined,
    headers: { readonly [name: string]: string } | undefined,
    isCompletion: boolean,
  ): void {
    const { queueName, number } = this.#owner;
    const ticket = parseMembership(headers?.[JobBatchHeader.member])?.ticket;
    const batchId = isCompletion
      ? `${queueName}/${number}/${offset}`
      : ticket && batchIdOfTicket(ticket);
    this.#setFacts(offset, { key, batchId, publishedMs: this.#shard.nowMs });
  }

  /** Call when a job stays live after its attempt, or when the start of its attempt is unknown. */
  dropStart(offset: number): void {
    this.#setFacts(offset, { startedMs: undefined });
  }

  /** The facts that a job's record must have. */
  factsOf(offset: number): JobFacts {
    const { key, batchId, publishedMs, startedMs } = this.#facts.get(offset) ?? {};
    return { key, batchId, publishedMs, startedMs };
  }

  #setFacts(offset: number, change: JobFacts): void {
    if (!this.isEnabled || this.#shard.level < 6 || this.#ended.has(offset)) return;
    this.#facts.set(offset, { ...this.#facts.get(offset), ...change });
  }

  set(offset: number, status: ModelJob["status"]): void {
    if (!this.isEnabled) return;
    const job = this.#jobs.get(offset);
    this.#jobs.set(offset, { ...job, status: { ...job?.status, ...status } });
  }

  /** Changes a live job, unless that is optional and needs memory that it may not have. */
  annotate(offset: number, change: ModelJob["status"]): void {
    if (change.reason !== undefined) this.#failed.add(offset);
    const before = this.#jobs.get(offset)?.status;
    const sizeOf = ({ error = "", progress = "" }) => error.length + progress.length;
    const grows = before === undefined || sizeOf({ ...before, ...change }) > sizeOf(before);
    const isRequired = isFailedDelivery(change.reason) ||
      change.progress !== undefined && this.#shard.level >= 6;
    if (this.isThrottled && grows && !isRequired) this.hasSkipped = true;
    else this.set(offset, change);
  }

  #dropDetail(offset: number, detail: "error" | "progress"): void {
    const job = this.#jobs.get(offset);
    if (job?.status[detail] === undefined) return;
    delete job.status[detail];
    if (Object.keys(job.status).length === 0 && job.origin === undefined) this.#jobs.delete(offset);
  }

  observe(kind: HistoryEventKind, { offset, detail, deliveryCount }: PartialEvent): void {
    const { nacked, rejected, leaseExpired, sessionTimedOut, purged, dead } = HistoryEventKind;
    const endsLease = [nacked, rejected, leaseExpired, sessionTimedOut, HistoryEventKind.returned]
      .some((one) => one === kind);
    if (endsLease && this.isThrottled && this.#shard.level >= 6) {
      this.#dropDetail(offset, "progress");
    }
    if (kind === HistoryEventKind.leased) this.#setFacts(offset, { startedMs: this.#shard.nowMs });
    if (kind === HistoryEventKind.returned) this.dropStart(offset);
    if (kind === leaseExpired) this.annotate(offset, { error: "leaseExpired" });
    else if (kind === sessionTimedOut) this.annotate(offset, { error: "sessionTimedOut" });
    else if (kind === nacked || kind === rejected) {
      if (detail) this.annotate(offset, { error: detail });
    } else if (kind === purged) {
      this.#purge();
    } else if (STATES.has(kind)) {
      if (kind === dead) this.annotate(offset, { reason: detail as DeathReason });
      if (kind === HistoryEventKind.replaced) this.annotate(offset, { replacedBy: detail! });
      // Fan-out and redrives complete a job without a delivery.
      const isAcked = kind === HistoryEventKind.acked && deliveryCount !== undefined;
      this.#end(this.#owner.messages[offset]!, STATES.get(kind)!, isAcked);
    }
  }

  /** The `origin` of a dead letter. */
  originOf(offset: number): { origin?: number } {
    if (!this.isEnabled) return {};
    return { origin: this.#jobs.get(offset)?.origin ?? jobOrigin(this.#owner.number, offset) };
  }

  link(firstOffset: number, labels: Pick<MessageLabels, "headersOf">): void {
    const { messages, number } = this.#owner;
    for (const { offset } of this.isEnabled ? messages.slice(firstOffset).filter(isLive) : []) {
      const id = labels.headersOf(offset - firstOffset)[JOB_ID_HEADER]!;
      const [home, first] = id.split("/").slice(-2).map(Number) as [number, number];
      if (!id.startsWith(`${this.#owner.queueName}/`)) continue;
      const { state, finishedAtMs } = this.find(first, home);
      const isFree = state === "unrecorded" || state === "failed" && finishedAtMs !== undefined ||
        state === "unknown" && home !== number;
      if (isFree) this.#jobs.set(offset, { status: {}, origin: jobOrigin(home, first) });
    }
  }

  find(first: number, home: number): LocatedJob {
    const { messages, number, settings: { resultTtlMs } } = this.#owner;
    const linked = [...this.#jobs].filter(([, { origin }]) => origin === jobOrigin(home, first));
    const offset = linked.length === 0 ? first : Math.max(...linked.map(([offset]) => offset));
    const message = linked.length > 0 || home === number ? messages[offset] : undefined;
    const found = {
      offset,
      resultTtlMs,
      attempts: 0,
      ...message && this.#jobs.get(offset)?.status,
    };
    if (message === undefined) return { ...found, state: "unknown" };
    const finishedAtMs = this.#purged.get(offset);
    if (finishedAtMs !== undefined && (this.#jobs.has(offset) || !this.#failed.has(offset))) {
      const state = found.reason === undefined ? "removed" : "failed";
      return { ...found, state, attempts: message.deliveryCount, finishedAtMs };
    }
    if (!isLive(message)) return { state: "unrecorded", ...found };
    const live = { ...found, attempts: message.deliveryCount };
    if (isParked(message)) return { ...live, state: "failed" };
    if (message.state === "delayed") return { ...live, state: "delayed", dueAtMs: message.dueMs };
    return { ...live, state: message.state === "leased" ? "running" : "waiting" };
  }

  #purge(): void {
    const { messages } = this.#owner;
    const { level, limits, nowMs } = this.#shard;
    const purged = messages.filter(({ state, offset }) =>
      state === "purged" && !this.#ended.has(offset) && !this.#purged.has(offset)
    );
    const isSliced = level >= 5 && this.isEnabled &&
      purged.length + messages.filter(isLive).length > limits.dueAtOnce;
    for (const one of purged) {
      if (isSliced) this.#purged.set(one.offset, nowMs);
      else this.#end(one, "removed");
    }
  }

  #end(
    { offset, deliveryCount: attempts }: ModelMessage,
    state: JobState,
    isAcked = false,
    finishedAtMs = this.#shard.nowMs,
  ): void {
    if (this.#ended.has(offset)) return;
    this.#ended.add(offset);
    const lacksReason = this.#shard.level >= 5 && state === "removed" && this.#failed.has(offset);
    if ((lacksReason || this.isThrottled && !isAcked) && !this.#jobs.has(offset)) {
      return;
    }
    const status = this.#jobs.get(offset)?.status ?? {};
    if (state === "removed" && status.reason !== undefined) state = "failed";
    if (state !== "failed") delete status.reason;
    if (state !== "failed" && this.isThrottled) {
      delete status.error;
      delete status.progress;
    }
    const result = state === "completed" && this.hasResults ? resultFor(offset) : [];
    const { length } = result;
    // The model has no encoding, and so no positions.
    const stored = length > 16 && this.#shard.level >= 4
      ? { storedResult: { entryIndex: this.#shard.index, position: 0, length } }
      : length > 0 && { result: Uint8Array.from(result) };
    this.set(offset, { state, attempts, finishedAtMs, ...stored });
  }

  /** When each record expires, in the order in which the jobs ended. */
  #expiries(): Map<number, number> {
    const { resultTtlMs, maxResults, partitions } = this.#owner.settings;
    const endOf = (offset: number) => this.#jobs.get(offset)?.status.finishedAtMs;
    const recorded = [...this.#ended].filter((offset) => endOf(offset) !== undefined);
    const excess = maxResults === 0 ? 0 : recorded.length - Math.ceil(maxResults / partitions);
    // A purged job's record can follow that of a job that ended later.
    let atMs = 0;
    return new Map(recorded.map((offset, at) => {
      const ttlMs = at < excess ? Math.min(resultTtlMs, 1_000) : resultTtlMs;
      return [offset, atMs = Math.max(atMs, Math.ceil((endOf(offset)! + ttlMs) / 1_000) * 1_000)];
    }));
  }
}
