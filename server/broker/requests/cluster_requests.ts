/**
 * Serves the requests about the cluster as a whole, and compares its replicas.
 *
 * @module
 */

import { FEATURE_LEVEL } from "../../queue/mod.ts";
import type { Frame, RequestOf } from "../../../lib/wire/mod.ts";
import type { clusterRequests } from "../../../lib/wire/messages/cluster_messages.ts";
import { rejectOutcome, rejectRequest, respond } from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { SHARDS_MAX } from "../common/config.ts";
import type { Shard } from "../shard/shard.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";

export const clusterDeclarations: Declarations<keyof typeof clusterRequests> = {
  hello: { permission: ["login"], servedBy: "node" },
  ping: { permission: ["login"], servedBy: "node" },
  metadata: { permission: ["login"], servedBy: "node" },
  nodeStatus: { permission: ["cluster", "monitor"], servedBy: "node" },
  // Comparing replicas changes no data.
  markState: {
    permission: ["cluster", "admin"],
    isAudited: false,
    serve: (call, { mark }) => call.propose({ kind: "tick", mark }),
  },
  stateHash: { permission: ["cluster", "admin"], serveReplica: stateHash },
  editCluster: { permission: ["cluster", "admin"], isAudited: true, serve: editCluster },
  finishUpgrade: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: finishUpgrade,
  },
  liftQuarantine: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: (call, request) => call.propose(request),
  },
};

/**
 * Responds with the state hash once this replica has applied the mark (a tick command with this
 * ID), or with an error on timeout.
 */
function stateHash(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  { mark }: RequestOf<"stateHash">,
): void {
  shard.hashes.request(mark, (hash) => {
    if (hash !== undefined) return respond(link, frame, { kind: "stateHashReply", ...hash });
    rejectRequest(
      link,
      frame,
      "overloaded",
      `State hash request for shard ${frame.shard} timed out, or too many are pending`,
    );
  });
}

function editCluster(call: ShardCall, { shards }: RequestOf<"editCluster">): void {
  if (shards > SHARDS_MAX) {
    const message = `A cluster can have at most ${SHARDS_MAX} shards: current value is ${shards}`;
    return call.reject("invalidArgument", message);
  }
  call.propose({ kind: "addShards", from: call.host.shardCount(), to: shards }, (done) => {
    const respond = call.ifStillLeading(() => call.respondDone(done));
    call.shard.reconcilers.addShards!.whenAdded(shards, respond);
  });
}

/**
 * Commits the newest feature level in shard 0. Nodes that defer finalization stop deferring when
 * they see it there, and the other shards are then raised too.
 */
function finishUpgrade(call: ShardCall, { lost = [] }: RequestOf<"finishUpgrade">): void {
  const blocker = call.shard.clusterFacts.upgradeBlocker(lost);
  if (blocker !== undefined) return call.reject("overloaded", blocker);
  call.shard.proposeOwn({ kind: "raiseLevel", level: FEATURE_LEVEL }, (outcome) => {
    if (outcome.kind === "applied") call.respondDone(outcome);
    else rejectOutcome(call.link, call.frame, outcome);
  });
}
