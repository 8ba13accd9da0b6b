/**
 * Loads a node's certificates and secrets, from files named by flags or from its `flowmq secure
 * init` folder.
 *
 * @module
 */

import { omitUndefined } from "../../lib/runtime/omit_undefined.ts";
import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { repeat } from "../../lib/runtime/waiting.ts";
import { advertisedAddress } from "../../server/broker/connections/advertise.ts";
import type { ClusterMember, NodeConfig } from "../../server/broker/common/config.ts";
import type { Logger } from "../../server/broker/common/logger.ts";
import type { Address } from "../../lib/runtime/runtime.ts";
import { CertificateFiles } from "./certificate_files.ts";
import { UsageError } from "../terminal/failures.ts";
import { type FlagValues, pathFlag } from "../flags/flags.ts";
import { exists } from "../terminal/paths.ts";
import { readSecret } from "./secret_file.ts";
import { SecureFile, tokenHashIn } from "./secure_folder.ts";
import type { Terminal } from "../terminal/terminal.ts";

/** The interval for checking the certificate files for changes. */
const RELOAD_CHECK_MS = 30_000;

export const securityFlags = {
  secureDir: pathFlag({
    valueName: "DIR",
    help: "This node's folder from flowmq secure init, which contains all of the files below.",
    defaultText: "secure/ in --data, if it exists",
  }),
  tlsCert: pathFlag({ help: "Enable TLS for client connections, with this certificate." }),
  tlsKey: pathFlag({ help: "Private key for --tls-cert." }),
  tlsClientCa: pathFlag({ help: "Require client certificates signed by this CA (mutual TLS)." }),
  peerTlsCert: pathFlag({
    help: "Enable TLS between nodes, with this certificate.",
  }),
  peerTlsKey: pathFlag({ help: "Private key for --peer-tls-cert." }),
  peerTlsCa: pathFlag({ help: "The CA that signed the certificates of all nodes." }),
  peerSecretFile: pathFlag({
    help: "Require peers to authenticate with the shared secret in this file.",
  }),
  adminTokenFile: pathFlag({
    help: "Require clients to authenticate. This file holds the token of the initial user, admin.",
  }),
};

/** The settings that determine the addresses that peers and clients dial. */
interface AddressSettings {
  readonly cluster?: readonly ClusterMember[] | undefined;
  readonly node?: number;
  readonly listen?: Address;
  readonly advertise?: Address | undefined;
}

/** A node's security settings. Disposing it stops watching the files. */
type NodeSecurity =
  & Pick<NodeConfig, "tls" | "peerTls" | "peerSecret" | "adminTokenHash">
  & Disposable;

/**
 * Loads the certificates and secrets. Certificates are reloaded when their files change, and on
 * SIGHUP.
 *
 * @throws {UsageError} If a file is missing or invalid.
 */
