/**
 * Reports the message counts of partitions, and the age of the oldest message.
 *
 * @module
 */

import type { MessageLocation, PartitionIdentity } from "../../queue/mod.ts";
import type { PartitionCounts, RequestOf } from "../../../lib/wire/mod.ts";
import { Slices } from "../common/slices.ts";
import type { Shard } from "../shard/shard.ts";
import { publishedAtMs } from "../time/published_at.ts";
import { resultsBeyond } from "./edit_losses.ts";
import type { ShardCall } from "./shard_call.ts";

export function serveQueueStats(
  call: ShardCall,
  request: RequestOf<"queueStats">,
): void {
  const { partitionIds, brief = false, oldest = false, changedAfter, exact = false } = request;
  const { link, shard, host: { clock } } = call;
  // The count reads many records, so only nodes may request it.
  const recordLimits = link.isNode ? request.recordLimits : undefined;
  if (call.rejectTooMany(partitionIds)) return;
  if (exact && shard.machine.nextDeadlineMs(shard.nowMs) !== undefined) {
    // The leader's own tick may be a Raft tick away.
    return call.propose(
      { kind: "tick" },
      () => serveQueueStats(call, { ...request, exact: false }),
    );
  }
  const sendStats = (partitions: readonly PartitionCounts[], index?: number) => {
    const waitingIn = brief ? [] : shard.transit.waitingShards(partitionIds);
    call.respond({
      kind: "queueStatsReply",
      ...waitingIn.length > 0 && { waitingIn },
      partitions: brief ? partitions.map(withoutZeros) : partitions,
      ...(index === undefined ? {} : { index }),
      ...recordLimits && {
        resultsBeyond: partitions
          .reduce((sum, one) => sum + resultsBeyond(shard, one.partitionId, recordLimits), 0),
      },
      ...(request.abandoned === true && { abandoned: abandonedOf(shard, partitions) }),
      ...(request.delivered === true && {
        delivered: partitions.map(({ partitionId }) => shard.machine.delivered(partitionId)),
      }),
    });
  };
  if (oldest || changedAfter !== undefined) {
    return call.read(async () => {
      const { flow, machine } = shard;
      const changes = changedAfter === undefined
        ? undefined
        : flow.changesAfter(machine, changedAfter);
      const partitions: PartitionCounts[] = [];
      const slices = new Slices(clock);
      for (const id of call.visible(partitionIds)) {
        // Long polls and move progress leave no entry in the log, so they always count as changes.
        const isUnchanged = changes?.includes(id) === false && !machine.isMoving &&
          !shard.clients.longPolls.isPolled(id);
        if (isUnchanged) continue;
        const counts = countsOf(shard, id);
        if (counts === undefined) continue;
        const hasMessages = counts.ready + counts.leased + counts.delayed > 0;
        partitions.push(oldest && hasMessages ? { ...counts, ...timesOf(shard, id) } : counts);
        if (hasMessages) await slices.step();
        if (link.closed) return;
      }
      sendStats(partitions, changes?.index);
    });
  }
  call.read(() => {
    const partitions = call.visible(partitionIds).flatMap((id) => countsOf(shard, id) ?? []);
    // An empty request is a barrier: it is answered after all earlier deliveries.
    if (partitionIds.length > 0) return sendStats(partitions);
    const { deliveries, moved } = shard.clients;
    moved.whenFlushed(
      link,
      () => deliveries.respondAfterDeliveries(link, () => sendStats(partitions)),
    );
  });
}

function countsOf(
  { machine, flow, reconcilers: { moves }, clients: { longPolls: waits } }: Shard,
  partitionId: number,
): PartitionCounts | undefined {
  const stats = machine.stats(partitionId);
  const moving = machine.isMoving ? moves.progressOf(partitionId) : undefined;
  if (stats === undefined) return undefined;
  const jobs = flow.jobCounts(machine, stats);
  if (machine.quarantine.rejectionFor(partitionId)) {
    return { ...stats, ...jobs, isQuarantined: true };
  }
  const receivers = waits.receivers(stats);
  const blocked = machine.withBlockedKeys.has(partitionId) &&
    { readyBlocked: machine.partition(partitionId)!.readyBlocked };
  return {
    ...stats,
    ...jobs,
    ...blocked,
    ...(moving && { moving }),
    ...(receivers > 0 && { receivers }),
  };
}

/** The partitions that have consumers, but none with a connection. */
function abandonedOf(
  { machine, clients: { bindings } }: Shard,
  partitions: readonly PartitionCounts[],
): { partitionId: number; isExclusive: boolean }[] {
  return partitions.flatMap(({ partitionId, consumers }) => {
    const partition = machine.partition(partitionId);
    if (partition === undefined || consumers === 0) return [];
    if (partition.hasConsumer(({ sessionId }) => bindings.link(sessionId) !== undefined)) return [];
    return { partitionId, isExclusive: partition.hasConsumer(({ isExclusive }) => isExclusive) };
  });
}

/** For these counts, a missing field means that the node or the queue does not have the count. */
const OPTIONAL_COUNTS = ["retrying", "failedAttempts", "completedRecords", "canceledRecords"];

/** Omits zero counts. In a cluster with many partitions, most are empty. */
function withoutZeros(counts: PartitionCounts): PartitionCounts {
  const others: Record<string, unknown> = {};
  for (const [name, count] of Object.entries(counts)) {
    if (count !== 0 || OPTIONAL_COUNTS.includes(name)) others[name] = count;
  }
  return others as unknown as PartitionCounts;
}

/** The oldest message of a partition, and when it was published. */
interface Oldest extends MessageLocation {
  readonly atMs: number;
}

/**
 * Caches the oldest message, which takes a log read to find. Monitors poll many partitions
 * repeatedly, and it rarely changes between polls.
 */
const oldestCache = new WeakMap<PartitionIdentity, Oldest>();

function timesOf(
  shard: Shard,
  partitionId: number,
): Pick<PartitionCounts, "oldestAtMs" | "progressAtMs" | "hasCooldown"> {
  const partition = shard.machine.partition(partitionId);
  const place = partition?.oldest;
  if (partition === undefined || place === undefined) return {};
  const { identity } = partition;
  let oldest = oldestCache.get(identity);
  if (oldest?.offset !== place.offset) {
    const data = shard.intactEntry(place.entryIndex)?.data;
    if (data === undefined) return {};
    oldestCache.set(
      identity,
      oldest = { ...place, atMs: publishedAtMs(shard, data, place.position) },
    );
  }
  const progressAtMs = shard.flow.progressAtMs(partitionId);
  return {
    oldestAtMs: shard.dateOf(oldest.atMs),
    ...(progressAtMs !== undefined && { progressAtMs }),
    ...(partition.cooldowns !== undefined && { hasCooldown: true }),
  };
}
