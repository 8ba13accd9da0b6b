/**
 * Finds the partition and the message of a job.
 *
 * @module
 */

import { type FoundJob, isPendingJob, LOST_MESSAGE_CAUSE } from "../../queue/format/job_status.ts";
import { sleep } from "../../runtime/waiting.ts";
import { ErrorCode, type PartitionInfo } from "../../wire/mod.ts";
import type { ClientCore } from "../cluster/core.ts";
import { FlowMQError, hasCode } from "../common/errors.ts";
import { type CustomJob, formatJobId, type JobTarget } from "../common/job_id.ts";
import type { MessagePlace } from "../common/message_id.ts";
import type { WaitOptions } from "../common/options.ts";

/** A partition's report about a job. */
export interface LocatedJob {
  readonly found: FoundJob;
  readonly partition: PartitionInfo;
}

const ARRIVAL_POLL_MS_MIN = 25;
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
  job: JobTarget,
  options: WaitOptions,
  waitMs = 0,
): Promise<LocatedJob> {
  return "customId" in job
    ? locateByCustomId(core, job, options, waitMs)
    : locateByPlace(core, job, options, waitMs);
}

/** The job can be in any partition, so its arrival is polled instead of awaited in all of them. */
async function locateByCustomId(
  core: ClientCore,
  job: CustomJob,
  options: WaitOptions,
  waitMs: number,
): Promise<LocatedJob> {
  const endMs = core.nowMs + waitMs;
  const ask = (partition: PartitionInfo, ms: number) =>
    askPartition(core, job, partition, options, ms);
  const rank = ({ found }: LocatedJob): number =>
    isPendingJob(found.state)
      ? Infinity
      : found.state === "unknown"
      ? 0
      : found.finishedAtMs ?? Number.MAX_VALUE;
  for (let pauseMs = ARRIVAL_POLL_MS_MIN;; pauseMs = Math.min(2 * pauseMs, ARRIVAL_POLL_MS_MAX)) {
    try {
      const { partitions } = await core.queues.refresh(job.queue, options, "publish", "consume");
      const newest = (await Promise.all(partitions.map((partition) => ask(partition, 0))))
        .reduce((best, one) => rank(one) > rank(best) ? one : best);
      if (newest.found.resultTtlMs === 0) throw noRecords("find", job);
      const leftMs = Math.ceil(endMs - core.nowMs);
      if (leftMs <= 0) return newest;
      if (isPendingJob(newest.found.state)) {
        const waited = await ask(newest.partition, leftMs);
        // Otherwise a job with this id may be unfinished in another partition, so look again.
        if (partitions.length === 1 && waited.found.state === "completed") return waited;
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

/** A redrive may have put the job into any partition of the queue. */
async function locateByPlace(
  core: ClientCore,
  place: MessagePlace,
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
  job: JobTarget,
  partition: PartitionInfo,
  { signal, timeoutMs = core.settings.requestTimeoutMs }: WaitOptions,
  waitMs: number,
): Promise<LocatedJob> {
  const request = "customId" in job ? { kind: "findCustomJob", customId: job.customId } as const : {
    kind: "findJob",
    offset: job.offset,
    ...(partition.number === job.partition ? {} : { home: job.partition }),
  } as const;
  const found = await core.shards.request(
    `find job ${formatJobId(job)}`,
    { ...request, partitionId: partition.id, ...(waitMs === 0 ? {} : { waitMs }) },
    { signal, timeoutMs: waitMs === 0 ? timeoutMs : timeoutMs + waitMs },
    partition.shard,
    { moved: () => core.queues.evict(job.queue) },
  );
  return { found, partition };
}

export function notFound(job: JobTarget): FlowMQError {
  const why = "customId" in job
    ? "it has not arrived in the queue, was discarded as a duplicate, or its record has expired"
    : `it was never published, or ${LOST_MESSAGE_CAUSE}`;
  return new FlowMQError(`Job ${formatJobId(job)} not found: ${why}`, {
    code: ErrorCode.jobNotFound,
  });
}

export function noRecords(verb: string, job: JobTarget): FlowMQError {
  const when = "customId" in job ? " before you publish" : "";
  return new FlowMQError(
    `Cannot ${verb} job ${formatJobId(job)}: its queue keeps no job records. ` +
      `Enable them${when} with the queue setting resultTtlMs (flowmq queue edit --result-ttl)`,
    { code: ErrorCode.noJobRecords },
  );
}
