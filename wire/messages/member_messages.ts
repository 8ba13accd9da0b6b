/**
 * The nodes of the cluster: those that join, and those that leave.
 *
 * @module
 */

import { memberList } from "../format/member_list.ts";
import { boolean, text, uint } from "../format/readers.ts";
import { needs } from "./message_table.ts";

export const memberRequests = {
  /**
   * A node with an empty directory wants to belong to the cluster, and gets a number. It is known by its directory, and
   * may ask again.
   */
  joinCluster: needs("members", [80, { peerAddress: text, incarnation: text }, "joinReply"]),
  /** Answered when it is on record: the shards let the node go one after the other. */
  removeNode: needs("members", [81, { node: uint }, "done"]),
  /** The same: the node hands over what it leads. */
  drainNode: needs("members", [82, { node: uint, isDrained: boolean }, "done"]),
  listMembers: needs("members", [83, {}, "memberListReply", "reads"]),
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
