/**
 * Serves the requests about redrives that go on by themselves, on the node that leads the shard of the dead letters.
 *
 * @module
 */

import type { CommandOf, Redrive, RedriveInfo } from "../../queue/mod.ts";
import type { RequestOf } from "../../wire/mod.ts";
import { refuseUnknown, type ShardCall } from "./shard_call.ts";
import type { LogDates } from "../common/running_shard.ts";
import { hasFeature } from "../../queue/mod.ts";

export function startRedrive(call: ShardCall, request: RequestOf<"startRedrive">): void {
  // The letters go only where this user may publish. Nobody, if the cluster has no users.
  const user = call.shard.permits.userOf(call.link);
  propose(call, { ...request, ...(user === undefined ? {} : { user }) });
}

export function cancelRedrive(call: ShardCall, request: RequestOf<"cancelRedrive">): void {
  propose(call, request);
}

/** Lists the redrives of a partition. */
export function listRedrives(
  call: ShardCall,
  { partitionId }: RequestOf<"listRedrives">,
): void {
  call.read(() => {
    const { shard } = call;
    if (shard.machine.identity(partitionId) === undefined) {
      const message = `There is no partition ${partitionId} in this shard`;
      return call.refuse("partitionNotFound", message);
    }
    const redrives = shard.machine.redrives.list(partitionId);
    call.answer({ kind: "redriveList", redrives: redrives.map((one) => infoOf(one, shard)) });
  });
}

function propose(call: ShardCall, command: CommandOf<"startRedrive" | "cancelRedrive">): void {
  const { link, frame, shard } = call;
  if (!hasFeature(shard.machine.level, "redrives")) {
    return refuseUnknown(link, frame, shard, "redrives");
  }
  call.propose(command, ({ reply }) => {
    if (reply.kind !== "redrive") return call.refuseReply(reply);
    call.answer({ kind: "redriveReply", redrive: infoOf(reply.redrive, shard) });
  });
}

function infoOf(redrive: Redrive, shard: LogDates): RedriveInfo {
  const { id, state, to, diedIn, ratePerSecond, total, moved, left, reason } = redrive;
  const { startedAtMs, endedAtMs } = redrive;
  return {
    id,
    state,
    ...(to === undefined ? {} : { to }),
    ...(diedIn === undefined ? {} : { diedIn }),
    ...(ratePerSecond === undefined ? {} : { ratePerSecond }),
    total,
    moved,
    left,
    startedAtMs: shard.dateOf(startedAtMs),
    ...(endedAtMs === undefined ? {} : { endedAtMs: shard.dateOf(endedAtMs) }),
    ...(reason === undefined ? {} : { reason }),
  };
}
