/**
 * Read-only access to the data directory of a node, which may be running.
 *
 * @module
 */

import { type DataDirectoryMeta, ReadOnlyView } from "../../storage/mod.ts";
import { denoFileSystem } from "../../lib/runtime/platforms/deno_file_system.ts";
import { hasMeta, readMeta, shardsIn } from "../../storage/mod.ts";
import { describeError } from "../terminal/describe_error.ts";
import { ExitCode } from "../terminal/exit_codes.ts";
import { CommandError } from "../terminal/failures.ts";
import { mountOf } from "./mounts.ts";

interface DamageOptions {
  readonly ignoreDamage?: boolean;
  readonly salvagesJournal?: boolean;
}

/** A point-in-time view of a data directory. */
export interface DataView extends Disposable {
  readonly files: ReadOnlyView;
  readonly directory: string;
  /** Shard IDs in ascending order. */
  readonly shards: readonly number[];
  /** The identity of the node that owns the directory. */
  readonly meta: DataDirectoryMeta | undefined;
  /** The process that holds the directory's lock, if known. */
  readonly holder: number | undefined;
}

/**
 * Opens a data directory read-only.
 *
 * `ignoreDamage` tolerates a damaged meta file or journal, so that the command can report it with
 * its other findings. `salvagesJournal` tolerates only the latter.
 */
export function openDataView(
  path: string,
  { ignoreDamage = false, salvagesJournal = ignoreDamage }: DamageOptions = {},
): DataView {
  const directory = path.length > 1 ? path.replace(/\/+$/, "") : path;
  try {
    return open(directory, ignoreDamage, salvagesJournal);
  } catch (error) {
    const { line, exitCode } = describeError(error);
    if (exitCode !== ExitCode.failed) throw error;
    // Do not exit with 1, which for `flowmq log verify` means that it found damage.
    throw new CommandError(`cannot read ${directory}: ${line}`, ExitCode.dataDirectory, {
      cause: error,
    });
  }
}

function open(directory: string, ignoreDamage: boolean, salvagesJournal: boolean): DataView {
  checkDirectory(directory);
  const files = new ReadOnlyView(denoFileSystem(), directory);
  try {
    if (files.journalDamage !== undefined && !salvagesJournal) throw files.journalDamage;
    const shards = shardsIn(files, directory);
    if (shards.length === 0 && !hasMeta(files, directory)) {
      throw new CommandError(
        `${directory} is not a node's data directory: it has no meta file and no shards (pass ` +
          "the --data directory of flowmq serve)",
        ExitCode.dataDirectory,
      );
    }
    return {
      files,
      directory,
      shards,
      meta: ignoreDamage ? undefined : readMeta(files, directory),
      holder: lockHolderOf(directory),
      [Symbol.dispose]: () => files[Symbol.dispose](),
    };
  } catch (error) {
    files[Symbol.dispose]();
    throw error;
  }
}

function checkDirectory(directory: string): void {
  let isDirectory = false;
  try {
    isDirectory = Deno.statSync(directory).isDirectory;
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new CommandError(`directory ${directory} not found`, ExitCode.dataDirectory);
  }
  if (isDirectory) return;
  throw new CommandError(`${directory} is not a directory`, ExitCode.dataDirectory);
}

/**
 * Returns the process that holds the directory's lock. Trying to acquire the lock could prevent a
 * node from starting, so this reads the OS lock table instead, if there is one.
 */
function lockHolderOf(directory: string): number | undefined {
  try {
    const path = `${directory}/lock`;
    const [, major, minor] = /^(\d+):(\d+)$/.exec(mountOf(path)!.device)!;
    const device = [major, minor].map((number) => Number(number).toString(16).padStart(2, "0"));
    const file = [...device, Deno.statSync(path).ino].join(":");
    return findLockHolder(Deno.readTextFileSync("/proc/locks"), file);
  } catch {
    // Not Linux, or there is no lock file.
    return undefined;
  }
}

/** Finds the process that has locked `file` in the contents of `/proc/locks`. */
export function findLockHolder(locks: string, file: string): number | undefined {
  const rows = locks.split("\n").map((line) => line.split(/\s+/));
  const found = rows.find(([, kind, , , , place]) => kind === "FLOCK" && place === file);
  return found && Number(found[4]);
}

/** Describes which node owns a data directory, and whether it is running. */
export function describeOwner({ meta, holder }: DataView): string {
  const owner = meta === undefined
    ? "no node"
    : `node ${meta.nodeId} of cluster ${meta.clusterId ?? "unknown"}` +
      (meta.standing === "member" ? "" : ` (${meta.standing})`);
  return owner + (holder === undefined ? "" : `, in use by process ${holder}`);
}
