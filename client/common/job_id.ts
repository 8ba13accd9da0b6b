/**
 * Job ids: a message id, or `QUEUE/jobs/ID` for an id that the publisher has chosen.
 *
 * @module
 */

import { CUSTOM_ID_HEADER, customIdProblem } from "../../format/job_record.ts";
import { showValue } from "../../lib/runtime/realms.ts";
import {
  argumentTypeError,
  checkHeaders,
  type MessageHeaders,
  withoutJobId,
} from "../../lib/wire/mod.ts";
import { formatMessageId, type MessagePlace, parseMessageId } from "./message_id.ts";

/** A job, by the id that its publisher has chosen. */
export interface CustomJob {
  readonly queue: string;
  readonly customId: string;
  /** The message of an earlier job with the id, which is not the one that is meant. */
  readonly newerThan?: MessagePlace & { readonly finishedAtMs: number };
}

/** The parts of a job id. */
export type JobTarget = MessagePlace | CustomJob;

export function formatJobId(job: JobTarget): string {
  return "customId" in job ? `${job.queue}/jobs/${job.customId}` : formatMessageId(job);
}

export function parseJobId(id: string): JobTarget | undefined {
  const [, queue, customId] = /^(.+)\/jobs\/([^/]+)$/su.exec(id) ?? [];
  if (queue === undefined || customId === undefined) return parseMessageId(id);
  return customIdProblem(customId) === undefined ? { queue, customId } : undefined;
}

/**
 * Parses a job id, or throws a `TypeError`.
 *
 * @param queue The queue that the job must be in. A custom id then needs no prefix.
 */
export function jobTarget(given: string | number, queue?: string): JobTarget {
  const id = Number.isSafeInteger(given) ? String(given) : given;
  const isBare = queue !== undefined && typeof id === "string" && !id.includes("/");
  const job = typeof id === "string" ? parseJobId(isBare ? `${queue}/jobs/${id}` : id) : undefined;
  if (job !== undefined && (queue ?? job.queue) === job.queue) return job;
  const prefix = queue ?? "QUEUE";
  throw argumentTypeError(
    `Cannot find job ${JSON.stringify(id)}: invalid id, expected ${prefix}/PARTITION/OFFSET, ` +
      `or ${prefix}/jobs/ID for the jobId of a publish`,
  );
}

/** Excludes an earlier job from those that a custom id names, or throws a `TypeError`. */
export function withNewerThan(
  job: JobTarget,
  previous: string | { readonly messageId: string; readonly finishedAtMs?: number } | undefined,
): JobTarget {
  if (previous === undefined) return job;
  const { messageId, finishedAtMs = 0 } = typeof previous === "string"
    ? { messageId: previous }
    : { ...previous };
  const place = typeof messageId === "string" ? parseMessageId(messageId) : undefined;
  if ("customId" in job && place?.queue === job.queue) {
    return { ...job, newerThan: { ...place, finishedAtMs } };
  }
  throw argumentTypeError(
    `Cannot wait for a job newer than ${
      showValue(messageId ?? previous)
    }: it must be the status or messageId ` +
      `of an earlier job with the same custom id, ${job.queue}/PARTITION/OFFSET`,
  );
}

/**
 * The headers of a new job: without the ids of the job that they may be copied from, and with its
 * own `jobId`, if it has one. Throws a `TypeError` if that is invalid.
 */
export function withJobId(
  headers: MessageHeaders | undefined,
  jobId?: string | number | null,
): MessageHeaders | undefined {
  const copied = headers && withoutJobId(headers);
  // A database row has `null` for an absent value.
  const id = jobId === undefined || jobId === null ? undefined : validCustomId(jobId);
  if (id !== undefined) return { ...checkHeaders(copied ?? {}), [CUSTOM_ID_HEADER]: id };
  if (copied?.[CUSTOM_ID_HEADER] === undefined) return copied;
  const { [CUSTOM_ID_HEADER]: _, ...others } = copied;
  return others;
}

/** Why a value cannot be the `jobId` of a publish, if it cannot. */
export function jobIdProblem(jobId: unknown): string | undefined {
  return typeof jobId === "string" || Number.isSafeInteger(jobId)
    ? customIdProblem(withoutQueue(String(jobId)))
    : `invalid job id of type ${typeof jobId}: use a string or an integer`;
}

/** A handler passes `job.jobId` on, which is `QUEUE/jobs/ID`. */
function withoutQueue(jobId: string): string {
  const job = parseJobId(jobId);
  return job !== undefined && "customId" in job ? job.customId : jobId;
}

function validCustomId(jobId: string | number): string {
  const problem = jobIdProblem(jobId);
  if (problem !== undefined) throw argumentTypeError(`Cannot publish with an ${problem}`);
  return withoutQueue(String(jobId));
}
