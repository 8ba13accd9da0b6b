/**
 * Reads a whole file or stream, up to a limit that applies before anything is parsed.
 *
 * @module
 */

import { writeSize } from "../../lib/text/sizes.ts";
import { fileFailure } from "./describe_error.ts";
import { ExitCode } from "./exit_codes.ts";
import { CommandError, UsageError } from "./failures.ts";
import { concat } from "./std.ts";

export interface InputLimit {
  readonly bytesMax: number;
  /** Names the kind of input in the error, such as "a config file". */
  readonly kind: string;
  /** What to do about a larger input. */
  readonly fix: string;
}

const CHUNK_BYTES = 64 * 1024;

/**
 * Reads a file that the user has named. It can be a pipe or a device, whose size is unknown.
 *
 * @param exitCode For a file that cannot be read, which is otherwise a usage error.
 * @throws {CommandError} If it cannot be read, or exceeds the limit.
 */
export function readFileWithin(path: string, limit: InputLimit, exitCode?: ExitCode): Uint8Array {
  const chunks: Uint8Array[] = [];
  try {
    using file = Deno.openSync(path);
    const { size: statedSize } = file.statSync();
    checkSize(statedSize, path, limit);
    // A regular file arrives in one chunk, which is never copied.
    let chunk = new Uint8Array(statedSize || CHUNK_BYTES);
    for (let count, size = 0; (count = file.readSync(chunk)) !== null;) {
      checkSize(size += count, path, limit);
      chunks.push(count === chunk.length ? chunk : chunk.slice(0, count));
      chunk = new Uint8Array(CHUNK_BYTES);
    }
  } catch (error) {
    if (error instanceof CommandError) throw error;
    const note = error instanceof Deno.errors.PermissionDenied ? ownerNote(path) : "";
    const message = `cannot read ${path}: ${fileFailure(error)}${note}`;
    throw exitCode === undefined ? new UsageError(message) : new CommandError(message, exitCode);
  }
  return chunks.length === 1 ? chunks[0]! : concat(chunks);
}

/**
 * Reads stdin or the body of a response.
 *
 * @param name Names the stream in the error.
 * @throws {CommandError} If it exceeds the limit. The rest of the stream is canceled.
 */
export async function readStreamWithin(
  stream: AsyncIterable<Uint8Array> | null,
  name: string,
  limit: InputLimit,
): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of stream ?? []) {
    checkSize(size += chunk.length, name, limit);
    chunks.push(chunk);
  }
  return concat(chunks);
}

function checkSize(size: number, name: string, { bytesMax, kind, fix }: InputLimit): void {
  if (size <= bytesMax) return;
  const problem = `${name} is larger than ${writeSize(bytesMax)}, the limit for ${kind}`;
  throw new CommandError(`${problem}: ${fix}`, ExitCode.refused);
}

/** Adds the file's owner to a permission error, because that is hard to see in a container. */
function ownerNote(path: string): string {
  try {
    const [owner, own] = [Deno.statSync(path).uid, Deno.uid()];
    return owner === own ? "" : ` (it is owned by user ${owner}, and this process runs as user ` +
      `${own})`;
  } catch {
    return "";
  }
}
