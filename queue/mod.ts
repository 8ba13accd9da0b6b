/**
 * The queue machine: the state of one shard, and what each command does to it.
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
 * **A machine is a function of its log.** Every replica of a shard applies the same commands in the same
 * order, and so has the same state. Nothing here has I/O, a clock, chance or `async`: time is the timestamp
 * of the command.
 *
 * **A command** (`command_table.ts`) changes the tables of the shard (`shard_tables.ts`) in four steps: what is
 * due by its time happens; the command itself is carried out, or refused; ready messages of the partitions
 * that it touched are delivered to consumers with credit; and the caller gets a reply (`replies.ts`), and the
 * effects that the leader carries out (`effects.ts`), above all the deliveries.
 *
 * **A message** is published to a partition, gets the next offset there, and waits. A consumer gets it with a
 * lease. An ack ends it. Otherwise it is ready again, at once or after a back-off, until it
 * goes to the dead-letter queue:
 *
 * ```text
 *   publish ──▶ ready ──── deliver ────▶ leased ── ack ──▶ ended (or kept for a while, by a history)
 *      │         ▲ ▲                      │ │
 *      └▶ delayed┘ └── nack, lease over ──┘ └── too many failures, reject ──▶ outbox ──▶ dead-letter queue
 * ```
 *
 * The machine never has the body of a message: it knows which entry of the log holds it. So it also says
 * which entries are still needed (`live_entries.ts`).
 *
 * **Memory is for exceptions.** A message that was published and never delivered takes none of its own, only
 * its batch has a row. Most tables are typed arrays, so that a million messages are not a million objects.
 *
 * **A snapshot shares what it can.** Taking hold of the state takes microseconds, however much waits: large
 * tables are in chunks that never change, or are copied before they do. The parts of the snapshot are made of
 * these afterwards, while the machine goes on. The same state gives the same bytes on every replica.
 *
 * ## Where to read
 *
 * 1. `machine.ts` and `shard_tables.ts`: applying a command; the tables.
 * 2. `partition.ts`: the life of a message. `partition_commands.ts` calls it for clients.
 * 3. What a partition has: `messages.ts` says what each message does, and `message_table.ts` keeps it. Each state
 *    has a list: `fresh_messages.ts`, `ready_lines.ts`, `delayed_messages.ts`, `lease_table.ts`. `dispatcher.ts` and
 *    `consumer.ts` say whose turn it is, `outcomes.ts` and `backoff.ts` what becomes of a message that was delivered.
 * 4. Small tables under these: `message_ranges.ts` with `batch_index.ts` (where messages are in the log),
 *    `expiry_index.ts` and `held_bytes.ts`, all made of `range_index.ts`; `offset_set.ts`, `pages.ts`,
 *    `rank_heap.ts`, `slot_index.ts`, `step_codec.ts`.
 * 5. Clients: `session_table.ts`, `session_commands.ts`; `producer_window.ts` and `publisher_table.ts`, which
 *    store a repeated publish once; `deadline_heap.ts` and `deadline_watch.ts`: what time brings.
 * 6. Queues: `queue_info.ts`, `catalog.ts`, `growing_queues.ts`, `settings.ts`; the number of shards:
 *    `shard_numbers.ts`.
 *    The nodes of the cluster: `member_table.ts`.
 * 7. Users: `access.ts`, `access_commands.ts`.
 * 8. As you need them: turns of keys (`keyed_messages.ts`, `key_*.ts`), messages between queues
 *    (`outbox.ts`, `transfer_marks.ts`), redrives and schedules (`redrive*.ts`, `schedule*.ts`), histories (`history.ts`,
 *    `happenings.ts`), unique messages (`unique_messages.ts`), dates (`calendar.ts`), upgrades
 *    (`feature_level.ts`), snapshots (`machine_snapshot.ts`, `*_capture.ts`, `*_restorer.ts`), and what people
 *    and tools see (`partition_view.ts`).
 *
 * `model.ts` and the other files with a leading `_` are the machine once more, written as simply as can be.
 * The tests compare the two.
 *
 * @module
 */

export { adminsEndAtMs } from "./tables/access.ts";
export type {
  StoredToken,
  StoredUser,
  TokenRecord,
  UserChanges,
  UserRecord,
} from "./format/users.ts";
export type { AccessKey, Verb } from "./tables/access.ts";
export { batchesIn } from "./structures/batch_index.ts";
export { placeByName } from "./catalog/catalog_queue.ts";
export { type CommandDeclaration, COMMANDS, declarationOf } from "./format/command_table.ts";
export * from "./format/commands.ts";
export type { Deliveries, Effects, LoginsEnded } from "./messages/effects.ts";
export {
  type Feature,
  FEATURE_LEVEL,
  FEATURES,
  hasFeature,
  LEVEL_VERSIONS,
} from "./format/feature_level.ts";
export { idIn } from "./tables/foreign_ids.ts";
export { InvariantError } from "./structures/invariant.ts";
export { DEFAULT_LIMITS } from "./format/limits.ts";
export { LiveEntries } from "./messages/live_entries.ts";
export { type MachineRestorer, type PartitionMove, ShardMachine } from "./machine/machine.ts";
export { Rehearsal, type RehearsalResult } from "./machine/rehearsal.ts";
export type { MachineCapture } from "./machine/machine_capture.ts";
export type { LastBackups, SnapshotPart } from "./format/machine_snapshot.ts";
export type { Alive } from "./partition/alive.ts";
export { replacementProblem, SHARED_DEAD_SETTINGS } from "./catalog/queue_links.ts";
export { columnsOf, type RememberedText } from "./messages/remembered_texts.ts";
export type * from "./partition/message_view.ts";
export type * from "./keys/key_counts.ts";
export type { TransferLane } from "./tables/outbox.ts";
export type { PartitionStats } from "./partition/partition_stats.ts";
export { type PartitionTask, taskCommand } from "./catalog/partition_task.ts";
export type { PartitionView } from "./partition/partition_view.ts";
export { Tally } from "./partition/tally.ts";
export type * from "./format/member_list.ts";
export type * from "./format/queue_info.ts";
export { deadLetterQueueOf, isDeadLetterQueue, originOfDead } from "./format/queue_name.ts";
export { areReplyQueueSettings, isReplyQueue } from "./format/reply_queue.ts";
export type { ProducerPosition, Repeat, Reply } from "./format/replies.ts";
export type * from "./format/redrive.ts";
export type * from "./format/schedule.ts";
export { levelOfScheduled } from "./format/schedule.ts";
export type { SessionInfo } from "./sessions/session_table.ts";
export { isSameWork, scheduleTimingProblem } from "./machine/schedule_commands.ts";
export type { Feed } from "./format/feeds.ts";
export type { Tags } from "./format/tags.ts";
export {
  isSameSetting,
  levelOfSettings,
  otherQueueProblem,
  QUEUE_SETTINGS,
  type QueueSettings,
  queueSettings,
  queueSettingsProblem,
  unusualSettings,
} from "./format/settings.ts";
export type * from "./format/transfer.ts";
