/**
 * The full state of a shard as plain data. Message bodies stay in the log.
 *
 * A snapshot is a sequence of size-limited parts, so that it never has to be in memory all at once.
 * The order is: the shard header; users, policies, queues, subscriptions, sessions, producers,
 * schedules, redrives and the outbox; each partition, followed by its contents; moving partitions;
 * and the end marker.
 *
 * Equal states produce identical parts on every replica, regardless of the history of its tables:
 * the log determines the order of every list, and derivable data is omitted. The state hash is the
 * hash of the parts.
 *
 * These types are the disk format (`server/broker/snapshots/machine_codec.ts`). A new part or
 * optional field needs a feature level. Any other change needs a new `SNAPSHOT_VERSION`, and a
 * reader for the old.
 *
 * @module
 */

import type { JobNote, RecordRange, RecordsPause } from "./job_record.ts";
import type { StoredUser } from "./users.ts";
import type { JobBatchPart } from "./job_batch.ts";
import type { MemberList } from "./member_list.ts";
import type { PartitionIdentity, PartitionInfo, Policy, QueueInfo } from "./queue_info.ts";
import type { Redrive } from "./redrive.ts";
import type { Schedule } from "./schedule.ts";
import type { Subscription } from "./topic.ts";
import type { DeathCause, KeyBlocker, Transfer } from "./transfer.ts";

/** The version of the layout below. */
export const SNAPSHOT_VERSION = 3;

/**
 * The layout without the additions of feature level 1. A shard at level 0 writes it for older
 * nodes.
 */
export const SNAPSHOT_VERSION_0 = 2;

/** The maximum number of list items per part. */
export const PART_ITEMS_MAX = 256;

/** The maximum number of batch rows per part. */
export const PART_BATCHES_MAX = 32_768;

/** The maximum number of runs of consecutive offsets per part. */
export const PART_RUNS_MAX = 32_768;

/** The maximum number of leases or waiting messages per part. */
export const PART_LEASES_MAX = 8_192;

export type SnapshotPart =
  | ShardPart
  /** Users are sorted by name. `revoked` has the oldest first, and needs feature level 7. */
  | {
    readonly kind: "users";
    readonly users: readonly UserSnapshot[];
    readonly revoked?: readonly string[];
  }
  /** Sorted by name. */
  | { readonly kind: "policies"; readonly policies: readonly Policy[] }
  | { readonly kind: "queues"; readonly queues: readonly QueueSnapshot[] }
  | SubscriptionsPart
  | { readonly kind: "sessions"; readonly sessions: readonly SessionSnapshot[] }
  | { readonly kind: "producers"; readonly producers: readonly ProducerSnapshot[] }
  /** In order of creation or arrival. */
  | { readonly kind: "schedules"; readonly schedules: readonly Schedule[] }
  /** By partition, in start order. */
  | { readonly kind: "redrives"; readonly redrives: readonly Redrive[] }
  /** Absent if the outbox was never used. */
  | { readonly kind: "outbox"; readonly nextId: number }
  /** Sorted by id. */
  | { readonly kind: "transfers"; readonly transfers: readonly Transfer[] }
  | PartitionPart
  | PartitionContent
  /** Shard-wide: the last transfer that each partition stored from each shard's outbox. */
  | { readonly kind: "transferMarks"; readonly marks: readonly TransferMark[] }
  /** Partitions that have moved to other shards, oldest first. */
  | MovedPartitions & { readonly kind: "moved" }
  /** A partition that is moving to another shard. */
  | DeparturePart & { readonly kind: "departure" }
  /** A partition that is moving to this shard. */
  | ArrivalPart & { readonly kind: "arrival" }
  /** The job records that the preceding `arrival` has received ahead of its state. */
  | { readonly kind: "copiedRecords"; readonly records: Uint8Array }
  /**
   * Wraps one snapshot part of the partition that the preceding `departure` or `arrival` describes.
   */
  | { readonly kind: "carried"; readonly part: SnapshotPart }
  /** The last part. `parts` counts the parts before it. */
  | { readonly kind: "end"; readonly parts: number };

