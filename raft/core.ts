/**
 * The state of one Raft node, and the basic operations on it. The algorithm is a set of functions
 * over this state: `transitions.ts` changes roles, `elections.ts` campaigns and votes,
 * `replication.ts` replicates to followers, `reads.ts` serves reads, `reconfigure.ts` changes
 * membership, `step*.ts` handle messages, and `output.ts` builds readies. Other modules use only
 * `Raft`.
 *
 * @module
 */

import { type RaftConfig, resolveConfig, type Settings } from "./state/config.ts";
import { InflightWindow } from "./state/inflight.ts";
import { isVoter, members } from "./state/membership.ts";
import type { AppendResponse, Message } from "./state/messages.ts";
import { Progress } from "./state/progress.ts";
import { RaftLog } from "./state/raft_log.ts";
import type { PendingRead } from "./reads.ts";
import type { Leadership, ReadState, Ready, Role } from "./state/ready.ts";
import {
  type CommitPoint,
  type Configuration,
  type Entry,
  type HardState,
  NO_COMMIT,
  type NodeId,
} from "./state/types.ts";

/** The complete state of one Raft node. */
export class Core {
  readonly id: NodeId;
  readonly settings: Settings;
  readonly log: RaftLog;

  term: number;
  vote: NodeId;
  role: Role = "follower";
  leader: NodeId = 0;

  configuration: Configuration;
  voting = false;
  /** Replication progress of each member, including this node. */
  progress: Map<NodeId, Progress> = new Map();

  /**
   * Ticks since the last message from a leader or the start of a campaign. On a leader, since the
   * last quorum check.
   */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** The randomized election timeout in ticks, redrawn on every role change. */
  electionTimeout = 0;

  /** Set while quiesced: ticks are ignored until the node wakes (`quiescence.ts`). */
  isQuiesced = false;
  /**
   * On a leader, the first of the current run of heartbeat rounds that tell followers to quiesce,
   * or 0.
   */
  quiesceRound = 0;

  /** The votes received in this node's campaign. */
  readonly votes: Map<NodeId, boolean> = new Map();

  /** The target of a leadership transfer, or 0. */
  transferee: NodeId = 0;
  /** A new membership change has to wait until this index is applied. */
  pendingChangeIndex = 0;
  /** The index of an entry that this node acknowledged but has lost to a disk rollback, or 0. */
  lostIndex = 0;
  /**
   * The index of an entry that is committed here but differs from the leader's committed entry, or
   * 0.
   */
  divergedIndex = 0;
  /** See `commit_floor.ts`. */
  commitFloor: CommitPoint = NO_COMMIT;
  /** The index of the last membership change applied on this node. */
  appliedChangeIndex = 0;
  termFirstIndex = 0;
  /** On a leader, the total size of its proposals that no ready has yet returned as committed. */
  uncommittedBytes = 0;
  /** The number of heartbeat broadcasts in this term. */
  heartbeatRound = 0;
  /** Reads that wait until the leader has committed an entry of its own term. */
  postponedReads: Uint8Array[] = [];
  /** Reads waiting for their heartbeat round to be confirmed, in round order. */
  pendingReads: PendingRead[] = [];

  #messages: Message[] = [];
  #messagesAfterPersist: Message[] = [];
  /** The last response handed out in `messagesAfterPersist`, until its ready is durable. */
  #unsentResponse: Message | undefined;
  #readStates: ReadState[] = [];
  /** Set when any follower's `Progress.due` is set, so that the next ready sends appends. */
  sendsDue = false;
  /** Set when followers must be sent the new commit index, even in an empty append. */
  commitUpdateDue = false;
  /** Set when the next ready must broadcast heartbeats. */
  heartbeatDue = false;

  /** Readies handed out and not yet reported durable, oldest first. */
  readonly writing: Ready[] = [];
  /** Membership changes handed out and not yet applied, oldest first. */
  readonly changes: Entry[] = [];
  /** The values reported by the last ready, kept to detect changes. */
  reportedHardState: HardState;
  reportedLeadership: Leadership;
  reportedConfiguration: Configuration;

  constructor(config: RaftConfig) {
    const settings = resolveConfig(config);
    const { hardState, configuration } = settings.storage.initialState();
    this.id = settings.id;
    this.settings = settings;
    this.log = new RaftLog(settings.storage, hardState.commit, settings.appliedIndex);
    this.term = hardState.term;
    this.vote = hardState.vote;
    this.configuration = configuration;
    this.drawElectionTimeout();
    this.rebuildProgress(configuration);
    this.reportedHardState = { term: this.term, vote: this.vote, commit: hardState.commit };
    this.reportedLeadership = { role: this.role, leader: this.leader, term: this.term };
    this.reportedConfiguration = configuration;
  }

