/**
 * Reports the per-minute history of queues over the last hour.
 *
 * @module
 */

import { isReplyQueue } from "../../queue/mod.ts";
import type { RequestOf } from "../../../lib/wire/mod.ts";
import { rejectTooMany, STATS_COUNT_MAX } from "../clients/responses.ts";
import { Slices } from "../common/slices.ts";
import type { ShardCall } from "./shard_call.ts";

/** Responds with this node's history of the requested partitions, or of all. */
export function serveTrend(call: ShardCall, { partitions }: RequestOf<"trend">): void {
  const { length } = partitions ?? [];
  if (length > STATS_COUNT_MAX) return rejectTooMany(call.link, call.frame, length);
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
