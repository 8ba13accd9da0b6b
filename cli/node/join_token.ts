/**
 * The text that lets a new node into a secured cluster: the files of its secure folder, and a login that may do nothing
 * but join. `flowmq secure join-token` makes it, and `flowmq serve --join` unpacks it.
 *
 * @module
 */

import { UsageError } from "../terminal/failures.ts";
import { exists } from "../terminal/paths.ts";
import { namesHost } from "./certificates.ts";
import { readFile, readSecret } from "./secret_file.ts";
import { SecureFile, type SecureFiles, tokenIn, writeFiles } from "./secure_folder.ts";

/** What is in a join token. */
export interface JoinToken {
  /** By which the node logs in when it asks for its number. */
  readonly login: string;
  /** Until when that counts, in milliseconds since 1970. */
  readonly endsAtMs: number;
  readonly files: SecureFiles;
}

/** Tells people, and tools that look for secrets, what it is. */
const START = "fmqjoin_";

/** The files that a node gets: it never needs the key of the CA. */
const NAMES = [
  SecureFile.ca,
  SecureFile.peerSecret,
  SecureFile.adminToken,
  SecureFile.key,
  SecureFile.cert,
];

/** Makes one line of a join token. */
export function packJoinToken(token: JoinToken): string {
  const text = btoa(JSON.stringify(token));
  return `${START}${text.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")}`;
}

/**
 * Unpacks a join token for a node that has no number yet. Doing it twice does no harm.
 *
 * @param path The file with the token.
 * @param folder Where the node has its certificates and secrets from now on.
 * @returns The login for the request `joinCluster`; `undefined` if the token has expired but the node has its folder,
 * as a member with a new disk does.
 * @throws {UsageError} If there is no join token in the file, or it has expired and the folder is missing.
 */
export function unpackJoinToken(path: string, folder: string): string | undefined {
  const { login, endsAtMs, files } = parse(readSecret(path), path);
  if (endsAtMs > Date.now()) {
    writeFiles(folder, files);
    return login;
  }
  // The folder may have a renewed certificate by now, so it stays as it is.
  if (hasCertificate(folder)) return undefined;
  throw new UsageError(
    `the join token in ${path} has ended on ${new Date(endsAtMs).toISOString()}: ` +
      `flowmq secure join-token makes another one. A member with a new disk only needs its folder in ${folder}`,
  );
}

function hasCertificate(folder: string): boolean {
  return exists(`${folder}/${SecureFile.cert}`);
}

/** What a node that joins is told about secrets. */
interface JoinValues {
  readonly data: string;
  readonly secureDir: string | undefined;
  readonly joinTokenFile: string | undefined;
  readonly adminTokenFile: string | undefined;
}

/** By what a node logs in to join: its join token, which is unpacked for that, or the admin's token, if it has one. */
export function loginToJoin(
  { data, secureDir, joinTokenFile, adminTokenFile }: JoinValues,
): string | undefined {
  const folder = secureDir ?? `${data}/secure`;
  // Operators delete the file after the first join, and keep the flag.
  if (joinTokenFile !== undefined && (exists(joinTokenFile) || !hasCertificate(folder))) {
    return unpackJoinToken(joinTokenFile, folder);
  }
  const path = adminTokenFile ?? `${folder}/${SecureFile.adminToken}`;
  return exists(path) ? tokenIn(readSecret(path)) : undefined;
}

/**
 * For a node that already has a number: takes the certificate from its join token if the current one does not name the
 * node's host and the token's does. Returns whether it did.
 */
export async function adoptCorrectedToken(
  { data, secureDir, joinTokenFile }: JoinValues,
  host: string,
): Promise<boolean> {
  const folder = secureDir ?? `${data}/secure`;
  if (joinTokenFile === undefined || !exists(joinTokenFile) || !hasCertificate(folder)) {
    return false;
  }
  const read = (name: string): string => readFile(`${folder}/${name}`);
  if (await namesHost(read(SecureFile.cert), host)) return false;
  const { files } = parse(readSecret(joinTokenFile), joinTokenFile);
  const [key, cert] = [files[SecureFile.key]!, files[SecureFile.cert]!];
  if (files[SecureFile.ca] !== read(SecureFile.ca) || !await namesHost(cert, host)) return false;
  writeFiles(folder, { [SecureFile.key]: key, [SecureFile.cert]: cert });
  return true;
}

function parse(text: string, path: string): JoinToken {
  try {
    if (!text.startsWith(START)) throw new SyntaxError();
    const coded = text.slice(START.length).replaceAll("-", "+").replaceAll("_", "/");
    const { login, endsAtMs, files } = JSON.parse(atob(coded)) as JoinToken;
    const known = Object.fromEntries(NAMES.map((name) => [name, files[name]!]));
    const isWhole = [login, ...Object.values(known)].every((one) => typeof one === "string");
    if (isWhole && Number.isFinite(endsAtMs)) return { login, endsAtMs, files: known };
  } catch {
    // Said below.
  }
  throw new UsageError(
    `there is no whole join token in ${path}: it is one line that begins with ${START}, ` +
      "as flowmq secure join-token prints it",
  );
}
