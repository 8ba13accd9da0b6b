/**
 * Determines a node's ID and peer address from its flags and its data directory.
 *
 * `--cluster` defines the members only at bootstrap. Once the directory has a member list, that
 * list is authoritative, and `--cluster` only provides addresses to dial.
 *
 * @module
 */

import type { ClusterMember, NodeConfig } from "../../server/broker/common/config.ts";
import {
  formatAddress,
  isLoopback,
  isReachableFrom,
  isWildcard,
  parseAddress,
} from "../../lib/runtime/address.ts";
import type { Address } from "../../lib/runtime/runtime.ts";
import type { DataDirectoryMeta } from "../../storage/mod.ts";
import { UsageError } from "../terminal/failures.ts";

interface AddressFlags {
  readonly node: number;
  readonly cluster: readonly ClusterMember[] | undefined;
  readonly join: readonly string[] | undefined;
  readonly peer: Address;
  readonly listen: Address;
  readonly advertise: Address | undefined;
}

/** The flags that were set explicitly. */
type Given = Pick<ReadonlyMap<string, unknown>, "has">;

/** A node's ID, peers and peer listen address. The ID is 0 for a node that has yet to join. */
export type NodeAddressing = Pick<NodeConfig, "nodeId" | "cluster" | "peerListen">;

/** A node's peer listen address, and the address that its peers dial. */
interface OwnAddresses {
  readonly listen: Address;
  readonly address: Address;
}

/**
 * Returns the members and the peer listen address from the flags, for a cluster without a stored
 * member list.
 */
export function membersOf(
  { cluster, node, peer }: Pick<AddressFlags, "cluster" | "node" | "peer">,
  given: Given,
): Omit<NodeAddressing, "nodeId"> {
  if (cluster === undefined) {
    return { cluster: [{ id: node, peerAddress: peer }], peerListen: peer };
  }
  const ids = cluster.map((member) => member.id).join(", ");
  if (!given.has("node")) {
    throw new UsageError(`--cluster requires --node: set it to this node's ID, one of ${ids}`);
  }
  const self = cluster.find((member) => member.id === node);
  if (self === undefined) {
    throw new UsageError(`--node ${node} is not in --cluster, which lists ${ids}`);
  }
  return { cluster, peerListen: given.has("peer") ? peer : self.peerAddress };
}

/**
 * Resolves the node's ID and peer addresses.
 *
 * @throws {UsageError} If the flags contradict each other or the data directory.
 */
export function resolveAddressing(
  values: AddressFlags,
  given: Given,
  known: DataDirectoryMeta | undefined,
): NodeAddressing {
  const isJoining = known === undefined && values.join !== undefined;
  if (known?.members === undefined && !isJoining) {
    return { nodeId: values.node, ...membersOf(values, given) };
  }
  const listed = (known?.members?.nodes ?? []).map(({ id, peerAddress }) => {
    return { id, peerAddress: parseAddress(peerAddress) };
  });
  const { cluster = listed } = values;
  if (!isJoining) checkListsMember(cluster, listed);
  const nodeId = given.has("node") && !isJoining ? values.node : known?.nodeId ?? 0;
  const followsListen = known?.isPeerOnListenHost === true;
  const { listen, address } = ownAddresses(values, given, nodeId, listed, followsListen);
  if (isJoining) checkReachable(address, values.join!);
  const nodes = [
    { id: nodeId, peerAddress: address },
    ...cluster.filter(({ id }) => id !== nodeId),
  ];
  // After nodes swap addresses, an outdated entry can duplicate another node's address. Keep only
  // the first entry for each address, and this node's own comes first.
  const addresses = nodes.map(({ peerAddress }) => formatAddress(peerAddress));
  const distinct = nodes.filter((_, i) => addresses.indexOf(addresses[i]!) === i);
  return { nodeId, cluster: distinct, peerListen: listen };
}

/**
 * How long a node with an empty directory waits for members of an existing cluster before it
 * bootstraps a new one, in milliseconds. Members redial every 0.5 s, and a dial to a machine that
 * was off can add 1 s more.
 */
export function bootstrapDelayMs({ nodeId, cluster }: NodeAddressing, given: Given): number {
  const own = cluster.find(({ id }) => id === nodeId)!.peerAddress;
  if (own.port === 0 || !given.has("peer") && !given.has("cluster")) return 0;
  return isLoopback(own) ? 600 : 2_000;
}

/**
 * Rejects a `--cluster` that names none of the stored members, because it describes another
 * cluster.
 */
function checkListsMember(
  cluster: readonly ClusterMember[],
  listed: readonly ClusterMember[],
): void {
  const isMember = ({ id, peerAddress }: ClusterMember) =>
    listed.some((node) =>
      node.id === id || formatAddress(node.peerAddress) === formatAddress(peerAddress)
    );
  if (cluster.some(isMember)) return;
  const nodes = listed.map(({ id, peerAddress }) => `${id}=${formatAddress(peerAddress)}`);
  throw new UsageError(
    "--cluster lists no member of this data directory's cluster, whose members are " +
      `${nodes.join(",")}. Omit --cluster, or include one of these`,
  );
}

function ownAddresses(
  { cluster = [], join, peer, listen, advertise }: AddressFlags,
  given: Given,
  nodeId: number,
  listed: readonly ClusterMember[],
  followsListen: boolean,
): OwnAddresses {
  const isSelf = ({ id }: ClusterMember) => id === nodeId;
  const entry = cluster.find(isSelf)?.peerAddress;
  if (entry !== undefined) return { listen: given.has("peer") ? peer : entry, address: entry };
  const before = listed.find(isSelf)?.peerAddress;
  let own = peer;
  if (!given.has("peer")) {
    if (join !== undefined && given.has("listen")) {
      own = { hostname: listen.hostname, port: before?.port ?? peer.port };
    } else if (before !== undefined && listed.length > 1) {
      const onListenHost = { hostname: listen.hostname, port: before.port };
      const follows = followsListen && given.has("listen") && isReachableFrom(onListenHost, before);
      own = follows ? onListenHost : before;
    }
  }
  if (!isWildcard(own)) return { listen: own, address: own };
  const named = [advertise, listen, before].find((one) => one !== undefined && !isWildcard(one));
  return { listen: own, address: { hostname: (named ?? own).hostname, port: own.port } };
}

/** Rejects a joining node's address if no member could reach it, before the cluster records it. */
function checkReachable(address: Address, members: readonly string[]): void {
  if (members.some((member) => isReachableFrom(address, parseAddress(member)))) return;
  throw new UsageError(
    `the other nodes cannot reach this node at ${formatAddress(address)}: set --peer to an ` +
      "address that they can reach, such as --peer 10.0.0.4:7402",
  );
}
