/**
 * Where the other nodes are.
 *
 * A node that has moved says so itself when it connects, and that counts most: then comes the list of the nodes, and then
 * what `--cluster` says, which may be newer than the list if several nodes have moved while none was running. All of these
 * places are tried in turn, until the node answers at one of them.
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

  /** @param configured The nodes of `--cluster`. */
  constructor(members: KnownMembers, configured: readonly ClusterMember[]) {
    this.#members = members;
    this.#configured = configured;
  }

  /** Where a node may be, the likeliest place first. */
  of(node: NodeId): readonly Address[] {
    const told = this.#told.get(node);
    const listed = addressIn(this.#members.nodes, node);
    const isCurrent = told !== undefined && told.listed === textOf(listed);
    const places = [isCurrent ? told.address : undefined, listed, addressIn(this.#configured, node)]
      .filter((place) => place !== undefined);
    const texts = places.map(formatAddress);
    return places.filter((_, i) => texts.indexOf(texts[i]!) === i);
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
