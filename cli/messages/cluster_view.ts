/**
 * Builds a view of a cluster by requesting the status of each node directly.
 *
 * @module
 */

import { type Client, ErrorCode, FlowMQError, type NodeInfo, type NodeStatus } from "../../mod.ts";
import { type Leader, leaderOf, type NodeView } from "../../lib/health/cluster_health.ts";
import { TlsError } from "../../lib/runtime/tls_failure.ts";
import { hasCode } from "../../client/internal.ts";
import { UnexpectedTlsError } from "../../lib/wire/mod.ts";
import { causesOf, CommandError } from "../terminal/failures.ts";
import type { LocalNode } from "../local_cluster/local_node.ts";
import { sleep, waitForCount } from "../terminal/waiting.ts";

/** A node that does not respond within this time counts as down. */
const statusTimeoutMs = 1_000;

/** If no node responds in that time, they get this long, because they may only be busy. */
const busyTimeoutMs = 5_000;

/** Returns the status of the node at an address, or `undefined` if it does not respond. */
export function statusOf(client: Client, address: string): Promise<NodeStatus | undefined> {
  return client.cluster.nodeStatus(address, { timeoutMs: statusTimeoutMs }).catch(treatAsDown);
}

/**
 * Treats an error as a node that is down or shutting down. A permission error is rethrown, because
 * that node is up.
 */
function treatAsDown(error: unknown): undefined {
  if (error instanceof FlowMQError && error.code === ErrorCode.permissionDenied) throw error;
}

/** Whether a node has responded at its address, but rejects this client's TLS settings or token. */
function isRefusal(error: unknown): error is Error {
  return error instanceof TlsError || error instanceof UnexpectedTlsError ||
    hasCode(error, ErrorCode.loginRequired, ErrorCode.loginFailed);
}

/**
 * Requests the status of every node, at every address reported for it. Nodes that do not respond
 * are then queried through those that do, because with port mapping or a tunnel, a healthy node may
 * be unreachable at the address that it advertises.
 *
 * @param nodes The node list from one node, which may be cut off from the others and out of date.
 * @param servers Additional addresses to try.
 */
export async function viewNodes(
  client: Client,
  nodes: readonly NodeInfo[],
  servers: readonly string[],
  timeoutMs: number = statusTimeoutMs,
): Promise<NodeView[]> {
  const statuses = new Map<number, NodeStatus>();
  /** The node that responded at each address. */
  const nodeAt = new Map<string, number>();
  const refusals = new Map<string, string>();
  const addresses = new Map(nodes.map(({ id, address }) => [id, address]));
  const queried = new Set<string>();
  const query = async (address: string | null): Promise<void> => {
    if (address === null || queried.has(address)) return;
    queried.add(address);
    try {
      const status = await client.cluster.nodeStatus(address, { timeoutMs });
      statuses.set(status.nodeId, status);
      nodeAt.set(address, status.nodeId);
      addresses.set(status.nodeId, status.address);
      const { peers } = status;
      for (const peer of peers) {
        addresses.set(peer.nodeId, addresses.get(peer.nodeId) ?? peer.address);
      }
      await Promise.all([status.address, ...peers.map((peer) => peer.address)].map(query));
    } catch (error) {
      treatAsDown(error);
      const refusal = causesOf(error).find(isRefusal);
      if (refusal !== undefined) refusals.set(address, refusal.message);
    }
  };
  await Promise.all([...servers, ...addresses.values()].map(query));
  if (statuses.size === 0 && timeoutMs < busyTimeoutMs) {
    return await viewNodes(client, nodes, servers, busyTimeoutMs);
  }
  const unresponsive = nodes.filter(({ id }) => !statuses.has(id));
  await Promise.all(
    unresponsive.flatMap(({ id: nodeId }) =>
      Array.from(nodeAt.keys(), async (address) => {
        const status = await client.cluster.nodeStatus(address, { nodeId, timeoutMs }).catch(
          treatAsDown,
        );
        if (status !== undefined) statuses.set(nodeId, status);
      })
    ),
  );
  dropOtherCluster(statuses, nodes);
  return nodes.map(({ id }) => {
    const address = statuses.get(id)?.address ?? addresses.get(id) ?? null;
    return {
      id,
      address,
      status: statuses.get(id),
      // Check which node responded there, because two nodes may advertise the same loopback
      // address.
      isReachable: nodeAt.get(address ?? "") === id,
      refusal: refusals.get(address ?? ""),
    };
  });
}

/**
 * Drops the statuses of nodes that a mistaken `flowmq cluster recover` split off into a second
 * cluster. They still respond under their old IDs, but their terms and leaders belong to that
 * cluster.
 */
function dropOtherCluster(statuses: Map<number, NodeStatus>, nodes: readonly NodeInfo[]): void {
  const members = nodes.flatMap(({ id }) => statuses.get(id) ?? []);
  const recovered = members.flatMap(({ split }) => split?.isRecovered === false ? split.nodes : []);
  for (const { nodeId, clusterUid: uid } of members) {
    const isRecovered = recovered.includes(nodeId) ||
      members.some(({ clusterUid }) =>
        clusterUid !== undefined && uid?.startsWith(`${clusterUid}.`)
      );
    if (isRecovered) statuses.delete(nodeId);
  }
}

export interface LeaderView extends Pick<Leader, "shard"> {
  readonly nodeId: number;
}

/** Queries the nodes at `addresses` for the leader of a shard. */
export async function findLeader(
  client: Client,
  addresses: readonly string[],
  shardId: number,
): Promise<LeaderView | undefined> {
  const statuses = await Promise.all(addresses.map((address) => statusOf(client, address)));
  const leader = leaderOf(shardId, statuses.flatMap((status) => status ?? []));
  return leader && { nodeId: leader.status.nodeId, shard: leader.shard };
}

/** Polls until the shard has a leader. */
export async function waitForLeader(
  client: Client,
  addresses: readonly string[],
  shardId: number,
  signal: AbortSignal,
): Promise<LeaderView> {
  for (;;) {
    signal.throwIfAborted();
    const leader = await findLeader(client, addresses, shardId);
    if (leader !== undefined) return leader;
    await sleep(2, signal);
  }
}

/** A node that applies no entry for this long counts as stalled. */
const stallMs = 20_000;

/** Waits until a node has applied a shard's log up to `index`. */
export async function waitForApplied(
  client: Client,
  { id, clientAddress }: Pick<LocalNode, "id" | "clientAddress">,
  shardId: number,
  index: number,
  signal: AbortSignal,
): Promise<void> {
  async function count(): Promise<number> {
    const status = await statusOf(client, clientAddress);
    return status?.shards.find((one) => one.id === shardId)?.appliedIndex ?? 0;
  }
  const applied = await waitForCount(count, index, stallMs, signal);
  if (applied >= index) return;
  throw new CommandError(`node ${id} is not catching up: it is at entry ${applied} of ${index}`);
}
