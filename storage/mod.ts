/**
 * A node's on-disk state. A {@linkcode DataDirectory} belongs to one node and one process, and
 * holds a {@linkcode ShardStore} for each shard. Both use a `FileSystem`, real or simulated.
 * `docs/internals/format.md` specifies the file formats.
 *
 * ```text
 * DATA/
 *   lock                          held by the process that uses the directory
 *   meta, meta.copy               cluster id, node id and lifecycle state
 *   journal-0                     concurrent writes of several shards, until their logs are synced
 *   lost-shard-0/                 a discarded replica, kept until its replacement is complete
 *   shard-0/
 *     hard-state-a, hard-state-b  term and vote, two copies
 *     00000000000000000001.seg …  the log, in segments named after their first index
 *     00000000000000000001.idx …  record offsets of a segment, so that startup need not read it
 *     00000000000000000042.snap   the state after entry 42, which replaces the log up to there
 *     configuration               replica id, initial members and log location
 *     *.copy                      a second copy of the snapshot and of the configuration
 *     log-1/                      segments and snapshots received from another node, if any
 * ```
 *
 * **Caller's contract.** Entries passed to `persist()` are readable at once, and durable when it
 * resolves. Do not acknowledge them earlier. After a {@linkcode StorageFailedError} the disk
 * contents are unknown, and the process must exit.
 *
 * **Segments.** Entries are appended to the newest segment, the *open* one. When it is full, it is
 * synced and *closed* before the next one is created. Once a snapshot covers old entries, whole
 * segments are deleted. Segments that still hold a few live records (unacked messages) are
 * rewritten into one *sparse* segment with only those records. It precedes the log, and its entries
 * are no longer available to Raft. A *spare* segment is an obsolete file kept for reuse as the next
 * open segment, because syncing an overwrite is faster than syncing an append.
 *
 * **Crash recovery** at the next start handles these cases:
 *
 * - A journal exists. It is replayed into the logs first (`journal.ts`).
 * - The open segment ends in a torn write. The write was never synced or acknowledged, so it is
 *   truncated. Marks in the file record what was synced (`record.ts`). The rest is rewritten and
 *   synced.
 * - One copy of the hard state (term and vote) is torn. The other has the same or the previous
 *   generation, and the torn one was never acknowledged.
 * - `NAME.new` (an unfinished file) and `NAME.trash` (a file being freed, or a spare) are deleted.
 * - Segments superseded by a sparse one, and logs that `configuration` does not name, are deleted.
 * - `configuration` is missing. It is written last, so creation never finished, and the shard is
 *   created again.
 *
 * Any other deviation is corruption. The data may have been acknowledged, so it is never truncated.
 * The error names the file and offset, and the node repairs the replica (`damaged_log.ts`) or gets
 * a new one. The segments that the snapshot covers never fail a start: the caller verifies and
 * repairs those while it runs.
 *
 * @module
 */

export { crc32c } from "./files/crc32c.ts";
export {
  DataDirectory,
  type DataDirectoryMeta,
  hasMeta,
  type InitialMembers,
  missingShards,
  readMeta,
  replicaDirectory,
  requiredShards,
  saltOf,
} from "./shard/data_dir.ts";
export { Ballast } from "./files/ballast.ts";
export {
  CorruptFileError,
  CorruptRecordError,
  DataDirectoryMismatchError,
  DiskFullError,
  ForeignStateError,
  ForgottenEntriesError,
  ForgottenTermError,
  LeftOutNodeError,
  MalformedRecordError,
  StorageFailedError,
} from "./files/errors.ts";
export type { Finding } from "./check/findings.ts";
export {
  findFatalDamage,
  inspectShard,
  type LocatedEntry,
  readShardRecords,
  readShardSnapshot,
  type ShardSummary,
} from "./check/inspect.ts";
export type { DamagedLog, SurveyedSegment } from "./log/damaged_log.ts";
export type { RepairState } from "./shard/repair_state.ts";
export { IndexSet, type PartlyLive } from "./segments/index_set.ts";
export { lastAtMost } from "./files/search.ts";
export { Journal } from "./log/journal.ts";
export type { RepairWork, RewriteSummary } from "./log/log_compactor.ts";
export type { SegmentedLogOptions } from "./segments/log_options.ts";
export { PagedEntry } from "./segments/page_checksums.ts";
export { ReadOnlyView } from "./check/read_only_view.ts";
export {
  countRecords,
  decodeRecords,
  encodeRecords,
  RecordEntry,
  recordHeaderBytes,
  recordSpans,
} from "./files/record.ts";
export { estimateLiveBytes } from "./segments/rewrite_choice.ts";
export type { PinnedSnapshot, SnapshotInProgress } from "./shard/shard_log.ts";
export { ShardStore } from "./shard/shard_store.ts";
export type { ShardSnapshotMetadata, StoredSnapshot } from "./shard/snapshot_file.ts";
export { readIntactShardFile } from "./shard/shard_file.ts";
export { replaceState } from "./shard/replaced_state.ts";
export { readCheckedFile, writeCheckedFile } from "./files/checked_file.ts";
export { copyOf } from "./files/mirrored_file.ts";
export { makeDirectoryDurable } from "./files/failures.ts";
export { findLogEnd, makeSoleMember } from "./shard/sole_member.ts";
export { isDamage, isUnreadable, readIntactParts, storageError } from "./files/failures.ts";
export type { ArchivedSegment } from "./segments/sparse_segment.ts";
export { StagedShard } from "./shard/staged_shard.ts";
export { shardsIn, verifyDataDirectory } from "./check/verify.ts";
