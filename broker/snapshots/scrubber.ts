/**
 * Verifies the segments that the snapshot covers in the background, because startup does not read
 * them. The first pass starts soon after the shard. Between passes, no timer runs.
 *
 * @module
 */

import type { Clock, TimerId } from "../../runtime/runtime.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { RunningShard } from "../common/running_shard.ts";
import type { SegmentRepair } from "./segment_repair.ts";

/** The read rate of all shards of a thread: 8 MB per second. */
const BYTES_PER_MS = 8_000;

/** Leaves the disk to the log replay and the election. */
const FIRST_PASS_MS = 2_000;

/** By thread: when the rate allows the next read. */
const nextReadMs = new WeakMap<Clock, number>();

export class Scrubber {
  /** The bytes verified by this process. */
  bytes = 0;
  /** When the last complete pass ended, in milliseconds since 1970. */
  endedAtMs: number | undefined;
  readonly #shard: RunningShard;
  readonly #host: ShardHost;
  readonly #repair: SegmentRepair;
  readonly #intervalMs: number;
  /** `Infinity` during a pass. */
  #dueMs: number;
  #timer: TimerId | undefined;

  /** @param intervalMs The pause between two passes. */
  constructor(shard: RunningShard, host: ShardHost, repair: SegmentRepair, intervalMs: number) {
    this.#shard = shard;
    this.#host = host;
    this.#repair = repair;
    this.#intervalMs = intervalMs;
    this.#dueMs = host.clock.monotonic() + Math.min(FIRST_PASS_MS, intervalMs);
  }

  /** Starts a pass if one is due. */
  check(): void {
    if (this.#host.clock.monotonic() < this.#dueMs || !this.#repair.isEnabled) return;
    this.#dueMs = Infinity;
    this.#step(this.#pass());
  }

  close(): void {
    if (this.#timer !== undefined) this.#host.clock.clearTimeout(this.#timer);
  }

  #step(pass: Generator<number, void>): void {
    if (this.#shard.isClosed) return;
    const { clock } = this.#host;
    try {
      const { done, value: bytes } = pass.next();
      const nowMs = clock.monotonic();
      if (done) {
        this.#dueMs = nowMs + this.#intervalMs;
        this.endedAtMs = clock.now();
        return;
      }
      this.bytes += bytes;
      const atMs = Math.max(nowMs, nextReadMs.get(clock) ?? 0) + bytes / BYTES_PER_MS;
      nextReadMs.set(clock, atMs);
      this.#timer = clock.setTimeout(() => this.#step(pass), atMs - nowMs);
    } catch (error) {
      this.#shard.failOnCorruption(error);
    }
  }

  *#pass(): Generator<number, void> {
    const { store } = this.#shard;
    const segments = store.coveredSegments;
    if (segments.length === 0) return;
    // A random start reaches every segment even if the node restarts before a pass ends.
    const start = Math.floor(this.#host.random() * segments.length);
    for (const segment of [...segments.slice(start), ...segments.slice(0, start)]) {
      try {
        yield* store.checkSegment(segment);
      } catch (error) {
        if (!this.#repair.report(error)) throw error;
      }
      yield 0;
    }
  }
}
