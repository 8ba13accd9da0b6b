/**
 * The whole state of a shard as plain data, without the bodies of messages: those stay in the log.
 *
 * A snapshot is a sequence of parts of limited size, so that nobody has to have all of it in
 * memory: first the shard as a whole, then users, queues, sessions, producers, schedules, redrives and the
 * outbox, then the partitions, each followed by its contents, those that are on their way from one
 * shard to another, and the end.
 *
 * The same state gives the same parts on every replica, whatever its tables went through before:
 * lists are in an order that follows from the log, and nothing is included that can be worked out
 * from the rest. The state hash is the hash of the parts.
 *
 * These types are the format on disk (`broker/snapshots/machine_codec.ts`). If you change them, raise
 * `SNAPSHOT_VERSION`, and go on reading the version before.
 *
 * @module
 */

import type { StoredUser } from "../format/users.ts";
import type { MemberList } from "./member_list.ts";
import type { PartitionIdentity, PartitionInfo, QueueInfo } from "./queue_info.ts";
import type { Redrive } from "./redrive.ts";
import type { Schedule } from "./schedule.ts";
import type { Transfer } from "./transfer.ts";

/** The version of the layout below. */
export const SNAPSHOT_VERSION = 3;

/** The layout without what feature level 1 brings. A shard of level 0 writes it, for older nodes. */
export const SNAPSHOT_VERSION_0 = 2;

/** The most items of a list in one part. */
export const PART_ITEMS_MAX = 256;

/** The most batch rows in one part. */
export const PART_BATCHES_MAX = 32_768;

/** The most runs of neighbours in one part. */
export const PART_RUNS_MAX = 32_768;

/** The most leases, or waiting messages, in one part. */
export const PART_LEASES_MAX = 8_192;

/** A part of a snapshot. */
export type SnapshotPart =
  | ShardPart
  /** Sorted by name. */
  | { readonly kind: "users"; readonly users: readonly UserSnapshot[] }
  | { readonly kind: "queues"; readonly queues: readonly QueueSnapshot[] }
  | { readonly kind: "sessions"; readonly sessions: readonly SessionSnapshot[] }
  | { readonly kind: "producers"; readonly producers: readonly ProducerSnapshot[] }
  /** In the order in which they were made. */
  | { readonly kind: "schedules"; readonly schedules: readonly Schedule[] }
  /** By partition, in the order in which they began. */
  | { readonly kind: "redrives"; readonly redrives: readonly Redrive[] }
  /** Absent where the outbox was never used. */
  | { readonly kind: "outbox"; readonly nextId: number }
  /** In the order of their ids. */
  | { readonly kind: "transfers"; readonly transfers: readonly Transfer[] }
  | PartitionPart
  | PartitionContent
  /** Of the shard again: how far its partitions have come with the outboxes of all shards. */
  | { readonly kind: "transferMarks"; readonly marks: readonly TransferMark[] }
  /** Partitions that lived here and have moved to other shards; the oldest first. */
  | MovedPartitions & { readonly kind: "moved" }
  /** A partition that is on its way to another shard. */
  | DeparturePart & { readonly kind: "departure" }
  /** A partition that is on its way here. */
  | ArrivalPart & { readonly kind: "arrival" }
  /** What the partition on its way has, which is the one before it. */
  | { readonly kind: "carried"; readonly part: SnapshotPart }
  /** The last part: `parts` came before it. */
  | { readonly kind: "end"; readonly parts: number };

