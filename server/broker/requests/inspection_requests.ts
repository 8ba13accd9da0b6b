/**
 * Serves the requests that inspect a queue or peek at its messages, and those about messages in
 * transit.
 *
 * @module
 */

import type { InspectReply, InspectRequest, PeekQuery, RequestOf } from "../../../lib/wire/mod.ts";
import type { incomingRequests } from "../../../lib/wire/messages/incoming_messages.ts";
import type { inspectRequests } from "../../../lib/wire/messages/inspect_messages.ts";
import type { trendRequests } from "../../../lib/wire/messages/trend_messages.ts";
import type { Clock } from "../../../lib/runtime/runtime.ts";
import { rejectOutcome } from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { listIncoming } from "../inspection/incoming.ts";
import {
  inspectPartitions,
  messageHistory,
  withCooldowns,
  withJobMemory,
  withRefusal,
} from "../inspection/inspect.ts";
import { findMessage, peek } from "../inspection/peek.ts";
import type { Shard } from "../shard/shard.ts";
import { withDates } from "../time/dates.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";
import { isReplyQueue } from "../../queue/mod.ts";
import { Slices } from "../common/slices.ts";

type Kind = keyof (typeof inspectRequests & typeof incomingRequests & typeof trendRequests);

const PURGED_AT_ONCE_MAX = 2_048;

export const inspectionDeclarations: Declarations<Kind> = {
  peek: { permission: ["partition", "consume"], readsQuarantined: true, serve: serveInspection },
  findMessage: {
    permission: ["partition", "consume"],
    readsQuarantined: true,
    serve: serveInspection,
  },
  messageHistory: {
    permission: ["partition", "consume"],
    readsQuarantined: true,
    serve: serveInspection,
  },
  findDedupWindow: {
    permission: ["partition", "publish"],
    readsQuarantined: true,
    serve: serveInspection,
  },
  inspect: { permission: ["login"], serve: inspect },
  incoming: { permission: ["queue", "consume"], serve: incoming },
  transit: { permission: ["login"], serve: transit },
  purgeIncoming: {
    permission: ["queue", "manage"],
    isAudited: true,
    serve: (call, { kind, queue, corrupt }) =>
      corrupt
        ? call.read(() => purgeCorrupt(call, queue))
        : void purgeIncoming(call, { kind, queue }),
  },
  trend: { permission: ["login"], serve: serveTrend },
};

function inspect(call: ShardCall, request: RequestOf<"inspect">): void {
  if (!call.rejectTooMany(request.partitionIds)) serveInspection(call, request);
}

function incoming(call: ShardCall, request: RequestOf<"incoming">): void {
  call.read(async () => {
    const page = await listIncoming(call.shard, request, call.host.clock);
    call.respond({ kind: "incomingReply", ...page });
  });
}

function transit(call: ShardCall, { source, target }: RequestOf<"transit">): void {
  call.read(() => {
    const { transit } = call.shard.reconcilers;
    const canSee = (queue: string) => queue === (target ?? queue) && call.canSee(queue);
    const queues = source === undefined
      ? transit.backlogs(canSee)
      : transit.blockersOf(source, canSee);
    call.respond({ kind: "transitReply", queues });
  });
}

async function purgeIncoming(call: ShardCall, request: RequestOf<"purgeIncoming">): Promise<void> {
  const resume = await call.shard.reconcilers.outbox.suspend(request.queue);
  if (call.shard.isClosed || call.link.closed) return resume();
  call.proposePurge(request, resume);
}

/** Removing transfers admits waiting copies, which may be in the same entry, so this repeats. */
function purgeCorrupt(call: ShardCall, queue: string, count = 0): void {
  const { shard } = call;
  const ids = shard.reconcilers.transit.corruptTransfers(queue, PURGED_AT_ONCE_MAX);
  if (ids.length === 0) {
    const { term, machine: { appliedIndex: index } } = shard;
    return call.respond({ kind: "purged", count, term, index });
  }
  shard.proposeCommand({ kind: "transferDone", ids }, (outcome) => {
    if (outcome.kind !== "applied") return rejectOutcome(call.link, call.frame, outcome);
    purgeCorrupt(call, queue, count + ids.length);
  });
}

