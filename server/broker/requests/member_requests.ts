/**
 * Serves membership requests on the leader of shard 0.
 *
 * Changes that would stall the cluster are rejected: a node may leave only if a majority of the
 * remaining nodes is reachable.
 *
 * @module
 */

import type { ListedNode, MemberList } from "../../queue/mod.ts";
import type { NodeId } from "../../../raft/mod.ts";
import { isReachableFrom, isWildcard, parseAddress } from "../../../lib/runtime/address.ts";
import type { RequestOf } from "../../../lib/wire/mod.ts";
import type { memberRequests } from "../../../lib/wire/messages/member_messages.ts";
import { nodeOf } from "../common/replica_id.ts";
import { pickVoters } from "../common/member_rules.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";

export const memberDeclarations: Declarations<keyof typeof memberRequests> = {
  joinCluster: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: joinCluster,
  },
  removeNode: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: removeNode,
  },
  drainNode: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: drainNode,
  },
  listMembers: {
    permission: ["cluster", "monitor"],
    serve: listMembers,
  },
};

/** Assigns a joining node its ID, and responds with the cluster's identity and members. */
function joinCluster(
  call: ShardCall,
  { peerAddress, incarnation }: RequestOf<"joinCluster">,
): void {
  const problem = addressProblem(peerAddress);
  if (problem !== undefined) return call.reject("invalidArgument", problem);
  if (incarnation === "") {
    return call.reject("invalidArgument", "The join request has no incarnation");
  }
  const { authorizer: permits, machine: { access } } = call.shard;
  const user = permits.userOf(call.link);
  const mayAdd = permits.peerLoginOf(call.link)?.isTrusted ?? true;
  const isCounted = user !== undefined && !access.allowsSome(user, "admin");
  const command = {
    kind: "addNode",
    peerAddress,
    incarnation,
    ...(isCounted && { user }),
  } as const;
  const admit = (node: NodeId) => {
    const { clusterId, shardCount: firstShards } = call.host.cluster.hello;
    call.respond({
      kind: "joinReply",
      node,
      clusterId,
      firstShards,
      shardCount: call.host.shardCount(),
      members: call.shard.machine.members!,
    });
  };
  call.read(() => {
    const { members } = call.shard.machine;
    const blocker = members && joinBlocker(members, peerAddress);
    if (blocker !== undefined) return call.reject("invalidArgument", blocker);
    const lost = members && lostNodeAt(members, peerAddress, incarnation, reachableNodes(call));
    if (lost !== undefined && (!isCounted || access.joinsLeft(user))) return admit(lost);
    if (!mayAdd) return rejectNewPeer(call, peerAddress);
    call.proposeFor("nodeAdded", command, ({ node }) => admit(node.id));
  });
}

/**
 * Rejects a new node that has only the peer secret. Without `--trust-peers`, that secret only lets
 * an existing member rejoin.
 */
function rejectNewPeer(call: ShardCall, peerAddress: string): void {
  const other = call.shard.machine.members?.nodes.find((node) => node.peerAddress === peerAddress);
  // The joining node retries this error for a while: the cluster may not have noticed yet that the
  // member is down.
  if (other !== undefined) {
    return call.reject(
      "invalidArgument",
      `Node ${other.id} already has the address ${peerAddress}. If it is lost, remove it first`,
    );
  }
  call.reject(
    "permissionDenied",
    `No member has the address ${peerAddress}, and a new node needs a join token. Create one with ` +
      "flowmq secure join-token, and pass it with --join-token-file",
  );
}

/**
 * Returns why a node at this address could not reach all members; `undefined` if it can. A former
 * single node may have a local-only address.
 */
export function joinBlocker({ nodes }: MemberList, peerAddress: string): string | undefined {
  const own = parseAddress(peerAddress);
  const hidden = nodes.find((node) => !isReachableFrom(parseAddress(node.peerAddress), own));
  return hidden &&
    `Node ${hidden.id} at ${hidden.peerAddress} is unreachable from other machines: restart it ` +
      "with --peer set to an address that they can reach";
}

/**
 * Finds the member at this address whose disk was replaced, so that the new directory keeps its ID.
 * A reachable member still has its disk, and a member that is joining or leaving is not replaced,
 * so neither matches.
 */
export function lostNodeAt(
  { nodes }: MemberList,
  peerAddress: string,
  incarnation: string,
  reachableIds: ReadonlySet<NodeId>,
): NodeId | undefined {
  return nodes.find((node) =>
    node.peerAddress === peerAddress && node.incarnation !== incarnation &&
    node.change === undefined && !reachableIds.has(node.id)
  )?.id;
}

