/**
 * One shard on one node: a replica of its Raft group, the log on disk, the queue machine, and all that a leader
 * does for its clients. A shard runs by itself, in one loop; the node opens it, hands it frames, and closes it.
 *
 * Work comes in from everywhere (requests, peers, the clock, a finished sync) and only marks the shard; the loop
 * runs once the current callback has returned. So all that one socket read brought becomes one batch of entries,
 * one write and one message a follower, without any timer or linger.
 *
 * A turn of the loop takes what the core wants done, in the order that makes it safe (thesis, section 10.2.1):
 *
 * 1. hand new entries and hard state to the disk, and do not wait;
 * 2. send what does not depend on the disk: a leader's appends overlap its own write;
 * 3. apply what is committed, answer its proposers, collect deliveries; if there was something to write, that begins
 *    first;
 * 4. once the disk is done, tell the core, and send what had to wait: votes and acknowledgements.
 *
 * What is no part of that loop is beside it:
 *
 * - `proposals.ts`: the commands on their way into the log;
 * - `ready_writer.ts`: from the core to the disk and the network, steps 1, 2 and 4;
 * - `shard_peers.ts` and `shard_clients.ts`: what goes to other replicas and to clients, and comes from them;
 * - `raft_clock.ts`, `log_time.ts` and `deadlines.ts`: time, as it passes for Raft and for the queue machine;
 * - `leader_search.ts`: another leader when one is lost;
 * - `snapshot_keeper.ts`: the machine's state on disk, and the space of entries that are not needed any more;
 *   `snapshot_installer.ts`: the state and the log of another node in place of this one's;
 * - `shard_keepers.ts`: the loops that carry out what the state asks for.
 *
 * @module
 */

import { EntryKind } from "../../raft/mod.ts";
import type {
  ConfigChangeStep,
  Configuration,
  Entry,
  HardState,
  Leadership,
  Message,
  NodeId,
  Raft,
  RaftStatus,
  Ready,
  Snapshot,
} from "../../raft/mod.ts";
import type { CommandFrom, ShardMachine } from "../../queue/mod.ts";
import { ForgottenEntriesError, type ShardStore } from "../../storage/mod.ts";
import {
  commandTimestampMs,
  decodeCommand,
  type EncodableCommand,
  encodeCommand,
} from "../../wire/mod.ts";
import { afterSends, soon } from "../../runtime/soon.ts";
import { asError } from "../../runtime/thrown.ts";
import { AccessGate } from "../clients/access_gate.ts";
import { Agreements } from "./agreements.ts";
import type { RaftTimings, ShardLimits } from "../common/config.ts";
import { Deadlines } from "./deadlines.ts";
import { FlowMeter } from "./flow_meter.ts";
import { LeaderSearch } from "./leader_search.ts";
import { liveSetOf } from "../snapshots/live_set.ts";
import { LogTime } from "../time/log_time.ts";
import { openMachine } from "../snapshots/machine_codec.ts";
import { DivergedLogError } from "../replication/divergence.ts";
import { openRaft } from "../replication/open_raft.ts";
import { PendingReads, type ReadCallback } from "./pending_reads.ts";
import { Permits } from "../clients/permits.ts";
import { Proposals } from "../replication/proposals.ts";
import { RaftClock } from "../replication/raft_clock.ts";
import { ReadyWriter } from "./ready_writer.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";
import type { OutcomeCallback, RunningShard } from "../common/running_shard.ts";
import { ShardClients } from "./shard_clients.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { ShardCounters } from "./shard_counters.ts";
import { ShardKeepers } from "./shard_keepers.ts";
import { ShardPeers } from "./shard_peers.ts";
import { SnapshotInstaller } from "./snapshot_installer.ts";
import { SnapshotKeeper } from "../snapshots/snapshot_keeper.ts";
import { StateHashes } from "../snapshots/state_hashes.ts";
import { ShardBackups } from "../backup/shard_backups.ts";
import { successorOf } from "../replication/successor.ts";

/** How much a turn applies before others get theirs: this many entries, or for so long. */
const APPLY_ENTRIES_MAX = 4_096;
const APPLY_MS_MAX = 10;

const NO_ENTRIES: readonly Entry[] = [];

