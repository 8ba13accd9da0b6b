/**
 * One job batch: the counter that is attached to a gated completion job.
 *
 * @module
 */

import {
  type BatchReport,
  type BatchRules,
  cancelsMembers,
  isFinished,
  type JobBatchSnapshot,
  type JobBatchState,
  type MemberVerdict,
  type SourceReport,
} from "../../../format/job_batch.ts";
import { MemberCounts, MemberOutcome } from "./member_counts.ts";
import { LargeMap } from "../structures/large_collections.ts";

/** A source's address, and its highest counts so far. */
export interface KnownSource {
  readonly queue: string;
  readonly partition: number;
  readonly counts: MemberCounts;
}

export class JobBatch {
  readonly offset: number;
  readonly token: string;
  readonly rules: BatchRules;
  readonly createdAtMs: number;
  readonly expiresAtMs: number;
  unique: string | undefined;
  state: JobBatchState;
  finishedAtMs: number | undefined;
  reason: string | undefined;
  sealedCount: number | undefined;
  dropAtMs: number | undefined;
  /** The sum over all sources. */
  readonly counts: MemberCounts;
  /** By `SourceReport.source`. A finished batch keeps them until they have its verdict. */
  readonly sources = new LargeMap<string, KnownSource>();

  constructor(saved: JobBatchSnapshot) {
    this.offset = saved.offset;
    this.token = saved.token;
    this.rules = { onFailure: saved.onFailure, ...saved.rule && { rule: saved.rule } };
    this.createdAtMs = saved.createdAtMs;
    this.expiresAtMs = saved.expiresAtMs;
    this.unique = saved.unique;
    this.state = saved.state;
    this.finishedAtMs = saved.finishedAtMs;
    this.reason = saved.reason;
    this.sealedCount = saved.sealedCount;
    this.dropAtMs = saved.dropAtMs;
    this.counts = MemberCounts.decode(saved.counts);
  }

  get isFinished(): boolean {
    return isFinished(this.state);
  }

  get verdict(): MemberVerdict {
    if (!this.isFinished) return "count";
    return cancelsMembers(this) ? "cancel" : "release";
  }

  /** The final state that its counts call for, if any. */
  get result(): { readonly state: "completed" | "failed"; readonly reason?: string } | undefined {
    const { onFailure, rule = "continue" } = this.rules;
    const failed = this.counts.of(MemberOutcome.failed);
    if (onFailure === "cancel" && failed > 0) return { state: "failed" };
    const isDone = this.state === "sealed" && this.counts.haveAllEnded(this.#published);
    if (!isDone) return undefined;
    const lost = failed + this.counts.of(MemberOutcome.canceled);
    if (lost === 0 || rule === "continue") return { state: "completed" };
    return { state: "failed", reason: `${lost} of its members did not succeed` };
  }

  /** Applies a source's report. */
  take({ source, queue, partition, counts }: SourceReport): void {
    const known = this.sources.get(source)?.counts ?? new MemberCounts();
    known.raiseTo(counts, this.counts);
    this.sources.set(source, { queue, partition, counts: known });
  }

  info(): BatchReport {
    const { offset, state, createdAtMs, expiresAtMs, finishedAtMs, reason } = this;
    const succeeded = this.counts.of(MemberOutcome.succeeded);
    const failed = this.counts.of(MemberOutcome.failed);
    const canceled = this.counts.of(MemberOutcome.canceled);
    const skipped = this.counts.of(MemberOutcome.skipped);
    const ended = succeeded + failed + canceled + skipped;
    // A child may be reported before its parent.
    const total = Math.max(ended, this.#published + this.counts.added);
    return {
      offset,
      state,
      ...this.rules,
      total,
      pending: total - ended,
      succeeded,
      failed,
      canceled,
      skipped,
      createdAtMs,
      expiresAtMs,
      ...(finishedAtMs === undefined ? {} : { finishedAtMs }),
      ...(reason === undefined ? {} : { reason }),
    };
  }

  capture(): JobBatchSnapshot {
    const { offset, token, state, createdAtMs, expiresAtMs } = this;
    const { unique, finishedAtMs, reason, sealedCount, dropAtMs } = this;
    return {
      offset,
      token,
      ...(unique === undefined ? {} : { unique }),
      state,
      ...this.rules,
      createdAtMs,
      expiresAtMs,
      ...(finishedAtMs === undefined ? {} : { finishedAtMs }),
      ...(reason === undefined ? {} : { reason }),
      ...(sealedCount === undefined ? {} : { sealedCount }),
      counts: this.counts.encode(),
      ...(dropAtMs === undefined ? {} : { dropAtMs }),
    };
  }

  /** The members of generation 0. */
  get #published(): number {
    return Math.max(this.sealedCount ?? 0, this.counts.joined);
  }
}