/** Starts removing a node. */
function removeNode(call: ShardCall, request: RequestOf<"removeNode">): void {
  propose(call, request, removalBlocker);
}

/** Starts or ends a drain, which moves all shard leadership off a node. */
function drainNode(call: ShardCall, request: RequestOf<"drainNode">): void {
  propose(call, request, request.isDrained ? drainBlocker : () => undefined);
}

function listMembers(call: ShardCall): void {
  call.read(() => {
    const { members } = call.shard.machine;
    call.respond({ kind: "memberListReply", ...(members && { members }) });
  });
}

/** Proposes a membership change, unless `blocker` reports a problem. */
function propose(
  call: ShardCall,
  request: RequestOf<"removeNode" | "drainNode">,
  blocker: typeof removalBlocker,
): void {
  call.read(() => {
    const { shard } = call;
    const { members } = shard.machine;
    const problem = members && blocker(members, request.node, reachableNodes(call));
    if (problem === undefined) call.propose(request);
    else call.reject("invalidArgument", problem);
  });
}

/** The nodes that the leader can reach in both directions, including itself. */
function reachableNodes({ host, shard }: ShardCall): ReadonlySet<NodeId> {
  const others = shard.status().progress.filter(({ answers }) => answers)
    .map(({ id }) => nodeOf(id))
    .filter((node) => host.isConnected(node));
  return new Set([host.nodeId, ...others]);
}

/** Returns why a node cannot be removed; `undefined` if it can. */
export function removalBlocker(
  list: MemberList,
  node: NodeId,
  reachableIds: ReadonlySet<NodeId>,
): string | undefined {
  const { nodes } = list;
  const leaving = nodes.find(({ id }) => id === node);
  if (leaving === undefined) return unknownNodeProblem(list, node);
  if (leaving.change !== undefined) return undefined;
  const remaining = nodes.filter(({ id, change }) => id !== node && change === undefined);
  if (remaining.length === 0) {
    return `Node ${node} is the last node of the cluster. Wait until another node has joined`;
  }
  const voters = pickVoters(remaining);
  const unreachableVoters = voters.filter(({ id }) => !reachableIds.has(id));
  if (2 * unreachableVoters.length < voters.length) return undefined;
  const ids = unreachableVoters.map(({ id }) => id).join(", ");
  return `Removing node ${node} would lose the quorum, because these nodes are unreachable: ` +
    `${ids}. Restart them, or remove the lost ones, before you remove node ${node}`;
}

/**
 * Returns an error message for a node ID that the cluster has never assigned. The ID of a removed
 * node is accepted, so that a removal is idempotent.
 */
export function unknownNodeProblem(
  { nodes, lastId }: MemberList,
  node: NodeId,
): string | undefined {
  if (node >= 1 && node <= lastId) return undefined;
  const ids = nodes.map(({ id }) => id).join(", ");
  return `The cluster has never had a node ${node}. ` +
    (nodes.length === 1 ? `Its only node is ${ids}` : `Its nodes are ${ids}`);
}

/** Returns why a node cannot be drained; `undefined` if it can. */
export function drainBlocker(
  { nodes }: MemberList,
  node: NodeId,
  reachableIds: ReadonlySet<NodeId>,
): string | undefined {
  const members = nodes.filter(({ change }) => change === undefined);
  const voters = pickVoters(members, ({ id }) => !reachableIds.has(id));
  const canLead = ({ id, isDrained }: ListedNode) =>
    id !== node && !isDrained && reachableIds.has(id);
  if (!nodes.some(({ id }) => id === node) || voters.some(canLead)) return undefined;
  if (nodes.length === 1) {
    return `Node ${node} is the cluster's only node, so no other node can take over as leader. ` +
      "Add a node first, or stop this one without draining it";
  }
  return `Node ${node} is the only node that can lead: the others are unreachable, drained, ` +
    "non-voters, or still joining. Restart one of them first, or end its drain";
}

/** Validates the peer address of a joining node. */
function addressProblem(address: string): string | undefined {
  try {
    const { hostname, port } = parseAddress(address);
    if (port > 0 && !isWildcard({ hostname, port })) return undefined;
  } catch {
    // Reported below.
  }
  return `Invalid peer address ${JSON.stringify(address)}: expected a reachable HOST:PORT`;
}
