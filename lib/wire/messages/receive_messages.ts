/**
 * Receiving messages with sessionless leases. They are settled by `settle` commands with session id
 * 0.
 *
 * @module
 */

import { boolean, bytes, u32, uint } from "../format/readers.ts";

export const receiveRequests = {
  /** Leases ready messages of a partition. */
  receive: [
    26,
    {
      partitionId: u32,
      /** The maximum number of messages. The reply may have fewer, or none. */
      countMax: uint,
      /** The lease duration; 0 uses the queue's setting. */
      leaseMs: uint,
      /** Whether the leases are shared among all receivers that set this flag. */
      "shared?": boolean,
      /**
       * In a queue ordered by key, whether to return several messages of one key together, in
       * order.
       */
      "keyRuns?": boolean,
    },
    "received",
  ],
  /** Long-polls until any of the given partitions of a shard has ready messages. */
  awaitMessages: [
    27,
    {
      /** Chosen by the client, for `endWait`. Must be unique among the connection's waits. */
      waitId: u32,
      partitions: [u32],
      /** The maximum wait. An empty reply may arrive earlier. */
      waitMs: uint,
      /** Set by a worker, which then attaches a consumer instead of receiving. */
      "isWorker?": boolean,
    },
    "messagesAwaited",
    "reads",
  ],
  /** Cancels a wait, which then returns immediately. */
  endWait: [28, { waitId: u32 }, "messagesAwaited", "reads"],
} as const;

export const receiveReplies = {
  received: [154, {
    /** When the leases expire. */
    endsAtMs: uint,
    /** The messages, as in the payload of a `deliver` push to consumer 0. */
    deliveries: bytes,
    /** In an empty reply: the queue's default long-poll time, if it has one. */
    "waitMs?": uint,
    /** The offsets of the messages that are dead-lettered if this attempt fails. */
    "lastAttempts?": [uint],
    /**
     * For each message, how many of its deliveries were released; absent if none was.
     */
    "releases?": [uint],
  }],
  /** The partitions that have messages, longest-awaited first; empty on timeout. */
  messagesAwaited: [155, { partitions: [uint] }],
} as const;
