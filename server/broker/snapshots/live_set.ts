/**
 * Computes the live set: the log entries that a shard's state machine still references. The store
 * keeps those, and may drop all others.
 *
 * @module
 */

import { LiveEntries, type ShardMachine, type SnapshotPart } from "../../queue/mod.ts";
import type { FoundMessages } from "../../queue/partition/live_entries.ts";
import {
  type ArchivedSegment,
  estimateLiveBytes,
  IndexSet,
  type ShardStore,
} from "../../../storage/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { Slices } from "../common/slices.ts";
import { PartlyLiveEntries } from "./partly_live_entries.ts";

/** The live set of a larger snapshot would delay startup noticeably. */
const AT_ONCE_BYTES_MAX = 1 << 20;

/**
 * The minimum time from a snapshot, or from a measurement of a backlog, to the next measurement.
 */
const BACKLOG_CHECK_MS = 30_000;

/** Measurements of a backlog take at most this fraction of the time. */
const BACKLOG_TIME_FRACTION_MAX = 1 / 50;

/** Builds the live set from the parts of a snapshot while they are written. */
export class LiveSetBuilder {
  readonly set: IndexSet = new IndexSet();
  readonly #partly = new PartlyLiveEntries();
  readonly #entries: LiveEntries;

  constructor(foundMessages?: FoundMessages) {
    this.#entries = new LiveEntries(
      (index) => this.set.add(index) || this.#partly.shared.add(index),
      (index, positions, count) => {
        this.#partly.add(index, positions, count);
        this.set.partly = this.#partly;
      },
      foundMessages,
    );
  }

  /** Yields the parts unchanged, and records the entries that they reference. */
  *watch(parts: Iterable<SnapshotPart>): Generator<SnapshotPart> {
    for (const part of parts) {
      if (part.kind === "shard") this.#partly.snapshotIndex = part.appliedIndex;
      this.#entries.take(part);
      yield part;
    }
    this.#entries.end();
  }

  /**
   * Does about a millisecond of pending work, and returns whether there was any. The set is
   * complete when all parts have been yielded and no work is left.
   */
  step(): boolean {
    return this.#entries.step();
  }
}

/** Computes a state machine's live set synchronously. */
export function liveSetOf(machine: ShardMachine): IndexSet {
  const builder = new LiveSetBuilder();
  for (const _ of builder.watch(machine.capture().parts())) while (builder.step());
  while (builder.step());
  return builder.set;
}

/**
 * Gives the store the live set of the snapshot that `machine` was just restored from. For a large
 * one this happens in the background, and a promise is returned. Until it resolves, the store
 * neither rewrites segments nor sends the snapshot.
 *
 * @throws {CorruptFileError} If the log lacks an entry of the set.
 */
export function loadLiveSet(
  shard: { readonly store: ShardStore; readonly machine: ShardMachine; readonly isClosed: boolean },
  clock: Clock,
): Promise<void> | undefined {
  const { store, machine } = shard;
  const snapshot = store.storedSnapshot;
  if (snapshot === undefined) return undefined;
  if (snapshot.bytes <= AT_ONCE_BYTES_MAX) return void store.setLive(liveSetOf(machine));
  const isNeeded = () => !shard.isClosed && store.storedSnapshot === snapshot;
  const capture = machine.capture();
  function* parts(): Generator<SnapshotPart> {
    for (const part of capture.parts()) {
      if (!isNeeded()) return;
      yield part;
    }
  }
  return gatherLiveSet(parts(), new Slices(clock)).then((live) => {
    if (isNeeded()) store.setLive(live);
  });
}

/** Computes the live set of captured parts in time slices. */
export async function gatherLiveSet(
  parts: Iterable<SnapshotPart>,
  slices: Slices,
): Promise<IndexSet> {
  const builder = new LiveSetBuilder();
  for (const _ of builder.watch(parts)) {
    do await slices.step(); while (builder.step());
  }
  while (builder.step()) await slices.step();
  return builder.set;
}

/** Estimates the size of a live set's entries, in time slices. */
export async function liveBytesIn(
  segments: readonly ArchivedSegment[],
  live: IndexSet,
  slices: Slices,
): Promise<number> {
  let bytes = 0;
  for (const segment of live.size === 0 ? [] : segments) {
    const liveBytes = estimateLiveBytes(segment, live);
    bytes += liveBytes;
    if (liveBytes > 0) await slices.step();
  }
  return bytes;
}

/**
 * Detects that half of the bytes that the snapshot keeps, and at least `bytesMin`, are no longer
 * needed. Acks and purges add so little to the log that no snapshot might ever free that space.
 */
export class EndedBacklog {
  readonly #store: ShardStore;
  readonly #clock: Clock;
  readonly #bytesMin: number;
  /** The index of the last snapshot whose backlog has ended. */
  #endedIndex = -1;
  #measuredIndex = 0;
  #measureAtMs = 0;

  constructor(store: ShardStore, clock: Clock, bytesMin: number) {
    this.#store = store;
    this.#clock = clock;
    this.#bytesMin = bytesMin;
  }

  get hasEnded(): boolean {
    return this.#endedIndex === this.#store.storedSnapshot?.index;
  }

  /** Starts a measurement if one is due. `snapshotMs` is when the last snapshot began. */
  check(machine: ShardMachine, snapshotMs: number): Promise<void> | undefined {
    const { live, storedSnapshot } = this.#store;
    if (!live?.size || this.#store.logBytes < this.#bytesMin) return;
    if (machine.appliedIndex <= Math.max(storedSnapshot!.index, this.#measuredIndex)) return;
    if (this.#clock.monotonic() < Math.max(this.#measureAtMs, snapshotMs + BACKLOG_CHECK_MS)) {
      return;
    }
    [this.#measuredIndex, this.#measureAtMs] = [machine.appliedIndex, Infinity];
    return this.#measure(storedSnapshot!.index, live, machine.capture().parts());
  }

  async #measure(index: number, kept: IndexSet, parts: Iterable<SnapshotPart>): Promise<void> {
    const [startMs, slices] = [this.#clock.monotonic(), new Slices(this.#clock)];
    const { segments } = this.#store;
    const keptBytes = await liveBytesIn(segments, kept, slices);
    const leftBytesMax = Math.min(keptBytes / 2, keptBytes - this.#bytesMin);
    if (leftBytesMax >= 0) {
      const leftBytes = await liveBytesIn(segments, await gatherLiveSet(parts, slices), slices);
      if (leftBytes <= leftBytesMax) this.#endedIndex = index;
    }
    const spentMs = this.#clock.monotonic() - startMs;
    this.#measureAtMs = startMs + Math.max(BACKLOG_CHECK_MS, spentMs / BACKLOG_TIME_FRACTION_MAX);
  }
}
