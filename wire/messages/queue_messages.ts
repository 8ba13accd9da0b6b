/**
 * Queues: making, changing, emptying and deleting them, and what they hold.
 *
 * @module
 */

import type { PartitionStats } from "../../queue/partition/partition_stats.ts";
import type { PartitionInfo, QueueInfo } from "../../queue/format/queue_info.ts";
import {
  type GivenSettings,
  QUEUE_SETTINGS,
  type QueueSettings,
  queueSettings,
} from "../../queue/format/settings.ts";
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

/** How far a partition is on its way to another shard. */
export interface MoveProgress {
  /** Where it will live. */
  readonly shard: number;
  /** How many of its messages are there already, in percent. */
  readonly percent: number;
  /** Why it does not get on, if the last attempt has failed. */
  readonly obstacle?: string;
}

/** The counts of a partition, and its move, if it is moving. */
export interface PartitionCounts extends PartitionStats {
  /** How far it is on its way to another shard; absent when it stays where it is. */
  readonly moving?: MoveProgress;
  /** When its oldest message was published that is ready, leased or delayed; only if that was asked for. */
  readonly oldestAtMs?: number;
  /**
   * With `oldestAtMs`, if messages are ready: when one was last acked or dead-lettered, or when the backlog or work on it
   * began. Since 0.4.0.
   */
  readonly progressAtMs?: number;
  /**
   * An estimate of its sessionless receivers (HTTP, SQS, `receive()`), which `consumers` excludes; absent if there are
   * none. Since 0.4.0.
   */
  readonly receivers?: number;
}

/** What a partition holds on the disk of the node that leads its shard. */
export interface PartitionStorage {
  /** The partition. */
  readonly partitionId: number;
  /** Records of the log with a message that is not acked, or is kept by the history. */
  readonly records: number;
  /** About how many bytes those records have. */
  readonly bytes: number;
  /** Files of the log that stay because of such a record, be it of others, too. */
  readonly segments: number;
  /** The bytes of those files. */
  readonly segmentBytes: number;
  /** When the oldest message that is not acked, or is kept by the history, was published; 0 for none. */
  readonly oldestAtMs: number;
  /** Those of the records that only the history of the queue keeps. An older broker says 0. */
  readonly historyRecords: number;
  /** About how many bytes those have. */
  readonly historyBytes: number;
}

/** Some settings of a queue. The machine checks their ranges, and refuses names that it does not know. */
export const someSettings: Reader<GivenSettings> = (value, field) => {
  const values = map(value, field);
  const { changeTags } = values;
  const given: Record<string, unknown> = changeTags === undefined
    ? {}
    : { changeTags: map(changeTags, "changeTags") };
  for (const name of Object.keys(values)) {
    const setting = values[name];
    if (setting === undefined || !Object.hasOwn(QUEUE_SETTINGS, name)) continue;
    const { default: usual } = QUEUE_SETTINGS[name as keyof QueueSettings];
    if (typeof setting !== typeof usual) {
      throw new MalformedFrameError(`Cannot read setting ${name} as it is no ${typeof usual}`);
    }
    given[name] = setting;
  }
  return given;
};

/** All settings of a queue: those that a version did not know when it wrote them have their defaults. */
export const allSettings: Reader<QueueSettings> = (value, field) => {
  return queueSettings(someSettings(value, field));
};

/** What a client asks for. The broker looks at every name and value in it, and says what is wrong. */
const wantedSettings = map as Reader<GivenSettings>;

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
    }),
  ],
  state: word("creating", "ready", "deleting"),
  "growingFrom?": uint,
  "restoration?": text,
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
  "moving?": record<MoveProgress>({ shard: uint, percent: uint, "obstacle?": text }),
  "oldestAtMs?": uint,
  "progressAtMs?": uint,
  "receivers?": uint,
});

export const partitionStorage: Reader<PartitionStorage> = record({
  partitionId: uint,
  records: uint,
  bytes: uint,
  segments: uint,
  segmentBytes: uint,
  oldestAtMs: uint,
  historyRecords: uintOr0,
  historyBytes: uintOr0,
});

export const queueRequests = {
  /** Settings that are missing get their defaults. */
  createQueue: [
    30,
    { name: text, settings: wantedSettings, acceptExisting: boolean },
    "queueReply",
  ],
  deleteQueue: [31, { name: text }, "done"],
  findQueue: [32, { name: text }, "queueReply", "reads"],
  /** With `after`, in pages: those behind that name, or from the first on if it is empty. */
  listQueues: [33, { "after?": text }, "queueList", "reads"],
  queueStats: [
    34,
    {
      partitionIds: [uint],
      /** Counts that are 0 may be left out. */
      "brief?": boolean,
      /** Whether to tell when the oldest message was published. */
      "oldest?": boolean,
      /** Partitions may be left out that have not changed after this entry of the log. */
      "changedAfter?": uint,
    },
    "queueStatsReply",
    "reads",
  ],
  queueStorage: [35, { partitionIds: [uint] }, "queueStorageReply", "reads"],
  /** Settings that are missing stay as they are. */
  editQueue: [36, { name: text, settings: wantedSettings, "paused?": boolean }, "queueReply"],
  /** Without `shards`, to those where the fewest partitions live. */
  moveQueue: [38, { name: text, "shards?": [uint] }, "queueReply"],
  /** What was not handed over yet stays. */
  cancelMove: [39, { name: text }, "queueReply"],
  purgePartition: [37, { partitionId: u32 }, "purged"],
  /** The same with messages that somebody holds. */
  emptyPartition: [43, { partitionId: u32 }, "purged", { needs: "leasedPurges" }],
  removeMessage: [53, { partitionId: u32, offset: uint }, "done"],
  promoteMessage: [57, { partitionId: u32, offset: uint }, "done", { needs: "promotions" }],
  /** Brings acked messages back. */
  replay: [55, {
    partitionId: u32,
    /** Only messages that were acked at this time or later, by the time of the log. */
    sinceMs: uint,
    /** Only those whose acks are in this entry of the log, or in one before. */
    untilIndex: uint,
  }, "replayed"],
} as const;

export const queueReplies = {
  queueReply: [158, { queue, created: boolean }],
  /** Where there are more: `next` is the `after` of the next page. */
  queueList: [159, { queues: [queue], "next?": text }],
  /** With `changedAfter`: all that has changed up to the entry `index` is in the answer. */
  queueStatsReply: [160, { partitions: [partitionCounts], "index?": uint }],
  queueStorageReply: [161, { nodeId: uint, partitions: [partitionStorage] }],
  /** `count` messages are gone. */
  purged: [162, { count: uint, term: uint, index: uint }],
  /** `count` messages come back. */
  replayed: [183, { count: uint, term: uint, index: uint }],
} as const;
