/**
 * Finds the running nodes that this version would refuse to start, because a port is unsecured.
 *
 * @module
 */

import type { NodeStatus } from "../../mod.ts";
import { isLoopback, parseAddress } from "../../lib/runtime/address.ts";
import { denoClientRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import type { TlsSettings } from "../../lib/runtime/runtime.ts";
import { TlsError } from "../../lib/runtime/tls_failure.ts";
import {
  describeUnsecured,
  type NodePort,
  unsecuredPorts,
} from "../../server/broker/listeners/port_security.ts";

const PROBE_MS_MAX = 2_000;

export const SECURING_STEPS: readonly string[] = [
  "To upgrade and secure this cluster without downtime:",
  "1. Run flowmq secure init --nodes HOST,HOST,HOST. Nodes keep any security flags they have.",
  "2. If the cluster has no users, give flowmq-secure/admin.token to all clients.",
  "3. One node at a time: copy its folder into its data directory as secure, and restart it with " +
  "the new version and --insecure. Wait until flowmq cluster status exits with 0.",
  "4. Switch all clients to TLS, with flowmq-secure/ca.pem.",
  "5. Restart the nodes one at a time without --insecure.",
];

/**
 * Returns one sentence for each unsecured port. A status has neither the HTTP and AMQP addresses
 * nor the peer secret, so `flowmq config check` covers those.
 *
 * @param peerAddress Where the other members dial the node, if known.
 * @param tls The settings with which this command has reached the cluster.
 */
export async function unsecuredPortProblems(
  status: NodeStatus,
  peerAddress: string | undefined,
  tls: TlsSettings | undefined,
): Promise<string[]> {
  // A node that reports its peer port has passed the same rule at its own start.
  if (status.isPeerPortOpen !== undefined) return [];
  const advertised = parseAddress(status.address);
  // An exposed node that advertises loopback listens on a wildcard address.
  const isWildcard = status.isExposed && isLoopback(advertised);
  const listen = isWildcard ? { ...advertised, hostname: "0.0.0.0" } : advertised;
  const peerListen = parseAddress(status.peerAddress);
  const ports: NodePort[] = [
    { name: "--listen", kind: "client", address: listen },
    { name: "--peer", kind: "peer", address: peerListen },
  ];
  const hasCertificate = status.certificateEndsAtMs !== undefined;
  const mayProbe = hasCertificate && peerAddress !== undefined && !isLoopback(peerListen);
  return unsecuredPorts(ports, {
    insecure: false,
    hasTls: tls !== undefined,
    hasClientCredential: !status.isExposed || tls?.cert !== undefined,
    hasPeerTls: hasCertificate && !(mayProbe && await isPlaintext(peerAddress)),
    hasPeerSecret: true,
  }).map((port) => `node ${status.nodeId} would not start: ${describeUnsecured(port)}`);
}

/** Whether a port responds to a TLS handshake in plaintext. */
async function isPlaintext(address: string): Promise<boolean> {
  const dialer = denoClientRuntime().tlsDialer!({});
  try {
    (await dialer.connect(parseAddress(address), AbortSignal.timeout(PROBE_MS_MAX))).close();
    return false;
  } catch (error) {
    return error instanceof TlsError && error.isPlaintext;
  }
}
