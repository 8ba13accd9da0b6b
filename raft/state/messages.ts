/**
 * The Raft messages, as a discriminated union on `kind`.
 *
 * Every message is a flat record of safe integers and booleans, some with `entries` or a
 * `snapshot`. Messages are immutable, and `entries` shares the log's own entries.
 *
 * A message with a higher term moves the receiver to that term. The exceptions are a pre-vote
 * request and a granted pre-vote, whose terms are hypothetical.
 *
 * @module
 */

import type { Entry, NodeId, Snapshot } from "./types.ts";

export interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The sender's term; for pre-votes the term that the sender would campaign in. */
  readonly term: number;
}

/** The leader extends a follower's log (Raft paper, section 5.3). */
export interface AppendRequest extends Envelope {
  readonly kind: "appendRequest";
  /** The index and term of the entry just before `entries`. */
  readonly previousIndex: number;
  readonly previousTerm: number;
  readonly commit: number;
  /** Consecutive, the first at `previousIndex + 1`. Empty to probe or to move the commit index. */
  readonly entries: readonly Entry[];
}

/** A follower's response, sent only once the entries it acknowledges are durable. */
export interface AppendResponse extends Envelope {
  readonly kind: "appendResponse";
  readonly rejected: boolean;
  /** The last index known to match the leader's log, or the rejected `previousIndex`. */
  readonly index: number;
  /**
   * If rejected, an index at or below the rejected one where the logs may still match. Otherwise 0.
   */
  readonly hintIndex: number;
  /** If rejected: the term of the follower's entry at `hintIndex`; else 0. */
  readonly hintTerm: number;
}

/** Tells a follower that the leader is alive. It is exempt from the flow control of appends. */
export interface Heartbeat extends Envelope {
  readonly kind: "heartbeat";
  /** The commit index, capped at the follower's match index. */
  readonly commit: number;
  /**
   * Numbers the heartbeat broadcasts within a term, so that the leader can tell how recent a
   * response is.
   */
  readonly round: number;
  /**
   * The follower may quiesce: no more heartbeats follow until the group wakes.
   */
  readonly rest?: boolean;
}

/** Confirms that the follower still recognizes the leader. */
export interface HeartbeatResponse extends Envelope {
  readonly kind: "heartbeatResponse";
  readonly round: number;
}

/** A candidate requests a vote in its term (Raft paper, section 5.2). */
export interface VoteRequest extends Envelope {
  readonly kind: "voteRequest";
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The leader requested this election, so voters vote even though they have a live leader. */
  readonly leaderTransfer: boolean;
}

/**
 * The voter's commit index. A candidate with the same entry learns that its log is committed up to
 * there. Without this, a candidate that missed a membership change would keep requesting votes from
 * the old members.
 */
export interface CommitInfo {
  readonly commit?: number;
  /** The term of the entry at `commit`, or 0 if it has been compacted away. */
  readonly commitTerm?: number;
}

/** Sent only once the vote is durable. */
export interface VoteResponse extends Envelope, CommitInfo {
  readonly kind: "voteResponse";
  readonly granted: boolean;
}

/**
 * Asks whether the receiver would vote for the sender in this term, without changing its state
 * (thesis, section 9.6).
 */
export interface PreVoteRequest extends Envelope {
  readonly kind: "preVoteRequest";
  readonly lastIndex: number;
  readonly lastTerm: number;
}

/** Carries the requested term if granted, otherwise the voter's own. */
export interface PreVoteResponse extends Envelope, CommitInfo {
  readonly kind: "preVoteResponse";
  readonly granted: boolean;
}

/**
 * Sent when the leader no longer has the entries that the follower lacks. The caller may transfer
 * the snapshot in chunks. It passes this message to the receiver's core once all have arrived, and
 * reports the outcome to the sender's core with `Raft.reportSnapshot()`.
 */
export interface InstallSnapshot extends Envelope {
  readonly kind: "installSnapshot";
  readonly snapshot: Snapshot;
}

/** The leader asks a caught-up follower to campaign at once (thesis, section 3.10). */
export interface TimeoutNow extends Envelope {
  readonly kind: "timeoutNow";
}

/** Any message between Raft nodes. */
export type Message =
  | AppendRequest
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | VoteRequest
  | VoteResponse
  | PreVoteRequest
  | PreVoteResponse
  | InstallSnapshot
  | TimeoutNow;
