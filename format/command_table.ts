/**
 * The commands in a shard's log, each with its code, allowed senders, feature level and fields.
 *
 * This table is the only declaration. The types (`commands.ts`), the encoding
 * (`lib/wire/commands/command_codec.ts`), the commands that a node accepts, and the table in
 * `docs/reference/` derive from it. To add a command, add a row with a new code, a handler in
 * `machine.ts`, and the code that proposes it. A new command needs a feature
 * level (`feature_level.ts`).
 *
 * @module
 */

import type { StoredToken, StoredUser } from "./users.ts";
import type { CommandKind, PartitionAction } from "./commands.ts";
import type { ListedNode } from "./member_list.ts";
import type { DedupWindowSnapshot } from "./machine_snapshot.ts";
import type { ScheduledMessage, ScheduleTiming } from "./schedule.ts";
import type { DeadLetterBatch, SkippedDeadLetters } from "./redrive.ts";
import type { DeathReason } from "./transfer.ts";
import type { Policy } from "./queue_info.ts";
import type { QueueSettings } from "./settings.ts";
import type { Subscription, TopicOptions } from "./topic.ts";
import { FEATURES } from "./feature_level.ts";

/**
 * The origin of a command: a client request, another node (forwarded as is), or the shard's leader.
 */
export type Sender = "client" | "node" | "leader";

/** The field types. `lib/wire/commands/command_codec.ts` has a reader for each. */
export interface FieldTypes {
  /** A non-negative integer. */
  readonly uint: number;
  readonly uints: readonly number[];
  readonly integer: number;
  readonly boolean: boolean;
  readonly text: string;
  readonly texts: readonly string[];
  readonly bytes: Uint8Array;
  /** A feature level that this version understands. */
  readonly level: number;
  readonly settings: QueueSettings;
  readonly someSettings: Partial<QueueSettings>;
  readonly partitionAction: PartitionAction | "drain";
  readonly timing: ScheduleTiming;
  readonly message: ScheduledMessage;
  readonly token: StoredToken;
  readonly users: readonly StoredUser[];
  readonly nodes: readonly ListedNode[];
  readonly rememberedTexts: DedupWindowSnapshot;
  readonly letters: readonly DeadLetterBatch[];
  readonly skipped: readonly SkippedDeadLetters[];
  readonly deathReason: DeathReason;
  readonly topicOptions: TopicOptions;
  readonly policy: Policy;
  readonly ifExists: "reject" | "accept" | "update";
  readonly subscription: Subscription;
  readonly subscriptions: readonly Subscription[];
}

export interface CommandDeclaration {
  /** The first byte of the command. Part of the disk format: codes are never reused. */
  readonly code: number;
  readonly from: readonly Sender[];
  /**
   * Below this feature level, the leader does not propose it for a client, and the state machine
   * rejects it. Replay depends on that, so it never changes after a release.
   *
   * @default {0}
   */
  readonly level?: number;
  /**
   * The type of each field, with a `?` suffix if it is optional. Commands without `fields` are
   * **packed**: they have an interface in `commands.ts` and their own binary codec.
   */
  readonly fields?: { readonly [name: string]: keyof FieldTypes | `${keyof FieldTypes}?` };
}

/** The first byte of an entry that compaction has trimmed. No command may have this code. */
export const TRIMMED_ENTRY_CODE = 250;

