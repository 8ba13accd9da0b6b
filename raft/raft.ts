/**
 * One node of a Raft group. `mod.ts` shows how to drive it.
 *
 * @module
 */

import type { RaftConfig } from "./state/config.ts";
import { Core } from "./core.ts";
import { campaign } from "./elections.ts";
import { type ConfigChange, encodeConfigChange } from "./state/membership.ts";
import type { Message } from "./state/messages.ts";
import { applied, commitHint, hasReady, persisted, takeReady } from "./output.ts";
import { admit, admitChange } from "./proposals.ts";
import { READS_MAX, requestRead } from "./reads.ts";
import type {
  ProposalResult,
  Ready,
  Refusal,
  RefusalReason,
  RequestResult,
  Role,
} from "./state/ready.ts";
import {
  appendOwn,
  broadcastHeartbeat,
  hasCommitNews,
  heartbeatTicks,
  needsSnapshot,
  quorumActive,
  tellCommit,
} from "./replication.ts";
import { restIfAllDo, wake, wakeAll } from "./rest.ts";
import { type RaftStatus, statusOf } from "./status.ts";
import { step } from "./step.ts";
import { startTransfer } from "./transfer.ts";
import { becomeFollower } from "./transitions.ts";
import { type Configuration, EntryKind, type NodeId } from "./state/types.ts";

