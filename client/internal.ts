/**
 * The client's internals that the HTTP port, the AMQP port and the command line use. They import
 * only this file and `mod.ts`. It is not part of the public API.
 *
 * Every command loads it at startup, so export only what those folders need.
 *
 * @module
 */

export { coreOf, hostOf, invalidateQueue } from "./client.ts";
export type { Connection } from "./cluster/connection.ts";
export type { ClientCore } from "./cluster/core.ts";
export {
  type PartitionLocation,
  requestEachShard,
  requestPartition,
} from "./cluster/partitions.ts";
export type { ClientPart } from "./cluster/parts.ts";
export { deleteQueueIf } from "./cluster/queue_deletion.ts";
export { QueueWatch } from "./cluster/queue_watch.ts";
export { parseServer } from "./cluster/servers.ts";
export { createTemporaryQueue, ownerChecked, ownsQueue } from "./cluster/temporary_queues.ts";
export { Deadline } from "./common/deadline.ts";
export { hasCode, ifQueueExists, isForbidden, withPermission } from "./common/errors.ts";
export { ignoreCodes } from "./manage/ignore_codes.ts";
export {
  jobIdProblem,
  type JobTarget,
  jobTarget,
  parseJobId,
  withNewerThan,
} from "./common/job_id.ts";
export { randomHex } from "./common/secure_random.ts";
export type { ConsumerChange, ConsumerShare } from "./consume/attachment.ts";
export { DeliveryBuffer } from "./consume/delivery_buffer.ts";
export { reasonOf } from "./consume/failure_reason.ts";
export { LeaseRenewer } from "./consume/lease_renewer.ts";
export { PartitionConsumer } from "./consume/partition_consumer.ts";
export { JSON_TYPE } from "./consume/reply.ts";
export {
  blockingKey,
  plainSettle,
  type SettleBatch,
  type SettleOptions,
} from "./consume/settle_batch.ts";
export { batchMembers } from "./batches/batch_members.ts";
export { waitForBatch } from "./batches/batch_requests.ts";
export { failureOf, finishedJob, jobStatus } from "./jobs/job_status.ts";
export { cancelJob } from "./manage/cancel_job.ts";
export { type DeadLetterLocation, locateDeadLetters } from "./jobs/dead_letter_location.ts";
export {
  countDeadLetters,
  type DeadLetterCounts,
  deleteDeadLetters,
  peekDeadLetters,
  purgeDeadLetters,
  type ScanCursor,
  scanDeadLetters,
} from "./manage/dead_letters.ts";
export { explainGone } from "./manage/explanation.ts";
export { purgeAndCount } from "./manage/purge_queue.ts";
export { asPublished, purgeIncoming } from "./manage/incoming.ts";
export type { LiveReports } from "./manage/live_reports.ts";
export { clusterNode, memberList } from "./manage/cluster_admin.ts";
export { messagePlace, promoteMessage, removeMessage } from "./manage/message_by_id.ts";
export { isMoving } from "./manage/move_queue.ts";
export { jobPage } from "./jobs/job_list.ts";
export { peekQueue } from "./manage/peek.ts";
export { queueReports } from "./manage/queue_report.ts";
export { cancelRedrive, listRedrives, redriveDeadLetters, startRedrive } from "./manage/redrive.ts";
export { redriveFailure } from "./manage/redrive_tally.ts";
export { Restoration } from "./manage/restoration.ts";
export { makeToken, tokenHashOf } from "./manage/users.ts";
export { type CheckedMessage, checkMessage, fitted } from "./publish/checked_message.ts";
export type { Completion } from "./publish/completions.ts";
export { hasDedupWindow } from "./publish/find_dedup_window.ts";
export { parseLeaseId } from "./receive/lease_id.ts";
export { REPLY_QUEUE_SETTINGS, SECRET_BYTES } from "./request/reply_queue.ts";
export { routedHeaders } from "./topics/routing_key.ts";
export { blockedLines, topicCountsLine } from "./topics/topic_explanation.ts";
export { listSubscriptions, topicRequest } from "./topics/topic_requests.ts";
export { graceMsDefault } from "./worker/work_options.ts";
export type { QueueTable } from "./cluster/queue_tables.ts";
export { PART_BYTES } from "./queue_host.ts";
export { LostResultError } from "./typed/job_result.ts";
