/**
 * Serves `flowmq restore`, which restores queues from a backup one partition at a time.
 *
 * @module
 */

import { hasFeature } from "../../../format/feature_level.ts";
import {
  type ArriveStateCommand,
  declarationOf,
  type DryRunResult,
  laneKey,
  RestoreDryRun,
  type ShardMachine,
} from "../../queue/mod.ts";
import {
  checkArriveMessages,
  commandPartitionId,
  decodeCommand,
  type RequestOf,
} from "../../../lib/wire/mod.ts";
import {
  RESTORE_NAMES_MAX,
  type restoreRequests,
} from "../../../lib/wire/messages/restore_messages.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { rejectOutcome, rejectOverloaded } from "../clients/responses.ts";
import { firstIds } from "../restore/first_ids.ts";
import { batchLinksOf } from "../restore/running_batches.ts";
import { changeUsers } from "./access_requests.ts";
import { rejectCheckpoint } from "./job_requests.ts";
import type { Declarations } from "./declaration.ts";
import { named } from "./queue_requests.ts";
import { placementOf, type ShardCall } from "./shard_call.ts";

const RESTORES_LISTED_MAX = 100;
const LANES_LISTED_MAX = 1_000;

export const restoreDeclarations: Declarations<keyof typeof restoreRequests> = {
  // Of a restore's steps, the repeated ones are not audited.
  restorePartition: {
    permission: ["cluster", "admin"],
    isAudited: false,
    serve: restorePartition,
  },
  stageQueue: {
    permission: ["cluster", "admin"],
    isAudited: true,
    changes: named,
    serve: stageQueue,
  },
  commitRestoration: {
    permission: ["cluster", "admin"],
    isAudited: true,
    changes: stagedNames,
    serve: (call, request) => call.propose({ ...request, shardCount: call.host.shardCount() }),
  },
  abortRestoration: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: (call, request) => call.propose(request),
  },
  renewRestoration: {
    permission: ["cluster", "admin"],
    isAudited: false,
    serve: renewRestoration,
  },
  listRestorations: {
    permission: ["cluster", "admin"],
    serve: listRestorations,
  },
  countInTransit: {
    permission: ["cluster", "admin"],
    serve: countInTransit,
  },
  restoreUsers: {
    permission: ["cluster", "admin"],
    isAudited: true,
    serve: changeUsers,
  },
};

/** A quarantine may begin after a restore has staged the replacement of its queue. */
function stagedNames(request: { restoration: string }, { catalog }: ShardMachine): string[] {
  const staged = catalog?.restorations.get(request.restoration)?.queues ?? [];
  return Array.from(staged, ({ info }) => info.name);
}

function renewRestoration(
  call: ShardCall,
  { restoration }: RequestOf<"renewRestoration">,
): void {
  const { reconcilers, machine, term } = call.shard;
  reconcilers.restores?.renew(restoration);
  call.respond({ kind: "done", term, index: machine.appliedIndex });
}

function listRestorations(call: ShardCall): void {
  call.read(() => {
    const { machine: { catalog, level }, reconcilers } = call.shard;
    const open = [...catalog?.restorations ?? []].slice(0, RESTORES_LISTED_MAX);
    const restorations = open.map(([restoration, { queues, isLeased }]) => ({
      restoration,
      queues: queues.values().take(RESTORE_NAMES_MAX).map(({ info }) => info.name).toArray(),
      ...(isLeased && { idleMs: reconcilers.restores!.idleMs(restoration) }),
    }));
    call.respond({ kind: "restorationList", level, restorations });
  });
}

function countInTransit(call: ShardCall, { after = "" }: RequestOf<"countInTransit">): void {
  call.read(() => {
    const { machine } = call.shard;
    const rest = [
      ...machine.outbox.lanes.map(({ target, transfers }) => ({
        key: laneKey(target),
        lane: { ...target, count: transfers.size },
      })),
      ...machine.pendingCopies().map(({ source, target, count }) => ({
        key: `${laneKey(target)} ${source.id}`,
        lane: { source: source.queueName, ...target, count },
      })),
    ].filter(({ key }) => key > after).sort((a, b) => a.key < b.key ? -1 : 1);
    const page = rest.slice(0, LANES_LISTED_MAX);
    const next = rest.length > page.length && { next: page.at(-1)!.key };
    const batchLinks = after === "" ? batchLinksOf(machine).slice(0, LANES_LISTED_MAX) : [];
    call.respond({
      kind: "transitCounts",
      lanes: page.map(({ lane }) => lane),
      ...batchLinks.length > 0 && { batchLinks },
      ...next,
    });
  });
}

