/**
 * Reports on a queue's partitions: counts, activity and disk usage.
 *
 * @module
 */

import type { Cooldown } from "../../format/machine_snapshot.ts";
import {
  ErrorCode,
  hasByteLimit,
  type PartitionCounts,
  type PartitionInspection,
  type PartitionStorage,
  type QueueInfo,
  type QueueSettings,
  type ReplyTo,
} from "../../lib/wire/mod.ts";
import type { Verb } from "../../format/rules/permissions.ts";
import type { ClientCore } from "../cluster/core.ts";
import { hasCode, RequestTimeoutError } from "../common/errors.ts";
import { waitOf, type WaitOptions } from "../common/options.ts";
import type { ListQueuesOptions } from "../cluster/queue_cache.ts";
import { transitBacklogs } from "./incoming.ts";
import { reportPartitions } from "../cluster/partitions.ts";

/** The maximum number of partitions in one stats request. */
export const STATS_COUNT_MAX = 10_000;

/** The delay before retrying when a moving partition is missing from the counts. */
const MOVE_PAUSE_MS = 50;

const JOB_COUNTS = ["completedRecords", "canceledRecords"] as const;

/** The location and message counts of a partition. */
export interface PartitionReport extends PartitionCounts {
  /** The partition number, from 0. */
  readonly partition: number;
  /** The shard that stores the partition. */
  readonly shard: number;
}

/** A partition's disk usage on its shard's leader. */
export interface PartitionStorageReport extends PartitionStorage {
  /** The partition number, from 0. */
  readonly partition: number;
  /** The shard that stores the partition. */
  readonly shard: number;
  /** The shard's leader, whose disk was measured. */
  readonly node: number;
}

/** The result of `Queue.info()`. The counts are sums over all partitions. */
export interface QueueReport {
  /** The queue name. */
  readonly name: string;
  /** The queue id. */
  readonly id: number;
  /** The queue settings. */
  readonly settings: QueueSettings;
  /** Whether deliveries are paused. */
  readonly paused: boolean;
  /**
   * The previous partition count, while the queue is adding partitions. Messages with a key may be
   * held back during that time.
   */
  readonly growingFrom?: number;
  /** Set while the queue is being restored from a backup. It cannot be used until then. */
  readonly restoring?: true;
  /** Total messages published. */
  readonly published: number;
  /** Messages that were acked. */
  readonly acked: number;
  /** Messages that were purged. */
  readonly purged: number;
  /** Messages that are available for delivery. */
  readonly ready: number;
  /** Messages that are leased (in flight). */
  readonly leased: number;
  /** Messages that are not due yet: published with a delay, or in a retry backoff. */
  readonly delayed: number;
  /** The delayed messages that wait for another attempt. */
  readonly retrying: number;
  /** Nacks, rejections and lost leases. The count restarts at a failover. */
  readonly failedAttempts: number;
  /** The records of completed jobs; absent if the queue keeps no job records. */
  readonly completedRecords?: number;
  /** The records of canceled jobs; absent if the queue keeps no job records. */
  readonly canceledRecords?: number;
  /** Messages that were moved to the dead-letter queue. */
  readonly dead: number;
  /** Messages that expired and were not moved to the dead-letter queue. */
  readonly expired: number;
  /**
   * Messages that were discarded because the queue was full, or rejected in a dead-letter queue.
   */
  readonly dropped: number;
  /** Messages that were deduplicated by their `unique` key and not stored. */
  readonly repeated: number;
  /** Deliveries after the first one of each message. */
  readonly redelivered: number;
  /** Total bytes published. */
  readonly bytesPublished: number;
  /**
   * Bytes of the messages that are ready, leased or delayed; only for queues that have `maxBytes`.
   */
  readonly bytesHeld?: number;
  /** Attached consumers. A consumer counts once for each partition that it consumes. */
  readonly consumers: number;
  /**
   * The publish time of the oldest ready, leased or delayed message. Only present in live reports,
   * such as the dashboard's.
   */
  readonly oldestAtMs?: number;
  /**
   * Messages in transit that wait because the queue is full or slow. Absent if there are none.
   * `Queue.incoming()` lists them.
   */
  readonly waitingInTransit?: number;
  /** The partitions, sorted by number. */
  readonly partitions: readonly PartitionReport[];
}

/** The current activity of a partition. */
export interface PartitionActivity extends PartitionInspection {
  /** The partition number, from 0. */
  readonly partition: number;
  /** The shard that stores the partition. */
  readonly shard: number;
  /** The current time on the shard's leader. */
  readonly nowMs: number;
}

/** Fetches a queue's settings and the counts of its partitions. */
export function queueReport(
  core: ClientCore,
  queueName: string,
  options: WaitOptions = {},
  ...needs: Verb[]
): Promise<QueueReport> {
  return fetchReport(core, queueName, options, needs);
}

