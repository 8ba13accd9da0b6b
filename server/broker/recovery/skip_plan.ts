/**
 * Computes how one replica skips a log entry that makes the state machine throw
 * (`docs/internals/design/halted-shards.md`). Changes nothing.
 *
 * @module
 */

import {
  changedConfiguration,
  type Configuration,
  decodeConfigChange,
  EntryKind,
} from "../../../raft/mod.ts";
import type { Command, MessageLocation, ShardMachine } from "../../queue/mod.ts";
import { type FileSystem, joinPath } from "../../../lib/runtime/file_system.ts";
import { messageOf } from "../../../lib/runtime/thrown.ts";
import { crc32c, inspectShard, type ShardSnapshotMetadata } from "../../../storage/mod.ts";
import { commandTimestampMs, decodeCommand } from "../../../lib/wire/mod.ts";
import { formatMany } from "../../../lib/text/counts.ts";
import { repairedReplica, type ReplicaId } from "../common/replica_id.ts";
import { type ApplyError, UNDECODABLE } from "../snapshots/apply_failure.ts";
import { LogReplay } from "../snapshots/log_replay.ts";
import { decodeMachine, encodeMachine } from "../snapshots/machine_codec.ts";
import {
  displacedMessages,
  type MessageRun,
  messageRuns,
  neededMessages,
  replayLater,
} from "./later_entries.ts";
import { fails, noPartitionError, type PartitionRepairs, repairedState } from "./repaired_state.ts";
import { RecoveryError } from "./survivor.ts";

/** The same on every node. */
export interface SkipRequest extends PartitionRepairs {
  readonly shard: number;
  readonly index: number;
  readonly term: number;
  /** Skips the entry even if it applies without an exception here, or did on another replica. */
  readonly force?: boolean;
}

/** What a repair removes. */
export interface SkipReport {
  /** Present if the snapshot breaks an invariant. */
  readonly warning?: string;
  /** A checksum of the resulting state. Only replicas with the same ID communicate. */
  readonly repairId: string;
  /** The replica's new Raft ID. */
  readonly replica: ReplicaId;
  readonly skipped: {
    readonly command: string;
    /** `null` if the command is not for a single queue. */
    readonly queue: string | null;
    /** The number of messages that it carries; `null` if it cannot be decoded. */
    readonly messages: number | null;
  };
  readonly dropped?: {
    readonly partitionId: number;
    readonly queue: string;
    /** Its number in the queue. */
    readonly partition: number;
    readonly ready: number;
    readonly delayed: number;
    readonly leased: number;
    /** The fan-out copies that waited in it, by target queue; absent if there were none. */
    readonly copies?: readonly { readonly queue: string; readonly count: number }[];
  };
  /** The requested `quarantine`. */
  readonly quarantine?: number;
  /** The partitions that are frozen; absent if there are none. */
  readonly quarantined?: readonly { readonly partitionId: number; readonly queue: string }[];
  /** Present if the entry is not skipped after all, because it applies once those are frozen. */
  readonly isApplied?: true;
  /** Present if the shard rejects such commands until the quarantine is lifted. */
  readonly isPaused?: true;
  /** Present if the entry applies without an exception on this replica. */
  readonly isForced?: true;
  /** Present if the entry fails here, but a later one proves that a replica has applied it. */
  readonly wasApplied?: true;
  /** The number of messages of later entries that may be lost, and are saved; absent if none. */
  readonly laterMessages?: number;
  /** Present if the entry may have used offsets that the repair cannot reserve. */
  readonly mayReuseIds?: true;
  /** The files with messages to import, each for one queue. */
  readonly files: readonly SavedFile[];
  /** The number of later entries in this replica's log. They are kept. */
  readonly laterEntries: number;
}

export interface SavedFile {
  /** Never contains the queue's name, which could act as a path. */
  readonly name: string;
  /** `null` if the log does not name it. */
  readonly queue: string | null;
  readonly messages: number;
}

/** A message of the dropped partition. */
export interface DroppedMessage extends MessageLocation {
  readonly dueAtMs?: number | undefined;
}

export interface SkipPlan {
  readonly report: SkipReport;
  /** The exception that one of the later entries would cause after the repair. */
  readonly nextFailure: ApplyError | undefined;
  readonly snapshot: ShardSnapshotMetadata;
  readonly state: readonly Uint8Array[];
  /** The encoded command of the skipped entry. */
  readonly entry: Uint8Array;
  /** The live messages of the dropped partition, by offset. */
  readonly droppedMessages: readonly DroppedMessage[];
  /** Its messages with pending fan-out copies, by offset. */
  readonly droppedCopies: readonly DroppedMessage[];
  /** By file name: the messages of the skipped entry, and the later ones that may be lost. */
  readonly runsByFile: ReadonlyMap<string, readonly MessageRun[]>;
}

