/**
 * What the shards of a queue tell of its partitions: counts, what goes on, what lies on disk.
 *
 * @module
 */

import type {
  PartitionCounts,
  PartitionInspection,
  PartitionStorage,
  QueueInfo,
  QueueSettings,
  ReplyTo,
} from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { RequestTimeoutError } from "../common/errors.ts";
import { groupBy } from "../common/node_20.ts";
import { waitOf, type WaitOptions } from "../common/options.ts";
import type { ListQueuesOptions } from "../cluster/known_queues.ts";
import { reportPartitions } from "../cluster/partitions.ts";

/** The most partitions that a broker counts in one answer. */
export const STATS_COUNT_MAX = 10_000;

/** How long to wait before a partition is asked for again that was not there, in milliseconds. */
const MOVE_PAUSE_MS = 50;

/** A partition of a queue: where it lives, and its counts. */
export interface PartitionReport extends PartitionCounts {
  /** Its number in the queue, from 0. */
  readonly partition: number;
  /** The shard it lives in. */
  readonly shard: number;
}

/** What a partition holds on the disk of the node that leads its shard. */
export interface PartitionStorageReport extends PartitionStorage {
  /** Its number in the queue, from 0. */
  readonly partition: number;
  /** The shard it lives in. */
  readonly shard: number;
  /** The node that leads the shard. It has looked at its own disk. */
  readonly node: number;
}

/** What `Queue.info()` tells. The counts of the queue are the sums over its partitions. */
export interface QueueReport {
  /** The queue name. */
  readonly name: string;
  /** Its number in the cluster. */
  readonly id: number;
  /** Its settings. */
  readonly settings: QueueSettings;
  /** Whether the queue is paused: nothing is delivered then. */
  readonly paused: boolean;
  /** While the queue is getting more partitions: how many it had. Messages with a key may have to wait. */
  readonly growingFrom?: number;
  /** Set while the queue is being restored from a backup. It cannot be used until then. */
  readonly restoring?: true;
  /** Messages ever published. */
  readonly published: number;
  /** Messages that were acked. */
  readonly acked: number;
  /** Messages that were purged. */
  readonly purged: number;
  /** Messages that wait for a consumer. */
  readonly ready: number;
  /** Messages that consumers hold. */
  readonly leased: number;
  /** Messages that wait for a time: published with a delay, or nacked and backing off. */
  readonly delayed: number;
  /** Messages that were moved to the dead-letter queue. */
  readonly dead: number;
  /** Messages that expired and were not moved to the dead-letter queue. */
  readonly expired: number;
  /** Messages that were thrown away because the queue was full, or that were rejected in a dead-letter queue. */
  readonly dropped: number;
  /** Messages that were not stored because one with the same `unique` was there. */
  readonly repeated: number;
  /** Deliveries after the first one of each message. */
  readonly redelivered: number;
  /** Bytes ever published. */
  readonly bytesPublished: number;
  /** Bytes of the messages that are ready, leased or delayed; only for queues that have `maxBytes`. */
  readonly bytesHeld?: number;
  /** Attached consumers. One that takes from several partitions counts once for each. */
  readonly consumers: number;
  /** When the oldest message was published that is ready, leased or delayed; only in reports for those who watch. */
  readonly oldestAtMs?: number;
  /** The partitions, in the order of their numbers. */
  readonly partitions: readonly PartitionReport[];
}

/** What goes on in a partition of a queue. */
export interface PartitionActivity extends PartitionInspection {
  /** Its number in the queue, from 0. */
  readonly partition: number;
  /** The shard it lives in. */
  readonly shard: number;
  /** The time of the node that leads the shard. */
  readonly nowMs: number;
}

/** Tells the settings of a queue and the counts of its partitions. */
export async function queueReport(
  core: ClientCore,
  queueName: string,
  options: WaitOptions = {},
): Promise<QueueReport> {
  const what = `get counts of queue ${JSON.stringify(queueName)}`;
  const timeoutMs = options.timeoutMs ?? core.settings.requestTimeoutMs;
  const untilMs = core.nowMs + timeoutMs;
  for (;;) {
    const queue = await core.queues.refresh(queueName, options);
    const partitions = await reportPartitions(queue, async (shard, partitionIds) => {
      const request = { kind: "queueStats", partitionIds } as const;
      return (await core.shards.ask(what, request, options, shard)).partitions;
    });
    // While a queue is being made, only some of its partitions may be there.
    const hasAll = partitions.length === queue.partitions.length || queue.state !== "ready";
    if (hasAll) return reportOf(queue, partitions);
    // A partition that moves to another shard is in neither for a moment.
    if (core.nowMs >= untilMs) {
      throw new RequestTimeoutError(what, timeoutMs, { maybeApplied: false });
    }
    await core.pause(MOVE_PAUSE_MS, options.signal);
  }
}