/** A snapshot part that belongs to the preceding partition. */
export type PartitionContent =
  /** In order of first attachment. */
  | { readonly kind: "consumers"; readonly consumers: readonly ConsumerSnapshot[] }
  /** The consumers with credit in round-robin order, as indexes into the consumers. */
  | { readonly kind: "ring"; readonly consumers: Uint32Array }
  /** Oldest first. */
  | BatchRun & { readonly kind: "batches" }
  /** Messages above `freshOffset` that are not fresh (see `fresh_messages.ts`), ascending. */
  | OffsetRuns & { readonly kind: "passed" }
  /** Sorted by offset. */
  | ExpirySnapshot & { readonly kind: "expiries" }
  /** Sorted by offset. Only for queues with a byte limit. */
  | SizeSnapshot & { readonly kind: "sizes" }
  /** In the order of the list in `dedup_key_table.ts`. */
  | DedupKeySnapshot & { readonly kind: "uniques" }
  /** In the order of the list in `dedup_windows.ts`. */
  | DedupWindowSnapshot & { readonly kind: "remembered" }
  /** In the order of the lists in `hashed_windows.ts`. */
  | FingerprintSnapshot & { readonly kind: "fingerprints" }
  /**
   * Keyed messages, if the queue delivers or once delivered round-robin by key. Sorted by offset.
   */
  | KeyedSnapshot & { readonly kind: "keyed" }
  /** Key hashes in round-robin order; 0 represents the messages without a key. */
  | { readonly kind: "keyTurns"; readonly hash: Float64Array }
  /** Rate-limited keys, sorted by the time at which they may resume. */
  | KeyTimes & { readonly kind: "keyRests" }
  /** The keys whose rate limit has not fully refilled, and when it will have. Sorted by hash. */
  | KeyTimes & { readonly kind: "keyRates" }
  /**
   * Live messages that were received together with others of their key (`key_runs.ts`), ascending.
   */
  | { readonly kind: "keyRuns"; readonly offset: Float64Array }
  /** Sorted by duration, then by deadline. */
  | LeaseSnapshot & { readonly kind: "leases" }
  /** Sessionless leases, sorted by offset: the unshared ones, then the shared ones. */
  | SessionlessLeaseSnapshot & { readonly kind: "looseLeases" }
  /** Ready messages that are not fresh, by priority from 0, then by offset. */
  | WaitingSnapshot & { readonly kind: "returned" }
  /** Sorted by due time. */
  | WaitingSnapshot & { readonly kind: "delayed"; readonly dueMs: Float64Array }
  /** The delayed messages that are due at a wall-clock time, ascending. */
  | OffsetRuns & { readonly kind: "dated" }
  /**
   * The delayed messages that wait to be dead-lettered (`parked_messages.ts`), oldest group first.
   */
  | OffsetRuns & { readonly kind: "parked"; readonly cause: DeathCause }
  /** The errors, progress and origins of live jobs. Sorted by offset. */
  | {
    readonly kind: "jobNotes";
    readonly notes: readonly (JobNote & { readonly offset: number })[];
  }
  /** Finished jobs as in `job_record.ts`, in the order in which they ended. */
  | {
    readonly kind: "jobRecords";
    readonly records: Uint8Array;
    readonly pause?: RecordsPause;
    /** The size of the stored results in this and the later parts; absent if there are none. */
    readonly storedBytes?: number;
    /** Only in a move: `records` is empty, because the new shard already has this range. */
    readonly copied?: RecordRange;
  }
  /**
   * The jobs of one purge that have no record yet (`purged_jobs.ts`): a part with `purge`, then
   * parts with `passed`, then parts with `rows`.
   */
  | {
    readonly kind: "purgedJobs";
    readonly purge?: Pick<PartitionPart, "nextOffset" | "freshOffset" | "skipped" | "gaps"> & {
      readonly endedMs: number;
    };
    readonly passed?: OffsetRuns;
    readonly rows?: {
      readonly offset: Float64Array;
      readonly attempts: Uint32Array;
      readonly wasParked: Uint8Array;
    };
  }
  /** The ids that publishers chose, of live jobs and of those with a record. Sorted by offset. */
  | { readonly kind: "customIds"; readonly offset: Float64Array; readonly id: readonly string[] }
  /** The same for the live jobs of a queue without job records. */
  | { readonly kind: "liveIds"; readonly offset: Float64Array; readonly id: readonly string[] }
  /**
   * The log times at which ranges of jobs were published (`job_facts.ts`).
   */
  | {
    readonly kind: "publishTimes";
    readonly firstOffset: Float64Array;
    readonly value: Float64Array;
  }
  /** The publishers of ranges of jobs (`job_publishers.ts`). */
  | {
    readonly kind: "jobPublishers";
    readonly firstOffset: Float64Array;
    readonly value: Float64Array;
  }
  /** The offset of each running job, and the log time of its delivery. */
  | { readonly kind: "attemptStarts"; readonly pairs: Float64Array }
  /** The keys or batches of the jobs that have no record yet, by offset. */
  | {
    readonly kind: "jobLabels";
    readonly label: "key" | "batchId";
    readonly offset: Float64Array;
    readonly value: readonly string[];
  }
  /** Only if the partition has a history. A long client list spans several of these parts. */
  | HistoryPart & { readonly kind: "history" }
  /** Oldest first. */
  | HistoryEventsSnapshot
  /** Acked messages that can be replayed, ascending. */
  | OffsetRuns & { readonly kind: "replayable" }
  /** Messages being replayed that are not in the outbox yet, ascending. */
  | OffsetRuns & { readonly kind: "replaying" }
  /** Job batches and their members. They follow the other parts of the partition. */
  | JobBatchPart
  /** Messages whose fan-out copies wait for outbox capacity, ascending. */
  | CopiesPart & { readonly kind: "copies" }
  /** In the order in which they end. */
  | { readonly kind: "cooldowns"; readonly cooldowns: readonly Cooldown[] }
  /** Ascending: see `debounce_order.ts`. */
  | { readonly kind: "openBursts"; readonly offset: Float64Array }
  /** Oldest first. */
  | { readonly kind: "blockedKeys"; readonly blockers: readonly KeyBlocker[] }
  /** In log order: see `checkpoints.ts`. */
  | CheckpointPlaces & {
    readonly kind: "checkpoints";
    readonly bytes: Float64Array;
    readonly deliveryCount: Float64Array;
    readonly sequence: Float64Array;
  };

