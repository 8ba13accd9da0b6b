/**
 * The core's output: work for the caller, and the results of its requests.
 *
 * @module
 */

import type { Message } from "./messages.ts";
import type { Configuration, Entry, HardState, NodeId, Snapshot } from "./types.ts";

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** This node's view of the leadership. */
export interface Leadership {
  readonly role: Role;
  /** The leader of `term`, or 0 while unknown. */
  readonly leader: NodeId;
  readonly term: number;
}

/** A read that may be served once `index` is applied here. */
export interface ReadState {
  readonly index: number;
  readonly context: Uint8Array;
}

/**
 * A batch of work for the caller. `mod.ts` gives the processing order.
 *
 * The next ready may be taken before this one is durable. A ready with nothing to write must still
 * wait for earlier ones if it {@linkcode isAwaited}, because its responses may acknowledge their
 * writes.
 */
export interface Ready {
  /**
   * The hard state to write, if it changed. A new commit index alone counts only after a membership
   * change.
   */
  readonly hardState: HardState | undefined;
  /** The entries to write. They replace any existing entries from their first index onward. */
  readonly entries: readonly Entry[];
  /**
   * Replaces the log and the state machine. Restore the state machine before calling `persisted()`,
   * which treats the snapshot's index as applied.
   */
  readonly snapshot: Snapshot | undefined;
  /** Whether any of the three fields above has something to write. */
  readonly mustPersist: boolean;
  /** To be sent at once. */
  readonly messages: readonly Message[];
  /** To be sent once this ready is durable. */
  readonly messagesAfterPersist: readonly Message[];
  /**
   * To be applied in this order. A majority has them on disk, but this node perhaps not yet: a
   * snapshot of the state machine must wait until the log is durable here up to its index.
   */
  readonly committedEntries: readonly Entry[];
  /** Reads for which a quorum has confirmed this node's leadership. */
  readonly readStates: readonly ReadState[];
  /** Set when role, leader or term differ from the last ready. */
  readonly leadership: Leadership | undefined;
  /** Set when the configuration differs from the last ready. */
  readonly configuration: Configuration | undefined;
}

/**
 * Whether `persisted()` must wait until this ready and all earlier ones are durable. Other readies
 * may be reported at once, so that heartbeats do not pile up behind a stalled disk.
 */
export function isAwaited({ mustPersist, messagesAfterPersist }: Ready): boolean {
  return mustPersist || messagesAfterPersist.length > 0;
}

/** Why a request was rejected. */
export type ProposalRejectionReason =
  /** This node is not the leader. Try `leader`, unless it is 0. */
  | "notLeader"
  /** Uncommitted proposals would exceed `uncommittedBytesMax`, or too many reads are pending. */
  | "overloaded"
  /** A leadership transfer is in progress. */
  | "transferring"
  /** The leader has not yet committed an entry of its own term (membership changes only). */
  | "termNotCommitted"
  /** An earlier membership change is not yet applied. */
  | "changePending"
  /** The configuration is joint: it has to be left before it changes again. */
  | "joint"
  /** The configuration is not joint: there is nothing to leave. */
  | "notJoint"
  /** The change would leave no voter. */
  | "noVoters"
  /** Leadership can be transferred only to a voter. */
  | "notVoter"
  /** The leader was asked to transfer leadership to itself. */
  | "alreadyLeader";

/** A rejected request. A rejected proposal is not in the log. */
export interface ProposalRejection {
  readonly kind: "refused";
  readonly reason: ProposalRejectionReason;
  /** The leader, or 0 while unknown. */
  readonly leader: NodeId;
}

export type ProposalResult =
  /**
   * The entries are in the leader's log from `firstIndex` on. Each takes effect only if its index
   * is committed with this `term`.
   */
  | { readonly kind: "accepted"; readonly firstIndex: number; readonly term: number }
  | ProposalRejection;

/** The result of a read index or leadership transfer request. */
export type RequestResult = { readonly kind: "accepted" } | ProposalRejection;
