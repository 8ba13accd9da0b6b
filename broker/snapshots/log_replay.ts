/**
 * Replays a shard's log offline, for tools.
 *
 * Only the cluster knows which entries are committed, so all are applied. The last few may be
 * uncommitted, and may be replaced by the next leader.
 *
 * @module
 */

import { EntryKind } from "../../raft/mod.ts";
import type { Command, Reply, ShardMachine } from "../../queue/mod.ts";
import {
  CorruptRecordError,
  type LocatedEntry,
  readShardRecords,
  readShardSnapshot,
  type StoredSnapshot,
} from "../../storage/mod.ts";
import type { FileSystem } from "../../runtime/file_system.ts";
import { commandTimestampMs, decodeCommand, MalformedFrameError } from "../../wire/mod.ts";
import { openMachine } from "./machine_codec.ts";

/** A log entry, and the state machine's reply to it. */
export interface ReplayedEntry extends LocatedEntry {
  /** `undefined` for a configuration change, and for the first entry of a term. */
  readonly command: Command | undefined;
  /** `undefined` if the snapshot already covers the entry. */
  readonly reply: Reply | undefined;
}

/** A single-use replay of one log. */
export class LogReplay {
  /** The snapshot that the replay starts from. */
  readonly snapshot: StoredSnapshot | undefined;
  /** The state after the last yielded entry. */
  readonly machine: ShardMachine;
  readonly #files: FileSystem;
  readonly #directory: string;

  /**
   * Reads the snapshot, if there is one.
   *
   * @throws {CorruptFileError} If a file is corrupt.
   */
  constructor(files: FileSystem, directory: string, shard: number) {
    this.#files = files;
    this.#directory = directory;
    const found = readShardSnapshot(files, directory);
    this.snapshot = found?.stored;
    this.machine = openMachine(shard, found?.state);
  }

  /**
   * Applies and yields each entry. An entry's data is valid only until the next one.
   *
   * @throws {CorruptRecordError} At a corrupt record.
   * @throws {CorruptFileError} At a corrupt header.
   */
  *entries(): Generator<ReplayedEntry, void> {
    const known = this.snapshot?.index ?? 0;
    for (const located of readShardRecords(this.#files, this.#directory)) {
      const { index, term, kind, data } = located.entry;
      if (kind !== EntryKind.command || data.length === 0) {
        yield { ...located, command: undefined, reply: undefined };
        continue;
      }
      const command = decode(located);
      const reply = index <= known
        ? undefined
        : this.machine.apply({ index, term, timestampMs: commandTimestampMs(data) }, command);
      yield { ...located, command, reply };
    }
  }

  /** Applies all entries, and returns the resulting state machine. */
  finish(): ShardMachine {
    for (const _ of this.entries()) { /* iterating applies each entry */ }
    return this.machine;
  }
}

function decode({ path, offset, entry }: LocatedEntry): Command {
  try {
    return decodeCommand(entry.data);
  } catch (error) {
    if (!(error instanceof MalformedFrameError)) throw error;
    throw new CorruptRecordError(path, offset, entry.index, error.message);
  }
}
