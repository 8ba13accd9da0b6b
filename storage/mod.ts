/**
 * What a node keeps on disk. A {@linkcode DataDirectory} belongs to one node and one process; in it, each
 * shard has a {@linkcode ShardStore}. Both run on a `FileSystem`: the machine's, or a simulator's.
 * `docs/FORMAT.md` specifies the bytes.
 *
 * ```text
 * DATA/
 *   lock                          held by the process that uses the directory
 *   meta                          cluster, node, and how far it has come
 *   journal-0                     what several shards wrote at the same time, until it is in their logs
 *   lost-shard-0/                 a replica that was given up, kept until another one has its place
 *   shard-0/
 *     hard-state-a, hard-state-b  term and vote, twice
 *     00000000000000000001.seg …  the log, in segments named after their first index
 *     00000000000000000042.snap   the state after entry 42, in place of the log up to there
 *     configuration               which replica this is, who took part at first, and where the log is
 *     log-1/                      segments and snapshots that came from another node, if it is here
 * ```
 *
 * **What the caller owes.** `persist()` lets entries be read at once, and resolves when they would survive a
 * power cut: answer nobody before. After a {@linkcode StorageFailedError} nobody knows what the disk holds,
 * and the process must end.
 *
 * **Segments.** The newest is *open*: entries are appended to it. When it is full it is synced, and so
 * *closed*, before the next one is made. Once a snapshot stands for old entries, whole segments go. Of some,
 * a few records are still needed, for messages that nobody has acked: such segments are rewritten to one
 * *sparse* segment with these records only. It lies in front of the log, and Raft does not have its entries any more.
 * A *spare* segment is an old one that waits to be written again as the next open one: a sync of bytes that
 * a file already has is faster.
 *
 * **After a crash** the next start finds, and does:
 *
 * - A journal. It is read first, and what the logs lack of it is written to them (`journal.ts`).
 * - The open segment ends in a torn write. It was never synced, so nobody counts on it: it is cut off.
 *   Marks in the file say what was synced (`record.ts`). What is left is written and synced once more.
 * - A copy of term and vote is torn. The other copy has the same, or the one before it: the torn one was
 *   never answered for.
 * - `NAME.new`, which was being written, and `NAME.trash`, which was being given back or kept as a spare.
 *   They are removed.
 * - Segments that a sparse one stands for, and logs that `configuration` does not name. They are removed.
 * - No `configuration`. It is written last, so the shard was never finished: it is made anew.
 *
 * Anything else that is not as it was written is damage. Others may count on what was there, so it is never
 * cut off: the error names file and offset, and the node gets a new replica.
 *
 * @module
 */

export { crc32c } from "./files/crc32c.ts";
export {
  DataDirectory,
  type DataDirectoryMeta,
  type Founders,
  type Membership,
  readMeta,
} from "./shard/data_dir.ts";
export {
  CorruptFileError,
  CorruptRecordError,
  DataDirectoryLockedError,
  DataDirectoryMismatchError,
  DiskFullError,
  ForeignDirectoryError,
  ForeignStateError,
  ForgottenEntriesError,
  ForgottenTermError,
  LeftOutNodeError,
  MalformedRecordError,
  RemovedNodeError,
  StorageFailedError,
  UnsupportedFormatError,
} from "./files/errors.ts";
export type { Finding } from "./check/findings.ts";
export {
  inspectShard,
  type LocatedEntry,
  readShardRecords,
  readShardSnapshot,
  type ShardSummary,
} from "./check/inspect.ts";
export { IndexSet } from "./segments/index_set.ts";
export { Journal } from "./log/journal.ts";
export type { Rewritten } from "./log/log_front.ts";
export type { SegmentedLogOptions, WhenFull } from "./segments/log_options.ts";
export { ReadOnlyView } from "./check/read_only_view.ts";
export {
  countRecords,
  decodeRecords,
  encodeRecords,
  RecordEntry,
  recordSpans,
} from "./files/record.ts";
export { estimateLiveBytes } from "./segments/rewrite_choice.ts";
export type { PinnedSnapshot, SnapshotInProgress } from "./shard/shard_log.ts";
export { ShardStore } from "./shard/shard_store.ts";
export type { ShardSnapshotMetadata, StoredSnapshot } from "./shard/snapshot_file.ts";
export { makeSoleMember } from "./shard/sole_member.ts";
export type { ArchivedSegment } from "./segments/sparse_segment.ts";
export { StagedShard } from "./shard/staged_shard.ts";
export { type ReadState, shardsIn, verifyDataDirectory } from "./check/verify.ts";
