/**
 * The running redrives of a shard, and the most recently ended ones.
 *
 * @module
 */

import { Counts } from "../structures/counts.ts";
import { invariant } from "../structures/invariant.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import type { Redrive } from "../../../format/redrive.ts";

/** The number of ended background redrives that are kept per partition. */
export const ENDED_REDRIVES_MAX = 10;

/** A running redrive includes its step on the leader. */
const BYTES = { running: 5_000, ended: 400, id: 32, skipped: 8 } as const;

export class RedriveTable {
  /** The memory by partition. */
  readonly charges: Counts<number> = new Counts();
  /** By partition, in start order. */
  readonly #redrives = new Map<number, readonly Redrive[]>();
  /** By partition. Has no empty lists, so that an idle shard has nothing to iterate over. */
  readonly #running = new Map<number, readonly Redrive[]>();

  get running(): Iterable<Redrive> {
    return this.#running.size === 0 ? NONE : [...this.#running.values()].flat();
  }

  runningIn(partitionId: number): readonly Redrive[] {
    return this.#running.get(partitionId) ?? NONE;
  }

  find(partitionId: number, id: string): Redrive | undefined {
    return this.list(partitionId).find((redrive) => redrive.id === id);
  }

  /** The redrives of a partition, in start order. */
  list(partitionId: number): readonly Redrive[] {
    return this.#redrives.get(partitionId) ?? [];
  }

  /** Adds or replaces a redrive. */
  put(redrive: Redrive): void {
    const { partitionId, id } = redrive;
    const all = [...this.list(partitionId)];
    const at = all.findIndex((one) => one.id === id);
    if (at < 0) all.push(redrive);
    else all[at] = redrive;
    const running = all.filter(isRunning);
    if (running.length > 0) this.#running.set(partitionId, running);
    else this.#running.delete(partitionId);
    // Awaited redrives have their own, higher limit, because all concurrent ones may end before
    // their callers read the results.
    const isAwaited = redrive.awaited === true;
    const ended = all.filter((one) => !isRunning(one) && (one.awaited === true) === isAwaited);
    const endedMax = isAwaited ? COMMAND_BOUNDS.redrivesRunningMax : ENDED_REDRIVES_MAX;
    const endOf = ({ endedAtMs = 0 }: Redrive): number => endedAtMs;
    const dropped = ended.sort((a, b) => endOf(a) - endOf(b)).slice(0, -endedMax);
    this.#redrives.set(partitionId, all.filter((one) => !dropped.includes(one)));
    this.#charge(partitionId);
  }

  deletePartition(partitionId: number): void {
    this.#redrives.delete(partitionId);
    this.#running.delete(partitionId);
    this.#charge(partitionId);
  }

  #charge(partitionId: number): void {
    let bytes = 0;
    for (const redrive of this.list(partitionId)) {
      bytes += isRunning(redrive) ? BYTES.running : BYTES.ended;
      for (const id of redrive.ids ?? []) bytes += BYTES.id + id.length;
      for (const { offsets } of redrive.skipped ?? []) bytes += BYTES.skipped * offsets.length;
    }
    this.charges.add(partitionId, bytes - this.charges.of(partitionId));
  }

  /** All redrives, by partition, in start order. */
  capture(): Redrive[] {
    return [...this.#redrives].sort(([a], [b]) => a - b).flatMap(([, redrives]) => redrives);
  }

  checkInvariants(isLocal: (partitionId: number) => boolean): void {
    for (const [partitionId, redrives] of this.#redrives) {
      invariant(isLocal(partitionId), "A redrive belongs to a local partition");
      invariant(redrives.length > 0, "Only partitions with redrives are kept");
      for (const redrive of redrives) {
        invariant(redrive.partitionId === partitionId, "A redrive is indexed by its partition");
        invariant(
          isRunning(redrive) === this.runningIn(partitionId).includes(redrive),
          "Running redrives are indexed",
        );
        invariant(
          redrive.nextOffset <= redrive.endOffset,
          "A redrive does not pass its end offset",
        );
        invariant(redrive.moved <= (redrive.limit ?? Infinity), "A redrive stays within its limit");
      }
    }
    for (const redrive of this.running) {
      invariant(this.find(redrive.partitionId, redrive.id) === redrive, "The index is current");
    }
  }
}

const NONE: readonly Redrive[] = [];

function isRunning({ state }: Redrive): boolean {
  return state === "running";
}
