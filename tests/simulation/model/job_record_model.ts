/**
 * The job records of one partition: what a status request must return for each message.
 *
 * @module
 */

import type { JobState } from "../../../format/job_status.ts";
import type { DeathReason } from "../../../format/transfer.ts";
import { isAlive, type MessageState, type ModelMessage } from "./message_model.ts";

/** What is recorded about a job beyond the state of its message. */
export interface JobDetails {
  readonly error?: string;
  readonly progress?: string;
  /** Set once it is dead-lettered or parked. */
  readonly reason?: DeathReason;
  /** The delivery whose ack was applied, if a consumer sent that ack. */
  readonly ackedDelivery?: number;
}

/** The status of a job with a record, or of a live one. */
export interface ModelJob extends JobDetails {
  readonly state: JobState;
  readonly attempts: number;
}

const STATES = {
  ready: "waiting",
  delayed: "delayed",
  leased: "running",
  acked: "completed",
  dead: "failed",
  expired: "expired",
  dropped: "dropped",
  purged: "removed",
  repeated: "replaced",
} as const satisfies Record<MessageState, JobState>;

function sizeOf({ error = "", progress = "" }: JobDetails): number {
  return error.length + progress.length;
}

export class JobRecordModel {
  /** Whether the partition has always kept records, so that no link of a redrive is missing. */
  isComplete: boolean;
  isThrottled = false;
  #ttlMs: number;
  /** The jobs that were parked or dead-lettered, and whether their reason was certainly noted. */
  readonly #failed = new Map<ModelMessage, boolean>();
  readonly #details = new Map<ModelMessage, JobDetails>();
  readonly #recorded = new Set<ModelMessage>();
  /** The jobs that ended under a throttle. Only failed ones keep their error and progress. */
  readonly #bare = new Set<ModelMessage>();
  /** The jobs that a client has acked, unlike those that fan-out or a redrive has completed. */
  readonly acked = new Set<ModelMessage>();
  /** When each job ended whose record is within its TTL, oldest first. */
  readonly #guaranteed = new Map<ModelMessage, number>();

  constructor(ttlMs = 0) {
    this.#ttlMs = ttlMs;
    this.isComplete = ttlMs > 0;
  }

  get isEnabled(): boolean {
    return this.#ttlMs > 0;
  }

  /** Applies a new `resultTtlMs`, also to the existing records. */
  update(ttlMs: number | undefined, nowMs: number): void {
    this.#ttlMs = ttlMs ?? 0;
    if (this.isEnabled) return this.passTime(nowMs);
    this.isComplete = false;
    for (const table of [this.#details, this.#recorded, this.#guaranteed]) table.clear();
    for (const message of this.#failed.keys()) this.#failed.set(message, false);
  }

  /** @param isReserved Whether the change is stored even under a throttle. */
  annotate(message: ModelMessage, change: JobDetails, isReserved = false): void {
    const before = this.#details.get(message) ?? {};
    const after = { ...before, ...change };
    const { reason } = change;
    if (reason !== undefined && !this.#failed.has(message)) {
      const isOptional = (reason === "expired" || reason === "overflow") && sizeOf(before) === 0;
      this.#failed.set(message, this.isEnabled && !(this.isThrottled && isOptional));
    }
    if (this.isThrottled && !isReserved && sizeOf(after) > sizeOf(before)) return;
    if (this.isEnabled) this.#details.set(message, after);
  }

  dropProgress(message: ModelMessage): void {
    const { progress, ...rest } = this.#details.get(message) ?? {};
    if (progress !== undefined) this.#details.set(message, rest);
  }

  /** Records the reason of a failed attempt. Without one, the previous error stays. */
  failed(message: ModelMessage, error: string | undefined): void {
    if (error) this.annotate(message, { error });
  }

  ended(message: ModelMessage, nowMs: number): void {
    if (!this.isEnabled) return;
    this.#recorded.add(message);
    const details = this.#details.get(message) ?? {};
    const hasNote = sizeOf(details) > 0 || this.#failed.get(message);
    const isSkipped = this.isThrottled
      ? !this.acked.has(message)
      : message.state === "purged" && this.#failed.has(message);
    if (hasNote || !isSkipped) this.#guaranteed.set(message, nowMs);
    if (this.isThrottled) this.#bare.add(message);
  }

  passTime(nowMs: number): void {
    for (const [message, endedMs] of this.#guaranteed) {
      if (endedMs + this.#ttlMs > nowMs) return;
      this.#guaranteed.delete(message);
    }
  }

  /** Any record may have been evicted, except those of the last five seconds. */
  evict(nowMs: number): void {
    for (const [message, endedMs] of this.#guaranteed) {
      if (endedMs + 5_000 <= nowMs) this.#guaranteed.delete(message);
    }
  }

  /** Drops the error of a job that will be retried. */
  evictError(message: ModelMessage): void {
    const { error: _, ...rest } = this.#details.get(message) ?? {};
    if (isAlive(message) && rest.reason === undefined) this.#details.set(message, rest);
  }

  /** Shifts all times after a move to another shard. */
  arrive(laterMs: number): void {
    for (const [message, endedMs] of this.#guaranteed) {
      this.#guaranteed.set(message, endedMs + laterMs);
    }
  }

  /** Whether a status request may find no record of a message. */
  mayLack(message: ModelMessage): boolean {
    return !isAlive(message) && !this.#guaranteed.has(message);
  }

  /** Whether a parked job may be reported without its reason. */
  mayLackReason(message: ModelMessage): boolean {
    return isAlive(message) && this.#failed.get(message) === false;
  }

  /** Returns `undefined` if the job has finished without a record. */
  statusOf(message: ModelMessage): ModelJob | undefined {
    if (!isAlive(message) && !this.#recorded.has(message)) return undefined;
    const { reason, ...details } = this.#details.get(message) ?? {};
    const job = { ...details, attempts: message.deliveryCount };
    const { error: _, progress: __, ...bare } = job;
    const kept = this.#bare.has(message) ? bare : job;
    if (message.canceled !== undefined) return { ...kept, state: "canceled" };
    // A parked dead letter has failed, even if a purge removes it later.
    const hasFailed = message.parked !== undefined || reason !== undefined && !isAlive(message) &&
        message.state !== "repeated" && message.state !== "acked";
    if (!hasFailed) return { ...kept, state: STATES[message.state] };
    return { ...job, state: "failed", ...(reason && { reason }) };
  }
}
