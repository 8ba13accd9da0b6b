/**
 * A shard that runs on this node, as all see it that work for it: who sends its messages, snapshots and answers, carries
 * out what its state asks for, or watches it. `broker/shard/shard.ts` is what runs.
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
} from "../../raft/mod.ts";
import type { ShardStore, StagedShard } from "../../storage/mod.ts";
import type { ReplicaId } from "./replica_id.ts";
import type { ReplicaName } from "./replica_id.ts";

/** What became of a proposal. */
export type Outcome =
  /** Committed and applied: final. */
  | {
    readonly kind: "applied";
    readonly reply: Reply;
    readonly index: number;
    readonly term: number;
  }
  /** Never entered the log: this node does not lead. */
  | { readonly kind: "notLeader"; readonly leader: NodeId }
  /** Entered the log of a leader that was deposed: it may still be applied, or never. */
  | { readonly kind: "leadershipLost" };

/** Told, once, what became of a proposal; runs inside the shard's loop and must not throw. */
export type OutcomeCallback = (outcome: Outcome) => void;

/** What takes a snapshot that has arrived whole. */
export interface SnapshotTaker {
  /** Whether the shard has all that a snapshot has, or a later one. */
  covers(index: number, term: number): boolean;
  offer(message: InstallSnapshot, staged: StagedShard, machine: ShardMachine): void;
}

/** Makes dates of the times in a log. */
export interface LogDates {
  /** What the calendar said at a time of the log, as far as is known now. */
  dateOf(logMs: number): number;
}

/** See the module comment. */
export interface RunningShard extends ReplicaName, LogDates {
  /** The queue machine. Another one takes its place when a snapshot arrives. */
  readonly machine: ShardMachine;
  readonly store: ShardStore;
  readonly installer: SnapshotTaker;
  readonly isClosed: boolean;

  // Raft.

  /** The newest term that this node knows of. */
  readonly term: number;
  /** The node that leads as far as this one knows, or 0. */
  readonly leader: NodeId;
  /** Whether this node leads: it takes proposals. */
  readonly leading: boolean;
  /**
   * Whether this node leads and has applied everything from before its term. Until then its machine may lack
   * something that clients have been told.
   */
  readonly hasBegunTerm: boolean;
  /** Whether a vote of this node is on its way to the disk. */
  readonly isVoting: boolean;
  /** The members of the Raft group, as far as the log is applied here. */
  readonly configuration: Configuration;
  /** Raft's own view, for the status page. */
  status(): RaftStatus;
  /** A message of another replica. */
  step(message: Message): void;
  /** Begins to hand leadership to a node that may lead, if one keeps up. Returns whether there is one. */
  handOver(mayLead?: (node: NodeId) => boolean): boolean;
  /** Proposes a change of the Raft group. Returns whether that has begun: not while another one is under way. */
  changeMembers(steps: readonly ConfigChangeStep[]): boolean;
  /** Does something to the core because of what has happened. */
  enter(work: () => void): void;
  /** The transport of a snapshot to a follower has ended. */
  snapshotSent(to: ReplicaId, delivered: boolean): void;

  // Commands.

  /** Whether messages can be published: neither the shard is full, nor the disks of a majority. */
  readonly hasRoom: boolean;
  /**
   * Puts a command into the log.
   *
   * @param command Its bytes, owned by the shard from here on; the timestamp is written into them.
   */
  propose(command: Uint8Array, done?: OutcomeCallback): void;
  /** Proposes a command that nobody has asked for: the shard may rest right after it. */
  proposeOwn(command: CommandFrom<"leader">, done?: OutcomeCallback): void;
  /** Reads an entry of the log, for work outside the loop. If that fails, the node stops. */
  entry(index: number): Entry;
  /** Asks for a turn of the loop. */
  wake(): void;

  // Time.

  /** The time that a command proposed now gets, where this node leads. */
  readonly nowMs: number;
  /** What the calendar says, as far as this shard is concerned. */
  readonly calendarMs: number;
}
