/**
 * Checks the arguments of `flowmq cluster add` and `replace` against the member list, before
 * anything changes.
 *
 * @module
 */

import { pickVoters } from "../../server/broker/common/member_rules.ts";
import { joinBlocker, unknownNodeProblem } from "../../server/broker/requests/member_requests.ts";
import type { ListedNode, MemberList } from "../../server/queue/mod.ts";
import { COMMAND_BOUNDS } from "../../format/limits.ts";

/** The node at a peer address, unless it is leaving. */
export function nodeAt({ nodes }: MemberList, address: string): ListedNode | undefined {
  return nodes.find(({ peerAddress, change }) => peerAddress === address && change !== "leaving");
}

/**
 * Explains why no new node can join at a peer address; `undefined` if one can, or already has.
 *
 * @param clientAddresses The client address of each node, where it is known.
 */
export function additionProblem(
  list: MemberList,
  address: string,
  clientAddresses: readonly { readonly id: number; readonly address: string | null }[],
): string | undefined {
  if (nodeAt(list, address) !== undefined) return undefined;
  const owner = clientAddresses.find((node) => node.address === address);
  if (owner !== undefined) {
    return `${address} is the client address of node ${owner.id}. Pass the host of the new machine, or its peer address`;
  }
  const { nodesMax } = COMMAND_BOUNDS;
  if (list.nodes.filter(({ change }) => change !== "leaving").length >= nodesMax) {
    return `The cluster already has the maximum of ${nodesMax} nodes. Remove one first`;
  }
  return joinBlocker(list, address);
}

/** Explains why the node at a peer address cannot replace node `old`; `undefined` if it can. */
export function replacementProblem(
  list: MemberList,
  old: number,
  address: string,
): string | undefined {
  const unknown = unknownNodeProblem(list, old);
  if (unknown !== undefined) return unknown;
  const other = nodeAt(list, address);
  if (other === undefined || other.id === old || isReplacement(list, old, other)) return undefined;
  const isListed = list.nodes.some(({ id }) => id === old);
  return `${address} is the address of node ${other.id}, which is already a member. Pass the address of a new machine` +
    (isListed ? `, or remove node ${old} without a replacement: flowmq cluster remove ${old}` : "");
}

/**
 * Whether `other` may have been added by an earlier run of the same `cluster replace`. The cluster
 * does not record that, so this accepts a node that is still joining, or that joined after `old`.
 * While `old` is a member, `other` must also be the newest member of a cluster with a non-voter, so
 * that removing `old` does not reduce the number of voters.
 */
function isReplacement({ nodes }: MemberList, old: number, other: ListedNode): boolean {
  if (other.change === "joining") return true;
  // A node without an incarnation is an initial member, so it never joined as a replacement.
  if (other.incarnation === undefined || other.id < old) return false;
  const members = nodes.filter(({ change }) => change === undefined);
  if (!members.some(({ id }) => id === old)) return true;
  return members.at(-1) === other && pickVoters(members).length < members.length;
}
