/**
 * Opens a backup for reading: a file, a pipe or stdin.
 *
 * @module
 */

import { fileFailure } from "../terminal/describe_error.ts";
import { CommandError } from "../terminal/failures.ts";
import type { Terminal } from "../terminal/terminal.ts";

export interface BackupFile {
  /** The name that messages use. */
  readonly name: string;
  readonly bytes: ReadableStream<Uint8Array>;
  /** Only a regular file can be read a second time. */
  readonly isRegular: boolean;
}

/** Opens `path`, or stdin for `-`. */
export async function openBackup(path: string, terminal: Terminal): Promise<BackupFile> {
  if (path === "-") return { name: "the backup on stdin", bytes: terminal.stdin, isRegular: false };
  const file = await Deno.open(path).catch((error) => {
    throw new CommandError(`cannot open ${path}: ${fileFailure(error)}`);
  });
  const { isDirectory, isFile } = await file.stat();
  if (!isDirectory) return { name: path, bytes: file.readable, isRegular: isFile };
  file.close();
  throw new CommandError(
    `${path} is a directory: name a file that flowmq backup wrote. To use a data directory, run flowmq serve --data ${path}`,
  );
}
