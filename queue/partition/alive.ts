/**
 * Counts what is alive in all partitions of a shard, for those who watch it.
 *
 * @module
 */

import type { LongestWait, MessagePlace } from "./message_view.ts";
import type { Partition } from "./partition.ts";

/** What is alive in a shard. */
export interface Alive {
  /** Messages in queues for dead letters count only as dead. */
  readonly ready: number;
  readonly leased: number;
  readonly delayed: number;
  readonly dead: number;
  readonly consumers: number;
  /** Excludes dead letters. */
  readonly longestWait: LongestWait;
}

/** Counts over all partitions that have messages or consumers. */
export function aliveIn(partitions: Iterable<Partition>): Alive {
  let [ready, leased, delayed, dead, consumers] = [0, 0, 0, 0, 0];
  let oldest: MessagePlace | undefined;
  let requeuedAtMs = Infinity;
  for (const partition of partitions) {
    const waiting = partition.ready;
    consumers += partition.consumers.size;
    if (partition.isForDead) {
      dead += waiting + partition.leased + partition.delayed;
      continue;
    }
    ready += waiting;
    leased += partition.leased;
    delayed += partition.delayed;
    // It may need an older entry than that of its oldest message, and never a later one.
    const oldestIndex = oldest?.entryIndex ?? Infinity;
    if (waiting === 0 || partition.firstEntryIndex! >= oldestIndex) continue;
    const wait = partition.view().longestWait;
    if ((wait.published?.entryIndex ?? Infinity) < oldestIndex) oldest = wait.published;
    requeuedAtMs = Math.min(requeuedAtMs, wait.requeuedAtMs);
  }
  return {
    ready,
    leased,
    delayed,
    dead,
    consumers,
    longestWait: { published: oldest, requeuedAtMs },
  };
}