/** The consensus core of one node: fed with events, asked for what there is to do. */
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

  /** The end of the log, not all of it durable. */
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
   * A tick of the clock has passed.
   *
   * @param mayRest Whether a leader may let the group rest: all nodes understand that, and nothing has been proposed for
   *   a while.
   * @param ticks How many have passed: more than one after {@linkcode quietTicks}.
   */
  tick(mayRest = false, ticks = 1): void {
    const core = this.#core;
    if (core.isResting) return;
    core.electionElapsed += ticks;
    if (core.role === "leader") {
      core.heartbeatElapsed += ticks;
      this.#tickLeader(mayRest);
    } else if (core.electionElapsed >= core.electionTimeout && core.promotable) {
      core.electionElapsed = 0;
      if (!this.#isVoteUnderWay) campaign(core, false);
    }
  }

  /**
   * Whether the disk has yet to take this node's term and vote. Until then silence proves nothing about the
   * other nodes, and a new campaign would give up votes that are on their way, its own among them.
   */
  get #isVoteUnderWay(): boolean {
    const { term, vote, toldHardState: told, writing } = this.#core;
    return term !== told.term || vote !== told.vote ||
      writing.some(({ hardState }) => hardState !== undefined);
  }

  #tickLeader(mayRest: boolean): void {
    const core = this.#core;
    if (core.electionElapsed >= core.settings.electionTicks) {
      core.electionElapsed = 0;
      if (core.settings.checkQuorum && !quorumActive(core)) {
        becomeFollower(core, core.term, 0);
        return;
      }
      // The target had its time.
      core.transferee = 0;
    }
    if (core.heartbeatElapsed >= heartbeatTicks(core)) broadcastHeartbeat(core, mayRest);
    if (core.settings.commitNews === "tick") tellCommit(core);
    restIfAllDo(core);
  }

  /**
   * How many of the next ticks only have to be counted. They can be left out, and passed with the one after them or with
   * those that have gone by when something else happens.
   */
  get quietTicks(): number {
    const core = this.#core;
    if (core.isResting) return Infinity;
    const { electionTicks, commitNews } = core.settings;
    if (core.role !== "leader") return Math.max(0, core.electionTimeout - core.electionElapsed - 1);
    // The answers to heartbeats may let it rest.
    if (core.restRound > 0 && core.heartbeatElapsed === 0) return 0;
    if (commitNews === "tick" && hasCommitNews(core)) return 0;
    const leftTicks = Math.min(
      electionTicks - core.electionElapsed,
      heartbeatTicks(core) - core.heartbeatElapsed,
    );
    return Math.max(0, leftTicks - 1);
  }

  /** Whether nothing is to happen here until there is a message, a request, or a lost connection: ticks do nothing. */
  get isResting(): boolean {
    return this.#core.isResting;
  }

  /** Somebody needs the leader: if the group rests, this finds out whether there still is one. */
  wake(): void {
    wakeAll(this.#core);
  }

  /**
   * Asks for commands to be put into the log, all or none, in this order, one entry each. The bytes are
   * kept, not copied: they must not change any more.
   *
   * @throws {RangeError} when there are none.
   */
  propose(data: readonly Uint8Array[]): ProposalResult {
    if (data.length === 0) {
      throw new RangeError("Cannot propose as there must be a command: current value is []");
    }
    const core = this.#core;
    const reason = core.role === "leader" ? admit(core, data) : "notLeader";
    if (reason !== undefined) return this.#refuse(reason);
    const firstIndex = appendOwn(core, EntryKind.command, data);
    return { kind: "accepted", firstIndex, term: core.term };
  }

  /**
   * Asks for a change of members. It takes effect when its entry is applied.
   *
   * @throws {RangeError} when an id is not a positive safe integer.
   */
  proposeConfigChange(change: ConfigChange): ProposalResult {
    const core = this.#core;
    const data = encodeConfigChange(change);
    const reason = core.role === "leader" ? admitChange(core, change) : "notLeader";
    if (reason !== undefined) return this.#refuse(reason);
    const firstIndex = appendOwn(core, EntryKind.configChange, [data]);
    core.pendingChangeIndex = firstIndex;
    return { kind: "accepted", firstIndex, term: core.term };
  }

  #refuse(reason: RefusalReason): Refusal {
    return { kind: "refused", reason, leader: this.#core.leader };
  }

  /**
   * Asks the leader for an index to read at: once it is applied, a read sees everything that was confirmed
   * before this call. The answer is a `ReadState` with this context in a later ready; there is none if
   * leadership is lost before.
   */
  readIndex(context: Uint8Array): RequestResult {
    const core = this.#core;
    if (core.role !== "leader") return this.#refuse("notLeader");
    if (core.pendingReads.length + core.postponedReads.length >= READS_MAX) {
      return this.#refuse("overloaded");
    }
    requestRead(core, context);
    return { kind: "accepted" };
  }

  /**
   * Hands leadership over. Until it has changed hands, or an election time-out has passed, proposals are
   * refused.
   */
  transferLeadership(to: NodeId): RequestResult {
    const core = this.#core;
    const reason = core.role === "leader" ? startTransfer(core, to) : "notLeader";
    return reason === undefined ? { kind: "accepted" } : this.#refuse(reason);
  }

  /** Campaigns now, as if the election time-out had passed: when the leader's connection is lost. */
  campaign(): void {
    campaign(this.#core, false);
  }

  /** The leader seems to have failed: this node votes for others without waiting for its time-out. */
  forgetLeader(): void {
    wake(this.#core);
    if (this.#core.role === "follower") this.#core.leader = 0;
  }

  /** The connection to a follower was lost, and with it perhaps messages on their way. */
  reportUnreachable(id: NodeId): void {
    this.wake();
    const progress = this.#core.progress.get(id);
    if (this.#core.role === "leader" && progress?.state === "replicate") progress.becomeProbe();
  }

  /**
   * A long message of another node is coming in. Its heartbeats and answers are stuck behind that, so the node
   * counts as heard.
   */
  reportReceiving(id: NodeId): void {
    const core = this.#core;
    if (core.role === "follower" && core.leader === id) core.electionElapsed = 0;
    this.reportTaking(id);
  }

  /**
   * A follower is taking in a long message, and cannot yet answer the heartbeats behind that: it counts as
   * heard.
   */
  reportTaking(id: NodeId): void {
    const progress = this.#core.progress.get(id);
    if (this.#core.role === "leader" && progress !== undefined) progress.recentlyActive = true;
  }

  /** A snapshot has arrived at a follower, or its transport has failed. */
  reportSnapshot(id: NodeId, delivered: boolean): void {
    const core = this.#core;
    const progress = core.progress.get(id);
    if (core.role !== "leader" || progress?.state !== "snapshot") return;
    if (delivered) progress.tookSomething();
    else progress.snapshotIndex = 0;
    progress.becomeProbe();
    // The follower's acknowledgement, or its next answer to a heartbeat, sets things going again.
    progress.paused = true;
  }

  /**
   * Whether this node leads, and a follower answers but takes nothing of the log: perhaps it has no room. It
   * gets a snapshot in a while, if there is one that is newer than its log.
   */
  get hasStuckFollower(): boolean {
    if (this.#core.role !== "leader") return false;
    for (const { stuck, recentlyActive } of this.#core.progress.values()) {
      if (stuck && recentlyActive) return true;
    }
    return false;
  }

  /** Whether this node leads, and a follower cannot begin before there is a first snapshot. */
  get lacksSnapshot(): boolean {
    const core = this.#core;
    if (core.role !== "leader" || core.settings.storage.snapshot() !== undefined) return false;
    return core.progress.entries().some(([id, progress]) =>
      id !== core.id && progress.recentlyActive && needsSnapshot(core, id, progress)
    );
  }

  /**
   * An entry that this node has acknowledged and no longer has, or 0. Its disk was rolled back, and may have
   * forgotten votes as well: the node must not go on under its id.
   */
  get lostIndex(): number {
    return this.#core.lostIndex;
  }

  /** The commit index as far as it may be stored. */
  get commitHint(): number {
    return commitHint(this.#core);
  }

  /**
   * An entry that is committed here, and in whose place the leader has committed another one; or 0. The disk of
   * another node was rolled back, and this node may have the only copy: it must not follow that leader.
   */
  get divergedIndex(): number {
    return this.#core.divergedIndex;
  }

  /** Whether there is something to do. */
  hasReady(): boolean {
    return hasReady(this.#core);
  }

  /** Takes what there is to do; `mod.ts` says in which order to do it. */
  ready(): Ready {
    return takeReady(this.#core);
  }

  /**
   * A ready, and those before it, are durable. Call this in the order of readies; one that is not awaited
   * ({@linkcode isAwaited}) may come at any time.
   */
  persisted(ready: Ready): void {
    persisted(this.#core, ready);
  }

  /** Committed entries are applied up to here; membership changes among them take effect. */
  applied(index: number): void {
    applied(this.#core, index);
  }

  /** Looks at everything at once; for people, metrics and tests. */
  status(): RaftStatus {
    return statusOf(this.#core);
  }
}