const REJOINS = "Start this node as usual: once a majority of the nodes is repaired, it copies " +
  "the shard from them";

/**
 * Plans the repair of the replica in a node's data directory.
 *
 * @throws {RecoveryError} If this replica cannot skip the entry.
 * @throws {CorruptFileError | CorruptRecordError} If any data is corrupt.
 */
export function planSkip(files: FileSystem, directory: string, request: SkipRequest): SkipPlan {
  const { shard, index, term, dropPartition } = request;
  const path = joinPath(directory, `shard-${shard}`);
  const summary = files.exists(path) ? inspectShard(files, path, true) : undefined;
  if (summary?.configuration === undefined) throw noReplicaError(files, directory, shard);
  const before = new LogReplay(files, path, shard, index, { skipsCovered: true });
  const { configuration, found } = readUpTo(before, summary.configuration, request);
  const nameOf = (id: number) => before.machine.identity(id)?.queueName;
  const own = found.command === undefined
    ? []
    : messageRuns(index, found.command, found.data, nameOf);
  const skipped = describe(found.command, own, before.machine);
  const unchanged = [...encodeMachine(before.machine.capture().parts())];
  const open = () => decodeChecked(shard, unchanged, false);
  const meta = { index, term, timestampMs: found.command ? commandTimestampMs(found.data) : 0 };
  const failed = { meta, command: found.command };
  const isForced = !fails(open(), failed);
  if (isForced && request.force !== true) {
    throw new RecoveryError(
      `Entry ${index} of shard ${shard} (${skipped.command}) applies without an error here, so ` +
        "it may have been confirmed. Check --index. Add --force only if the repair of a halted " +
        "shard needs this node for a majority: in a running shard, it isolates the node",
    );
  }
  const { machine, quarantined, isApplied, isPaused } = repairedState(open, failed, request);
  const mayReuseIds = !isApplied && !keepsOffsets(found.command, own, before.machine, machine);
  const drop = dropPartition === undefined ? undefined : dropFrom(machine, dropPartition);
  const state = [...encodeMachine(machine.capture().parts())];
  const checksum = state.reduce(
    (crc, piece) => crc32c(piece, crc),
    crc32c(new TextEncoder().encode(`${index} ${term}`)),
  );
  const rename = (replica: ReplicaId): ReplicaId => repairedReplica(replica, checksum);
  const neededIndex = Math.min(machine.lowestLiveEntryIndex() ?? Infinity, index + 1);
  // No skip can undo damage that is already in the snapshot.
  const base = { index, open: () => decodeChecked(shard, state, before.warning === undefined) };
  const replay = (stopIndex: number | undefined, from?: typeof base) =>
    new LogReplay(files, path, shard, stopIndex, { ...from && { base: from }, skipsCovered: true });
  const after = replay(undefined, base);
  const later = replayLater(after, before.machine, index);
  // Below feature level 6, a later `deleteTopic` ignores the quarantine.
  const lost = quarantined.find((id) => after.machine.identity(id) === undefined);
  if (lost !== undefined) {
    const problem = `Cannot quarantine "${nameOf(lost)}", because a later entry would delete it`;
    throw new RecoveryError(`${problem}. Use --drop-partition ${lost}, which saves its messages`);
  }
  if (isForced) {
    const whole = replay(after.failure?.entry.index);
    whole.finish();
    const repaired = whole.failure && replay(whole.failure.entry.index, base).finish();
    checkLaterMessages(request, whole.machine, repaired ?? after.machine);
  }
  const wasApplied = !isForced && later.dependentIndex !== undefined;
  // Without a state that includes the entry, nothing shows which later messages are affected.
  const atRisk = wasApplied ? later.withMessages : later.rejected;
  const laterMessages = countOf(atRisk);
  if (wasApplied && request.force !== true) {
    throw new RecoveryError(
      `Entry ${index} of shard ${shard} (${skipped.command}) fails here, but entry ` +
        `${later.dependentIndex} shows that a replica has applied it. Start the version that did, ` +
        "which loses nothing. To skip it anyway, add --force, first with --dry-run",
    );
  }
  const runsByFile = new Map([
    ...splitByQueue("entry", isApplied ? [] : own),
    ...splitByQueue("later", atRisk),
  ]);
  const saved = Array.from(runsByFile, ([name, runs]): SavedFile => {
    const { target } = runs[0]!;
    return { name, queue: typeof target === "string" ? target : null, messages: countOf(runs) };
  });
  if (drop !== undefined && drop.messages.length > 0) {
    saved.push({
      name: "partition.jsonl",
      queue: drop.dropped.queue,
      messages: drop.messages.length,
    });
  }
  return {
    report: {
      repairId: checksum.toString(16).padStart(8, "0"),
      replica: rename(summary.replica!),
      skipped,
      ...(drop && { dropped: drop.dropped }),
      ...(request.quarantine !== undefined && { quarantine: request.quarantine }),
      ...(quarantined.length > 0 && {
        quarantined: quarantined.map((id) => ({ partitionId: id, queue: nameOf(id)! })),
      }),
      ...(before.warning && { warning: before.warning }),
      ...(isApplied && { isApplied }),
      ...(isPaused && { isPaused }),
      ...(isForced && { isForced }),
      ...(wasApplied && { wasApplied }),
      ...(laterMessages > 0 && { laterMessages }),
      ...(mayReuseIds && { mayReuseIds }),
      files: saved,
      laterEntries: later.count,
    },
    nextFailure: after.failure,
    snapshot: { index, term, neededIndex, configuration: renamed(configuration, rename) },
    state,
    entry: found.data,
    droppedMessages: drop?.messages ?? [],
    droppedCopies: drop?.uncopied ?? [],
    runsByFile,
  };
}

