/**
 * Creates, inspects and cancels job batches.
 *
 * @module
 */

import {
  type BatchStatus,
  cancelBatch,
  createBatch,
  type CreateBatchOptions,
  findBatch,
  listBatches,
  type ListBatchesOptions,
  waitForBatch,
} from "./batches/batch_requests.ts";
import { blockedJobs } from "./manage/blocked_members.ts";
import type { ClientCore } from "./cluster/core.ts";
import type { WaitOptions } from "./common/options.ts";
import { JobBatch } from "./job_batch.ts";
import {
  type BatchMember,
  batchMembers,
  type BatchMembersOptions,
} from "./batches/batch_members.ts";
import type { Queue } from "./queue.ts";
import type { MessageBody } from "./typed/message_body.ts";

/** Manages job batches; see `Client.batches`. */
export interface JobBatches {
  /**
   * Creates a job batch: a group of jobs, and a completion job that runs once when they have all
   * succeeded.
   *
   * @param options The completion job, deduplication key, rule for failed members, and expiry.
   * @returns The batch. Unless it is a `duplicate`, add its members, and then seal it.
   * @throws {FlowMQError} with code `limitReached` when the shard has too many batches.
   * @throws {RequestTimeoutError} when the request times out. If the batch was created, it expires,
   *   unless a retry with the same `unique` key replaces it.
   *
   * @example Usage
   * ```ts ignore
   * const batch = await client.batches.create({ completion: { queue: "albums", body: { album: 7 } } });
   * await Promise.all(photos.map((photo) => batch.add("thumbnails", photo)));
   * await batch.seal();
   * ```
   */
  create(options: CreateBatchOptions): Promise<JobBatch>;

  /**
   * Returns a handle for a batch that another process has created, without contacting the cluster.
   *
   * @param ticket The `ticket` of the batch.
   * @returns The batch. Its `seal()` needs the total `count`.
   * @throws {TypeError} when the string is not a ticket.
   */
  open(ticket: string): JobBatch;

  /**
   * Returns the state and counts of a job batch. In a handler:
   * `client.batches.status(job.batchId!)`.
   *
   * @param id The batch id, or its ticket, whose secret is then checked.
   * @param options Timeout and abort signal.
   * @returns The status.
   * @throws {FlowMQError} with code `batchNotFound` when there is no such batch, or no longer.
   * @throws {QueueNotFoundError} when the completion queue does not exist.
   */
  status(id: string, options?: WaitOptions): Promise<BatchStatus>;

  /**
   * Pages through the members of a job batch, with their states, results and errors. A redriven
   * member has its new outcome. Members that were deduplicated on arrival are not listed.
   *
   * @param id The batch id, or its ticket, whose secret is then checked.
   * @param options A queue, a starting point, a limit, and the timeout and abort signal.
   * @returns The members, ordered by queue, partition and offset.
   * @throws {FlowMQError} with code `batchNotFound`. On reaching a queue: with code `noJobRecords`
   *   if it keeps none, `jobRecordExpired` if it no longer has those of the batch, or
   *   `permissionDenied` if the user may not read its jobs.
   *
   * @example Usage
   * ```ts ignore
   * for await (const { id, state, result, error } of client.batches.members(job.batchId!)) {
   *   console.log(id, state === "completed" ? result : error);
   * }
   * ```
   */
  members(
    id: string,
    options?: BatchMembersOptions,
  ): AsyncGenerator<BatchMember, void, undefined>;

  /**
   * Lists the job batches of a completion queue.
   *
   * @param queue The queue of their completion jobs.
   * @param options A filter, and the timeout for each request.
   * @returns The batches, oldest first.
   * @throws {QueueNotFoundError} when the queue does not exist.
   */
  list(queue: string, options?: ListBatchesOptions): Promise<BatchStatus[]>;

  /**
   * Waits until a job batch has completed. Its completion job may still run.
   *
   * @param id The batch id, or its ticket, whose secret is then checked.
   * @param options An abort signal, and a timeout for the whole wait. There is none by default.
   * @returns The final status.
   * @throws {BatchFailedError} when the batch ends in any other state, or must fail while blocked
   *   keys hold up its remaining members. Its `batch` is the status.
   * @throws The same errors as {@linkcode status}.
   */
  wait(id: string, options?: WaitOptions): Promise<BatchStatus>;

  /**
   * Cancels a job batch. Its completion job is dead-lettered, and the cluster cancels its waiting
   * and running members shortly afterward. Idempotent.
   *
   * @param id The batch id, or its ticket, whose secret is then checked.
   * @param options Timeout and abort signal.
   * @returns The status: `canceled`, unless the batch had finished in another state.
   * @throws The same errors as {@linkcode status}.
   */
  cancel(id: string, options?: WaitOptions): Promise<BatchStatus>;
}

export function jobBatches(
  core: ClientCore,
  queueOf: (name: string) => Queue<unknown, MessageBody>,
): JobBatches {
  return {
    create: async (options) => new JobBatch(core, queueOf, await createBatch(core, options), true),
    open: (ticket) => new JobBatch(core, queueOf, { ticket }, false),
    status: async (id, options = {}) => await findBatch(core, id, options),
    members: (id, options = {}) => batchMembers(core, id, options),
    list: async (queue, options = {}) => await listBatches(core, queue, options),
    wait: async (id, options = {}) => await waitForBatch(core, id, options, blockedJobs),
    cancel: async (id, options = {}) => await cancelBatch(core, id, options),
  };
}
