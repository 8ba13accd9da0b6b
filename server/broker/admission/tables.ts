/**
 * The checks of the resources that a shard or a queue's settings bound.
 *
 * @module
 */

import type { PendingPublish } from "../../queue/machine/admission.ts";
import { describeFullLane } from "../../queue/machine/outbox_commands.ts";
import { BatchMemberLabels } from "../../../lib/wire/commands/message_labels.ts";
import {
  COMMAND_BOUNDS,
  commandPartitionId,
  decodeSettleAndPublish,
  failsWhenFull,
  hasBatchMembers,
  publishBaseSequence,
  publishCount,
  publishDetails,
  publishPartitionCount,
  publishSessionId,
} from "../../../lib/wire/mod.ts";
import type { Demand } from "../common/demand.ts";
import { headroom, limitOf } from "../common/shares.ts";
import { type Check, type Context, ownerOf, queueOf, type Shortage } from "./context.ts";
import {
  describeFullBacklog,
  describeQueueRejection,
  describeRowExcess,
  type UserState,
} from "./wording.ts";

export const backlog: Check = ({ shard, host }) => {
  if (!shard.full) return undefined;
  return {
    code: "overloaded",
    resource: "backlog",
    owner: { kind: "node", name: `${host.nodeId}` },
    used: shard.proposalBytesMax,
    limit: shard.proposalBytesMax,
    ...describeFullBacklog(shard.id),
  };
};

/** Previews the state machine's decision, so that retries are not written to the log. */
export const queue: Check = (
  { shard: { machine, hasBegunTerm } },
  { partitionId = 0, command },
) => {
  // Until then, the state may be stale.
  if (!hasBegunTerm) return undefined;
  const reply = machine.earlyRejection(
    command ? pendingPublish(command) : { sessionId: 0, partitionId, baseSequence: 0, count: 1 },
  );
  if (reply?.kind !== "refused") return undefined;
  const { ready = 0, leased = 0, delayed = 0 } = machine.stats(partitionId) ?? {};
  const used = ready + leased + delayed;
  const { queueName: name = "", isTopic } = machine.identity(partitionId) ?? {};
  const hasLimit = reply.reason === "queueFull" && !isTopic;
  return {
    ...{ code: reply.reason, resource: "queue", owner: { kind: "queue", name }, used, limit: used },
    ...describeQueueRejection(reply.message, hasLimit),
  };
};

export interface TransitMode {
  /** Whether the source leaves a part of the queue's limit to a cycle of acks. */
  readonly leavesReserve: boolean;
}

export const transit: Check<TransitMode> = (context, demand, { leavesReserve }) => {
  if (demand.targets !== undefined) return fullTarget(context, demand);
  const { partitionId = 0, count = 1, bytes = 0 } = demand;
  const found = context.shard.transit.rejection(partitionId, count, bytes, leavesReserve);
  return found && blockedByTargets(context, demand, { ...found, resource: "transit" });
};

/** Previews the state machine's rejection of an ack, whose target has its share of the outbox. */
function fullTarget(
  { shard: { machine, hasBegunTerm } }: Context,
  { command, targets }: Demand,
): Shortage | undefined {
  const { outbox } = machine;
  // Below this, no target is full, and decoding the ack would only cost time.
  const isBusy = outbox.mayBeCongested || outbox.size >= COMMAND_BOUNDS.settlePublishCountMax;
  const full = hasBegunTerm && isBusy && outbox.hasShares && outbox.fullTargetOf(targets!());
  // A retry of an applied ack gets its original response.
  if (!full || command && !machine.earlyAckRejection(decodeSettleAndPublish(command))) {
    return undefined;
  }
  const lane = outbox.lane(full)!;
  const [used, owner] = [lane.transfers.size, { kind: "queue", name: full.queue } as const];
  return {
    code: "overloaded",
    resource: "transit",
    owner,
    used,
    limit: used,
    ...describeFullLane(lane),
  };
}

export const copies: Check = (context, demand) => {
  if (!context.shard.hasBegunTerm) return undefined;
  const found = context.shard.reconcilers.copyLimits.rejection(demand.partitionId ?? 0);
  return found && blockedByTargets(context, demand, { ...found, resource: "copies" });
};

function blockedByTargets(
  context: Context,
  demand: Demand,
  found: Omit<Shortage, "owner">,
): Shortage | undefined {
  const { machine, hasBegunTerm } = context.shard;
  const { command } = demand;
  // A retry of a stored batch gets its original response.
  if (command && !(hasBegunTerm && machine.isNewBatch(pendingPublish(command)))) return undefined;
  return { ...found, code: "queueFull", owner: { kind: "queue", name: queueOf(context, demand) } };
}

export const rows: Check = (context, demand) => {
  const { source, user = "" } = demand;
  const table = demand.table?.();
  if (table === undefined || table.used < table.capacity / 2) return undefined;
  const { resource, own, capacity } = table;
  const { shard: { machine }, host: { memory: { tenants } }, waitsByTenant } = context;
  const name = queueOf(context, demand);
  const tenant = tenants.of(name);
  const ofTenant = tenant === undefined || resource === "sessions" || resource === "cooldowns" ||
      resource === "checkpoints"
    ? undefined
    : resource === "waits"
    ? Math.min(table.used, waitsByTenant.of(tenant))
    : machine.memory.byTenant(tenants)!.useOf(tenant)[resource];
  const owner = ofTenant === undefined ? undefined : { used: ofTenant, quota: 0, max: Infinity };
  const usage = { capacity, used: table.used, reserved: 0, owner, own };
  // The state machine reports a table of its own that is full.
  if (table.used >= capacity && resource !== "waits" && source !== "delivery") return undefined;
  if (headroom(usage) > 0) return undefined;
  const limit = Math.floor(limitOf(usage));
  const state: UserState = source === "producer" ? "producers" : "sessions";
  return {
    code: resource === "waits" ? "overloaded" : "limitReached",
    resource,
    owner: resource === "sessions" ? { kind: "user", name: user } : ownerOf(context, name),
    used: ofTenant ?? own,
    limit,
    ...describeRowExcess(table, usage, user, state),
  };
};

function pendingPublish(command: Uint8Array): PendingPublish {
  const publish = {
    sessionId: publishSessionId(command),
    partitionId: commandPartitionId(command),
    baseSequence: publishBaseSequence(command),
    count: publishCount(command),
    partitionCount: publishPartitionCount(command),
    details: publishDetails(command),
    failsWhenFull: failsWhenFull(command),
  };
  if (!hasBatchMembers(command)) return publish;
  return { ...publish, batchMembers: new BatchMemberLabels(command) };
}
