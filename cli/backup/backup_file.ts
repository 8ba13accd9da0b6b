/**
 * Opens a backup for reading: a file, a pipe or stdin.
 *
 * @module
 */

import { fileFailure } from "../terminal/describe_error.ts";
import { CommandError } from "../terminal/failures.ts";
import type { Terminal } from "../terminal/terminal.ts";

/** Disposal closes the file, even if it was not read to the end. */
export interface BackupFile extends Disposable {
  /** The name of the backup in error messages. */
  readonly name: string;
  readonly bytes: ReadableStream<Uint8Array>;
}

/** Opens `path`, or stdin for `-`. */
export async function openBackup(path: string, terminal: Terminal): Promise<BackupFile> {
  // A pipe can stall indefinitely, so Ctrl-C has to end a pending read.
  const pipe = (name: string, source: ReadableStream<Uint8Array>) => {
    const options = { signal: terminal.interrupted };
    const bytes = source.pipeThrough(new TransformStream<Uint8Array, Uint8Array>(), options);
    return { name, bytes };
  };
  if (path === "-") {
    return { ...pipe("the backup on stdin", terminal.stdin), [Symbol.dispose]() {} };
  }
  const file = await Deno.open(path).catch((error) => {
    throw new CommandError(`cannot open ${path}: ${fileFailure(error)}`);
  });
  const { isDirectory, isFile } = await file.stat();
  const closing = { [Symbol.dispose]: () => file[Symbol.dispose]() };
  if (isFile) return { name: path, bytes: file.readable, ...closing };
  if (!isDirectory) return { ...pipe(path, file.readable), ...closing };
  file.close();
  throw new CommandError(
    `${path} is a directory: pass a file written by flowmq backup. To use a data directory, run ` +
      `flowmq serve --data ${path}`,
  );
}
