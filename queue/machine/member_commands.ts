/**
 * Membership commands: see `member_table.ts`.
 *
 * @module
 */

import { refused, type Reply } from "../format/replies.ts";
import type { MemberCommand } from "../tables/member_table.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../format/feature_level.ts";

export function changeMembers(
  { shard, shardNumbers, members, access, level }: ShardTables,
  command: MemberCommand,
): Reply {
  if (members === undefined) {
    return refused("invalidArgument", `Shard 0 knows the nodes of the cluster, and not ${shard}`);
  }
  if (!hasFeature(level, "members")) {
    return refused(
      "overloaded",
      "Nodes can join and leave when all nodes of the cluster are there and have FlowMQ 0.3.0 or later",
    );
  }
  if (
    !hasFeature(level, "failedJoins") && command.kind === "followMembers" &&
    command.missing !== undefined
  ) {
    return refused("overloaded", "Shard 0 has not reached feature level 3 yet");
  }
  const { count = 0, coming = 0 } = shardNumbers ?? {};
  // A change is complete only when the shards being added have applied it too.
  const change = () => members.change(command, coming || count);
  if (command.kind !== "addNode") return change();
  const { user, incarnation } = command;
  // A node may retry after a lost response.
  if (members.list?.nodes.some((node) => node.incarnation === incarnation)) return change();
  if (coming > 0) {
    return refused(
      "overloaded",
      "The cluster is just getting more shards: nodes can join after that",
    );
  }
  if (user === undefined) return change();
  if (!access.joinsLeft(user)) {
    return refused(
      "permissionDenied",
      `${user} has let in as many nodes as it may: flowmq secure join-token lets in more`,
    );
  }
  const reply = change();
  if (reply.kind === "nodeAdded") access.countJoin(user);
  return reply;
}
