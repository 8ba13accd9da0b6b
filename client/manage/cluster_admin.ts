/**
 * Cluster administration: topology, membership, shards and upgrades.
 *
 * @module
 */

import type { ListedNode, MemberList } from "../../format/member_list.ts";
import type { ConnectionInfo } from "../../lib/wire/messages/connection_messages.ts";
import { COMMAND_BOUNDS } from "../../format/limits.ts";
import { argumentTypeError, type ClusterMetadata, type NodeStatus } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { checkOptions, type WaitOptions } from "../common/options.ts";
import { compareReplicas, type ShardComparison } from "./comparison.ts";
import {
  closeConnection,
  type ConnectionList,
  listConnections,
  type ListConnectionsOptions,
} from "./connections.ts";
import { type MovedPartition, spreadQueues } from "./move_queue.ts";
import { clusterMetadata, nodeStatus } from "./nodes.ts";

/** A node of the cluster. */
export interface ClusterNode {
  /** The node id. Ids are never reused. */
  readonly nodeId: number;
  /** The address that other nodes connect to, as `host:port`. */
  readonly peerAddress: string;
  /**
   * `joining` until every shard has added the node. `leaving` until every shard has removed it,
   * after which it is no longer listed.
   */
  readonly state: "member" | "joining" | "leaving";
  /** While the node is joining or leaving: the shards that have not completed the change. */
  readonly shardsLeft: readonly number[];
  /** Whether the node is drained, which keeps it from leading shards. */
  readonly isDrained: boolean;
}

/** Options for `client.cluster.drainNode()`. */
export interface DrainOptions extends WaitOptions {
  /** Ends the drain, so that the node can lead again. @default {false} */
  readonly end?: boolean | undefined;
}

/** Options for `client.cluster.edit()`. */
export interface EditClusterOptions extends WaitOptions {
  /** The target number of shards. It cannot decrease. */
  readonly shards: number;
}

/** Options for `client.cluster.removeProducers()`. Set either `user` or `all`. */
export interface RemoveProducersOptions extends WaitOptions {
  /** Removes the producers of this user, who need not exist anymore. */
  readonly user?: string | undefined;
  /** Removes the producers of all users, and those without a user. */
  readonly all?: boolean | undefined;
}

/** Inspects and administers the nodes and shards of a cluster; see `Client.cluster`. */
export class ClusterAdmin {
  readonly #core: ClientCore;

  /**
   * Use `Client.cluster` to get an instance.
   *
   * @ignore
   */
  constructor(core: ClientCore) {
    this.#core = core;
  }