/** A pause of deliveries that ends at a time. */
export interface Cooldown {
  /** The key whose messages are paused; absent if all messages are. */
  readonly key?: string;
  /** When it ends. */
  readonly untilMs: number;
}

/** Jobs, and the log entries that hold their checkpoints. */
export interface CheckpointPlaces {
  readonly offset: Float64Array;
  readonly entryIndex: Float64Array;
}

/** The parts of some kinds. */
export type PartOf<Kind extends SnapshotPart["kind"]> = Extract<SnapshotPart, { kind: Kind }>;

/** The first part: the shard header. */
export interface ShardPart {
  readonly kind: "shard";
  readonly version: number;
  readonly shard: number;
  /** See `feature_level.ts`. @default {0} */
  readonly level?: number;
  /** See `cluster_clock.ts`. @default {0} */
  readonly calendarAheadMs?: number;
  readonly appliedIndex: number;
  readonly timestampMs: number;
  /** Deleted partitions, oldest first. */
  readonly tombstones: Uint32Array;
  /** The next offset of each of those. From feature level 4; absent if all are 0. */
  readonly tombstoneOffsets?: Float64Array;
  /** In shard 0 only. */
  readonly catalog?: CatalogCounters;
  /** Absent if there never was a user. */
  readonly access?: AccessCounters;
  /** In shard 0 only; absent if no shard was ever added. */
  readonly shards?: ShardCountSnapshot;
  /** In shard 0 only, from feature level 2. */
  readonly members?: MemberList;
  /** In shard 0 only, from feature level 3; absent until the first backup. */
  readonly lastBackups?: LastBackups;
  /** The last index of each recent Raft term, oldest first. */
  readonly terms?: readonly TermEnd[];
  /**
   * While due work is left over from a full slice: the messages published since.
   */
  readonly sinceSlice?: number;
  /** From feature level 3; absent if there are none. */
  readonly retired?: readonly RetiredPartition[];
  /** From feature level 5; absent if there are none. */
  readonly throttles?: readonly Throttle[];
  /** From feature level 5; absent if it is empty. */
  readonly quarantine?: QuarantineSnapshot;
}

/** See `quarantine.ts`. Both lists are oldest first. */
export interface QuarantineSnapshot {
  readonly partitions: readonly QuarantinedPartition[];
  readonly commands: readonly PausedCommand[];
}

