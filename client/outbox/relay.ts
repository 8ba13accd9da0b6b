/**
 * The outbox relay: moves rows from a table in the application's database to their queues.
 * docs/internals/design/database-outbox.md explains why each row is published once, and in order.
 *
 * ```text
 *  list the head row of each queue ─▶ claim ─▶ a round per queue: read ─▶ publish ─▶ delete
 * ```
 *
 * Rounds run concurrently, so a full queue does not delay the others (`round_scheduler.ts`).
 * Statements run one at a time, so the relay takes one connection from the application's pool.
 *
 * @module
 */

import { addAbortCallback, removeAbortCallback } from "../../lib/runtime/abort_signals.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { Backoff, NO_LONGER_NEEDED, sleep, untilAborted } from "../../lib/runtime/waiting.ts";
import type { ClientCore } from "../cluster/core.ts";
import type { ClientPart } from "../cluster/parts.ts";
import { Deadline } from "../common/deadline.ts";
import { ClientClosedError, RequestTimeoutError } from "../common/errors.ts";
import { FailureLog } from "../common/warnings.ts";
import type { Publisher } from "../publish/publisher.ts";
import { OutboxRound, type RoundHost } from "./outbox_round.ts";
import {
  noEffect,
  type OutboxHead,
  type OutboxRow,
  OutboxTable,
  PUBLISHED_ERROR,
  type RowError,
} from "./outbox_table.ts";
import {
  type CheckedRelayOptions,
  checkRelayOptions,
  type OutboxFailure,
  type Relay,
  type RelayOptions,
  type RelayReport,
} from "./relay_options.ts";
import { LISTED_MAX, RoundScheduler, type Slot, STALL_MS } from "./round_scheduler.ts";
import { DatabaseBusyError } from "./sqlite_guard.ts";
import type { RelayWatchingRuntime, WatchedRelay } from "./watched_relay.ts";
import { WindowShortener } from "./window_shortener.ts";

/** The most heads whose failed claims are remembered. */
const UNCLAIMED_MAX = 1_024;

/** A driver can wait forever on a dead connection. */
const STATEMENT_TIMEOUT_MS = 30_000;

const BACKOFF = { msMin: 50, msMax: 5_000, factor: 2 } as const;

/** For a locked SQLite database, in place of its busy timeout. */
const BUSY_BACKOFF = { msMin: 2, msMax: 100, factor: 2 } as const;

/** A timer can fire slightly before the database's clock reaches a row's `retry_at`. */
const RETRY_MARGIN_MS = 10;

/** Starts a relay; see `Client.relay()`. */
export function startRelay(
  core: ClientCore,
  publisher: (queue: string) => Publisher,
  options: RelayOptions,
): Relay {
  const checked = checkRelayOptions(options);
  if (core.isClosed || core.isShuttingDown) throw new ClientClosedError();
  const relay = new OutboxRelay(core, publisher, checked);
  const run = () => core.keepAlive.during(() => relay.run());
  return Object.assign(core.tracing?.detach(run) ?? run(), { wake: relay.wake });
}

class OutboxRelay implements ClientPart, RoundHost, WatchedRelay {
  readonly isDormant = true;
  statementCount = 0;
  #pendingStatements = 0;
  readonly #table: OutboxTable;
  readonly #shortener: WindowShortener;
  readonly #counts = { published: 0, failed: 0 };
  /** The running rounds, by queue. */
  readonly #rounds = new Map<string, Promise<void>>();
  readonly #scheduler = new RoundScheduler();
  /** With `drain`: the queues that were blocked. Their retries could keep each other going. */
  readonly #skipped = new Set<string>();
  /** Only in a test broker: the head of each queue that this relay has postponed. */
  #postponed: Map<string, RowError> | undefined;
  /** By token: when a head was first found available after a claim. */
  readonly #unclaimedAtMs = new Map<string, number>();
  /** With `drain`: the error of a statement that kept failing. */
  #failure: { readonly error: unknown } | undefined;
  /** Set if the table may have changed since the heads were last listed. */
  #mustList = true;
  #listedAtMs = -Infinity;
  #endPause: (() => void) | undefined;
  /** Set while a statement waits for a locked database. */
  #endBusyWait: (() => void) | undefined;
  #lastStatement: Promise<unknown> = Promise.resolve();
  readonly #log = new FailureLog();
  readonly #stopping = new AbortController();
  readonly #abandoned = new AbortController();
  readonly #done = Promise.withResolvers<void>();