/**
 * Like `queueReport`, with `waitingInTransit`. Only a queue that rejects transfers costs more
 * requests.
 */
export async function queueReportWithTransit(
  core: ClientCore,
  queue: string,
  options: WaitOptions,
): Promise<QueueReport> {
  const shards = new Set<number>();
  const report = await fetchReport(core, queue, options, [], shards);
  if (shards.size === 0) return report;
  const [backlog] = await transitBacklogs(core, options, { target: queue, shards: [...shards] });
  return backlog === undefined ? report : { ...report, waitingInTransit: backlog.count };
}

/** @param waitingIn Collects the shards whose transfers the queue rejects. */
async function fetchReport(
  core: ClientCore,
  queueName: string,
  options: WaitOptions,
  needs: readonly Verb[],
  waitingIn?: Set<number>,
): Promise<QueueReport> {
  const what = `get counts of queue ${JSON.stringify(queueName)}`;
  const timeoutMs = options.timeoutMs ?? core.settings.requestTimeoutMs;
  const untilMs = core.nowMs + timeoutMs;
  for (;;) {
    const queue = await core.queues.refreshQueueOnly(queueName, options, ...needs);
    const partitions = await reportPartitions(queue, async (shard, partitionIds) => {
      const request = { kind: "queueStats", partitionIds } as const;
      const reply = await core.shards.request(what, request, options, shard);
      for (const source of reply.waitingIn ?? []) waitingIn?.add(source);
      return reply.partitions;
    });
    // While a queue is being created, some of its partitions may not exist yet.
    const hasAll = partitions.length === queue.partitions.length || queue.state !== "ready";
    if (hasAll) return reportOf(queue, partitions);
    // A moving partition is briefly in neither shard, so retry until the timeout.
    if (core.nowMs >= untilMs) {
      throw new RequestTimeoutError(what, timeoutMs, { maybeApplied: false });
    }
    await core.pause(MOVE_PAUSE_MS, options.signal);
  }
}

/**
 * Like `queueReport`, for all queues.
 *
 * @param onHalted Receives the queues that have a partition in a halted shard, which are then left
 *   out. Without it, such a queue fails the call.
 */
export async function queueReports(
  core: ClientCore,
  options: ListQueuesOptions,
  onHalted?: (queue: string) => void,
): Promise<QueueReport[]> {
  const reports: Promise<QueueReport[]>[] = [];
  // Fetch the counts of one page while the next page is being listed.
  for await (const queues of core.queues.pages(options)) {
    const page = reportPage(core, queues, waitOf(options), onHalted);
    page.catch(() => {});
    reports.push(page);
  }
  const [pages, backlogs] = await Promise.all([
    Promise.all(reports),
    reports.length === 0 ? [] : transitBacklogs(core, options),
  ]);
  const waiting = new Map(backlogs.map(({ queue, count }) => [queue, count]));
  return pages.flat().map((report) => {
    const waitingInTransit = waiting.get(report.name);
    return waitingInTransit === undefined ? report : { ...report, waitingInTransit };
  });
}

async function reportPage(
  core: ClientCore,
  queues: readonly QueueInfo[],
  options: WaitOptions,
  onHalted: ((queue: string) => void) | undefined,
): Promise<QueueReport[]> {
  const responses: Promise<Pick<ReplyTo<"queueStats">, "partitions">>[] = [];
  const halted = new Set<number>();
  const places = queues.flatMap(({ partitions }) => partitions);
  for (const [shard, own] of Map.groupBy(places, ({ shard }) => shard)) {
    for (let at = 0; at < own.length; at += STATS_COUNT_MAX) {
      const partitionIds = own.slice(at, at + STATS_COUNT_MAX).map(({ id }) => id);
      const request = { kind: "queueStats", partitionIds, brief: true } as const;
      const what = "get the counts of all queues";
      responses.push(
        core.shards.request(what, request, options, shard).catch((error) => {
          if (onHalted === undefined || !hasCode(error, ErrorCode.shardHalted)) throw error;
          halted.add(shard);
          return { partitions: [] };
        }),
      );
    }
  }
  const counts = (await Promise.all(responses)).flatMap(({ partitions }) => partitions);
  const statsOf = new Map(counts.map((stats) => [stats.partitionId, stats]));
  const listed = queues.filter(({ state }) => state !== "deleting");
  const isHalted = ({ partitions }: QueueInfo) => partitions.some(({ shard }) => halted.has(shard));
  for (const { name } of listed.filter(isHalted)) onHalted!(name);
  return listed.filter((queue) => !isHalted(queue)).map((queue) =>
    reportOf(
      queue,
      queue.partitions.flatMap(({ id, number, shard }) => {
        const stats = statsOf.get(id);
        if (stats === undefined) return [];
        // Brief responses omit zeros. Restore `bytesHeld: 0` for queues with `maxBytes`, because an
        // absent value would mean that bytes are not tracked.
        const zeroBytes = hasByteLimit(queue.settings) ? { bytesHeld: 0 } : {};
        return [{ ...zeroBytes, ...stats, partition: number, shard }];
      }),
    )
  );
}

