/**
 * Computes the live set: the log entries that a shard's state machine still references. The store
 * keeps those, and may drop all others.
 *
 * @module
 */

import { LiveEntries, type ShardMachine, type SnapshotPart } from "../../queue/mod.ts";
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

/** Builds the live set from the parts of a snapshot while they are written. */
export class LiveSetBuilder {
  readonly set: IndexSet = new IndexSet();
  readonly #partly = new PartlyLiveEntries();
  readonly #entries = new LiveEntries(
    (index) => this.set.add(index) || this.#partly.shared.add(index),
    (index, positions, count) => {
      this.#partly.add(index, positions, count);
      this.set.partly = this.#partly;
    },
  );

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
