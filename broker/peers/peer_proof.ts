/**
 * How nodes know each other. Pure: what goes out, and what came in, is the business of `peer_network.ts`.
 *
 * Two nodes have two streams, one dialled by each. A node says hello on its own, with a challenge. The other one
 * answers on the stream that it has dialled itself. So an answer that is right shows two things about the sender: it
 * is at the address where the challenge went, which TLS has checked, and it has the secret of the cluster, if there is
 * one. Both say hello before anything else, and nobody waits for the other in a circle.
 *
 * Anybody can say hello as some node, with a challenge of his own. The answer goes to the real node, which does not
 * know the challenge, and no harm is done. That is why the last few challenges count, and not only the last one.
 *
 * Where nodes have a secret, it also seals what does not depend on who listens: where a node is now, and that a node was
 * removed. Both may be heard late, and say nothing wrong then.
 *
 * @module
 */

import { hmac } from "npm:@noble/hashes@2.4.0/hmac.js";
import { sha256 } from "npm:@noble/hashes@2.4.0/sha2.js";
import type { NodeId } from "../../raft/mod.ts";
import { concatBytes } from "../../wire/format/bytes.ts";

const CHALLENGE_BYTES = 32;

/** How many challenges are answered that came in the name of one node, besides the one that was its own. */
const CHALLENGES_MAX = 4;

/** What is known of another node. */
interface Acquaintance {
  /** What it has to answer: the same for the whole life of this process. */
  readonly ours: Uint8Array;
  /** What came in its name, the latest last. */
  claimed: readonly Uint8Array[];
  /** What came from the node itself, as its answer on the same connection has shown. */
  proved: Uint8Array | undefined;
}

/** The proofs that a node gives and gets. */
export class PeerProofs {
  readonly #self: NodeId;
  readonly #secret: Uint8Array;
  readonly #secureRandom: (length: number) => Uint8Array;
  readonly #known = new Map<NodeId, Acquaintance>();

  /**
   * @param secret All nodes of the cluster have the same; empty where it is enough that TLS has checked their
   * addresses.
   */
  constructor(self: NodeId, secret: string, secureRandom: (length: number) => Uint8Array) {
    this.#self = self;
    this.#secret = new TextEncoder().encode(secret);
    this.#secureRandom = secureRandom;
  }

  /** What a node has to answer. */
  challengeFor(node: NodeId): Uint8Array {
    return this.#of(node).ours;
  }

  /** Notes the challenge of a node, or of somebody who says hello as that node. */
  challenged(node: NodeId, challenge: Uint8Array): void {
    const known = this.#of(node);
    const others = known.claimed.filter((one) => !isSame(one, challenge));
    // A copy, as the challenge is a view of all that was read with it.
    known.claimed = [...others, challenge.slice()].slice(-CHALLENGES_MAX);
  }

  /** What shows a node that this is the one it has asked. All but one may be for strangers. */
  answersTo(node: NodeId): Uint8Array[] {
    const { claimed, proved } = this.#of(node);
    const challenges = proved === undefined ? claimed : [proved, ...claimed];
    return challenges.map((challenge) => this.#answer(challenge, this.#self, node));
  }

  /**
   * Whether an answer came from a node itself.
   *
   * @param challenge What that connection has asked in its hello: it is the node's own if the answer is right.
   */
  accepts(node: NodeId, answer: Uint8Array, challenge: Uint8Array): boolean {
    const known = this.#of(node);
    if (!isSame(answer, this.#answer(known.ours, node, this.#self))) return false;
    known.proved = challenge.slice();
    return true;
  }

  /** Seals where this node is; `undefined` without a secret, as then anybody could say so. */
  sealPlace(address: string): Uint8Array | undefined {
    return this.#secret.length === 0 ? undefined : this.#seal(placeText(this.#self, address));
  }

  /** Whether a node is where it says. */
  provesPlace(node: NodeId, address: string, seal: Uint8Array): boolean {
    return this.#secret.length > 0 && isSame(seal, this.#seal(placeText(node, address)));
  }

  /** Seals that a node was removed from a cluster. */
  sealRemoval(node: NodeId, uid: string): Uint8Array {
    return this.#seal(`${uid} has removed node ${node}.`);
  }

  /** Whether this node was removed from its cluster. */
  provesRemoval(uid: string, seal: Uint8Array): boolean {
    return isSame(seal, this.sealRemoval(this.#self, uid));
  }

  /** Seals that a process is a duplicate of a running node. */
  sealDuplicate(process: number): Uint8Array {
    return this.#seal(`Process ${process} is a duplicate.`);
  }

  /** Whether a member has found that this process is a duplicate. */
  provesDuplicate(process: number, seal: Uint8Array): boolean {
    return isSame(seal, this.sealDuplicate(process));
  }

  /** No text that is sealed ends like an answer, so that nobody can get one by a challenge of his choice. */
  #seal(text: string): Uint8Array {
    return hmac(sha256, this.#secret, new TextEncoder().encode(text));
  }

  #of(node: NodeId): Acquaintance {
    let known = this.#known.get(node);
    if (known === undefined) {
      known = { ours: this.#secureRandom(CHALLENGE_BYTES), claimed: [], proved: undefined };
      this.#known.set(node, known);
    }
    return known;
  }

  /** Names who answers whom, so that nobody can pass an answer on as his own. */
  #answer(challenge: Uint8Array, from: NodeId, to: NodeId): Uint8Array {
    const names = new TextEncoder().encode(`${from}>${to}`);
    return hmac(sha256, this.#secret, concatBytes([challenge, names]));
  }
}

function placeText(node: NodeId, address: string): string {
  return `${address} has node ${node}.`;
}

/** Takes equally long wherever the first difference is, so that nobody can find an answer byte by byte. */
function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.reduce((found, byte, i) => found | (byte ^ b[i]!), 0) === 0;
}
