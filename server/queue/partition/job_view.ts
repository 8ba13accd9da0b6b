/**
 * Reads the status of a job from a partition's tables.
 *
 * @module
 */

import { type JobEnding, type JobNote, jobOrigin } from "../../../format/job_record.ts";
import type { FoundJob, JobState, LocatedJob } from "../../../format/job_status.ts";
import { ANY_PUBLISHER } from "../../../format/users.ts";
import { replacementId } from "../features/debounce.ts";
import { isFailure } from "../features/job_table.ts";
import { JOBS } from "../features/jobs.ts";
import { LIVE_IDS } from "../features/live_ids.ts";
import type { Lifecycle, LifecycleState } from "./lifecycle.ts";

const LIVE_STATES: { readonly [State in LifecycleState]: JobState } = {
  ready: "waiting",
  delayed: "delayed",
  gated: "delayed",
  parked: "failed",
  reserved: "running",
  leased: "running",
};

const STATES: { readonly [Ending in JobEnding]: JobState } = {
  acked: "completed",
  forwarded: "completed",
  maxDeliveries: "failed",
  rejected: "failed",
  expired: "failed",
  overflow: "failed",
  canceled: "canceled",
  discarded: "expired",
  dropped: "dropped",
  removed: "removed",
  replaced: "replaced",
};

/**
 * Finds a job, or the message that a redrive has created for it. Times are in log time.
 *
 * @param home The number of the partition that the job was published to.
 */
export function findJob(
  lifecycle: Lifecycle,
  firstOffset: number,
  home: number = lifecycle.identity.number,
  followsRedrives = true,
): LocatedJob {
  const { identity, messages } = lifecycle;
  const jobs = lifecycle.features.get(JOBS);
  const { number, settings: { resultTtlMs } } = identity;
  const linked = followsRedrives ? jobs?.linkOf(jobOrigin(home, firstOffset)) : undefined;
  const offset = linked ?? firstOffset;
  const head = { offset, resultTtlMs, attempts: 0 };
  if (linked === undefined && (home !== number || !messages.wasPublished(offset))) {
    return { ...head, state: "unknown" };
  }
  const liveState = lifecycle.stateOf(offset);
  if (liveState !== undefined) {
    const attempts = messages.deliveryCountOf(offset);
    const state = LIVE_STATES[liveState];
    const live = { ...head, attempts, ...detailsOf(jobs?.noteOf(offset)), state };
    return state === "delayed" ? { ...live, dueAtMs: messages.table.dueMsOf(offset)! } : live;
  }
  const record = jobs?.recordOf(offset);
  if (record === undefined) return { ...head, state: "unrecorded" };
  const { ending, attempts, endedMs, result } = record;
  return {
    ...head,
    state: STATES[ending],
    attempts,
    finishedAtMs: endedMs,
    ...detailsOf(record),
    ...(!(result instanceof Uint8Array)
      ? { storedResult: result }
      : ending === "replaced"
      ? { replacedBy: replacementId(identity, new TextDecoder().decode(result)) }
      : result.length > 0 && { result }),
  };
}

/** How many of the newest records with one custom id are compared. A schedule can have millions. */
const COMPARED_MAX = 1_000;

/** @param reader The only publisher whose jobs the client may read; absent if it may read all. */
export function isHidden(lifecycle: Lifecycle, offset: number, reader?: number): boolean {
  if (reader === undefined) return false;
  const publisher = lifecycle.publisherOf(offset);
  return publisher !== ANY_PUBLISHER && publisher !== reader;
}

/** Finds the newest unfinished job with a custom id, or else the last to finish. */
export function findCustomJob(
  lifecycle: Lifecycle,
  customId: string,
  reader?: number,
): LocatedJob {
  const { features } = lifecycle;
  const offsets = [features.get(LIVE_IDS)?.ids, features.get(JOBS)]
    .flatMap((ids) => ids?.offsetsOf(customId) ?? [])
    .filter((offset) => !isHidden(lifecycle, offset, reader));
  const pending = offsets.findLast((offset) => !lifecycle.isSettled(offset));
  if (pending !== undefined) return findJob(lifecycle, pending);
  if (offsets.length > 0) {
    return offsets.slice(-COMPARED_MAX).map((offset) => findJob(lifecycle, offset))
      .reduce((last, one) =>
        (last.finishedAtMs ?? 0) > (one.finishedAtMs ?? Infinity) ? last : one
      );
  }
  const { resultTtlMs } = lifecycle.identity.settings;
  return { offset: 0, resultTtlMs, attempts: 0, state: "unknown" };
}

function detailsOf(
  { error, progress, ending }: JobNote = {},
): Pick<FoundJob, "error" | "progress" | "reason"> {
  return {
    ...(error === undefined ? {} : { error }),
    ...(progress === undefined ? {} : { progress }),
    ...(ending !== undefined && isFailure(ending) ? { reason: ending } : {}),
  };
}