export const COMMANDS = {
  // Client messages.

  publish: { code: 1, from: ["client"] },
  settle: { code: 2, from: ["client"] },
  settleGroup: { code: 26, from: ["leader"] },
  settleAndPublish: { code: 20, from: ["client"] },
  /**
   * Lease ready messages without a session. Any caller that has the delivery can settle it with a
   * `settle` of session 0.
   */
  receive: {
    code: 62,
    from: ["client"],
    level: FEATURES.sessionlessLeases,
    fields: {
      partitionId: "uint",
      countMax: "uint",
      /** 0 uses the queue's setting. */
      leaseMs: "uint",
      /** Whether the leases are shared by all callers that receive with this flag. */
      shared: "boolean?",
      /**
       * With key order: whether several messages of one key may be delivered together, in order.
       */
      keyRuns: "boolean?",
    },
  },
  /**
   * Remove a ready or delayed message. A retry is rejected, because the message no longer exists.
   */
  removeMessage: { code: 24, from: ["client"], fields: { partitionId: "uint", offset: "uint" } },
  /** Make a delayed message ready now. Rejected if the message is not delayed. */
  promoteMessage: {
    code: 25,
    from: ["client"],
    fields: { partitionId: "uint", offset: "uint" },
  },
  /** End a message in any live state. `token` is random, and identifies a retry. */
  cancelJob: {
    code: 135,
    from: ["client"],
    fields: {
      partitionId: "uint",
      offset: "uint",
      token: "uint",
      /** The reply queue, if the message is a request. The leader reads it from the message. */
      replyTo: "text?",
    },
  },
  /** Store the progress of leased jobs. Idempotent. */
  reportProgress: {
    code: 130,
    from: ["client"],
    level: FEATURES.jobRecords,
    fields: {
      partitionId: "uint",
      /** Absent for sessionless leases. */
      sessionId: "uint?",
      consumerId: "uint",
      offsets: "uints",
      deliveryCounts: "uints",
      /** JSON. */
      values: "texts",
    },
  },
  /** Replace the checkpoint of a leased job. */
  saveCheckpoint: {
    code: 197,
    from: ["client"],
    level: FEATURES.checkpoints,
    fields: {
      partitionId: "uint",
      /** Absent for sessionless leases. */
      sessionId: "uint?",
      consumerId: "uint",
      offset: "uint",
      deliveryCount: "uint",
      /** Increases within a delivery, so that a late retry cannot replace a newer checkpoint. */
      sequence: "uint",
      /** JSON. */
      value: "bytes",
    },
  },
  /** Pause the deliveries of a key, or else of the partition. It never shortens a cooldown. */
  setCooldown: {
    code: 198,
    from: ["client", "node"],
    level: FEATURES.cooldowns,
    fields: {
      partitionId: "uint",
      key: "text?",
      forMs: "uint",
      /** A message of the key. The command is rejected if the cooldown would not hold it back. */
      offset: "uint?",
      /** Set if an old partition of a growing queue hands it over. */
      isInherited: "boolean?",
    },
  },
  /** End the cooldown of a key, or else all cooldowns of the partition. */
  liftCooldowns: {
    code: 199,
    from: ["client"],
    level: FEATURES.cooldowns,
    fields: { partitionId: "uint", key: "text?" },
  },
  /** Free the keys whose dead letters no longer exist. Unknown tokens are ignored. */
  unblockKeys: {
    code: 225,
    from: ["leader"],
    level: FEATURES.blockedKeys,
    fields: { partitionId: "uint", tokens: "texts" },
  },
  /** Give keys to the next messages of a backlog. An outdated `fromOffset` has no effect. */
  indexKeys: {
    code: 226,
    from: ["leader"],
    level: FEATURES.indexedKeys,
    fields: {
      partitionId: "uint",
      fromOffset: "uint",
      nextOffset: "uint",
      offsets: "uints",
      hashes: "uints",
    },
  },
  /** Remove all unleased messages of a partition. */
  purgePartition: {
    code: 18,
    from: ["client"],
    fields: {
      partitionId: "uint",
      /** Also remove leased messages. Requires feature level 2. */
      leased: "boolean?",
    },
  },
  /** Remove the messages in transit from this shard to a queue, except members of job batches. */
  purgeIncoming: {
    code: 167,
    from: ["client"],
    level: FEATURES.transitPurges,
    fields: { queue: "text" },
  },
  /**
   * Requeue the messages in a partition's history that were acked at or after `sinceMs`, by an
   * entry up to `untilIndex`. A retry finds none.
   */
  replay: {
    code: 45,
    from: ["client"],
    fields: {
      partitionId: "uint",
      /** In log time. */
      sinceMs: "uint",
      untilIndex: "uint",
      /** From feature level 5: acks from this time on are left to a following command. */
      beforeMs: "uint?",
      /** Set in that following command, which no limit rejects. */
      continues: "boolean?",
    },
  },

  // Messages between queues.

  transfer: { code: 21, from: ["node"] },
  /** Transfers from this shard's outbox were stored by their targets. Idempotent. */
  transferDone: { code: 22, from: ["node"], fields: { ids: "uints" } },
  /**
   * A partition rejected transfers from this shard's outbox because their keys moved to another
   * partition. Idempotent.
   */
  rerouteTransfers: {
    code: 120,
    from: ["node"],
    level: FEATURES.keyRouting,
    fields: {
      queue: "text",
      /**
       * The numbers of the partition that rejected them (`from`) and of their new target (`to`).
       */
      from: "uint",
      to: "uint",
      ids: "uints",
      /** The highest transfer id that partition `to` has stored from this shard. */
      takenId: "uint",
    },
  },
  /**
   * A request message from this shard's outbox was stored in its dead-letter queue: forward it to
   * the requester's reply queue, to report the failure. Idempotent.
   */
  answerRequest: {
    code: 67,
    from: ["node"],
    fields: {
      /** The transfer id. */
      id: "uint",
      /** The requester's reply queue. */
      queue: "text",
    },
  },
  /**
   * Sends dead letters in this shard's outbox to the queues that their routing keys name, in order,
   * until one of those has no capacity. Idempotent.
   */
  divertDeadLetters: {
    code: 163,
    from: ["node"],
    level: FEATURES.deadLetterRoutes,
    fields: {
      ids: "uints",
      /** The queue for each transfer id. The empty name drops the dead letter. */
      queues: "texts",
    },
  },

  // Redrives run by the cluster.

  /** Start a redrive of the dead letters currently in a partition. Idempotent. */
  startRedrive: {
    code: 84,
    from: ["client"],
    level: FEATURES.redrives,
    fields: {
      partitionId: "uint",
      /** Chosen by the client. */
      id: "text",
      /** The target queue. By default, each message returns to its source queue. */
      to: "text?",
      /** Select only dead letters from this source queue. */
      diedIn: "text?",
      ratePerSecond: "uint?",
      /** The user who starts it; absent without authentication. */
      user: "text?",
      // The fields below need the feature `selectiveRedrives`. See `Redrive`.
      deathReason: "deathReason?",
      ids: "texts?",
      limit: "uint?",
      awaited: "boolean?",
    },
  },
  /** Stop a redrive. Idempotent. */
  cancelRedrive: {
    code: 85,
    from: ["client"],
    fields: { partitionId: "uint", id: "text" },
  },
  /** Put the next dead letters of a redrive in the outbox. */
  moveDeadLetters: {
    code: 86,
    from: ["leader"],
    fields: {
      partitionId: "uint",
      /** The redrive id. */
      id: "text",
      /** The redrive's expected position. The command has no effect if the position differs. */
      fromOffset: "uint",
      /** The position afterward: all lower offsets are processed. */
      nextOffset: "uint",
      /** The number of processed dead letters that are skipped. */
      left: "uint",
      letters: "letters",
      // The fields below need the feature `selectiveRedrives`.
      /** The priority that is being scanned. Like `fromOffset`, it identifies a late command. */
      priority: "uint?",
      /** The dead letters counted in `left`, for an awaited redrive. */
      skipped: "skipped?",
      /** The selected message ids that were found, and the offset of each. */
      ids: "texts?",
      idOffsets: "uints?",
    },
  },
  /** The redrive's target queue was deleted. */
  failRedrive: {
    code: 87,
    from: ["leader"],
    fields: { partitionId: "uint", id: "text", reason: "text" },
  },

  // Job batches. Each is identified by the offset of its completion job. All are idempotent.

  createBatch: { code: 140, from: ["client"], level: FEATURES.jobBatches },
  /** State the number of members that were published. */
  sealBatch: {
    code: 141,
    from: ["client"],
    level: FEATURES.jobBatches,
    fields: { partitionId: "uint", offset: "uint", token: "text", count: "uint" },
  },
  cancelBatch: {
    code: 142,
    from: ["client"],
    level: FEATURES.jobBatches,
    fields: { partitionId: "uint", offset: "uint" },
  },
  /** The cumulative counts of a partition with members of the batch. See `SourceReport`. */
  reportBatch: {
    code: 143,
    from: ["node"],
    level: FEATURES.jobBatches,
    fields: {
      partitionId: "uint",
      offset: "uint",
      token: "text",
      source: "text",
      queue: "text",
      partition: "uint",
      counts: "uints",
    },
  },
  /** A batch has finished: the partition stops counting its members, or cancels them. */
  finishMembers: {
    code: 144,
    from: ["node"],
    level: FEATURES.jobBatches,
    fields: { partitionId: "uint", ticket: "text", cancels: "boolean" },
  },
  /** All partitions that have reported to a finished batch have applied `finishMembers`. */
  batchAnnounced: {
    code: 145,
    from: ["node"],
    level: FEATURES.jobBatches,
    fields: { partitionId: "uint", offset: "uint" },
  },
  /** Drop the oldest records of finished batches, up to this number. */
  dropFinishedBatches: {
    code: 210,
    from: ["leader"],
    level: FEATURES.evictedBatches,
    fields: { partitionId: "uint", records: "uint" },
  },
  /** Drop the oldest job records of a queue with `maxResults`, up to this number. */
  dropJobRecords: {
    code: 220,
    from: ["leader"],
    level: FEATURES.evictedRecords,
    fields: {
      partitionId: "uint",
      records: "uint",
      /** The unfinished jobs that lose their last error. Other offsets are ignored. */
      errorsOf: "uints?",
    },
  },

  // Sessions and their consumers.

  openSession: {
    code: 3,
    from: ["client", "node"],
    fields: {
      /** How long the session outlives its connection before its messages are redelivered. */
      timeoutMs: "uint",
      /** Display name, shown by `queue info`. */
      clientName: "text",
      /**
       * The producer name. The session continues the sequence numbers of the last session with that
       * name, and closes that session if it is still open.
       */
      producer: "text?",
      /** The user who opens it; absent without authentication. */
      user: "text?",
      /**
       * Set for a session of another shard that uses a moved partition: its id in this shard
       * (`foreign_ids.ts`). The client attaches it next. No effect if the session already exists
       * here.
       */
      sessionId: "uint?",
      /**
       * Whether the session was just opened in the other shard. Only then does it take over a
       * producer name from another session.
       */
      isNew: "boolean?",
    },
  },
  /** The session reconnected. */
  attachSession: {
    code: 4,
    from: ["client"],
    fields: {
      sessionId: "uint",
      /** Rejects a session that has timed out, instead of reviving it. Needs `queueLifetimes`. */
      ifAlive: "boolean?",
    },
  },
  /**
   * The session lost a connection. Its timeout starts unless it has since been reattached. Without
   * that condition, a late report about an old connection would detach the new one.
   */
  detachSession: {
    code: 5,
    from: ["leader"],
    fields: {
      sessionId: "uint",
      /** The log index of the command that attached the session over that connection. */
      attachIndex: "uint",
    },
  },
  /** Close a session and release its leased messages immediately. */
  closeSession: { code: 6, from: ["client", "leader"], fields: { sessionId: "uint" } },
  /** Delete a slice of the ended sessions of named producers: those of `user`, or else all. */
  removeProducers: {
    code: 188,
    from: ["client"],
    level: FEATURES.producerRemoval,
    fields: { user: "text?" },
  },
  /** Create or update a consumer of a partition. Idempotent. */
  attachConsumer: {
    code: 7,
    from: ["client"],
    fields: {
      sessionId: "uint",
      /** Chosen by the client, unique within its session. */
      consumerId: "uint",
      partitionId: "uint",
      /** The maximum number of leased messages, at least 1. */
      prefetch: "uint",
      /** Notify the client once, with a `drained` effect, when no message is ready. */
      drain: "boolean",
      /** The lease duration; 0 uses the queue's setting. */
      leaseMs: "uint?",
    },
  },
  /** Like `attachConsumer`, but the prefetch may be 0. Idempotent without `pull` and `unseen`. */
  controlConsumer: {
    code: 160,
    from: ["client"],
    level: FEATURES.consumerControl,
    fields: {
      sessionId: "uint",
      consumerId: "uint",
      partitionId: "uint",
      prefetch: "uint",
      drain: "boolean",
      leaseMs: "uint?",
      /** For a new consumer: it must be the only one until it stops. */
      exclusive: "boolean?",
      /** It keeps its leases, but its prefetch stays 0, and it does not count as a consumer. */
      stopped: "boolean?",
      /** Pairs of offset and delivery count: deliveries to requeue as if they had not happened. */
      unseen: "uints?",
      /** Deliver one message to a stopped consumer, if one is available. */
      pull: "boolean?",
      /** For a new consumer, from level 4: it gets poison candidates like any other message. */
      noIsolation: "boolean?",
    },
  },
  /** Remove a consumer and release its leased messages immediately. */
  detachConsumer: {
    code: 8,
    from: ["client"],
    fields: { sessionId: "uint", consumerId: "uint", partitionId: "uint" },
  },

  // The shard itself.

  /**
   * The first command of a new leader. Restarts every session's timeout, so that clients have time
   * to find the leader.
   */
  beginTerm: { code: 9, from: ["leader"], fields: {} },
  /** A no-op whose timestamp advances log time on an idle shard. */
  tick: {
    code: 10,
    from: ["client", "leader"],
    fields: {
      /** Tells the broker to hash the state right after this command. The machine ignores it. */
      mark: "uint?",
    },
  },
  /** All nodes support this feature level: the shard follows its rules from this entry on. */
  raiseLevel: { code: 46, from: ["node", "leader"], fields: { level: "level" } },
  /**
   * The wall clock was adjusted: from this entry on, it is `aheadMs` ahead of log time (behind, if
   * negative). Log time does not jump.
   */
  setCalendar: {
    code: 47,
    from: ["leader"],
    level: FEATURES.calendar,
    fields: { aheadMs: "integer" },
  },
  /** Resume the paused commands and the intact quarantined partitions. Idempotent. */
  liftQuarantine: {
    code: 196,
    from: ["client"],
    level: FEATURES.quarantine,
    fields: {
      /** Instead, replace this quarantined partition with an empty one. */
      drop: "uint?",
    },
  },

  // Partitions. The catalog reconciler proposes these.

  /** Create a partition in this shard. Idempotent. */
  createPartition: {
    code: 11,
    from: ["node"],
    fields: {
      partitionId: "uint",
      queueId: "uint",
      queueName: "text",
      partitionNumber: "uint",
      settings: "settings",
      paused: "boolean?",
      /** The revision of the queue's info. @default {0} */
      revision: "uint?",
      /** See `PartitionIdentity`. */
      growingFrom: "uint?",
      /** See `PartitionIdentity`. */
      feedPartitions: "uints?",
      /**
       * The lowest offset of new messages, also in a restored partition. Needs the feature
       * `uniqueIds`.
       */
      firstOffset: "uint?",
    },
  },
  /** Apply a change of a partition's queue. Idempotent; older revisions are ignored. */
  updatePartition: {
    code: 17,
    from: ["node"],
    fields: {
      partitionId: "uint",
      revision: "uint",
      settings: "settings",
      paused: "boolean",
      /** See `PartitionIdentity`. */
      growingFrom: "uint?",
      /** See `PartitionIdentity`. */
      movingTo: "uint?",
      /** See `PartitionIdentity`. */
      feedPartitions: "uints?",
    },
  },
  /**
   * Hand over deduplication window entries from an old partition of a growing queue to this new
   * one. Idempotent.
   */
  inheritTexts: {
    code: 66,
    from: ["node"],
    fields: {
      partitionId: "uint",
      /** The number of the old partition. */
      from: "uint",
      /** When the entries were sent, in the old partition's log time. */
      atMs: "uint",
      /** Whether these are the last ones. */
      isLast: "boolean",
      texts: "rememberedTexts",
      /** Whether the keys are fingerprints (`Deduplicator.hashedWindows`). */
      isHashed: "boolean?",
      /**
       * The old partition has drained, except for these keys. Such a command has no entries.
       */
      awaitedKeys: "texts?",
      /** With `awaitedKeys`: only these keys still have a message with `unique` there. */
      uniqueKeys: "texts?",
      /** With `awaitedKeys`: the hashes of further such keys. Needs the feature `blockedKeys`. */
      awaitedHashes: "uints?",
    },
  },
  /** End the deduplication windows of some keys within `forMs`. Unknown keys are ignored. */
  shortenWindows: {
    code: 178,
    from: ["client"],
    fields: { partitionId: "uint", keys: "texts", forMs: "uint" },
  },
  /** Start, change or end the throttle of a partition (`Throttle`). */
  throttlePartition: {
    code: 195,
    from: ["leader"],
    level: FEATURES.throttles,
    fields: {
      partitionId: "uint",
      isThrottled: "boolean",
      /** How many more deliveries it may make; unlimited if absent. */
      deliveries: "uint?",
      /** Shortens its history to this size. */
      historyBytes: "uint?",
    },
  },
  /** Delete a partition with everything in it. Idempotent. */
  deletePartition: { code: 12, from: ["node"], fields: { partitionId: "uint" } },
  /** Delete the only partition of a queue if it meets the conditions. The queue is deleted next. */
  retirePartition: {
    code: 155,
    from: ["client"],
    fields: { partitionId: "uint", ifEmpty: "boolean", ifUnused: "boolean" },
  },

  // Partition moves. The move reconciler proposes these; `flowmq restore` imports partitions the
  // same way.

  /** Freeze a moving partition, so that its state can be copied to the new shard. Idempotent. */
  closePartition: {
    code: 51,
    from: ["node"],
    fields: { partitionId: "uint" },
  },
  /**
   * A partition that was frozen here for a move, or was to move here, now belongs to another shard:
   * discard its state. Idempotent.
   */
  leavePartition: {
    code: 52,
    from: ["node"],
    fields: {
      partitionId: "uint",
      /**
       * The queue revision at which the partition was frozen, or at which its move was canceled.
       */
      revision: "uint",
      /** The shard that has the partition. */
      shard: "uint",
    },
  },
  arriveMessages: { code: 53, from: ["client", "node"], level: FEATURES.queueMoves },
  arriveResults: { code: 170, from: ["client", "node"], level: FEATURES.storedResults },
  /** Job records of a partition that is moving to this shard (`copied_records.ts`). */
  arriveRecords: {
    code: 174,
    from: ["node"],
    level: FEATURES.copiedRecords,
    fields: {
      partitionId: "uint",
      revision: "uint",
      /** The `RecordRange.copiedTo` of the records that have arrived; 0 for none. */
      after: "uint",
      /**
       * The oldest record in the old shard. If `records` start with it, they replace all others.
       */
      firstOffset: "uint",
      /** The `end` of the last `arriveResults`. */
      resultsEnd: "uint",
      /**
       * The size of the results from these records up to there; 0 if they have no stored result.
       */
      storedBytes: "uint",
      /** As in `job_record.ts`. Empty to request the progress. */
      records: "bytes",
    },
  },
  /** A checkpoint of a frozen partition that is moving to this shard. It precedes the state. */
  arriveCheckpoint: {
    code: 200,
    from: ["client", "node"],
    level: FEATURES.checkpoints,
    fields: { partitionId: "uint", revision: "uint", offset: "uint", value: "bytes" },
  },
  arriveState: { code: 54, from: ["client", "node"], level: FEATURES.queueMoves },

  // The catalog, in shard 0.

  /** Create a queue. Succeeds if it exists with the chosen settings. */
  createQueue: {
    code: 13,
    from: ["client", "node"],
    fields: {
      name: "text",
      settings: "settings",
      /** The cluster's shard count, for placing partitions. */
      shardCount: "uint",
      /** Accept an existing queue with any settings. For clients that only want to publish. */
      acceptExisting: "boolean",
      /** The session that owns a temporary queue. Requires feature level 3. */
      owner: "uint?",
      /** The settings that the client chose. Policies supply only others. */
      chosen: "texts?",
      /** Halted shards, which get no new partitions. */
      avoidedShards: "uints?",
      /** Whether reserved tags are port settings (`reserved_tags.ts`). Ignored below level 4. */
      portTags: "boolean?",
      /** The fingerprints of a declaration (`declared_settings.ts`). Ignored below level 7. */
      declared: "texts?",
    },
  },
  /** Update a queue. Absent fields are unchanged. */
  editQueue: {
    code: 16,
    from: ["client"],
    fields: {
      name: "text",
      settings: "someSettings",
      paused: "boolean?",
      /** The cluster's shard count, for placing new partitions. */
      shardCount: "uint?",
      /** Halted shards, which get no new partitions. */
      avoidedShards: "uints?",
      /** Whether reserved tags are port settings (`reserved_tags.ts`). Ignored below level 4. */
      portTags: "boolean?",
      /** The fingerprints of a declaration (`declared_settings.ts`). Ignored below level 7. */
      declared: "texts?",
    },
  },
  /** Create a policy, or replace the one with its name. Idempotent. */
  setPolicy: {
    code: 186,
    from: ["client"],
    level: FEATURES.policies,
    fields: { policy: "policy" },
  },
  /** Delete a policy. Idempotent. */
  deletePolicy: { code: 187, from: ["client"], fields: { name: "text" } },
  /** Delete a queue. The catalog reconciler then deletes its partitions. */
  deleteQueue: {
    code: 14,
    from: ["client", "leader", "node"],
    fields: {
      name: "text",
      /** Delete only if the queue id and revision still match. Requires feature level 2. */
      queueId: "uint?",
      revision: "uint?",
    },
  },
  /**
   * Create a queue for a restore. It is unusable until `endRestoration`, because its partitions
   * have yet to be imported.
   */
  restoreQueue: {
    code: 74,
    from: ["client"],
    level: FEATURES.restores,
    fields: {
      name: "text",
      settings: "settings",
      paused: "boolean",
      /** See `PartitionIdentity`. */
      growingFrom: "uint?",
      /** A random string that identifies the restore. */
      restoration: "text",
      /** The cluster's shard count, for placing partitions. */
      shardCount: "uint",
    },
  },
  /** All partitions of a restore are imported: its queues become usable. Idempotent. */
  endRestoration: {
    code: 75,
    from: ["client"],
    level: FEATURES.restores,
    fields: { restoration: "text", shardCount: "uint" },
  },
  /** Like `restoreQueue`, for a restore that holds a lease and may replace queues. Idempotent. */
  stageQueue: {
    code: 111,
    from: ["client"],
    level: FEATURES.atomicRestores,
    fields: {
      name: "text",
      settings: "settings",
      paused: "boolean",
      growingFrom: "uint?",
      restoration: "text",
      /** Whether the commit replaces a queue of this name. Until then, that queue stays in use. */
      replace: "boolean",
      /** Set for a topic. Its tags are in `settings`. */
      topic: "topicOptions?",
      /** Subscriptions from or to it, which the commit adds. A repeated command may bring more. */
      subscriptions: "subscriptions?",
      /**
       * The lowest offset of new partitions (`offset_floors.ts`). Needs the feature `uniqueIds`.
       */
      firstOffset: "uint?",
      /** The same for partition ids, which are part of lease ids. */
      firstPartitionId: "uint?",
      shardCount: "uint",
      /** Halted shards, which get no new partitions. */
      avoidedShards: "uints?",
      /** The fingerprints of a declaration (`declared_settings.ts`). Ignored below level 7. */
      declared: "texts?",
    },
  },
  /**
   * Commit a restore: all its staged queues take effect, or none. Does nothing if the restore is
   * committed or aborted already.
   */
  commitRestoration: {
    code: 112,
    from: ["client"],
    level: FEATURES.atomicRestores,
    fields: {
      restoration: "text",
      /**
       * The number of queues that the client has imported, and their highest id. The commit is
       * rejected if the staged queues differ.
       */
      queues: "uint",
      lastQueueId: "uint",
      shardCount: "uint",
    },
  },
  /** Delete the staged queues of a restore. Does nothing if it is committed. */
  abortRestoration: {
    code: 113,
    from: ["client", "leader"],
    level: FEATURES.atomicRestores,
    fields: { restoration: "text" },
  },
  /** A backup is complete and synced. Shard 0 stores the date of this command. */
  recordBackup: {
    code: 110,
    from: ["client"],
    level: FEATURES.backupTimes,
    fields: { isPartial: "boolean" },
  },
  /** Move the partitions of a queue to other shards while it stays in use. */
  moveQueue: {
    code: 55,
    from: ["client"],
    level: FEATURES.queueMoves,
    fields: {
      name: "text",
      /**
       * The target shards, assigned to partitions round-robin. By default, the shards with the
       * fewest partitions.
       */
      shards: "uints?",
      shardCount: "uint",
    },
  },
  /**
   * Cancel the move of a queue. Partitions that are already frozen for the move continue to move.
   */
  cancelMove: { code: 60, from: ["client"], fields: { name: "text" } },
  /**
   * A shard completed a partition task. The action `drain` reports that the partition's messages
   * from before the queue grew are all gone.
   */
  partitionDone: {
    code: 15,
    from: ["node"],
    fields: {
      partitionId: "uint",
      /**
       * The completed task. Without it, a late "create" could be mistaken for the pending "delete":
       * the catalog would drop the queue and orphan the partition.
       */
      action: "partitionAction",
      /** The queue revision that was applied. A newer one may exist. @default {0} */
      revision: "uint?",
      /** For a moving partition: the shard that deleted it. The other shard must delete it too. */
      shard: "uint?",
      /** The next offset of a deleted partition. Needs the feature `uniqueIds`. */
      endOffset: "uint?",
    },
  },
  /**
   * All new partitions have applied an old partition's `uniqueKeys` (`inheritTexts`). Idempotent.
   */
  reportUniqueKeys: {
    code: 211,
    from: ["node"],
    level: FEATURES.awaitedKeys,
    fields: {
      queueName: "text",
      partitionId: "uint",
      /** The partition's queue revision, which detects a late report about an earlier growth. */
      revision: "uint",
      /** The `fnv1a` hashes of the keys. */
      hashes: "uints",
    },
  },
  /** A partition arrived in its target shard. Idempotent. */
  partitionMoved: {
    code: 56,
    from: ["node"],
    fields: {
      queueName: "text",
      partitionId: "uint",
      /** The partition's queue revision, which detects a late report about an earlier move. */
      revision: "uint",
      shard: "uint",
    },
  },

  // Topics, in shard 0. `topic` is a name without the prefix.

  /** Create or update a topic, along with its partition. Idempotent. */
  createTopic: {
    code: 150,
    from: ["client"],
    level: FEATURES.topics,
    fields: {
      topic: "text",
      options: "topicOptions",
      /** What to do if the topic exists with other options. `update` sets those that are given. */
      ifExists: "ifExists",
      /** Fail instead of creating the topic. */
      mustExist: "boolean?",
      /** Whether reserved tags are port settings (`reserved_tags.ts`). Ignored below level 4. */
      portTags: "boolean?",
      /** The fingerprints of a declaration (`declared_settings.ts`). Ignored below level 7. */
      declared: "texts?",
    },
  },
  /** Delete a topic, its partition, and the subscriptions from and to it. */
  deleteTopic: {
    code: 151,
    from: ["client"],
    level: FEATURES.topics,
    fields: {
      topic: "text",
      /** Fail if the topic has subscriptions. */
      ifUnused: "boolean?",
      /** Discard pending copies instead of failing. */
      force: "boolean?",
      /** Let pending copies arrive first, instead of failing. Ignored below level 4. */
      whenDrained: "boolean?",
    },
  },
  /** Add a subscription. Idempotent. */
  subscribe: {
    code: 152,
    from: ["client"],
    level: FEATURES.topics,
    fields: { subscription: "subscription" },
  },
  /** Remove a subscription. Idempotent. */
  unsubscribe: {
    code: 153,
    from: ["client", "leader"],
    level: FEATURES.topics,
    // An eviction is counted, and changes only a topic with `evictStalled`, which needs level 6.
    fields: { subscription: "subscription", isEviction: "boolean?" },
  },

  // Users. Shard 0 owns them, and the other shards have a copy.

  /**
   * Create or update a user. Absent fields are unchanged. Tokens are never reused, so a command
   * that adds an existing token is a retry and has no effect.
   */
  setUser: {
    code: 48,
    from: ["client", "leader"],
    level: FEATURES.users,
    fields: {
      name: "text",
      create: "boolean",
      allow: "texts?",
      /**
       * `createdAtMs` becomes the date of the command. There is no `secret` before feature level 2.
       */
      addToken: "token?",
      /** The token's hash, or a prefix that is unique among the user's tokens. */
      removeToken: "text?",
      /** From feature level 5 on. 0 removes a limit. */
      maxConnections: "uint?",
      maxChannels: "uint?",
      maxConsumers: "uint?",
    },
  },
  removeUser: { code: 49, from: ["client"], level: FEATURES.users, fields: { name: "text" } },
  /**
   * Update the shard's copy of the users, and return its revision. Idempotent. Has no effect if the
   * update is stale, or builds on changes that the shard lacks.
   */
  copyUsers: {
    code: 50,
    from: ["node"],
    level: FEATURES.users,
    // As in `UserChanges`.
    fields: { since: "uint", revision: "uint", users: "users" },
  },

  /** Add the users of a backup that do not exist yet. Idempotent. */
  restoreUsers: {
    code: 76,
    from: ["client"],
    level: FEATURES.restores,
    fields: {
      users: "users",
      /**
       * The backup's revocations. With them, an existing admin also gets its tokens from `users`.
       * Ignored below level 7.
       */
      revoked: "texts?",
    },
  },

  // The number of shards, in shard 0: see `shard_count.ts`.

  /** Start adding shards. */
  addShards: {
    code: 57,
    from: ["client"],
    level: FEATURES.addedShards,
    fields: {
      /** The current count as the sender knows it. Used only if shard 0 has not recorded one. */
      from: "uint",
      /** The target count. */
      to: "uint",
    },
  },
  /**
   * A node that has never had replicas of the new shards requests to bootstrap them as an initial
   * member. Later, it reports that it has its replicas.
   */
  foundShards: {
    code: 58,
    from: ["node"],
    level: FEATURES.addedShards,
    fields: {
      /** The target shard count. */
      count: "uint",
      node: "uint",
      /** The incarnation of its data directory. */
      incarnation: "text",
      hasReplicas: "boolean?",
    },
  },
  /** The new shards are running; `count` is the new total. */
  shardsAdded: { code: 59, from: ["node"], level: FEATURES.addedShards, fields: { count: "uint" } },

  // The nodes of the cluster, in shard 0: see `member_table.ts`.

  /** Record the initial member list. Only the first such command has an effect. */
  beginMembers: {
    code: 68,
    from: ["leader"],
    level: FEATURES.members,
    fields: {
      /** A random string that identifies the cluster. */
      uid: "text",
      nodes: "nodes",
      shardCount: "uint",
    },
  },
  /** Add a node with an empty data directory. It gets an id that was never used. */
  addNode: {
    code: 69,
    from: ["client"],
    level: FEATURES.members,
    fields: {
      peerAddress: "text",
      /** The incarnation of its data directory. */
      incarnation: "text",
      /** The authorizing user, if that user may add only a limited number of nodes. */
      user: "text?",
    },
  },
  removeNode: {
    code: 70,
    from: ["client", "leader"],
    level: FEATURES.members,
    fields: { node: "uint" },
  },
  /** Change a node's peer address. */
  moveNode: {
    code: 71,
    from: ["node"],
    level: FEATURES.members,
    fields: { node: "uint", peerAddress: "text" },
  },
  /** Drain a node, so that it leads no shard, or undo that. */
  drainNode: {
    code: 72,
    from: ["client"],
    level: FEATURES.members,
    fields: { node: "uint", isDrained: "boolean" },
  },
  /** The replicas of a shard match this revision of the member list. */
  followMembers: {
    code: 73,
    from: ["node"],
    level: FEATURES.members,
    fields: {
      shard: "uint",
      revision: "uint",
      /** The joining nodes that the shard still lacks. Feature level 3. */
      missing: "uints?",
    },
  },

  // Schedules.

  /** Create a schedule, unless an identical one exists. */
  addSchedule: {
    code: 30,
    from: ["client"],
    fields: {
      partitionId: "uint",
      id: "text",
      timing: "timing",
      message: "message",
      /** The first due time. */
      nextMs: "uint",
      /** Whether to replace a different schedule with this id. Requires feature level 2. */
      replace: "boolean?",
      /** Set by the leader. Needs the feature `jobPublishers`. */
      publisher: "uint?",
    },
  },
  removeSchedule: { code: 31, from: ["client"], fields: { partitionId: "uint", id: "text" } },
  /** Pause a schedule. Idempotent. */
  pauseSchedule: { code: 32, from: ["client"], fields: { partitionId: "uint", id: "text" } },
  /** Resume a paused schedule. Idempotent. */
  resumeSchedule: {
    code: 33,
    from: ["client"],
    fields: {
      partitionId: "uint",
      id: "text",
      /**
       * The number of the schedule that `nextMs` was computed for. Another schedule may have taken
       * its id since.
       */
      number: "uint",
      /** The next due time. */
      nextMs: "uint",
    },
  },
  fireSchedule: { code: 34, from: ["leader"] },
  /** Correct a schedule's due time after the wall clock was adjusted. */
  planSchedule: {
    code: 61,
    from: ["leader"],
    fields: {
      partitionId: "uint",
      /** Identifies the schedule. */
      number: "uint",
      /** The stored due time when the new one was computed. */
      fromMs: "uint",
      /** The wall clock's offset from log time at that point. */
      aheadMs: "integer",
      /** The next due time; 0 for never. */
      nextMs: "uint",
    },
  },
} as const satisfies { readonly [kind: string]: CommandDeclaration };

export function declarationOf(kind: CommandKind): CommandDeclaration {
  return COMMANDS[kind];
}
