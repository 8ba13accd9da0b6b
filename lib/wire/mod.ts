/**
 * The bytes on the wire and in the log: frames, requests, replies, pushes, commands, peer messages.
 *
 * Only `frame_stream.ts` does I/O, on a byte stream that the caller provides. Input is validated
 * before anything is allocated or trusted, and invalid input throws `MalformedFrameError`.
 *
 * @module
 */

export * from "./commands/arrival_codec.ts";
export * from "./format/argument_errors.ts";
export * from "./format/bytes.ts";
export * from "./format/cbor.ts";
export * from "./messages/client_messages.ts";
export { clientProtocolVersion } from "./messages/cluster_messages.ts";
export type * from "./messages/cluster_messages.ts";
export * from "./commands/checkpoints.ts";
export * from "./commands/command_codec.ts";
export * from "./commands/command_header.ts";
export * from "./commands/dead_letter.ts";
export * from "./messages/deliver_frame.ts";
export * from "./format/error_codes.ts";
export * from "./format/errors.ts";
export * from "./format/frame.ts";
export * from "./format/frame_stream.ts";
export * from "./commands/job_batch_codec.ts";
export * from "./format/limits.ts";
export type * from "./messages/incoming_messages.ts";
export type * from "./messages/inspect_messages.ts";
export type { DetailedJob } from "./messages/job_messages.ts";
export type * from "./messages/trend_messages.ts";
export * from "./commands/message_options.ts";
export * from "./commands/message_record.ts";
export { newBytes } from "./format/new_bytes.ts";
export * from "./messages/packed_replies.ts";
export * from "./commands/part_codec.ts";
export * from "./commands/partition_of_key.ts";
export * from "./peers/peer_messages.ts";
export * from "./commands/publish_batch.ts";
export type * from "./messages/queue_messages.ts";
export * from "./peers/raft_messages.ts";
export * from "./peers/relay_messages.ts";
export * from "./commands/replay_header.ts";
export * from "./commands/request_headers.ts";
export * from "./commands/schedule_codec.ts";
export {
  checkSettleCommand,
  decodeSettle,
  encodeSettle,
  encodeSettleFrame,
  encodeSettleGroup,
  hasResults,
  isExtension,
  isNack,
  partitionIdsOf,
} from "./commands/settle_codec.ts";
export * from "./peers/repair_messages.ts";
export * from "./peers/snapshot_messages.ts";
export * from "./format/token_hash.ts";
export * from "./commands/transfer_codec.ts";
export * from "./commands/trimmed_entry.ts";
export type { DedupWindowOptions } from "./commands/dedup_window_codec.ts";
export {
  type PublishCommand,
  type SettleCommand,
  SettleOperation,
  SettleStatus,
  SHARED_CONSUMER_ID,
} from "../../format/commands.ts";
export { translateId } from "../../format/rules/foreign_ids.ts";
export type { PartitionStats } from "../../format/views/partition_stats.ts";
export type { PartitionInfo, QueueInfo } from "../../format/queue_info.ts";
export type { Duplicate, ProducerPosition } from "../../format/replies.ts";
export type { ScheduleInfo, ScheduleTiming } from "../../format/schedule.ts";
export {
  hasByteLimit,
  QUEUE_SETTINGS,
  type QueueSettings,
  queueSettings,
} from "../../format/settings.ts";
export type { TransferTarget } from "../../format/transfer.ts";
export * from "./commands/job_results.ts";
export { JOB_ID_HEADER, placeOfId } from "../../format/job_record.ts";
