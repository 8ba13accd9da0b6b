/**
 * The nodes of the cluster, as shard 0 has them written down since feature level 2.
 *
 * @module
 */

/** A node of the cluster. */
export interface ListedNode {
  /** Its number. No other node ever gets it. */
  readonly id: number;
  /** Where the other nodes reach it, as `host:port`. */
  readonly peerAddress: string;
  /** Of its data directory when it joined; absent for the nodes that were there before there was a list. */
  readonly incarnation?: string;
  /** `joining`: not all shards have it yet. `leaving`: not all shards have let it go. Otherwise absent. */
  readonly change?: "joining" | "leaving";
  /** The revision of the list that brought the change. */
  readonly since?: number;
  /** While it joins: the shards that follow `since` but have no replica on the node yet. Feature level 3. */
  readonly missingFrom?: readonly number[];
  /** Whether it is to lead no shard. */
  readonly isDrained?: boolean;
}

/** The list of all nodes. */
export interface MemberList {
  /** Tells the cluster from every other one: a random text. */
  readonly uid: string;
  /** One more after each change that shards have to follow. */
  readonly revision: number;
  /** In the order of their numbers. */
  readonly nodes: readonly ListedNode[];
  /** The highest number that a node has ever had. */
  readonly lastId: number;
  /** By shard: the newest revision that its replicas follow. */
  readonly followed: readonly number[];
}
