/**
 * Replays journals (`journal.ts`) into the logs. This is the first step of crash recovery.
 *
 * @module
 */

import { type FileSystem, joinPath, parentPath, writeAll } from "../../lib/runtime/file_system.ts";
import { CorruptFileError } from "../files/errors.ts";
import {
  asCorruption,
  attempt,
  attemptAsync,
  readIntactParts,
  syncDirectory,
} from "../files/failures.ts";
import {
  createdBytesOf,
  decodeRound,
  hasJournalHeader,
  journalHeaderBytes,
  type JournalRound,
  type JournalWrite,
  type PlacedRound,
} from "./journal_format.ts";
import { recordAlignment } from "../files/record.ts";
import { decodeSegmentHeader, segmentHeaderBytes } from "../segments/segment.ts";

/** The writes to replay, in order, by file path relative to the data directory. */
export type JournalContents = ReadonlyMap<string, readonly JournalWrite[]>;

/** Whether a name in a data directory is that of a journal. */
export function isJournal(name: string): boolean {
  return /^journal-\d+$/.test(name);
}

/**
 * Replays all journals of a data directory, after which they may be deleted. An interrupted replay
 * is repeated at the next start.
 *
 * @param salvages Whether to replay the intact rounds of a corrupt journal.
 * @throws {CorruptFileError} when a journal is corrupt. Nothing is modified in that case.
 * @throws {StorageFailedError} when the file system fails.
 */
export async function replayJournals(
  files: FileSystem,
  directory: string,
  salt: number,
  salvages = false,
): Promise<void> {
  const journals = files.list(directory).map(({ name }) => name).filter(isJournal);
  const onDamage = salvages ? () => {} : undefined;
  const contents = journals.map((name) =>
    readJournal(files, joinPath(directory, name), salt, onDamage)
  );
  for (const [name, writes] of contents.flatMap((one) => [...one])) {
    await replayWrites(files, joinPath(directory, name), writes);
  }
}

/** Deletes all journals of a data directory, including unfinished ones. */
export async function removeJournals(files: FileSystem, directory: string): Promise<void> {
  const names = files.list(directory).map(({ name }) => name)
    .filter((name) => isJournal(name.replace(/\.new$/, "")));
  for (const name of names) {
    const path = joinPath(directory, name);
    attempt("remove", path, () => files.remove(path));
  }
  if (names.length > 0) await syncDirectory(files, directory);
}

/**
 * How often to read a journal before reporting corruption. A running node may be writing to it,
 * which makes a read inconsistent.
 */
const attemptsMax = 5;

/**
 * Returns the writes that a journal would replay, by log file.
 *
 * @param onDamage Receives corruption instead, and the intact rounds are returned.
 * @throws {CorruptFileError} when it is corrupt.
 * @throws {UnsupportedFormatError} when a newer version wrote it.
 */
export function readJournal(
  files: FileSystem,
  path: string,
  salt: number,
  onDamage?: (error: CorruptFileError) => void,
): JournalContents {
  for (let attempt = 1;; attempt++) {
    try {
      return contentsOf(readRounds(files, path, salt));
    } catch (error) {
      if (!(error instanceof CorruptFileError)) throw error;
      if (attempt < attemptsMax) continue;
      if (onDamage === undefined) throw error;
      onDamage(error);
      const rounds = neededRounds(readIntactParts(files, path), salt);
      const contents = contentsOf(rounds.filter((round) => typeof round !== "number"));
      // A lost round may have released a file, which compaction has replaced since.
      const isAppendable = (name: string): boolean => {
        const segment = joinPath(parentPath(path), name);
        const header = readIntactParts(files, segment).subarray(0, segmentHeaderBytes);
        return decodeSegmentHeader(header, segment) !== undefined;
      };
      return new Map([...contents].filter(([name]) => isAppendable(name)));
    }
  }
}

function contentsOf(rounds: readonly JournalRound[]): JournalContents {
  const contents = new Map<string, JournalWrite[]>();
  for (const { writes } of rounds) {
    for (const write of writes) {
      if (write.parts.length === 0) contents.delete(write.name);
      else if (!contents.get(write.name)?.push(write)) contents.set(write.name, [write]);
    }
  }
  return contents;
}

/** Reads the rounds that are still needed, oldest first. See {@linkcode readJournal}. */
export function readRounds(files: FileSystem, path: string, salt: number): PlacedRound[] {
  let bytes: Uint8Array;
  try {
    bytes = attempt("read", path, () => files.readFile(path));
  } catch (error) {
    throw asCorruption(path, error);
  }
  if (!hasJournalHeader(bytes, path)) {
    throw new CorruptFileError(path, "the header is corrupt");
  }
  if (bytes.length < createdBytesOf(bytes)) throw new CorruptFileError(path, "it is truncated");
  return neededRounds(bytes, salt).map((round) => {
    // A gap cannot be a torn write: each round is written after the previous one is durable.
    if (typeof round === "number") throw new CorruptFileError(path, `round ${round} is corrupt`);
    return round;
  });
}

/** The rounds that are still needed, with only the number of each corrupt one. */
function neededRounds(bytes: Uint8Array, salt: number): (PlacedRound | number)[] {
  const rounds = new Map<number, PlacedRound>();
  let newest: PlacedRound | undefined;
  for (let at = journalHeaderBytes; at < bytes.length;) {
    const round = decodeRound(bytes, at, salt);
    at = round?.end ?? at + recordAlignment;
    if (round === undefined) continue;
    rounds.set(round.number, round);
    if (newest === undefined || round.number > newest.number) newest = round;
  }
  if (newest === undefined) return [];
  const { oldest, number } = newest;
  return Array.from(
    { length: number - oldest + 1 },
    (_, i) => rounds.get(oldest + i) ?? oldest + i,
  );
}

/** Replays writes into a log file. Skips a missing file, which was deleted as obsolete. */
async function replayWrites(
  files: FileSystem,
  path: string,
  writes: readonly JournalWrite[],
): Promise<void> {
  if (!files.exists(path)) return;
  using file = attempt("open", path, () => files.open(path, { write: true }));
  for (const { position, parts } of writes) {
    attempt("write", path, () => writeAll(file, parts[0]!, position));
  }
  await attemptAsync("sync", path, () => file.syncData());
}
