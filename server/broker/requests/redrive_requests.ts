/**
 * Serves redrive requests on the leader of the shard that has the dead letters.
 *
 * @module
 */

import type { CommandOf, Redrive, RedriveDetails, RedriveInfo } from "../../queue/mod.ts";
import { COMMAND_BOUNDS } from "../../../format/limits.ts";
import type { RequestOf } from "../../../lib/wire/mod.ts";
import type { redriveRequests } from "../../../lib/wire/messages/redrive_messages.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";
import { rejectTopicAsQueue } from "./topic_requests.ts";
import type { LogDates } from "../common/running_shard.ts";
import { omitUndefined } from "../../../lib/runtime/omit_undefined.ts";

export const redriveDeclarations: Declarations<keyof typeof redriveRequests> = {
  startRedrive: {
    permission: ["partition", "consume"],
    isAudited: true,
    precheck: rejectTopicAsQueue,
    serve: startRedrive,
  },
  startSelectiveRedrive: {
    permission: ["partition", "consume"],
    isAudited: true,
    precheck: rejectTopicAsQueue,
    serve: startRedrive,
  },
  cancelRedrive: {
    permission: ["partition", "consume", "manage"],
    isAudited: true,
    serve: propose,
  },
  listRedrives: {
    permission: ["partition", "consume", "manage"],
    serve: listRedrives,
  },
};

function startRedrive(
  call: ShardCall,
  request: RequestOf<"startRedrive" | "startSelectiveRedrive">,
): void {
  // Dead letters go only to queues that this user may publish to. `undefined` if the cluster has no
  // users.
  const user = call.shard.authorizer.userOf(call.link);
  propose(call, { ...request, kind: "startRedrive", ...(user === undefined ? {} : { user }) });
}

/**
 * Lists the redrives of a partition. An awaited redrive (one whose client waits for the result) is
 * listed only while it runs, or if requested by ID.
 */
function listRedrives(
  call: ShardCall,
  { partitionId, id }: RequestOf<"listRedrives">,
): void {
  call.read(() => {
    const { shard } = call;
    if (shard.machine.identity(partitionId) === undefined) {
      return call.rejectNoPartition(partitionId);
    }
    const redrives = shard.machine.redrives.list(partitionId).filter((one) =>
      id === undefined ? !one.awaited || one.state === "running" : one.id === id
    );
    call.respond({
      kind: "redriveList",
      redrives: redrives.map((one) => infoOf(one, shard)),
      ...(id === undefined || redrives.length === 0 ? {} : { details: detailsOf(redrives[0]!) }),
    });
  });
}

function propose(call: ShardCall, command: CommandOf<"startRedrive" | "cancelRedrive">): void {
  call.proposeFor("redrive", command, (reply) => {
    call.respond({ kind: "redriveReply", redrive: infoOf(reply.redrive, call.shard) });
  });
}

function detailsOf(redrive: Redrive): RedriveDetails {
  const { state, priority, nextOffset, endOffset } = redrive;
  const skipped = state === "running" ? [] : redrive.skipped ?? [];
  const completionJobs = skipped.find(({ cause }) => cause === "batch");
  const passes = priority === undefined ? 0 : COMMAND_BOUNDS.priorityMax - priority;
  return {
    scanned: passes * endOffset + nextOffset,
    missingIds: missingIdsOf(redrive),
    skipped: skipped.filter((some) => some !== completionJobs),
    ...completionJobs && { completionJobs },
  };
}

/**
 * The requested message IDs that a finished redrive did not find. A redrive that reached its limit
 * stopped searching, so it reports none.
 */
function missingIdsOf({ state, ids = [], moved, limit }: Redrive): readonly string[] {
  return state === "done" && moved !== limit ? ids : [];
}

function infoOf(redrive: Redrive, shard: LogDates): RedriveInfo {
  const { id, state, to, diedIn, ratePerSecond, total, moved, left, reason } = redrive;
  const { deathReason, limit, startedAtMs, endedAtMs } = redrive;
  return {
    id,
    state,
    ...omitUndefined({ to, diedIn, ratePerSecond, deathReason, limit }),
    total,
    moved,
    left: left + missingIdsOf(redrive).length,
    startedAtMs: shard.dateOf(startedAtMs),
    ...(endedAtMs === undefined ? {} : { endedAtMs: shard.dateOf(endedAtMs) }),
    ...(reason === undefined ? {} : { reason }),
  };
}
