/**
 * The identity of a replica: one life of one shard on one node.
 *
 * Raft trusts a voter to remember its votes and what it acknowledged. A disk that was wiped, rolled back or damaged
 * has forgotten them, so a node must not go on under its old name with such a disk. Therefore the members of a Raft
 * group are replicas, not nodes. The first replicas of a cluster have the numbers of their nodes. A replica that
 * takes the place of a lost one has a later **generation**: it comes in as a learner, and gets its vote by a change
 * of members, to which a majority without the lost replica has to agree.
 *
 * A replica id is `generation * 4096 + node`. The generation is the time when the replica was made, in milliseconds
 * since 2026, but at least one more than the newest known one; 0 for the first replicas.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";

/** Names a replica in Raft: a positive safe integer. */
export type ReplicaId = number;

/** Names a replica of this node. */
export interface ReplicaName {
  /** The number of the shard. */
  readonly id: number;
  readonly replica: ReplicaId;
}

/** The highest number a node can have. */
export const NODE_ID_MAX = 4_095;

const GENERATION_UNIT = NODE_ID_MAX + 1;
const EPOCH_MS = Date.UTC(2026, 0, 1);

/** The node of a replica; 0 for no replica. */
export function nodeOf(replica: ReplicaId): NodeId {
  return replica % GENERATION_UNIT;
}

/** When a replica was created, in milliseconds since 1970; `undefined` for the first replicas of a cluster. */
export function createdAtMs(replica: ReplicaId): number | undefined {
  const generation = Math.floor(replica / GENERATION_UNIT);
  return generation === 0 ? undefined : EPOCH_MS + generation;
}

/**
 * Names a new replica of a node.
 *
 * @param after The newest replica that the node had before; 0 for none.
 */
export function newReplica(node: NodeId, nowMs: number, after: ReplicaId = 0): ReplicaId {
  const newest = Math.floor(after / GENERATION_UNIT);
  const generation = Math.max(1, Math.floor(nowMs - EPOCH_MS), newest + 1);
  return generation * GENERATION_UNIT + node;
}
