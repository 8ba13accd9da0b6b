/**
 * Replays one replica of a stopped node, and finds what a recovery from it would lose.
 *
 * @module
 */

import { ShardMachine } from "../../queue/mod.ts";
import type { FileSystem } from "../../../lib/runtime/file_system.ts";
import { findFatalDamage, findLogEnd, IndexSet } from "../../../storage/mod.ts";
import {
  commandPartitionId,
  type FailedEntry,
  isTrimmed,
  publishCount,
} from "../../../lib/wire/mod.ts";
import { transfersIn } from "../backup/pending_copies.ts";
import { LogReplay } from "../snapshots/log_replay.ts";
import { messageRuns, neededMessages } from "./later_entries.ts";
import { addCount } from "../../queue/structures/counts.ts";

/** A survivor's replica of one shard. */
export interface SurvivingShard {
  readonly shard: number;
  /** The term and index of the last log entry; 0 if none of the shard's state is left. */
  readonly term: number;
  readonly index: number;
  /** The date of that entry, in milliseconds since the epoch. */
  readonly atMs: number;
  /** The number of waiting or leased messages. */
  readonly messages: number;
  /** An entry that makes the state machine throw. A recovery discards it and all later ones. */
  readonly failedEntry?: FailedEntry;
  /** Present if the log is corrupt. `index` is then the last usable entry. */
  readonly corruption?: Corruption;
  /** Present if the snapshot breaks an invariant. */
  readonly warning?: string;
}

export interface Corruption {
  /** The first corrupt or missing file. */
  readonly file: string;
  /** Whether the replica cannot start. Otherwise the snapshot covers all corrupt segments. */
  readonly isFatal: boolean;
  /** The entries that a recovery discards: a corrupt one and all later ones. Absent if none. */
  readonly discarded?: { readonly first: number; readonly last: number };
  /** How many of those cannot be read, so that their messages are unknown. */
  readonly unreadableEntries?: number;
}

/** A number of messages of one queue in one shard. */
export interface LostMessages {
  readonly shard: number;
  /** The name, or the partition's ID if the entry with the name is lost. */
  readonly queue: string;
  readonly messages: number;
}

export interface ReplayedShard {
  readonly summary: SurvivingShard;
  /** The state from which a recovery resumes. */
  readonly machine: ShardMachine;
  /** The readable messages in the discarded entries. */
  readonly unapplied: readonly LostMessages[];
  /** The live messages of that state, and those in transit, whose entries cannot be read. */
  readonly unreadable: readonly LostMessages[];
  /** All corrupt or missing files. */
  readonly damagedFiles: readonly string[];
}

export interface ShardContext {
  /** The node's salt. */
  readonly salt: number;
  /** The path of a corrupt journal, after which any log may be incomplete. */
  readonly journal: string | undefined;
  /** The catalog, which names the partitions whose creation is lost. */
  readonly catalog: ShardMachine["catalog"];
}

export function replayShard(
  files: FileSystem,
  path: string,
  shard: number,
  { salt, journal, catalog }: ShardContext,
): ReplayedShard {
  if (!files.exists(path)) return missingShard(path, shard);
  const fatal = findFatalDamage(files, path)?.path ?? journal;
  const replay = new LogReplay(files, path, shard, Infinity, { skipsCorruption: true });
  let { index, term } = replay.snapshot ?? { index: 0, term: 0 };
  const names = new Map<number, string>();
  const readable = new IndexSet();
  /** By queue name or partition id, whose name a later entry may have. */
  const counts = new Map<string | number, number>();
  let lastRead = 0;
  for (const { entry, command } of replay.entries()) {
    // A record that is found after corruption may be part of a message body.
    if (entry.index > lastRead) readable.add(lastRead = entry.index);
    if (command?.kind === "createPartition") names.set(command.partitionId, command.queueName);
    if (replay.lostIndex === undefined) {
      if (entry.index > index) ({ index, term } = entry);
    } else if (isTrimmed(entry.data)) {
      addCount(counts, commandPartitionId(entry.data), publishCount(entry.data));
    } else if (command !== undefined && command.kind !== "settleAndPublish") {
      // Without its ack, a job runs again and publishes again, so the ack's messages are not lost.
      const runs = messageRuns(entry.index, command, entry.data, () => undefined);
      for (const { target, count } of runs) addCount(counts, target, count);
      // A move or a restore has brought these. Their source no longer has them.
      if (command.kind === "arriveMessages") addCount(counts, command.partitionId, command.count);
    }
  }
  const { machine, failure, damage, warning } = replay;
  for (const { name, partitions } of (catalog ?? machine.catalog)?.list() ?? []) {
    for (const { id } of partitions) names.set(id, name);
  }
  const unapplied = new Map<string, number>();
  for (const [target, count] of counts) {
    const name = typeof target === "number" &&
      (machine.identity(target)?.queueName ?? names.get(target));
    addCount(unapplied, name || `${target}`, count);
  }
  const last = fatal === undefined ? index : findLogEnd(files, path, salt).index;
  const discarded = last > index && {
    discarded: { first: index + 1, last },
    unreadableEntries: last - index - readable.countIn(index + 1, last + 1),
  };
  const damagedFiles = [...new Set([...fatal ? [fatal] : [], ...damage.map(({ path }) => path)])];
  const [file] = damagedFiles;
  const stats = machine.readablePartitions().map((view) => view.stats());
  const summary = {
    shard,
    term,
    index,
    atMs: machine.timestampMs + machine.calendarAheadMs,
    messages: stats.reduce((sum, { ready, leased, delayed }) => sum + ready + leased + delayed, 0),
    ...(warning && { warning }),
    ...(failure && { failedEntry: failure.entry }),
    ...(file && { corruption: { file, isFatal: fatal !== undefined, ...discarded } }),
  };
  return {
    summary,
    machine,
    unapplied: listOf(shard, unapplied),
    unreadable: file === undefined ? [] : listOf(shard, countUnreadable(machine, readable)),
    damagedFiles,
  };
}

function missingShard(file: string, shard: number): ReplayedShard {
  const corruption = { file, isFatal: true };
  return {
    summary: { shard, term: 0, index: 0, atMs: 0, messages: 0, corruption },
    machine: new ShardMachine({ shard }),
    unapplied: [],
    unreadable: [],
    damagedFiles: [],
  };
}

function countUnreadable(machine: ShardMachine, readable: IndexSet): Map<string, number> {
  const counts = new Map<string, number>();
  for (const view of machine.readablePartitions()) {
    for (const { offset, entryIndex } of neededMessages(view)) {
      const isLost = !readable.has(entryIndex) && view.stateOf(offset) !== undefined;
      if (isLost) addCount(counts, view.identity.queueName, 1);
    }
  }
  for (const { target, entryIndex } of transfersIn(machine)) {
    if (!readable.has(entryIndex)) addCount(counts, target.queue, 1);
  }
  return counts;
}

function listOf(shard: number, counts: ReadonlyMap<string, number>): LostMessages[] {
  return Array.from(counts, ([queue, messages]) => ({ shard, queue, messages }));
}
