/**
 * The JSON form of a job's status, for the HTTP API and the command line.
 *
 * @module
 */

import type { JobStatus } from "../../../../client/mod.ts";
import { JOB_STATES } from "../../../../format/job_status.ts";
import { DEATH_REASONS } from "../../../../lib/wire/mod.ts";
import {
  annotate,
  boolean,
  named,
  type Reader,
  type Serializable,
  text,
  timestamp,
  typed,
  type TypeOf,
  uint,
  word,
} from "./json_schema.ts";

/** Any JSON value. */
export const anyJson: Reader<unknown> = typed({}, (value) => value);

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
  "resultBase64?": annotate(text, "A binary result."),
  "dueAt?": timestamp,
  "startedAt?": annotate(timestamp, "When the running attempt began."),
  "finishedAt?": timestamp,
};

export type Job = TypeOf<typeof jobShape>;
export const jobShape = named("Job", jobFields);

export const batchMemberShape = named("BatchMember", {
  ...jobFields,
  state: annotate(
    word(...JOB_STATES, "unrecorded"),
    "unrecorded: it has finished, and its record has expired.",
  ),
});

export function jobJson<State>(
  { result, dueAtMs, startedAtMs, finishedAtMs, ...job }: Omit<JobStatus, "state"> & {
    readonly state: State;
  },
): Serializable<Omit<Job, "state">> & { readonly state: State } {
  return {
    ...job,
    ...(result instanceof Uint8Array ? { resultBase64: result.toBase64() } : { result }),
    ...(dueAtMs === undefined ? {} : { dueAt: new Date(dueAtMs).toISOString() }),
    ...(startedAtMs === undefined ? {} : { startedAt: new Date(startedAtMs).toISOString() }),
    ...(finishedAtMs === undefined ? {} : { finishedAt: new Date(finishedAtMs).toISOString() }),
  };
}