/** Tells the same of all queues. */
export async function queueReports(
  core: ClientCore,
  options: ListQueuesOptions,
): Promise<QueueReport[]> {
  const reports: Promise<QueueReport[]>[] = [];
  // The counts of a page come while the next one is being listed.
  for await (const queues of core.queues.pages(options)) {
    const page = reportPage(core, queues, waitOf(options));
    page.catch(() => {});
    reports.push(page);
  }
  return (await Promise.all(reports)).flat();
}

async function reportPage(
  core: ClientCore,
  queues: readonly QueueInfo[],
  options: WaitOptions,
): Promise<QueueReport[]> {
  const answers: Promise<ReplyTo<"queueStats">>[] = [];
  const places = queues.flatMap(({ partitions }) => partitions);
  for (const [shard, own] of groupBy(places, ({ shard }) => shard)) {
    for (let at = 0; at < own.length; at += STATS_COUNT_MAX) {
      const partitionIds = own.slice(at, at + STATS_COUNT_MAX).map(({ id }) => id);
      const request = { kind: "queueStats", partitionIds, brief: true } as const;
      const what = "get the counts of all queues";
      answers.push(core.shards.ask(what, request, options, shard));
    }
  }
  const counts = (await Promise.all(answers)).flatMap(({ partitions }) => partitions);
  const statsOf = new Map(counts.map((stats) => [stats.partitionId, stats]));
  return queues.filter(({ state }) => state !== "deleting").map((queue) =>
    reportOf(
      queue,
      queue.partitions.flatMap(({ id, number, shard }) => {
        const stats = statsOf.get(id);
        if (stats === undefined) return [];
        // Brief answers leave out what is 0, and here that is more than nothing: the bytes are counted.
        const held = queue.settings.maxBytes === 0 ? {} : { bytesHeld: 0 };
        return [{ ...held, ...stats, partition: number, shard }];
      }),
    )
  );
}

/** Joins what is known of a queue with the counts of its partitions. */
export function reportOf(
  { name, id, settings, paused, growingFrom, restoration }: QueueInfo,
  partitions: readonly PartitionReport[],
): QueueReport {
  const growth = growingFrom === undefined ? {} : { growingFrom };
  const restore = restoration === undefined ? {} : { restoring: true } as const;
  return { name, id, settings, paused, ...growth, ...restore, ...sum(partitions) };
}

/** Tells what goes on in each partition of a queue. */
export async function queueActivity(
  core: ClientCore,
  name: string,
  options: WaitOptions,
): Promise<PartitionActivity[]> {
  const what = `inspect queue ${JSON.stringify(name)}`;
  const queue = await core.queues.refresh(name, options);
  return await reportPartitions(queue, async (shard, partitionIds) => {
    const request = { kind: "inspect", partitionIds } as const;
    const { nowMs, partitions } = await core.shards.ask(what, request, options, shard);
    return partitions.map((one) => ({ ...one, nowMs }));
  });
}

/** Tells what each partition of a queue holds on disk. */
export async function queueStorage(
  core: ClientCore,
  name: string,
  options: WaitOptions,
): Promise<PartitionStorageReport[]> {
  const what = `get what queue ${JSON.stringify(name)} holds`;
  const queue = await core.queues.refresh(name, options);
  return await reportPartitions(queue, async (shard, partitionIds) => {
    const request = { kind: "queueStorage", partitionIds } as const;
    const { nodeId: node, partitions } = await core.shards.ask(what, request, options, shard);
    return partitions.map((one) => ({ ...one, node }));
  });
}

function sum(
  partitions: readonly PartitionReport[],
): Omit<QueueReport, "name" | "id" | "settings" | "paused" | "growingFrom"> {
  const total = (count: (one: PartitionReport) => number) =>
    partitions.reduce((whole, one) => whole + count(one), 0);
  const isHeldCounted = partitions.some(({ bytesHeld }) => bytesHeld !== undefined);
  const oldestAtMs = Math.min(...partitions.map(({ oldestAtMs = Infinity }) => oldestAtMs));
  return {
    published: total((one) => one.published),
    acked: total((one) => one.acked),
    purged: total((one) => one.purged),
    dropped: total((one) => one.dropped),
    ready: total((one) => one.ready),
    leased: total((one) => one.leased),
    delayed: total((one) => one.delayed),
    dead: total((one) => one.dead),
    expired: total((one) => one.expired),
    repeated: total((one) => one.repeated),
    redelivered: total((one) => one.redelivered),
    bytesPublished: total((one) => one.bytesPublished),
    ...(isHeldCounted ? { bytesHeld: total((one) => one.bytesHeld ?? 0) } : {}),
    consumers: total((one) => one.consumers),
    ...(oldestAtMs === Infinity ? {} : { oldestAtMs }),
    partitions,
  };
}
