/**
 * A worker: takes messages from a queue, and runs a handler for each.
 *
 * ```text
 *  slots.ts ─ how many messages of which partition
 *     │
 *  job_source.ts ── message ──▶ worker.ts ── up to `concurrency` at a time ──▶ job.ts: handler, then ack
 * ```
 *
 * `work()`, `client.close()` and `flowmq sub --exec` share one lifecycle. A step ends early when no
 * job is left.
 *
 * 1. Running.
 * 2. Stopping: no job starts. Entered by `maxJobs` or `drain`, which set no time limit, or by a
 *    shutdown (the signal, `close()`, a permanent error), which limits this step to `graceMs`.
 * 3. Aborting: the signals of the running jobs are aborted, and their handlers have `unwindMs` to
 *    end.
 * 4. Detaching, which releases the messages of aborted jobs without counting a failure.
 *
 * @module
 */

import { argumentTypeError } from "../../lib/wire/mod.ts";
import { addAbortCallback, removeAbortCallback } from "../../lib/runtime/abort_signals.ts";
import { soon } from "../../lib/runtime/soon.ts";
import { NO_LONGER_NEEDED, sleep, withTimeout } from "../../lib/runtime/waiting.ts";
import type { ClientCore } from "../cluster/core.ts";
import { EventLoop } from "../cluster/event_loop.ts";
import type { ClientPart } from "../cluster/parts.ts";
import { ClientClosedError } from "../common/errors.ts";
import { JobCanceledError } from "../common/job_canceled.ts";
import { checkType } from "../common/options.ts";
import type { Delivery } from "../consume/delivery.ts";
import { logFailure } from "../consume/failure_log.ts";
import { validationFailureOf } from "../consume/schema_validation.ts";
import type { MessageSchema } from "../typed/message_schema.ts";
import { Job, type JobHost, type JobResult, unwindMs } from "./job.ts";
import { isTransient, JobSource } from "./job_source.ts";
import {
  type CheckedWorkOptions,
  checkWorkOptions,
  type JobHandler,
  type WorkOptions,
  type WorkReport,
} from "./work_options.ts";
import type { GuardedSpan } from "../tracing/guarded_span.ts";
import type { Tracing } from "../tracing/tracing.ts";

/** Runs a worker until it stops; see `Queue.work()`. */
export async function work<Value>(
  core: ClientCore,
  queue: string,
  handler: JobHandler<Value>,
  options: WorkOptions<Value> = {},
  schema?: MessageSchema<Value>,
  resultSchema?: MessageSchema<unknown>,
): Promise<WorkReport> {
  checkType("a handler", handler, "function");
  // Calling a generator function does not run its body, so every job would be acked unprocessed.
  if (/GeneratorFunction/.test(Object.prototype.toString.call(handler))) {
    throw argumentTypeError(
      "Cannot start a worker with a generator function as the handler: use an async function",
    );
  }
  const checked = { ...checkWorkOptions(options as WorkOptions), schema, resultSchema };
  if (core.isClosed || core.isShuttingDown) throw new ClientClosedError();
  const worker = new Worker(core, queue, handler as JobHandler, checked);
  worker.sharesSignals = handler.length === 1;
  return await core.keepAlive.during(() => worker.run());
}

/**
 * Runs tasks in the async context (`AsyncLocalStorage`) in which it was created. Every runtime
 * restores the context in which a promise callback was registered, so this needs no
 * `node:async_hooks`. Each task has a callback of its own, which keeps an `enterWith()` from
 * leaking into the next.
 */
class CapturedContext {
  #tasks: (() => void)[] = [];
  #wake!: () => void;

  constructor() {
    this.#listen();
  }

  /** `task` runs a few microtasks later, and must not throw. */
  run(task: () => void): void {
    if (this.#tasks.push(task) === 1) this.#wake();
  }

  #listen(): void {
    void new Promise<void>((resolve) => this.#wake = resolve).then(() => {
      this.#listen();
      const tasks = this.#tasks;
      this.#tasks = [];
      if (tasks.length === 1) tasks[0]!();
      else tasks.forEach(soon);
    });
  }
}