function countOf(runs: readonly MessageRun[]): number {
  return runs.reduce((sum, { count }) => sum + count, 0);
}

/** Assigns a file to each queue. The files are numbered if there are several. */
function splitByQueue(prefix: string, runs: readonly MessageRun[]): [string, MessageRun[]][] {
  const groups = [...Map.groupBy(runs, ({ target }) => target).values()];
  return groups.map((
    group,
    i,
  ) => [`${prefix}${groups.length > 1 ? `-${i + 1}` : ""}.jsonl`, group]);
}

/** Whether the repaired state has reserved every offset that the skipped command may have used. */
function keepsOffsets(
  command: Command | undefined,
  runs: readonly MessageRun[],
  before: ShardMachine,
  repaired: ShardMachine,
): boolean {
  if (command?.kind !== "publish") return command !== undefined && runs.length === 0;
  const { partitionId } = command;
  return repaired.stats(partitionId)?.nextOffset !== before.stats(partitionId)?.nextOffset;
}

/**
 * Decoding checks the invariants, so that a skip does not store damage that an earlier skip could
 * avoid.
 */
function decodeChecked(
  shard: number,
  state: readonly Uint8Array[],
  checksInvariants: boolean,
): ShardMachine {
  try {
    return decodeMachine(shard, state, {}, checksInvariants);
  } catch (cause) {
    throw new RecoveryError(
      `Shard ${shard} is damaged outside its partitions (${messageOf(cause)}). Install a fixed ` +
        "version, or skip the earlier entry that did the damage, with --force",
      { cause },
    );
  }
}

/** Compares the log with and without an entry that applies. No other message may be affected. */
function checkLaterMessages(
  { shard, index, dropPartition }: SkipRequest,
  whole: ShardMachine,
  repaired: ShardMachine,
): void {
  const isExpected = (partitionId: number, entryIndex: number) =>
    entryIndex === index || partitionId === dropPartition && entryIndex < index;
  const ids = displacedMessages(whole, repaired, isExpected);
  const { value: first } = ids.next();
  if (first === undefined) return;
  const count = formatMany(ids.reduce((sum) => sum + 1, 1), "other message");
  throw new RecoveryError(
    `Cannot skip entry ${index} of shard ${shard}: later entries depend on it, and ${count} would ` +
      `be lost or get another id, starting with ${first}. This node can apply the entry, so if ` +
      "the shard is halted on a majority, run flowmq cluster recover here instead",
  );
}

export function noReplicaError(files: FileSystem, directory: string, shard: number): RecoveryError {
  const others = files.list(directory).flatMap(({ name }) => /^shard-(\d+)$/.exec(name)?.[1] ?? [])
    .map(Number).filter((id) => id !== shard).sort((a, b) => a - b);
  const has = others.length === 0
    ? ""
    : `, which has shard${others.length === 1 ? "" : "s"} ${others.join(", ")}`;
  return new RecoveryError(
    `There is no replica of shard ${shard} in ${directory}${has}. Check --shard against flowmq ` +
      "cluster status. If it is right, this node needs no repair: start it as usual",
  );
}

