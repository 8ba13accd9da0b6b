/**
 * Finds the partition and the message of a job.
 *
 * @module
 */

import { placeOfOrigin } from "../../format/job_record.ts";
import { type FoundJob, isPendingJob, LOST_MESSAGE_CAUSE } from "../../format/job_status.ts";
import { topicNameOf } from "../../format/topic.ts";
import { sleep } from "../../lib/runtime/waiting.ts";
import { type DetailedJob, ErrorCode, type PartitionInfo } from "../../lib/wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { FlowMQError, hasCode } from "../common/errors.ts";
import { type CustomJob, formatJobId, type JobTarget } from "../common/job_id.ts";
import type { MessagePlace } from "../common/message_id.ts";
import type { WaitOptions } from "../common/options.ts";

/** A partition's report about a job. */
export interface LocatedJob {
  readonly found: DetailedJob;
  readonly partition: PartitionInfo;
  /** Set if `found` is `unknown` because a newer job with the custom id may be in transit. */
  readonly isInTransit?: true;
}

interface Lookup {
  /** Also requests the job's checkpoint, block and attempts. */
  readonly withDetails?: boolean;
  /**
   * Requests only the state of a job by its place, for which the permission to cancel is enough.
   */
  readonly toCancel?: boolean;
}

const ARRIVAL_POLL_MS_MIN = 25;

/** How long a lookup waits for a job in transit, which normally arrives within milliseconds. */
const TRANSIT_WAIT_MS = 2_000;
const ARRIVAL_POLL_MS_MAX = 1_000;

/** The polls of all waits of a client together send at most one request in this time. */
const POLL_REQUEST_MS = 0.25;
const lastPollsAtMs = new WeakMap<ClientCore, number>();

/**
 * Finds the newest message of a job.
 *
 * @param waitMs How long to wait for a pending job to finish, or for one with a custom id to
 *   arrive. It may return earlier.
 */
export function locateJob(
  core: ClientCore,
  job: JobTarget & Lookup,
  options: WaitOptions,
  waitMs = 0,
): Promise<LocatedJob> {
  return "customId" in job
    ? locateByCustomId(core, job, options, waitMs)
    : locateByPlace(core, job, options, waitMs);
}

/**
 * The message that a job id names. For a custom id, it throws if there is none.
 *
 * @param which The `first` message of a redriven completion job is the one that names its batch.
 */
export async function placeOfJob(
  core: ClientCore,
  job: JobTarget,
  options: WaitOptions,
  which: "newest" | "first" = "newest",
): Promise<MessagePlace> {
  if (!("customId" in job)) return job;
  const located = await locateJob(core, job, options);
  const { found: { state, offset, origin }, partition } = located;
  if (state === "unknown") throw notFound(job, located);
  const isMoved = which === "first" && origin !== undefined;
  const place = isMoved ? placeOfOrigin(origin, []) : { partition: partition.number, offset };
  return { queue: job.queue, ...place };
}

