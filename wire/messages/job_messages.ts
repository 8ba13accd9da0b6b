/**
 * Jobs by their ids: status, waiting and progress. Results travel with acks (`job_results.ts`).
 *
 * @module
 */

import { type FoundJob, JOB_STATES, type JobSettings } from "../../queue/format/job_status.ts";
import { bytes, type Reader, record, text, u32, uint, uintTo, word } from "../format/readers.ts";
import { deathReason } from "./redrive_messages.ts";
import { QUEUE_SETTINGS } from "../../queue/format/settings.ts";

export const jobSettings: Reader<JobSettings> = record({
  maxDeliveries: uint,
  resultBytesMax: uint,
});

const partitionNumber: Reader<number> = uintTo(QUEUE_SETTINGS.partitions.max - 1);

export const foundJob: Reader<FoundJob> = record({
  state: word(...JOB_STATES, "unknown", "unrecorded"),
  offset: uint,
  attempts: uint,
  resultTtlMs: uint,
  "error?": text,
  "reason?": deathReason,
  "progress?": text,
  "result?": bytes,
  "dueAtMs?": uint,
  "replacedBy?": text,
  "finishedAtMs?": uint,
});

export const jobRequests = {
  /** Reads the status of a job. If it was redriven, that is the status of its newest message. */
  findJob: [
    100,
    {
      partitionId: u32,
      offset: uint,
      /** The number of the partition that the job was published to, if it is not this one. */
      "home?": partitionNumber,
      /** Long-polls until the job has finished, if its queue keeps job records. */
      "waitMs?": uint,
    },
    "jobFound",
    "reads",
    { needs: "jobRecords" },
  ],
  /** Like `findJob`, for the newest job of the partition that has an id chosen by its publisher. */
  findCustomJob: [
    102,
    { partitionId: u32, customId: text, "waitMs?": uint },
    "jobFound",
    "reads",
    { needs: "customJobIds" },
  ],
  /** Stores the progress of leased jobs. */
  reportProgress: [
    101,
    {
      partitionId: u32,
      /** Absent for sessionless leases. */
      "sessionId?": uint,
      consumerId: u32,
      offsets: [uint],
      deliveryCounts: [uint],
      /** JSON of up to 1,024 bytes each. */
      values: [text],
    },
    "progressReported",
    { needs: "jobRecords" },
  ],
} as const;

export const jobReplies = {
  jobFound: [170, foundJob],
  /** One byte per job: its status, as in `settled`. */
  progressReported: [171, { statuses: bytes, term: uint, index: uint }],
} as const;