/** A partition that is frozen because of a bug. */
export interface QuarantinedPartition {
  /** Its id. Its state is stored like that of a partition that is frozen for a move. */
  readonly partitionId: number;
  /** Set if its state is inconsistent, so that it can only be exported and dropped. */
  readonly isDamaged?: boolean;
}

/** The commands of one kind that are rejected. */
export interface PausedCommand {
  readonly command: string;
  /** The id or name that they must have, if the kind has one. */
  readonly subject?: string | number;
}

/**
 * The limits on a partition that is short of memory, which records nothing optional. The leader
 * sets them (`server/broker/reconcilers/throttle_reconciler.ts`), and a move ends them.
 */
export interface Throttle {
  readonly partitionId: number;
  /**
   * The size of its history when the throttle began, or less. New events evict old ones beyond it.
   */
  readonly historyBytes: number;
  /** If its deliveries are paced: the value of its delivery counter at which they stop. */
  readonly deliveredMax?: number;
}

/** By partition id. */
export type Throttles = ReadonlyMap<number, Throttle>;

/** A deleted partition whose queue is still in the catalog. */
export interface RetiredPartition {
  readonly partitionId: number;
  readonly queueId: number;
  readonly queueName: string;
}

/** Subscriptions in order of creation. */
export interface SubscriptionsPart {
  readonly kind: "subscriptions";
  readonly subscriptions: readonly Subscription[];
  /**
   * For subscriptions that await the commit of a restore: the id of their staged queue or topic.
   */
  readonly stagedFor?: number;
}

/** The index of the last command applied in a Raft term. */
export interface TermEnd {
  /** The log time of the term's first command. */
  readonly startedAtMs?: number;
  readonly term: number;
  readonly lastIndex: number;
}

/** When the last backups were completed, in milliseconds since the epoch on the cluster clock. */
export interface LastBackups {
  /** A backup of all queues and users. */
  readonly fullAtMs?: number;
  /** A backup of selected queues. */
  readonly partialAtMs?: number;
}

/** A node that may bootstrap new shards, or has replicas of them. */
export interface ShardInitialMember {
  readonly node: number;
  /** The incarnation of its data directory at the time of its request. */
  readonly incarnation: string;
  readonly hasReplicas: boolean;
}

/** See `shard_count.ts`. */
export interface ShardCountSnapshot {
  readonly count: number;
  /** While shards are being added: the target count, and the nodes that may bootstrap them. */
  readonly coming?: number;
  readonly founders?: readonly ShardInitialMember[];
}

/** The revision counters of the user table. */
export interface AccessCounters {
  readonly revision: number;
  /** The revision of the last removal; 0 in a copy. */
  readonly removedAt: number;
}

export interface UserSnapshot extends StoredUser {
  /** The revision of the last change. */
  readonly changedAt: number;
}

/** The next ids that the catalog assigns. */
export interface CatalogCounters {
  readonly nextQueueId: number;
  readonly nextPartitionId: number;
  /** The first offset of new partitions (`offset_floors.ts`). */
  readonly offsetFloor?: number;
  /** Higher floors of some queues: pairs of the hash of a name and an offset, oldest first. */
  readonly offsetFloors?: Float64Array;
}

/** A queue. Queues are sorted by id. */
export interface QueueSnapshot extends QueueInfo {
  /**
   * Ids of the partitions still to be created, or to be deleted if the queue is being deleted;
   * ascending.
   */
  readonly unsettled: readonly number[];
  /** Ids of the partitions that have not applied the latest revision, ascending. @default {[]} */
  readonly updating?: readonly number[];
  /** Set while partitions are being added. */
  readonly growth?: GrowthSnapshot;
  /** Hidden from lookups: see `restore_index.ts`. */
  readonly isShadow?: boolean;
  /** Staged by a restore that holds a lease. */
  readonly isLeased?: boolean;
  /** See `declared_settings.ts`. Needs the feature `declaredSettings`. */
  readonly declared?: readonly string[];
}

/** The key hashes that each old partition of a growing queue has reported. */
export type KeyReports = readonly (readonly [from: number, hashes: readonly number[]])[];