/** The job can be in any partition, so its arrival is polled instead of awaited in all of them. */
async function locateByCustomId(
  core: ClientCore,
  job: CustomJob & Lookup,
  options: WaitOptions,
  waitMs: number,
): Promise<LocatedJob> {
  const startMs = core.nowMs;
  for (let pauseMs = ARRIVAL_POLL_MS_MIN;; pauseMs = Math.min(2 * pauseMs, ARRIVAL_POLL_MS_MAX)) {
    try {
      const { partitions } = await core.queues.refresh(job.queue, options, "publish", "consume");
      const newest = await newestJob(core, job, partitions, options, waitMs > 0);
      // Without records, a job cannot be awaited.
      if (waitMs > 0 && newest.found.resultTtlMs === 0) return newest;
      const limitMs = newest.isInTransit ? Math.max(waitMs, TRANSIT_WAIT_MS) : waitMs;
      const leftMs = Math.ceil(startMs + limitMs - core.nowMs);
      if (leftMs <= 0) return newest;
      // When it finishes, another job with this id may be unfinished, so look again.
      if (isPendingJob(newest.found.state)) {
        await askPartition(core, job, newest.partition, options, leftMs);
      } else if (newest.found.state !== "unknown") return newest;
      else {
        const { nowMs } = core;
        const turnMs = Math.max(0, (lastPollsAtMs.get(core) ?? nowMs) - nowMs) +
          partitions.length * POLL_REQUEST_MS;
        if (turnMs < leftMs) lastPollsAtMs.set(core, nowMs + turnMs);
        const sleepMs = Math.min(Math.max(pauseMs, Math.ceil(turnMs)), leftMs);
        await sleep(core.runtime.clock, sleepMs, options.signal);
      }
    } catch (error) {
      // The queue was deleted or replaced after its lookup.
      if (!hasCode(error, ErrorCode.partitionNotFound) || pauseMs === ARRIVAL_POLL_MS_MAX) {
        throw error;
      }
      await sleep(core.runtime.clock, pauseMs, options.signal);
    }
  }
}

/**
 * An unfinished job with a custom id, or else the last to finish. A finished job, or the absence of
 * any, counts only if none is in transit, and if no partition has received one during that search.
 *
 * @param isPolling Whether the caller waits for an absent job anyway, which saves the search.
 */
async function newestJob(
  core: ClientCore,
  job: CustomJob & Lookup,
  partitions: readonly PartitionInfo[],
  options: WaitOptions,
  isPolling: boolean,
): Promise<LocatedJob> {
  const rank = ({ found }: LocatedJob): number =>
    isPendingJob(found.state)
      ? Infinity
      : found.state === "unknown"
      ? 0
      : found.finishedAtMs ?? Number.MAX_VALUE;
  let before: string | undefined;
  for (;;) {
    const all = await Promise.all(
      partitions.map((one) => askPartition(core, job, one, options, 0)),
    );
    const newest = all.reduce((best, one) => rank(one) > rank(best) ? one : best);
    const { found, found: { state, offset }, partition } = newest;
    const now = all.map(({ found }) => `${found.state} ${found.offset}`).join();
    if (isPendingJob(state) || state === "unknown" && isPolling || now === before) return newest;
    const absent = { found: { ...found, state: "unknown" }, partition } as const;
    const { newerThan } = job;
    if (newerThan?.partition === partition.number && offset <= newerThan.offset) return absent;
    // `maxResults` can delete the record of the excluded job before an older one elsewhere.
    if ((found.finishedAtMs ?? Infinity) < (newerThan?.finishedAtMs ?? 0)) return absent;
    if (await mayBeInTransit(core, job, options)) return { ...absent, isInTransit: true };
    before = now;
  }
}

async function mayBeInTransit(
  core: ClientCore,
  job: CustomJob,
  options: WaitOptions,
): Promise<boolean> {
  const request = { kind: "findJobInTransit", queue: job.queue, customId: job.customId } as const;
  const what = `find job ${formatJobId(job)}`;
  return (await core.shards.request(what, request, options)).mayBeInTransit;
}

/** A redrive may have put the job into any partition of the queue. */
async function locateByPlace(
  core: ClientCore,
  place: MessagePlace & Lookup,
  options: WaitOptions,
  waitMs: number,
): Promise<LocatedJob> {
  const { queues } = core;
  const homeIn = ({ partitions }: { readonly partitions: readonly PartitionInfo[] }) =>
    partitions.find(({ number }) => number === place.partition);
  const ask = (partition: PartitionInfo, ms: number) =>
    askPartition(core, place, partition, options, ms);
  let home: LocatedJob | undefined;
  try {
    const cached = homeIn(await queues.find(place.queue, options, "publish", "consume"));
    home = cached && await ask(cached, waitMs);
  } catch (error) {
    // The cached queue may have been deleted, recreated or moved.
    if (!hasCode(error, ErrorCode.partitionNotFound)) throw error;
  }
  if (home !== undefined && !mayContinue(home.found)) return home;
  const queue = await queues.refresh(place.queue, options, "publish", "consume");
  const partition = homeIn(queue);
  if (partition === undefined) throw notFound(place);
  if (home?.partition.id !== partition.id) home = await ask(partition, waitMs);
  if (!mayContinue(home.found)) return home;
  const others = queue.partitions.filter((other) => other !== partition);
  const newest = (await Promise.all(others.map((other) => ask(other, 0))))
    .reduce((best, one) => rankOf(one.found) > rankOf(best.found) ? one : best, home);
  if (waitMs === 0 || !isPendingJob(newest.found.state)) return newest;
  return await ask(newest.partition, waitMs);
}

