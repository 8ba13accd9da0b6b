/**
 * The feature level of a shard: which rules its machine follows, and what may be in its log and snapshots.
 *
 * A cluster is upgraded one node after the other, and all replicas must do the same with the same log. So a
 * rule that an older version does not have holds only from one command on: `raiseLevel`, which a leader
 * proposes when all nodes of the cluster understand the level.
 *
 * | level | since | what it brings                                                              |
 * | ----- | ----- | --------------------------------------------------------------------------- |
 * | 0     | 0.1.0 |                                                                             |
 * | 1     | 0.2.0 | `raiseLevel`; `setCalendar`, which messages with a date and schedules follow |
 * |       |       | suspects, which are delivered alone (`outcomes.ts`)                         |
 * |       |       | users (`access.ts`)                                                         |
 * |       |       | more shards than the cluster began with (`shard_numbers.ts`)                |
 * |       |       | queues that move to other shards (`moving_queues.ts`)                       |
 * |       |       | logs that share syncs (`storage/log/journal.ts`)                                |
 * | 2     | 0.3.0 | `planSchedule`: schedules go on when the calendar has gone back              |
 * |       |       | leases that belong to no session (`receive`)                                |
 * |       |       | texts that are unique for a time (`remembered_texts.ts`)                    |
 * |       |       | a partition that moves takes back suspects (`Partition.close`)              |
 * |       |       | queues that feed others (`copies.ts`), or share one for dead letters        |
 * |       |       | nodes that join and leave (`member_table.ts`)                                |
 * |       |       | queues that come back from a backup (`restore_commands.ts`)                  |
 * |       |       | keys for the SQS API, with their secrets (`users.ts`)                        |
 * |       |       | redrives that go on by themselves (`redrive_commands.ts`)                    |
 * | 3     | 0.4.0 | a growing queue keeps the longest deduplication window (`unique_messages.ts`) |
 * |       |       | a failed join blocks no other membership change (`member_table.ts`)          |
 * |       |       | atomic restores (`restorations.ts`), and the time of the last backup         |
 *
 * From level 1 on, leases and sessions that end at the same time do so in portions: see `dueAtOnce` in
 * `limits.ts`.
 *
 * @module
 */

/** The version that brought each level. */
export const LEVEL_VERSIONS = ["0.1.0", "0.2.0", "0.3.0", "0.4.0"];

/** The highest level that this version understands. */
export const FEATURE_LEVEL = LEVEL_VERSIONS.length - 1;
