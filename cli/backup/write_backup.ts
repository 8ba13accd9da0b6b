/**
 * Streams a capture from a node into a backup file.
 *
 * @module
 */

import { BackupWriter } from "../../server/broker/backup/backup_writer.ts";
import { version } from "../../format/release/version.ts";
import { ShardMachine } from "../../server/queue/mod.ts";
import { concatBytes, encodePart } from "../../lib/wire/mod.ts";
import type { CapturedPiece, ClusterCapture } from "./cluster_capture.ts";

/**
 * Writes a complete backup to `sink`.
 *
 * @param queues The names and patterns that selected the queues. Empty means all queues.
 * @param onProgress Progress callback, called after each piece.
 */
export async function writeBackup(
  capture: ClusterCapture,
  queues: readonly string[],
  sink: (bytes: Uint8Array) => Promise<void>,
  onProgress: (shard: number, piece: CapturedPiece) => void = () => {},
): Promise<void> {
  const { level, takenMs, clusterId, shardCount: shards } = capture;
  const writer = await BackupWriter.begin(sink, {
    program: version,
    level,
    takenMs,
    clusterId,
    shards,
    ...(queues.length > 0 && { queues }),
  });
  for (const kind of ["state", "entries"] as const) {
    for (let shard = 0; shard < shards; shard++) {
      const isHalted = capture.haltedShards.includes(shard);
      for await (const piece of isHalted ? [emptyPiece(shard, kind)] : capture.read(shard, kind)) {
        await writer.add(kind, shard, piece.bytes, piece.isCut);
        onProgress(shard, piece);
      }
    }
  }
  await writer.finish();
}

/** All data of a shard without queues. */
function emptyPiece(shard: number, kind: "state" | "entries"): CapturedPiece {
  const parts = kind === "state" ? [...new ShardMachine({ shard }).capture().parts()] : [];
  const bytes = concatBytes(parts.map((part) => encodePart(part, true)));
  return { bytes, isCut: false, isLast: true };
}