/** A part of a snapshot that belongs to the partition before it. */
export type PartitionContent =
  /** In the order in which they first attached. */
  | { readonly kind: "consumers"; readonly consumers: readonly ConsumerSnapshot[] }
  /** The consumers with credit in the order of their turns, as indexes into the consumers. */
  | { readonly kind: "ring"; readonly consumers: Uint32Array }
  /** Oldest first. */
  | BatchRun & { readonly kind: "batches" }
  /** Messages above `freshOffset` that are not fresh, ascending. */
  | OffsetRuns & { readonly kind: "passed" }
  /** In the order of the offsets. */
  | ExpirySnapshot & { readonly kind: "expiries" }
  /** In the order of the offsets; only of queues with a limit of bytes. */
  | SizeSnapshot & { readonly kind: "sizes" }
  /** In the order of the line in `unique_table.ts`. */
  | UniqueSnapshot & { readonly kind: "uniques" }
  /** In the order of the line in `remembered_texts.ts`. */
  | RememberedSnapshot & { readonly kind: "remembered" }
  /** Messages with a key, where keys take turns or did; in the order of their offsets. */
  | KeyedSnapshot & { readonly kind: "keyed" }
  /** The hashes of keys in the order of their turns; 0 stands for the messages without a key. */
  | { readonly kind: "keyTurns"; readonly hash: Float64Array }
  /** Keys that have used up their rate, by when they may go on. */
  | KeyTimes & { readonly kind: "keyRests" }
  /** When the rates of keys are unused again, in the order of the hashes. */
  | KeyTimes & { readonly kind: "keyRates" }
  /** Messages of keys that somebody received several of at once, from their delivery until they end; ascending. */
  | { readonly kind: "keyRuns"; readonly offset: Float64Array }
  /** The shortest leases first; those of the same length in the order of their deadlines. */
  | LeaseSnapshot & { readonly kind: "leases" }
  /** Leases that belong to no session, in the order of the offsets; then those of them that are shared. */
  | LooseLeaseSnapshot & { readonly kind: "looseLeases" }
  /** Ready messages that are not fresh, by priority from 0, then by offset. */
  | WaitingSnapshot & { readonly kind: "returned" }
  /** In the order in which they are due. */
  | WaitingSnapshot & { readonly kind: "delayed"; readonly dueMs: Float64Array }
  /** The delayed messages that wait for a date, ascending. */
  | OffsetRuns & { readonly kind: "dated" }
  /** Only where the partition has a history. Very many clients are spread over several of these parts. */
  | HistoryPart & { readonly kind: "history" }
  /** Oldest first. */
  | HappeningsSnapshot
  /** Acked messages that can be brought back, ascending. */
  | OffsetRuns & { readonly kind: "replayable" }
  /** Messages that are being brought back, and are not in the outbox yet; ascending. */
  | OffsetRuns & { readonly kind: "replaying" }
  /** Messages whose copies wait for room in the outbox; ascending. */
  | CopiesPart & { readonly kind: "copies" };

/** The first part: the shard as a whole. */
export interface ShardPart {
  readonly kind: "shard";
  readonly version: number;
  readonly shard: number;
  /** See `feature_level.ts`. @default {0} */
  readonly level?: number;
  /** See `calendar.ts`. @default {0} */
  readonly calendarAheadMs?: number;
  readonly appliedIndex: number;
  readonly timestampMs: number;
  /** Deleted partitions, the oldest first. */
  readonly tombstones: Uint32Array;
  /** In shard 0 only. */
  readonly catalog?: CatalogNumbers;
  /** Absent where there never was a user. */
  readonly access?: AccessNumbers;
  /** In shard 0 only; absent where there are as many shards as the cluster began with. */
  readonly shards?: ShardNumbersSnapshot;
  /** In shard 0 only, and not before feature level 2. */
  readonly members?: MemberList;
  /** In shard 0 only, and not before feature level 3; absent until the first backup. */
  readonly lastBackups?: LastBackups;
  /** The recent terms, the oldest first. Not before feature level 3. */
  readonly terms?: readonly TermEnd[];
}

/** The last command of a term, so far. */
export interface TermEnd {
  readonly term: number;
  readonly lastIndex: number;
}

/** When the last backups were completed, in milliseconds since the epoch by the calendar of the cluster. */
export interface LastBackups {
  /** A backup of all queues and users. */
  readonly fullAtMs?: number;
  /** A backup of selected queues. */
  readonly partialAtMs?: number;
}

/** A node that may found new shards, or has replicas of them. */
export interface ShardFounder {
  readonly node: number;
  /** Of its data directory when it asked. */
  readonly incarnation: string;
  readonly hasReplicas: boolean;
}

/** See `shard_numbers.ts`. */
export interface ShardNumbersSnapshot {
  readonly count: number;
  /** While shards are being added: how many there are to be, and the nodes that may found them. */
  readonly coming?: number;
  readonly founders?: readonly ShardFounder[];
}

/** By what the revisions of users go on. */
export interface AccessNumbers {
  readonly revision: number;
  /** The revision of the last removal; 0 in a copy. */
  readonly removedAt: number;
}

export interface UserSnapshot extends StoredUser {
  /** The revision of the last change. */
  readonly changedAt: number;
}

/** The ids that the catalog gives next. */
export interface CatalogNumbers {
  readonly nextQueueId: number;
  readonly nextPartitionId: number;
}

/** A queue, in the order of the ids. */
export interface QueueSnapshot extends QueueInfo {
  /**
   * Ids of the partitions that still have to be created, or deleted where the queue is being
   * deleted; ascending.
   */
  readonly unsettled: readonly number[];
  /** Ids of the partitions that do not know the newest revision yet, ascending. @default {[]} */
  readonly updating?: readonly number[];
  /** While it is getting more partitions. */
  readonly growth?: GrowthSnapshot;
  /** No lookup finds it: see `restorations.ts`. Not before feature level 3. */
  readonly isShadow?: boolean;
  /** It is staged by a restore that holds a lease. Not before feature level 3. */
  readonly isLeased?: boolean;
}

