/**
 * Where the other nodes are.
 *
 * A node that has moved says so itself when it connects, and that counts most: then comes the list of the nodes, and then
 * what `--cluster` says, which may be newer than the list if several nodes have moved while none was running. All of these
 * places are tried in turn, until the node answers at one of them. Last comes the address at which another node reaches
 * it, so that one link per node is enough after all of them have moved.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import { formatAddress, parseAddress } from "../../runtime/address.ts";
import type { Address } from "../../runtime/runtime.ts";
import type { KnownMembers } from "../cluster/members.ts";
import type { ClusterMember } from "../common/config.ts";

/** What a node has said where it is, and what the list said at that time. */
interface Told {
  readonly address: Address;
  readonly listed: string;
}

/** See the module comment. */
export class PeerPlaces {
  readonly #members: KnownMembers;
  readonly #configured: readonly ClusterMember[];
  readonly #told = new Map<NodeId, Told>();
  readonly #hints = new Map<NodeId, Address>();
  /** Addresses that must not be dialed, unless the peer itself reports one of them. */
  readonly #avoided: readonly string[];

  /**
   * @param configured The nodes of `--cluster`.
   * @param avoided Listed addresses at which the originals of a copied cluster may come back.
   */
  constructor(
    members: KnownMembers,
    configured: readonly ClusterMember[],
    avoided: readonly Address[] = [],
  ) {
    this.#avoided = avoided.map(formatAddress);
    this.#members = members;
    this.#configured = configured;
  }

  /** Where a node may be, the likeliest place first. */
  of(node: NodeId): readonly Address[] {
    const told = this.#told.get(node);
    const listed = addressIn(this.#members.nodes, node);
    const isCurrent = told !== undefined && told.listed === textOf(listed);
    const places = [
      isCurrent ? told.address : undefined,
      this.#avoided.includes(textOf(listed)) ? undefined : listed,
      addressIn(this.#configured, node),
      this.#hints.get(node),
    ].filter((place) => place !== undefined);
    const texts = places.map(formatAddress);
    return places.filter((_, i) => texts.indexOf(texts[i]!) === i);
  }

  /** Adds an address to try for a member, which it has not reported itself. Returns whether the address is new. */
  hint(node: NodeId, text: string): boolean {
    const address = parseIfAddress(text);
    if (address === undefined || !this.#members.others.includes(node)) return false;
    if (this.of(node).some((place) => textOf(place) === text)) return false;
    this.#hints.set(node, address);
    return true;
  }

  /** A node has said where it is. Returns whether that is news. */
  told(node: NodeId, text: string): boolean {
    const address = parseIfAddress(text);
    if (address === undefined || textOf(this.of(node)[0]) === text) return false;
    this.#told.set(node, { address, listed: textOf(addressIn(this.#members.nodes, node)) });
    return true;
  }
}

function addressIn(nodes: readonly ClusterMember[], node: NodeId): Address | undefined {
  return nodes.find(({ id }) => id === node)?.peerAddress;
}

function textOf(address: Address | undefined): string {
  return address === undefined ? "" : formatAddress(address);
}

function parseIfAddress(text: string): Address | undefined {
  try {
    return parseAddress(text);
  } catch {
    return undefined;
  }
}
