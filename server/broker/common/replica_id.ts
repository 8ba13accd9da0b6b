/**
 * The identity of a replica: one incarnation of one shard on one node.
 *
 * Raft trusts a voter to remember its votes and acknowledged entries. A wiped, rolled-back or
 * corrupt disk has forgotten them, so the node must not continue under its old identity. The
 * members of a Raft group are therefore replicas, not nodes. A cluster's first replicas have the
 * IDs of their nodes. A replacement has a later **generation**: it joins as a learner, and becomes
 * a voter through a configuration change that a majority must commit without the lost replica.
 *
 * A replica ID is `generation * 4096 + node`. The generation is the creation time in milliseconds
 * since 2026, but at least one more than the newest known generation. It is 0 for the first
 * replicas.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";

/** A replica's Raft ID: a positive safe integer. */
export type ReplicaId = number;

/** Identifies a replica of this node. */
export interface ReplicaName {
  /** The shard ID. */
  readonly id: number;
  readonly replica: ReplicaId;
}

/** The highest node ID. */
export const NODE_ID_MAX = 4_095;

const GENERATION_UNIT = NODE_ID_MAX + 1;
const EPOCH_MS = Date.UTC(2026, 0, 1);

/** The node of a replica; 0 for no replica. */
export function nodeOf(replica: ReplicaId): NodeId {
  return replica % GENERATION_UNIT;
}

/**
 * When a replica was created, in milliseconds since 1970; `undefined` for the first replicas of a
 * cluster.
 */
export function createdAtMs(replica: ReplicaId): number | undefined {
  const generation = Math.floor(replica / GENERATION_UNIT);
  return generation === 0 ? undefined : EPOCH_MS + generation;
}

/**
 * Returns the ID for a new replica of a node.
 *
 * @param after The newest replica that the node had before; 0 for none.
 */
export function newReplica(node: NodeId, nowMs: number, after: ReplicaId = 0): ReplicaId {
  const newest = Math.floor(after / GENERATION_UNIT);
  const generation = Math.max(1, Math.floor(nowMs - EPOCH_MS), newest + 1);
  return generation * GENERATION_UNIT + node;
}

/**
 * Returns a replica's ID after `flowmq log skip`: a slightly later generation, derived from the
 * checksum of the repaired state. Every node can compute it for all members.
 */
export function repairedReplica(replica: ReplicaId, checksum: number): ReplicaId {
  return replica + (1 + checksum % 2 ** 20) * GENERATION_UNIT;
}
