/**
 * Requests that create, edit, purge and delete queues, and report their statistics.
 *
 * @module
 */

import type { JobCounts } from "../../../format/views/message_view.ts";
import type { PartitionStats } from "../../../format/views/partition_stats.ts";
import type { PartitionInfo, QueueInfo } from "../../../format/queue_info.ts";
import {
  type GivenSettings,
  type QueueSettings,
  queueSettings,
  STORED_SETTINGS,
  type StoredSettings,
} from "../../../format/settings.ts";
import { type TopicSettings, topicSettings } from "../../../format/topic.ts";
import { topicOptions } from "./topic_messages.ts";
import { MalformedFrameError } from "../format/errors.ts";
import {
  boolean,
  map,
  type Reader,
  record,
  text,
  u32,
  uint,
  uintOr0,
  withDefault,
  word,
} from "../format/readers.ts";

/** The progress of a partition's move to another shard. */
export interface MoveProgress {
  /** The destination shard. */
  readonly shard: number;
  /** The percentage of messages copied so far. */
  readonly percent: number;
  /** Why the last attempt failed, if it did. */
  readonly obstacle?: string;
}

/** The counts of a partition, and its move, if it is moving. */
export interface PartitionCounts extends PartitionStats, Partial<JobCounts> {
  /** The progress of a move to another shard; absent if the partition is not moving. */
  readonly moving?: MoveProgress;
  /** When the oldest ready, leased or delayed message was published. Present only if requested. */
  readonly oldestAtMs?: number;
  /**
   * When the partition last made progress: a message was acked or dead-lettered, a backlog formed,
   * or consumers started on it. Present with `oldestAtMs` if messages are ready.
   */
  readonly progressAtMs?: number;
  /** How many of the ready messages wait for the dead letter of their key; absent for none. */
  readonly readyBlocked?: number;
  /** Set while it has messages, and it or one of its keys is in a cooldown. */
  readonly hasCooldown?: boolean;
  /**
   * An estimate of its sessionless receivers (HTTP, SQS, `receive()`), which `consumers` excludes;
   * absent if there are none.
   */
  readonly receivers?: number;
  /** Set while a bug has frozen the partition: see `flowmq cluster status`. */
  readonly isQuarantined?: boolean;
}

/** The disk usage of a partition on its shard's leader. */
export interface PartitionStorage {
  /** The partition id. */
  readonly partitionId: number;
  /** The number of log records that hold a message that is not acked, or is kept by the history. */
  readonly records: number;
  /** The approximate size of those records. */
  readonly bytes: number;
  /**
   * Log segments that those records keep on disk. They may also hold records of other partitions.
   */
  readonly segments: number;
  /** The total size of those segments. */
  readonly segmentBytes: number;
  /**
   * When the oldest message that is not acked, or is kept by the history, was published; 0 for
   * none.
   */
  readonly oldestAtMs: number;
  /** The records that are retained only for the queue's history. */
  readonly historyRecords: number;
  /** The approximate size of the history records. */
  readonly historyBytes: number;
}

/** Partial queue settings. The state machine validates ranges and rejects unknown names. */
export const partialSettings: Reader<GivenSettings> = (value, field) => {
  const values = map(value, field);
  const { changeTags } = values;
  const given: Record<string, unknown> = changeTags === undefined
    ? {}
    : { changeTags: map(changeTags, "changeTags") };
  for (const name of Object.keys(values)) {
    const setting = values[name];
    if (setting === undefined || !Object.hasOwn(STORED_SETTINGS, name)) continue;
    const { default: defaultValue } = STORED_SETTINGS[name as keyof QueueSettings];
    if (typeof setting !== typeof defaultValue) {
      throw new MalformedFrameError(
        `Cannot read setting ${name}: expected ${typeof defaultValue}, found ${typeof setting}`,
      );
    }
    given[name] = setting;
  }
  return given;
};

/** Complete queue settings. Those unknown to the version that wrote them get their defaults. */
export const allSettings: Reader<QueueSettings> = (value, field) => {
  const { orderedDebounce: _, ...offered }: Partial<StoredSettings> = partialSettings(value, field);
  return queueSettings(offered);
};

/** Settings requested by a client. The broker validates every name and value and reports errors. */
const requestedSettings = map as Reader<GivenSettings>;

