/**
 * Cancels a job by its id.
 *
 * @module
 */

import { CANCELLATION_BOUNDS } from "../../format/cancellation.ts";
import { isPendingJob } from "../../format/job_status.ts";
import type { ClientCore } from "../cluster/core.ts";
import { withFreshQueue } from "../cluster/partitions.ts";
import type { MessagePlace } from "../common/message_id.ts";
import type { WaitOptions } from "../common/options.ts";
import type { CustomJob, JobTarget } from "../common/job_id.ts";
import { locateJob, notFound, noTopicJob } from "../jobs/job_lookup.ts";
import { locateMessage, type MessagePrecondition } from "./message_by_id.ts";

/**
 * The result of canceling a job.
 *
 * - `canceledWaiting`: this call canceled it while it was ready, delayed or waiting for a retry.
 * - `canceledRunning`: this call canceled it while it was leased. Its handler may still be running.
 * - `alreadyCanceled`: another call canceled it, recently or according to its job record.
 * - `finished`: it had already left the queue, for example because it was acked or dead-lettered,
 *   or replaced by a debounced job, which is not canceled.
 * - `unknown`: it has left the queue, but a response was lost, and the cluster no longer has a
 *   record of whether this call canceled it.
 */
export type Cancellation =
  | "canceledWaiting"
  | "canceledRunning"
  | "alreadyCanceled"
  | "finished"
  | "unknown";

/** See `Client.cancelJob()`. */
export function cancelJob(
  core: ClientCore,
  job: JobTarget,
  options: WaitOptions,
  precondition?: MessagePrecondition,
): Promise<Cancellation> {
  return "customId" in job
    ? cancelByCustomId(core, job, options)
    : cancelByPlace(core, job, options, precondition);
}

/** Cancels every unfinished job that has the id. */
async function cancelByCustomId(
  core: ClientCore,
  job: CustomJob,
  options: WaitOptions,
): Promise<Cancellation> {
  const results = new Set<Cancellation>();
  for (;;) {
    const located = await locateJob(core, job, options);
    const { found: { state, offset }, partition, isInTransit } = located;
    if (isPendingJob(state)) {
      results.add(
        await cancelMessage(
          core,
          { queue: job.queue, partition: partition.number, offset },
          options,
        ),
      );
      continue;
    }
    if (isInTransit || results.size === 0 && state === "unknown") throw notFound(job, located);
    if (state === "canceled") results.add("alreadyCanceled");
    const order = ["canceledRunning", "canceledWaiting", "unknown", "alreadyCanceled"] as const;
    return order.find((result) => results.has(result)) ?? "finished";
  }
}

/** Follows the job through redrives if it has a record. */
async function cancelByPlace(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
  precondition?: MessagePrecondition,
): Promise<Cancellation> {
  for (let message = place;;) {
    const cancellation = await cancelMessage(core, message, options, precondition);
    if (cancellation !== "finished" && cancellation !== "unknown") return cancellation;
    const { settings, topic } = await core.queues.refresh(place.queue, options, "cancel", "manage");
    if (topic !== undefined) throw noTopicJob("cancel", place);
    if (!settings.resultTtlMs) return cancellation;
    const { found: { state, offset }, partition: { number: partition } } = await locateJob(
      core,
      { ...place, toCancel: true },
      options,
    );
    if (state === "unrecorded") return cancellation;
    const isTried = partition === message.partition && offset === message.offset;
    if (state === "canceled") {
      return isTried && cancellation === "unknown" ? "unknown" : "alreadyCanceled";
    }
    if (isTried || !isPendingJob(state)) return "finished";
    message = { queue: place.queue, partition, offset };
  }
}

async function cancelMessage(
  core: ClientCore,
  place: MessagePlace,
  options: WaitOptions,
  precondition?: MessagePrecondition,
): Promise<Cancellation> {
  // The token lets the cluster recognize a retry of this request. 0 would mean none.
  const token = 1 + Math.floor(core.runtime.random() * 2 ** 48);
  const sentMs = core.nowMs;
  let isRetry = false;
  const { outcome, isUncertain } = await withFreshQueue(core, place.queue, async () => {
    const { what, shard, partitionId, offset } = await locateMessage(
      core,
      place,
      "cancel",
      options,
      precondition,
    );
    const request = { kind: "cancelJob", partitionId, offset, token } as const;
    return await core.shards.request(what, request, options, shard, {
      retriedInDoubt: () => isRetry = true,
      moved: () => core.queues.evict(place.queue),
    });
  });
  if (outcome === "waiting") return "canceledWaiting";
  if (outcome === "running") return "canceledRunning";
  if (outcome === "alreadyCanceled") return outcome;
  const mayBeForgotten = isUncertain || core.nowMs - sentMs >= CANCELLATION_BOUNDS.retentionMs;
  return isRetry && mayBeForgotten ? "unknown" : "finished";
}
