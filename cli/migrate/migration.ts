/**
 * Runs the moves of all queues, a few at a time, and decides when they are done.
 *
 * @module
 */

import type { Clock } from "../../lib/runtime/runtime.ts";
import { forEachConcurrently } from "../../lib/runtime/waiting.ts";
import { sleep } from "../terminal/waiting.ts";
import type { Obstacle } from "./move_state.ts";
import type { QueueMove } from "./queue_move.ts";

export interface MigrationOptions {
  readonly clock: Clock;
  /** Whether to go on until the signal, and to wait for obstacles without a limit. */
  readonly follow: boolean;
  /** How long a queue may make no progress. */
  readonly timeoutMs: number;
  /** Ends the migration after the messages in flight. */
  readonly signal: AbortSignal;
  /** Called once when a queue has had an obstacle for a while. */
  onWait(move: QueueMove): void;
  /** Called once when a queue stops because of a problem. */
  onStop(move: QueueMove): void;
}

export const CONCURRENCY = 8;

/** Queues that wait keep their connection and messages. Above these totals, no other starts. */
const HOLDERS_MAX = 100;
const BUFFERED_BYTES_MAX = 64 * 1024 * 1024;

const POLL_MS = 100;
const REPORT_WAIT_MS = 3_000;

/** A delay queue's messages expire a little after their TTL. */
const EXPIRY_LAG_MS = 5_000;

interface Wait {
  readonly sinceMs: number;
  isReported: boolean;
}

export class Migration {
  readonly #moves: readonly QueueMove[];
  readonly #options: MigrationOptions;
  readonly #waits = new Map<QueueMove, Wait>();
  /** When each idle queue is polled next. */
  readonly #dueMs = new Map<QueueMove, number>();
  readonly #holders = new Set<QueueMove>();

  constructor(moves: readonly QueueMove[], options: MigrationOptions) {
    this.#moves = moves;
    this.#options = options;
  }

  /** Afterward, every move has stopped, and can be counted. */
  async run(): Promise<void> {
    const { follow, signal } = this.#options;
    // The second sweep moves what arrived during the first, such as the dead letters of delay
    // queues.
    for (const isLast of [false, true]) {
      for (const move of this.#moves) move.apply({ kind: "restarted" });
      this.#dueMs.clear();
      await this.#sweep((move) =>
        !follow &&
        (move.isCaughtUp || this.#hasOutlastedTtl(move) || isLast && !!move.queue.isDelayQueue)
      );
    }
    if (signal.aborted) {
      await Promise.all(Array.from(this.#holders, (move) => move.step(() => true)));
    }
    await Promise.all(this.#moves.map((move) => move.stop()));
  }

  async #sweep(isDone: (move: QueueMove) => boolean): Promise<void> {
    const { clock, signal } = this.#options;
    for (let open = this.#moves; !signal.aborted;) {
      open = open.filter((move) => move.state.problem === undefined && !isDone(move));
      if (open.length === 0) return;
      const nowMs = clock.monotonic();
      const due = open.filter((move) => (this.#dueMs.get(move) ?? 0) <= nowMs);
      if (due.length === 0) await sleep(POLL_MS / 4, signal, clock);
      await forEachConcurrently(CONCURRENCY, due, (move) => this.#step(move, open.length));
    }
  }

  async #step(move: QueueMove, openCount: number): Promise<void> {
    const { clock, signal, onStop } = this.#options;
    if (signal.aborted) return;
    const { moved } = move.state;
    if (this.#holders.has(move) || this.#mayStartAnother) {
      await move.step(() => signal.aborted);
      const { obstacle, problem } = move.state;
      if (move.state.moved > moved || obstacle === undefined) this.#waits.delete(move);
      if (obstacle !== undefined && problem === undefined) await this.#noteWait(move, obstacle);
    }
    if (move.state.problem !== undefined) onStop(move);
    if (move.bufferedBytes === undefined) this.#holders.delete(move);
    else this.#holders.add(move);
    // Many idle queues are polled less often, so that they cost the brokers little.
    const pauseMs = move.state.moved > moved ? 0 : Math.max(POLL_MS, 2 * openCount);
    this.#dueMs.set(move, clock.monotonic() + pauseMs);
  }

  get #mayStartAnother(): boolean {
    const bytes = this.#holders.values().reduce((sum, move) => sum + (move.bufferedBytes ?? 0), 0);
    return this.#holders.size < HOLDERS_MAX && bytes < BUFFERED_BYTES_MAX;
  }

  async #noteWait(move: QueueMove, { kind, text }: Obstacle): Promise<void> {
    const { clock, follow, timeoutMs, onWait } = this.#options;
    const wait = this.#waits.getOrInsert(move, { sinceMs: clock.monotonic(), isReported: false });
    const waitedMs = clock.monotonic() - wait.sinceMs;
    if (waitedMs >= timeoutMs && !follow && kind !== "expiring") return await move.stop(text);
    if (waitedMs < REPORT_WAIT_MS || wait.isReported) return;
    wait.isReported = true;
    onWait(move);
  }

  /** A delay queue that still receives messages never becomes empty. */
  #hasOutlastedTtl(move: QueueMove): boolean {
    const { sinceMs = Infinity } = this.#waits.get(move) ?? {};
    const { obstacle, initial: { ttlMs = 0 } = {} } = move.state;
    return obstacle?.kind === "expiring" && ttlMs > 0 &&
      this.#options.clock.monotonic() - sinceMs > ttlMs + EXPIRY_LAG_MS;
  }
}