  /**
   * Returns the cluster topology: the nodes, and the leader of each shard.
   *
   * @param options Timeout and abort signal.
   * @returns The topology as seen by one node.
   * @throws {ConnectionLostError} when no node responds.
   */
  async metadata(options: WaitOptions = {}): Promise<ClusterMetadata> {
    return await clusterMetadata(this.#core, options);
  }

  /**
   * Lists the cluster's members, including nodes that are joining or leaving. For their health, see
   * {@linkcode nodeStatus}.
   *
   * @param options Timeout and abort signal.
   * @returns The nodes, sorted by id.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async nodes(options: WaitOptions = {}): Promise<ClusterNode[]> {
    checkOptions("list the nodes", options);
    const members = await memberList(this.#core, options);
    return members?.nodes.map((node) => clusterNode(node, members)) ?? [];
  }

  /**
   * Returns a node's status, including its replicas, memory usage and uptime.
   *
   * @param address The node's client address. If omitted, any node responds.
   * @param options Timeout and abort signal. With `nodeId`, the contacted node forwards the request
   *   to that node.
   * @returns The status.
   * @throws {ConnectionLostError} when the node does not respond.
   * @throws {TypeError} when the address is invalid.
   */
  async nodeStatus(
    address?: string,
    options: WaitOptions & { readonly nodeId?: number | undefined } = {},
  ): Promise<NodeStatus> {
    return await nodeStatus(this.#core, address, options);
  }

  /**
   * Lists the authenticated client connections of all nodes and ports. Needs no quorum. Requires
   * the `monitor` permission: a user who has it on only some queues gets only its own connections.
   *
   * @param options Filters, a limit, and the timeout for each request.
   * @returns The connections, and the nodes that are down.
   * @throws {FlowMQError} with code `invalidArgument` when `nodeId` is not a node of the cluster.
   * @throws {ConnectionLostError} when no node responds.
   */
  async connections(options: ListConnectionsOptions = {}): Promise<ConnectionList> {
    return await listConnections(this.#core, options);
  }

  /**
   * Closes a client connection. Most clients reconnect: revoke the token to keep one out. Requires
   * the `admin` permission.
   *
   * @param id The id from {@linkcode connections}.
   * @param options Timeout and abort signal.
   * @returns The connection. Its socket closes within seconds, even if the client does not read.
   * @throws {FlowMQError} with code `connectionNotFound` when no open connection has this id,
   *   `overloaded` when its node is unreachable.
   * @throws {RequestTimeoutError} when the request times out. The connection may have been closed.
   */
  async closeConnection(id: string, options: WaitOptions = {}): Promise<ConnectionInfo> {
    return await closeConnection(this.#core, id, options);
  }

  /**
   * Removes named producers that have closed, or whose session has timed out. This ends their
   * deduplication: a removed name starts again at sequence 0. Requires the `admin` permission.
   *
   * @param options Whose producers to remove, and the timeout for each request.
   * @returns The number of removed producers. It may be too low after a failover.
   * @throws {TypeError} unless exactly one of `user` and `all` is set.
   */
  async removeProducers(options: RemoveProducersOptions): Promise<number> {
    const what = "remove producers";
    const wait = checkOptions(what, options, ["user", "all"]);
    const { user, all } = options;
    if (all === true ? user !== undefined : typeof user !== "string") {
      throw argumentTypeError(`Cannot ${what}: set either user or all`);
    }
    const request = { kind: "removeProducers", ...(user !== undefined && { user }) } as const;
    let removed = 0;
    for (const { id } of (await this.metadata(wait)).shards) {
      for (let count = Infinity; count >= COMMAND_BOUNDS.removedProducersMax; removed += count) {
        ({ count } = await this.#core.shards.request(what, request, wait, id));
      }
    }
    return removed;
  }

  /**
   * Adds shards to a running cluster. New queues and new partitions are distributed across all
   * shards.
   *
   * @param options The target number of shards, timeout and abort signal.
   * @returns Resolves when the new shards are available. Does nothing if the cluster already has
   *   that many.
   * @throws {FlowMQError} with code `invalidArgument` when the cluster already has more shards.
   * @throws {RequestTimeoutError} when the shards are not available in time, or a node is
   *   unreachable.
   */
  async edit(options: EditClusterOptions): Promise<void> {
    const wait = checkOptions("change the cluster", options, ["shards"]);
    const { shards } = options;
    const request = { kind: "editCluster", shards } as const;
    const what = `grow the cluster to ${shards} shards`;
    await this.#core.shards.request(what, request, wait);
  }

  /**
   * Moves all leaderships off a node, so that it can be stopped without disruption. The node
   * remains a voting member.
   *
   * @param nodeId The node id.
   * @param options Timeout and abort signal. Set `end` to let the node lead again.
   * @returns Resolves when the change is committed. {@linkcode metadata} shows the leader of each
   *   shard.
   * @throws {FlowMQError} with code `invalidArgument` when the node does not exist, or no other
   *   node can lead.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async drainNode(nodeId: number, options: DrainOptions = {}): Promise<void> {
    const wait = checkOptions("drain a node", options, ["end"]);
    const { end = false } = options;
    const request = { kind: "drainNode", node: nodeId, isDrained: !end } as const;
    const what = end ? `end the drain of node ${nodeId}` : `drain node ${nodeId}`;
    await this.#core.shards.request(what, request, wait);
  }

  /**
   * Permanently removes a node from the cluster. The node transfers its leaderships, its replicas
   * are removed, and its process exits. Idempotent.
   *
   * @param nodeId The node id. The node may already be down.
   * @param options Timeout and abort signal.
   * @returns Resolves when the removal is committed. {@linkcode nodes} shows the progress, and
   *   lists the node until it has left.
   * @throws {FlowMQError} with code `invalidArgument` when a majority of the other nodes is not
   *   reachable.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async removeNode(nodeId: number, options: WaitOptions = {}): Promise<void> {
    const request = { kind: "removeNode", node: nodeId } as const;
    await this.#core.shards.request(`remove node ${nodeId}`, request, options);
  }

  /**
   * Finalizes a rolling upgrade that was deferred with `--hold-upgrade`, which enables the features
   * of the version that all nodes now run. After this, no node can be downgraded. Idempotent.
   *
   * @param options Timeout and abort signal.
   * @returns Resolves when the change is committed.
   * @throws {RequestTimeoutError} when another node stays unreachable or is not upgraded yet; see
   *   `cause`.
   */
  async finishUpgrade(options: WaitOptions = {}): Promise<void> {
    const request = { kind: "finishUpgrade" } as const;
    await this.#core.shards.request("finish the upgrade", request, options);
  }

  /**
   * Rebalances all queues across the shards while they are in use, for example after adding shards.
   * Partitions move from the shards with the most partitions to those with the fewest, as with
   * `Queue.move()`. Queues that are adding partitions are skipped.
   *
   * @param options The timeout for each request. Aborting `signal` only stops waiting: moves that
   *   have started continue, and another call waits for the remaining ones.
   * @returns The partitions that have moved.
   * @throws {RequestTimeoutError} when the request times out.
   */
  async spreadQueues(options: WaitOptions = {}): Promise<MovedPartition[]> {
    return await spreadQueues(this.#core, options);
  }

  /**
   * Checks that the replicas of every shard are consistent. Each node hashes its state at the same
   * log index.
   *
   * @param options How long to wait for unresponsive nodes.
   * @returns The hashes of all nodes, by shard.
   * @throws {RequestTimeoutError} when a shard has no leader.
   */
  async compareReplicas(options: WaitOptions = {}): Promise<ShardComparison[]> {
    return await this.#core.keepAlive.during(() => compareReplicas(this.#core, options));
  }
}

/** Fetches the member list as shard 0 stores it; `undefined` if the cluster has none yet. */
export async function memberList(
  core: ClientCore,
  options: WaitOptions,
): Promise<MemberList | undefined> {
  return (await core.shards.request("list the nodes", { kind: "listMembers" }, options)).members;
}

/** Converts an entry of the member list to its public form. */
export function clusterNode(
  { id: nodeId, peerAddress, change, since = 0, missingFrom, isDrained = false }: ListedNode,
  { followed }: MemberList,
): ClusterNode {
  const shardsLeft = followed.flatMap((revision, shard) =>
    revision < since || missingFrom?.includes(shard) ? [shard] : []
  );
  return { nodeId, peerAddress, state: change ?? "member", shardsLeft, isDrained };
}
