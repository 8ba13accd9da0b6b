/**
 * The file `repair` in a replica that was set aside because startup found it corrupt. Only such a
 * replica may return: one that was rolled back, or lost writes with a journal, looks intact but
 * lacks what it acknowledged.
 *
 * @module
 */

import { type FileSystem, joinPath } from "../../lib/runtime/file_system.ts";
import { readCheckedFile, writeCheckedFile } from "../files/checked_file.ts";
import { CorruptFileError } from "../files/errors.ts";
import { attempt, syncDirectory } from "../files/failures.ts";

const NAME = "repair";
const VERSION = 2;

/**
 * - `pending`: nothing has been rewritten, so the replica would fail to open again;
 * - `begun`: a segment may have been rewritten;
 * - `done`: the next start puts the replica back.
 */
export type RepairState = "pending" | "begun" | "done";

/** Returns `undefined` if the file is missing or corrupt. */
export function readRepairState(files: FileSystem, directory: string): RepairState | undefined {
  try {
    const found = readCheckedFile(files, joinPath(directory, NAME), NAME, VERSION);
    return (found as { state: RepairState } | undefined)?.state;
  } catch (error) {
    if (error instanceof CorruptFileError) return undefined;
    throw error;
  }
}

/** @throws {StorageFailedError} when the file system fails. */
export function writeRepairState(
  files: FileSystem,
  directory: string,
  state: RepairState,
): Promise<void> {
  return writeCheckedFile(files, joinPath(directory, NAME), NAME, VERSION, { state });
}

/** @throws {StorageFailedError} when the file system fails. */
export async function removeRepairState(files: FileSystem, directory: string): Promise<void> {
  const path = joinPath(directory, NAME);
  if (!files.exists(path)) return;
  attempt("remove", path, () => files.remove(path));
  await syncDirectory(files, directory);
}
