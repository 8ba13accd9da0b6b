/**
 * Serves `flowmq backup`. `server/broker/backup/shard_backups.ts` holds the shard and captures its
 * state.
 *
 * @module
 */

import type { Frame, RequestOf } from "../../../lib/wire/mod.ts";
import type { backupRequests } from "../../../lib/wire/messages/backup_messages.ts";
import { findQueueInCutover, queueSelector } from "../backup/queue_selection.ts";
import { rejectRequest, respond } from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import type { Shard } from "../shard/shard.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";

export const backupDeclarations: Declarations<keyof typeof backupRequests> = {
  // Of a backup's steps, only `captureState` and `recordBackup` are audited.
  holdShard: {
    permission: ["cluster", "backup"],
    isAudited: false,
    serve: holdShard,
  },
  captureState: { permission: ["cluster", "backup"], isAudited: true, serveReplica: captureState },
  readCapture: { permission: ["cluster", "backup"], isAudited: false, serveReplica: readCapture },
  recordBackup: {
    permission: ["cluster", "backup"],
    isAudited: true,
    serve: (call, request) => call.propose(request),
  },
};

function holdShard(call: ShardCall, { mark, ends = false }: RequestOf<"holdShard">): void {
  const { id, backups, machine, term } = call.shard;
  const isDone = ends
    ? backups.release(mark, () => call.propose({ kind: "tick", mark }))
    : backups.hold(mark);
  if (!isDone) {
    return call.reject("invalidArgument", `Shard ${id} is not holding for this backup`);
  }
  if (!ends) call.respond({ kind: "done", term, index: machine.appliedIndex });
}

/** The secret of an SQS key is a token, so it would give its reader that user's permissions. */
function mayReadKeys(link: ClientLink, shard: Shard): boolean {
  return shard.authorizer.allows(link, "admin", "");
}

/** Responds once the state at the mark has been captured. */
function captureState(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  { mark, queues: patterns }: RequestOf<"captureState">,
): void {
  const isChosen = patterns && queueSelector(patterns);
  const frozen = shard.machine.quarantine.capture().partitions
    .map(({ partitionId }) => shard.machine.identity(partitionId)!.queueName)
    .find((queue) => isChosen?.(queue) ?? true);
  if (frozen !== undefined) {
    const message = `Cannot back up queue ${JSON.stringify(frozen)}: it has a quarantined ` +
      "partition. Save it as flowmq cluster status advises, and select the others with --queue";
    return rejectRequest(link, frame, "shardHalted", message);
  }
  const scope = { isChosen, patterns, withKeys: mayReadKeys(link, shard) };
  shard.backups.requestCapture(mark, link, scope, (captured) => {
    if (typeof captured === "string") return rejectRequest(link, frame, "overloaded", captured);
    const { level, catalog, shardNumbers } = shard.machine;
    const entries = catalog?.list().filter(({ name }) => isChosen?.(name) ?? true);
    const topics = entries?.filter(({ topic }) => topic).length ?? 0;
    const unsettled = findQueueInCutover(shard.machine, isChosen);
    respond(link, frame, {
      kind: "stateCaptured",
      level,
      messages: captured.messages,
      ...(captured.inTransit > 0 && { inTransit: captured.inTransit }),
      ...(captured.omittedKeys > 0 && { omittedKeys: captured.omittedKeys }),
      ...(entries === undefined ? {} : { queues: entries.length - topics }),
      ...(topics > 0 && { topics }),
      ...(shardNumbers === undefined ? {} : { shards: shardNumbers.count }),
      ...(unsettled === undefined ? {} : { unsettled }),
    });
  });
}

function readCapture(
  link: ClientLink,
  frame: Frame,
  shard: Shard,
  { mark, what }: RequestOf<"readCapture">,
): void {
  void shard.backups.read(mark, what, mayReadKeys(link, shard)).then((piece) => {
    if ("code" in piece) return rejectRequest(link, frame, piece.code, piece.message);
    respond(link, frame, { kind: "capturePiece", ...piece });
  });
}
