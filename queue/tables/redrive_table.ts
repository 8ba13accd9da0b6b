/**
 * The redrives of a shard that go on by themselves, and the last ones that have ended.
 *
 * @module
 */

import { invariant } from "../structures/invariant.ts";
import type { Redrive } from "../format/redrive.ts";

/** So many that have ended are remembered of each partition. */
export const ENDED_REDRIVES_MAX = 10;

export class RedriveTable {
  /** By partition, in the order in which they began. */
  readonly #redrives = new Map<number, readonly Redrive[]>();
  /** By partition: there is one at a time. */
  readonly #running = new Map<number, Redrive>();

  /** Those that go on. */
  get running(): Iterable<Redrive> {
    return this.#running.values();
  }

  /** Finds the one that goes on in a partition. */
  runningIn(partitionId: number): Redrive | undefined {
    return this.#running.get(partitionId);
  }

  find(partitionId: number, id: string): Redrive | undefined {
    return this.list(partitionId).find((redrive) => redrive.id === id);
  }

  /** Lists those of a partition, in the order in which they began. */
  list(partitionId: number): readonly Redrive[] {
    return this.#redrives.get(partitionId) ?? [];
  }

  /** Adds a redrive, or replaces it. */
  put(redrive: Redrive): void {
    const { partitionId, id, state } = redrive;
    const all = [...this.list(partitionId)];
    const at = all.findIndex((one) => one.id === id);
    if (at < 0) all.push(redrive);
    else all[at] = redrive;
    if (state === "running") this.#running.set(partitionId, redrive);
    else if (this.runningIn(partitionId)?.id === id) this.#running.delete(partitionId);
    const ended = all.length - (this.#running.has(partitionId) ? 1 : 0);
    // The one that goes on is the newest.
    this.#redrives.set(partitionId, all.slice(Math.max(0, ended - ENDED_REDRIVES_MAX)));
  }

  forgetPartition(partitionId: number): void {
    this.#redrives.delete(partitionId);
    this.#running.delete(partitionId);
  }

  /** Lists all, by partition, in the order in which they began. */
  capture(): Redrive[] {
    return [...this.#redrives].sort(([a], [b]) => a - b).flatMap(([, redrives]) => redrives);
  }

  checkInvariants(lives: (partitionId: number) => boolean): void {
    let running = 0;
    for (const [partitionId, redrives] of this.#redrives) {
      invariant(lives(partitionId), "A redrive belongs to a partition that lives here");
      invariant(redrives.length > 0, "Only partitions with redrives are kept");
      for (const redrive of redrives) {
        const isRunning = redrive.state === "running";
        if (isRunning) running++;
        invariant(redrive.partitionId === partitionId, "A redrive is found by its partition");
        invariant(
          isRunning === (this.runningIn(partitionId) === redrive),
          "The redrive that goes on is known",
        );
        invariant(
          redrive.nextOffset <= redrive.endOffset,
          "A redrive goes no further than its end",
        );
      }
    }
    invariant(running === this.#running.size, "Only redrives go on");
  }
}