/** Whether a redrive may have continued a job in another partition. */
function mayContinue({ state, resultTtlMs }: FoundJob): boolean {
  return resultTtlMs > 0 && (state === "failed" || state === "unrecorded");
}

/** Orders the messages of one job. Every message but the newest has failed. */
function rankOf({ state, finishedAtMs }: FoundJob): number {
  if (state === "unknown" || state === "unrecorded") return 0;
  return state === "failed" ? finishedAtMs ?? Number.MAX_VALUE : Infinity;
}

async function askPartition(
  core: ClientCore,
  job: JobTarget & Lookup,
  partition: PartitionInfo,
  { signal, timeoutMs = core.settings.requestTimeoutMs }: WaitOptions,
  waitMs: number,
): Promise<LocatedJob> {
  const request = "customId" in job ? { kind: "findCustomJob", customId: job.customId } as const : {
    kind: "findJob",
    offset: job.offset,
    ...(partition.number === job.partition ? {} : { home: job.partition }),
    ...job.toCancel && { toCancel: true },
  } as const;
  const found = await core.shards.request(
    `find job ${formatJobId(job)}`,
    {
      ...request,
      partitionId: partition.id,
      ...(waitMs === 0 ? {} : { waitMs }),
      ...job.withDetails && { withDetails: true },
    },
    { signal, timeoutMs: waitMs === 0 ? timeoutMs : timeoutMs + waitMs },
    partition.shard,
    { moved: () => core.queues.evict(job.queue) },
  );
  return { found, partition };
}

export function notFound(job: JobTarget, located?: LocatedJob): FlowMQError {
  if (located?.isInTransit) {
    return new FlowMQError(
      `Job ${formatJobId(job)} may be in transit to its queue. Retry, or find out what delays it ` +
        `with: flowmq explain ${job.queue}`,
      { code: ErrorCode.jobInTransit },
    );
  }
  if ("customId" in job && located?.found.resultTtlMs === 0) return noRecords("find finished", job);
  const why = "customId" in job
    ? "it was never published, was discarded as a duplicate, or its record has expired"
    : `it was never published, or ${LOST_MESSAGE_CAUSE}`;
  return new FlowMQError(`Job ${formatJobId(job)} not found: ${why}`, {
    code: ErrorCode.jobNotFound,
  });
}

export function noRecords(verb: string, job: JobTarget): FlowMQError {
  if (topicNameOf(job.queue) !== undefined) return noTopicJob(verb, job);
  return new FlowMQError(
    `Cannot ${verb} job ${formatJobId(job)}: its queue keeps no job records. ` +
      `Enable them with the queue setting resultTtlMs (flowmq queue edit --result-ttl)`,
    { code: ErrorCode.noJobRecords },
  );
}

/** A topic's receipt names its own message, which has become one job in each subscriber. */
export function noTopicJob(verb: string, job: JobTarget): FlowMQError {
  return new FlowMQError(
    `Cannot ${verb} job ${formatJobId(job)}: it is a message of a topic, and each queue has its ` +
      "own copy. Publish with a jobId, and use QUEUE/jobs/ID",
    { code: ErrorCode.noJobRecords },
  );
}
