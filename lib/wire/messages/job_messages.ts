/**
 * Jobs by their ids: status, waiting, progress, checkpoints and cooldowns. Results travel with acks
 * (`job_results.ts`).
 *
 * @module
 */

import {
  type FoundJob,
  JOB_LIST_STATES,
  JOB_STATES,
  type JobAttempt,
  type JobListState,
  type JobSettings,
  type ListedJob,
} from "../../../format/job_status.ts";
import {
  boolean,
  bytes,
  type Reader,
  record,
  text,
  type TypeOf,
  u32,
  uint,
  uintTo,
  word,
} from "../format/readers.ts";
import { keyBlock, type KeyBlockReport } from "./inspect_messages.ts";
import { deathReason } from "./redrive_messages.ts";
import { QUEUE_SETTINGS } from "../../../format/settings.ts";

export const jobSettings: Reader<JobSettings> = record({
  maxDeliveries: uint,
  resultBytesMax: uint,
  "storedBytesMax?": uint,
});

const partitionNumber: Reader<number> = uintTo(QUEUE_SETTINGS.partitions.max - 1);

export const jobAttempt: Reader<JobAttempt> = record({
  attempt: uint,
  // A newer broker may send other outcomes.
  outcome: text as Reader<JobAttempt["outcome"]>,
  "startedAtMs?": uint,
  "finishedAtMs?": uint,
  "error?": text,
});

/** A job, with the fields that `withDetails` requests. */
export interface DetailedJob extends FoundJob {
  /** JSON. */
  readonly checkpoint?: string;
  readonly block?: KeyBlockReport;
  readonly attemptHistory?: readonly JobAttempt[];
}

export const foundJob: Reader<DetailedJob> = record({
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
  "startedAtMs?": uint,
  "customId?": text,
  "origin?": uint,
  "checkpoint?": text,
  "block?": keyBlock,
  "attemptHistory?": [jobAttempt],
});

const listState: Reader<JobListState> = word(...JOB_LIST_STATES);

/** The progress is JSON. */
export const listedJob: Reader<ListedJob<string>> = record({
  id: text,
  messageId: text,
  "jobId?": text,
  state: listState,
  "key?": text,
  "batchId?": text,
  attempts: uint,
  "publishedAtMs?": uint,
  "dueAtMs?": uint,
  "startedAtMs?": uint,
  "finishedAtMs?": uint,
  "durationMs?": uint,
  "progress?": text,
  "error?": text,
  "reason?": deathReason,
  "bodyPreview?": text,
  "resultPreview?": text,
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
      /** Adds its checkpoint, block and attempts, for a user who may consume. */
      "withDetails?": boolean,
      /** Needs the permission to cancel instead, and omits the job's error, progress and result. */
      "toCancel?": boolean,
    },
    "jobFound",
    "reads",
  ],
  /** Like `findJob`, for the newest job of the partition that has an id chosen by its publisher. */
  findCustomJob: [
    102,
    { partitionId: u32, customId: text, "waitMs?": uint, "withDetails?": boolean },
    "jobFound",
    "reads",
  ],
  /**
   * Lists the jobs of a partition that are in one state. For `failed`, send it to a dead-letter
   * queue.
   */
  listJobs: [
    40,
    {
      partitionId: u32,
      state: listState,
      isNewestFirst: boolean,
      count: uint,
      /** The offset of the newest job to include. Without it, the response has only its value. */
      "last?": uint,
      /** Continues after this offset: that of a listed job, or the `after` of a response. */
      "after?": uint,
      "key?": text,
      "customId?": text,
      "batchId?": text,
      "fromMs?": uint,
      "toMs?": uint,
      /** For `failed`: only the dead letters of this queue. */
      "diedIn?": text,
    },
    "jobsListed",
    "reads",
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
  ],
  /**
   * Replaces the checkpoint of a leased job. Its next deliveries have the header
   * `flowmq-checkpoint`.
   */
  saveCheckpoint: [
    103,
    {
      partitionId: u32,
      /** Absent for sessionless leases. */
      "sessionId?": uint,
      consumerId: u32,
      offset: uint,
      deliveryCount: uint,
      /** A checkpoint does not replace one of the same delivery that has a higher number. */
      sequence: uint,
      /** JSON of up to 65,536 bytes. */
      value: bytes,
    },
    "progressReported",
  ],
  /** Pauses the deliveries of a key, or else of the partition. It never shortens a cooldown. */
  setCooldown: [
    104,
    {
      partitionId: u32,
      "key?": text,
      /** More than a day counts as a day. */
      forMs: uint,
      /** A message of the key. The request fails if the cooldown would not hold it back. */
      "offset?": uint,
    },
    "cooldownSet",
  ],
  /** Ends the cooldown of a key, or else all cooldowns of the partition. */
  liftCooldowns: [106, { partitionId: u32, "key?": text }, "cooldownsLifted"],
  /** Asks shard 0 whether any shard may have a job with a custom id in transit to a queue. */
  findJobInTransit: [
    127,
    { queue: text, customId: text },
    "jobInTransit",
    "reads",
  ],
  /** The same for one shard, and any of several queues and topics. Shard 0 sends it. */
  searchTransit: [
    88,
    { targets: [text], customId: text },
    "jobInTransit",
    "reads",
  ],
} as const;

export const jobReplies = {
  jobFound: [170, foundJob],
  /**
   * `after` is absent at the end. `isPartial` is set if the filters stopped at their scan limit.
   */
  jobsListed: [151, { jobs: [listedJob], "last?": uint, "after?": uint, "isPartial?": boolean }],
  /** One byte per job: its status, as in `settled`. */
  progressReported: [171, { statuses: bytes, term: uint, index: uint }],
  /** When the cooldown ends. */
  cooldownSet: [146, { untilMs: uint }],
  cooldownsLifted: [147, { count: uint }],
  /** It is also set if more messages are in transit than the shard has searched yet. */
  jobInTransit: [150, { mayBeInTransit: boolean }],
} as const;

export type ListJobsQuery = TypeOf<(typeof jobRequests)["listJobs"][1]>;
export type JobsListed = TypeOf<(typeof jobReplies)["jobsListed"][1]>;
