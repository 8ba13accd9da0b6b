/**
 * The file with which the owner of a node's machine regains admin access. `flowmq secure admin`
 * writes the hash of a new token to the data directory, and the node picks it up
 * (`server/broker/node/admins.ts`).
 *
 * @module
 */

import type { AdminRequest } from "../../server/broker/common/config.ts";
import type { Logger } from "../../server/broker/common/logger.ts";
import { denoFileSystem } from "../../lib/runtime/platforms/deno_file_system.ts";
import { exists } from "../terminal/paths.ts";

export function adminRequestPath(directory: string): string {
  return `${directory}/admin-request`;
}

/** Writes a token hash for the node to pick up. */
export function writeAdminRequest(directory: string, tokenHash: string): void {
  const path = adminRequestPath(directory);
  const unfinished = `${path}.new`;
  if (exists(unfinished)) Deno.removeSync(unfinished);
  // Make the file world-readable: the node may run as a different user, and the hash is not secret.
  const umask = Deno.build.os === "windows" ? undefined : Deno.umask(0o022);
  try {
    // This may run as root in another user's directory. `createNew` ensures that no symlink is
    // followed.
    Deno.writeTextFileSync(unfinished, `${tokenHash}\n`, { createNew: true, mode: 0o644 });
  } finally {
    if (umask !== undefined) Deno.umask(umask);
  }
  Deno.renameSync(unfinished, path);
}

/** Returns the pending admin request, if any. */
export function findAdminRequest(directory: string, log: Logger): AdminRequest | undefined {
  const path = adminRequestPath(directory);
  if (!exists(path)) return undefined;
  const files = denoFileSystem();
  const tokenHash = readTrustedHash(path);
  if (tokenHash === undefined) {
    log.warn(
      "Removed an admin request file that is malformed, or not owned by root or this node's user",
      {
        path,
      },
    );
    files.remove(path);
    return undefined;
  }
  return {
    tokenHash,
    async done() {
      files.remove(path);
      // The file must not reappear after a power loss, because the token may have been revoked by
      // then.
      await files.syncDirectory(directory);
    },
  };
}

/**
 * Reads the hash only if root or this user owns the file, because the directory may be writable by
 * others.
 */
function readTrustedHash(path: string): string | undefined {
  if (!Deno.lstatSync(path).isFile) return undefined;
  using file = Deno.openSync(path);
  const { uid } = file.statSync();
  if (uid !== null && uid !== 0 && uid !== Deno.uid()) return undefined;
  const bytes = new Uint8Array(100);
  const text = new TextDecoder().decode(bytes.subarray(0, file.readSync(bytes) ?? 0)).trim();
  return /^[0-9a-f]{64}$/.test(text) ? text : undefined;
}
