/**
 * Quorum arithmetic. Only voters count. Non-voters (the newest of an even number of nodes, and a
 * node that is joining) neither count toward a majority nor make it larger.
 *
 * @module
 */

import type { NodeStatus, ShardStatus } from "../wire/mod.ts";

/** A node's replica of one shard. */
export interface Replica {
  /** The node id. */
  readonly id: number;
  /** The replica's status, or `undefined` if the node is unreachable or reports no such shard. */
  readonly shard:
    | Pick<ShardStatus, "role" | "leader" | "term" | "commitIndex" | "voterSets">
    | undefined;
}

/** A set of voters: how many of them are available, and how many a majority needs. */
export interface Quorum {
  readonly voters: readonly number[];
  readonly available: number;
  readonly needed: number;
}

/**
 * Finds the nodes that vote in a shard, from the replica with the newest configuration. During a
 * membership change there are two sets, and each needs a majority. If no replica has a
 * configuration, every node counts as a voter.
 */
export function voterSetsOf(replicas: readonly Replica[]): readonly (readonly number[])[] {
  const reports = replicas.flatMap(({ shard }) => shard?.voterSets?.length ? [shard] : []);
  return reports.sort((a, b) => b.commitIndex - a.commitIndex)[0]?.voterSets ??
    [replicas.map(({ id }) => id)];
}

/**
 * Measures each set of voters, and returns the one with the smallest margin. There must be at least
 * one set.
 */
export function quorumOf(
  voterSets: readonly (readonly number[])[],
  countAvailable: (voters: readonly number[]) => number,
): Quorum {
  return voterSets.map((voters) => ({
    voters,
    available: countAvailable(voters),
    needed: Math.floor(voters.length / 2) + 1,
  })).sort((a, b) => marginOf(a) - marginOf(b))[0]!;
}

/** How many more voters can fail; negative if the quorum is lost. */
export function marginOf({ available, needed }: Quorum): number {
  return available - needed;
}

/**
 * The voters that could take part in an election. A learner cannot, even if its node is listed as a
 * voter.
 */
export function electorateOf(replicas: readonly Replica[]): Quorum {
  return quorumAmong(replicas, ({ role }) => role !== "learner");
}

/** Whether a shard has a leader that a majority of its voters follows. */
export function isServed(replicas: readonly Replica[]): boolean {
  return replicas.some(({ id, shard }) =>
    shard?.role === "leader" &&
    marginOf(quorumAmong(replicas, ({ role, leader }) => role !== "learner" && leader === id)) >= 0
  );
}

function quorumAmong(
  replicas: readonly Replica[],
  counts: (shard: NonNullable<Replica["shard"]>) => boolean,
): Quorum {
  return quorumOf(
    voterSetsOf(replicas),
    (voters) =>
      replicas.filter(({ id, shard }) => voters.includes(id) && shard && counts(shard)).length,
  );
}

/** How many more nodes can fail before one of these quorums is lost. */
export function faultToleranceOf(quorums: readonly Quorum[]): number {
  return quorums.length === 0 ? 0 : Math.max(0, Math.min(...quorums.map(marginOf)));
}

/** The fault tolerance as one node sees it, for callers that must not wait for other nodes. */
export function localFaultTolerance(
  { nodeId, peers, shards }: Pick<NodeStatus, "nodeId" | "peers" | "shards">,
): number {
  if (shards.some(({ leader, voterSets = [] }) => leader === 0 || voterSets.length === 0)) return 0;
  return faultToleranceOf(shards.map(({ role, followers, voterSets }) => {
    // A follower knows only its connections. The leader also knows which replicas are catching up.
    const isAvailable = (node: number): boolean =>
      node === nodeId
        ? role !== "learner"
        : peers.some((peer) => peer.nodeId === node && peer.isConnected) &&
          (followers?.some((one) => one.nodeId === node && one.state === "current") ?? true);
    return quorumOf(voterSets!, (voters) => voters.filter(isAvailable).length);
  }));
}
