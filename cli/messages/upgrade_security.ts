/**
 * Finds the running nodes that this version would refuse to start, because a port is unsecured.
 *
 * @module
 */

import type { NodeStatus } from "../../mod.ts";
import { isLoopback, parseAddress } from "../../lib/runtime/address.ts";
import { nodeByteStream } from "../../lib/runtime/platforms/node_stream.ts";
import type { TlsSettings } from "../../lib/runtime/runtime.ts";
import { TlsError, tlsFailure } from "../../lib/runtime/tls_failure.ts";
import {
  decodeConnectionError,
  encodePeerHello,
  helloBytesMax,
  peerProtocolVersion,
  readFrames,
} from "../../lib/wire/mod.ts";
import {
  describeUnsecured,
  type NodePort,
  type Protection,
  unsecuredPorts,
} from "../../server/broker/listeners/port_security.ts";
import { PeerProofs } from "../../server/broker/peers/peer_proof.ts";

const PROBE_MS_MAX = 2_000;

/**
 * Returns one sentence for each unsecured port. A status lacks the HTTP and AMQP addresses, so
 * `flowmq config check` covers those.
 *
 * @param peerAddress Where the other members dial the node, if known.
 * @param tls The settings with which this command has reached the cluster.
 */
export async function unsecuredPortProblems(
  clusterId: string,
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
    hasPeerTls: hasCertificate,
    hasPeerSecret: true,
    ...mayProbe && await probePeerPort(peerAddress, clusterId),
  }).map((port) => `node ${status.nodeId} would not start: ${describeUnsecured(port)}`);
}

/**
 * Finds what a peer port lacks; a port that does not respond is assumed to lack nothing.
 *
 * A node responds to a caller with the unused ID 0 with a removal notice, which it signs with the
 * peer secret. The probe sends no credential, so it needs no CA of the peers.
 */
async function probePeerPort(address: string, clusterId: string): Promise<Partial<Protection>> {
  const { connect } = await import("node:tls");
  const { hostname: host, port } = parseAddress(address);
  const socket = connect({ host, port, rejectUnauthorized: false }).on("error", () => {});
  const timer = setTimeout(() => socket.destroy(), PROBE_MS_MAX);
  const hello = { protocol: peerProtocolVersion, clusterId, shardCount: 1, isNew: true };
  socket.write(encodePeerHello({ ...hello, nodeId: 0, clientAddress: "" }));
  const withoutSecret = new PeerProofs(0, "", (length) => new Uint8Array(length));
  let hasPeerSecret = true;
  try {
    await readFrames(nodeByteStream(socket, address), ({ payload }) => {
      const { removal } = decodeConnectionError(payload);
      if (removal && withoutSecret.verifyRemoval(clusterId, removal)) hasPeerSecret = false;
    }, { frameBytesMax: helloBytesMax });
  } catch (error) {
    const failure = tlsFailure(error, host);
    if (failure instanceof TlsError && failure.isPlaintext) return { hasPeerTls: false };
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
  return { hasPeerSecret };
}
