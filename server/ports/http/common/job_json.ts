/**
 * The JSON form of a job's status, for the HTTP API and the command line.
 *
 * @module
 */

import {
  formatMessageId,
  type JobStatus,
  type KeyBlockReport,
  parseMessageId,
} from "../../../../client/mod.ts";
import { JOB_STATES, type ListedJob } from "../../../../format/job_status.ts";
import { jobAttempt, listedJob } from "../../../../lib/wire/messages/job_messages.ts";
import { DEATH_REASONS } from "../../../../lib/wire/mod.ts";
import {
  annotate,
  boolean,
  fieldsOf,
  named,
  openEnum,
  pick,
  type Reader,
  type Serializable,
  text,
  timestamp,
  timestamped,
  typed,
  type TypeOf,
  uint,
  withTimestamps,
  word,
} from "./json_schema.ts";

/** Any JSON value. */
export const anyJson: Reader<unknown> = typed({}, (value) => value);

export const blockShape = annotate({
  by: openEnum<KeyBlockReport["by"] | "queueRate" | "keyCooldown" | "queueCooldown">(),
  "id?": annotate(text, "The message that it waits for."),
  "until?": timestamp,
}, "Why a ready message waits: for another message with its key, a rate limit or a cooldown.");

export function blockJson(
  { queue, partition }: { readonly queue: string; readonly partition: number },
  block: KeyBlockReport,
): TypeOf<typeof blockShape> {
  return {
    by: block.by !== "rate"
      ? block.by
      : block.isCooldown
      ? block.ofQueue ? "queueCooldown" : "keyCooldown"
      : block.ofQueue
      ? "queueRate"
      : "rate",
    ...("offset" in block
      ? { id: formatMessageId({ queue, partition, offset: block.offset }) }
      : {}),
    ...("untilMs" in block ? { until: new Date(block.untilMs).toISOString() } : {}),
  };
}

const jobFields = {
  id: text,
  "jobId?": annotate(text, "QUEUE/jobs/ID, if its publisher chose a job id."),
  state: word(...JOB_STATES),
  messageId: annotate(text, "The id of its newest message. It differs from id after a redrive."),
  attempts: annotate(uint, "The number of deliveries. A redrive restarts it at 0."),
  "error?": annotate(text, "The reason of its last failed attempt."),
  "reason?": annotate(word(...DEATH_REASONS), "Why it was dead-lettered."),
  "replacedBy?": annotate(text, "The id of the job that replaced it, by debouncing."),
  "progress?": anyJson,
  hasResult: annotate(boolean, "Whether its ack had a result, which may be empty."),
  "result?": anyJson,
  "resultError?": annotate(text, "Why the return value of its handler could not be stored."),
  "resultBase64?": annotate(text, "A binary result."),
  "dueAt?": timestamp,
  "startedAt?": annotate(timestamp, "When the running attempt began."),
  "finishedAt?": timestamp,
};

export type Job = TypeOf<typeof jobShape>;
export const jobShape = named(
  "Job",
  {
    ...jobFields,
    "checkpoint?": annotate(anyJson, "The last checkpoint of an unfinished job."),
    "block?": blockShape,
    "attemptHistory?": annotate(
      [timestamped(jobAttempt)],
      "Its last 100 attempts in the queue's history.",
    ),
  },
  "The status of a job. checkpoint, block and attemptHistory need details=true and the permission consume.",
);

export const batchMemberShape = named("BatchMember", {
  ...jobFields,
  state: annotate(
    word(...JOB_STATES, "unrecorded"),
    "unrecorded: it has finished, and its record has expired.",
  ),
});

export type ListedJobJson = TypeOf<typeof listedJobShape>;
export const listedJobShape = named("ListedJob", {
  ...fieldsOf(timestamped(listedJob), {
    messageId: "The id of its current message, or of its dead letter if it failed.",
    startedAt: "When its running or last attempt began.",
    durationMs: "How long that attempt took, or has taken so far.",
    bodyPreview: "The first 200 characters of its body.",
    resultPreview: "The first 200 characters of its result.",
  }),
  ...pick(jobFields, "jobId", "attempts", "progress", "error", "reason"),
});

/** The progress is user data, so fields that look like times are not converted there. */
export function listedJobJson({ progress, ...job }: ListedJob): Serializable<ListedJobJson> {
  return { ...withTimestamps(job), progress };
}

export function jobJson<State>(
  status: Omit<JobStatus, "state"> & { readonly state: State },
): Serializable<Omit<Job, "state">> & { readonly state: State } {
  const { result, dueAtMs, startedAtMs, finishedAtMs, block, attemptHistory, ...job } = status;
  return {
    ...job,
    ...(result instanceof Uint8Array ? { resultBase64: result.toBase64() } : { result }),
    ...(dueAtMs === undefined ? {} : { dueAt: new Date(dueAtMs).toISOString() }),
    ...(startedAtMs === undefined ? {} : { startedAt: new Date(startedAtMs).toISOString() }),
    ...(finishedAtMs === undefined ? {} : { finishedAt: new Date(finishedAtMs).toISOString() }),
    ...block && { block: blockJson(parseMessageId(job.messageId)!, block) },
    ...attemptHistory && { attemptHistory: withTimestamps(attemptHistory) },
  };
}
