/**
 * Sets up TLS and authentication for peer connections, as configured.
 *
 * @module
 */

import type { Dialer, NodeRuntime } from "../../../lib/runtime/runtime.ts";
import { TlsError } from "../../../lib/runtime/tls_failure.ts";
import type { NodeConfig } from "../common/config.ts";
import { PeerProofs } from "./peer_proof.ts";

/**
 * Dials peers, with TLS and the current CA certificates if configured.
 *
 * @param requiresTls While this is false and TLS is optional, a peer that has no certificate yet is
 *   dialed again in plaintext.
 */
export function peerDialer(
  { peerTls }: Pick<NodeConfig, "peerTls">,
  { dialer, tlsDialer }: NodeRuntime,
  requiresTls: () => boolean = () => true,
): Dialer {
  if (peerTls === undefined) return dialer;
  return {
    connect(address, signal) {
      const { caCerts, isOptional } = peerTls.current;
      return tlsDialer!({ caCerts }).connect(address, signal).catch((error) => {
        const isPlaintext = error instanceof TlsError && error.isPlaintext;
        if (!isPlaintext || !isOptional || requiresTls()) throw error;
        return dialer.connect(address, signal);
      });
    },
  };
}

/** The peer authenticator; `undefined` without TLS or a peer secret. */
export function peerProofs(config: NodeConfig, runtime: NodeRuntime): PeerProofs | undefined {
  const { nodeId, peerTls, peerSecret } = config;
  if (peerTls === undefined && peerSecret === undefined) return undefined;
  return new PeerProofs(nodeId, peerSecret ?? "", runtime.secureRandom);
}
