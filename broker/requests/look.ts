/**
 * Serves the requests that inspect a queue or peek at its messages.
 *
 * @module
 */

import type { LookReply, LookRequest, PeekQuery } from "../../wire/mod.ts";
import type { Clock } from "../../runtime/runtime.ts";
import { withDates } from "../time/dates.ts";
import { inspectPartitions, messageHistory } from "./inspect.ts";
import type { Shard } from "../shard/shard.ts";
import { type Asker, findMessage, peek } from "./peek.ts";

/**
 * Builds the response; `undefined` if the partition does not exist.
 *
 * @param asker If this client disconnects, the work stops and the response may be incomplete.
 */
export async function look(
  shard: Shard,
  request: LookRequest,
  clock: Clock,
  asker: Asker,
): Promise<LookReply | undefined> {
  const reply = await answerOf(shard, request, clock, asker);
  return reply && withDates(reply, shard.machine.calendarAheadMs);
}

async function answerOf(
  shard: Shard,
  request: LookRequest,
  clock: Clock,
  asker: Asker,
): Promise<LookReply | undefined> {
  const { nowMs, machine } = shard;
  switch (request.kind) {
    case "peek": {
      const page = await peek(shard, inLogTime(request, machine.calendarAheadMs), clock, asker);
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
    case "inspect": {
      const partitions = await inspectPartitions(shard, request.partitionIds, clock, asker);
      const index = machine.appliedIndex;
      return { kind: "inspectReply", nowMs, index, partitions };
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
