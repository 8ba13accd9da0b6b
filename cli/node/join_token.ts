/**
 * The token that admits a new node to a secured cluster. It contains the node's secure folder and a
 * login with only the join permission. `flowmq secure join-token` creates it, and `flowmq serve
 * --join` unpacks it.
 *
 * @module
 */

import { UsageError } from "../terminal/failures.ts";
import { exists } from "../terminal/paths.ts";
import { isValidForHost } from "./certificates.ts";
import { readFile, readSecret } from "./secret_file.ts";
import { SecureFile, type SecureFiles, tokenIn, writeFiles } from "./secure_folder.ts";

export interface JoinToken {
  /** The login token with which the node requests its ID. */
  readonly login: string;
  /** The expiry of `login`, in milliseconds since the epoch. */
  readonly endsAtMs: number;
  readonly files: SecureFiles;
}

/** A prefix that identifies join tokens to users and secret scanners. */
const TOKEN_PREFIX = "fmqjoin_";

/** The files that a node receives. It never needs the CA key. */
const NODE_FILES = [
  SecureFile.ca,
  SecureFile.peerSecret,
  SecureFile.adminToken,
  SecureFile.key,
  SecureFile.cert,
];

/** Encodes a join token as one line. */
export function packJoinToken(token: JoinToken): string {
  const text = btoa(JSON.stringify(token));
  return `${TOKEN_PREFIX}${text.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")}`;
}

/**
 * Unpacks a join token for a node that has no ID yet. Idempotent.
 *
 * @param path The token file.
 * @param folder The destination of the node's certificates and secrets.
 * @returns The login for the `joinCluster` request. `undefined` if the token has expired but the
 *   folder exists, as for a member with a new disk.
 * @throws {UsageError} If the file has no join token, or the token has expired and the folder is
 *   missing.
 */
export function unpackJoinToken(path: string, folder: string): string | undefined {
  const { login, endsAtMs, files } = parse(readSecret(path), path);
  if (endsAtMs > Date.now()) {
    writeFiles(folder, files);
    return login;
  }
  // The token has expired. Keep an existing folder, which may have a renewed certificate by now.
  if (hasCertificate(folder)) return undefined;
  throw new UsageError(
    `the join token in ${path} expired on ${new Date(endsAtMs).toISOString()}: create a new one ` +
      "with flowmq secure join-token. A member with a new disk only needs its secure folder at " +
      `${folder}`,
  );
}

function hasCertificate(folder: string): boolean {
  return exists(`${folder}/${SecureFile.cert}`);
}

/** The flags that provide a joining node's credentials. */
interface JoinValues {
  readonly data: string;
  readonly secureDir: string | undefined;
  readonly joinTokenFile: string | undefined;
  readonly adminTokenFile: string | undefined;
}

/**
 * Returns the login for joining: from the join token, which this unpacks, or else the admin token
 * if the node has it.
 */
export function joinCredential(
  { data, secureDir, joinTokenFile, adminTokenFile }: JoinValues,
): string | undefined {
  const folder = secureDir ?? `${data}/secure`;
  // A missing token file is fine once the node has its certificate, because operators delete the
  // file after the first join but keep the flag.
  if (joinTokenFile !== undefined && (exists(joinTokenFile) || !hasCertificate(folder))) {
    return unpackJoinToken(joinTokenFile, folder);
  }
  const path = adminTokenFile ?? `${folder}/${SecureFile.adminToken}`;
  return exists(path) ? tokenIn(readSecret(path)) : undefined;
}

/**
 * For a node that already has an ID: installs the certificate from its join token if that one is
 * valid for the node's host and the current one is not. Returns whether it did.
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
  if (await isValidForHost(read(SecureFile.cert), host)) return false;
  const { files } = parse(readSecret(joinTokenFile), joinTokenFile);
  const [key, cert] = [files[SecureFile.key]!, files[SecureFile.cert]!];
  if (files[SecureFile.ca] !== read(SecureFile.ca) || !await isValidForHost(cert, host)) {
    return false;
  }
  writeFiles(folder, { [SecureFile.key]: key, [SecureFile.cert]: cert });
  return true;
}

function parse(text: string, path: string): JoinToken {
  try {
    if (!text.startsWith(TOKEN_PREFIX)) throw new SyntaxError();
    const encoded = text.slice(TOKEN_PREFIX.length).replaceAll("-", "+").replaceAll("_", "/");
    const { login, endsAtMs, files } = JSON.parse(atob(encoded)) as JoinToken;
    const known = Object.fromEntries(NODE_FILES.map((name) => [name, files[name]!]));
    const isComplete = [login, ...Object.values(known)].every((one) => typeof one === "string");
    if (isComplete && Number.isFinite(endsAtMs) && endsAtMs >= 0) {
      return { login, endsAtMs, files: known };
    }
  } catch {
    // Reported below.
  }
  throw new UsageError(
    `the join token in ${path} is missing or truncated: expected one line that starts with ` +
      `${TOKEN_PREFIX}, as printed by flowmq secure join-token`,
  );
}
