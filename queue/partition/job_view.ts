/**
 * Reads the status of a job from a partition's tables.
 *
 * @module
 */

import { type JobEnding, type JobNote, jobOrigin } from "../format/job_record.ts";
import type { FoundJob, JobState } from "../format/job_status.ts";
import type { PartitionIdentity } from "../format/queue_info.ts";
import type { Messages } from "../messages/messages.ts";
import { NO_SLOT } from "../structures/slot_index.ts";
import { isFailure, type JobTable } from "../features/job_table.ts";
import { replacementId } from "./debounce.ts";
import { PARKED_DUE_MS } from "../features/parked_messages.ts";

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
  identity: PartitionIdentity,
  messages: Messages,
  jobs: JobTable | undefined,
  firstOffset: number,
  home: number = identity.number,
  followsRedrives = true,
): FoundJob {
  const { number, settings: { resultTtlMs } } = identity;
  const linked = followsRedrives ? jobs?.linkOf(jobOrigin(home, firstOffset)) : undefined;
  const offset = linked ?? firstOffset;
  const head = { offset, resultTtlMs, attempts: 0 };
  if (linked === undefined && (home !== number || !messages.wasPublished(offset))) {
    return { ...head, state: "unknown" };
  }
  if (messages.has(offset)) {
    const attempts = messages.deliveryCountOf(offset);
    const live = { ...head, attempts, ...detailsOf(jobs?.noteOf(offset)) };
    if (messages.leaseOf(offset) !== NO_SLOT) return { ...live, state: "running" };
    const dueAtMs = messages.table.dueMsOf(offset);
    if (dueAtMs === undefined) return { ...live, state: "waiting" };
    if (dueAtMs === PARKED_DUE_MS) return { ...live, state: "failed" };
    return { ...live, state: "delayed", dueAtMs };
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
    ...(ending === "replaced"
      ? { replacedBy: replacementId(identity, new TextDecoder().decode(result)) }
      : result.length > 0 && { result }),
  };
}

/** Finds the newest unfinished job with a custom id, or else the newest finished one. */
export function findCustomJob(
  identity: PartitionIdentity,
  messages: Messages,
  jobs: JobTable | undefined,
  customId: string,
): FoundJob {
  let [newest, pending] = [-1, -1];
  for (newest of jobs?.offsetsOf(customId) ?? []) {
    if (messages.has(newest) && messages.table.dueMsOf(newest) !== PARKED_DUE_MS) pending = newest;
  }
  if (newest >= 0) return findJob(identity, messages, jobs, pending >= 0 ? pending : newest);
  return { offset: 0, resultTtlMs: identity.settings.resultTtlMs, attempts: 0, state: "unknown" };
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