/** A Raft group on this node. {@linkcode RunningShard} says what those parts are for that others use. */
export class Shard implements RunningShard {
  readonly id: number;
  readonly store: ShardStore;
  readonly peers: ShardPeers;
  readonly clients: ShardClients;
  /** Tells Raft how much time has passed. */
  readonly raftClock: RaftClock;
  readonly leaderSearch: LeaderSearch;
  /** Takes over the snapshots that arrive from other nodes. */
  readonly installer: SnapshotInstaller;
  /** Lets requests wait while users are being changed. */
  readonly access: AccessGate;
  /** What clients may do. */
  readonly permits: Permits;
  /** How fast messages go through, while this node leads. */
  readonly flow: FlowMeter;
  /** Publish latency, rejected publishes and leader changes, for metrics. */
  readonly counters = new ShardCounters();
  /** Writes and sends what the core hands out. */
  readonly writer: ReadyWriter;
  /** Hashes of the state at marks in the log. */
  readonly hashes: StateHashes;
  /** States that are read for backups. */
  readonly backups: ShardBackups;
  /** Carry out what the state asks for, while this node leads. */
  readonly keepers: ShardKeepers;
  /** What the nodes have agreed on, as far as the log has to say it. */
  readonly agreements: Agreements;
  readonly #host: ShardHost;
  #machine: ShardMachine;
  readonly #raft: Raft;
  readonly #snapshots: SnapshotKeeper;
  readonly #time: LogTime;
  readonly #deadlines: Deadlines;
  readonly #proposals = new Proposals();
  readonly #reads = new PendingReads();
  #scheduled = false;
  /** To be applied first in the next turn. */
  #committed: readonly Entry[] = NO_ENTRIES;
  #closed = false;
  #leader: NodeId = 0;
  #leading = false;
  #hasBegunTerm = false;
  /** There may be something to do beside the loop. */
  #hasNews = false;

