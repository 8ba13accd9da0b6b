/**
 * A job: one message and the handler call that processes it.
 *
 * @module
 */

import { ErrorCode, SettleOperation } from "../../lib/wire/mod.ts";
import type { Delivery, NackResult, SettleObserver } from "../consume/delivery.ts";
import { blockingKey } from "../consume/settle_batch.ts";
import { showValue } from "../../lib/runtime/realms.ts";
import { hasCode, LeaseExpiredError, RequestTimeoutError } from "../common/errors.ts";
import { isThenable } from "../common/thenable.ts";
import { warnOnce } from "../common/warnings.ts";
import { isUnrecoverable } from "./unrecoverable_error.ts";
import type { JobHandler, WorkReport } from "./work_options.ts";
import { MessageInvalidError } from "../typed/message_schema.ts";

/** How long a handler may keep running after its signal is aborted. After that, it is abandoned. */
export const unwindMs = 5_000;

/**
 * For how many sweeps (about ten seconds) a job keeps running while its lease is in doubt. That
 * outlasts a leader election, which restarts the lease. Counting sweeps excludes the time for which
 * the client itself has stalled.
 */
const DOUBT_SWEEPS_MAX = 100;

/** Why the signal of a job was aborted. */
export type JobEnd = "canceled" | "leaseLost" | "timeUp" | "workerEnds";

/** How a handler ended. */
type Outcome =
  | { readonly has: "returned"; readonly value: unknown }
  | { readonly has: "failed"; readonly error: unknown };

/** The outcome of a job's message. */
export interface JobResult {
  readonly count: keyof WorkReport;
  /** Present if the job has failed, even if the handler threw `undefined`. */
  readonly error?: unknown;
  /** Set if the message stays leased until the worker detaches. */
  readonly awaitsDetach?: true;
}

/** The result of an `ack()`, `nack()`, `release()` or `reject()` that the handler called. */
interface SettleAttempt {
  readonly operation: SettleOperation;
  readonly hasReply: boolean;
  readonly failure: unknown;
  /** What the call resolved to. A handler that ends with `return job.ack()` returns it. */
  readonly receipt?: NackResult;
}

const ACKED: JobResult = { count: "acked" };

export interface JobHost {
  /** Set when the worker has stopped waiting for the cluster. */
  readonly isOver: boolean;
  /** Set if the handler takes no signal. */
  readonly sharesSignals: boolean;
  /** Called when the handler has ended or was abandoned, so that another job can start. */
  handled(): void;
  /** Called when the message is settled, or is left to be redelivered. */
  ended(job: Job, result: JobResult): void;
}

export class Job implements SettleObserver {
  readonly delivery: Delivery;
  /** The partition id, not its number. */
  readonly partition: number;
  readonly aborter: AbortController;
  readonly #host: JobHost;
  #startedMs: number;
  #end: JobEnd | undefined;
  #endedMs = Infinity;
  #isSettling = false;
  #shutdown: AbortController | undefined;
  #doubtSweeps = 0;
  /**
   * The settle calls that the handler has made. It may not await them, so the job does. They never
   * reject.
   */
  #attempts: Promise<SettleAttempt>[] | undefined;
  /** The reason of the handler's first `nack()` or `reject()`. */
  #reason: unknown;
  /** The outcome of a handler that returns although its request for a retry has thrown. */
  #refusal: Outcome | undefined;

  constructor(
    host: JobHost,
    delivery: Delivery,
    partition: number,
    aborter: AbortController,
    nowMs: number,
  ) {
    this.#host = host;
    this.delivery = delivery;
    this.partition = partition;
    this.aborter = aborter;
    this.#startedMs = nowMs;
  }

  /** One per job, so that a handler's listeners do not outlive it. Created on first use. */
  get shutdown(): AbortController {
    return this.#shutdown ??= new AbortController();
  }

  get isAborted(): boolean {
    return this.#end !== undefined;
  }

  get isCanceled(): boolean {
    return this.#end === "canceled" || this.delivery.isCanceled;
  }

