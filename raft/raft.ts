/**
 * One node of a Raft group. `mod.ts` shows how to drive it.
 *
 * @module
 */

import type { RaftConfig } from "./state/config.ts";
import { missingCommit, raiseFloor } from "./commit_floor.ts";
import { Core } from "./core.ts";
import { campaign } from "./elections.ts";
import { type ConfigChange, encodeConfigChange } from "./state/membership.ts";
import type { Message } from "./state/messages.ts";
import { applied, commitHint, hasReady, persisted, takeReady } from "./output.ts";
import { admit, admitChange } from "./proposals.ts";
import { READS_MAX, requestRead } from "./reads.ts";
import type {
  ProposalRejection,
  ProposalRejectionReason,
  ProposalResult,
  Ready,
  RequestResult,
  Role,
} from "./state/ready.ts";
import {
  appendOwn,
  broadcastCommit,
  broadcastHeartbeat,
  hasCommitUpdate,
  heartbeatTicks,
  needsSnapshot,
  quorumActive,
} from "./replication.ts";
import { quiesceIfAcknowledged, wake, wakeAll } from "./quiescence.ts";
import { type RaftStatus, statusOf } from "./status.ts";
import { step } from "./step.ts";
import { startTransfer } from "./transfer.ts";
import { becomeFollower } from "./transitions.ts";
import { type CommitPoint, type Configuration, EntryKind, type NodeId } from "./state/types.ts";

/** The consensus core of one node. The caller feeds it events and polls it for work. */
export class Raft {
  readonly #core: Core;

  /**
   * @throws {RangeError} when a setting is out of its range.
   */
  constructor(config: RaftConfig) {
    this.#core = new Core(config);
  }

  get id(): NodeId {
    return this.#core.id;
  }

  get role(): Role {
    return this.#core.role;
  }

  /** The leader of the current term, or 0 while unknown. */
  get leader(): NodeId {
    return this.#core.leader;
  }

  get term(): number {
    return this.#core.term;
  }

  get commitIndex(): number {
    return this.#core.log.commitIndex;
  }

  get appliedIndex(): number {
    return this.#core.log.appliedIndex;
  }

  /** The last log index, which may not be durable yet. */
  get lastIndex(): number {
    return this.#core.log.lastIndex;
  }

  /** The members, as of the applied index. */
  get configuration(): Configuration {
    return this.#core.configuration;
  }

  step(message: Message): void {
    step(this.#core, message);
  }

  /**
   * Advances the logical clock.
   *
   * @param mayQuiesce Whether a leader may quiesce the group: all nodes support it, and there have
   *   been no recent proposals.
   * @param ticks The number of elapsed ticks. It is more than one if the caller skipped
   *   {@linkcode idleTicks}.
   */
  tick(mayQuiesce = false, ticks = 1): void {
    const core = this.#core;
    if (core.isQuiesced) return;
    core.electionElapsed += ticks;
    if (core.role === "leader") {
      core.heartbeatElapsed += ticks;
      this.#tickLeader(mayQuiesce);
    } else if (core.electionElapsed >= core.electionTimeout && core.promotable) {
      core.electionElapsed = 0;
      if (!this.#isVotePersisting) campaign(core, false);
    }
  }

  /**
   * Whether this node's term and vote are still being written. Until they are durable, a timeout
   * says nothing about the other nodes, and a new campaign would discard votes in flight, including
   * its own.
   */
  get #isVotePersisting(): boolean {
    const { term, vote, reportedHardState: reported, writing } = this.#core;
    return term !== reported.term || vote !== reported.vote ||
      writing.some(({ hardState }) => hardState !== undefined);
  }

  #tickLeader(mayQuiesce: boolean): void {
    const core = this.#core;
    if (core.electionElapsed >= core.settings.electionTicks) {
      core.electionElapsed = 0;
      if (core.settings.checkQuorum && !quorumActive(core)) {
        becomeFollower(core, core.term, 0);
        return;
      }
      // Abandon any leadership transfer that has not completed within an election timeout.
      core.transferee = 0;
    }
    if (core.heartbeatElapsed >= heartbeatTicks(core)) broadcastHeartbeat(core, mayQuiesce);
    if (core.settings.commitNews === "tick") broadcastCommit(core);
    quiesceIfAcknowledged(core);
  }

