/**
 * The job state of a partition consumer: its queue's settings, and the progress that is waiting to
 * be sent.
 *
 * A job's first progress is sent at the end of its turn, and later values at most twice per second.
 * The due values of all jobs share one command. An ack or nack makes the last value due, and the
 * settler sends it first.
 *
 * @module
 */

import type { JobSettings } from "../../format/job_status.ts";
import { ErrorCode, isRetryable, type PushOf, type TypedRequest } from "../../lib/wire/mod.ts";
import { asFlowMQError, needsAttach } from "../common/errors.ts";
import { atEndOfTurn } from "../common/turn.ts";
import type { MessageSchema } from "../typed/message_schema.ts";

const PROGRESS_INTERVAL_MS = 500;

/** Keeps a request of the largest values within the size limit for requests. */
export const PROGRESS_COUNT_MAX = 200;

type ProgressLists = Pick<TypedRequest<"reportProgress">, "offsets" | "deliveryCounts" | "values">;

/** The consumer behind the jobs. */
export interface JobsHost {
  nowMs(): number;
  isHeld(offset: number, deliveryCount: number): boolean;
  /** Sends progress over the session's connection. `undefined` if there is none. */
  send(lists: ProgressLists): Promise<unknown> | undefined;
}

interface Progress {
  readonly offset: number;
  readonly deliveryCount: number;
  value: string;
  /** `sent` until the cluster confirms the value. A `rejected` value would fail again. */
  state: "unsent" | "sent" | "stored" | "rejected";
  nextSendMs: number;
}

export class ConsumerJobs {
  settings: JobSettings;
  readonly resultSchema: MessageSchema<unknown> | undefined;
  readonly #host: JobsHost;
  /** By offset, oldest first: how many earlier deliveries were released. */
  #releases: Map<number, number> | undefined;
  /** By offset. */
  #progress: Map<number, Progress> | undefined;
  /** The progress to send next. */
  #due: Set<Progress> | undefined;

  constructor(host: JobsHost, settings: JobSettings, resultSchema?: MessageSchema<unknown>) {
    this.#host = host;
    this.settings = settings;
    this.resultSchema = resultSchema;
  }

  /** @param leasesMax An upper bound for the number of leased messages. */
  noticed({ settings, releases }: PushOf<"jobNotice">, leasesMax: number): void {
    const { maxDeliveries, resultBytesMax, storedBytesMax = resultBytesMax } = settings;
    this.settings = { maxDeliveries, resultBytesMax: storedBytesMax };
    for (const [offset, count] of releases) {
      const known = this.#releases ??= new Map();
      known.delete(offset);
      known.set(offset, count);
      for (const [oldest] of known) {
        if (known.size <= leasesMax) break;
        known.delete(oldest);
      }
    }
  }

  /** The failed attempts before a delivery. */
  failuresOf(offset: number, deliveryCount: number): number {
    return Math.max(0, deliveryCount - 1 - (this.#releases?.get(offset) ?? 0));
  }

  isLastAttempt(offset: number, deliveryCount: number): boolean {
    const { maxDeliveries } = this.settings;
    return maxDeliveries > 0 && this.failuresOf(offset, deliveryCount) + 1 >= maxDeliveries;
  }

  /** Replaces the progress of a leased job. */
  report(offset: number, deliveryCount: number, value: string): void {
    // The queue has opted out of job records.
    if (this.settings.resultBytesMax === 0) return;
    let progress = this.#progress?.get(offset);
    if (progress?.deliveryCount !== deliveryCount) {
      progress = { offset, deliveryCount, value, state: "unsent", nextSendMs: 0 };
      (this.#progress ??= new Map()).set(offset, progress);
    } else if (progress.value === value) return;
    progress.value = value;
    progress.state = "unsent";
    if (progress.nextSendMs <= this.#host.nowMs()) this.#makeDue(progress);
  }

  /** Call before a job is settled, so that its last progress is not lost. */
  settling(offset: number): void {
    const progress = this.#progress?.get(offset);
    if (progress?.state === "unsent") this.#makeDue(progress);
  }

  /** Forgets the progress of a job that is settled. */
  settled(offset: number): void {
    this.#progress?.delete(offset);
  }

  /** Sends the values whose interval has passed. */
  sweep(nowMs: number): void {
    if (this.#progress === undefined) return;
    for (const progress of this.#progress.values()) {
      const { offset, deliveryCount, state, nextSendMs } = progress;
      if (!this.#host.isHeld(offset, deliveryCount)) this.#progress.delete(offset);
      else if (state === "unsent" && nextSendMs <= nowMs) this.#makeDue(progress);
    }
  }

  /** Resends unconfirmed values after the session has reattached. */
  resend(): void {
    for (const one of this.#progress?.values() ?? []) {
      if (one.state !== "stored") this.#makeDue(one);
    }
  }

  /** Sends the due values now. */
  flush(): void {
    if (this.#due === undefined) return;
    const due = [...this.#due];
    this.#due = undefined;
    for (let at = 0; at < due.length; at += PROGRESS_COUNT_MAX) {
      void this.#send(due.slice(at, at + PROGRESS_COUNT_MAX));
    }
  }

  #makeDue(progress: Progress): void {
    if (this.#due === undefined) atEndOfTurn(() => this.#due?.size ?? 0, () => this.flush());
    (this.#due ??= new Set()).add(progress);
  }

  async #send(group: readonly Progress[]): Promise<void> {
    const values = group.map(({ value }) => value);
    const offsets = group.map(({ offset }) => offset);
    const deliveryCounts = group.map(({ deliveryCount }) => deliveryCount);
    const nextSendMs = this.#host.nowMs() + PROGRESS_INTERVAL_MS;
    let state: Progress["state"] = "stored";
    try {
      const response = this.#host.send({ offsets, deliveryCounts, values });
      if (response === undefined) return;
      for (const progress of group) Object.assign(progress, { state: "sent", nextSendMs });
      await response;
    } catch (thrown) {
      const error = asFlowMQError(thrown);
      const isFull = error.code === ErrorCode.jobRecordsFull;
      state = isFull || needsAttach(error) || isRetryable(error.code) ? "unsent" : "rejected";
    }
    for (const [at, progress] of group.entries()) {
      if (progress.state === "sent" && progress.value === values[at]) progress.state = state;
    }
  }
}
