/**
 * The state of one node, and the small things that every part of the algorithm does with it. The
 * parts are functions over this state: `transitions.ts` changes roles, `elections.ts` campaigns and
 * votes, `replication.ts` feeds followers, `reads.ts` serves reads, `reconfigure.ts` changes members,
 * the `step*.ts` files take messages, and `output.ts` makes readies. Others use `Raft` alone.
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
import type { Configuration, Entry, HardState, NodeId } from "./state/types.ts";

/** Everything that one node knows. */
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
  /** How far each member is, this node included. */
  progress: Map<NodeId, Progress> = new Map();

  /** Ticks since a leader was heard or a campaign began; on a leader, since the quorum check. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** Ticks of silence until this node campaigns; drawn anew with every change of role. */
  electionTimeout = 0;

  /** Ticks do not count until something happens (`rest.ts`). */
  isResting = false;
  /** On a leader: since which round of heartbeats the followers have been told to rest, and nothing else; or 0. */
  restRound = 0;

  /** Answers to this node's campaign. */
  readonly votes: Map<NodeId, boolean> = new Map();

  /** The node that leadership is being handed to, or 0. */
  transferee: NodeId = 0;
  /** A new membership change has to wait until this index is applied. */
  pendingChangeIndex = 0;
  /** An entry that this node has acknowledged and no longer has, or 0. */
  lostIndex = 0;
  /** An entry that is committed here, and in whose place the leader has committed another one; or 0. */
  divergedIndex = 0;
  /** The newest membership change applied here. */
  appliedChangeIndex = 0;
  termFirstIndex = 0;
  /** Bytes of proposals not yet handed out as committed. */
  uncommittedBytes = 0;
  /** Counts broadcasts of heartbeats in this term. */
  heartbeatRound = 0;
  /** Reads that wait until the leader has committed an entry of its own term. */
  postponedReads: Uint8Array[] = [];
  /** Reads that wait for their round to be confirmed; rounds never fall along the list. */
  pendingReads: PendingRead[] = [];

  #messages: Message[] = [];
  #messagesAfterPersist: Message[] = [];
  /** The last answer that was handed out to be sent when its ready is durable, until it is. */
  #unsentAnswer: Message | undefined;
  #readStates: ReadState[] = [];
  /** Some follower's `due` is set. */
  sendsDue = false;
  /** Followers are to be told of a new commit index, even if there is nothing else to send. */
  commitNewsDue = false;
  /** A broadcast of heartbeats is to go out with the next ready. */
  heartbeatDue = false;

  /** Readies handed out and not yet reported durable, oldest first. */
  readonly writing: Ready[] = [];
  /** Membership changes handed out and not yet applied, oldest first. */
  readonly changes: Entry[] = [];
  /** What the last ready told. */
  toldHardState: HardState;
  toldLeadership: Leadership;
  toldConfiguration: Configuration;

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
    this.toldHardState = { term: this.term, vote: this.vote, commit: hardState.commit };
    this.toldLeadership = { role: this.role, leader: this.leader, term: this.term };
    this.toldConfiguration = configuration;
  }

  /** Draws the next election time-out: between one and two times `electionTicks`. */
  drawElectionTimeout(): void {
    const { electionTicks, random } = this.settings;
    this.electionTimeout = electionTicks + Math.floor(random() * electionTicks);
  }

  /** Makes the progress of every member afresh. */
  rebuildProgress(configuration: Configuration): void {
    this.configuration = configuration;
    this.voting = isVoter(configuration, this.id);
    this.progress = new Map();
    for (const id of members(configuration)) this.progress.set(id, this.newProgress(false));
  }

  /** The progress of a member of whom nothing is known. */
  newProgress(recentlyActive: boolean): Progress {
    const { inflightMessagesMax, inflightBytesMax } = this.settings;
    const window = new InflightWindow(inflightMessagesMax, inflightBytesMax);
    return new Progress(Math.max(this.log.lastIndex, 1), 0, recentlyActive, window);
  }

  /** For quorums: the index that a member is known to hold on its disk. */
  readonly matchOf = (id: NodeId): number => this.progress.get(id)?.matchIndex ?? 0;

  /** For quorums: the heartbeat round that a member has answered. */
  readonly roundOf = (id: NodeId): number =>
    id === this.id ? this.heartbeatRound : this.progress.get(id)?.ackedRound ?? 0;

  /** This node may campaign: it votes, and its log is whole. */
  get promotable(): boolean {
    return this.voting && !this.log.hasPendingSnapshot;
  }

  /** A leader was heard within the shortest election time-out. */
  get hearsLeader(): boolean {
    return this.leader !== 0 && this.electionElapsed < this.settings.electionTicks;
  }

  /** The leader has committed an entry of its own term. */
  get termCommitted(): boolean {
    return this.log.commitIndex >= this.termFirstIndex;
  }

  /** Whether there is something to say. */
  get hasOutput(): boolean {
    return this.#messages.length > 0 || this.#messagesAfterPersist.length > 0 ||
      this.#readStates.length > 0;
  }

  /** Puts a message among those to send at once. */
  send(message: Message): void {
    this.#messages.push(message);
  }

  /** Puts an answer among those to send once everything so far is durable. */
  sendAfterPersist(message: Message): void {
    this.#messagesAfterPersist.push(message);
  }

  answerRead(state: ReadState): void {
    this.#readStates.push(state);
  }

  // A list that was taken belongs to a ready and never changes again. So an empty one stays here, to be
  // filled, and the ready gets a constant.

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
    this.#unsentAnswer = taken[taken.length - 1];
    return taken;
  }

  /** Notes that these answers, which a ready took, are sent now. */
  answersSent(answers: readonly Message[]): void {
    if (answers.at(-1) === this.#unsentAnswer) this.#unsentAnswer = undefined;
  }

  takeReadStates(): readonly ReadState[] {
    const taken = this.#readStates;
    if (taken.length === 0) return NO_READS;
    this.#readStates = [];
    return taken;
  }

  /** Refuses an append, once everything so far is durable, unless the same refusal is yet to be sent. */
  refuse(answer: AppendResponse): void {
    const last = this.#messagesAfterPersist.at(-1) ?? this.#unsentAnswer;
    const isSame = last?.kind === "appendResponse" && last.rejected && last.to === answer.to &&
      last.term === answer.term && last.index === answer.index &&
      last.hintIndex === answer.hintIndex && last.hintTerm === answer.hintTerm;
    if (!isSame) this.#messagesAfterPersist.push(answer);
  }

  /**
   * Acknowledges the log up to an index, once everything so far is durable. One answer takes the place of those
   * before it.
   */
  acknowledge(to: NodeId, index: number): void {
    const waiting = this.#messagesAfterPersist;
    const last = waiting.at(-1) ?? this.#unsentAnswer;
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