  /** Runs the handler, then settles the message unless the handler has. Never throws. */
  run(handler: JobHandler): void {
    const failed = (error: unknown) => this.#finish({ has: "failed", error });
    this.delivery.observe(this);
    try {
      const value = handler(this.delivery, this.aborter.signal);
      if (isThenable(value)) value.then((value) => this.#returned(value), failed);
      else this.#returned(value);
    } catch (error) {
      failed(error);
    }
  }

  settling(operation: SettleOperation, result: Promise<NackResult>, hasReply: boolean): void {
    if (this.#isSettling) return;
    const attempt = (failure: unknown) => ({ operation, hasReply, failure });
    const resolved = (receipt: NackResult) => ({ ...attempt(receipt.failure), receipt });
    (this.#attempts ??= []).push(result.then(resolved, attempt));
  }

  failing(reason: unknown): void {
    this.#reason ??= reason;
  }

  refused(error: unknown): void {
    this.#refusal = { has: "failed", error };
  }

  restartTimeout(nowMs: number): void {
    this.#startedMs = nowMs;
  }

  /** Aborts the signal on timeout or lease loss, and abandons a handler that ignores the abort. */
  sweep(nowMs: number, timeoutMs: number): void {
    if (this.#isSettling) return;
    if (nowMs >= this.#endedMs + unwindMs) return this.abandon();
    if (this.#end !== undefined) return;
    const { delivery } = this;
    if (delivery.settleOperation === undefined && !this.#keepsLease()) {
      const { queue, partition, offset } = delivery;
      this.end("leaseLost", new LeaseExpiredError(queue, partition, offset), nowMs);
    } else if (nowMs >= this.#startedMs + timeoutMs) {
      const text = `The job timed out after ${timeoutMs} ms`;
      this.end("timeUp", new DOMException(text, "TimeoutError"), nowMs);
    }
  }

  #keepsLease(): boolean {
    const { delivery } = this;
    if (!delivery.isHeld) return false;
    this.#doubtSweeps = delivery.verify() ? 0 : this.#doubtSweeps + 1;
    // A handler that takes no signal cannot be aborted, so releasing its job would only run it
    // twice.
    if (this.#doubtSweeps <= DOUBT_SWEEPS_MAX || this.#host.sharesSignals) return true;
    delivery.giveUp();
    return false;
  }

  /** Aborts the signal, at most once. */
  end(end: JobEnd, reason: unknown, nowMs: number): void {
    if (this.#end !== undefined || this.#isSettling) return;
    this.#end = end;
    this.#endedMs = nowMs;
    this.aborter.abort(reason);
  }

  /**
   * Stops waiting for a handler that has ignored its abort signal, and treats it as having thrown.
   */
  abandon(): void {
    const { reason } = this.aborter.signal;
    const error = new Error(
      `The job was still running ${unwindMs} ms after its signal was aborted`,
      {
        cause: reason,
      },
    );
    this.#finish({ has: "failed", error });
  }

  #returned(value: unknown): void {
    if (this.#isSettling || this.#attempts !== undefined || this.#end !== undefined) {
      return this.#finish({ has: "returned", value });
    }
    if (this.#refusal !== undefined) return this.#finish(this.#refusal);
    // Fast path for nearly all jobs, with as few promises as possible.
    this.#isSettling = true;
    this.#host.handled();
    this.delivery.completeThen(
      value,
      () => this.#host.ended(this, ACKED),
      (error) => void this.#ackFailed(value, error),
    );
  }

  #finish(outcome: Outcome): void {
    // Ignore the late result of an abandoned handler.
    if (this.#isSettling) return;
    this.#isSettling = true;
    this.#host.handled();
    void this.#settle(outcome).then((result) => this.#host.ended(this, result));
  }

  async #ackFailed(value: unknown, error: unknown): Promise<void> {
    const ack = () => this.delivery.complete(value);
    const result = await this.#afterError(error, "acked") ?? await this.#try(ack, "acked");
    this.#host.ended(this, result);
  }

  async #settle(outcome: Outcome): Promise<JobResult> {
    if (this.#attempts !== undefined) {
      return await this.#settledByHandler(await Promise.all(this.#attempts), outcome);
    }
    // A handler that returned without settling gets here only after an abort. It may have skipped
    // its work, so its message is not acked.
    return await this.#fail(outcome.has === "failed" ? outcome.error : this.aborter.signal.reason);
  }

  /**
   * Finishes a job whose handler called a settle method. The first successful call decides the
   * result. If none succeeded, never fall back to an ack that omits the messages to publish.
   */
  async #settledByHandler(
    attempts: readonly SettleAttempt[],
    outcome: Outcome,
  ): Promise<JobResult> {
    const { delivery } = this;
    const thrown = outcome.has === "failed" ? { error: outcome.error } : {};
    const { operation, hasReply, failure } =
      attempts.find(({ failure }) => failure === undefined) ?? attempts.at(-1)!;
    if (failure === undefined) {
      const hasValue = outcome.has === "returned" && outcome.value !== undefined &&
        !attempts.some(({ receipt }) => receipt === outcome.value);
      if (operation === SettleOperation.ack && hasValue && !hasReply) warnOfUnusedValue(delivery);
      const count = countOf(operation);
      if (count !== "nacked" && count !== "rejected") return { count, ...thrown };
      const error = this.#reason ?? new Error(`The handler ${count} the job without a reason`);
      return { count, error, ...thrown };
    }
    if (operation !== SettleOperation.ack) {
      delivery.releaseOnDetach();
      return { count: "lost", error: failure, ...thrown };
    }
    // A plain ack that timed out in an outage is safe to repeat.
    if (
      delivery.settleOperation === SettleOperation.ack && failure instanceof RequestTimeoutError
    ) {
      const result = await this.#try(() => delivery.ack(), "acked");
      return thrown.error === failure ? result : { ...result, ...thrown };
    }
    return await this.#fail(outcome.has === "failed" ? outcome.error : failure);
  }

  async #reject(error: unknown): Promise<JobResult> {
    return { ...await this.#try(() => this.delivery.reject(error), "rejected"), error };
  }

  async #fail(thrown: unknown): Promise<JobResult> {
    const { delivery } = this;
    if (isUnrecoverable(thrown)) return await this.#reject(thrown);
    if (this.#end === "workerEnds") return { count: "returned", awaitsDetach: true };
    if (!delivery.isHeld) return { count: "lost", error: thrown };
    const { reason } = this.aborter.signal;
    // After a timeout, report the timeout: the handler's own error is often just "The operation was
    // aborted".
    const error = this.#end === "timeUp" && thrown !== reason
      ? new Error(reason.message, { cause: thrown })
      : thrown;
    const nack = async () => {
      // Without a reason, the job would keep the error of an earlier attempt.
      const { failure } = await delivery.nack({
        reason: error || `The handler threw ${showValue(error)}`,
      });
      if (failure !== undefined) throw failure;
    };
    return { ...await this.#try(nack, "nacked"), error };
  }

  /**
   * Settles the message, retrying on timeouts. Retrying delays nothing, because no other consumer
   * can receive the message during an outage.
   */
  async #try(settle: () => Promise<unknown>, count: keyof WorkReport): Promise<JobResult> {
    for (;;) {
      try {
        await settle();
        return { count };
      } catch (error) {
        const result = await this.#afterError(error, count);
        if (result !== undefined) return result;
      }
    }
  }

  /** The outcome of a message that could not be settled; `undefined` to retry. */
  async #afterError(error: unknown, count: keyof WorkReport): Promise<JobResult | undefined> {
    if (!this.delivery.isHeld) return { count: "lost", error };
    if (error instanceof RequestTimeoutError) {
      return this.#host.isOver ? { count: "lost", error } : undefined;
    }
    if (count === "acked") {
      // An invalid reply or result dead-letters the message, because a retry would repeat the job's
      // side effects and produce the same reply.
      const isReplyInvalid = error instanceof TypeError || error instanceof MessageInvalidError ||
        hasCode(error, ErrorCode.messageTooLarge);
      return await (isReplyInvalid ? this.#reject(blockingKey(error)) : this.#fail(error));
    }
    // Stop extending the lease so that it expires, or the message would never be redelivered.
    this.delivery.releaseOnDetach();
    return { count: "lost", error };
  }
}

/** For a handler that has acked without an `answer`, and then returned a value. */
function warnOfUnusedValue({ isRequest, resultBytesMax }: Delivery): void {
  if (!isRequest && resultBytesMax === 0) return;
  warnOnce(
    `value after ack ${isRequest}`,
    `cannot ${isRequest ? "reply with" : "store"} the return value of a handler that has acked ` +
      "the job itself. Pass the value to the ack: job.ack({ answer }).",
  );
}

function countOf(operation: SettleOperation): keyof WorkReport {
  if (operation === SettleOperation.ack) return "acked";
  if (operation === SettleOperation.reject) return "rejected";
  return operation === SettleOperation.nack ? "nacked" : "returned";
}
