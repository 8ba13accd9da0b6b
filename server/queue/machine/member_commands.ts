/**
 * Membership commands: see `member_table.ts`.
 *
 * @module
 */

import { refused, type Reply } from "../../../format/replies.ts";
import type { MemberCommand } from "../tables/member_table.ts";
import type { ShardTables } from "./shard_tables.ts";
import { hasFeature } from "../../../format/feature_level.ts";

export function changeMembers(
  { shard, shardNumbers, members, access, level }: ShardTables,
  command: MemberCommand,
): Reply {
  if (members === undefined) {
    return refused("invalidArgument", `Wrong shard ${shard}: the member list is in shard 0`);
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
  // A node that retries after a lost response is already listed, so the checks below must not
  // reject it or count a second join.
  if (members.list?.nodes.some((node) => node.incarnation === incarnation)) return change();
  if (coming > 0) {
    return refused(
      "overloaded",
      "The cluster is adding shards: nodes can join when that completes",
    );
  }
  if (user === undefined) return change();
  if (!access.joinsLeft(user)) {
    return refused(
      "permissionDenied",
      `User ${user} cannot add more nodes. Create a new token with: flowmq secure join-token`,
    );
  }
  const reply = change();
  if (reply.kind === "nodeAdded") access.countJoin(user);
  return reply;
}
