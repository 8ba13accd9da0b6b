/**
 * The login that a node derives from the peer secret, to join or leave on the client port.
 *
 * It belongs to no user, so rotating or removing tokens does not affect it. It grants nothing that
 * the secret does not already grant on the peer port.
 *
 * @module
 */

import { hmac } from "npm:@noble/hashes@2.5.1/hmac.js";
import { sha256 } from "npm:@noble/hashes@2.5.1/sha2.js";
import { bytesToHex } from "npm:@noble/hashes@2.5.1/utils.js";
import { hashToken } from "../../../lib/wire/mod.ts";
import type { NodeConfig } from "./config.ts";

/** How a node recognizes the peer login, and what it allows. */
export interface PeerLogin {
  readonly tokenHash: string;
  /**
   * Whether it may add and remove nodes. Otherwise it only lets a member return with an empty disk.
   */
  readonly isTrusted: boolean;
}

/**
 * Derives the token of the peer login as an HMAC of a fixed string. The peer handshake never signs
 * that string, so its proofs cannot reveal the token.
 */
export function peerToken(peerSecret: string): string {
  const encoder = new TextEncoder();
  const mac = hmac(sha256, encoder.encode(peerSecret), encoder.encode("The peer login of FlowMQ."));
  return `fmqpeer_${bytesToHex(mac)}`;
}

/** `undefined` without a peer secret. */
export function peerLoginOf(
  { peerSecret = "", trustsPeers = false }: Pick<NodeConfig, "peerSecret" | "trustsPeers">,
): PeerLogin | undefined {
  if (peerSecret === "") return undefined;
  return { tokenHash: hashToken(peerToken(peerSecret)), isTrusted: trustsPeers };
}
