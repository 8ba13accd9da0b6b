/**
 * Says how the replicas of a shard come in line with the list of nodes, one change of its Raft group at a time.
 *
 * - Every node has a replica. A new one comes in as a learner, also where it takes the place of a lost one.
 * - Nodes that leave do not count, and of the others only those do that have a vote, or a replica that keeps up.
 * - All nodes that count vote, but of an even number above two the one with the highest number does not: it would not
 *   let one more node fail. That standby takes over the vote of a node with a long outage, until the node is back.
 * - A node that leaves loses its vote first. Its replica stays until the node is gone, so that it learns of that.
 *
 * The next step follows from the group, the list and the progress of the replicas. So nobody has to remember how far a
 * change has come, and leaders may change in between. All votes change in one joint change: no lost replica leaves the
 * quorum before another one is in it. And nothing is done that would leave the shard without a majority that is there.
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
} from "../../raft/mod.ts";
import { withVotes } from "../common/member_rules.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";

/** The Raft group of a shard, as its leader sees it. */
export interface Group
  extends Pick<RaftStatus, "id" | "configuration" | "progress" | "commitIndex"> {
  /** The list; `undefined` until there is one. Then nodes keep the votes that they have. */
  readonly list: Pick<MemberList, "nodes" | "lastId"> | undefined;
  /** New replicas that ask to be taken in. */
  readonly asking: Iterable<ReplicaId>;
  /** Nodes that have been unreachable for long enough to lend their vote to a standby. */
  readonly absent?: readonly NodeId[];
}

/** What the leader is to do next. */
export type MemberStep =
  | {
    readonly kind: "change";
    readonly steps: readonly ConfigChangeStep[];
    /** Whether other nodes vote afterwards. */
    readonly movesVotes: boolean;
  }
  /** The leader is to have no vote: one of these has to lead first. */
  | { readonly kind: "handOver"; readonly heirs: readonly ReplicaId[] }
  /** Nothing yet: replicas have to catch up, or to come back. */
  | { readonly kind: "wait" }
  /** The shard follows the list, except that these joining nodes have no current replica yet. */
  | { readonly kind: "awaitJoin"; readonly missing: readonly NodeId[] }
  /** Nothing: the shard follows the list. There may be more to do when nodes come back, unless this `isFinal`. */
  | { readonly kind: "inLine"; readonly isFinal: boolean };

/** How a replica is: it has nearly all of the log, is being sent it, or takes nothing. */
type Pace = "current" | "behind" | "away";

/** What a node has in the group. */
interface Seat {
  readonly node: NodeId;
  readonly newest: ReplicaId;
  readonly pace: Pace;
  /** The replica that has the vote of the node: a lost one, until the newest has caught up. 0 if none has it. */
  readonly voter: ReplicaId;
}

/** See the module comment. */
export function nextMemberStep(group: Group): MemberStep {
  const { id: self, configuration, list } = group;
  const nodes = list?.nodes;
  if (isJoint(configuration)) return { kind: "wait" };
  // This leader has yet to hear of a node that another one has taken in.
  const { lastId = Infinity } = list ?? {};
  if (members(configuration).some((id) => nodeOf(id) > lastId)) return { kind: "wait" };
  const steps = admission(group);
  if (steps.length > 0) return { kind: "change", steps, movesVotes: false };

  const seats = seatsOf(group);
  const staying = seats.filter(({ node }) => stays(nodes, node));
  const counting = staying.filter(({ voter, pace }) => voter !== 0 || pace === "current");
  const chosen = nodes === undefined
    ? counting.filter(({ voter }) => voter !== 0)
    : withVotes(counting, ({ node }) => group.absent?.includes(node) === true);
  const voters = chosen.map(({ newest, voter, pace }) => pace === "current" ? newest : voter);
  steps.push(...changesOf(group, seats, voters));
  if (steps.length === 0) return progressOf(group, seats, chosen);

  const paces = new Map(group.progress.map((one) => [one.id, paceOf(one, group.commitIndex)]));
  const isThere = (id: ReplicaId) => id === self || paces.get(id) === "current";
  if (2 * voters.filter(isThere).length <= voters.length) return { kind: "wait" };
  // Nobody gives up a vote for nothing while another node is about to get one.
  const isOneComing = staying.some(({ newest, voter, pace }) =>
    newest !== voter && pace === "behind"
  );
  const { voters: before } = configuration;
  if (isOneComing && voters.length < before.length && before.every(isThere)) {
    return { kind: "wait" };
  }
  // A member's short outage must not shrink the quorum either, as long as the node that leaves can still vote.
  const isMemberDue = staying.some(({ node, voter, pace }) =>
    voter === 0 && pace !== "current" && group.absent?.includes(node) === false &&
    nodes?.some(({ id, change }) => id === node && change === undefined)
  );
  const dropped = before.filter((id) => !voters.some((one) => nodeOf(one) === nodeOf(id)));
  if (isMemberDue && voters.length < before.length && dropped.every(isThere)) {
    return { kind: "wait" };
  }
  const movesVotes = before.map(nodeOf).sort().join() !== voters.map(nodeOf).sort().join();
  if (voters.includes(self)) return { kind: "change", steps, movesVotes };
  // The leader goes last: first another one has to lead, which needs a vote for that.
  const heirs = voters.filter((id) => before.includes(id) && isThere(id));
  if (heirs.length > 0) return { kind: "handOver", heirs };
  return { kind: "change", steps: changesOf(group, seats, [...voters, self]), movesVotes };
}

