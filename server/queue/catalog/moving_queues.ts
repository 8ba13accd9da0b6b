/**
 * Plans which partitions of a queue move, and to which shards (`docs/internals/design/moving.md`).
 * Each moves independently:
 *
 * ```text
 * moveQueue ─▶ `movingTo` is set ── the move reconciler copies it ─▶ `shard` is the new shard
 *                 └── cancelMove ─▶ the source is updated ── if not closed ─▶ target discards it
 * ```
 *
 * @module
 */

import type { CatalogQueue } from "./catalog_queue.ts";
import { COMMAND_BOUNDS, isIntegerIn } from "../../../format/limits.ts";
import type { PartitionCounts } from "./partition_counts.ts";
import type { PartitionInfo } from "../../../format/queue_info.ts";
import { refused, type Reply } from "../../../format/replies.ts";

/**
 * Returns the new info of all partitions, an empty array if nothing changes, or the rejection.
 *
 * @param shards The target shards: see `moveQueue` in `command_table.ts`.
 */
export function planMoves(
  { info: { name, state, partitions, revision }, growth }: CatalogQueue,
  shards: readonly number[] | undefined,
  shardCount: number,
  counts: PartitionCounts,
): PartitionInfo[] | Reply {
  if (state === "creating") {
    return refused("queueGrowing", `Queue "${name}" is still being created`);
  }
  if (growth !== undefined) {
    return refused(
      "queueGrowing",
      `Queue "${name}" is adding partitions: move it when the messages from before that change ` +
        "have drained",
    );
  }
  const problem = shardsProblem(shards, shardCount);
  if (problem !== undefined) return refused("invalidArgument", problem);
  if (partitions.some(({ isCancelled }) => isCancelled)) {
    return refused(
      "queueMoving",
      `A move of queue "${name}" is being canceled: retry when that completes`,
    );
  }
  const isMoving = partitions.some(({ movingTo }) => movingTo !== undefined);
  // A retry without explicit shards must not plan a new move: the current one continues.
  if (isMoving && shards === undefined) return [];
  const targets = shards === undefined
    ? leastLoaded(partitions, counts, shardCount)
    : partitions.map(({ number }) => shards[number % shards.length]!);
  if (partitions.every(({ shard, movingTo = shard }, at) => movingTo === targets[at])) return [];
  if (isMoving) {
    return refused(
      "queueMoving",
      `Queue "${name}" is already moving to other shards: retry after the move completes`,
    );
  }
  const { countMax } = counts;
  const full = targets.find((target, at) => {
    const incoming = targets.slice(0, at + 1).filter((one, at) =>
      one === target && partitions[at]!.shard !== target
    );
    return incoming.length > 0 && counts.of(target) + incoming.length > countMax;
  });
  if (full !== undefined) {
    return refused(
      "limitReached",
      `Shard ${full} would exceed its limit of ${countMax} partitions`,
    );
  }
  return partitions.map((one, at) =>
    one.shard === targets[at] ? one : { ...one, movingTo: targets[at]!, movingSince: revision + 1 }
  );
}

function shardsProblem(
  shards: readonly number[] | undefined,
  shardCount: number,
): string | undefined {
  if (!isIntegerIn(shardCount, 1, COMMAND_BOUNDS.shardCountMax)) {
    return `Invalid shard count: ${shardCount}`;
  }
  if (shards === undefined) return undefined;
  if (shards.length === 0) return "A move needs at least one target shard";
  const missing = shards.find((shard) => !isIntegerIn(shard, 0, shardCount - 1));
  if (missing === undefined) return undefined;
  if (shardCount === 1) return `Shard ${missing} not found: the cluster has only shard 0`;
  return `Shard ${missing} not found: shard numbers range from 0 to ${shardCount - 1}`;
}

/**
 * Balances the partition counts that the shards will have after all moves. Each partition in turn
 * moves to the least loaded shard, if its own has at least two more.
 */
function leastLoaded(
  partitions: readonly PartitionInfo[],
  counts: PartitionCounts,
  shardCount: number,
): number[] {
  const loads = Array.from({ length: shardCount }, (_, shard) => counts.countAfterMoves(shard));
  return partitions.map(({ shard }) => {
    const target = loads.indexOf(Math.min(...loads));
    if (loads[shard]! - loads[target]! < 2) return shard;
    loads[shard]!--;
    loads[target]!++;
    return target;
  });
}
