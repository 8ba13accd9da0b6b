/**
 * The health of a cluster, derived from the status of its nodes.
 *
 * A node that responds may still be unable to reach any other. The leaders' reports therefore
 * decide which nodes are in the quorum, and the followers must be connected to each other, because
 * one of them may be the next leader.
 *
 * @module
 */

import type { NodeStatus, ShardStatus } from "../wire/mod.ts";
import { hasCorruptFiles } from "./corruption.ts";
import { hasDataLoss } from "./data_loss.ts";
import {
  electorateOf,
  faultToleranceOf,
  marginOf,
  type Quorum,
  quorumOf,
  type Replica,
  voterSetsOf,
} from "./quorum.ts";

/** A node, as seen by the caller. */
export interface NodeView {
  readonly id: number;
  /** The client address that the node or its peers report, or `null` if unknown. */
  readonly address: string | null;
  /** The node's own status, if it responded. */
  readonly status: NodeStatus | undefined;
  /** Whether the node responded at its own address, not only through another node. */
  readonly isReachable: boolean;
  /** The TLS or authentication error that prevents connecting to its address, if any. */
  readonly refusal: string | undefined;
}

/**
 * The health of a node:
 *
 * - `up`: it is current in every shard;
 * - `catching up`: it lacks part of a shard's log, has yet to apply many entries, or is still a
 *   learner;
 * - `cut off`: it responds to the caller, but not to a shard's leader;
 * - `halted`: a bug has halted one of its replicas;
 * - `no leader`: it responds, but no shard has a leader;
 * - `starting`: it is not serving yet;
 * - `no answer`: it does not respond to the caller. It may be healthy, with the responding nodes
 *   cut off from it;
 * - `down`: it does not respond to a shard's leader either.
 */
export type NodeState =
  | "up"
  | "catching up"
  | "cut off"
  | "halted"
  | "no leader"
  | "starting"
  | "no answer"
  | "down";

export interface NodeHealth extends NodeView {
  readonly state: NodeState;
  /** The connection error between this node and others, if one is reported. */
  readonly obstacle: string | undefined;
  /** Whether the node is a voter in every shard. */
  readonly hasVote: boolean;
}

/** Two active nodes that are not connected to each other. */
export interface Disconnection {
  readonly nodes: readonly [number, number];
  /** The connection error, if either reports one. */
  readonly obstacle: string | undefined;
}

/** The health of a cluster as a whole. */
export interface ClusterHealth {
  readonly nodes: readonly NodeHealth[];
  /** The shards without a reachable leader. */
  readonly leaderless: readonly number[];
  readonly gaps: readonly Disconnection[];
  /** The nodes that a new cluster is waiting for. */
  readonly missing: readonly number[];
  /** The voters that could elect a leader, in the shard with the smallest margin. */
  readonly electorate: Quorum;
  /** How many more nodes can fail, whichever they are, before a shard loses its quorum. */
  readonly faultTolerance: number;
  /**
   * Whether every shard has a leader, every node is up and connected to every other, no data is
   * known to be lost, corrupt or diverged, and `flowmq
   * cluster recover` has not left former members running as a second cluster.
   */
  readonly isHealthy: boolean;
}

/** A node with more committed but unapplied entries than this is not ready to lead. */
const lagMax = 4_096;

export function healthOf(views: readonly NodeView[]): ClusterHealth {
  const statuses = views.flatMap(({ status }) => status ?? []);
  const shardIds = [...new Set(statuses.flatMap(({ shards }) => shards.map(({ id }) => id)))];
  const shards = shardIds.map((id) => {
    const replicas = replicasOf(id, views);
    return { id, replicas, voterSets: voterSetsOf(replicas), leader: leaderOf(id, statuses) };
  });
  const leaders = shards.flatMap(({ leader }) => leader ?? []);
  const leaderless = shards.filter(({ leader }) => leader === undefined).map(({ id }) => id);
  const nodes = views.map((view): NodeHealth => ({
    ...view,
    state: stateOf(view, leaders),
    obstacle: connectionErrorOf(view.id, leaders, statuses),
    hasVote: shards.every(({ voterSets }) => voterSets[0]!.includes(view.id)),
  }));
  const gaps = disconnectionsAmong(statuses.filter((status) => {
    return leaders.every((leader) => stateInShard(leader, status) !== "cut off");
  }));
  const quorums = shards.map(({ leader, voterSets }) => {
    const current = statuses.filter((status) => leader && stateInShard(leader, status) === "up")
      .map(({ nodeId }) => nodeId);
    return quorumOf(
      voterSets,
      (voters) => connectedAmong(voters.filter((id) => current.includes(id)), gaps),
    );
  });
  const electorates = shards.map(({ replicas }) => electorateOf(replicas));
  // The cluster is new only if all responding nodes are waiting. A node with a replaced disk also
  // waits, but any node that serves proves that the cluster exists.
  const isBootstrapping = statuses.every(({ waitsFor }) => waitsFor !== undefined);
  return {
    nodes,
    leaderless,
    gaps,
    missing: isBootstrapping ? [...new Set(statuses.flatMap(({ waitsFor = [] }) => waitsFor))] : [],
    electorate: electorates.sort((a, b) => marginOf(a) - marginOf(b))[0] ??
      electorateOf(replicasOf(0, views)),
    faultTolerance: faultToleranceOf(quorums),
    isHealthy: leaderless.length === 0 && gaps.length === 0 && !statuses.some(hasDataLoss) &&
      !statuses.some(hasCorruptFiles) &&
      nodes.every(({ state, status }) => state === "up" && status?.split === undefined),
  };
}

