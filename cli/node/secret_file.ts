/**
 * Reads and writes secret files, such as keys and tokens, which only their owner may access.
 *
 * @module
 */

import { decodeText } from "../../lib/text/decode_text.ts";
import { type InputLimit, readFileWithin } from "../terminal/bounded_input.ts";
import { UsageError } from "../terminal/failures.ts";
import { mountOf } from "./mounts.ts";
import { dirname, exists } from "../terminal/paths.ts";

/** The largest such file is a bundle of all public CAs, which has about 250 KiB. */
export const SECRET_LIMIT: InputLimit = {
  bytesMax: 4 * 1024 * 1024,
  kind: "a secret or PEM file",
  fix: "check the path",
};

/**
 * Reads a text file that the user has named.
 *
 * @throws {UsageError} If it cannot be read.
 * @throws {InvalidTextError} If it is not text.
 */
export function readFile(path: string): string {
  return decodeText(readBytes(path), path);
}

/** Reads a file that the user has named, without decoding it. */
export function readBytes(path: string): Uint8Array {
  return readFileWithin(path, SECRET_LIMIT);
}

/** Extra text in a secret file, which is rejected because it would become part of the secret. */
const SURPLUS: readonly (readonly [pattern: RegExp, cause: string])[] = [
  [/^#\s|^#.*\n|\n#/, "has a comment"],
  [/\n/, "has more than one line"],
  [/[\p{Cc}\uFEFF\uFFFD]/u, "has a control or replacement character"],
  [/^(export |set |\$env:)?[A-Z][A-Z\d_]*(TOKEN|SECRET|PASSWORD|KEY) *=./, "starts with NAME="],
  [/^["'“‘].*["'”’]$/, "has quotes around its text"],
];

/**
 * Reads a token, password or other secret of one line. No error repeats the file's text.
 *
 * @throws {UsageError} As {@linkcode readSecretLines}, or if the file has more than the secret.
 */
export function readSecret(path: string): string {
  const text = readSecretLines(path);
  const [, cause] = SURPLUS.find(([pattern]) => pattern.test(text)) ?? [];
  if (cause === undefined) return text;
  throw new UsageError(`${path} ${cause}: it must contain only the secret, on one line`);
}

/**
 * Reads a secret file of any number of lines, such as a private key, without surrounding
 * whitespace. Its lines end with LF.
 *
 * @throws {UsageError} If the file is empty or cannot be read, or other users can read it.
 */
export function readSecretLines(path: string): string {
  if (/^(fmq_|whsec_)[\w+/=-]{20,}$/.test(path) && !exists(path)) {
    throw new UsageError("a secret was given in place of a path: save it in a file, and name that");
  }
  const text = readFile(path).trim().replaceAll(/\r\n?/g, "\n");
  checkOwnerOnlyAccess(path);
  if (text === "") throw new UsageError(`no secret found in ${path}: the file is empty`);
  return text;
}

function checkOwnerOnlyAccess(path: string): void {
  const { mode, uid } = Deno.statSync(path);
  // Windows files have no mode or owner. Access is controlled by the folder.
  if (mode === null || uid === null) return;
  const own = Deno.uid();
  // A file owned by another user, such as root, may be shared with our group on purpose.
  const forbiddenBits = uid === own ? 0o077 : 0o007;
  if ((mode & forbiddenBits) === 0 || isContainerSecret(path)) return;
  throw new UsageError(
    `other users can read the secret in ${path}: run ` +
      (uid === own ? "" : `chown ${own} ${path}, and `) + `chmod 600 ${path}`,
  );
}

/**
 * Whether Docker or Kubernetes mounted the secret. Its mode is irrelevant then: the container has
 * no other users, and the mount is read-only.
 */
function isContainerSecret(path: string): boolean {
  const mount = mountOf(path);
  if (mount?.isReadOnly !== true) return false;
  // Kubernetes, Swarm and Podman mount secrets from memory. Docker Compose bind-mounts single
  // files.
  return /^(tmpfs|ramfs)$/.test(mount.type) || mount.mountPoint === Deno.realPathSync(path);
}

/** Writes a secret atomically and durably, readable only by its owner. */
export function writeSecret(path: string, text: string): void {
  // A temp file is private to its owner from the start.
  const unfinished = Deno.makeTempFileSync({ dir: dirname(path) });
  Deno.writeTextFileSync(unfinished, text);
  {
    using file = Deno.openSync(unfinished, { read: true, write: true });
    file.syncSync();
  }
  Deno.renameSync(unfinished, path);
  syncDirectory(dirname(path));
}

/** Creates a folder and any missing parents, accessible only to their owner. */
export function makeSecretFolder(path: string): void {
  if (exists(path)) return;
  makeSecretFolder(dirname(path));
  Deno.mkdirSync(path, { mode: 0o700 });
  syncDirectory(dirname(path));
}

/** Syncs a directory, so that its entries survive a power loss. */
function syncDirectory(folder: string): void {
  try {
    using directory = Deno.openSync(folder, { read: true });
    directory.syncSync();
  } catch {
    // Windows and some network file systems cannot sync directories.
  }
}