  /** Draws the next election timeout, between one and two times `electionTicks`. */
  drawElectionTimeout(): void {
    const { electionTicks, random } = this.settings;
    this.electionTimeout = electionTicks + Math.floor(random() * electionTicks);
  }

  /** Resets the progress of every member. */
  rebuildProgress(configuration: Configuration): void {
    this.configuration = configuration;
    this.voting = isVoter(configuration, this.id);
    this.progress = new Map();
    for (const id of members(configuration)) this.progress.set(id, this.newProgress(false));
  }

  /** The initial progress of a member whose log is unknown. */
  newProgress(recentlyActive: boolean): Progress {
    const { inflightMessagesMax, inflightBytesMax } = this.settings;
    const window = new InflightWindow(inflightMessagesMax, inflightBytesMax);
    return new Progress(Math.max(this.log.lastIndex, 1), 0, recentlyActive, window);
  }

  /** For quorums: the last index known to be durable on a member. */
  readonly matchOf = (id: NodeId): number => this.progress.get(id)?.matchIndex ?? 0;

  /** For quorums: the last heartbeat round that a member acknowledged. */
  readonly roundOf = (id: NodeId): number =>
    id === this.id ? this.heartbeatRound : this.progress.get(id)?.ackedRound ?? 0;

  /** Whether this node may campaign: it is a voter and has no pending snapshot. */
  get promotable(): boolean {
    return this.voting && !this.log.hasPendingSnapshot;
  }

  /** Whether a leader was heard from within the minimum election timeout. */
  get hasLiveLeader(): boolean {
    return this.leader !== 0 && this.electionElapsed < this.settings.electionTicks;
  }

  /** Whether the leader has committed an entry of its own term. */
  get termCommitted(): boolean {
    return this.log.commitIndex >= this.termFirstIndex;
  }

  /** Whether messages or read states are pending. */
  get hasOutput(): boolean {
    return this.#messages.length > 0 || this.#messagesAfterPersist.length > 0 ||
      this.#readStates.length > 0;
  }

  /** Queues a message to send immediately. */
  send(message: Message): void {
    this.#messages.push(message);
  }

  /** Queues a response to send once all earlier writes are durable. */
  sendAfterPersist(message: Message): void {
    this.#messagesAfterPersist.push(message);
  }

  addReadState(state: ReadState): void {
    this.#readStates.push(state);
  }

  // The `take` methods pass their list to a ready, after which it must never change. To save an
  // allocation, an empty list stays here and the ready gets a shared constant instead.

  takeMessages(): readonly Message[] {
    const taken = this.#messages;
    if (taken.length === 0) return NO_MESSAGES;
    this.#messages = [];
    return taken;
  }

  takeMessagesAfterPersist(): readonly Message[] {
    const taken = this.#messagesAfterPersist;
    if (taken.length === 0) return NO_MESSAGES;
    this.#messagesAfterPersist = [];
    this.#unsentResponse = taken[taken.length - 1];
    return taken;
  }

  /** Records that a ready's responses are now being sent. */
  responsesSent(responses: readonly Message[]): void {
    if (responses.at(-1) === this.#unsentResponse) this.#unsentResponse = undefined;
  }

  takeReadStates(): readonly ReadState[] {
    const taken = this.#readStates;
    if (taken.length === 0) return NO_READS;
    this.#readStates = [];
    return taken;
  }

  /**
   * Rejects an append once all earlier writes are durable, unless an identical rejection is
   * pending.
   */
  rejectAppend(response: AppendResponse): void {
    const last = this.#messagesAfterPersist.at(-1) ?? this.#unsentResponse;
    const isSame = last?.kind === "appendResponse" && last.rejected && last.to === response.to &&
      last.term === response.term && last.index === response.index &&
      last.hintIndex === response.hintIndex && last.hintTerm === response.hintTerm;
    if (!isSame) this.#messagesAfterPersist.push(response);
  }

  /**
   * Acknowledges the log up to an index once all earlier writes are durable. Consecutive
   * acknowledgments are coalesced.
   */
  acknowledge(to: NodeId, index: number): void {
    const waiting = this.#messagesAfterPersist;
    const last = waiting.at(-1) ?? this.#unsentResponse;
    const isSame = last?.kind === "appendResponse" && !last.rejected && last.to === to &&
      last.term === this.term;
    if (isSame && last.index >= index) return;
    const message: AppendResponse = {
      kind: "appendResponse",
      from: this.id,
      to,
      term: this.term,
      rejected: false,
      index,
      hintIndex: 0,
      hintTerm: 0,
    };
    if (isSame && waiting.length > 0) waiting[waiting.length - 1] = message;
    else waiting.push(message);
  }
}

const NO_MESSAGES: readonly Message[] = [];
const NO_READS: readonly ReadState[] = [];
