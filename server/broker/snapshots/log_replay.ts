/**
 * Replays a shard's log offline, for tools.
 *
 * Only the cluster knows which entries are committed, so all are applied. The last few may be
 * uncommitted, and may be replaced by the next leader. If an entry cannot be decoded, or makes
 * the state machine throw, the replay stops applying before it.
 *
 * @module
 */

import { EntryKind } from "../../../raft/mod.ts";
import type { Command, Reply, ShardMachine } from "../../queue/mod.ts";
import {
  type CorruptFileError,
  CorruptRecordError,
  type LocatedEntry,
  readIntactShardFile,
  readShardRecords,
  readShardSnapshot,
  type StoredSnapshot,
} from "../../../storage/mod.ts";
import type { FileSystem } from "../../../lib/runtime/file_system.ts";
import { commandTimestampMs, isTrimmed } from "../../../lib/wire/mod.ts";
import { applyCommand, ApplyError, decodeEntry } from "./apply_failure.ts";
import { invariantWarning, openMachine } from "./machine_codec.ts";

/** A log entry, and the state machine's reply to it. */
export interface ReplayedEntry extends LocatedEntry {
  /** `undefined` for a configuration change, the first entry of a term, and an undecodable one. */
  readonly command: Command | undefined;
  /** `undefined` if the snapshot already covers the entry, or if it is unapplied. */
  readonly reply: Reply | undefined;
  /** Whether the replay stopped at or before this entry. */
  readonly isUnapplied: boolean;
}

/** A state from which a replay starts, instead of the snapshot on disk. */
export interface ReplayBase {
  readonly index: number;
  open(): ShardMachine;
}

export interface ReplayOptions {
  readonly base?: ReplayBase;
  /** Skips the segments that startup does not read either. A running node repairs those. */
  readonly skipsCovered?: boolean;
  /**
   * Reads past corruption. Entries after a lost one are not applied: their messages would get other
   * offsets, so later acks would remove the wrong ones.
   */
  readonly skipsCorruption?: boolean;
}

/** The size of a mark, which has no entry (`docs/internals/format.md`). */
const MARK_BYTES = 40;

/** A single-use replay of one log. */
export class LogReplay {
  /** The snapshot that the replay starts from. */
  readonly snapshot: StoredSnapshot | undefined;
  /** Set if the state that the replay starts from breaks an invariant. */
  readonly warning: string | undefined;
  /** With `skipsCorruption`: the corruption that the replay has passed. */
  readonly damage: (CorruptRecordError | CorruptFileError)[] = [];
  readonly #files: FileSystem;
  readonly #directory: string;
  readonly #options: ReplayOptions;
  #machine: ShardMachine;
  #stopIndex: number;
  #failure: ApplyError | undefined;
  #lostIndex: number | undefined;

  /**
   * Reads the snapshot, if there is one.
   *
   * @param stopIndex The first entry that is not applied.
   * @throws {CorruptFileError} If a file is corrupt.
   */
  constructor(
    files: FileSystem,
    directory: string,
    shard: number,
    stopIndex = Infinity,
    options: ReplayOptions = {},
  ) {
    this.#files = files;
    this.#directory = directory;
    this.#stopIndex = stopIndex;
    this.#options = options;
    const { base, skipsCorruption } = options;
    const repairedIndex = skipsCorruption && readIntactShardFile(files, directory)?.repairedIndex ||
      0;
    let found = base === undefined ? readShardSnapshot(files, directory) : undefined;
    // The log alone does not reproduce an offline repair, so none of it can be applied.
    if (base === undefined && (found?.stored.index ?? 0) < repairedIndex) {
      for (const _ of found?.state ?? []) { /* reading to the end closes the file */ }
      found = undefined;
      this.#lose(1);
    }
    this.snapshot = found?.stored;
    this.#machine = base?.open() ?? openMachine(shard, found?.state);
    this.warning = invariantWarning(this.#machine);
  }

  /** The state after the last applied entry. Replaced if an entry fails. */
  get machine(): ShardMachine {
    return this.#machine;
  }

  /** The exception that stopped the replay, if any. */
  get failure(): ApplyError | undefined {
    return this.#failure;
  }

  /** With `skipsCorruption`: the first unreadable entry after the snapshot, if any. */
  get lostIndex(): number | undefined {
    return this.#lostIndex;
  }

  /**
   * Applies and yields each entry. An entry's data is valid only until the next one.
   *
   * @throws {CorruptRecordError} At a corrupt record.
   * @throws {CorruptFileError} At a corrupt header.
   */
  *entries(): Generator<ReplayedEntry, void> {
    const { base, skipsCovered, skipsCorruption } = this.#options;
    const known = (base ?? this.snapshot)?.index ?? 0;
    const coveredIndex = skipsCovered ? known : 0;
    let nextIndex = known + 1;
    /** The corrupt record since the last entry, if it is after the snapshot. */
    let corrupt: CorruptRecordError | undefined;
    const onDamage = (error: CorruptRecordError | CorruptFileError): void => {
      this.damage.push(error);
      if (error instanceof CorruptRecordError && error.index > known) corrupt ??= error;
    };
    const records = readShardRecords(
      this.#files,
      this.#directory,
      coveredIndex,
      skipsCorruption ? onDamage : undefined,
    );
    for (const located of records) {
      const { index, kind, data } = located.entry;
      // A record that is found elsewhere after corruption may be part of a message body.
      const isDoubtful = corrupt !== undefined && located.path === corrupt.path &&
        located.offset !== corrupt.offset + MARK_BYTES;
      if (skipsCorruption && (index > nextIndex || isDoubtful)) this.#lose(nextIndex);
      if (skipsCorruption && index > known && isTrimmed(data)) this.#lose(index);
      corrupt = undefined;
      nextIndex = Math.max(nextIndex, index + 1);
      const isDue = index > known && index < this.#stopIndex;
      const hasCommand = kind === EntryKind.command && data.length > 0;
      const command = hasCommand ? this.#decode(located, isDue) : undefined;
      const reply = isDue && command !== undefined ? this.#apply(located, command) : undefined;
      yield { ...located, command, reply, isUnapplied: index >= this.#stopIndex };
    }
    if (corrupt !== undefined) this.#lose(nextIndex);
  }

  #lose(index: number): void {
    this.#lostIndex ??= index;
    this.#stopIndex = Math.min(this.#stopIndex, index);
  }

  #decode({ entry }: LocatedEntry, isDue: boolean): Command | undefined {
    try {
      return decodeEntry(this.#machine, entry);
    } catch (error) {
      if (!(error instanceof ApplyError)) throw error;
      if (isDue) [this.#failure, this.#stopIndex] = [error, entry.index];
      return undefined;
    }
  }

  #apply({ entry: { index, term, data } }: LocatedEntry, command: Command): Reply | undefined {
    const meta = { index, term, timestampMs: commandTimestampMs(data) };
    try {
      return applyCommand(this.#machine, meta, command);
    } catch (error) {
      if (!(error instanceof ApplyError)) throw error;
      // The state is undefined now, so build it again.
      const again = new LogReplay(this.#files, this.#directory, error.shard, index, this.#options);
      this.#machine = again.finish();
      this.#failure = again.failure ?? error;
      this.#stopIndex = index;
      return undefined;
    }
  }

  /** Applies all entries, and returns the resulting state machine. */
  finish(): ShardMachine {
    for (const _ of this.entries()) { /* iterating applies each entry */ }
    return this.machine;
  }
}
