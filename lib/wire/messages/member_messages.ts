/**
 * Membership changes: adding, removing and draining nodes.
 *
 * @module
 */

import { memberList } from "../format/member_list.ts";
import { boolean, text, uint } from "../format/readers.ts";

export const memberRequests = {
  /**
   * A node with an empty data directory joins the cluster and is assigned an id. The directory's
   * random `incarnation` identifies the node, so the request is safe to retry.
   */
  joinCluster: [80, { peerAddress: text, incarnation: text }, "joinReply"],
  /** Responds once the removal is recorded. The shards then remove the node one at a time. */
  removeNode: [81, { node: uint }, "done"],
  /** Responds once the drain is recorded. The node then transfers its leaderships. */
  drainNode: [82, { node: uint, isDrained: boolean }, "done"],
  listMembers: [83, {}, "memberListReply", "reads"],
} as const;

export const memberReplies = {
  joinReply: [
    163,
    {
      /** The assigned node id. */
      node: uint,
      clusterId: text,
      /** How many shards the cluster began with. */
      firstShards: uint,
      /** The current shard count. */
      shardCount: uint,
      members: memberList,
    },
  ],
  /** `members` is absent until all nodes support the membership list. */
  memberListReply: [164, { "members?": memberList }],
} as const;