const topic: Reader<TopicSettings> = Object.assign(
  (value: unknown, field: string) => topicSettings(topicOptions(value, field)),
  {
    shape: {
      "fallback?": text,
      "autoDelete?": boolean,
      "maxPendingBytes?": uint,
      "evictStalled?": boolean,
    },
  },
);

const queue: Reader<QueueInfo> = record({
  id: uint,
  name: text,
  settings: allSettings,
  paused: withDefault(boolean, false),
  revision: uintOr0,
  partitions: [
    record<PartitionInfo>({
      id: uint,
      number: uint,
      shard: uint,
      "movingTo?": uint,
      "movingSince?": uint,
      "isCancelled?": boolean,
      "isQuarantined?": boolean,
    }),
  ],
  state: word("creating", "ready", "deleting"),
  "topic?": topic,
  "growingFrom?": uint,
  "heldKeyHashes?": [uint],
  "restoration?": text,
  "owner?": uint,
});

export const partitionCounts: Reader<PartitionCounts> = record({
  partitionId: uint,
  published: uintOr0,
  acked: uintOr0,
  purged: uintOr0,
  dropped: uintOr0,
  ready: uintOr0,
  leased: uintOr0,
  bytesPublished: uintOr0,
  "bytesHeld?": uint,
  redelivered: uintOr0,
  consumers: uintOr0,
  nextOffset: uintOr0,
  delayed: uintOr0,
  dead: uintOr0,
  expired: uintOr0,
  repeated: uintOr0,
  "retrying?": uint,
  "failedAttempts?": uint,
  "isFailing?": boolean,
  "completedRecords?": uint,
  "canceledRecords?": uint,
  "moving?": record<MoveProgress>({ shard: uint, percent: uint, "obstacle?": text }),
  "oldestAtMs?": uint,
  "progressAtMs?": uint,
  "readyBlocked?": uint,
  "hasCooldown?": boolean,
  "receivers?": uint,
  "isQuarantined?": boolean,
});

export const partitionStorage: Reader<PartitionStorage> = record({
  partitionId: uint,
  records: uint,
  bytes: uint,
  segments: uint,
  segmentBytes: uint,
  oldestAtMs: uint,
  historyRecords: uint,
  historyBytes: uint,
});

/** Whether reserved tags set fields of `sqsAttributes` and `amqpDeclaration`. */
const portTags = { "portTags?": boolean } as const;

/** The names of the settings that a port has filled in, and that a policy may replace. */
const implied = { "implied?": [text] } as const;

/** Set for the settings of a definitions file, whose `messageBytesMax` may exceed the node's. */
const isImport = { "isImport?": boolean } as const;

