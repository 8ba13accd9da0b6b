/**
 * Summarizes a shard's directory, including how much of its data is live.
 *
 * @module
 */

import type { ApplyError } from "../../server/broker/snapshots/apply_failure.ts";
import { LogReplay } from "../../server/broker/snapshots/log_replay.ts";
import { liveSetOf } from "../../server/broker/snapshots/live_set.ts";
import type { FileSystem } from "../../lib/runtime/file_system.ts";
import {
  type IndexSet,
  inspectShard,
  readShardRecords,
  type ShardSummary,
} from "../../storage/mod.ts";
import type { SegmentSummary } from "../../storage/check/inspect.ts";

/** One segment file of the log. */
export interface SegmentContents extends SegmentSummary {
  records: number;
  /** The Raft terms of the first and last record, or `null` if the segment is empty. */
  terms: readonly [number, number] | null;
  /** Bytes of the records that are still needed, such as those with an unacked message. */
  liveBytes: number;
}

export interface ShardContents extends Omit<ShardSummary, "segments"> {
  readonly shard: number;
  readonly segments: readonly SegmentContents[];
  /** The numbers of ready and leased messages at the end of the log. */
  readonly ready: number;
  readonly leased: number;
  /** The exception that stopped the replay. The counts are those before its entry. */
  readonly failure: ApplyError | undefined;
}

/** Reads a whole shard. Throws if a file is damaged or missing. */
export function shardContents(files: FileSystem, directory: string, shard: number): ShardContents {
  const summary = inspectShard(files, directory);
  const replay = new LogReplay(files, directory, shard);
  const machine = replay.finish();
  const stats = machine.readablePartitions().map((partition) => partition.stats());
  return {
    ...summary,
    shard,
    failure: replay.failure,
    segments: segmentContents(summary, files, directory, liveSetOf(machine)),
    ready: stats.reduce((sum, { ready }) => sum + ready, 0),
    leased: stats.reduce((sum, { leased }) => sum + leased, 0),
  };
}

/** Counts the records of each segment. `live` holds the indexes that are still needed. */
function segmentContents(
  summary: ShardSummary,
  files: FileSystem,
  directory: string,
  live: IndexSet,
): SegmentContents[] {
  const segments = new Map<string, SegmentContents>();
  for (const { path, firstIndex, lastIndex, sparse, bytes } of summary.segments) {
    const segment = { path, firstIndex, lastIndex, sparse };
    segments.set(path, { ...segment, records: 0, terms: null, bytes, liveBytes: 0 });
  }
  for (const { path, entry: { index, term, start, end } } of readShardRecords(files, directory)) {
    const segment = segments.get(path);
    if (segment === undefined) continue;
    segment.records++;
    segment.terms = [segment.terms?.[0] ?? term, term];
    if (live.has(index)) segment.liveBytes += end - start;
  }
  return [...segments.values()];
}

/** Replays a whole shard, and returns the exception that an entry causes, if any. */
export function replayFailure(
  files: FileSystem,
  directory: string,
  shard: number,
): ApplyError | undefined {
  const replay = new LogReplay(files, directory, shard);
  replay.finish();
  return replay.failure;
}
