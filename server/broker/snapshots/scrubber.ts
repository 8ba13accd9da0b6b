/**
 * Verifies in the background everything that a restart or a delivery would need, while the state in
 * memory can still repair it. There are two passes, and no timer runs between them:
 *
 * - the segments that the snapshot covers, soon after the start, because startup does not read
 *   them;
 * - all other files, and that the covered segments exist. This is little data, so it repeats often.
 *
 * @module
 */

import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import { CorruptFileError } from "../../../storage/mod.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { SegmentRepair } from "./segment_repair.ts";

export const FILE_REPLACED = "Replaced a corrupt or missing file; check the disk";

/** The read rate of all shards of a thread: 8 MB per second. */
const BYTES_PER_MS = 8_000;

/** Leaves the disk to the log replay and the election. */
const FIRST_PASS_MS = 2_000;

/** The pause after a pass over the recent files, at least, and relative to its duration. */
const RECENT_PAUSE_MS = 60_000;
const RECENT_PAUSE_FACTOR = 100;

/** How often a shard that writes checks that its file exists. Each check is a system call. */
const PRESENCE_MS = 10;

/** By thread: when the rate allows the next read. */
const nextReadMs = new WeakMap<Clock, number>();

interface Pass {
  /** Yields the bytes of each step. */
  steps(): Generator<number, void>;
  /** Returns the pause until the next pass. */
  ended(tookMs: number): number;
  /** `Infinity` while it runs. */
  dueMs: number;
  timer?: TimerId;
}

export class Scrubber {
  /** The bytes verified by this process. */
  bytes = 0;
  /** When the last complete pass over the covered segments ended, in milliseconds since 1970. */
  endedAtMs: number | undefined;
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  readonly #repair: SegmentRepair;
  readonly #scrubShared: (() => Promise<string[]>) | undefined;
  readonly #passes: readonly Pass[];
  #presentAtMs = -Infinity;

  /**
   * @param intervalMs The pause between two passes over the covered segments.
   * @param scrubShared Repairs the files that belong to no shard, and returns their paths.
   */
  constructor(
    shard: RunningShard,
    host: ShardHost,
    repair: SegmentRepair,
    intervalMs: number,
    scrubShared?: () => Promise<string[]>,
  ) {
    this.#shard = shard;
    this.#host = host;
    this.#repair = repair;
    this.#scrubShared = scrubShared;
    const nowMs = host.clock.monotonic();
    this.#passes = [{
      steps: () => this.#coveredSegments(),
      ended: () => {
        this.endedAtMs = host.clock.now();
        return intervalMs;
      },
      dueMs: nowMs + Math.min(FIRST_PASS_MS, intervalMs),
    }, {
      steps: () => this.#recentFiles(),
      ended: (ms) => Math.min(intervalMs, Math.max(RECENT_PAUSE_MS, RECENT_PAUSE_FACTOR * ms)),
      dueMs: nowMs + Math.min(RECENT_PAUSE_MS, intervalMs),
    }];
  }

  /** Starts the passes that are due. */
  check(): void {
    const nowMs = this.#host.clock.monotonic();
    for (const pass of this.#passes) {
      if (nowMs < pass.dueMs || !this.#repair.isEnabled) continue;
      pass.dueMs = Infinity;
      this.#step(pass, pass.steps(), nowMs);
    }
  }

  /** Call before a write that began at `nowMs` counts as durable. May close the shard. */
  written(nowMs: number): void {
    if (nowMs - this.#presentAtMs < PRESENCE_MS) return;
    this.#presentAtMs = nowMs;
    try {
      this.#shard.store.checkPresence();
    } catch (error) {
      this.#shard.failOnCorruption(error);
    }
  }

  close(): void {
    for (const { timer } of this.#passes) {
      if (timer !== undefined) this.#host.clock.clearTimeout(timer);
    }
  }

  #step(pass: Pass, steps: Generator<number, void>, startMs: number): void {
    if (this.#shard.isClosed) return;
    const { clock } = this.#host;
    try {
      const { done, value: bytes } = steps.next();
      const nowMs = clock.monotonic();
      if (done) return void (pass.dueMs = nowMs + pass.ended(nowMs - startMs));
      this.bytes += bytes;
      const atMs = Math.max(nowMs, nextReadMs.get(clock) ?? 0) + bytes / BYTES_PER_MS;
      nextReadMs.set(clock, atMs);
      pass.timer = clock.setTimeout(() => this.#step(pass, steps, startMs), atMs - nowMs);
    } catch (error) {
      this.#shard.failOnCorruption(error);
    }
  }

  *#coveredSegments(): Generator<number, void> {
    const { store } = this.#shard;
    const segments = store.coveredSegments;
    if (segments.length === 0) return;
    // A random start reaches every segment even if the node restarts before a pass ends.
    const start = Math.floor(this.#host.random() * segments.length);
    for (const segment of [...segments.slice(start), ...segments.slice(0, start)]) {
      yield* this.#reporting(store.checkSegment(segment));
    }
  }

  *#recentFiles(): Generator<number, void> {
    const shard = this.#shard;
    const { store } = shard;
    // First, so that nothing is written to a directory that was emptied.
    const { deletion } = store;
    if (deletion !== undefined) throw deletion;
    this.written(this.#host.clock.monotonic());
    if (shard.isClosed) return;
    this.#restoreSmallFiles().catch((error) => shard.failOnCorruption(error));
    for (const { path } of store.missingSegments) {
      this.#repair.report(new CorruptFileError(path, "it is missing"));
    }
    yield* this.#reporting(store.checkSnapshot());
    const lastIndex = Math.min(shard.machine.appliedIndex, store.durableIndex);
    const firstIndex = (store.coveredSegments.at(-1)?.lastIndex ?? 0) + 1;
    for (const segment of store.segments) {
      // A later segment may not be on disk yet.
      const isWritten = segment.firstIndex <= lastIndex || segment.path === store.activePath;
      if (segment.firstIndex < firstIndex || !isWritten) continue;
      yield* this.#reporting(store.checkSegment(segment, Math.min(lastIndex, segment.lastIndex)));
    }
  }

  async #restoreSmallFiles(): Promise<void> {
    const { id: shard, store } = this.#shard;
    const own = await store.restoreSmallFiles();
    const shared = this.#shard.isClosed ? [] : await this.#scrubShared?.() ?? [];
    for (const path of [...own, ...shared]) {
      this.#host.log.error(FILE_REPLACED, { shard, path });
    }
  }

  *#reporting(steps: Generator<number, void>): Generator<number, void> {
    try {
      yield* steps;
    } catch (error) {
      if (!this.#repair.report(error)) throw error;
    }
    yield 0;
  }
}