/** The progress of adding partitions to a queue. */
export interface GrowthSnapshot {
  /** By partition id: the hashes in `reportUniqueKeys`. */
  readonly uniqueKeys?: KeyReports;
  /** Partitions that are being created, and are not visible to clients yet. */
  readonly added: readonly PartitionInfo[];
  /** Ids of the partitions that may still have messages from before the growth, ascending. */
  readonly draining: readonly number[];
  /** The revision that made all partitions visible to clients; 0 until then. */
  readonly revision: number;
}

/** Whether a session is connected, awaits a reconnect, or has ended. */
export type SessionState = "attached" | "detached" | "ended";

/**
 * A session. Sessions are in order of opening or arrival; their consumers are stored with the
 * partitions.
 */
export interface SessionSnapshot {
  readonly sessionId: number;
  readonly clientName: string;
  readonly timeoutMs: number;
  readonly state: SessionState;
  /** 0 while attached. */
  readonly deadlineMs: number;
  /** The log index of the last command that opened or attached it. */
  readonly attachIndex: number;
  /** Its producer name, if any. */
  readonly producer?: string;
  /** The user who opened it; absent without authentication. */
  readonly user?: string;
  /** Absent if it never sent an ack-and-publish command. */
  readonly settles?: SettleWindowSnapshot;
}

/** A session's ack-and-publish commands that the client may still retry. */
export interface SettleWindowSnapshot {
  /** The client has responses for all lower sequence numbers. */
  readonly floor: number;
  /** The applied sequence numbers, in the order applied. */
  readonly done: Float64Array;
}

/** The high-water mark of the transfers that a partition has stored from one shard's outbox. */
export interface TransferMark {
  readonly partitionId: number;
  readonly sourceShard: number;
  /** The id of the last transfer that it stored. */
  readonly id: number;
}

/** Partitions that have moved to other shards. */
export interface MovedPartitions {
  readonly partitionId: Uint32Array;
  readonly shard: Uint32Array;
  /** The queue revision of each when it left. */
  readonly revision: Float64Array;
}

/** See `departures.ts`. */
export interface DeparturePart {
  readonly closedMs: number;
  readonly calendarAheadMs: number;
  /**
   * Set if its job records are copied ahead of its state. This is decided when it is closed, so
   * that an upgrade does not change the parts of a move in progress.
   */
  readonly copiesRecords?: true;
}

/** See `arrival.ts`. */
export interface ArrivalPart {
  readonly partitionId: number;
  readonly revision: number;
  readonly copiedTo: number;
  readonly shiftMs: number;
  /** See `Arrival.sealed`. */
  readonly sealed?: { readonly calendarAheadMs: number };
  /**
   * Pairs of an offset and the Raft term of the entries that contain the messages from that offset
   * on.
   */
  readonly terms: Float64Array;
  /** The log locations of its messages. */
  readonly batches: readonly BatchRun[];
  /** From feature level 4; absent if no result has arrived. */
  readonly results?: ArrivedResultsPart;
  /** From feature level 5; absent if no checkpoint has arrived. */
  readonly checkpoints?: CheckpointPlaces;
}

/** See `arrived_results.ts`. */
export interface ArrivedResultsPart {
  readonly copiedTo: number;
  /** For each entry with results: its index, and the size of all results up to its end. */
  readonly entryIndex: Float64Array;
  readonly endBytes: Float64Array;
}

/**
 * The sequence state and recent responses of one session for one partition: see
 * `producer_window.ts`.
 */
export interface ProducerWindowSnapshot {
  readonly nextSequence: number;
  /** Five numbers per batch, oldest first: base sequence, outcome, index, term, publishedAtMs. */
  readonly batches: Float64Array;
  /**
   * The messages of these batches that were not stored, oldest first: the base sequence of each
   * batch, and runs as in `duplicate_runs.ts`. Absent if there are none.
   */
  readonly repeats?: readonly (readonly [baseSequence: number, runs: Float64Array])[];
}

/** A session's producer window for a partition. Windows are in order of first use. */
export interface ProducerSnapshot extends ProducerWindowSnapshot {
  readonly sessionId: number;
  readonly partitionId: number;
}

/**
 * A partition's header. Partitions are in the order of their creation in this shard. An absent
 * number is 0, unless it has another default.
 */
