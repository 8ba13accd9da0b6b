/**
 * Plans how a shard's Raft configuration converges on the member list, one change at a time.
 *
 * - Every node has a replica. A new replica joins as a learner, even if it replaces a lost one.
 * - A node is eligible to vote if it is not leaving, and either has a vote or has a replica that
 *   has caught up.
 * - All eligible nodes vote, except that with an even number above two, the highest ID is a
 *   non-voter, because it would add no fault tolerance. That standby takes over the vote of a node
 *   with a long outage, until the node is back.
 * - A leaving node loses its vote first. Its replica stays until the node is removed, so that it
 *   learns of the removal.
 *
 * The next step depends only on the configuration, the list and the replicas' progress, so a change
 * needs no extra state and survives failovers. All votes move in one joint change: a lost replica
 * leaves the quorum only as another enters it. No step leaves the shard without a reachable
 * majority.
 *
 * @module
 */

import type { ListedNode, MemberList } from "../../queue/mod.ts";
import {
  type ConfigChangeStep,
  isJoint,
  members,
  type NodeId,
  type ProgressStatus,
  type RaftStatus,
} from "../../../raft/mod.ts";
import { pickVoters } from "../common/member_rules.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";

/** The Raft group of a shard, as its leader sees it. */
export interface Group
  extends Pick<RaftStatus, "id" | "configuration" | "progress" | "commitIndex"> {
  /** The member list; `undefined` until there is one, in which case nodes keep their votes. */
  readonly list: Pick<MemberList, "nodes" | "lastId"> | undefined;
  /** New replicas that have requested to join. */
  readonly asking: Iterable<ReplicaId>;
  /** Nodes that have been unreachable for long enough to lend their vote to a standby. */
  readonly absent?: readonly NodeId[];
}

/** The leader's next step. */
export type MemberStep =
  | {
    readonly kind: "change";
    readonly steps: readonly ConfigChangeStep[];
    /** Whether the set of voting nodes changes. */
    readonly movesVotes: boolean;
  }
  /** The leader must lose its vote, so it first transfers leadership to one of `heirs`. */
  | { readonly kind: "handOver"; readonly heirs: readonly ReplicaId[] }
  /** Replicas must catch up or reconnect first. */
  | { readonly kind: "wait" }
  /**
   * The shard matches the list, except that the joining nodes in `missing` have no caught-up
   * replica yet.
   */
  | { readonly kind: "awaitJoin"; readonly missing: readonly NodeId[] }
  /** No change is possible now. Unless `isFinal`, more may follow when unreachable nodes return. */
  | { readonly kind: "inLine"; readonly isFinal: boolean };

/** A replica's state: caught up, catching up, or unreachable. */
type ReplicaProgress = "current" | "behind" | "away";

/** A node's replicas in the Raft group, and the progress of its newest one. */
interface Seat {
  readonly node: NodeId;
  readonly newest: ReplicaId;
  readonly pace: ReplicaProgress;
  /**
   * The node's voting replica, or 0. After a disk loss, this is the lost replica until the newest
   * has caught up.
   */
  readonly voter: ReplicaId;
}

export function nextMemberStep(group: Group): MemberStep {
  const { id: self, configuration, list } = group;
  const nodes = list?.nodes;
  if (isJoint(configuration)) return { kind: "wait" };
  // Wait if an earlier leader admitted a node that is not in this leader's list yet. Otherwise its
  // replica would be removed.
  const { lastId = Infinity } = list ?? {};
  if (members(configuration).some((id) => nodeOf(id) > lastId)) return { kind: "wait" };
  const steps = admission(group);
  if (steps.length > 0) return { kind: "change", steps, movesVotes: false };

  const seats = seatsOf(group);
  const staying = seats.filter(({ node }) => stays(nodes, node));
  const counting = staying.filter(({ voter, pace }) => voter !== 0 || pace === "current");
  const chosen = nodes === undefined
    ? counting.filter(({ voter }) => voter !== 0)
    : pickVoters(counting, ({ node }) => group.absent?.includes(node) === true);
  const voters = chosen.map(({ newest, voter, pace }) => pace === "current" ? newest : voter);
  steps.push(...changesOf(group, seats, voters));
  if (steps.length === 0) return progressOf(group, seats, chosen);

  const paces = new Map(
    group.progress.map((one) => [one.id, replicaProgressOf(one, group.commitIndex)]),
  );
  const isCurrent = (id: ReplicaId) => id === self || paces.get(id) === "current";
  if (2 * voters.filter(isCurrent).length <= voters.length) return { kind: "wait" };
  const { voters: before } = configuration;
  const shrinksEarly = voters.length < before.length &&
    staying.some((seat) => isVoteDue(group, seat));
  if (shrinksEarly && !gainsByShrinking(group, seats, voters)) return { kind: "wait" };
  const movesVotes = before.map(nodeOf).sort().join() !== voters.map(nodeOf).sort().join();
  if (voters.includes(self)) return { kind: "change", steps, movesVotes };
  // The leader is demoted last. Its successor must become a voter first.
  const heirs = voters.filter((id) => before.includes(id) && isCurrent(id));
  if (heirs.length > 0) return { kind: "handOver", heirs };
  return { kind: "change", steps: changesOf(group, seats, [...voters, self]), movesVotes };
}

/**
 * Whether a follower keeps up: all committed entries that it lacks are already in flight to it. The
 * in-flight limits bound that lag.
 */
export function keepsUp({ state, nextIndex }: ProgressStatus, commitIndex: number): boolean {
  return state === "replicate" && nextIndex > commitIndex;
}