  /**
   * The number of upcoming ticks that only advance counters. The caller may skip them, and pass
   * them with the following tick or when another event occurs.
   */
  get idleTicks(): number {
    const core = this.#core;
    if (core.isQuiesced) return Infinity;
    const { electionTicks, commitNews } = core.settings;
    if (core.role !== "leader") return Math.max(0, core.electionTimeout - core.electionElapsed - 1);
    // Do not skip the tick after a heartbeat that told followers to quiesce: their responses may
    // let the leader quiesce too.
    if (core.quiesceRound > 0 && core.heartbeatElapsed === 0) return 0;
    if (commitNews === "tick" && hasCommitUpdate(core)) return 0;
    const leftTicks = Math.min(
      electionTicks - core.electionElapsed,
      heartbeatTicks(core) - core.heartbeatElapsed,
    );
    return Math.max(0, leftTicks - 1);
  }

  /**
   * Whether the node is quiesced. Ticks do nothing until a message, a request or a lost connection
   * wakes it.
   */
  get isQuiesced(): boolean {
    return this.#core.isQuiesced;
  }

  /**
   * Call when a request needs the leader. Wakes a quiesced group, so that it elects a new leader if
   * the old one has failed meanwhile.
   */
  wake(): void {
    wakeAll(this.#core);
  }

  /**
   * Proposes commands, all or none, in order and one entry each. The bytes are not copied and must
   * not be modified afterward.
   *
   * @throws {RangeError} when there are none.
   */
  propose(data: readonly Uint8Array[]): ProposalResult {
    if (data.length === 0) {
      throw new RangeError("Cannot propose an empty list of commands");
    }
    const core = this.#core;
    const reason = core.role === "leader" ? admit(core, data) : "notLeader";
    if (reason !== undefined) return this.#reject(reason);
    const firstIndex = appendOwn(core, EntryKind.command, data);
    return { kind: "accepted", firstIndex, term: core.term };
  }

  /**
   * Proposes a membership change, which takes effect when its entry is applied.
   *
   * @throws {RangeError} when an id is not a positive safe integer.
   */
  proposeConfigChange(change: ConfigChange): ProposalResult {
    const core = this.#core;
    const data = encodeConfigChange(change);
    const reason = core.role === "leader" ? admitChange(core, change) : "notLeader";
    if (reason !== undefined) return this.#reject(reason);
    const firstIndex = appendOwn(core, EntryKind.configChange, [data]);
    core.pendingChangeIndex = firstIndex;
    return { kind: "accepted", firstIndex, term: core.term };
  }

  #reject(reason: ProposalRejectionReason): ProposalRejection {
    return { kind: "refused", reason, leader: this.#core.leader };
  }

  /**
   * Requests a read index from the leader. Once that index is applied, a read sees everything
   * confirmed before this call. The result is a `ReadState` with this context in a later ready,
   * unless leadership is lost first.
   */
  readIndex(context: Uint8Array): RequestResult {
    const core = this.#core;
    if (core.role !== "leader") return this.#reject("notLeader");
    if (core.pendingReads.length + core.postponedReads.length >= READS_MAX) {
      return this.#reject("overloaded");
    }
    requestRead(core, context);
    return { kind: "accepted" };
  }

  /**
   * Transfers leadership. Proposals are rejected until the transfer completes or an election
   * timeout passes.
   */
  transferLeadership(to: NodeId): RequestResult {
    const core = this.#core;
    const reason = core.role === "leader" ? startTransfer(core, to) : "notLeader";
    return reason === undefined ? { kind: "accepted" } : this.#reject(reason);
  }

  /**
   * Campaigns without waiting for the election timeout. Used when the connection to the leader is
   * lost.
   */
  campaign(): void {
    campaign(this.#core, false);
  }

  /**
   * Call when the leader appears to have failed, so that this node grants votes without waiting for
   * its timeout.
   */
  forgetLeader(): void {
    wake(this.#core);
    if (this.#core.role === "follower") this.#core.leader = 0;
  }

  /** Reports that the connection to a follower was lost, possibly with messages in flight. */
  reportUnreachable(id: NodeId): void {
    this.wake();
    const progress = this.#core.progress.get(id);
    if (this.#core.role === "leader" && progress?.state === "replicate") progress.becomeProbe();
  }

  /**
   * Reports that a large message from a peer is arriving. The peer's heartbeats and responses are
   * queued behind that message, so count it as active meanwhile.
   */
  reportReceiving(id: NodeId): void {
    const core = this.#core;
    if (core.role === "follower" && core.leader === id) core.electionElapsed = 0;
    this.reportFollowerReceiving(id);
  }

  /**
   * Reports that a follower is receiving a large message. It cannot respond to the heartbeats
   * queued behind that message, so count it as active meanwhile.
   */
  reportFollowerReceiving(id: NodeId): void {
    const progress = this.#core.progress.get(id);
    if (this.#core.role === "leader" && progress !== undefined) progress.recentlyActive = true;
  }

  /** Reports whether a snapshot was delivered to a follower. */
  reportSnapshot(id: NodeId, delivered: boolean): void {
    const core = this.#core;
    const progress = core.progress.get(id);
    if (core.role !== "leader" || progress?.state !== "snapshot") return;
    if (delivered) progress.resetStall();
    else progress.snapshotIndex = 0;
    progress.becomeProbe();
    // The follower's acknowledgment or its next heartbeat response resumes replication.
    progress.paused = true;
  }

  /**
   * Whether this leader has a follower that responds but accepts no entries, perhaps because its
   * disk is full. It will be sent a snapshot, if there is one newer than its log.
   */
  get hasStuckFollower(): boolean {
    if (this.#core.role !== "leader") return false;
    for (const { stuck, recentlyActive } of this.#core.progress.values()) {
      if (stuck && recentlyActive) return true;
    }
    return false;
  }

  /**
   * Whether this leader has no snapshot yet, although an empty learner needs one
   * (`learnersBeginWith`).
   */
  get lacksSnapshot(): boolean {
    const core = this.#core;
    if (core.role !== "leader" || core.settings.storage.snapshot() !== undefined) return false;
    return core.progress.entries().some(([id, progress]) =>
      id !== core.id && progress.recentlyActive && needsSnapshot(core, id, progress)
    );
  }

  /**
   * An index that this node acknowledged but no longer has, or 0. Its disk was rolled back and may
   * also have lost votes, so the node must not continue under this id.
   */
  get lostIndex(): number {
    return this.#core.lostIndex;
  }

  /** Reports a commit that this node may lack, so that it elects no leader without it. */
  reportCommit({ index, term }: CommitPoint): void {
    raiseFloor(this.#core, index, term);
  }

  /** The highest known commit that is not on this node's disk; index 0 if there is none. */
  get missingCommit(): CommitPoint {
    return missingCommit(this.#core);
  }

  /** The highest commit that this node knows of, whether or not it has the entry. */
  get knownCommit(): CommitPoint {
    const { missingCommit: missing, commitIndex: index } = this;
    return missing.index > index ? missing : { index, term: this.#core.log.term(index) ?? 0 };
  }

  /** The highest commit index that is safe to persist. */
  get commitHint(): number {
    return commitHint(this.#core);
  }

  /**
   * The index of an entry that is committed here but differs from the leader's committed entry, or
   * 0. Another node's disk was rolled back, and this node may have the only copy, so it must not
   * follow that leader.
   */
  get divergedIndex(): number {
    return this.#core.divergedIndex;
  }

  /** Whether work is pending. */
  hasReady(): boolean {
    return hasReady(this.#core);
  }

  /** Takes the pending work. `mod.ts` gives the order in which to process it. */
  ready(): Ready {
    return takeReady(this.#core);
  }

  /**
   * Reports that a ready and all earlier ones are durable. Call it in ready order, except that a
   * ready that is not awaited ({@linkcode isAwaited}) may be reported at any time.
   */
  persisted(ready: Ready): void {
    persisted(this.#core, ready);
  }

  /** Reports that entries are applied up to an index. Membership changes among them take effect. */
  applied(index: number): void {
    applied(this.#core, index);
  }

  /** The node's current status, for operators, metrics and tests. */
  status(): RaftStatus {
    return statusOf(this.#core);
  }
}