  constructor(
    id: number,
    store: ShardStore,
    host: ShardHost,
    timings: RaftTimings,
    limits: ShardLimits,
  ) {
    this.id = id;
    this.store = store;
    this.#host = host;
    const { clock, observer } = host;
    const fail = (error: unknown) => this.#fail(error);
    this.#time = new LogTime(clock, host.calendar);
    this.#deadlines = new Deadlines(this);
    this.#machine = openMachine(id, store.readState());
    if (store.storedSnapshot !== undefined) store.noteLive(liveSetOf(this.#machine));
    this.#raft = openRaft(store, timings, limits, host.random);
    this.raftClock = new RaftClock(this.#raft, timings, host);
    this.leaderSearch = new LeaderSearch(this, this.#raft, host);
    this.installer = new SnapshotInstaller(this, this.#raft, fail);
    this.#snapshots = new SnapshotKeeper(store, this.#raft, clock, limits.snapshotBytes, {
      taken: (index) => observer?.snapshotTaken?.(this, index),
      compacted: (firstIndex) => observer?.compacted?.(this, firstIndex),
      rewritten: (done) => observer?.rewritten?.(this, done),
      failed: fail,
    });
    this.hashes = new StateHashes(clock);
    this.backups = new ShardBackups(this, host, () => this.#reclaim());
    this.flow = new FlowMeter(clock, host.calendar);
    this.peers = new ShardPeers(this, this.#raft, host, limits.snapshotChunkBytes);
    this.writer = new ReadyWriter(this, this.#raft, host, limits, fail);
    this.clients = new ShardClients(this, host);
    this.access = new AccessGate(this, store.lastIndex());
    this.permits = new Permits(this, host.calendar, host.peerLogin);
    this.keepers = new ShardKeepers(this, host);
    this.agreements = new Agreements(this, host);
    observer?.opened(this);
  }

  get machine(): ShardMachine {
    return this.#machine;
  }

  get leading(): boolean {
    return this.#leading;
  }

  get hasBegunTerm(): boolean {
    return this.#hasBegunTerm;
  }

  /** The id of this replica in Raft. */
  get replica(): ReplicaId {
    return this.store.replica;
  }

  get configuration(): Configuration {
    return this.#raft.configuration;
  }

  get leader(): NodeId {
    return this.#leader;
  }

  get term(): number {
    return this.#raft.term;
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  status(): RaftStatus {
    return this.#raft.status();
  }

  // Proposals and reads.

  propose(command: Uint8Array, done?: OutcomeCallback): void {
    if (this.#closed) return done?.({ kind: "notLeader", leader: 0 });
    this.raftClock.idleTicks = 0;
    const ended = this.access.proposing(command);
    this.#proposals.add(
      command,
      ended === undefined ? done : (outcome) => {
        ended();
        done?.(outcome);
      },
    );
    this.#host.busy();
    this.wake();
  }

  /**
   * Encodes a command and proposes it.
   *
   * @throws {MalformedFrameError} If it could not be read from the log: that would end every node.
   */
  proposeCommand(command: EncodableCommand, done?: OutcomeCallback): void {
    const bytes = encodeCommand(command);
    decodeCommand(bytes);
    this.propose(bytes, done);
  }

  proposeOwn(command: CommandFrom<"leader">, done?: OutcomeCallback): void {
    const { idleTicks } = this.raftClock;
    this.proposeCommand(command, done);
    this.raftClock.idleTicks = idleTicks;
  }

  /**
   * A linearizable read (thesis, section 6.4): `done(true)` runs when a quorum has confirmed this
   * leader and the machine has caught up; `done(false)` if it does not lead, or no longer.
   */
  read(done: ReadCallback): void {
    if (!this.#leading || this.#closed) return done(false);
    this.raftClock.idleTicks = 0;
    this.enter(() => {
      this.#reads.ask((context) => this.#raft.readIndex(context).kind === "accepted", done);
    });
  }

  /** Whether so much is uncommitted that clients should not be read before there is {@linkcode room}. */
  get congested(): boolean {
    return this.#proposals.isCongested;
  }

  /**
   * Whether so much waits that requests of clients must be refused. A node stops reading its own clients long
   * before; only clients that other nodes relay can bring it this far.
   */
  get full(): boolean {
    return this.#proposals.isFull;
  }

  get hasRoom(): boolean {
    return !this.full && this.#host.room.missing(this.configuration).length === 0;
  }

  /** Resolves when proposals are taken again. */
  room(): Promise<void> {
    return this.#proposals.room();
  }

  // Time.

  get nowMs(): number {
    return this.#time.now(this.#machine);
  }

  get calendarMs(): number {
    return this.nowMs + this.#machine.calendarAheadMs;
  }

  dateOf(logMs: number): number {
    return Math.max(0, logMs + this.#machine.calendarAheadMs);
  }

  /** A tick of Raft's clock, or the first one after some were left out; also the moment to look at all that is due. */
  tick(): void {
    if (this.#closed) return;
    try {
      const { leader, term } = this.#raft;
      this.raftClock.tick();
      if (leader !== 0 && this.#raft.role === "preCandidate") this.leaderSearch.leaderSilent(term);
      this.#deadlines.check();
      if (this.#raft.isResting) this.flow.rest();
      else if (this.#leading) this.flow.check(this.#machine);
      this.clients.detachAgain();
    } catch (error) {
      this.#fail(error);
    }
    this.#hasNews = true;
    this.wake();
  }

  /** Whether Raft's clock stands still here, and nothing else is to be done until somebody asks, or a deadline passes. */
  get isResting(): boolean {
    return this.#raft.isResting && this.restMs > 0;
  }

  /** How long there is nothing to do here unless something happens, in milliseconds: then there need be no ticks. */
  get restMs(): number {
    if (!this.#proposals.isEmpty || this.#leading && !this.#hasBegunTerm) return 0;
    const deadlineMs = this.#deadlines.nextMs ?? Infinity;
    return Math.max(0, Math.min(this.raftClock.quietMs, deadlineMs - this.nowMs));
  }

  /** Somebody needs the leader: if the shard rests, it has to be found out whether there still is one. */
  rouse(): void {
    if (this.#raft.isResting) this.enter(() => this.#raft.wake());
  }

  // The other replicas.

  step(message: Message): void {
    const wasResting = this.#raft.isResting;
    this.#change(() => {
      this.#host.observer?.received?.(this, message);
      this.#raft.step(message);
      const { lostIndex, divergedIndex } = this.#raft;
      if (divergedIndex > 0) throw new DivergedLogError(this.id, divergedIndex);
      if (lostIndex > 0) {
        throw new ForgottenEntriesError(this.id, lostIndex, this.store.lastIndex());
      }
    });
    const isSign = message.kind === "heartbeat" || message.kind === "heartbeatResponse";
    // A sign of life only puts off what is due.
    if (!isSign || wasResting && !this.#raft.isResting) this.#host.busy();
  }

  get isVoting(): boolean {
    return this.writer.isVoting;
  }

  handOver(mayLead: (node: NodeId) => boolean = () => true): boolean {
    if (!this.#leading) return false;
    const successor = successorOf(this.#raft.status(), mayLead, this.#host.members.list);
    if (successor === undefined) return false;
    this.enter(() => void this.#raft.transferLeadership(successor));
    return true;
  }

  changeMembers(steps: readonly ConfigChangeStep[]): boolean {
    let hasBegun = false;
    this.enter(() => {
      hasBegun = this.#raft.proposeConfigChange({ steps, transition: "auto" }).kind === "accepted";
    });
    return hasBegun;
  }

  snapshotSent(to: ReplicaId, delivered: boolean): void {
    this.enter(() => this.#raft.reportSnapshot(to, delivered));
  }

  // The loop.

  /** Starts the loop; call once after everything is wired. */
  start(): void {
    this.leaderSearch.start();
    // A crash may have come before the log was given back that the snapshot does not need.
    this.#reclaim();
    this.wake();
  }

  /** Stops the loop, waits for the disk, and closes the log. */
  async close(): Promise<void> {
    this.#closed = true;
    this.installer.close();
    this.hashes.close();
    this.backups.close();
    this.#failPending();
    this.access.check();
    this.#proposals.tellRoom(true);
    await this.store.close(this.#raft.commitHint).catch((error) => this.#fail(error));
  }

  #reclaim(): void {
    if (!this.#closed) this.#snapshots.reclaim().catch((error) => this.#fail(error));
  }

  /** Ends all that this node does as the leader, and all transfers of snapshots. */
  stopWork(): void {
    this.keepers.lead(false);
    this.peers.close();
  }

  entry(index: number): Entry {
    try {
      return this.store.entry(index);
    } catch (error) {
      this.damaged(error);
      throw error;
    }
  }

  /** Something of this shard that was read outside its loop is damaged: the node stops. */
  damaged(error: unknown): void {
    if (!this.#closed) this.#fail(error);
  }

  enter(work: () => void): void {
    this.#host.busy();
    this.#change(work);
  }

  /** Does something to the core. What the core throws is a bug: the node stops before it does harm. */
  #change(work: () => void): void {
    if (this.#closed) return;
    try {
      this.raftClock.catchUp();
      work();
    } catch (error) {
      this.#fail(error);
    }
    this.wake();
  }

  #fail(error: unknown): void {
    this.#closed = true;
    this.#host.fail(asError(error), this);
  }

  wake(): void {
    if (this.#scheduled || this.#closed) return;
    this.#scheduled = true;
    soon(this.#run);
  }

  readonly #run = (): void => {
    this.#scheduled = false;
    if (this.#closed) return;
    try {
      let entries = this.#applyAll(this.#committed);
      this.#committed = NO_ENTRIES;
      this.#proposals.beginTurn();
      if (!this.#proposals.isEmpty && this.#knowsTime()) {
        this.#proposals.proposeTo(this.#raft, this.nowMs);
      }
      let endMs: number | undefined;
      while (this.#raft.hasReady()) {
        const ready = this.#raft.ready();
        this.#handle(ready);
        if (ready.mustPersist && ready.committedEntries.length > 0) {
          this.#applyLater(ready.committedEntries);
          break;
        }
        entries += this.#applyAll(ready.committedEntries);
        // Most turns end here, and need not ask for the time.
        if (entries >= APPLY_ENTRIES_MAX || !this.#raft.hasReady()) break;
        const nowMs = this.#host.clock.monotonic();
        endMs ??= nowMs + APPLY_MS_MAX;
        if (nowMs > endMs) break;
      }
      if (!this.#proposals.isEmpty && !this.congested && this.#knowsTime()) this.wake();
      this.access.check();
      this.#reads.serve(this.#raft.appliedIndex);
      // A node that catches up has a lot to apply, and lets others have their turn in between.
      if (!this.#scheduled && this.#raft.hasReady()) {
        this.#host.clock.setTimeout(() => this.wake(), 0);
      }
      this.clients.deliveries.flush();
      if (this.#hasNews) soon(this.#lookAround);
    } catch (error) {
      this.#fail(error);
    }
    this.#proposals.tellRoom();
  };

  /** Lets those have a look who work beside the loop. */
  readonly #lookAround = (): void => {
    this.#hasNews = false;
    if (this.#closed) return;
    try {
      if (this.id === 0) this.#host.members.follow(this.#machine.members);
      this.#snapshots.check(this.#machine, this.#host.disk.isLow);
      for (const keeper of this.keepers.all) keeper.check();
    } catch (error) {
      this.#fail(error);
    }
  };

  /** Applies entries in a turn of their own, right after the network and the disk have got their work. */
  #applyLater(entries: readonly Entry[]): void {
    this.#committed = entries;
    this.#scheduled = true;
    // The log waits for the same, and has asked before.
    void afterSends().then(this.#run);
  }

  /** Whether this node can stamp proposals with the time. If it does not lead, the stamp does not matter. */
  #knowsTime(): boolean {
    if (this.#raft.role !== "leader" || this.#time.hasBegun) return true;
    return this.#time.tryToBegin(this.#raft.appliedIndex, this.store.lastIndex(), this.#machine);
  }

  #handle(ready: Ready): void {
    this.#host.observer?.ready(this, ready);
    if (ready.snapshot === undefined) this.installer.discard();
    else this.#goOnFrom(ready.snapshot, ready.hardState);
    this.access.appended(ready.entries);
    this.writer.take(ready);
    if (ready.leadership !== undefined) this.#noteLeadership(ready.leadership);
    for (const { index, context } of ready.readStates) this.#reads.confirmed(index, context);
  }

  /** Goes on from the state and the log of another node. The writer waits until they are durable. */
  #goOnFrom(snapshot: Snapshot, hardState: HardState | undefined): void {
    this.#machine = this.installer.install(snapshot, hardState);
    this.#snapshots.restored();
    this.#host.observer?.restored?.(this, snapshot.metadata.index);
  }

  /** Applies entries, and says how many there were. */
  #applyAll(entries: readonly Entry[]): number {
    if (entries.length === 0) return 0;
    let bytes = 0;
    for (const entry of entries) {
      this.#apply(entry);
      bytes += entry.data.length;
    }
    this.#raft.applied(entries.at(-1)!.index);
    this.#snapshots.applied(entries.length, bytes);
    return entries.length;
  }

  #apply(entry: Entry): void {
    const { index, term } = entry;
    const { observer } = this.#host;
    if (entry.kind !== EntryKind.command || entry.data.length === 0) {
      return observer?.applied(this, entry, undefined);
    }
    const timestampMs = commandTimestampMs(entry.data);
    const command = decodeCommand(entry.data);
    // An observer compares what each replica would deliver.
    const isWatched = this.#leading || observer !== undefined;
    const reply = this.#machine.apply({ index, term, timestampMs }, command, isWatched);
    // Most of the log is publishes and acks. They are no news to keepers, unless messages go on to other queues.
    const isPlain = command.kind === "publish" || command.kind === "settle";
    if (!isPlain || this.#machine.outbox.size > 0) this.#hasNews = true;
    observer?.applied(this, entry, reply);
    if (command.kind === "tick" && command.mark !== undefined) {
      this.hashes.applied(command.mark, index, term, this.#machine);
      this.backups.applied(command.mark);
    }
    // Calls back whoever proposed the command: so a client gets its answer.
    this.#proposals.applied(index, term, reply);
    if (this.#leading) this.clients.carryOut(this.#machine.effects);
  }

  // Leadership.

  #noteLeadership({ leader: replica, role }: Leadership): void {
    const { log } = this.#host;
    const leader = nodeOf(replica);
    const led = this.#leading;
    const leads = role === "leader";
    if (leader === this.#leader && leads === led) return;
    this.#leader = leader;
    this.counters.leaderIs(leader);
    if (led && !leads) this.#failPending();
    this.#leading = leads;
    this.#hasBegunTerm &&= leads;
    this.access.leadershipChanged();
    if (!leads) this.#time.stopWaiting();
    if (leads && !led) this.#beginTerm();
    const fields = { shard: this.id, leader, term: this.term };
    log.info(leads ? "Leading" : "Leader changed", fields);
    if (led && !leads) this.clients.leadershipLost();
    if (!leads) this.flow.end(this.#machine);
    if (leader !== 0) this.#host.leaderMoved(this.id, leader);
    if (!leads) this.keepers.lead(false);
  }

  #beginTerm(): void {
    this.proposeOwn({ kind: "beginTerm" }, ({ kind }) => {
      if (kind !== "applied") return;
      this.#hasBegunTerm = true;
      this.flow.begin(this.#machine);
      this.agreements.raiseLevel();
      this.keepers.lead(true);
    });
  }

  #failPending(): void {
    this.#proposals.failAll(this.#leader);
    this.#reads.failAll();
  }
}
