/**
 * Measures how much space partitions take on disk.
 *
 * @module
 */

import { type ArchivedSegment, estimateLiveBytes } from "../../../storage/mod.ts";
import type { SnapshotPart } from "../../queue/mod.ts";
import type { PartitionStorage } from "../../../lib/wire/mod.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { gatherLiveSet } from "../snapshots/live_set.ts";
import type { Caller } from "./peek.ts";
import { publishedAtMs } from "../time/published_at.ts";
import type { Shard } from "../shard/shard.ts";
import { Slices } from "../common/slices.ts";

/**
 * Measures partitions one by one, skipping those that are not in this shard.
 *
 * @param caller The work stops if this client disconnects.
 * @throws {CorruptRecordError} If the oldest message of a partition is corrupt.
 */
export async function partitionStorage(
  shard: Shard,
  partitionIds: readonly number[],
  clock: Clock,
  caller: Caller,
): Promise<PartitionStorage[]> {
  const slices = new Slices(clock);
  const found: PartitionStorage[] = [];
  for (const partitionId of partitionIds) {
    await slices.step();
    if (caller.closed) break;
    const { machine, store } = shard;
    const { segments } = store;
    const partition = machine.partition(partitionId);
    if (partition === undefined) continue;
    const parts = partition.capture();
    const [oldest] = partition.needed(0, 1);
    const oldestAtMs = oldest === undefined
      ? 0
      : shard.dateOf(publishedAtMs(shard, store.entry(oldest.entryIndex).data, oldest.position));
    const hasHistory = partition.history !== undefined;
    const liveParts = hasHistory ? partition.capture().filter(isLivePart) : [];
    const all = await measure(parts, segments, slices);
    const alive = hasHistory ? await measure(liveParts, segments, slices) : all;
    const historyRecords = all.records - alive.records;
    const historyBytes = Math.max(0, all.bytes - alive.bytes);
    found.push({ partitionId, oldestAtMs, ...all, historyRecords, historyBytes });
  }
  return found;
}

/**
 * Whether a snapshot part describes live messages, as opposed to those retained only for replay.
 */
function isLivePart({ kind }: SnapshotPart): boolean {
  return kind !== "replayable" && kind !== "replaying";
}

async function measure(
  parts: Iterable<SnapshotPart>,
  files: readonly ArchivedSegment[],
  slices: Slices,
): Promise<Pick<PartitionStorage, "records" | "bytes" | "segments" | "segmentBytes">> {
  const live = await gatherLiveSet(parts, slices);
  let [bytes, segments, segmentBytes] = [0, 0, 0];
  for (const file of files) {
    const liveBytes = estimateLiveBytes(file, live);
    await slices.step();
    if (liveBytes === 0) continue;
    bytes += liveBytes;
    segments++;
    segmentBytes += file.bytes;
  }
  return { records: live.size, bytes: Math.round(bytes), segments, segmentBytes };
}
