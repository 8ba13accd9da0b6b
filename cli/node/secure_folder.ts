/**
 * A node's `secure` folder, with its certificates, keys and secrets. `flowmq secure init` creates
 * one per node, inside an admin folder that holds the operator's credentials and the CA key.
 *
 * @module
 */

import { makeToken } from "../../client/basics.ts";
import { hashToken } from "../../lib/wire/format/token_hash.ts";
import {
  type Certificate,
  createAuthority,
  createCertificate,
  hostsOf,
  normalizeHost,
  renewCertificate,
} from "./certificates.ts";
import { UsageError } from "../terminal/failures.ts";
import { exists } from "../terminal/paths.ts";
import { readCertificates, readKey } from "./pem_files.ts";
import { makeSecretFolder, readFile, readSecret, writeSecret } from "./secret_file.ts";

export const SecureFile = {
  ca: "ca.pem",
  /** The CA's private key, which no node needs. */
  caKey: "ca.key",
  /** The node's certificate. */
  cert: "node.pem",
  key: "node.key",
  /** The shared secret with which nodes authenticate each other. */
  peerSecret: "peer.secret",
  /** The token of the first user. Nodes that are added later get only its hash. */
  adminToken: "admin.token",
} as const;

const { ca, caKey, cert, key, peerSecret, adminToken } = SecureFile;

interface NodeFolders {
  /** Newly created folders. */
  readonly made: readonly string[];
  /** Folders whose certificate was reissued because the node has additional hosts. */
  readonly renewed: readonly string[];
}

/**
 * Creates node folders. Existing files are kept, except the certificate of a node with additional
 * hosts.
 *
 * @param nodes The hostnames and addresses of each node. The first one names its folder.
 * @throws {UsageError} If the CA in the folder cannot sign.
 */
export async function makeNodeFolders(
  folder: string,
  nodes: readonly (readonly string[])[],
): Promise<NodeFolders> {
  const isFirstRun = !exists(`${folder}/${adminToken}`);
  await makeAdminFolder(folder);
  const made: string[] = [];
  const renewed: string[] = [];
  for (const hosts of nodes) {
    const own = `${folder}/${folderName(hosts[0]!)}`;
    if (!exists(`${own}/${cert}`)) {
      // A node that is added later must be able to verify the admin token, but must not have it.
      const token = isFirstRun ? { [adminToken]: readFile(`${folder}/${adminToken}`) } : {};
      writeFiles(own, { ...await createNodeFiles(folder, hosts), ...token });
      made.push(own);
      continue;
    }
    const known = await hostsOf(readCertificates(`${own}/${cert}`)[0]!);
    if (hosts.every((host) => known.includes(normalizeHost(host)))) continue;
    await reissue(folder, own, (authority) => createCertificate(authority, [...hosts, ...known]));
    renewed.push(own);
  }
  return { made, renewed };
}

/**
 * Creates one folder that serves both the admin and the nodes, or completes it after an
 * interruption. Always issues a new certificate, for `hosts` and those of the previous one.
 *
 * @throws {UsageError} If the CA in the folder cannot sign.
 */
export async function makeSharedFolder(folder: string, hosts: readonly string[]): Promise<void> {
  await makeAdminFolder(folder);
  const path = `${folder}/${cert}`;
  const known = exists(path) ? await hostsOf(readCertificates(path)[0]!) : [];
  await reissue(folder, folder, (authority) => createCertificate(authority, [...hosts, ...known]));
}

/** Creates the CA, the peer secret and the admin token, unless they exist. */
async function makeAdminFolder(folder: string): Promise<void> {
  makeSecretFolder(folder);
  if (!exists(`${folder}/${ca}`)) {
    const authority = await createAuthority();
    // Write the certificate last. A key without one has signed nothing and is safe to replace.
    writeSecret(`${folder}/${caKey}`, authority.key);
    writeSecret(`${folder}/${ca}`, authority.cert);
  }
  for (const name of [peerSecret, adminToken]) {
    if (!exists(`${folder}/${name}`)) writeSecret(`${folder}/${name}`, `${makeToken()}\n`);
  }
}

/** File contents by file name. */
export type SecureFiles = { readonly [name: string]: string };

/**
 * Creates the files for a node that is added later.
 *
 * @param folder The CA's folder, which is not modified.
 * @param hosts The names and addresses of the node.
 * @throws {UsageError} If the CA cannot sign.
 */
export async function createNodeFiles(
  folder: string,
  hosts: readonly string[],
): Promise<SecureFiles> {
  const certificate = await signWithCa(folder, (authority) => createCertificate(authority, hosts));
  return {
    [ca]: readFile(`${folder}/${ca}`),
    [peerSecret]: readFile(`${folder}/${peerSecret}`),
    [adminToken]: `${HASH_PREFIX}${hashToken(readSecret(`${folder}/${adminToken}`))}\n`,
    [key]: certificate.key,
    [cert]: certificate.cert,
  };
}

/**
 * Writes files to a node's folder, in order. Callers list the certificate last, because it marks
 * the folder as complete.
 */
export function writeFiles(folder: string, files: SecureFiles): void {
  makeSecretFolder(folder);
  for (const [name, text] of Object.entries(files)) writeSecret(`${folder}/${name}`, text);
}

const HASH_PREFIX = "sha256:";

/** Returns the token hash from a file that contains either the token or its hash. */
export function tokenHashIn(secret: string): string {
  return secret.startsWith(HASH_PREFIX) ? secret.slice(HASH_PREFIX.length) : hashToken(secret);
}

/** Returns the token, or `undefined` if the file contains only its hash. */
export function tokenIn(secret: string): string | undefined {
  return secret.startsWith(HASH_PREFIX) ? undefined : secret;
}

/**
 * Renews the certificate in every node folder, and returns those folders.
 *
 * @throws {UsageError} If the CA in the folder cannot sign.
 */
export async function renewCertificates(folder: string): Promise<string[]> {
  const inside = [...Deno.readDirSync(folder)].map(({ name }) => `${folder}/${name}`);
  const renewed = [folder, ...inside].filter((own) => exists(`${own}/${cert}`)).sort();
  for (const own of renewed) {
    const [old] = readCertificates(`${own}/${cert}`);
    await reissue(folder, own, (authority) => renewCertificate(authority, old!));
  }
  return renewed;
}

type Signer = (authority: Certificate) => Promise<Certificate>;

/** Signs a certificate with the CA in `folder`. */
async function signWithCa(folder: string, sign: Signer): Promise<Certificate> {
  const [certPath, keyPath] = [`${folder}/${ca}`, `${folder}/${caKey}`];
  try {
    return await sign({ cert: readCertificates(certPath).join(""), key: readKey(keyPath) });
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new UsageError(`cannot create certificates with ${keyPath} and ${ca}: ${error.message}`);
  }
}

/** Replaces the certificate in a node's folder, `own`. */
async function reissue(folder: string, own: string, sign: Signer): Promise<void> {
  const certificate = await signWithCa(folder, sign);
  writeFiles(own, { [key]: certificate.key, [cert]: certificate.cert });
}

/**
 * Returns the folder name for a host. Windows does not allow colons and asterisks in file names.
 */
function folderName(host: string): string {
  return Deno.build.os === "windows" ? host.replaceAll(/[:*]/g, "-") : host;
}
