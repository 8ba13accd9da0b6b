/**
 * The nodes of the cluster: those that join, and those that leave.
 *
 * @module
 */

import { memberList } from "../format/member_list.ts";
import { boolean, text, uint } from "../format/readers.ts";

export const memberRequests = {
  /**
   * A node with an empty directory wants to belong to the cluster, and gets a number. It is known by its directory, and
   * may ask again.
   */
  joinCluster: [80, { peerAddress: text, incarnation: text }, "joinReply", { needs: "members" }],
  /** Answered when it is on record: the shards let the node go one after the other. */
  removeNode: [81, { node: uint }, "done", { needs: "members" }],
  /** The same: the node hands over what it leads. */
  drainNode: [82, { node: uint, isDrained: boolean }, "done", { needs: "members" }],
  listMembers: [83, {}, "memberListReply", "reads", { needs: "members" }],
} as const;

export const memberReplies = {
  joinReply: [
    163,
    {
      /** The number that the node has from now on. */
      node: uint,
      clusterId: text,
      /** How many shards the cluster began with. */
      firstShards: uint,
      /** How many there are by now. */
      shardCount: uint,
      members: memberList,
    },
  ],
  /** There is no list before all nodes understand it. */
  memberListReply: [164, { "members?": memberList }],
} as const;