/**
 * The most time that a `close()` with a timeout reserves for aborting jobs and releasing their
 * messages.
 */
const RELEASE_MS_MAX = 2_000;

/** How long to wait for a message in transit after the cluster reports that none is ready. */
const DRAIN_MS = 100;

/** A message that arrived while the worker was at full concurrency. */
interface WaitingMessage {
  readonly delivery: Delivery;
  readonly partition: number;
  readonly sinceMs: number;
}

class Worker implements ClientPart, JobHost {
  readonly #core: ClientCore;
  readonly #handler: JobHandler;
  readonly #options: CheckedWorkOptions;
  readonly #source: JobSource;
  readonly #context = new CapturedContext();
  /** Messages that wait for a job to end, oldest first. Nearly always empty. */
  #waiting: WaitingMessage[] = [];
  readonly #jobs = new Set<Job>();
  /** The deliveries of the jobs that wait for their validation, or for the turn after it. */
  readonly #unstarted = new Map<Delivery, "validating" | "validated">();
  readonly #spans: JobSpans | undefined;
  readonly #counts = { acked: 0, nacked: 0, rejected: 0, returned: 0, lost: 0, canceled: 0 };
  /** The number of aborted jobs whose messages stay leased until the worker detaches. */
  #unreleased = 0;
  /** Calls of `onFailure` that have not finished. */
  #reporting = 0;
  #onReported: (() => void) | undefined;
  readonly #stopping = Promise.withResolvers<void>();
  /** Resolved when the worker is stopping and has no job left. */
  readonly #idle = Promise.withResolvers<void>();
  readonly #graceOver = Promise.withResolvers<void>();
  readonly #unwindOver = Promise.withResolvers<void>();
  readonly #done = Promise.withResolvers<void>();
  readonly #timers = new AbortController();
  /** The permanent error that has stopped the worker. */
  #error: unknown;
  #isStopping = false;
  #isAbandoned = false;
  isOver = false;
  isDormant = false;
  /** The time of the last sweep. Cheaper than reading the clock for each message. */
  #sweptMs: number;
  #isStarting = false;
  /** Set while `#endCanceled` is scheduled. */
  #isCanceling = false;
  /** Set while checking whether the queue is empty. */
  #isDraining = false;
  /** The number of running handlers. `#jobs` also includes jobs that await their acks. */
  #running = 0;
  /** The total number of jobs started. */
  #begun = 0;
  /**
   * Set if the handler takes no signal, so signals can be reused. In Node.js, creating one costs
   * more than the rest of a quick job.
   */
  sharesSignals = false;
  readonly #unusedAborters: AbortController[] = [];
  readonly #startJobs = () => {
    this.#isStarting = false;
    const { nowMs } = this.#core;
    const freeSlots = this.#options.concurrency - this.#running;
    const messages = this.#waiting.splice(0, freeSlots);
    this.#running += messages.length;
    // Each job needs a promise callback of its own (see `CapturedContext`). A single job can use
    // the current callback.
    if (messages.length === 1) return this.#start(messages[0]!, nowMs);
    for (const message of messages) soon(() => this.#start(message, nowMs));
  };

