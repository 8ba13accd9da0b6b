/**
 * Requests and server pushes for sessions and their consumers.
 *
 * @module
 */

import { boolean, pair, type Reader, text, u32, uint } from "../format/readers.ts";
import { jobSettings } from "./job_messages.ts";

const heldDelivery: Reader<readonly [offset: number, deliveryCount: number]> = pair(uint, uint);

/**
 * The newest log entry that the shard has confirmed to the session. If the shard lacks it, the
 * response is `partitionNotFound`.
 */
const confirmed = { term: uint, index: uint } as const;

export const sessionRequests = {
  openSession: [10, {
    timeoutMs: uint,
    clientName: text,
    /** The producer name, if any. */
    "producer?": text,
    "confirmed?": confirmed,
  }, "sessionOpened"],
  attachSession: [11, { sessionId: uint, "ifAlive?": boolean, "confirmed?": confirmed }, "done"],
  closeSession: [12, { sessionId: uint }, "done"],
  /**
   * Removes up to 1,000 named producers whose sessions have ended: those of `user`, or else all.
   */
  removeProducers: [108, { "user?": text }, "purged"],
  attachConsumer: [22, {
    sessionId: uint,
    consumerId: u32,
    partitionId: u32,
    prefetch: u32,
    drain: boolean,
    /** The lease duration. If absent or 0, the queue's setting applies. */
    "leaseMs?": uint,
    /**
     * The partition count that the client knows; absent if it does not need notice of new
     * partitions.
     */
    "partitionCount?": uint,
    /** The settings that the client knows. If they are outdated, it gets a `jobNotice`. */
    "jobSettings?": jobSettings,
    /** Requests the push `leaseNotice` for the consumers of this connection and shard. */
    "leaseNotices?": boolean,
    /**
     * Where notices are sent, the queue's setting applies, and `leaseMs` is its last known value.
     */
    "followsQueue?": boolean,
    /** The deliveries from this partition that the client has received and not yet settled. */
    held: [heldDelivery],
  }, "done"],
  /** Like `attachConsumer`, with the fields of the log command `controlConsumer`. */
  controlConsumer: [
    17,
    {
      sessionId: uint,
      consumerId: u32,
      partitionId: u32,
      prefetch: u32,
      drain: boolean,
      "leaseMs?": uint,
      "exclusive?": boolean,
      "stopped?": boolean,
      "noIsolation?": boolean,
      "unseen?": [uint],
      "pull?": boolean,
      "partitionCount?": uint,
      "jobSettings?": jobSettings,
      "leaseNotices?": boolean,
      "followsQueue?": boolean,
      /** Absent if the consumer has already been attached over this attachment of its session. */
      "held?": [heldDelivery],
    },
    "consumerControlled",
  ],
  detachConsumer: [23, { sessionId: uint, consumerId: u32, partitionId: u32 }, "done"],
  /** Like `ping`, but answered by the shard's leader. It does not wake a quiesced shard. */
  pingLeader: [42, {}, "pong", "reads"],
} as const;

export const sessionReplies = {
  sessionOpened: [138, {
    sessionId: uint,
    /** For a named producer: its next sequence number in each partition. */
    "producers?": [{ partitionId: uint, nextSequence: uint }],
    term: uint,
    index: uint,
  }],
  /** The partition's number of ready messages, and whether a `pull` leased one. */
  consumerControlled: [152, { ready: uint, pulled: boolean }],
  /** The log entry that applied the request. */
  done: [140, { term: uint, index: uint }],
} as const;

const releaseCount: Reader<readonly [number, number]> = pair(uint, uint);

export const sessionPushes = {
  /** A consumer attached with `drain` has received all available messages. */
  drained: [201, {
    /** The term of the sending leader. */
    term: uint,
    consumerId: uint,
    partitionId: uint,
  }],
  /** The session ended or must be reattached. */
  sessionEnded: [202, {
    sessionId: uint,
    /**
     * `timedOut`, `leaderChanged`, `attachedElsewhere`, `partitionMoved`, `messageTooLarge` or
     * `leaseExpired`.
     */
    reason: text,
  }],
  /** The cluster stopped a consumer. */
  consumerEnded: [203, {
    consumerId: uint,
    partitionId: uint,
    /** `queueDeleted`. */
    reason: text,
  }],
  /** The consumer's queue has gained partitions that its client may not know about. */
  queueGrown: [204, { consumerId: uint, partitionId: uint, partitionCount: uint }],
  /** What a consumer needs to run jobs. Precedes the deliveries that it is about. */
  jobNotice: [206, {
    consumerId: uint,
    partitionId: uint,
    settings: jobSettings,
    /** Offsets, each with its number of deliveries that were released without a failure. */
    releases: [releaseCount],
  }],
  /** A message that was delivered to the consumer has been canceled. */
  jobCanceled: [205, { consumerId: uint, partitionId: uint, offset: uint }],
  /** The consumer's next message is corrupt, and its repair has failed. */
  deliveryCorrupt: [207, { consumerId: uint, partitionId: uint, offset: uint }],
  /** Reports a new lease duration, or precedes a late `deliver` frame. */
  leaseNotice: [208, {
    consumerId: uint,
    partitionId: uint,
    /** The least time that a lease of the next frame has left. */
    leftMs: uint,
    /** The duration of the consumer's leases. May be absent if `leftMs` is 0. */
    "leaseMs?": uint,
  }],
} as const;
