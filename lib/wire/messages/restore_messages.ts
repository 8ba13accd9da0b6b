/**
 * The requests that `flowmq restore` uses (`docs/internals/design/backups.md`).
 *
 * @module
 */

import { boolean, bytes, type Reader, record, text, uint } from "../format/readers.ts";
import { storedUser } from "./access_messages.ts";
import { allSettings } from "./queue_messages.ts";
import { subscription, topicOptions } from "./topic_messages.ts";

/** The next ids of the cluster that a backup is from, and its date. */
export interface UsedIds {
  /** The highest next offset of any partition. */
  readonly offset: number;
  readonly partitionId: number;
  readonly atMs: number;
}

const usedIds: Reader<UsedIds> = record({ offset: uint, partitionId: uint, atMs: uint });

/**
 * The leader aborts a restore that was begun with `stageQueue` and not renewed for this long, in
 * milliseconds.
 */
export const RESTORE_LEASE_MS = 15_000;

/** The most queue names that a `restorationList` reply lists per restore. */
export const RESTORE_NAMES_MAX = 100;

export const restoreRequests = {
  /** Sends data for a partition. Idempotent. */
  restorePartition: [
    96,
    {
      /**
       * An encoded `arriveMessages`, `arriveResults`, `arriveCheckpoint` or `arriveState` command.
       */
      arrival: bytes,
    },
    "arrivingReply",
  ],
  /**
   * Creates a queue that is unavailable until the commit. `restorePartition` sends its data. The
   * restore is aborted unless it is renewed within `RESTORE_LEASE_MS`.
   * With `replace`, an existing queue of this name stays in use until the commit.
   */
  stageQueue: [
    121,
    {
      name: text,
      settings: allSettings,
      paused: boolean,
      "growingFrom?": uint,
      /** A random id shared by all queues of one restore. */
      restoration: text,
      replace: boolean,
      /** Set for a topic. Its tags are in `settings`. */
      "topic?": topicOptions,
      /** Subscriptions from or to it, which the commit adds. Repeat the request to send more. */
      "subscriptions?": [subscription],
      /** New messages and partitions get ids far above these. */
      "usedIds?": usedIds,
      /** The fingerprints of what programs have declared for it. */
      "declared?": [text],
    },
    "queueReply",
  ],
  /**
   * Puts all staged queues of a restore in place, or none. It also succeeds, without effect, after
   * an abort, so check the queue ids in `listQueues` for the outcome.
   */
  commitRestoration: [
    122,
    {
      restoration: text,
      queues: uint,
      lastQueueId: uint,
    },
    "done",
  ],
  /** Deletes the staged queues of a restore, unless it is committed. */
  abortRestoration: [123, { restoration: text }, "done"],
  /** Renews the lease of a restore. */
  renewRestoration: [124, { restoration: text }, "done"],
  /** Lists the restores that are neither committed nor aborted. */
  listRestorations: [125, {}, "restorationList", "reads"],
  /**
   * Counts a shard's messages in transit, by source and target. `after` is the `next` of a reply.
   */
  countInTransit: [126, { "after?": text }, "transitCounts", "reads"],
  /** Adds the users that do not exist yet, and from feature level 7 on the revocations. */
  restoreUsers: [98, { users: [storedUser], "revoked?": [text] }, "done"],
} as const;

export const restoreReplies = {
  restorationList: [220, {
    /** The feature level of shard 0. */
    level: uint,
    restorations: [{
      restoration: text,
      /** The names of its queues, up to `RESTORE_NAMES_MAX`. */
      queues: [text],
      /** The time since its lease was renewed; absent if it has no lease. */
      "idleMs?": uint,
    }],
  }],
  transitCounts: [221, {
    lanes: [{
      /** The queue or topic that the copies wait in; absent for messages in the outbox. */
      "source?": text,
      queue: text,
      partition: uint,
      count: uint,
    }],
    /**
     * The unfinished batch members in a queue, by the queue of their completion jobs. Only on the
     * first page, and absent if there are none.
     */
    "batchLinks?": [{ queue: text, completionQueue: text, count: uint }],
    /** The cursor for the next page; absent on the last page. */
    "next?": text,
  }],
  arrivingReply: [172, {
    /** All required messages below this offset have arrived. */
    copiedTo: uint,
    /** The number of snapshot parts of the partition's state that have arrived. */
    parts: uint,
    /** The partition has arrived completely. */
    isThere: boolean,
  }],
} as const;