/**
 * The listed nodes that do not respond to the leader. For a node with a vote, only the voting
 * replica counts.
 */
export function unreachableNodes(group: Group): NodeId[] {
  const { id: self, list, progress, commitIndex } = group;
  const responding = seatsOf(group).filter(({ newest, voter }) => {
    const replica = voter || newest;
    const own = progress.find(({ id }) => id === replica);
    return replica === self || own !== undefined && replicaProgressOf(own, commitIndex) !== "away";
  });
  return (list?.nodes ?? []).map(({ id }) => id)
    .filter((id) => !responding.some(({ node }) => node === id));
}

function stays(nodes: readonly ListedNode[] | undefined, node: NodeId): boolean {
  return nodes?.some(({ id, change }) => id === node && change !== "leaving") ?? true;
}

/**
 * Whether a replica can soon vote: it is catching up, or is a non-voting member in a short outage.
 */
function isVoteDue({ list, absent }: Group, { node, newest, voter, pace }: Seat): boolean {
  if (newest === voter || pace === "current") return false;
  const isMember = list?.nodes.some(({ id, change }) => id === node && change === undefined);
  return pace === "behind" || voter === 0 && isMember === true && absent?.includes(node) === false;
}

/**
 * Whether fewer voters tolerate more failures than the current ones, or let a failed node leave.
 * Only a lost disk or a long outage counts as a failure: a healthy voter is also silent after a
 * reset connection or an election.
 */
function gainsByShrinking(
  { configuration: { voters: before }, list, absent = [] }: Group,
  seats: readonly Seat[],
  voters: readonly ReplicaId[],
): boolean {
  const isHealthy = (id: ReplicaId): boolean =>
    seats.some(({ node, newest }) => newest === id && !absent.includes(node));
  const tolerance = (ids: readonly ReplicaId[]): number =>
    ids.filter(isHealthy).length - Math.floor(ids.length / 2) - 1;
  return tolerance(voters) > tolerance(before) ||
    before.some((id) => !isHealthy(id) && !stays(list?.nodes, nodeOf(id)));
}

/** Admits a joining replica as a learner, replacing earlier learners of its node. */
function admission({ configuration, list, asking }: Group): ConfigChangeStep[] {
  const known = members(configuration);
  for (const replica of asking) {
    const node = nodeOf(replica);
    const isNewest = known.every((id) => nodeOf(id) !== node || id < replica);
    if (!isNewest || !stays(list?.nodes, node)) continue;
    const earlier = configuration.learners.filter((id) => nodeOf(id) === node);
    return [...earlier.map(removal), { kind: "addLearner", node: replica }];
  }
  return [];
}

function removal(node: ReplicaId): ConfigChangeStep {
  return { kind: "remove", node };
}

/** The seats of all nodes, in ID order. */
function seatsOf({ id: self, configuration, progress, commitIndex }: Group): Seat[] {
  const byNode = Map.groupBy(members(configuration), nodeOf);
  const seats = Array.from(byNode, ([node, replicas]): Seat => {
    const newest = Math.max(...replicas);
    const own = progress.find(({ id }) => id === newest);
    const pace = newest === self ? "current" : own ? replicaProgressOf(own, commitIndex) : "away";
    const voter = replicas.find((id) => configuration.voters.includes(id)) ?? 0;
    return { node, newest, pace, voter };
  });
  return seats.sort((a, b) => a.node - b.node);
}

function replicaProgressOf(progress: ProgressStatus, commitIndex: number): ReplicaProgress {
  if (!progress.answers || progress.state === "probe") return "away";
  return keepsUp(progress, commitIndex) ? "current" : "behind";
}

/** The steps to a configuration with these voters. */
function changesOf(
  { configuration, list }: Group,
  seats: readonly Seat[],
  voters: readonly ReplicaId[],
): ConfigChangeStep[] {
  const added = voters.filter((id) => !configuration.voters.includes(id));
  const steps: ConfigChangeStep[] = added.map((node) => ({ kind: "addVoter", node }));
  for (const { node, newest, pace } of seats) {
    const isGone = list?.nodes.every(({ id }) => id !== node) ?? false;
    for (const replica of members(configuration)) {
      if (nodeOf(replica) !== node || voters.includes(replica)) continue;
      const hasVote = configuration.voters.includes(replica);
      if (replica !== newest || isGone && (hasVote || pace === "away")) {
        steps.push(removal(replica));
      } else if (hasVote) steps.push({ kind: "addLearner", node: replica });
    }
  }
  return steps;
}

/** The shard's status relative to the list, when there is nothing to change right now. */
function progressOf({ list }: Group, seats: readonly Seat[], chosen: readonly Seat[]): MemberStep {
  const isWhole = chosen.every(({ newest, voter }) => newest === voter);
  if (list === undefined) return { kind: "inLine", isFinal: isWhole };
  const { nodes } = list;
  const missing = nodes.filter(({ id, change }) => {
    const seat = seats.find(({ node }) => node === id);
    return change === "joining" && !(seat?.voter || seat?.pace === "current");
  }).map(({ id }) => id);
  if (missing.length > 0) return { kind: "awaitJoin", missing };
  const wanted = pickVoters(nodes.filter(({ id }) => stays(nodes, id)));
  const isFinal = isWhole && wanted.length === chosen.length &&
    wanted.every(({ id }, i) => chosen[i]!.node === id) &&
    seats.every(({ node }) => nodes.some(({ id }) => id === node));
  return { kind: "inLine", isFinal };
}
