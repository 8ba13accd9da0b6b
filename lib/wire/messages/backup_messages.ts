/**
 * The requests that take a backup: a consistent capture of each shard's state, and the log entries
 * that it references.
 *
 * @module
 */

import { boolean, bytes, type Reader, text, uint, word } from "../format/readers.ts";

/**
 * What to read from a capture: the snapshot parts of the state, or the log entries that they
 * reference.
 */
const pieceKind: Reader<"state" | "entries"> = word("state", "entries");

export const backupRequests = {
  /**
   * Makes a shard defer commands from other shards, so that all shards can be captured
   * consistently. With `ends`, it appends a marker entry with the id `mark` and resumes.
   */
  holdShard: [92, { mark: uint, "ends?": boolean }, "done"],
  /**
   * Captures the state of the receiving node's replica when it applies the marker entry of
   * `holdShard`. The node retains the capture for `readCapture`.
   */
  captureState: [
    93,
    {
      mark: uint,
      /**
       * The names and patterns of the queues to capture, without users. If absent, the whole state
       * is captured.
       */
      "queues?": [text],
    },
    "stateCaptured",
  ],
  /** Reads the next piece of a state captured on the same node. */
  readCapture: [94, { mark: uint, what: pieceKind }, "capturePiece"],
  /** Reports that a backup is complete and synced. `isPartial`: it has only selected queues. */
  recordBackup: [120, { isPartial: boolean }, "done"],
} as const;

export const backupReplies = {
  stateCaptured: [168, {
    /** The feature level of the shard. */
    level: uint,
    /** Waiting or leased messages in the selected queues. */
    messages: uint,
    /**
     * Messages in transit from this shard to the selected queues, or from the selected topics.
     * A few may have just arrived.
     */
    "inTransit?": uint,
    /** The number of SQS keys that are left out, because the client is not an admin. */
    "omittedKeys?": uint,
    /** Shard 0 only: the shard count; 0 means the initial count. */
    "shards?": uint,
    /** Shard 0 only: the number of selected queues. */
    "queues?": uint,
    /** Shard 0 only: the number of selected topics, if there are any. */
    "topics?": uint,
    /**
     * A queue whose captured state is incomplete, because it is switching shards or its restore is
     * being committed.
     */
    "unsettled?": text,
  }],
  capturePiece: [169, {
    /** Encoded snapshot parts or log records. The last one is complete unless `isCut` is set. */
    bytes,
    /** The last part or record continues in the next piece. */
    isCut: boolean,
    /** The number of log entries still to be read. Absent while the state is being read. */
    "entriesLeft?": uint,
    /** Whether this is the last piece of the state, or of the entries. */
    isLast: boolean,
  }],
} as const;
