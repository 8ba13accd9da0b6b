/**
 * Challenge-response authentication between peers. This module has no I/O: see `peer_network.ts`.
 *
 * Two nodes have two streams, one dialed by each. A node sends a challenge in the hello on its own
 * stream, and the peer responds on the stream that the peer dialed. A correct response shows that
 * the sender is at the address that received the challenge, which TLS has verified, and that it has
 * the cluster's secret, if there is one. Both send their hello first, so the handshake cannot
 * deadlock.
 *
 * An impostor can send a hello with its own challenge. The response goes to the real node, which
 * does not know that challenge, so it is harmless. For this reason the last few challenges are
 * answered, not only the latest.
 *
 * A secret is also used to sign ("seal") statements that do not depend on the recipient: a node's
 * address, and a node's removal. Both are safe to receive late.
 *
 * @module
 */

import { hmac } from "npm:@noble/hashes@2.5.1/hmac.js";
import { sha256 } from "npm:@noble/hashes@2.5.1/sha2.js";
import type { NodeId } from "../../../raft/mod.ts";
import { concatBytes } from "../../../lib/wire/format/bytes.ts";

const CHALLENGE_BYTES = 32;

/** How many unverified challenges are answered per node, in addition to its verified one. */
const CHALLENGES_MAX = 4;

/** The authentication state for one peer. */
interface PeerAuthState {
  /** The challenge that the peer must answer. Constant for the life of this process. */
  readonly ours: Uint8Array;
  /** The challenges from callers that claim to be this peer, latest last. */
  claimed: readonly Uint8Array[];
  /** The challenge verified as the peer's own, by a correct response on the same connection. */
  proved: Uint8Array | undefined;
}

/** Creates and verifies a node's proofs. */
export class PeerProofs {
  readonly #self: NodeId;
  readonly #secret: Uint8Array;
  readonly #secureRandom: (length: number) => Uint8Array;
  readonly #known = new Map<NodeId, PeerAuthState>();

  /** @param secret The cluster's shared secret; empty if TLS address verification is enough. */
  constructor(self: NodeId, secret: string, secureRandom: (length: number) => Uint8Array) {
    this.#self = self;
    this.#secret = new TextEncoder().encode(secret);
    this.#secureRandom = secureRandom;
  }

  get hasSecret(): boolean {
    return this.#secret.length > 0;
  }

  challengeFor(node: NodeId): Uint8Array {
    return this.#of(node).ours;
  }

  /** Records a challenge from a node, or from a caller that claims to be that node. */
  challenged(node: NodeId, challenge: Uint8Array): void {
    const known = this.#of(node);
    const others = known.claimed.filter((one) => !timingSafeEqual(one, challenge));
    // Copy it, because the challenge is a view into the read buffer.
    known.claimed = [...others, challenge.slice()].slice(-CHALLENGES_MAX);
  }

  /** The responses to a node's challenges. All but one may be for impostors. */
  responsesTo(node: NodeId): Uint8Array[] {
    const { claimed, proved } = this.#of(node);
    const challenges = proved === undefined ? claimed : [proved, ...claimed];
    return challenges.map((challenge) => this.#response(challenge, this.#self, node));
  }

  /**
   * Verifies that a response came from the node itself.
   *
   * @param challenge The challenge in that connection's hello, which a correct response verifies as
   *   the node's own.
   */
  accepts(node: NodeId, response: Uint8Array, challenge: Uint8Array): boolean {
    const known = this.#of(node);
    if (!timingSafeEqual(response, this.#response(known.ours, node, this.#self))) return false;
    known.proved = challenge.slice();
    return true;
  }

  /** Signs this node's address; `undefined` without a secret, because anyone could forge it. */
  signAddress(address: string): Uint8Array | undefined {
    return this.#secret.length === 0
      ? undefined
      : this.#sign(addressStatement(this.#self, address));
  }

  /** Verifies a node's signed address. */
  verifyAddress(node: NodeId, address: string, seal: Uint8Array): boolean {
    return this.#secret.length > 0 &&
      timingSafeEqual(seal, this.#sign(addressStatement(node, address)));
  }

  /** Signs a node's removal from a cluster. */
  signRemoval(node: NodeId, uid: string): Uint8Array {
    return this.#sign(`${uid} has removed node ${node}.`);
  }

  /** Verifies a signed notice of this node's removal. */
  verifyRemoval(uid: string, seal: Uint8Array): boolean {
    return timingSafeEqual(seal, this.signRemoval(this.#self, uid));
  }

  /** Signs that a process is a duplicate of a running node. */
  signDuplicate(process: number): Uint8Array {
    return this.#sign(`Process ${process} is a duplicate.`);
  }

  /** Verifies a signed notice that this process is a duplicate. */
  verifyDuplicate(process: number, seal: Uint8Array): boolean {
    return timingSafeEqual(seal, this.signDuplicate(process));
  }

  /**
   * Signs a statement. Statements end in a period and the input of a response ends in a node ID, so
   * no chosen challenge can make a response double as a signature.
   */
  #sign(text: string): Uint8Array {
    return hmac(sha256, this.#secret, new TextEncoder().encode(text));
  }

  #of(node: NodeId): PeerAuthState {
    return this.#known.getOrInsertComputed(node, () => ({
      ours: this.#secureRandom(CHALLENGE_BYTES),
      claimed: [],
      proved: undefined,
    }));
  }

  /** Includes sender and recipient, so that a response cannot be replayed by another node. */
  #response(challenge: Uint8Array, from: NodeId, to: NodeId): Uint8Array {
    const names = new TextEncoder().encode(`${from}>${to}`);
    return hmac(sha256, this.#secret, concatBytes([challenge, names]));
  }
}

function addressStatement(node: NodeId, address: string): string {
  return `${address} has node ${node}.`;
}

/** A constant-time comparison, so that timing does not leak the expected response. */
function timingSafeEqual(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.reduce((found, byte, i) => found | (byte ^ b[i]!), 0) === 0;
}