function replicasOf(shardId: number, views: readonly NodeView[]): Replica[] {
  return views.map(({ id, status }) => ({
    id,
    shard: status?.shards.find((shard) => shard.id === shardId),
  }));
}

/** A node that reports itself as the leader of a shard. */
export interface Leader {
  readonly status: NodeStatus;
  readonly shard: ShardStatus;
}

/** Finds a shard's leader. If several nodes claim to lead, the highest term wins. */
export function leaderOf(shardId: number, statuses: readonly NodeStatus[]): Leader | undefined {
  const leaders = statuses.flatMap((status) => {
    const shard = status.shards.find(({ id, role }) => id === shardId && role === "leader");
    return shard === undefined ? [] : [{ status, shard }];
  });
  return leaders.sort((a, b) => b.shard.term - a.shard.term)[0];
}

function stateOf({ id, status }: NodeView, leaders: readonly Leader[]): NodeState {
  if (status === undefined) {
    const isSilent = leaders.some(({ shard: { followers } }) =>
      followers?.some(({ nodeId, state }) => nodeId === id && state === "silent")
    );
    return isSilent ? "down" : "no answer";
  }
  if (status.waitsFor !== undefined) return "starting";
  if (status.shards.some(({ failedEntry }) => failedEntry !== undefined)) return "halted";
  if (leaders.length === 0) return "no leader";
  const parts = leaders.map((leader) => stateInShard(leader, status));
  return parts.find((part) => part === "cut off") ?? parts.find((part) => part !== "up") ?? "up";
}

/** The state of a node within one shard. */
function stateInShard(
  { status: leader, shard: { id, followers } }: Leader,
  status: NodeStatus,
): "up" | "catching up" | "cut off" {
  const { nodeId, shards } = status;
  const own = shards.find((shard) => shard.id === id);
  if (own === undefined) return "catching up";
  const isReady = own.commitIndex - own.appliedIndex < lagMax;
  if (nodeId === leader.nodeId) return isReady ? "up" : "catching up";
  const state = followers?.find((follower) => follower.nodeId === nodeId)?.state;
  if (state === "silent") return "cut off";
  return state === "current" && isReady ? "up" : "catching up";
}

/** Whether a node reports no connection to node `from`. */
function isDisconnectedFrom({ peers }: NodeStatus, from: number): boolean {
  return peers?.some(({ nodeId, isConnected }) => nodeId === from && !isConnected) ?? false;
}

function disconnectionsAmong(statuses: readonly NodeStatus[]): Disconnection[] {
  return statuses.flatMap((a, i) =>
    statuses.slice(i + 1).flatMap((b) => {
      if (!isDisconnectedFrom(a, b.nodeId) && !isDisconnectedFrom(b, a.nodeId)) return [];
      const obstacle = connectionErrorBetween(a, b.nodeId) ?? connectionErrorBetween(b, a.nodeId);
      return [{ nodes: [a.nodeId, b.nodeId] as const, obstacle }];
    })
  );
}

/**
 * The size of a fully connected subset of `ids`, found by repeatedly dropping the node with the
 * most missing connections.
 */
function connectedAmong(ids: readonly number[], gaps: readonly Disconnection[]): number {
  const gapsOf = (id: number) => {
    return gaps.filter(({ nodes }) =>
      nodes.includes(id) && nodes.every((one) => ids.includes(one))
    );
  };
  const [worst] = [...ids].sort((a, b) => gapsOf(b).length - gapsOf(a).length);
  if (worst === undefined || gapsOf(worst).length === 0) return ids.length;
  return connectedAmong(ids.filter((id) => id !== worst), gaps);
}

/**
 * A node's connection error. The leaders' reports take precedence, and the node's own report comes
 * last.
 */
function connectionErrorOf(
  id: number,
  leaders: readonly Leader[],
  statuses: readonly NodeStatus[],
): string | undefined {
  const others = [...leaders.map(({ status }) => status), ...statuses];
  const own = statuses.find(({ nodeId }) => nodeId === id);
  return others.map((status) => connectionErrorBetween(status, id)).find((one) =>
    one !== undefined
  ) ??
    own?.peers?.find(({ obstacle }) => obstacle !== undefined)?.obstacle;
}

function connectionErrorBetween({ peers }: NodeStatus, other: number): string | undefined {
  return peers?.find(({ nodeId }) => nodeId === other)?.obstacle;
}