export interface PartitionPart extends PartitionIdentity {
  readonly kind: "partition";
  readonly nextOffset: number;
  readonly freshOffset: number;
  readonly bytesPublished: number;
  readonly redelivered: number;
  /** The number of offsets below `nextOffset` that no message had. */
  readonly skipped?: number;
  /** Their ranges, except for old ones: see `offset_gaps.ts`. */
  readonly gaps?: readonly (readonly [start: number, end: number])[];
  /** Only while its queue grows: the messages below this offset must drain first. */
  readonly drainTo?: number;
  /** While its queue grows: the old partitions whose deduplication windows it has inherited. */
  readonly inheritedFrom?: Uint32Array;
  /**
   * While its queue grows: the old partitions that have drained, except for the keys with these
   * hashes.
   */
  readonly awaitedKeys?: KeyReports;
  /** Like `awaitedKeys`, for the only keys that still have a message with `unique` there. */
  readonly uniqueKeys?: KeyReports;
  /**
   * While its queue grows: the hashes of the keys whose cooldowns were lifted in this new
   * partition, oldest first. 0 stands for all cooldowns.
   */
  readonly liftedKeys?: readonly number[];
  /** The number of consecutive deliveries that skipped an older message. */
  readonly passedOver?: number;
  /** The most recently expired range of messages: its expiry time and first offset. */
  readonly expiredToMs?: number;
  readonly expiredToOffset?: number;
  /** After an edit to key order: the offsets whose keys have yet to be read from the log. */
  readonly unindexed?: { readonly from: number; readonly end: number };
  /** Set while a bulk change is in progress. */
  readonly bulk?: BulkChangeSnapshot;
  /** Bytes of waiting and leased messages. Only for queues with a byte limit. */
  readonly bytesHeld?: number;
  /** Pairs of a message's offset and its number of deliveries that ended without a failure. */
  readonly unfailed?: Float64Array;
  /**
   * Pairs of a message's offset and the delivery count of its last lost lease.
   */
  readonly lostLeases?: Float64Array;
  /** Recent cancellations: see `cancellations.ts`. */
  readonly canceled?: Float64Array;
  /** Poison candidates, ascending: see `lifecycle.ts`. */
  readonly suspects?: Float64Array;
  readonly dead?: number;
  readonly expired?: number;
  readonly dropped?: number;
  readonly purged?: number;
  readonly repeated?: number;
  /** @default {freshOffset + redelivered} */
  readonly delivered?: number;
  /** When its rate limit is or was fully replenished. Only for queues with a rate limit. */
  readonly rateFullAtMs?: number;
  /** While messages wait for the rate limit: when delivery may resume. */
  readonly restsUntilMs?: number;
}

export interface ConsumerSnapshot {
  readonly sessionId: number;
  readonly consumerId: number;
  readonly prefetch: number;
  readonly attached: boolean;
  readonly draining: boolean;
  /** The lease duration; absent if it uses the queue's setting. */
  readonly leaseMs?: number;
  readonly exclusive?: boolean;
  readonly stopped?: boolean;
  readonly noIsolation?: boolean;
  /** From feature level 6. */
  readonly unresponsive?: boolean;
}

/** Batch rows: the first, then the deltas between rows (`step_codec.ts`). */
export interface BatchRun {
  readonly firstOffset: number;
  readonly entryIndex: number;
  readonly steps: Uint8Array;
}

/** Messages leased to consumers. `holder` is an index into the partition's consumers. */
export interface LeaseSnapshot {
  readonly offset: Float64Array;
  readonly deadlineMs: Float64Array;
  readonly deliveryCount: Uint32Array;
  readonly holder: Uint32Array;
  /** Absent if all are 0. */
  readonly priority?: Uint8Array;
}

/** Messages with sessionless leases. */
export interface SessionlessLeaseSnapshot {
  /** Whether these are shared leases. @default {false} */
  readonly shared?: boolean;
  readonly offset: Float64Array;
  readonly deadlineMs: Float64Array;
  /** The duration of each lease, from its start or last extension. */
  readonly leaseMs: Uint32Array;
  readonly deliveryCount: Uint32Array;
  /** Absent if all are 0. */
  readonly priority?: Uint8Array;
}

/** Waiting messages that are not fresh. */
export interface WaitingSnapshot {
  readonly offset: Float64Array;
  readonly deliveryCount: Uint32Array;
  /** Absent if all are 0. */
  readonly priority?: Uint8Array;
}

