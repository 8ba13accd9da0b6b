/**
 * The cluster's member list, stored in shard 0 since feature level 2.
 *
 * @module
 */

/** A node of the cluster. */
export interface ListedNode {
  /** The node id. Never reused. */
  readonly id: number;
  /** The address that other nodes connect to, as `host:port`. */
  readonly peerAddress: string;
  /**
   * The incarnation of its data directory when it joined; absent for nodes that predate the list.
   */
  readonly incarnation?: string;
  /**
   * `joining` until all shards have added the node, `leaving` until all have removed it. Otherwise
   * absent.
   */
  readonly change?: "joining" | "leaving";
  /** The list revision that started the change. */
  readonly since?: number;
  /**
   * While joining: the shards that have applied revision `since` but have no replica on the node
   * yet. Feature level 3.
   */
  readonly missingFrom?: readonly number[];
  /** Whether the node is drained: it should lead no shard. */
  readonly isDrained?: boolean;
}

/** The list of all nodes. */
export interface MemberList {
  /** A random string that identifies the cluster. */
  readonly uid: string;
  /** Incremented by each change that the shards must apply. */
  readonly revision: number;
  /** Sorted by id. */
  readonly nodes: readonly ListedNode[];
  /** The highest node id ever assigned. */
  readonly lastId: number;
  /** For each shard, the latest revision that its replicas match. */
  readonly followed: readonly number[];
}
