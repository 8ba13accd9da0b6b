/**
 * The queue state machine: the state of one shard, and the effect of each command on it.
 *
 * ```ts
 * import { assertEquals } from "@std/assert";
 *
 * const machine = new ShardMachine({ shard: 0 });
 * const reply = machine.apply(
 *   { index: 1, term: 1, timestampMs: 1_000 },
 *   { kind: "openSession", timeoutMs: 10_000, clientName: "demo" },
 * );
 * assertEquals(reply, { kind: "sessionOpened", sessionId: 1 });
 * ```
 *
 * ## The main ideas
 *
 * **A machine is a function of its log.** Every replica of a shard applies the same commands in the
 * same order, and so has the same state. This code has no I/O, clock, randomness or `async`: the
 * current time is the command's timestamp.
 *
 * **A command** (`command_table.ts`) changes the shard's tables (`shard_tables.ts`) in four steps.
 * Deadlines up to its timestamp are processed. The command is executed or rejected. Ready messages
 * of the partitions that it touched are delivered to consumers with credit. The caller gets a
 * response (`replies.ts`) and the effects for the leader to perform (`effects.ts`), mainly
 * deliveries.
 *
 * **A message** is published to a partition, gets the next offset there, and waits. A consumer
 * leases it, and an ack **ends** it: moves it to a terminal state. Otherwise it is retried,
 * immediately or after a backoff, until it is dead-lettered:
 *
 * ```text
 * publish ──▶ ready ──── deliver ────▶ leased ── ack ──▶ ended (a history may retain it)
 *    │         ▲ ▲                      │ │
 *    └▶ delayed┘ └─ nack, lease expiry ─┘ └── last failure, reject ─▶ outbox ─▶ dead-letter queue
 * ```
 *
 * The machine never stores message bodies, only the index of the log entry that holds each. It
 * therefore also reports which entries are still needed (`live_entries.ts`).
 *
 * **The common case uses no memory.** A message that was published and never delivered has no state
 * of its own, only a row for its batch. Most tables are typed arrays, so a million messages are not
 * a million objects.
 *
 * **Snapshots are copy-on-write.** Capturing the state takes microseconds, whatever the backlog:
 * large tables consist of chunks that are immutable, or copied before a write. The snapshot is
 * generated from these later, in size-limited **parts**, while the machine keeps running. The same
 * state produces the same bytes on every replica.
 *
 * ## Where to read
 *
 * 1. `machine.ts` and `shard_tables.ts`: applying a command; the tables.
 * 2. `lifecycle.ts`: the life of a message. `partition_commands.ts` calls it for clients, and the
 *    features in `features.ts` observe it.
 * 3. The parts of a partition: `messages.ts` manages message states, and `message_table.ts` stores
 *    them. Each state has a list: `fresh_messages.ts`, `ready_lists.ts`, `delayed_messages.ts`,
 *    `lease_table.ts`. `dispatcher.ts` and `consumer.ts` choose the consumer.
 * 4. The underlying data structures: `message_ranges.ts` with `batch_index.ts` (log locations),
 *    `expiry_index.ts` and `stored_bytes.ts`, all built on `range_index.ts`; `offset_set.ts`,
 *    `pages.ts`, `rank_heap.ts`, `slot_index.ts`, `step_codec.ts`.
 * 5. Clients: `session_table.ts`, `session_commands.ts`; `producer_window.ts` and
 *    `publisher_table.ts`, which make publishes idempotent; `deadline_heap.ts` and
 *    `deadline_watch.ts` for deadlines.
 * 6. Queues: `queue_info.ts`, `catalog.ts`, `growing_queues.ts`, `settings.ts`; the number of
 *    shards: `shard_count.ts`. The nodes of the cluster: `member_table.ts`.
 * 7. Users: `access.ts`, `access_commands.ts`.
 * 8. As needed: per-key ordering and limits (`keyed_messages.ts`, `key_*.ts`), transfers between
 *    queues (`outbox.ts`, `transfer_marks.ts`), redrives and schedules (`redrive*.ts`,
 *    `schedule*.ts`), history (`history.ts`, `history_events.ts`), deduplication
 *    (`deduplicator.ts`), the wall clock (`cluster_clock.ts`), upgrades (`feature_level.ts`),
 *    snapshots (`machine_snapshot.ts`, `*_capture.ts`, `*_restorer.ts`), and inspection
 *    (`partition_view.ts`).
 *
 * `_model/` has a reference model of the machine, written as simply as possible. The tests compare
 * the two.
 *
 * @module
 */

