/**
 * The base class of all reconcilers.
 *
 * A reconciler is a background loop on a shard's leader: it executes the tasks that the replicated
 * state calls for. A task stays in the state until it is done, and every step is idempotent. A
 * reconciler therefore needs no durable state, and a new leader simply starts from its own replica.
 *
 * It checks for tasks at the start of the term, after a turn of the shard, and when a task ends. A
 * failed task is retried after a delay.
 *
 * A subclass lists and executes its tasks. If the tasks of many queues compete for its slots, it
 * defines `queueOf()`, and they take turns (`turns.ts`). `server/broker/shard/shard_reconcilers.ts`
 * instantiates the reconcilers.
 *
 * @module
 */

import type { TimerId } from "../../../lib/runtime/runtime.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { Backoff, type BackoffOptions, sleep } from "../../../lib/runtime/waiting.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { LogFields } from "../common/logger.ts";
import type { RunningShard } from "../common/running_shard.ts";
import { TableTurns } from "../common/turns.ts";

/** Called with `true` when the condition holds, or `false` if this node loses leadership first. */
export type Waiter = (isDone: boolean) => void;

/** A failure whose retry waits at least `pauseMs`, because the attempt was expensive. */
export class CostlyFailure extends Error {
  constructor(cause: unknown, readonly pauseMs: number) {
    super(messageOf(cause), { cause });
  }
}

/** The failure state of a task. */
interface TaskFailure {
  readonly backoff: Backoff | undefined;
  /** When the first of the consecutive attempts failed, in monotonic time. */
  readonly sinceMs: number;
  /** When to log a warning. */
  warnAtMs: number;
  reason: string;
}

/** The default retry delay, short because a client may be waiting. */
const RETRY_MS = 50;

/** A task that keeps failing for this long logs one warning. */
const WARN_AFTER_MS = 10_000;

/** A reconciler of one shard, with tasks of type `T`. Idle unless this node leads the shard. */
export abstract class Reconciler<T> {
  protected readonly shard: RunningShard;
  protected readonly host: ShardHost;
  /** The log message for a failed task. */
  protected abstract readonly failureMessage: string;
  /** The maximum number of concurrent tasks. */
  protected readonly tasksMax: number = Infinity;
  /** The retry backoff. Leave it unset, for a constant delay, if a client may be waiting. */
  protected readonly retries: BackoffOptions | undefined;
  /** The keys of tasks that are running or waiting for a retry. */
  readonly #busy = new Set<unknown>();
  readonly #failures = new Map<unknown, TaskFailure>();
  readonly #waiting = new Set<{ readonly isDone: () => boolean; readonly tell: Waiter }>();
  readonly #turns: TableTurns<T> | undefined;
  #running = 0;
  #leading = false;
  #isStopped = false;
  #term = new AbortController();
  #timer: TimerId | undefined;
  /** When the timer fires, in monotonic time. */
  #checkAtMs = Infinity;