/** Combines a queue's info with the counts of its partitions. */
export function reportOf(
  { name, id, settings, paused, growingFrom, restoration }: QueueInfo,
  partitions: readonly PartitionReport[],
): QueueReport {
  const growth = growingFrom === undefined ? {} : { growingFrom };
  const restore = restoration === undefined ? {} : { restoring: true } as const;
  return { name, id, settings, paused, ...growth, ...restore, ...sum(partitions) };
}

export async function queueActivity(
  core: ClientCore,
  name: string,
  options: WaitOptions,
): Promise<PartitionActivity[]> {
  const what = `inspect queue ${JSON.stringify(name)}`;
  const queue = await core.queues.refreshQueueOnly(name, options);
  return await reportPartitions(queue, async (shard, partitionIds) => {
    const request = { kind: "inspect", partitionIds } as const;
    const { nowMs, partitions } = await core.shards.request(what, request, options, shard);
    return partitions.map((one) => ({ ...one, nowMs }));
  });
}

export async function queueStorage(
  core: ClientCore,
  name: string,
  options: WaitOptions,
): Promise<PartitionStorageReport[]> {
  const what = `get the disk usage of queue ${JSON.stringify(name)}`;
  const queue = await core.queues.refreshQueueOnly(name, options);
  return await reportPartitions(queue, async (shard, partitionIds) => {
    const request = { kind: "queueStorage", partitionIds } as const;
    const { nodeId: node, partitions } = await core.shards.request(what, request, options, shard);
    return partitions.map((one) => ({ ...one, node }));
  });
}

function sum(
  partitions: readonly PartitionReport[],
): Omit<QueueReport, "name" | "id" | "settings" | "paused" | "growingFrom"> {
  const total = (count: (one: PartitionReport) => number) =>
    partitions.reduce((whole, one) => whole + count(one), 0);
  // A sum would be too low while only some partitions keep job records.
  const jobCounts = JOB_COUNTS
    .filter((name) => partitions.length > 0 && partitions.every((one) => one[name] !== undefined))
    .map((name) => [name, total((one) => one[name]!)] as const);
  const areBytesCounted = partitions.some(({ bytesHeld }) => bytesHeld !== undefined);
  const oldestAtMs = Math.min(...partitions.map(({ oldestAtMs = Infinity }) => oldestAtMs));
  return {
    published: total((one) => one.published),
    acked: total((one) => one.acked),
    purged: total((one) => one.purged),
    dropped: total((one) => one.dropped),
    ready: total((one) => one.ready),
    leased: total((one) => one.leased),
    delayed: total((one) => one.delayed),
    retrying: total((one) => one.retrying ?? 0),
    failedAttempts: total((one) => one.failedAttempts ?? 0),
    ...Object.fromEntries(jobCounts),
    dead: total((one) => one.dead),
    expired: total((one) => one.expired),
    repeated: total((one) => one.repeated),
    redelivered: total((one) => one.redelivered),
    bytesPublished: total((one) => one.bytesPublished),
    ...(areBytesCounted ? { bytesHeld: total((one) => one.bytesHeld ?? 0) } : {}),
    consumers: total((one) => one.consumers),
    ...(oldestAtMs === Infinity ? {} : { oldestAtMs }),
    partitions,
  };
}

/** The cooldowns of a queue. */
export interface CooldownList {
  /**
   * That of the whole queue, and then those of keys, longest first: up to 100, of up to 256
   * characters.
   */
  readonly cooldowns: readonly Cooldown[];
  /** The number of further keys with a cooldown, or of all if the user may not read messages. */
  readonly unlisted: number;
}

/** See `Queue.cooldowns()`. */
export async function listCooldowns(
  core: ClientCore,
  queue: string,
  options: WaitOptions,
): Promise<CooldownList> {
  const activity = await queueActivity(core, queue, options);
  const all = activity.flatMap(({ cooldowns = [] }) => cooldowns)
    .sort((a, b) =>
      Number(b.key === undefined) - Number(a.key === undefined) || b.untilMs - a.untilMs
    );
  // Of the same cooldown in several partitions, the first to end is listed.
  const byKey = new Map<string | undefined, Cooldown>();
  for (const one of all) byKey.set(one.key, one);
  const unlisted = Math.max(...activity.map(({ unlistedCooldowns = 0 }) => unlistedCooldowns));
  return { cooldowns: [...byKey.values()], unlisted };
}
