/**
 * Computes how one replica skips a log entry that makes the state machine throw
 * (`docs/design/halted-shards.md`). Changes nothing.
 *
 * @module
 */

import {
  changedConfiguration,
  type Configuration,
  decodeConfigChange,
  EntryKind,
} from "../../raft/mod.ts";
import type { Command, MessageLocation, ShardMachine } from "../../queue/mod.ts";
import { type FileSystem, joinPath } from "../../runtime/file_system.ts";
import { crc32c, inspectShard, type ShardSnapshotMetadata } from "../../storage/mod.ts";
import { commandTimestampMs, publishCount } from "../../wire/mod.ts";
import { repairedReplica, type ReplicaId } from "../common/replica_id.ts";
import { applyCommand, ApplyError } from "../snapshots/apply_failure.ts";
import { LogReplay } from "../snapshots/log_replay.ts";
import { decodeMachine, encodeMachine } from "../snapshots/machine_codec.ts";
import { RecoveryError } from "./survivor.ts";

/** The same on every node. */
export interface SkipRequest {
  readonly shard: number;
  readonly index: number;
  readonly term: number;
  /** The ID of a partition whose contents are dropped too. */
  readonly dropPartition?: number | undefined;
  /** Skips the entry even if it applies without an exception on this replica. */
  readonly force?: boolean;
}

/** What a repair removes. */
export interface SkipReport {
  /** A checksum of the resulting state. Only replicas with the same ID communicate. */
  readonly repairId: string;
  /** The replica's new Raft ID. */
  readonly replica: ReplicaId;
  readonly skipped: {
    readonly command: string;
    /** `null` if the command is not for a single queue. */
    readonly queue: string | null;
    /** The number of messages that it carries. */
    readonly messages: number;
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
  /** Present if the entry applies without an exception on this replica. */
  readonly isForced?: true;
  /** The number of later entries in this replica's log. They are kept. */
  readonly laterEntries: number;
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
}

const PAGE_MESSAGES = 10_000;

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
  const { machine } = before;
  const skipped = describe(found.command, found.data, machine);
  const unchanged = [...encodeMachine(machine.capture().parts())];
  const isForced = !fails(decodeMachine(shard, unchanged), request, found);
  if (isForced && request.force !== true) {
    throw new RecoveryError(
      `Entry ${index} of shard ${shard} (${skipped.command}) applies without an error here, so ` +
        "it may have been confirmed. Check --index. Add --force only if the repair of a halted " +
        "shard needs this node for a majority: in a running shard, it isolates the node",
    );
  }
  const drop = dropPartition === undefined ? undefined : dropFrom(machine, dropPartition);
  const state = drop === undefined ? unchanged : [...encodeMachine(machine.capture().parts())];
  const checksum = state.reduce(
    (crc, piece) => crc32c(piece, crc),
    crc32c(new TextEncoder().encode(`${index} ${term}`)),
  );
  const rename = (replica: ReplicaId): ReplicaId => repairedReplica(replica, checksum);
  const neededIndex = Math.min(machine.lowestLiveEntryIndex() ?? Infinity, index + 1);
  // Decoding also checks the invariants of the new state.
  const after = new LogReplay(files, path, shard, Infinity, {
    base: { index, open: () => decodeMachine(shard, state) },
    skipsCovered: true,
  });
  let laterEntries = 0;
  for (const { entry } of after.entries()) if (entry.index > index) laterEntries++;
  return {
    report: {
      repairId: checksum.toString(16).padStart(8, "0"),
      replica: rename(summary.replica!),
      skipped,
      ...(drop && { dropped: drop.dropped }),
      ...(isForced && { isForced }),
      laterEntries,
    },
    nextFailure: after.failure,
    snapshot: { index, term, neededIndex, configuration: renamed(configuration, rename) },
    state,
    entry: found.data,
    droppedMessages: drop?.messages ?? [],
    droppedCopies: drop?.uncopied ?? [],
  };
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
  readonly command: Command;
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
    if (entry.index === index && entry.term === term && command !== undefined) {
      found = { command: structuredClone(command), data: entry.data.slice() };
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

function fails(
  machine: ShardMachine,
  { index, term }: SkipRequest,
  { command, data }: FoundEntry,
): boolean {
  try {
    applyCommand(machine, { index, term, timestampMs: commandTimestampMs(data) }, command);
    return false;
  } catch (error) {
    if (error instanceof ApplyError) return true;
    throw error;
  }
}

function describe(
  command: Command,
  data: Uint8Array,
  machine: ShardMachine,
): SkipReport["skipped"] {
  const queue = "partitionId" in command && command.partitionId !== undefined
    ? machine.identity(command.partitionId)?.queueName
    : /Queue$/.test(command.kind) && "name" in command
    ? command.name
    : undefined;
  return { command: command.kind, queue: queue ?? null, messages: messageCount(command, data) };
}

function messageCount(command: Command, data: Uint8Array): number {
  switch (command.kind) {
    case "publish":
    case "transfer":
    case "createBatch":
    case "fireSchedule":
      return publishCount(data);
    case "settleAndPublish":
      return command.targets.length;
    default:
      return 0;
  }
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
  if (view === undefined) {
    throw new RecoveryError(
      `Shard ${machine.shard} has no active partition with the ID ${partitionId}. Pass the ID ` +
        "that flowmq log inspect reports for the failed entry",
    );
  }
  const messages: DroppedMessage[] = [];
  const uncopied: DroppedMessage[] = [];
  let page = view.needed(0, PAGE_MESSAGES);
  while (page.length > 0) {
    for (const { offset, entryIndex, position } of page) {
      if (view.hasPendingCopy(offset)) uncopied.push({ offset, entryIndex, position });
      if (view.stateOf(offset) === undefined) continue;
      messages.push({ offset, entryIndex, position, dueAtMs: view.find(offset)?.dueAtMs });
    }
    page = view.needed(page.at(-1)!.offset + 1, PAGE_MESSAGES);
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
