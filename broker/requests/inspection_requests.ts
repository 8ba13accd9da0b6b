/**
 * Serves the requests that inspect a queue or peek at its messages.
 *
 * @module
 */

import type { InspectReply, InspectRequest, PeekQuery } from "../../wire/mod.ts";
import type { Clock } from "../../runtime/runtime.ts";
import { withDates } from "../time/dates.ts";
import { inspectPartitions, messageHistory, withJobMemory } from "./inspect.ts";
import type { Shard } from "../shard/shard.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { findMessage, peek } from "./peek.ts";

/**
 * Builds the response; `undefined` if the partition does not exist.
 *
 * @param caller If this client disconnects, the work stops and the response may be incomplete.
 */
export async function serveInspection(
  shard: Shard,
  request: InspectRequest,
  clock: Clock,
  caller: ClientLink,
): Promise<InspectReply | undefined> {
  const reply = await responseOf(shard, request, clock, caller);
  return reply && withDates(reply, shard.machine.calendarAheadMs);
}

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
        partitions: withJobMemory(shard, caller, partitions),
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
