/**
 * Backups: the states of all shards at one moment, and the log entries that these need.
 *
 * @module
 */

import { boolean, bytes, type Reader, text, uint, word } from "../format/readers.ts";

/** What is read of a state that was kept: its parts, or the log entries that they need. */
const pieceKind: Reader<"state" | "entries"> = word("state", "entries");

export const backupRequests = {
  /**
   * Has a shard put off what other shards ask of it. With `ends` it goes on, and a mark is in its log where it stood
   * still.
   */
  holdShard: [92, { mark: uint, "ends?": boolean }, "done", { needs: "restores" }],
  /** Answered by the node itself, once its replica has applied the mark: it keeps the state for `readCapture`. */
  captureState: [
    93,
    {
      mark: uint,
      /** Names and patterns of queues. Without them the state is whole; otherwise it has no users. */
      "queues?": [text],
    },
    "stateCaptured",
    { needs: "restores" },
  ],
  /** Reads on in a state that the same node has kept. */
  readCapture: [94, { mark: uint, what: pieceKind }, "capturePiece", { needs: "restores" }],
  /** Reports that a backup is complete and synced. `isPartial`: it has only selected queues. */
  recordBackup: [120, { isPartial: boolean }, "done", { needs: "backupTimes" }],
} as const;

export const backupReplies = {
  stateCaptured: [168, {
    /** The feature level of the shard. */
    level: uint,
    /** Messages that wait or are leased in the queues that were chosen. */
    messages: uint,
    /** Of shard 0: how many shards there are; 0 for as many as the cluster began with. */
    "shards?": uint,
    /** Of shard 0: how many queues were chosen. */
    "queues?": uint,
    /** A queue that is changing over to another shard, or whose restore is being committed: the state lacks something of it. */
    "unsettled?": text,
  }],
  capturePiece: [169, {
    /** Whole parts of the state, or whole records of the log. */
    bytes,
    /** The last of them is cut off: the next piece has more of it. */
    isCut: boolean,
    /** How many entries are to come. Unknown as long as the state is read. */
    "entriesLeft?": uint,
    /** There is no more of this kind. */
    isLast: boolean,
  }],
} as const;