  constructor(
    readonly core: ClientCore,
    readonly publisher: (queue: string) => Publisher,
    readonly options: CheckedRelayOptions,
  ) {
    this.#table = new OutboxTable(options.query, options.dialect, options.table);
    this.#shortener = new WindowShortener(({ id: partitionId, shard }, keys) => {
      const { graceMs: forMs, timeoutMs } = options;
      const request = { kind: "shortenWindows", partitionId, keys, forMs } as const;
      const wait = { timeoutMs, signal: this.abandoned };
      return core.shards.request("shorten deduplication windows", request, wait, shard);
    });
  }

  get abandoned(): AbortSignal {
    return this.#abandoned.signal;
  }

  get isQuerying(): boolean {
    return this.#pendingStatements > 0 && this.#endBusyWait === undefined;
  }

  readonly wake = (): void => {
    this.#mustList = true;
    this.#endPause?.();
    this.#endBusyWait?.();
    this.#endBusyWait = undefined;
  };

  retryBlocked(): void {
    const heads = [...this.#postponed?.values() ?? []];
    if (heads.length === 0 || this.#stopping.signal.aborted) return;
    this.#postponed!.clear();
    this.#execute(() => this.#table.resume(heads)).then(this.wake, (error) => this.#report(error));
  }

  async run(): Promise<RelayReport> {
    const { signal } = this.options;
    if (signal?.aborted) return this.#counts;
    const onAbort = () => void this.shutDown(Infinity);
    addAbortCallback(signal, onAbort);
    this.core.parts.add(this);
    const runtime: RelayWatchingRuntime = this.core.runtime;
    if (runtime.watchRelay !== undefined && !this.options.drain) this.#postponed = new Map();
    runtime.watchRelay?.(this, this.#done.promise);
    try {
      await this.#poll();
    } finally {
      void this.shutDown(Infinity);
      await Promise.all(this.#rounds.values());
      await this.#shortener.settled();
      this.abandon();
      removeAbortCallback(signal, onAbort);
      this.core.parts.delete(this);
      this.#done.resolve();
    }
    if (this.#failure !== undefined) throw this.#failure.error;
    return this.#counts;
  }

  isBusy(): boolean {
    return true;
  }

  sweep(): void {}

  shutDown(timeoutMs: number): Promise<void> {
    this.#stopping.abort(NO_LONGER_NEEDED);
    this.wake();
    // Long enough for a publish to time out, and for its error to be recorded.
    const graceMs = Math.min(timeoutMs, 2 * this.options.timeoutMs);
    sleep(this.core.runtime.clock, graceMs, this.abandoned).then(() => this.abandon(), () => {});
    return this.#done.promise;
  }

  finish(): Promise<void> {
    return this.#done.promise;
  }

  abandon(): void {
    this.#stopping.abort(NO_LONGER_NEEDED);
    this.#abandoned.abort(new Error("The relay stopped before it had finished its claimed rows"));
    this.wake();
  }

  async #poll(): Promise<void> {
    const { clock, random } = this.core.runtime;
    const backoff = new Backoff(BACKOFF, random);
    const { signal: stopping } = this.#stopping;
    while (!stopping.aborted) {
      try {
        if (this.#shouldList) await this.#list();
        const heads = stopping.aborted ? [] : this.#scheduler.take(this.core.nowMs);
        if (heads.length > 0) await this.#startRounds(heads);
        backoff.reset();
        if (heads.length > 0) {
          // With a synchronous driver, starting many rounds would not yield to the event loop.
          if (!this.#scheduler.isEmpty) await sleep(clock, 0);
        } else if (!this.#shouldList && !stopping.aborted) {
          if (this.options.drain && this.#rounds.size === 0) return;
          await this.#pause();
        }
      } catch (error) {
        if (stopping.aborted && error instanceof DatabaseBusyError) return;
        if (this.options.drain && !stopping.aborted) throw error;
        this.#report(error);
        this.#scheduler.update([]);
        this.#mustList = true;
        await sleep(clock, backoff.next(), stopping).catch(() => {});
      }
    }
  }

  /** A listing costs a lookup per queue, so waiting heads are used up first, for a limited time. */
  get #shouldList(): boolean {
    if (this.#mustList && !this.#scheduler.hasUntried) return true;
    return !this.#scheduler.isEmpty && this.core.nowMs - this.#listedAtMs >= STALL_MS;
  }

  async #list(): Promise<void> {
    this.#mustList = false;
    this.#shortener.tables.sweep(this.core.nowMs);
    const list = () => this.#table.heads(LISTED_MAX + this.#skipped.size);
    const heads = await this.#execute(list, this.#stopping.signal);
    this.#listedAtMs = this.core.nowMs;
    this.#scheduler.update(
      heads.filter(({ queue }) => !this.#rounds.has(queue) && !this.#skipped.has(queue)),
    );
  }

  /** Waits for the next poll, a free slot or `wake()`. */
  async #pause(): Promise<void> {
    const { clock } = this.core.runtime;
    const { pollMs } = this.options;
    const ms = this.#scheduler.hasUntried ? Math.min(pollMs, STALL_MS) : pollMs;
    const timer = clock.setTimeout(this.wake, ms);
    await new Promise<void>((resolve) => this.#endPause = resolve);
    clock.clearTimeout(timer);
  }

  async #startRounds(heads: readonly OutboxHead[]): Promise<void> {
    const claim = () => this.#table.claim(heads, this.options.leaseMs);
    const claimed = await this.#execute(claim, this.#stopping.signal);
    for (const head of claimed) {
      this.#unclaimedAtMs.delete(head.token);
      this.#postponed?.delete(head.queue);
      const slot = this.#scheduler.start(head, this.core.nowMs);
      const round = this.#runRound(head, slot)
        .catch((error) => this.#roundFailed(error))
        .then((isBlocked) => {
          this.#scheduler.end(slot);
          this.#rounds.delete(head.queue);
          // A blocked queue has no new head to list.
          if (isBlocked && !this.#scheduler.isEmpty) this.#endPause?.();
          else this.wake();
        });
      this.#rounds.set(head.queue, round);
    }
    const missed = heads.filter((head) => !claimed.includes(head));
    if (missed.length > 0) await this.#reportUnclaimed(missed);
  }

  /** Reports heads that no relay can claim. Another relay's claim locks a row only briefly. */
  async #reportUnclaimed(missed: readonly OutboxHead[]): Promise<void> {
    const unclaimed = await this.#execute(() => this.#table.unclaimed(missed));
    const { nowMs } = this.core;
    if (this.#unclaimedAtMs.size > UNCLAIMED_MAX) this.#unclaimedAtMs.clear();
    for (const head of missed) {
      const { token, queue } = head;
      const sinceMs = this.#unclaimedAtMs.get(token) ?? nowMs;
      this.#unclaimedAtMs.delete(token);
      if (!unclaimed.includes(head)) continue;
      if (!this.options.drain && nowMs - sinceMs < this.options.timeoutMs) {
        this.#unclaimedAtMs.set(token, sinceMs);
        continue;
      }
      const error = new Error(
        `Cannot claim the oldest row of queue ${JSON.stringify(queue)}: another transaction ` +
          `has locked it, or ${noEffect("UPDATE")}`,
      );
      this.#report(error, { token, queue, willRetry: true });
    }
  }

  #roundFailed(error: unknown): void {
    if (!this.options.drain || this.#stopping.signal.aborted) return this.#report(error);
    this.#failure = { error };
    this.#stopping.abort(NO_LONGER_NEEDED);
  }

  /** Returns whether the queue is blocked. */
  async #runRound(head: OutboxHead, slot: Slot): Promise<boolean> {
    const { queue } = head;
    const table = this.#table;
    if (head.wasClaimed || head.attempts > 0) this.#shortener.contested(queue);
    const size = this.#scheduler.sizeOf(slot);
    const countMax = Math.min(size.rows, this.options.batchSize);
    const { round, rows } = await this.#retry(async () => {
      const round = new OutboxRound(this, head);
      return { round, rows: await table.read(head, countMax, size.bytes) };
    });
    const bytes = rows.reduce((sum, row) => sum + row.bytes, 0);
    if (this.#scheduler.shrink(slot, { rows: rows.length, bytes })) this.#endPause?.();
    await round.publish(rows);
    const { published, invalid, blocked } = round;
    this.#counts.published += published.length;
    const kept = published.length === 0 ? [] : await this.#delete(published);
    const { leaseMs, uniqueForMs, graceMs } = this.options;
    if (kept.length > 0 || blocked !== undefined || round.ageMs >= leaseMs) {
      this.#shortener.contested(queue);
    } else if (graceMs < uniqueForMs) this.#shortener.deleted(queue, round.stored);
    for (const { token } of kept) {
      // A row that stays pending would be published again after each deduplication window.
      const error = new Error(
        `${PUBLISHED_ERROR} and must not be retried, but ${noEffect("DELETE")}`,
      );
      invalid.push({ token, error });
    }
    if (invalid.length > 0) await this.#retry(() => table.fail(invalid));
    this.#counts.failed += invalid.length;
    for (const { token, error } of invalid) this.#report(error, { token, queue, willRetry: false });
    if (blocked !== undefined) {
      if (this.options.drain) this.#skipped.add(queue);
      const { msMin, msMax, factor } = BACKOFF;
      const delayMs = Math.min(msMin * factor ** Number(head.attempts), msMax);
      await this.#retry(() => table.postpone(blocked, delayMs));
      this.#postponed?.set(queue, blocked);
      if (!this.options.drain && delayMs < this.options.pollMs) {
        const { clock } = this.core.runtime;
        sleep(clock, delayMs + RETRY_MARGIN_MS, this.#stopping.signal).then(this.wake, () => {});
      }
      this.#report(blocked.error, { token: blocked.token, queue, willRetry: true });
    }
    // With a synchronous driver, a run of invalid rows would never yield to the event loop.
    if (published.length === 0) await sleep(this.core.runtime.clock, 0);
    return blocked !== undefined;
  }

  /** Deletes published rows, and returns those that the database has kept without an error. */
  #delete(rows: readonly OutboxRow[]): Promise<OutboxRow[]> {
    return this.#retry(() => this.#table.delete(rows), (cause) => {
      // This also renews the claim, so that no other relay publishes the rows again.
      const error = `Cannot delete published rows, starting with this one: ${messageOf(cause)}`;
      return this.#table.postpone({ token: rows[0]!.token, error }, this.options.leaseMs);
    });
  }

  /**
   * Repeats a statement until it succeeds, or with `drain` for `timeoutMs`. The round keeps its
   * queue meanwhile, so this relay does not publish a confirmed row again, however long the
   * database is down.
   *
   * @param record A statement that stores the error. Its own failure is ignored.
   */
  async #retry<T>(
    statement: () => Promise<T>,
    record?: (error: unknown) => Promise<void>,
  ): Promise<T> {
    const untilMs = this.options.drain ? this.core.nowMs + this.options.timeoutMs : Infinity;
    const { clock, random } = this.core.runtime;
    const backoff = new Backoff(BACKOFF, random);
    for (;;) {
      try {
        return await this.#execute(statement);
      } catch (error) {
        this.abandoned.throwIfAborted();
        if (this.core.nowMs > untilMs) throw error;
        this.#report(error);
        if (record !== undefined) await this.#execute(() => record(error)).catch(() => {});
        await sleep(clock, backoff.next(), this.abandoned);
      }
    }
  }

  /**
   * Runs a statement after the previous one has finished or timed out.
   *
   * @param until Ends the wait for a locked database.
   */
  #execute<T>(statement: () => Promise<T>, until = this.abandoned): Promise<T> {
    this.#pendingStatements++;
    const result = this.#lastStatement.then(async () => {
      this.abandoned.throwIfAborted();
      const { clock } = this.core.runtime;
      const deadline = new Deadline(clock, STATEMENT_TIMEOUT_MS, NO_LONGER_NEEDED, this.abandoned);
      try {
        const run = () =>
          deadline.during((signal) => this.#runWhenUnlocked(statement, signal, until));
        return await (this.core.tracing?.suppress(run) ?? run());
      } catch (error) {
        if (error !== NO_LONGER_NEEDED) throw error;
        const what = `query table ${this.options.table}`;
        throw new RequestTimeoutError(what, STATEMENT_TIMEOUT_MS, { maybeApplied: true });
      }
    });
    this.#lastStatement = result.then(() => this.statementCount++, () => {})
      .then(() => this.#pendingStatements--);
    return result;
  }

  /**
   * Repeats a statement while the database is locked, without reporting that before the deadline.
   */
  async #runWhenUnlocked<T>(
    statement: () => Promise<T>,
    deadline: AbortSignal,
    until: AbortSignal,
  ): Promise<T> {
    const { clock, random } = this.core.runtime;
    const backoff = new Backoff(BUSY_BACKOFF, random);
    for (;;) {
      try {
        return await untilAborted(statement(), deadline);
      } catch (error) {
        if (!(error instanceof DatabaseBusyError) || until.aborted) throw error;
        const { promise, resolve } = Promise.withResolvers<void>();
        const timer = clock.setTimeout(this.#endBusyWait = resolve, backoff.next());
        await promise;
        clock.clearTimeout(timer);
        this.#endBusyWait = undefined;
        if (deadline.aborted) throw error;
      }
    }
  }

  #report(error: unknown, row?: OutboxFailure): void {
    const { onError } = this.options;
    if (onError === undefined) return this.#warn(error, row);
    new Promise((resolve) => resolve(onError(error, row))).catch((thrown) => this.#warn(thrown));
  }

  #warn(error: unknown, row?: OutboxFailure): void {
    const where = row === undefined ? "" : `, row ${row.token}`;
    const { table } = this.options;
    this.#log.add(this.core.nowMs, () => `relay of table ${table}${where}: ${messageOf(error)}`);
  }
}