  constructor(core: ClientCore, queue: string, handler: JobHandler, options: CheckedWorkOptions) {
    this.#core = core;
    this.#sweptMs = core.nowMs;
    this.#handler = options.schema ? this.#withValidation(options.schema, handler) : handler;
    this.#spans = core.tracing && new JobSpans(core.tracing);
    this.#options = options;
    this.#source = new JobSource(core, queue, options, {
      received: (delivery, partition) => {
        this.#wake();
        if (this.#isStopping) return delivery.releaseOnDetach();
        this.#waiting.push({ delivery, partition, sinceMs: this.#sweptMs });
        this.#startSoon();
      },
      restored: (deliveries, partition) => {
        if (this.#isStopping) return deliveries.forEach((delivery) => delivery.releaseOnDetach());
        const sinceMs = core.nowMs;
        const restored = deliveries.map((delivery) => ({ delivery, partition, sinceMs }));
        this.#waiting = [...restored, ...this.#waiting];
        this.#startSoon();
      },
      unstarted: () => [...this.#unstarted.keys(), ...this.#waiting.map((one) => one.delivery)],
      canceled: () => {
        // One pass for all notices that arrive together, as when a batch is canceled.
        if (!this.#isCanceling) this.#context.run(() => this.#endCanceled());
        this.#isCanceling = true;
      },
      active: () => this.#wake(),
      failed: (error) => this.#fail(error),
    });
  }

  async run(): Promise<WorkReport> {
    const { signal } = this.#options;
    if (signal?.aborted) return this.#counts;
    const onAbort = () => this.#beginShutdown();
    addAbortCallback(signal, onAbort);
    this.#core.parts.add(this);
    try {
      this.#source.refresh();
      await this.#stopping.promise;
      await this.#endJobs();
      await this.#detach();
      if (this.#error !== undefined) throw this.#error;
      return { ...this.#counts };
    } finally {
      removeAbortCallback(signal, onAbort);
      this.#timers.abort(NO_LONGER_NEEDED);
      this.#done.resolve();
    }
  }

  isBusy(): boolean {
    return !this.isOver || this.#source.isSettling;
  }

  sweep(nowMs: number): void {
    this.#sweptMs = nowMs;
    this.#source.sweep(nowMs);
    const { wasBlocked } = EventLoop.of(this.#core.runtime.clock);
    for (const job of this.#jobs) {
      const stage = this.#unstarted.get(job.delivery);
      if (stage !== undefined && !job.isAborted && !job.delivery.isHeld) job.delivery.giveUp();
      // Before the handler is called, only the time of the schema counts toward the timeout.
      if (stage === "validated" || stage === "validating" && wasBlocked) job.restartTimeout(nowMs);
      job.sweep(nowMs, this.#options.timeoutMs);
    }
    while (this.#waiting.length > 0 && nowMs >= this.#waiting[0]!.sinceMs + unwindMs) {
      // Release a message that has waited too long, so that another worker can run it. It arrived
      // while its slot was moving to another partition, where a long job now occupies the slot.
      const { delivery, partition } = this.#waiting.shift()!;
      void delivery.release({ reason: "the worker is busy with other jobs" });
      this.#source.ended(partition);
    }
    const mayDrain = this.#options.drain && !this.#isDraining && !this.#isStopping;
    if (mayDrain && this.#isIdle) void this.#drain();
    this.isDormant = !this.#options.drain && this.#isIdle && this.#source.isIdle;
  }

  shutDown(timeoutMs: number): Promise<void> {
    this.#beginShutdown();
    const releaseMs = Math.min(timeoutMs / 4, RELEASE_MS_MAX);
    this.#after(timeoutMs - releaseMs, this.#graceOver.resolve);
    this.#after(timeoutMs - releaseMs / 2, this.#unwindOver.resolve);
    return this.#done.promise;
  }

  finish(): Promise<void> {
    return this.#done.promise;
  }

  abandon(): void {
    this.isOver = this.#isAbandoned = true;
    this.#stop();
    this.#abortJobs(new ClientClosedError());
    this.#source.abandon();
    this.#idle.resolve();
  }

  #wake(): void {
    if (this.isDormant) this.#sweptMs = this.#core.nowMs;
    this.#core.parts.wake(this);
  }

  #startSoon(): void {
    if (this.#isStarting) return;
    this.#isStarting = true;
    this.#context.run(this.#startJobs);
  }

  #start({ delivery, partition }: WaitingMessage, nowMs: number): void {
    // The previous handler may have stopped the worker.
    if (this.#isStopping) delivery.releaseOnDetach();
    // The lease may have been lost while the message waited, or while the previous handler blocked.
    const claim = delivery.claim();
    if (claim === "lost") this.#source.ended(partition);
    if (claim !== "granted") return this.handled();
    const aborter = this.#unusedAborters.pop() ?? new AbortController();
    const job = new Job(this, delivery, partition, aborter, nowMs);
    this.#jobs.add(job);
    if (++this.#begun === this.#options.maxJobs) this.#stop();
    if (this.#spans === undefined) job.run(this.#handler);
    else this.#spans.run(job, this.#handler);
  }

  /** An invalid message is settled without calling the handler, and thrown for `onFailure`. */
  #withValidation(schema: MessageSchema<unknown>, handler: JobHandler): JobHandler {
    return async (job, signal) => {
      this.#unstarted.set(job, "validating");
      const rejection = await validationFailureOf(this.#core, job, schema);
      if (rejection === undefined) {
        signal.throwIfAborted();
        this.#unstarted.set(job, "validated");
        // Validation can take long, so the lease is checked again.
        return await job.confirmLease(signal, () => {
          this.#unstarted.delete(job);
          return handler(job, signal);
        });
      }
      this.#unstarted.delete(job);
      const { operation, reason } = rejection;
      // No `await` is needed: the `Job` observes this call and waits for its result.
      void (operation === "nack" ? job.nack({ reason }) : job.reject(reason));
      throw reason;
    };
  }

  /** Aborts the canceled jobs. Each keeps its slot until its handler has ended. */
  #endCanceled(): void {
    this.#isCanceling = false;
    const { nowMs } = this.#core;
    for (const job of this.#jobs) {
      if (job.isAborted || !job.delivery.isCanceled) continue;
      job.end("canceled", new JobCanceledError(job.delivery.id), nowMs);
    }
    const dropped = this.#waiting.filter(({ delivery }) => delivery.isCanceled);
    this.#waiting = this.#waiting.filter(({ delivery }) => !delivery.isCanceled);
    for (const { partition } of dropped) this.#source.ended(partition);
  }

  handled(): void {
    this.#running--;
    if (this.#waiting.length > 0) this.#startSoon();
  }

  ended(job: Job, result: JobResult): void {
    const { aborter, delivery, partition } = job;
    // However its handler has ended, a canceled job has not failed.
    if (result.count !== "acked" && job.isCanceled) result = { count: "canceled" };
    this.#jobs.delete(job);
    this.#unstarted.delete(delivery);
    const inSpan = this.#spans?.end(job, result);
    if (this.sharesSignals && !job.isAborted) this.#unusedAborters.push(aborter);
    if (result.awaitsDetach) this.#unreleased++;
    else this.#counts[result.count]++;
    this.#source.ended(partition);
    if (this.#isStopping && this.#jobs.size === 0) this.#idle.resolve();
    if (!("error" in result)) return;
    if (this.#options.onFailure === undefined) {
      return logFailure(this.#core, delivery, result.error);
    }
    this.#reporting++;
    const report = () => void this.#report(result.error, delivery);
    this.#context.run(inSpan === undefined ? report : () => inSpan(report));
  }

  async #report(error: unknown, delivery: Delivery): Promise<void> {
    try {
      await this.#options.onFailure!(error, delivery);
    } catch (thrown) {
      logFailure(this.#core, delivery, error, { thrown });
    }
    if (--this.#reporting === 0) this.#onReported?.();
  }

  get #isIdle(): boolean {
    return this.#jobs.size === 0 && this.#running === 0 && this.#waiting.length === 0 &&
      !this.#source.hasDeferred;
  }

  /** Stops the worker if no message is ready or in transit. */
  async #drain(): Promise<void> {
    this.#isDraining = true;
    const begun = this.#begun;
    try {
      const isEmpty = await this.#source.isEmpty();
      await sleep(this.#core.runtime.clock, DRAIN_MS);
      if (isEmpty && this.#isIdle && this.#begun === begun) this.#stop();
    } catch (error) {
      // Transient errors, as when the queue is moving or the cluster is unreachable, are retried by
      // a later sweep.
      if (!isTransient(error)) this.#fail(error);
    }
    this.#isDraining = false;
  }

  /** Starts no more jobs. The running ones have no time limit yet. */
  #stop(): void {
    if (this.#isStopping) return;
    this.#isStopping = true;
    for (const { delivery } of this.#waiting.splice(0)) delivery.releaseOnDetach();
    this.#source.end();
    if (this.#jobs.size === 0) this.#idle.resolve();
    this.#stopping.resolve();
  }

  #beginShutdown(): void {
    this.#stop();
    this.#after(this.#options.graceMs, this.#graceOver.resolve);
    for (const job of this.#jobs) job.shutdown.abort();
  }

  #fail(error: unknown): void {
    if (this.#isStopping) return;
    this.#error = error;
    this.#beginShutdown();
  }

  #after(ms: number, callback: () => void): void {
    if (ms === Infinity) return;
    sleep(this.#core.runtime.clock, ms, this.#timers.signal).then(callback, () => {});
  }

  /** Waits for the running jobs, and aborts those that outlast the grace period. */
  async #endJobs(): Promise<void> {
    await Promise.race([this.#idle.promise, this.#graceOver.promise]);
    if (this.#jobs.size > 0) {
      const { signal } = this.#options;
      this.#abortJobs(
        signal?.reason ?? new DOMException("The worker is shutting down", "AbortError"),
      );
      this.#after(unwindMs, this.#unwindOver.resolve);
      await Promise.race([this.#idle.promise, this.#unwindOver.promise]);
    }
    this.isOver = true;
    for (const job of this.#jobs) job.abandon();
  }

  #abortJobs(reason: unknown): void {
    for (const job of this.#jobs) job.end("workerEnds", reason, this.#core.nowMs);
  }

  async #detach(): Promise<void> {
    let isDetached = false;
    const detaching = this.#source.close({ detail: "its worker has stopped" }).then(() => {
      isDetached = !this.#isAbandoned;
      this.#core.parts.delete(this);
    });
    const reported = Promise.all([detaching, this.#idle.promise]).then(() =>
      this.#reporting > 0 ? new Promise<void>((resolve) => this.#onReported = resolve) : undefined
    );
    // Do not wait out an outage: the client detaches in the background when the cluster is back.
    await withTimeout(reported, this.#core.runtime.clock, unwindMs, undefined);
    this.#counts[isDetached ? "returned" : "lost"] += this.#unreleased;
    this.#counts.lost += this.#jobs.size;
  }
}

/**
 * The process spans of a worker. A span lasts from the call of the handler until the message is
 * settled, or is left to be redelivered.
 */
class JobSpans {
  readonly #tracing: Tracing;
  readonly #spans = new Map<Job, GuardedSpan>();

  constructor(tracing: Tracing) {
    this.#tracing = tracing;
  }

  /** Runs a job with its span as the active one. */
  run(job: Job, handler: JobHandler): void {
    const span = this.#tracing.startJob(job.delivery);
    this.#spans.set(job, span);
    this.#tracing.run(span, () => job.run(handler));
  }

  /** Returns a function that runs a task with the job's span as the active one. */
  end(job: Job, result: JobResult): (task: () => void) => void {
    const span = this.#spans.get(job)!;
    this.#spans.delete(job);
    span.set(() => ({ "messaging.flowmq.job.outcome": result.count }));
    // After an abort, the handler's own error is often just "The operation was aborted".
    if (job.isAborted && result.count !== "acked") span.fail(job.aborter.signal.reason);
    else if ("error" in result) span.failWithException(result.error);
    span.end();
    return (task) => this.#tracing.run(span, task);
  }
}
