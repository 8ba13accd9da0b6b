/**
 * The basic Raft types: entries, hard state, configurations, snapshots, and the interface to the
 * caller's log storage.
 *
 * Indexes and terms are safe integers here and u64 on disk and wire. Index 0 and term 0 mean
 * "none"; the first entry has index 1.
 *
 * @module
 */

/** Identifies a node of the cluster: a positive safe integer, 0 means "none". */
export type NodeId = number;

/**
 * The type of an entry's payload. It is stored as one byte, so the values are part of the disk
 * format.
 */
export const EntryKind = {
  /** Bytes for the state machine; empty bytes for the first entry of a leader's term. */
  command: 0,
  /** An encoded membership change, interpreted by the core. */
  configChange: 1,
} as const;
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind];

/** An immutable entry of the replicated log. `data` is shared, not copied. */
export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}

/** The state that must be durable before a node responds (Raft paper, figure 2). */
export interface HardState {
  readonly term: number;
  /** The node voted for in `term`, or 0. */
  readonly vote: NodeId;
  /**
   * A lower bound on the commit index, possibly far behind. These entries were already durable on
   * this node, so the hard state and the entries of a ready may be written in either order.
   */
  readonly commit: number;
}

/**
 * The group's members. `votersOutgoing` is empty except in a joint configuration (thesis, section
 * 4.3), where both `voters` and `votersOutgoing` must agree.
 */
export interface Configuration {
  readonly voters: readonly NodeId[];
  readonly votersOutgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** Voters of the outgoing half that become learners when the joint configuration is left. */
  readonly learnersNext: readonly NodeId[];
  /** Whether the leader leaves the joint configuration automatically once it is committed. */
  readonly autoLeave: boolean;
}

/** Describes a snapshot that covers the log up to and including `index`. */
export interface SnapshotMetadata {
  readonly index: number;
  readonly term: number;
  readonly configuration: Configuration;
}

/** A snapshot of the state machine; the core looks at the metadata only. */
export interface Snapshot {
  readonly metadata: SnapshotMetadata;
  readonly data: Uint8Array;
}

/**
 * The core's read interface to the log. A ready's entries must be readable by the next call into
 * the core, durable or not. All methods are synchronous.
 *
 * The log holds `firstIndex..lastIndex`; it is empty when `lastIndex === firstIndex - 1`.
 */
export interface LogStorage {
  /**
   * Read once, when the core is created. The configuration is the one at the applied index: the
   * snapshot's or, without a snapshot, the initial members.
   */
  initialState(): { readonly hardState: HardState; readonly configuration: Configuration };
  firstIndex(): number;
  lastIndex(): number;
  /**
   * The term of the entry at `index`, for `firstIndex - 1 <= index <= lastIndex` (the first of
   * these is the snapshot's), or `undefined` when the log no longer or not yet holds it.
   */
  term(index: number): number | undefined;
  /**
   * Entries `low <= index < high`, at least one, then as many as fit into `bytesMax` of data.
   * The caller asks only for what the log holds. The result may be empty if the snapshot covers
   * `low` and the entries are unreadable.
   */
  entries(low: number, high: number, bytesMax: number): Entry[];
  /** The newest snapshot, or `undefined` if there is none. */
  snapshot(): Snapshot | undefined;
  /**
   * The ascending indexes of membership changes from `low` onward. Read once, when the core is
   * created.
   */
  changeIndexes(low: number): readonly number[];
}

/** Evidence of a commit: the entry at `index` is committed, and its term is at most `term`. */
export interface CommitPoint {
  readonly index: number;
  readonly term: number;
}

export const NO_COMMIT: CommitPoint = { index: 0, term: 0 };