  constructor(shard: RunningShard, host: ShardHost) {
    this.shard = shard;
    this.host = host;
    this.#turns = this.queueOf && new TableTurns({
      scan: () => this.tasks(),
      keyOf: (task) => this.keyOf(task),
      queueOf: (task) => this.isBusy(this.keyOf(task)) ? undefined : this.queueOf!(task),
      tenantOf: (queue) => host.memory.tenants.of(queue),
    });
  }

  /**
   * The pending tasks, most urgent first. Called often, so it must be cheap when there are none.
   */
  protected abstract tasks(): Iterable<T>;

  /**
   * Executes all or part of a task, and is retried if it throws. `term` is aborted when this node
   * loses leadership.
   */
  protected abstract execute(task: T, term: AbortSignal): Promise<void>;

  /**
   * If defined, tasks start in turns by tenant and queue, instead of in the order of `tasks()`.
   * Returns the task's queue, or `undefined` if the task became obsolete while it waited.
   */
  protected queueOf?(task: T): string | undefined;

  /** Tasks with the same key never run concurrently. */
  protected keyOf(task: T): unknown {
    return task;
  }

  /**
   * Called when an attempt and its retry delay are over. Returns whether the task still waits for
   * its turn, in which case its failures are kept.
   */
  protected ended(_task: T): boolean {
    return false;
  }

  /** Extra log fields for a task. */
  protected fieldsOf(_task: T): LogFields {
    return {};
  }

  /** Whether this node leads the shard, and its state is current. */
  protected get leading(): boolean {
    return this.#leading;
  }

  /** Whether the reconciler should check for tasks. */
  protected get isActive(): boolean {
    return this.#leading;
  }

  /** Clears what is valid for only one term. Called whenever leadership begins or ends. */
  protected reset(): void {}

  /** Call when this node gains or loses leadership. */
  setLeading(leading: boolean): void {
    this.reset();
    this.#leading = leading;
    this.#term.abort("This node is no longer the shard's leader");
    this.#term = new AbortController();
    this.#failures.clear();
    this.#turns?.clear();
    this.#stopTimer();
    if (leading) return this.check();
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const { tell: notify } of waiting) notify(false);
  }

  /** Ends all work permanently, also for a reconciler that is active on followers. */
  stop(): void {
    this.#isStopped = true;
    this.setLeading(false);
  }

  /** Notifies waiters whose condition holds, and starts pending tasks. */
  check(): void {
    if (this.#isStopped || !this.isActive) return;
    for (const one of this.#waiting) {
      if (one.isDone() && this.#waiting.delete(one)) one.tell(true);
    }
    if (this.#running >= this.tasksMax) return;
    for (const task of this.#turns?.take() ?? this.tasks()) {
      const key = this.keyOf(task);
      if (this.#busy.has(key)) continue;
      void this.#run(task, key);
      if (this.#running >= this.tasksMax) return;
    }
  }

  /** Proposes a command to this shard. Rejects unless the command is applied. */
  protected proposeOwn(command: Parameters<RunningShard["proposeOwn"]>[0]): Promise<void> {
    return new Promise((resolve, reject) =>
      this.shard.proposeOwn(
        command,
        ({ kind }) => kind === "applied" ? resolve() : reject(new Error(kind)),
      )
    );
  }

  /** Whether the task with this key is running or waiting for a retry. */
  protected isBusy(key: unknown): boolean {
    return this.#busy.has(key);
  }

  /** Calls back once `isDone` returns true. */
  protected when(isDone: () => boolean, notify: Waiter): void {
    if (!this.#leading) return notify(false);
    if (isDone()) return notify(true);
    this.#waiting.add({ isDone, tell: notify });
  }

  /** Whether {@linkcode checkIn} has scheduled a check. */
  protected get isCheckScheduled(): boolean {
    return this.#timer !== undefined;
  }

  /** Schedules a check within `ms`. */
  protected checkIn(ms: number): void {
    const { clock } = this.host;
    const atMs = clock.monotonic() + ms;
    if (this.#isStopped || this.#checkAtMs <= atMs) return;
    this.#stopTimer();
    this.#checkAtMs = atMs;
    this.#timer = clock.setTimeout(() => {
      this.#stopTimer();
      this.check();
    }, ms);
  }

  /** Why the last attempt failed; `undefined` if it did not. */
  protected lastFailure(key: unknown): string | undefined {
    return this.#failures.get(key)?.reason;
  }

  /** How long every attempt has failed; 0 if the last one did not. */
  protected failedForMs(key: unknown): number {
    const failure = this.#failures.get(key);
    return failure === undefined ? 0 : this.host.clock.monotonic() - failure.sinceMs;
  }

  /** Clears a task's failure state after it has made progress. */
  protected clearFailure(key: unknown): void {
    this.#failures.delete(key);
  }

  async #run(task: T, key: unknown): Promise<void> {
    const { signal: term } = this.#term;
    this.#busy.add(key);
    this.#running++;
    try {
      await this.execute(task, term);
      this.clearFailure(key);
      this.#running--;
    } catch (error) {
      this.#running--;
      if (!term.aborted) {
        const pauseMs = Math.max(
          this.#recordFailure(task, key, messageOf(error)),
          error instanceof CostlyFailure ? error.pauseMs : 0,
        );
        // Another task can run during the delay.
        this.check();
        await sleep(this.host.clock, pauseMs, term).catch(() => {});
      }
    }
    this.#busy.delete(key);
    const isQueued = this.ended(task);
    this.check();
    // If `check()` did not restart the task, forget its failures.
    if (!isQueued && !this.#busy.has(key)) this.#failures.delete(key);
  }

  /** Records a failure. Returns the retry delay in milliseconds. */
  #recordFailure(task: T, key: unknown, reason: string): number {
    const { clock, random, log } = this.host;
    const nowMs = clock.monotonic();
    const taskFailure = this.#failures.getOrInsertComputed(key, () => {
      const backoff = this.retries && new Backoff(this.retries, random);
      return { backoff, sinceMs: nowMs, warnAtMs: nowMs + WARN_AFTER_MS, reason };
    });
    taskFailure.reason = reason;
    const isLong = nowMs >= taskFailure.warnAtMs;
    if (isLong) taskFailure.warnAtMs = Infinity;
    const fields = { shard: this.shard.id, ...this.fieldsOf(task), error: reason };
    log[isLong ? "warn" : "debug"](this.failureMessage, fields);
    return taskFailure.backoff?.next() ?? RETRY_MS;
  }

  #stopTimer(): void {
    if (this.#timer !== undefined) this.host.clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#checkAtMs = Infinity;
  }
}
