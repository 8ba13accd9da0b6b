/**
 * Executes a skip plan (`skip_plan.ts`) on a stopped node. It first saves what the repair removes,
 * and then replaces the replica's state in one atomic step, so it can be interrupted and rerun.
 *
 * @module
 */

import { EMPTY_CONFIGURATION, type NodeId } from "../../../raft/mod.ts";
import { type FileSystem, joinPath, writeAll } from "../../../lib/runtime/file_system.ts";
import type { NodeRuntime } from "../../../lib/runtime/runtime.ts";
import {
  DataDirectory,
  inspectShard,
  makeDirectoryDurable,
  readCheckedFile,
  replaceState,
  ShardStore,
  writeCheckedFile,
} from "../../../storage/mod.ts";
import {
  commandTimestampMs,
  decodeMessage,
  MalformedFrameError,
  type Message,
  messageBoundsIn,
} from "../../../lib/wire/mod.ts";
import type { ApplyError } from "../snapshots/apply_failure.ts";
import type { MessageRun } from "./later_entries.ts";
import {
  noReplicaError,
  planSkip,
  type SkipPlan,
  type SkipReport,
  type SkipRequest,
} from "./skip_plan.ts";
import { RecoveryError } from "./survivor.ts";

export interface SkipResult extends SkipReport {
  /** The directory with a copy of what was removed. */
  readonly copy: string;
  /** Whether an earlier run has made the repair. */
  readonly wasDone: boolean;
  readonly nextFailure?: ApplyError | undefined;
}

/** A removed message. Its body is valid only until the next one is read. */
export interface RemovedMessage extends Message {
  readonly publishedAtMs: number;
  readonly dueAtMs: number | undefined;
}

/** Serializes a removed message as one line. */
export type MessageFormat = (message: RemovedMessage) => string;

const REPORT_VERSION = 2;

const WRITE_CHARACTERS = 1 << 20;

/**
 * Reports what {@linkcode skipEntry} would do.
 *
 * @param files A read-only view, if the node may be running.
 */
export function previewSkip(files: FileSystem, path: string, request: SkipRequest): SkipResult {
  return earlierResult(files, path, request) ??
    resultOf(planSkip(files, path, request), path, request);
}

/**
 * Repairs the replica in a node's data directory.
 *
 * @throws {RecoveryError} If this replica cannot skip the entry.
 * @throws {DataDirectoryLockedError} If the node is running.
 * @throws {CorruptFileError | CorruptRecordError} If any data is corrupt.
 */
export async function skipEntry(
  { files, random, processId: pid }: Pick<NodeRuntime, "files" | "random" | "processId">,
  { directory: path, node: nodeId }: { readonly directory: string; readonly node: NodeId },
  request: SkipRequest,
  format: MessageFormat,
): Promise<SkipResult> {
  const { shard } = request;
  using directory = await DataDirectory.open(files, path, { nodeId, pid, random });
  if (!directory.hasShard(shard)) throw noReplicaError(files, path, shard);
  const shardPath = directory.shardDirectory(shard);
  // Opening the store truncates a torn tail, syncs the rest, and ends an interrupted repair.
  const store = await ShardStore.open(files, shardPath, {
    shard,
    replica: nodeId,
    configuration: EMPTY_CONFIGURATION,
    salt: directory.salt,
  });
  let plan: SkipPlan;
  try {
    const earlier = earlierResult(files, path, request);
    if (earlier !== undefined) return earlier;
    plan = planSkip(files, path, request);
    await saveCopy(files, copyPath(path, request), plan, store, format);
  } finally {
    await store.close();
  }
  const { report: { replica }, snapshot, state } = plan;
  await replaceState(files, shardPath, { shard, replica }, snapshot, state);
  return resultOf(plan, path, request);
}

function copyPath(path: string, { shard, index }: SkipRequest): string {
  return joinPath(path, `skipped-${shard}-${index}`);
}

function resultOf(
  { report, nextFailure }: SkipPlan,
  path: string,
  request: SkipRequest,
): SkipResult {
  return { ...report, copy: copyPath(path, request), wasDone: false, nextFailure };
}

