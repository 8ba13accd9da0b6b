/**
 * Replacement of a node's lost replica. A node has one replica per shard, but the configuration
 * contains both until the successor takes over the vote.
 *
 * @module
 */

import { type Configuration, isJoint, members } from "../../../raft/mod.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";

/** A replica that had been replaced is running again, so the disk was rolled back. */
export class StaleReplicaError extends Error {
  override readonly name = "StaleReplicaError";

  constructor(replica: ReplicaId, later: ReplicaId) {
    super(
      `Replica ${replica} was replaced by ${later}: the disk of this node was rolled back, ` +
        "or flowmq log skip was run on the other nodes",
    );
  }
}

/** The newer replica that has replaced this one on the same node; 0 if there is none. */
export function laterReplica(configuration: Configuration, replica: ReplicaId): ReplicaId {
  return Math.max(0, ...othersOf(configuration, replica).filter((id) => id > replica));
}

/**
 * Whether a replica has finished joining. It need not be a voter, since an even-sized cluster has a
 * non-voter. But while an earlier replica of its node is in the configuration, it has yet to take
 * over that vote.
 */
export function isSettled(configuration: Configuration, replica: ReplicaId): boolean {
  return !isJoint(configuration) && isSole(configuration, replica);
}

/**
 * Whether a replica is its node's only one in the configuration. While the lost replica that it
 * replaces is still there, fault tolerance is reduced.
 */
export function isSole(configuration: Configuration, replica: ReplicaId): boolean {
  return members(configuration).includes(replica) && othersOf(configuration, replica).length === 0;
}

/** The other replicas of a replica's node. */
function othersOf(configuration: Configuration, replica: ReplicaId): ReplicaId[] {
  return members(configuration).filter((id) => id !== replica && nodeOf(id) === nodeOf(replica));
}
