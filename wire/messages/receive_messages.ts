/**
 * Receiving messages without a session. They are settled by `settle` commands of session 0.
 *
 * @module
 */

import { boolean, bytes, u32, uint } from "../format/readers.ts";

export const receiveRequests = {
  /** Leases messages of a partition that are ready. */
  receive: [
    26,
    {
      partitionId: u32,
      /** The most messages: there may be fewer, or none. */
      countMax: uint,
      /** For how long; 0 for as long as the queue says. */
      leaseMs: uint,
      /** Whether the leases belong to everybody who receives the messages in this way. */
      "shared?": boolean,
      /** Whether several messages of a key may come together, in their order, where the queue is in order by key. */
      "keyRuns?": boolean,
    },
    "received",
    { needs: "sessionlessLeases" },
  ],
  /** Waits until one of some partitions of a shard has messages that are ready. */
  awaitMessages: [
    27,
    {
      /** Chosen by the client, for `endWait`; no other wait of its connection has it. */
      waitId: u32,
      partitions: [u32],
      /** How long at most. The answer may come earlier all the same, with nothing. */
      waitMs: uint,
    },
    "messagesAwaited",
    "reads",
    { needs: "sessionlessLeases" },
  ],
  /** Has a wait answered at once. Its client wants nothing any more. */
  endWait: [28, { waitId: u32 }, "messagesAwaited", "reads", { needs: "sessionlessLeases" }],
} as const;

export const receiveReplies = {
  received: [154, {
    /** When the leases end. */
    endsAtMs: uint,
    /** The messages, as in the payload of a `deliver` push to consumer 0. */
    deliveries: bytes,
    /** Without messages: how long who has not said it waits for some, if the queue says that. */
    "waitMs?": uint,
  }],
  /** The partitions that have messages, the one that was waited for longest first; none when time was over. */
  messagesAwaited: [155, { partitions: [uint] }],
} as const;