export const queueRequests = {
  /** Settings that are missing get their defaults. */
  createQueue: [
    30,
    {
      name: text,
      settings: requestedSettings,
      acceptExisting: boolean,
      ...portTags,
      ...implied,
      ...isImport,
      /** With `false`, an existing queue must also match in the settings that were edited. */
      "isDeclaration?": boolean,
      /** Creates the queue even if that deletes messages of its `deadLetterQueue`. */
      "acceptLoss?": boolean,
    },
    "queueReply",
  ],
  deleteQueue: [31, { name: text }, "done"],
  /** Creates a queue that is deleted with a session of shard 0. */
  createTemporaryQueue: [
    13,
    { name: text, settings: requestedSettings, sessionId: uint, ...portTags, ...implied },
    "queueReply",
  ],
  /** Deletes the queue of this partition, if it has no other and meets the conditions. */
  retirePartition: [
    14,
    { partitionId: u32, ifEmpty: boolean, ifUnused: boolean },
    "purged",
  ],
  /**
   * With `use`, the lookup restarts the idle timer of `removeUnusedMs`. With `forReply`, any user
   * who may consume can find another user's reply queue, in order to publish to it. `needs` lists
   * the verbs that allow the request which follows the lookup. It only changes the text of a
   * denial.
   */
  findQueue: [
    32,
    { name: text, "use?": boolean, "forReply?": boolean, "needs?": [text] },
    "queueReply",
    "reads",
  ],
  /**
   * Returns the page after the name in `after`, or the first page if that is empty. With
   * `withTopics`, includes the catalog entries of topics.
   */
  listQueues: [33, { after: text, "withTopics?": boolean }, "queueList", "reads"],
  queueStats: [
    34,
    {
      partitionIds: [uint],
      /** Allows the reply to omit counts that are 0. */
      "brief?": boolean,
      /** Whether to report when the oldest message was published. */
      "oldest?": boolean,
      /** Allows the reply to omit partitions that have not changed since this log index. */
      "changedAfter?": uint,
      /** Processes passed deadlines first, so that expired messages are not counted as ready. */
      "exact?": boolean,
      /** Whether to list the partitions that have consumers, but none with a connection. */
      "abandoned?": boolean,
      /** Whether to report the total deliveries of each partition. */
      "delivered?": boolean,
      /** From a node: counts the stored results that these settings would delete. */
      "recordLimits?": { resultTtlMs: uint, maxResults: uint },
    },
    "queueStatsReply",
    "reads",
  ],
  queueStorage: [35, { partitionIds: [uint] }, "queueStorageReply", "reads"],
  /** Settings that are missing stay as they are. */
  editQueue: [
    36,
    {
      name: text,
      settings: requestedSettings,
      "paused?": boolean,
      ...portTags,
      ...isImport,
      /** With `true`, it undoes no edit. With `false`, unchanged declarations do not undo it. */
      "isDeclaration?": boolean,
      /** Applies the settings even if they delete messages or results. */
      "acceptLoss?": boolean,
    },
    "queueReply",
  ],
  /** Counts what it would delete if these queues had these complete settings. Changes nothing. */
  checkSettings: [41, { queues: [{ name: text, settings: allSettings }] }, "lossList", "reads"],
  /**
   * Moves a queue's partitions to `shards` or, by default, to the shards with the fewest
   * partitions.
   */
  moveQueue: [38, { name: text, "shards?": [uint] }, "queueReply"],
  /**
   * Cancels a move. Partitions that have not switched to their new shard yet stay on the old one.
   */
  cancelMove: [39, { name: text }, "queueReply"],
  purgePartition: [37, { partitionId: u32 }, "purged"],
  /** Like `purgePartition`, but includes leased messages. */
  emptyPartition: [43, { partitionId: u32 }, "purged"],
  removeMessage: [53, { partitionId: u32, offset: uint }, "done"],
  promoteMessage: [57, { partitionId: u32, offset: uint }, "done"],
  /** Ends the deduplication windows of up to 1,000 keys within `forMs`. Ignores unknown keys. */
  shortenWindows: [
    78,
    { partitionId: u32, keys: [text], forMs: u32 },
    "done",
  ],
  /** Ends a message in any live state, and notifies its lease holder. */
  cancelJob: [
    105,
    {
      partitionId: u32,
      offset: uint,
      /** A random number above 0. A retry with the same token gets the original reply. */
      token: uint,
    },
    "cancellation",
  ],
  /** Replays acked messages. */
  replay: [55, {
    partitionId: u32,
    /** Only messages acked at or after this log time. */
    sinceMs: uint,
    /** Only messages acked at or before this log index. */
    untilIndex: uint,
  }, "replayed"],
} as const;

export const queueReplies = {
  /** `isOwnerDisconnected`: the session of a temporary queue has no connection, and may expire. */
  queueReply: [158, { queue, created: boolean, "isOwnerDisconnected?": boolean }],
  /** If there are more queues, `next` is the `after` of the next page. */
  queueList: [159, { queues: [queue], "next?": text }],
  /** With `changedAfter`: the response includes all changes up to log index `index`. */
  queueStatsReply: [160, {
    partitions: [partitionCounts],
    "index?": uint,
    /** `isExclusive`: the consumer without a connection is exclusive. */
    "abandoned?": [{ partitionId: uint, isExclusive: boolean }],
    /** The shards whose transfers these partitions have recently rejected. */
    "waitingIn?": [uint],
    /** Total deliveries, including redeliveries, in the order of `partitions`. */
    "delivered?": [uint],
    /** With `recordLimits`: the total of all partitions. */
    "resultsBeyond?": uint,
  }],
  lossList: [167, { losses: [{ queue: text, messages: uint, results: uint }] }],
  queueStorageReply: [161, { nodeId: uint, partitions: [partitionStorage] }],
  cancellation: [174, {
    /**
     * `waiting` or `running` if this request canceled the job; else `alreadyCanceled` or
     * `finished`.
     */
    outcome: text,
    /** With `finished`: the record of a recent cancellation may have been evicted. */
    "isUncertain?": boolean,
  }],
  /** `count` messages were purged. */
  purged: [162, { count: uint, term: uint, index: uint }],
  /** `count` messages are replayed. */
  replayed: [183, { count: uint, term: uint, index: uint }],
} as const;