export { lastAdminExpiryMs } from "./tables/access.ts";
export type { AccessKey, StoredUser, UserChanges, UserRecord } from "../../format/users.ts";
export type { Verb } from "../../format/rules/permissions.ts";
export { batchesIn } from "./structures/batch_index.ts";
export { indexByName } from "./catalog/catalog_queue.ts";
export { COMMANDS, declarationOf } from "../../format/command_table.ts";
export * from "../../format/commands.ts";
export type { Deliveries, Effects, RevokedLogins } from "./messages/effects.ts";
export {
  BASE_LEVEL,
  type Feature,
  FEATURE_LEVEL,
  FEATURES,
  hasFeature,
  LEVEL_VERSIONS,
} from "../../format/feature_level.ts";
export { translateId } from "../../format/rules/foreign_ids.ts";
export { DEFAULT_LIMITS, type MachineLimits } from "../../format/limits.ts";
export { LiveEntries } from "./partition/live_entries.ts";
export { type MachineRestorer, type PartitionMove, ShardMachine } from "./machine/machine.ts";
export { type DryRunResult, RestoreDryRun } from "./machine/restore_dry_run.ts";
export type { RetiredPartition, SnapshotPart } from "../../format/machine_snapshot.ts";
export type { LiveCounts } from "./partition/live_counts.ts";
export { replacementProblem, SHARED_DEAD_LETTER_SETTINGS } from "./catalog/queue_links.ts";
export { columnsOf, type DedupWindow, EVERY_PLACE } from "./messages/dedup_windows.ts";
export type * from "../../format/views/message_view.ts";
export type * from "../../format/views/key_counts.ts";
export { laneKey, type TransferLane } from "./tables/outbox.ts";
export type { PartitionStats } from "../../format/views/partition_stats.ts";
export { type PartitionTask, taskCommand } from "./catalog/partition_task.ts";
export type { PartitionView } from "./partition/partition_view.ts";
export { Tally } from "./messages/tally.ts";
export type * from "../../format/member_list.ts";
export type * from "../../format/queue_info.ts";
export {
  deadLetterQueueOf,
  isDeadLetterQueue,
  queueNameProblem,
  sourceQueueOf,
} from "../../format/queue_name.ts";
export { areReplyQueueSettings, isReplyQueue } from "../../format/reply_queue.ts";
export type { Duplicate, ProducerPosition, Reply } from "../../format/replies.ts";
export type * from "../../format/redrive.ts";
export type * from "../../format/schedule.ts";
export type { SessionInfo } from "./sessions/session_table.ts";
export { isSameSchedule, scheduleTimingProblem } from "./machine/schedule_commands.ts";
export type { Subscription, TopicInfo } from "../../format/topic.ts";
export {
  levelOfSettings,
  nonDefaultSettings,
  type QueueSettings,
  queueSettings,
  queueSettingsProblem,
  settingsConflict,
} from "../../format/settings.ts";
export type * from "../../format/transfer.ts";
export {
  areSameJobSettings,
  type FoundJob,
  isPendingJob,
  type JobSettings,
  jobSettingsOf,
  type LocatedJob,
} from "../../format/job_status.ts";
export type { StoredResult } from "../../format/job_record.ts";
export { type JobMemory, visibleJobMemory } from "../../format/resources.ts";
export { ANY_JOB } from "./features/job_table.ts";
export { batchBytes, ROW_BYTES } from "./memory/memory_costs.ts";
export { POLICIES_MAX } from "./policies/policies.ts";
export { Tenants } from "./policies/tenants.ts";
export type { TableUse } from "./memory/table_shares.ts";
