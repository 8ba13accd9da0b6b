/**
 * A point-in-time capture of a machine's state. Snapshot parts are generated from it later, while
 * the machine keeps applying commands.
 *
 * Capturing blocks the machine, so it must be cheap: data that grows with the backlog is shared,
 * not copied. Each session, producer and partition costs one small object.
 *
 * @module
 */

import type { SnapshotPart } from "../../../format/machine_snapshot.ts";

/** The captured state. It can be turned into a snapshot only once. */
export class MachineCapture {
  readonly #tables: readonly Iterable<SnapshotPart>[];

  /** Each table generates its parts lazily, from its state at the time of the capture. */
  constructor(tables: readonly Iterable<SnapshotPart>[]) {
    this.#tables = tables;
  }

  /** Generates the snapshot parts lazily. Each takes at most a millisecond. */
  *parts(): Generator<SnapshotPart> {
    let parts = 0;
    for (const table of this.#tables) {
      for (const part of table) {
        yield part;
        parts++;
      }
    }
    yield { kind: "end", parts };
  }
}