/** The result of an earlier run that completed. */
function earlierResult(
  files: FileSystem,
  path: string,
  request: SkipRequest,
): SkipResult | undefined {
  const { shard, index, dropPartition, quarantine } = request;
  const copy = copyPath(path, request);
  if (!files.exists(copy)) return undefined;
  const report = readCheckedFile(files, joinPath(copy, "report"), "skip", REPORT_VERSION) as
    | SkipReport
    | undefined;
  const { replica = 0 } = inspectShard(files, joinPath(path, `shard-${shard}`), true);
  if (report === undefined || replica < report.replica) return undefined;
  const dropped = report.dropped?.partitionId;
  const isSame = dropped === dropPartition && report.quarantine === quarantine;
  if (isSame) return { ...report, copy, wasDone: true };
  const flags = [
    ...dropped === undefined ? [] : [`--drop-partition ${dropped}`],
    ...report.quarantine === undefined ? [] : [`--quarantine ${report.quarantine}`],
  ].join(" ");
  throw new RecoveryError(
    `This node has already skipped entry ${index} of shard ${shard}, ${
      flags === "" ? "without --drop-partition or --quarantine" : `with ${flags}`
    }. Use the same flags on every node. If they were wrong, and only a minority has them, move ` +
      `shard-${shard} out of this data directory, and repair the other nodes`,
  );
}

async function saveCopy(
  files: FileSystem,
  copy: string,
  { report, snapshot: { index: skippedIndex }, entry, droppedMessages, droppedCopies, runsByFile }:
    SkipPlan,
  store: ShardStore,
  format: MessageFormat,
): Promise<void> {
  const bounds = { start: 0, end: 0 };
  const lineOf = (data: Uint8Array, position: number, dueAtMs?: number): string => {
    messageBoundsIn(data, position, bounds);
    const message = decodeMessage(data, bounds.start, bounds.end);
    return `${format({ ...message, publishedAtMs: commandTimestampMs(data), dueAtMs })}\n`;
  };
  function* linesOfRuns(runs: readonly MessageRun[]): Generator<string> {
    for (const { index, position, count } of runs) {
      const { data } = store.entry(index);
      for (let at = position; at < position + count; at++) {
        try {
          yield lineOf(data, at);
        } catch (error) {
          // A malformed message may be what halted the shard. The file `entry` has its bytes.
          if (!(error instanceof MalformedFrameError) || index !== skippedIndex) throw error;
        }
      }
    }
  }
  function* linesOf(messages: SkipPlan["droppedMessages"]): Generator<string> {
    let last: { readonly index: number; readonly data: Uint8Array } | undefined;
    for (const { entryIndex, position, dueAtMs } of messages) {
      if (last?.index !== entryIndex) last = store.entry(entryIndex);
      yield lineOf(last.data, position, dueAtMs);
    }
  }
  await makeDirectoryDurable(files, copy);
  await writeFile(files, joinPath(copy, "entry"), [entry]);
  await writeFile(files, joinPath(copy, "partition.jsonl"), chunksOf(linesOf(droppedMessages)));
  await writeFile(files, joinPath(copy, "copies.jsonl"), chunksOf(linesOf(droppedCopies)));
  for (const [name, runs] of runsByFile) {
    await writeFile(files, joinPath(copy, name), chunksOf(linesOfRuns(runs)));
  }
  // Written last, because it also syncs the directory.
  await writeCheckedFile(files, joinPath(copy, "report"), "skip", REPORT_VERSION, report);
}

function* chunksOf(lines: Iterable<string>): Generator<Uint8Array> {
  let text = "";
  for (const line of lines) {
    text += line;
    if (text.length < WRITE_CHARACTERS) continue;
    yield new TextEncoder().encode(text);
    text = "";
  }
  yield new TextEncoder().encode(text);
}

export async function writeFile(
  files: FileSystem,
  path: string,
  chunks: Iterable<Uint8Array>,
): Promise<void> {
  using file = files.open(path, { write: true, create: true });
  file.truncateSync(0);
  let position = 0;
  for (const chunk of chunks) {
    writeAll(file, chunk, position);
    position += chunk.length;
  }
  await file.syncData();
}
