/**
 * Requests and replies about job batches.
 *
 * @module
 */

import {
  type BatchFailureRule,
  JOB_BATCH_STATES,
  type JobBatchInfo,
} from "../../queue/format/job_batch.ts";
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

const failureRule: Reader<BatchFailureRule> = word("continue", "cancel");
const headers: Reader<Record<string, string>> = mapOf(text);

export const jobBatchInfo: Reader<JobBatchInfo> = record({
  offset: uint,
  state: word(...JOB_BATCH_STATES),
  onFailure: failureRule,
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

const name = { partitionId: u32, offset: uint };
/** With a `token`, a batch that has another one is not found. */
const nameOrTicket = { ...name, "token?": text };
const needs = { needs: "jobBatches" } as const;

export const jobBatchRequests = {
  /** Stores a held completion job. A retry with the same token returns the same batch. */
  createBatch: [
    112,
    {
      partitionId: u32,
      /** 32 random lowercase hex digits. */
      token: text,
      /** The deduplication key. Only for partition 0 of a queue. */
      "unique?": text,
      onFailure: failureRule,
      expiresInMs: uint,
      body: bytes,
      headers,
      priority: uint,
    },
    "batchReply",
    needs,
  ],
  /** States how many members were published. */
  sealBatch: [113, { ...name, token: text, count: uint }, "batchReply", needs],
  cancelBatch: [114, nameOrTicket, "batchReply", needs],
  findBatch: [115, nameOrTicket, "batchReply", "reads", needs],
  /** Lists a page of the batches from `fromOffset` on, oldest first. */
  listBatches: [
    116,
    { partitionId: u32, fromOffset: uint, unfinished: boolean },
    "batchList",
    "reads",
    needs,
  ],
} as const;

export const jobBatchReplies = {
  batchReply: [175, { batch: jobBatchInfo, "duplicate?": boolean }],
  batchList: [176, { batches: [jobBatchInfo], "nextOffset?": uint }],
} as const;
