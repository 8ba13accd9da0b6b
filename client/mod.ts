/**
 * The public API of the client library.
 *
 * @module
 */

export { Client, type JobQueueOptions, type QueueOptions } from "./client.ts";
export type {
  CreateQueueOptions,
  EditQueueOptions,
  EnsureQueueOptions,
  SomeQueueSettings,
} from "./queue_admin.ts";
export { Topics } from "./topic_admin.ts";
export type { JobBatches } from "./batch_admin.ts";
export type { CloseOptions } from "./shutdown.ts";
export { connect } from "./connect.ts";
export type { ReplicaHash, ShardComparison } from "./manage/comparison.ts";
export type { Receipt } from "./publish/completions.ts";
export type { ConsumeOptions } from "./consume/consume_options.ts";
export { Consumer } from "./consume/consumer.ts";
export { BatchSettleError, ConsumerBatch } from "./consume/consumer_batch.ts";
export type { DeadLetter, DeadLettersOptions } from "./manage/dead_letters.ts";
export {
  type AckOptions,
  type CooldownResult,
  Delivery,
  type MessageToQueue,
  type NackOptions,
  type NackResult,
  type ReleaseOptions,
} from "./consume/delivery.ts";
export {
  ClientClosedError,
  ConnectionLostError,
  FlowMQError,
  type FlowMQErrorOptions,
  LeaseExpiredError,
  MessageTooLargeError,
  NotLeaderError,
  QueueNotFoundError,
  RequestTimeoutError,
} from "./common/errors.ts";
export { JobCanceledError } from "./common/job_canceled.ts";
export {
  JobFailedError,
  type JobOptions,
  type JobStatus,
  type WaitForJobOptions,
} from "./jobs/job_status.ts";
export type { JobAttempt, JobListState, JobState, ListedJob } from "../format/job_status.ts";
export type { JobCounts } from "../format/views/message_view.ts";
export type { QueueMemory } from "../format/queue_info.ts";
export type {
  JobMemory,
  JobMemoryPool,
  QuotaUse,
  Resource,
  ResourceOwner,
  Verdict,
} from "../format/resources.ts";
export type { Cancellation } from "./manage/cancel_job.ts";
export type { CooldownList } from "./manage/queue_report.ts";
export type { Cooldown } from "../format/machine_snapshot.ts";
export type {
  CooldownOptions,
  CooldownTime,
  JobCooldownOptions,
  LiftCooldownsOptions,
} from "./cluster/cooldowns.ts";
export type { MessageProperties, OutgoingMessage } from "./publish/message_properties.ts";
export type { Explanation, ExplanationReason } from "./manage/explanation.ts";
export type {
  MessageHistoryReport,
  MessageReport,
  Promotion,
  Removal,
} from "./manage/message_by_id.ts";
export {
  ClusterAdmin,
  type ClusterNode,
  type DrainOptions,
  type EditClusterOptions,
  type RemoveProducersOptions,
} from "./manage/cluster_admin.ts";
export type { ConnectionList, ListConnectionsOptions, MissingNode } from "./manage/connections.ts";
export type { ConnectionInfo } from "../lib/wire/messages/connection_messages.ts";
export { formatMessageId, type MessagePlace, parseMessageId } from "./common/message_id.ts";
export type { ConnectOptions, WaitOptions } from "./common/options.ts";
export type {
  Telemetry,
  TelemetryContext,
  TelemetrySpan,
  TelemetrySpanContext,
  TelemetryTracer,
} from "./common/telemetry.ts";
export type {
  OutboxFailure,
  OutboxQuery,
  Relay,
  RelayOptions,
  RelayReport,
} from "./outbox/relay_options.ts";
export { ChunkError } from "./publish/message_writer.ts";
export {
  NamedProducer,
  type NumberedProperties,
  type ProducerOptions,
} from "./publish/named_producer.ts";
export type { PublishMessageOptions, PublishOptions } from "./publish/publisher.ts";
export { Queue } from "./queue.ts";
export type {
  PartitionActivity,
  PartitionReport,
  PartitionStorageReport,
  QueueReport,
} from "./manage/queue_report.ts";
export type { ScheduleOptions } from "./manage/schedule_options.ts";
export { type AddedSchedule, type EnsureScheduleOptions, Schedules } from "./manage/schedules.ts";
export type { IncomingMessage, IncomingOptions, IncomingReport } from "./manage/incoming.ts";
export type { RedriveOptions, StartRedriveOptions } from "./manage/redrive.ts";
export type { LeftDeadLetter, RedriveReport } from "./manage/redrive_tally.ts";
export type { MovedPartition, MoveOptions } from "./manage/move_queue.ts";
export type { JobPage, ListJobsOptions } from "./jobs/job_list.ts";
export { PeekedMessage, type PeekOptions } from "./manage/peek.ts";
export type { LeaseSettle, SettleResult } from "./receive/lease_settler.ts";
export { LeasedMessage } from "./receive/leased_message.ts";
export type { ReceiveOptions } from "./receive/receiver.ts";
export type { WhoAmI } from "./manage/nodes.ts";
export type { ReplayOptions, ReplayReport } from "./manage/replay.ts";
export { RequestFailedError } from "./request/request_failed.ts";
export type { RequestOptions } from "./request/requester.ts";
export { UnrecoverableError } from "./worker/unrecoverable_error.ts";
export type { JobHandler, WorkOptions, WorkReport } from "./worker/work_options.ts";
export type { AckResult } from "./consume/settle_batch.ts";
export type { ReceivedMessage } from "./consume/received_message.ts";
export type { MessageBody } from "./typed/message_body.ts";
export { MessageInvalidError } from "./typed/message_schema.ts";
export type { SchemaIssue, SchemaResult, StandardSchema } from "./typed/standard_schema.ts";
export {
  type PasswordOptions,
  type TokenOptions,
  Users,
  type UserWithToken,
} from "./manage/users.ts";
export {
  type ListPoliciesOptions,
  Policies,
  type PolicyDefinition,
  type SetPolicyResult,
} from "./policy_admin.ts";
export type { Policy, PolicyInfo, PolicyLimits } from "../format/queue_info.ts";
export type {
  Address,
  ByteStream,
  ClientRuntime,
  Clock,
  Dialer,
  TimerId,
  TlsSettings,
} from "../lib/runtime/runtime.ts";
export { ErrorCode, type ErrorName, errorName } from "../lib/wire/format/error_codes.ts";
export type {
  ClusterMetadata,
  CorruptData,
  FailedEntry,
  FollowerStatus,
  NodeInfo,
  NodeStatus,
  PeerStatus,
  QuarantinedPartition,
  ReplicaIncident,
  ShardInfo,
  ShardStatus,
} from "../lib/wire/messages/cluster_messages.ts";
export type {
  MoveProgress,
  PartitionCounts,
  PartitionStorage,
} from "../lib/wire/messages/queue_messages.ts";
export type { MessageOptions } from "../lib/wire/commands/message_options.ts";
export type { MessageHeaders } from "../lib/wire/commands/message_record.ts";
export type {
  ConsumerReport,
  FlowRates,
  FoundMessage,
  HistoryReport,
  KeyBlockReport,
  LeaseReport,
  MessageHappening,
  PartitionInspection,
  PeekedRecord,
} from "../lib/wire/messages/inspect_messages.ts";
export type { TrendMinute } from "../lib/wire/messages/trend_messages.ts";
export type {
  Departure,
  TransitBacklog,
  TransitStatus,
} from "../lib/wire/messages/incoming_messages.ts";
export type { KeyCounts } from "../format/views/key_counts.ts";
export type { HappeningName } from "../format/views/message_view.ts";
export type { KeyWait, LiveState, SeenState } from "../format/views/message_view.ts";
export type { DeathNote, FormerMessage } from "../lib/wire/commands/dead_letter.ts";
export type { PartitionStats } from "../format/views/partition_stats.ts";
export type { PartitionInfo, QueueInfo } from "../format/queue_info.ts";
export type { RedriveInfo, RedriveState } from "../format/redrive.ts";
export type { ScheduleInfo, ScheduleTiming } from "../format/schedule.ts";
export type { ListQueuesOptions } from "./cluster/queue_cache.ts";
export type { DeleteQueueOptions } from "./cluster/queue_deletion.ts";
export type { PurgeOptions } from "./manage/purge_queue.ts";
export type { BatchMember, BatchMembersOptions } from "./batches/batch_members.ts";
export { JobBatch, type SealOptions } from "./job_batch.ts";
export type {
  BatchCompletion,
  BatchStatus,
  CreateBatchOptions,
  ListBatchesOptions,
} from "./batches/batch_requests.ts";
export { BatchFailedError } from "./batches/batch_requests.ts";
export type { BatchFailureRule, JobBatchInfo, JobBatchState } from "../format/job_batch.ts";
export type { Feed } from "../format/feeds.ts";
export type { TagChanges, Tags } from "../format/tags.ts";
export type { GivenSettings, QueueSettings } from "../format/settings.ts";
export type { DeathReason } from "../format/transfer.ts";
export type { TokenRecord, UserLimits, UserRecord } from "../format/users.ts";
export {
  type SubscriptionTarget,
  Topic,
  type TopicMessage,
  type TopicMessageProperties,
  type TopicPublishOptions,
} from "./topic.ts";
export type { MessageToRoute, Route, Routing } from "./topics/routes.ts";
export {
  type CreateTopicOptions,
  type DeleteTopicOptions,
  type EditTopicOptions,
  type ListSubscriptionsOptions,
  type ListTopicsOptions,
  type SubscribeOptions,
} from "./topics/topic_requests.ts";
export { TopicNotFoundError } from "./common/topic_not_found.ts";
export type {
  Subscription,
  SubscriptionFilter,
  TopicInfo,
  TopicSettings,
} from "../format/topic.ts";
