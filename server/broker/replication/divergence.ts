/**
 * The errors of a replica whose committed entries contradict those of its leader.
 *
 * Raft rules this out as long as disks keep what they synced. A disk that is restored from an old
 * snapshot can help to elect a leader that lacks committed entries. The replica that still has them
 * may hold the only copy, so its node stops.
 *
 * @module
 */

/** Thrown by a shard that detects the divergence, possibly in a worker thread. */
export class DivergedLogError extends Error {
  static readonly NAME = "DivergedLogError";
  override readonly name = DivergedLogError.NAME;

  constructor(shard: number, readonly index: number) {
    super(`The leader of shard ${shard} lacks entry ${index}, which this node has committed`);
  }
}

/** Stops the node, and makes every later start with the same data directory fail. */
export class DivergedNodeError extends Error {
  override readonly name = "DivergedNodeError";

  constructor(path: string, shard: number) {
    super(
      `The data directory ${path} has committed entries of shard ${shard} that the cluster has ` +
        "lost, probably because the disk of another node was restored from an old snapshot. " +
        "It may hold the only copy of confirmed messages: " +
        'keep it, and follow "A disk restored from a snapshot" in docs/operations/recovery.md',
    );
  }
}