/** How far a queue has come that is getting more partitions. */
export interface GrowthSnapshot {
  /** Partitions that are being created: clients do not see them yet. */
  readonly added: readonly PartitionInfo[];
  /** Ids of the partitions that may still have messages from before, ascending. */
  readonly draining: readonly number[];
  /** The revision since which clients see all partitions, 0 before that. */
  readonly revision: number;
}

/** Whether the client of a session is connected, may come back, or has ended. */
export type SessionState = "attached" | "detached" | "ended";

/** A session. They come in the order of their ids; their consumers are with the partitions. */
export interface SessionSnapshot {
  readonly sessionId: number;
  readonly clientName: string;
  readonly timeoutMs: number;
  readonly state: SessionState;
  /** 0 while attached. */
  readonly deadlineMs: number;
  /** The log index of the command that opened or attached it last. */
  readonly attachIndex: number;
  /** The name under which it publishes, if it has one. */
  readonly producer?: string;
  /** Who opened it; absent in an open cluster. */
  readonly user?: string;
  /** Absent where it never acked and published in one command. */
  readonly settles?: SettleWindowSnapshot;
}

/** The acks that publish of a session, as far as the client may repeat them. */
export interface SettleWindowSnapshot {
  /** The client has the answers to all numbers below. */
  readonly floor: number;
  /** The numbers that were done, in that order. */
  readonly done: Float64Array;
}

/** How far a partition has come with the outbox of a shard. */
export interface TransferMark {
  readonly partitionId: number;
  readonly sourceShard: number;
  /** The newest transfer that it has taken. */
  readonly id: number;
}

/** Partitions that live in other shards by now. */
export interface MovedPartitions {
  readonly partitionId: Uint32Array;
  readonly shard: Uint32Array;
  /** The revision that each knew when it left. */
  readonly revision: Float64Array;
}

/** See `departures.ts`. */
export interface DeparturePart {
  readonly closedMs: number;
  readonly calendarAheadMs: number;
}

/** See `arrival.ts`. */
export interface ArrivalPart {
  readonly partitionId: number;
  readonly revision: number;
  readonly copiedTo: number;
  readonly shiftMs: number;
  /** See `Arrival.sealed`. Not before feature level 3. */
  readonly sealed?: { readonly calendarAheadMs: number };
  /** In turns: an offset, and the term of the entries that have the messages from there on. */
  readonly terms: Float64Array;
  /** Where its messages are. */
  readonly batches: readonly BatchRun[];
}

/** What one session published to one partition. */
export interface ProducerWindowSnapshot {
  readonly nextSequence: number;
  /** Five numbers a batch, oldest first: base sequence, outcome, index, term, publishedAtMs. */
  readonly batches: Float64Array;
  /**
   * The messages of these batches that were not stored, oldest first: the base sequence of each
   * batch, and runs as in `repeat_runs.ts`. Absent where there are none.
   */
  readonly repeats?: readonly (readonly [baseSequence: number, runs: Float64Array])[];
}

/** The window of a session for a partition. They come in the order in which they were first used. */
export interface ProducerSnapshot extends ProducerWindowSnapshot {
  readonly sessionId: number;
  readonly partitionId: number;
}

/** A partition. They come in the order in which they were created here. An absent number is 0. */
export interface PartitionPart extends PartitionIdentity {
  readonly kind: "partition";
  readonly nextOffset: number;
  readonly freshOffset: number;
  readonly bytesPublished: number;
  readonly redelivered: number;
  // What is absent is 0.
  /** While its queue grows: messages below have to end first. Otherwise absent. */
  readonly drainTo?: number;
  /** While its queue grows: the old partitions whose texts it knows. */
  readonly inheritedFrom?: Uint32Array;
  /** How many deliveries in a row have passed over an older message. */
  readonly passedOver?: number;
  /** The range of messages that expired last: its time, and its first offset. */
  readonly expiredToMs?: number;
  readonly expiredToOffset?: number;
  /** Bytes of the messages that wait or are leased. Only of queues with a limit of bytes. */
  readonly bytesHeld?: number;
  /**
   * Two numbers for each message with deliveries that ended without a failure: its offset, and how
   * many.
   */
  readonly unfailed?: Float64Array;
  /** Messages that are delivered alone, ascending: see `outcomes.ts`. */
  readonly suspects?: Float64Array;
  readonly dead?: number;
  readonly expired?: number;
  readonly dropped?: number;
  readonly purged?: number;
  readonly repeated?: number;
  /** @default {freshOffset + redelivered} */
  readonly delivered?: number;
  /** When its rate is unused again, or was. Only of queues with a limit of deliveries a second. */
  readonly rateFullAtMs?: number;
  /** While something waits for that rate: when it may go on. */
  readonly restsUntilMs?: number;
}