/** Serves a peek or inspect request, limited to the partitions that are visible to the client. */
function serveInspection(call: ShardCall, request: InspectRequest): void {
  call.read(async () => {
    const visible = request.kind === "inspect"
      ? { ...request, partitionIds: call.visible(request.partitionIds) }
      : request;
    const reply = await responseOf(call.shard, visible, call.host.clock, call.link);
    if (reply === undefined) return call.reject("partitionNotFound", "Partition not found");
    call.respond(withDates(reply, call.shard.machine.calendarAheadMs));
  });
}

/**
 * Builds the response; `undefined` if the partition does not exist.
 *
 * @param caller If this client disconnects, the work stops and the response may be incomplete.
 */
async function responseOf(
  shard: Shard,
  request: InspectRequest,
  clock: Clock,
  caller: ClientLink,
): Promise<InspectReply | undefined> {
  const { nowMs, machine } = shard;
  switch (request.kind) {
    case "peek": {
      const page = await peek(shard, inLogTime(request, machine.calendarAheadMs), clock, caller);
      return page && { kind: "peekReply", ...page };
    }
    case "findMessage": {
      const found = findMessage(shard, request.partitionId, request.offset, nowMs);
      return found && { kind: "findMessageReply", ...found };
    }
    case "messageHistory": {
      const found = messageHistory(shard, request.partitionId, request.offset, nowMs);
      return found && { kind: "messageHistoryReply", ...found };
    }
    case "findDedupWindow": {
      const isOpen = machine.partition(request.partitionId)?.hasDedupWindow(request.unique);
      return isOpen === undefined ? undefined : { kind: "dedupWindowReply", isOpen };
    }
    case "inspect": {
      const partitions = await inspectPartitions(shard, request.partitionIds, clock, caller);
      const index = machine.appliedIndex;
      return {
        kind: "inspectReply",
        nowMs,
        index,
        partitions: withJobMemory(shard, caller, partitions).map((one) =>
          withCooldowns(shard, caller, withRefusal(shard, caller, one))
        ),
      };
    }
  }
}

/** Converts a query's dates to log time. */
function inLogTime(query: PeekQuery, calendarAheadMs: number): PeekQuery {
  const { fromMs, toMs } = query;
  return {
    ...query,
    ...(fromMs === undefined ? {} : { fromMs: fromMs - calendarAheadMs }),
    ...(toMs === undefined ? {} : { toMs: toMs - calendarAheadMs }),
  };
}

/** Responds with this node's history of the requested partitions, or of all. */
function serveTrend(call: ShardCall, { partitions }: RequestOf<"trend">): void {
  if (call.rejectTooMany(partitions ?? [])) return;
  call.read(async () => {
    const { shard: { flow: { flows, trend }, machine }, host: { clock } } = call;
    // Reply queues and topics are omitted, as in the queue list.
    const all = partitions ?? [...flows.keys()].filter((id) => {
      const identity = machine.identity(id);
      return identity === undefined ||
        !isReplyQueue(identity.queueName) && !machine.catalog?.topics.owns(identity);
    });
    const visible = new Set(call.visible(all));
    // A missing partition may just have moved to another shard. A sum without it would be wrong, so
    // the response is then empty.
    const areAllHere = partitions === undefined ||
      visible.size === partitions.length &&
        partitions.every((id) => machine.stats(id) !== undefined);
    const query = {
      flows: new Map([...flows].filter(([id]) => visible.has(id))),
      isWithoutArrivals: partitions !== undefined,
    };
    const minutes = areAllHere ? await trend.read(query, new Slices(clock)) : [];
    call.respond({ kind: "trendReply", minutes });
  });
}
