/**
 * The interface of a running shard, for the modules that send its messages, snapshots and
 * responses, and for reconcilers and observers. `server/broker/shard/shard.ts` implements it.
 *
 * @module
 */

import type { CommandFrom, Reply, ShardMachine } from "../../queue/mod.ts";
import type {
  ConfigChangeStep,
  Configuration,
  Entry,
  InstallSnapshot,
  Message,
  NodeId,
  RaftStatus,
} from "../../../raft/mod.ts";
import type { ShardStore, StagedShard } from "../../../storage/mod.ts";
import type { FailedEntry } from "../../../lib/wire/mod.ts";
import type { Demand, Refusal } from "./demand.ts";
import type { ReplicaId, ReplicaName } from "./replica_id.ts";

/** The outcome of a proposal. */
export type Outcome =
  /** Committed and applied: final. */
  | {
    readonly kind: "applied";
    readonly reply: Reply;
    readonly index: number;
    readonly term: number;
  }
  /** Never entered the log: this node is not the leader, or is transferring leadership. */
  | { readonly kind: "notLeader"; readonly leader: NodeId }
  /** Never entered the log: the last disk space is kept for other commands. */
  | { readonly kind: "diskFull"; readonly refusal: Refusal }
  /** Entered the log of a leader that was deposed: it may still be applied, or never. */
  | { readonly kind: "leadershipLost" };

/** Called once with a proposal's outcome. Runs inside the shard's loop, and must not throw. */
export type OutcomeCallback = (outcome: Outcome) => void;

/** Accepts a completely received snapshot. */
export interface SnapshotSink {
  /** Whether the shard already has everything that a snapshot covers. */
  covers(index: number, term: number): boolean;
  offer(message: InstallSnapshot, staged: StagedShard, machine: ShardMachine): void;
}

/** Converts log time to dates. */
export interface LogDates {
  /** Converts a log time to cluster clock time, using the current offset between them. */
  dateOf(logMs: number): number;
}

export interface RunningShard extends ReplicaName, LogDates {
  /** The queue state machine. Replaced when a snapshot is installed. */
  readonly machine: ShardMachine;
  readonly store: ShardStore;
  readonly installer: SnapshotSink;
  readonly repair: {
    hasFailedFor(index: number): boolean;
    isBeyondRepair(error: unknown): boolean;
    readonly isSnapshotDamaged: boolean;
    readonly lostIndexes: ReadonlySet<number>;
  };
  readonly isClosed: boolean;
  /** The entry at which this replica has halted. A halted replica is also closed. */
  readonly failedEntry: FailedEntry | undefined;

  // Raft.

  /** The newest term that this node knows of. */
  readonly term: number;
  /** The known leader, or 0. */
  readonly leader: NodeId;
  /** Whether this node leads, and so accepts proposals. */
  readonly leading: boolean;
  /** Whether the state has the base feature level: see `server/broker/cluster/level_gate.ts`. */
  readonly isServing: boolean;
  /**
   * Whether this node leads, is serving, and has applied all entries of earlier terms. Until then
   * its state may lack changes that clients have seen.
   */
  readonly hasBegunTerm: boolean;
  /** Whether this node's vote is being written to disk. */
  readonly isVoting: boolean;
  /** The applied Raft configuration. */
  readonly configuration: Configuration;
  /** The Raft core's current status. */
  status(): RaftStatus;
  /** Handles a message from another replica. */
  step(message: Message): void;
  /**
   * Starts a leadership transfer to an eligible node that has caught up. Returns whether there is
   * one.
   */
  transferLeadership(mayLead?: (node: NodeId) => boolean): boolean;
  /**
   * Proposes a configuration change. Returns `false` if it is rejected, as it is during another
   * change.
   */
  changeMembers(steps: readonly ConfigChangeStep[]): boolean;
  /** Runs an operation on the Raft core, and schedules the loop. */
  enter(work: () => void): void;
  /** Reports that a snapshot transfer to a follower has ended. */
  snapshotSent(to: ReplicaId, delivered: boolean): void;

  // Commands.

  readonly admission: Record<"admit" | "preview", (demand: Demand) => Refusal | undefined> & {
    missingBytes(tenant: number | undefined, bytesMax: number): number;
  };
  /**
   * Proposes a command.
   *
   * @param command The shard takes ownership of these bytes, and writes the timestamp into them.
   */
  propose(command: Uint8Array, done?: OutcomeCallback): void;
  /** Proposes a command on the leader's own behalf, without resetting the shard's idle timer. */
  proposeOwn(command: CommandFrom<"leader">, done?: OutcomeCallback): void;
  /** Reads an entry of the log, for work outside the loop. Errors go to `failOnCorruption` too. */
  entry(index: number): Entry;
  /** Like `entry()`, but returns `undefined` while the entry awaits repair. */
  intactEntry(index: number): Entry | undefined;
  /**
   * Schedules a repair if an error is corruption that the shard can outlive. Returns whether it is.
   */
  reportDamage(error: unknown): boolean;
  /**
   * Stops the node after a read outside the loop failed, unless `reportDamage` accepts the error.
   */
  failOnCorruption(error: unknown): void;
  /** Schedules a turn of the loop. */
  wake(): void;

  // Time.

  /** The log time that a command proposed now would get, if this node leads. */
  readonly nowMs: number;
  /** The cluster clock time, according to this shard's log. */
  readonly calendarMs: number;
}
