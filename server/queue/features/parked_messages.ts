/**
 * Dead letters that wait in their partition for outbox capacity.
 *
 * A **parked** message is delayed with no due time, so it is never delivered again and costs
 * nothing while it waits. Completed transfers make room for it (`lifecycle.ts`).
 *
 * @module
 */

import { PART_RUNS_MAX, type PartOf } from "../../../format/machine_snapshot.ts";
import type { DeathCause } from "../../../format/transfer.ts";
import { invariant } from "../structures/invariant.ts";
import { OffsetSet } from "../structures/offset_set.ts";
import { FEATURE_DEFAULTS, type PartitionFeature } from "./feature.ts";
import { LargeMap } from "../structures/large_collections.ts";

/** The due time of a parked message. */
export const PARKED_DUE_MS = Infinity;

/**
 * Messages with the same error share a group if they are in the same block of this many offsets,
 * which is one page of an `OffsetSet`. A group therefore takes at most about 3 KiB.
 */
export const PARKED_BLOCK_OFFSETS = 4_096;

/** With this many groups in a partition, further errors lose their detail and stack trace. */
export const PARKED_GROUPS_MAX = 10_000;

/** Parked messages with the same cause. */
export interface ParkedGroup {
  readonly cause: DeathCause;
  readonly offsets: OffsetSet;
}

/** The parked messages of one partition. */
export class ParkedMessages {
  /** Oldest first. */
  readonly #groups = new LargeMap<string, ParkedGroup>();

  get isEmpty(): boolean {
    return this.#groups.size === 0;
  }

  /** The number of messages. Scans the groups. */
  get count(): number {
    return this.#groups.values().reduce((sum, { offsets }) => sum + offsets.size, 0);
  }

  get memoryBytes(): number {
    return this.#groups.size * 3_000;
  }

  /** The groups, oldest first. Messages may be deleted during the iteration. */
  get groups(): Iterable<ParkedGroup> {
    return this.#groups.values();
  }

  add(offset: number, cause: DeathCause): void {
    const fits = this.#groups.size < PARKED_GROUPS_MAX || this.#groups.has(keyOf(cause, offset));
    const { detail: _, stack: __, ...withoutError } = cause;
    this.#offsetsOf(fits ? cause : withoutError, offset).add(offset);
  }

  /** Removes a message. Scans the groups, but the next one for the outbox is in the first. */
  delete(offset: number): void {
    for (const [key, { offsets }] of this.#groups) {
      if (!offsets.has(offset)) continue;
      offsets.delete(offset);
      if (offsets.size === 0) this.#groups.delete(key);
      return;
    }
  }

  clear(): void {
    this.#groups.clear();
  }

  capture(): readonly ParkedGroup[] {
    return Array.from(this.groups, ({ cause, offsets }) => ({ cause, offsets: offsets.capture() }));
  }

  restore(part: PartOf<"parked">): void {
    this.#offsetsOf(part.cause, part.firstOffset).restore(part);
  }

  checkInvariants(isParked: (offset: number) => boolean): void {
    invariant(!this.isEmpty, "An empty table of parked messages is discarded");
    const all = new OffsetSet();
    for (const { offsets } of this.groups) {
      invariant(offsets.size > 0, "A group of parked messages is not empty");
      for (const offset of offsets) {
        invariant(isParked(offset), "A parked message is delayed with no due time");
        all.add(offset);
      }
    }
  }

  #offsetsOf(cause: DeathCause, offset: number): OffsetSet {
    const key = keyOf(cause, offset);
    let group = this.#groups.get(key);
    if (group === undefined) this.#groups.set(key, group = { cause, offsets: new OffsetSet() });
    return group.offsets;
  }
}

export const PARKING: PartitionFeature<ParkedMessages, PartOf<"parked">> = {
  ...FEATURE_DEFAULTS,
  create: () => new ParkedMessages(),
  isUnused: (parked) => parked.isEmpty,
  isIdle: (parked) => parked.isEmpty,
  memoryBytes: (parked) => parked.memoryBytes,
  retainedBytes: null,
  release: null,
  published: null,
  ending(parked, host, offset) {
    if (host.isParked(offset)) parked.delete(offset);
  },
  purging: (parked) => parked.clear(),
  outbox: {
    isWaiting: (parked) => !parked.isEmpty,
    send: (_, host) => void host.sendParked(host.shard.nowMs),
  },
  logEntries: null,
  retention: null,
  checkInvariants: (parked, host) => parked.checkInvariants((offset) => host.isParked(offset)),
  capture: (parked) => partsOfParked(parked.capture()),
  parts: {
    parked: {
      restore: (parked, part) => parked.restore(part),
      moved: null,
      restored: null,
      retains: null,
      needs: { feature: "parkedDeadLetters", subject: "Pending dead letters" },
    },
  },
};

/** Generates the snapshot parts for captured groups. */
function* partsOfParked(groups: readonly ParkedGroup[]): Generator<PartOf<"parked">> {
  for (const { cause, offsets } of groups) {
    for (const runs of offsets.runs(PART_RUNS_MAX)) yield { kind: "parked", cause, ...runs };
  }
}

/** A cause without an error has one group for all offsets, so it always fits. */
function keyOf({ reason, detail, stack, blocksKey }: DeathCause, offset: number): string {
  const kind = blocksKey ? `${reason} blocksKey` : reason;
  if (detail === undefined && stack === undefined) return kind;
  return JSON.stringify([Math.floor(offset / PARKED_BLOCK_OFFSETS), kind, detail, stack]);
}