interface FoundEntry {
  /** `undefined` if it cannot be decoded. */
  readonly command: Command | undefined;
  readonly data: Uint8Array;
}

/** Replays the log before the entry. Returns the entry, and the Raft configuration at it. */
function readUpTo(
  replay: LogReplay,
  initial: Configuration,
  { shard, index, term }: SkipRequest,
): { configuration: Configuration; found: FoundEntry } {
  let { configuration, index: known } = replay.snapshot ?? { configuration: initial, index: 0 };
  if (known >= index) {
    throw new RecoveryError(
      `The snapshot of shard ${shard} on this node already includes entry ${index}. ${REJOINS}`,
    );
  }
  let found: FoundEntry | undefined;
  for (const { entry, command } of replay.entries()) {
    const hasCommand = entry.kind === EntryKind.command && entry.data.length > 0;
    if (entry.index === index && entry.term === term && hasCommand) {
      // A command refers to its bytes, which the next entry overwrites.
      const data = entry.data.slice();
      found = { command: command && decodeCommand(data), data };
    }
    if (entry.kind !== EntryKind.configChange || entry.index <= known) continue;
    if (entry.index > index && found !== undefined) {
      // It names replicas by their old IDs.
      throw new RecoveryError(
        `Entry ${entry.index} of shard ${shard} changes the members, so entry ${index} cannot be ` +
          "skipped on this node. If that holds for a majority, use flowmq cluster recover",
      );
    }
    configuration = changedConfiguration(configuration, decodeConfigChange(entry.data));
    known = entry.index;
  }
  if (replay.failure !== undefined) {
    throw new RecoveryError(`${replay.failure.message}. Skip that earlier entry first`);
  }
  if (found === undefined) {
    throw new RecoveryError(
      `The log of shard ${shard} on this node has no command at index ${index} with term ` +
        `${term}. Check both numbers. If they are right, this node was behind. ${REJOINS}`,
    );
  }
  return { configuration, found };
}

function describe(
  command: Command | undefined,
  runs: readonly MessageRun[],
  machine: ShardMachine,
): SkipReport["skipped"] {
  if (command === undefined) return { command: UNDECODABLE, queue: null, messages: null };
  const queue = "partitionId" in command && command.partitionId !== undefined
    ? machine.identity(command.partitionId)?.queueName
    : /Queue$/.test(command.kind) && "name" in command
    ? command.name
    : undefined;
  return { command: command.kind, queue: queue ?? null, messages: countOf(runs) };
}

function dropFrom(
  machine: ShardMachine,
  partitionId: number,
): {
  dropped: NonNullable<SkipReport["dropped"]>;
  messages: DroppedMessage[];
  uncopied: DroppedMessage[];
} {
  const view = machine.partition(partitionId);
  if (view === undefined) throw noPartitionError(machine, partitionId);
  const messages: DroppedMessage[] = [];
  const uncopied: DroppedMessage[] = [];
  for (const { offset, entryIndex, position } of neededMessages(view)) {
    if (view.hasPendingCopy(offset)) uncopied.push({ offset, entryIndex, position });
    if (view.stateOf(offset) === undefined) continue;
    messages.push({ offset, entryIndex, position, dueAtMs: view.find(offset)?.dueAtMs });
  }
  const { queueName: queue, number: partition } = view.identity;
  const { ready, delayed, leased } = view.stats();
  const lanes = machine.pendingCopies().filter(({ source }) => source.id === partitionId);
  const copies = Array.from(Map.groupBy(lanes, ({ target }) => target.queue), ([queue, all]) => {
    return { queue, count: all.reduce((sum, { count }) => sum + count, 0) };
  });
  machine.dropPartition(partitionId);
  const counts = { ready, delayed, leased, ...(copies.length > 0 && { copies }) };
  return { dropped: { partitionId, queue, partition, ...counts }, messages, uncopied };
}

function renamed(
  { voters, votersOutgoing, learners, learnersNext, autoLeave }: Configuration,
  rename: (replica: ReplicaId) => ReplicaId,
): Configuration {
  return {
    voters: voters.map(rename),
    votersOutgoing: votersOutgoing.map(rename),
    learners: learners.map(rename),
    learnersNext: learnersNext.map(rename),
    autoLeave,
  };
}