/** Whether all committed entries that a follower lacks are on their way to it: the limits on those keep them few. */
export function keepsUp({ state, nextIndex }: ProgressStatus, commitIndex: number): boolean {
  return state === "replicate" && nextIndex > commitIndex;
}

/** The listed nodes that do not respond to the leader. For a node with a vote, only the voting replica counts. */
export function unreachableNodes(group: Group): NodeId[] {
  const { id: self, list, progress, commitIndex } = group;
  const responding = seatsOf(group).filter(({ newest, voter }) => {
    const replica = voter || newest;
    const own = progress.find(({ id }) => id === replica);
    return replica === self || own !== undefined && paceOf(own, commitIndex) !== "away";
  });
  return (list?.nodes ?? []).map(({ id }) => id)
    .filter((id) => !responding.some(({ node }) => node === id));
}

function stays(nodes: readonly ListedNode[] | undefined, node: NodeId): boolean {
  return nodes?.some(({ id, change }) => id === node && change !== "leaving") ?? true;
}

/** Takes in a new replica that asks, in place of earlier ones that never got the vote of their node. */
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

/** What each node has in the group, in the order of their numbers. */
function seatsOf({ id: self, configuration, progress, commitIndex }: Group): Seat[] {
  const byNode = Map.groupBy(members(configuration), nodeOf);
  const seats = Array.from(byNode, ([node, replicas]): Seat => {
    const newest = Math.max(...replicas);
    const own = progress.find(({ id }) => id === newest);
    const pace = newest === self ? "current" : own ? paceOf(own, commitIndex) : "away";
    const voter = replicas.find((id) => configuration.voters.includes(id)) ?? 0;
    return { node, newest, pace, voter };
  });
  return seats.sort((a, b) => a.node - b.node);
}

function paceOf(progress: ProgressStatus, commitIndex: number): Pace {
  if (!progress.answers || progress.state === "probe") return "away";
  return keepsUp(progress, commitIndex) ? "current" : "behind";
}

/** The steps to a group in which these replicas vote. */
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

/** How far the shard has come with the list, where there is nothing to change at the moment. */
function progressOf({ list }: Group, seats: readonly Seat[], chosen: readonly Seat[]): MemberStep {
  const isWhole = chosen.every(({ newest, voter }) => newest === voter);
  if (list === undefined) return { kind: "inLine", isFinal: isWhole };
  const { nodes } = list;
  const missing = nodes.filter(({ id, change }) => {
    const seat = seats.find(({ node }) => node === id);
    return change === "joining" && !(seat?.voter || seat?.pace === "current");
  }).map(({ id }) => id);
  if (missing.length > 0) return { kind: "awaitJoin", missing };
  const wanted = withVotes(nodes.filter(({ id }) => stays(nodes, id)));
  const isFinal = isWhole && wanted.length === chosen.length &&
    wanted.every(({ id }, i) => chosen[i]!.node === id) &&
    seats.every(({ node }) => nodes.some(({ id }) => id === node));
  return { kind: "inLine", isFinal };
}
