/**
 * Counts of keys, as plain data.
 *
 * @module
 */

/** Key counts of a queue that delivers round-robin by key. */
export interface KeyCounts {
  /** The number of distinct keys among the ready messages. */
  readonly keys: number;
  /** The number of ready messages blocked by another message of their key, or by its rate limit. */
  readonly blocked: number;
}

/** A page of a partition's keys. */
export interface KeyRange {
  /** The cursor: 0, or the last `nextPlace`. */
  readonly place: number;
  /** The number of slots of the key table to scan. */
  readonly count: number;
}

/** The counts for one page of keys. */
export interface KeyCountsPage extends KeyCounts {
  /** The next cursor; absent at the end. */
  readonly nextPlace?: number;
}
