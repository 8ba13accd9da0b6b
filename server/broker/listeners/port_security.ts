/**
 * The rule that every port beyond loopback needs TLS and a credential, unless the node runs with
 * `--insecure`.
 *
 * {@linkcode unsecuredPorts} is the rule itself. The command line applies it before a node starts,
 * and the node applies it again to each port that it opens.
 *
 * @module
 */

import { formatAddress, isLoopback } from "../../../lib/runtime/address.ts";
import type { Renewable } from "../../../lib/runtime/renewable.ts";
import type { Address, ServerTls } from "../../../lib/runtime/runtime.ts";
import type { NodeConfig } from "../common/config.ts";

/** A port of a node. */
export interface NodePort {
  /** The name of the port in errors, such as its flag. */
  readonly name: string;
  readonly address: Address;
  /** A `plaintext` port serves clients without TLS, even if the node has a certificate. */
  readonly kind: "client" | "plaintext" | "peer";
}

/** What protects the ports of a node. */
export interface Protection {
  readonly insecure: boolean;
  readonly hasTls: boolean;
  /** Whether clients need the first admin's token, a user's credential or a certificate. */
  readonly hasClientCredential: boolean;
  readonly hasPeerTls: boolean;
  readonly hasPeerSecret: boolean;
}

export interface UnsecuredPort extends NodePort {
  readonly missing: readonly ("TLS" | "authentication")[];
}

/** Returns the ports that a node must not open. */
export function unsecuredPorts(
  ports: readonly NodePort[],
  protection: Protection,
): UnsecuredPort[] {
  return ports.flatMap((port) => {
    if (protection.insecure || isLoopback(port.address)) return [];
    const [hasTls, hasCredential] = port.kind === "peer"
      ? [protection.hasPeerTls, protection.hasPeerSecret]
      : [protection.hasTls && port.kind === "client", protection.hasClientCredential];
    const missing: ("TLS" | "authentication")[] = [];
    if (!hasTls) missing.push("TLS");
    if (!hasCredential) missing.push("authentication");
    return missing.length === 0 ? [] : { ...port, missing };
  });
}

export function describeUnsecured({ name, address, missing }: UnsecuredPort): string {
  return `${name} ${formatAddress(address)} is beyond loopback and lacks ${missing.join(" and ")}`;
}

type SecurityConfig =
  & Pick<NodeConfig, "insecure" | "adminTokenHash" | "peerTls" | "peerSecret">
  & { readonly tls?: Renewable<ServerTls> | undefined };

/** @param hasUsers Whether the users of the cluster count as a credential. */
export function protectionOf(config: SecurityConfig, hasUsers: boolean): Protection {
  const { insecure = false, tls, adminTokenHash, peerTls, peerSecret } = config;
  const isMutualTls = tls?.current.clientCa !== undefined;
  return {
    insecure,
    hasTls: tls !== undefined,
    hasClientCredential: hasUsers || adminTokenHash !== undefined || isMutualTls,
    hasPeerTls: peerTls !== undefined,
    hasPeerSecret: peerSecret !== undefined,
  };
}

/**
 * Checks ports before the node binds them. The users are in a log that it has not read yet, so they
 * are assumed to exist, and `Logins` accepts no client without them ({@linkcode needsUsers}).
 *
 * @throws {TypeError} If a port is unsecured.
 */
export function checkPorts(ports: readonly NodePort[], config: SecurityConfig): void {
  const [port] = unsecuredPorts(ports, protectionOf(config, true));
  if (port === undefined) return;
  throw new TypeError(`${describeUnsecured(port)}: secure it, or set insecure`);
}

/** Whether a client port at this address is secured only if the cluster has users. */
export function needsUsers(address: Address, config: SecurityConfig): boolean {
  return unsecuredPorts([{ name: "", address, kind: "client" }], protectionOf(config, false))
    .some(({ missing }) => missing.includes("authentication"));
}
