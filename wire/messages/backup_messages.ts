/**
 * Backups: the states of all shards at one moment, and the log entries that these need.
 *
 * @module
 */

import { boolean, bytes, type Reader, text, uint, word } from "../format/readers.ts";

/** What to read from a captured state: its parts, or the log entries that they reference. */
const pieceKind: Reader<"state" | "entries"> = word("state", "entries");

export const backupRequests = {
  /**
   * Makes a shard defer requests from other shards. With `ends`, it resumes, and a mark in its log
   * records the pause.
   */
  holdShard: [92, { mark: uint, "ends?": boolean }, "done", { needs: "restores" }],
  /**
   * Handled by the receiving node once its replica has applied the mark. The node retains the state
   * for `readCapture`.
   */
  captureState: [
    93,
    {
      mark: uint,
      /**
       * Queue names and patterns. If absent, the whole state is captured; otherwise users are
       * excluded.
       */
      "queues?": [text],
    },
    "stateCaptured",
    { needs: "restores" },
  ],
  /** Reads the next piece of a state captured on the same node. */
  readCapture: [94, { mark: uint, what: pieceKind }, "capturePiece", { needs: "restores" }],
  /** Reports that a backup is complete and synced. `isPartial`: it has only selected queues. */
  recordBackup: [120, { isPartial: boolean }, "done", { needs: "backupTimes" }],
} as const;

export const backupReplies = {
  stateCaptured: [168, {
    /** The feature level of the shard. */
    level: uint,
    /** Waiting or leased messages in the selected queues. */
    messages: uint,
    /** Shard 0 only: the shard count; 0 means the initial count. */
    "shards?": uint,
    /** Shard 0 only: the number of selected queues. */
    "queues?": uint,
    /**
     * A queue whose captured state is incomplete, because it is switching shards or its restore is
     * being committed.
     */
    "unsettled?": text,
  }],
  capturePiece: [169, {
    /** Whole parts of the state, or whole records of the log. */
    bytes,
    /** The last part or record continues in the next piece. */
    isCut: boolean,
    /** The remaining entries. Unknown while the state is being read. */
    "entriesLeft?": uint,
    /** This is the last piece of its kind. */
    isLast: boolean,
  }],
} as const;