export interface ConsumerSnapshot {
  readonly sessionId: number;
  readonly consumerId: number;
  readonly prefetch: number;
  readonly attached: boolean;
  readonly draining: boolean;
  /** How long its leases last, absent where that is as the queue says. */
  readonly leaseMs?: number;
}

/** Batch rows: the first, then the steps from one row to the next (`step_codec.ts`). */
export interface BatchRun {
  readonly firstOffset: number;
  readonly entryIndex: number;
  readonly steps: Uint8Array;
}

/** Messages that consumers hold. `holder` is an index into the consumers of the partition. */
export interface LeaseSnapshot {
  readonly offset: Float64Array;
  readonly deadlineMs: Float64Array;
  readonly deliveryCount: Uint32Array;
  readonly holder: Uint32Array;
  /** Absent where all are 0. */
  readonly priority?: Uint8Array;
}

/** Messages that are leased to no session. */
export interface LooseLeaseSnapshot {
  /** Whether everybody has them who receives with shared leases. @default {false} */
  readonly shared?: boolean;
  readonly offset: Float64Array;
  readonly deadlineMs: Float64Array;
  /** How long each lease lasts, from its beginning or its last extension. */
  readonly leaseMs: Uint32Array;
  readonly deliveryCount: Uint32Array;
  /** Absent where all are 0. */
  readonly priority?: Uint8Array;
}

/** Messages that wait and are not fresh. */
export interface WaitingSnapshot {
  readonly offset: Float64Array;
  readonly deliveryCount: Uint32Array;
  /** Absent where all are 0. */
  readonly priority?: Uint8Array;
}

/** Messages with a key. If they are leased or delayed, they are in a part of that kind, too. */
export interface KeyedSnapshot {
  readonly offset: Float64Array;
  /** The hash of the key: see `hashKey`. */
  readonly hash: Float64Array;
  /** What the message does: a `MessageState`. */
  readonly state: Uint8Array;
  /** Without a delivery under way. */
  readonly deliveryCount: Uint32Array;
  readonly priority: Uint8Array;
}

/** Keys by their hash, each with a time. */
export interface KeyTimes {
  readonly hash: Float64Array;
  readonly atMs: Float64Array;
}

/** Runs of neighbouring offsets, as steps: how many offsets are left out, and how many follow. */
export interface OffsetRuns {
  /** The first offset of all. */
  readonly firstOffset: number;
  readonly steps: Uint8Array;
}

/** Copies that wait, and the partition of another queue that they go to. */
export interface CopiesPart extends OffsetRuns {
  readonly queue: string;
  readonly partition: number;
  /** See `WaitingCopies`. */
  readonly grownAt?: number;
}

/** Texts by which messages are unique. Some of the messages have ended. */
export interface UniqueSnapshot {
  readonly texts: readonly string[];
  readonly offset: Float64Array;
  /** The terms of the entries that hold the messages. */
  readonly term: Float64Array;
  /** 1 where the text counts only until the first delivery; absent where none does. */
  readonly untilDelivery?: Uint8Array;
}

/** Texts that are unique for a time, and the first message with each. For some, the time is over. */
export interface RememberedSnapshot {
  readonly texts: readonly string[];
  /** Empty for none. */
  readonly digests: readonly string[];
  readonly endsMs: readonly number[];
  readonly placeHash: readonly number[];
  readonly partition: readonly number[];
  readonly offset: readonly number[];
  readonly index: readonly number[];
  readonly term: readonly number[];
}

/** When messages expire: those from each offset on, up to the next one. */
export interface ExpirySnapshot {
  readonly firstOffset: Float64Array;
  /** 0 for never. Negated if a change of the TTL does not move it: see `expiry_index.ts`. */
  readonly expiresAtMs: Float64Array;
}

/** How many bytes messages count for: those from each offset on, up to the next one. */
export interface SizeSnapshot {
  readonly firstOffset: Float64Array;
  readonly bytes: Float64Array;
}

/** A history, without the happenings. */
export interface HistoryPart {
  /** It knows everything that happened since, as far as its window reaches. */
  readonly beganMs: number;
  /** When the next messages that are brought back go to the outbox. */
  readonly feedMs: number;
  /** Sessions and the names of their clients, in the order in which they first did something. */
  readonly clients: readonly (readonly [sessionId: number, name: string])[];
}

/** Happenings, as in `happenings.ts`. */
export interface HappeningsSnapshot {
  readonly kind: "happenings";
  readonly what: Uint8Array;
  readonly offset: Float64Array;
  readonly count: Float64Array;
  readonly index: Float64Array;
  readonly atMs: Float64Array;
  readonly sessionId: Float64Array;
  readonly consumerId: Uint32Array;
  readonly deliveryCount: Uint32Array;
  /** Details, by the place of the happening. */
  readonly details?: readonly (readonly [at: number, text: string])[];
}