export async function nodeSecurity(
  values: FlagValues<typeof securityFlags> & AddressSettings & {
    readonly data: string;
    readonly insecure?: boolean;
  },
  log: Logger,
  terminal: Pick<Terminal, "onReload">,
): Promise<NodeSecurity> {
  const defaultFolder = `${values.data}/secure`;
  const folder = values.secureDir ?? (exists(defaultFolder) ? defaultFolder : undefined);
  if (folder !== undefined) log.info(`Using certificates and secrets from ${folder}`);
  const inFolder = (name: string) => folder === undefined ? undefined : `${folder}/${name}`;

  const { tlsClientCa: clientCa, peerSecretFile, adminTokenFile } = values;
  const ownFiles = allOrNone({ "--tls-cert": values.tlsCert, "--tls-key": values.tlsKey });
  const peerFiles = allOrNone({
    "--peer-tls-cert": values.peerTlsCert,
    "--peer-tls-key": values.peerTlsKey,
    "--peer-tls-ca": values.peerTlsCa,
  });
  const [cert = inFolder(SecureFile.cert), key = inFolder(SecureFile.key)] = ownFiles;
  const [
    peerCert = inFolder(SecureFile.cert),
    peerKey = inFolder(SecureFile.key),
    peerCa = inFolder(SecureFile.ca),
  ] = peerFiles;
  if (clientCa !== undefined && cert === undefined) {
    throw new UsageError("--tls-client-ca requires --tls-cert and --tls-key");
  }
  if (folder !== undefined && [cert, peerCert].includes(inFolder(SecureFile.cert))) {
    checkIsNodeFolder(folder, defaultFolder);
  }
  const peerSecret = secretIn(peerSecretFile ?? inFolder(SecureFile.peerSecret));
  // This lets peers and clients move to TLS one at a time. Without the secret, only TLS
  // authenticates a peer.
  const optional = values.insecure && peerSecret !== undefined ? { isOptional: true } : {};
  const isSame = cert === peerCert && key === peerKey && clientCa === undefined;
  const { forNodes, forClients } = hostsOf(values);
  const peerTls = peerCert === undefined ? undefined : await CertificateFiles.open(
    {
      cert: peerCert,
      key: peerKey!,
      ca: peerCa,
      isSignedByCa: true,
      hosts: isSame ? [...forNodes, ...forClients] : forNodes,
    },
    log,
    ({ cert, key, expiry, cas }) => ({ cert, key, ...expiry, ...optional, caCerts: cas }),
  );
  const tls = isSame ? peerTls : cert === undefined ? undefined : await CertificateFiles.open(
    { cert, key: key!, ca: clientCa, isSignedByCa: false, hosts: forClients },
    log,
    ({ cert, key, expiry, cas }) => {
      const mutual = clientCa === undefined ? optional : { clientCa: cas.join("") };
      return { cert, key, ...expiry, ...mutual };
    },
  );
  const adminToken = secretIn(adminTokenFile ?? inFolder(SecureFile.adminToken));

  const watched = [...new Set([tls, peerTls])].filter((one) => one !== undefined);
  const stop = repeat(denoClock, RELOAD_CHECK_MS, () => watched.forEach((one) => one.reload()));
  const unsubscribe = terminal.onReload(() => watched.forEach((one) => void one.reload(true)));
  return {
    ...omitUndefined({
      tls: tls?.current,
      peerTls: peerTls?.current,
      peerSecret,
      adminTokenHash: adminToken && tokenHashIn(adminToken),
    }),
    [Symbol.dispose]() {
      stop();
      unsubscribe();
    },
  };
}

/**
 * Rejects an admin or client folder, which has no node certificate. Admins often have
 * FLOWMQ_SECURE_DIR set to one in their shell.
 *
 * @param defaultFolder The default location of the node's own folder.
 */
function checkIsNodeFolder(folder: string, defaultFolder: string): void {
  const isNodeFolder = (path: string) => exists(`${path}/${SecureFile.cert}`);
  if (isNodeFolder(folder) || !exists(`${folder}/${SecureFile.ca}`)) return;
  const [one] = [...Deno.readDirSync(folder)].map(({ name }) => `${folder}/${name}`)
    .filter(isNodeFolder).sort();
  throw new UsageError(
    `${folder} holds ${one === undefined ? "client" : "admin"} credentials, not a node's: ` +
      (isNodeFolder(defaultFolder)
        ? `omit --secure-dir and unset FLOWMQ_SECURE_DIR to use this node's own folder, ${defaultFolder}`
        : "set --secure-dir to the folder that flowmq secure init created for this node" +
          (one === undefined ? "" : `, such as ${one}`)),
  );
}

/**
 * Returns the hosts that peers and clients dial, which the certificates must cover. A standalone
 * node has none unless `--advertise` is set, because its clients may use any name.
 */
function hostsOf({ cluster = [], node: nodeId = 1, listen, advertise }: AddressSettings) {
  const self = cluster.length > 1 ? cluster.find(({ id }) => id === nodeId) : undefined;
  const advertised = self === undefined || listen === undefined
    ? advertise
    : advertisedAddress({ advertise, cluster, listen, nodeId, tls: true }, listen);
  return {
    forNodes: self === undefined ? [] : [self.peerAddress.hostname],
    forClients: advertised === undefined ? [] : [advertised.hostname],
  };
}

function secretIn(path: string | undefined): string | undefined {
  return path === undefined ? undefined : readSecret(path);
}

/** Returns the paths in order. Throws unless all or none of the flags are set. */
function allOrNone(paths: Readonly<Record<string, string | undefined>>): (string | undefined)[] {
  const missing = Object.keys(paths).filter((flag) => paths[flag] === undefined);
  const count = Object.keys(paths).length;
  if (missing.length > 0 && missing.length < count) {
    throw new UsageError(
      `${Object.keys(paths).join(", ")} must be used together: ${missing[0]} is missing`,
    );
  }
  return Object.values(paths);
}
