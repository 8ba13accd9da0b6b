/**
 * Computes the live set: the log entries that a shard's state machine still references. The store
 * keeps those, and may drop all others.
 *
 * @module
 */

import { LiveEntries, type ShardMachine, type SnapshotPart } from "../../queue/mod.ts";
import { IndexSet } from "../../storage/mod.ts";
import type { Slices } from "../common/slices.ts";

/** Builds the live set from the parts of a snapshot while they are written. */
export class LiveSetBuilder {
  readonly set: IndexSet = new IndexSet();
  readonly #entries = new LiveEntries((index) => this.set.add(index));

  /** Yields the parts unchanged, and records the entries that they reference. */
  *watch(parts: Iterable<SnapshotPart>): Generator<SnapshotPart> {
    for (const part of parts) {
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