function stageQueue(
  call: ShardCall,
  { usedIds, declared, ...request }: RequestOf<"stageQueue">,
): void {
  const { shard } = call;
  const stored = declared && hasFeature(shard.machine.level, "declaredSettings") && { declared };
  const ids = firstIds(usedIds, shard.dateOf(shard.nowMs));
  call.proposeFor("queue", { ...request, ...ids, ...stored, ...placementOf(call) }, (reply) => {
    call.respond({ kind: "queueReply", queue: reply.queue, created: reply.created });
  });
}

/** Proposes restored data, using the same commands as a partition move. */
function restorePartition(
  call: ShardCall,
  { arrival }: RequestOf<"restorePartition">,
): void {
  const { link, frame, shard } = call;
  const command = decodeCommand(arrival);
  if (
    command.kind !== "arriveMessages" && command.kind !== "arriveResults" &&
    command.kind !== "arriveCheckpoint" && command.kind !== "arriveState"
  ) {
    return call.reject(
      "invalidArgument",
      `Command ${command.kind} is not valid in a partition restore`,
    );
  }
  if (call.rejectAboveLevel(declarationOf(command.kind).level ?? 0)) return;
  if (command.kind === "arriveCheckpoint" && rejectCheckpoint(call, command.value)) return;
  if (shard.full) return rejectOverloaded(link, frame);
  if (!call.admit({ source: "write", bytes: arrival.length })) return;
  // The dry run needs the restore commands that earlier leaders committed, and a new leader has
  // applied them only once its term has begun.
  if (!shard.hasBegunTerm) {
    return call.reject("overloaded", "The shard's new leader is not ready yet");
  }
  if (command.kind === "arriveMessages") checkArriveMessages(arrival);
  const result = command.kind === "arriveState" ? dryRun(link, shard.machine, command) : "fits";
  if (result === "behind") {
    return call.reject("overloaded", "Earlier parts of this partition have not arrived yet");
  }
  if (result !== "fits") {
    return call.reject("invalidArgument", `Cannot restore this partition: ${result.problem}`);
  }
  shard.propose(arrival, (outcome) => {
    if (outcome.kind !== "applied") return rejectOutcome(link, frame, outcome);
    const { reply } = outcome;
    if (reply.kind !== "arriving") return call.rejectWithReply(reply);
    // The size of a part in memory is known only now. The client aborts the restore, which frees
    // it.
    if (!call.admit({ source: "arrival" })) return;
    if (reply.isThere) shard.flow.arrived(shard.machine, commandPartitionId(arrival));
    const { copiedTo, parts, isThere } = reply;
    call.respond({ kind: "arrivingReply", copiedTo, parts, isThere });
  });
}

/**
 * By client and partition: the dry run of a restore in progress. Dropped with the client's
 * connection.
 */
const dryRuns = new WeakMap<ClientLink, Map<number, RestoreDryRun>>();

/**
 * Validates a client's `arriveState` command (a piece of the partition's saved state) in a dry run,
 * because an invalid one in the log would fail on every replica.
 */
function dryRun(
  link: ClientLink,
  machine: ShardMachine,
  command: ArriveStateCommand,
): DryRunResult {
  const { partitionId } = command;
  // The partition is already restored, so this is a retry after a lost response to the last
  // command.
  if (machine.identity(partitionId) !== undefined) return "fits";
  const own = dryRuns.get(link) ?? new Map<number, RestoreDryRun>();
  dryRuns.set(link, own);
  const rehearsal = own.get(partitionId) ?? new RestoreDryRun(machine, partitionId);
  own.set(partitionId, rehearsal);
  const result = rehearsal.try(command);
  if (command.isLast || typeof result === "object") own.delete(partitionId);
  return result;
}
