/**
 * Chooses the target of a leadership transfer.
 *
 * @module
 */

import type { MemberList } from "../../queue/mod.ts";
import type { NodeId, RaftStatus } from "../../../raft/mod.ts";
import { keepsUp } from "./member_plan.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";

/**
 * Picks the follower with the longest log. Proposals pause until the transfer completes or times
 * out, so lagging followers are excluded. Drained and leaving nodes are the last resort.
 *
 * @param list The member list, if there is one.
 */
export function successorOf(
  { id: self, progress, commitIndex }: RaftStatus,
  mayTakeOver: (node: NodeId) => boolean,
  list?: MemberList,
): ReplicaId | undefined {
  const candidates = progress.filter((one) =>
    !one.learner && one.id !== self && keepsUp(one, commitIndex) && mayTakeOver(nodeOf(one.id))
  );
  const [best] = candidates.sort((a, b) =>
    Number(mayLead(list, nodeOf(b.id))) - Number(mayLead(list, nodeOf(a.id))) ||
    Number(b.recentlyActive) - Number(a.recentlyActive) || b.matchIndex - a.matchIndex
  );
  return best?.id;
}

/** Whether a node may lead shards: it is neither leaving nor drained. */
export function mayLead(list: MemberList | undefined, node: NodeId): boolean {
  const listed = list?.nodes.find(({ id }) => id === node);
  return listed === undefined
    ? list === undefined
    : listed.change !== "leaving" && listed.isDrained !== true;
}