/** Keyed messages. Leased and delayed ones also appear in a part of that kind. */
export interface KeyedSnapshot {
  readonly offset: Float64Array;
  /** The hash of the key: see `hashKey`. */
  readonly hash: Float64Array;
  /** A `MessageState`. */
  readonly state: Uint8Array;
  /** Excludes a delivery in progress. */
  readonly deliveryCount: Uint32Array;
  readonly priority: Uint8Array;
}

/** Keys by their hash, each with a time. */
export interface KeyTimes {
  readonly hash: Float64Array;
  readonly atMs: Float64Array;
}

/** Runs of consecutive offsets, encoded as steps: a gap, then a run length. */
export interface OffsetRuns {
  /** The first offset of the first run. */
  readonly firstOffset: number;
  readonly steps: Uint8Array;
}

/** Pending fan-out copies and their target partition. */
export interface CopiesPart extends OffsetRuns {
  readonly queue: string;
  readonly partition: number;
  /** See `WaitingCopies`. */
  readonly grownAt?: number;
  /** In a topic: the queue waits for its turn (`topic_copies.ts`). */
  readonly isDue?: boolean;
}

/** Deduplication keys and their messages. Some of the messages may be gone. */
export interface DedupKeySnapshot {
  readonly texts: readonly string[];
  readonly offset: Float64Array;
  /** The Raft terms of the entries that contain the messages. */
  readonly term: Float64Array;
  /** 1 if the key applies only until the first delivery; absent if none does. */
  readonly untilDelivery?: Uint8Array;
  /**
   * When the burst of a debounced message began, or else `Infinity`; absent if none is debounced.
   */
  readonly burstAtMs?: Float64Array;
}

/** Deduplication window entries: each key and its first message. Some may have expired. */
export interface DedupWindowSnapshot {
  readonly texts: readonly string[];
  /** The `uniqueDigest` of each first message; empty for none. */
  readonly digests: readonly string[];
  readonly endsMs: readonly number[];
  readonly placeHash: readonly number[];
  readonly partition: readonly number[];
  readonly offset: readonly number[];
  readonly index: readonly number[];
  readonly term: readonly number[];
}

/** Deduplication windows as rows without links: see `window_rows.ts`. Some may have expired. */
export interface FingerprintSnapshot {
  /** The `endsMs`, `partition`, `offset`, `index` and `term` of the first row. */
  readonly bases: Float64Array;
  /** The bytes that each of those five fields takes in a row. */
  readonly widths: Uint8Array;
  readonly rows: Uint8Array;
  /** From feature level 5, in the first part: the number of rows in all. */
  readonly total?: number;
  /** The `uniqueDigest` of each first message, or empty; absent if none has one. */
  readonly digests?: readonly string[];
  /** For each job batch member, the fingerprint of its plain key; absent if there is no member. */
  readonly unscoped?: readonly string[];
}

/** Expiry times. Each applies from its offset up to the next. */
export interface ExpirySnapshot {
  readonly firstOffset: Float64Array;
  /** 0 for never. Negated if a change of the TTL does not move it: see `expiry_index.ts`. */
  readonly expiresAtMs: Float64Array;
}

/** The accounted size of messages. Each applies from its offset up to the next. */
export interface SizeSnapshot {
  readonly firstOffset: Float64Array;
  readonly bytes: Float64Array;
}

/** A history, without its events. */
export interface HistoryPart {
  /** The history is complete from this time on, within its window. */
  readonly beganMs: number;
  /** When the next replayed messages go to the outbox. */
  readonly feedMs: number;
  /** Sessions and their client names, in order of their first event. */
  readonly clients: readonly (readonly [sessionId: number, name: string])[];
}

/** History events, as in `history_events.ts`. */
export interface HistoryEventsSnapshot {
  readonly kind: "happenings";
  readonly what: Uint8Array;
  readonly offset: Float64Array;
  readonly count: Float64Array;
  readonly index: Float64Array;
  readonly atMs: Float64Array;
  readonly sessionId: Float64Array;
  readonly consumerId: Uint32Array;
  readonly deliveryCount: Uint32Array;
  /** Details, by event position. */
  readonly details?: readonly (readonly [at: number, text: string])[];
}

/**
 * What a bulk change has left to do, besides due work and the size limits: see `bulk_change.ts`.
 */
export interface BulkChangeSnapshot {
  /** Set if it drops the ready messages above `maxReady` or `maxReadyBytes`. */
  readonly dropsReady?: true;
}
