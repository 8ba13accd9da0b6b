/**
 * Requests and replies about job batches.
 *
 * @module
 */

import {
  BATCH_FAILURE_RULES,
  type BatchReport,
  JOB_BATCH_STATES,
  type MemberPlace,
} from "../../../format/job_batch.ts";
import {
  boolean,
  bytes,
  mapOf,
  type Reader,
  record,
  text,
  u32,
  uint,
  word,
} from "../format/readers.ts";
import { foundJob } from "./job_messages.ts";

type RuleFields = {
  readonly onFailure: Reader<"continue" | "cancel">;
  readonly "rule?": Reader<typeof BATCH_FAILURE_RULES[number]>;
};

const rules: RuleFields = {
  onFailure: word("continue", "cancel"),
  "rule?": word(...BATCH_FAILURE_RULES),
};
const headers: Reader<Record<string, string>> = mapOf(text);

export const jobBatchInfo: Reader<BatchReport> = record({
  offset: uint,
  state: word(...JOB_BATCH_STATES),
  ...rules,
  total: uint,
  pending: uint,
  succeeded: uint,
  failed: uint,
  canceled: uint,
  skipped: uint,
  createdAtMs: uint,
  expiresAtMs: uint,
  "finishedAtMs?": uint,
  "reason?": text,
});

const memberPlace: Reader<MemberPlace> = record({ source: text, queue: text, partition: uint });

const name = { partitionId: u32, offset: uint };
/** With a `token`, a batch that has another one is not found. */
const nameOrTicket = { ...name, "token?": text };
export const jobBatchRequests = {
  /** Stores a gated completion job. A retry with the same token returns the same batch. */
  createBatch: [
    112,
    {
      partitionId: u32,
      /** 32 random lowercase hex digits. */
      token: text,
      /** The deduplication key. Only for partition 0 of a queue. */
      "unique?": text,
      ...rules,
      expiresInMs: uint,
      body: bytes,
      headers,
      priority: uint,
    },
    "batchReply",
  ],
  /** States how many members were published. */
  sealBatch: [113, { ...name, token: text, count: uint }, "batchReply"],
  cancelBatch: [114, nameOrTicket, "batchReply"],
  findBatch: [115, nameOrTicket, "batchReply", "reads"],
  /** Lists a page of the batches from `fromOffset` on, oldest first. */
  listBatches: [
    116,
    { partitionId: u32, fromOffset: uint, unfinished: boolean },
    "batchList",
    "reads",
  ],
  /** Lists the partitions that have had members of a batch, in order of their first report. */
  listMemberPlaces: [117, nameOrTicket, "memberPlaces", "reads"],
  /** Lists a page of a batch's members in one of those partitions, by ascending offset. */
  listBatchMembers: [
    118,
    {
      partitionId: u32,
      /** The batch id. */
      batch: text,
      /** From `memberPlaces`. */
      source: text,
      fromOffset: uint,
      limit: uint,
    },
    "memberList",
    "reads",
  ],
} as const;

export const jobBatchReplies = {
  batchReply: [175, { batch: jobBatchInfo, "duplicate?": boolean }],
  batchList: [176, { batches: [jobBatchInfo], "nextOffset?": uint }],
  /** `queue` is empty if that queue was not restored with the batch. */
  memberPlaces: [177, { places: [memberPlace] }],
  memberList: [173, { members: [foundJob], "nextOffset?": uint }],
} as const;
