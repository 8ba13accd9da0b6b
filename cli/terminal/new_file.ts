/**
 * Writes the output files of commands, such as exports and backups.
 *
 * @module
 */

import { denoFileSystem } from "../../lib/runtime/platforms/deno_file_system.ts";
import { CommandError } from "./failures.ts";
import { dirname, exists } from "./paths.ts";
import { type Output, StreamOutput, type Terminal } from "./terminal.ts";

/**
 * Creates a new file that only its owner can read. The file has the suffix `.unfinished` until it
 * is complete and synced. On failure, no file is left.
 */
export async function writeNewFile<T>(
  path: string,
  terminal: Terminal,
  write: (output: Output) => Promise<T>,
): Promise<T> {
  if (exists(path)) throw alreadyExistsError(path);
  // By default SIGHUP would kill the process without cleanup. With a listener, losing the terminal
  // interrupts the command, and under nohup it continues.
  using _hangup = { [Symbol.dispose]: terminal.onReload(() => {}) };
  const unfinished = `${path}.unfinished`;
  const opened = open(unfinished);
  try {
    const result = await writeAndSync(opened, write);
    // Another command may have created the file in the meantime.
    if (exists(path)) throw alreadyExistsError(path);
    Deno.renameSync(unfinished, path);
    await denoFileSystem().syncDirectory(dirname(path));
    return result;
  } catch (error) {
    if (exists(unfinished)) await Deno.remove(unfinished);
    throw error;
  }
}

async function writeAndSync<T>(
  opened: Deno.FsFile,
  write: (output: Output) => Promise<T>,
): Promise<T> {
  using file = opened;
  const result = await write(new StreamOutput(file, false));
  await file.sync();
  return result;
}

function open(path: string): Deno.FsFile {
  try {
    return Deno.openSync(path, { write: true, createNew: true, mode: 0o600 });
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) {
      throw new CommandError(
        `directory ${dirname(path)} does not exist: create it, or choose another path`,
      );
    }
    if (!(error instanceof Deno.errors.AlreadyExists)) throw error;
    throw new CommandError(
      `${path} already exists: another command is writing it, or was killed; if none is running, ` +
        "remove the file",
    );
  }
}

function alreadyExistsError(path: string): CommandError {
  return new CommandError(`${path} already exists: choose another name, or remove it first`);
}
