/**
 * The candidate addresses of each peer.
 *
 * They are tried in this order until the peer responds: the address that it announced when it
 * connected, the member list, and `--cluster`, which may be newer than the list if several nodes
 * moved while none was running. Last comes the address at which another node reports reaching it.
 * So after all nodes have moved, each needs to reach only one peer to find the rest.
 *
 * A change of the list takes priority over an earlier announcement, but never removes it: a node
 * that is catching up can learn an address that the peer has already left.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { formatAddress, parseAddress } from "../../../lib/runtime/address.ts";
import type { Address } from "../../../lib/runtime/runtime.ts";
import type { KnownMembers } from "../cluster/members.ts";
import type { ClusterMember } from "../common/config.ts";

/** A peer's announced address, and its listed address at that time. */
interface AnnouncedAddress {
  readonly address: Address;
  readonly listed: string;
}

export class PeerAddresses {
  readonly #members: KnownMembers;
  readonly #configured: readonly ClusterMember[];
  readonly #announced = new Map<NodeId, AnnouncedAddress>();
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

  /** A peer's candidate addresses, most likely first. */
  of(node: NodeId): readonly Address[] {
    const announced = this.#announced.get(node);
    const listed = addressIn(this.#members.nodes, node);
    const isCurrent = announced !== undefined && announced.listed === textOf(listed);
    const addresses = [
      isCurrent ? announced.address : undefined,
      this.#avoided.includes(textOf(listed)) ? undefined : listed,
      announced?.address,
      addressIn(this.#configured, node),
      this.#hints.get(node),
    ].filter((place) => place !== undefined);
    const texts = addresses.map(formatAddress);
    return addresses.filter((_, i) => texts.indexOf(texts[i]!) === i);
  }

  /**
   * Adds an address to try for a member, which it has not reported itself. Returns whether the
   * address is new.
   */
  hint(node: NodeId, text: string): boolean {
    const address = parseIfAddress(text);
    if (address === undefined || !this.#members.others.includes(node)) return false;
    if (this.of(node).some((place) => textOf(place) === text)) return false;
    this.#hints.set(node, address);
    return true;
  }

  /** Records a peer's announced address. Returns whether it has changed. */
  recordAnnounced(node: NodeId, text: string): boolean {
    const address = parseIfAddress(text);
    if (address === undefined) return false;
    const hasChanged = textOf(this.of(node)[0]) !== text;
    this.#announced.set(node, { address, listed: textOf(addressIn(this.#members.nodes, node)) });
    return hasChanged;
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
