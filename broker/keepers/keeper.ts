/**
 * What all keepers have in common.
 *
 * A keeper runs beside the leader of a shard, and carries out what the state of the shard asks for. The state asks for
 * a task until that is done. So a keeper has to remember nothing: every step may happen twice, and a new leader just
 * begins with all that its own state asks for.
 *
 * It looks for tasks when the shard has begun its term, after each turn of the shard, and when a task has ended. One
 * that has failed is looked for again after a pause.
 *
 * A keeper of its own kind says which tasks there are, and carries them out; `broker/shard/shard_keepers.ts` makes it.
 *
 * @module
 */

import type { TimerId } from "../../runtime/runtime.ts";
import { messageOf } from "../../runtime/thrown.ts";
import { Backoff, type BackoffOptions, sleep } from "../../runtime/waiting.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { LogFields } from "../common/logger.ts";
import type { RunningShard } from "../common/running_shard.ts";

/** Told `true` when all is as awaited, and `false` when this node stopped leading before. */
export type Waiter = (isDone: boolean) => void;

/** Why a task is not done yet. */
interface Trouble {
  readonly backoff: Backoff | undefined;
  /** When the log is to say so to people. */
  tellAtMs: number;
  reason: string;
}

/** The pause before a task is tried again that somebody may wait for, in milliseconds. */
const RETRY_MS = 50;

/** If a task fails for longer than this, the log has a warning, once; in milliseconds. */
const PATIENCE_MS = 10_000;

/** A keeper of one shard; idle unless this node leads it. `T` says what a task is. */
export abstract class Keeper<T> {
  protected readonly shard: RunningShard;
  protected readonly host: ShardHost;
  /** What the log says of a task that has failed. */
  protected abstract readonly failure: string;
  /** How many tasks are under way at a time. */
  protected readonly tasksMax: number = Infinity;
  /** Pauses before a task that has failed is tried again. Where somebody may wait for it, they do not grow. */
  protected readonly retries: BackoffOptions | undefined;
  /** What is being worked on, or will be after a pause. */
  readonly #busy = new Set<unknown>();
  readonly #troubles = new Map<unknown, Trouble>();
  readonly #waiting = new Set<{ readonly isDone: () => boolean; readonly tell: Waiter }>();
  #underWay = 0;
  #leading = false;
  #term = new AbortController();
  #timer: TimerId | undefined;
  /** When the timer ends, in monotonic time. */
  #lookAtMs = Infinity;

  constructor(shard: RunningShard, host: ShardHost) {
    this.shard = shard;
    this.host = host;
  }

  /** What the state asks for now, the most urgent first. Called often: costs next to nothing if there is nothing. */
  protected abstract tasks(): Iterable<T>;

  /** Does a task, or a part of it. If it throws, that is tried again. `term` ends when this node leads no longer. */
  protected abstract carryOut(task: T, term: AbortSignal): Promise<void>;

  /** What a task is about: there is one at a time for each. */
  protected keyOf(task: T): unknown {
    return task;
  }

  /** What the log says of a task besides. */
  protected fieldsOf(_task: T): LogFields {
    return {};
  }

  /** Whether this node leads the shard, and its state is current. */
  protected get leading(): boolean {
    return this.#leading;
  }

  /** Whether the keeper has to look for tasks. */
  protected get isOnDuty(): boolean {
    return this.#leading;
  }

  /** This node begins or ceases to lead the shard. */
  lead(leading: boolean): void {
    this.#leading = leading;
    this.#term.abort("This node does not lead the shard any more");
    this.#term = new AbortController();
    this.#troubles.clear();
    this.#stopTimer();
    if (leading) return this.check();
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const { tell } of waiting) tell(false);
  }

  /** A turn of the shard is over: there may be something to do. */
  check(): void {
    if (!this.isOnDuty) return;
    for (const one of this.#waiting) {
      if (one.isDone() && this.#waiting.delete(one)) one.tell(true);
    }
    if (this.#underWay >= this.tasksMax) return;
    for (const task of this.tasks()) {
      const key = this.keyOf(task);
      if (this.#busy.has(key)) continue;
      void this.#pursue(task, key);
      if (this.#underWay >= this.tasksMax) return;
    }
  }

  /** Calls back when all is as awaited. */
  protected when(isDone: () => boolean, tell: Waiter): void {
    if (!this.#leading) return tell(false);
    if (isDone()) return tell(true);
    this.#waiting.add({ isDone, tell });
  }

  /** Whether {@linkcode lookIn} has set the timer for a look. */
  protected get willLook(): boolean {
    return this.#timer !== undefined;
  }

  /** Has the keeper look for tasks after so long at the latest. */
  protected lookIn(ms: number): void {
    const { clock } = this.host;
    const atMs = clock.monotonic() + ms;
    if (this.#lookAtMs <= atMs) return;
    this.#stopTimer();
    this.#lookAtMs = atMs;
    this.#timer = clock.setTimeout(() => {
      this.#stopTimer();
      this.check();
    }, ms);
  }

  /** Why the last attempt has failed; `undefined` if it has not. */
  protected obstacle(key: unknown): string | undefined {
    return this.#troubles.get(key)?.reason;
  }

  /** A part of a task is done: what was in the way is no more. */
  protected goesOn(key: unknown): void {
    this.#troubles.delete(key);
  }

  async #pursue(task: T, key: unknown): Promise<void> {
    const { signal: term } = this.#term;
    this.#busy.add(key);
    this.#underWay++;
    try {
      await this.carryOut(task, term);
      this.goesOn(key);
      this.#underWay--;
    } catch (error) {
      this.#underWay--;
      if (!term.aborted) {
        const pauseMs = this.#hasFailed(task, key, messageOf(error));
        // Another task can have its turn during the pause.
        this.check();
        await sleep(this.host.clock, pauseMs, term).catch(() => {});
      }
    }
    this.#busy.delete(key);
    this.check();
    // Nobody asks for it any more.
    if (!this.#busy.has(key)) this.#troubles.delete(key);
  }

  /** Notes a failure. Returns how long to wait before the next attempt, in milliseconds. */
  #hasFailed(task: T, key: unknown, reason: string): number {
    const { clock, random, log } = this.host;
    const nowMs = clock.monotonic();
    let trouble = this.#troubles.get(key);
    if (trouble === undefined) {
      const backoff = this.retries && new Backoff(this.retries, random);
      this.#troubles.set(key, trouble = { backoff, tellAtMs: nowMs + PATIENCE_MS, reason });
    }
    trouble.reason = reason;
    const isLong = nowMs >= trouble.tellAtMs;
    if (isLong) trouble.tellAtMs = Infinity;
    const fields = { shard: this.shard.id, ...this.fieldsOf(task), error: reason };
    log[isLong ? "warn" : "debug"](this.failure, fields);
    return trouble.backoff?.next() ?? RETRY_MS;
  }

  #stopTimer(): void {
    if (this.#timer !== undefined) this.host.clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#lookAtMs = Infinity;
  }
}
