/**
 * One shard on one node: a Raft replica, its log, the queue state machine, and the leader's client
 * handling. A shard runs independently, in one loop; the node opens it, passes it frames, and
 * closes it.
 *
 * Events (requests, peer messages, ticks, completed syncs) only schedule the loop, which runs after
 * the current callback returns. Everything from one socket read thus becomes one batch of entries,
 * one write and one message per follower, without a linger.
 *
 * Each turn of the loop processes the Raft core's output in a safe order (thesis, section 10.2.1):
 *
 * 1. start writing new entries and hard state, without waiting;
 * 2. send messages that do not depend on the disk, so a leader's appends overlap its own write;
 * 3. apply committed entries, respond to their proposers, and collect deliveries; any write is
 *    started first;
 * 4. once the write is durable, notify the core, and send the votes and acknowledgments that
 *    waited.
 *
 * An exception in the state machine halts this replica, and the node keeps running
 * (`docs/internals/design/halted-shards.md`). Any other exception stops the node.
 *
 * Related modules:
 *
 * - `proposals.ts`: commands that are not yet applied;
 * - `commit_delay.ts`: lets the requests of two clients share a sync;
 * - `ready_writer.ts`: steps 1, 2 and 4;
 * - `shard_peers.ts` and `shard_clients.ts`: traffic with other replicas and with clients;
 * - `raft_clock.ts`, `log_time.ts` and `deadlines.ts`: time for Raft and for the state machine;
 * - `leader_search.ts`: fast failover;
 * - `level_gate.ts`: raises old data to the base feature level before the shard serves;
 * - `snapshot_manager.ts`: snapshots and log compaction; `snapshot_installer.ts`: installs another
 *   node's snapshot;
 * - `scrubber.ts` and `segment_repair.ts`: find and repair damaged files;
 * - `shard_reconcilers.ts`: background loops that act on the state.
 *
 * @module
 */

import { EntryKind } from "../../../raft/mod.ts";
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
} from "../../../raft/mod.ts";
import type { CommandFrom, ShardMachine } from "../../queue/mod.ts";
import { stepCount, stepsSince } from "../../queue/structures/work.ts";
import { ForgottenEntriesError, recordHeaderBytes, type ShardStore } from "../../../storage/mod.ts";
import {
  commandTimestampMs,
  decodeCommand,
  type EncodableCommand,
  encodeCommand,
  type FailedEntry,
} from "../../../lib/wire/mod.ts";
import { afterSends, soon } from "../../../lib/runtime/soon.ts";
import { asError } from "../../../lib/runtime/thrown.ts";
import { blockedSnapshotFix } from "../../../lib/text/snapshots.ts";
import { AccessGate } from "../clients/access_gate.ts";
import { ClusterFacts } from "./cluster_facts.ts";
import { CommitDelay } from "./commit_delay.ts";
import type { RaftTimings, ShardLimits } from "../common/config.ts";
import { Deadlines } from "./deadlines.ts";
import { FlowMeter } from "./flow_meter.ts";
import { LeaderSearch } from "./leader_search.ts";
import { LevelGate } from "../cluster/level_gate.ts";
import { loadLiveSet } from "../snapshots/live_set.ts";
import { LogTime } from "../time/log_time.ts";
import { invariantWarning, openMachine } from "../snapshots/machine_codec.ts";
import { DivergedLogError } from "../replication/divergence.ts";
import { Incidents } from "../replication/incidents.ts";
import { InlineSync } from "../replication/inline_sync.ts";
import { openRaft } from "../replication/open_raft.ts";
import { PendingReads, type ReadCallback } from "./pending_reads.ts";
import { Authorizer } from "../clients/authorizer.ts";
import { Proposals } from "../replication/proposals.ts";
import { RaftClock } from "../replication/raft_clock.ts";
import { ReadyWriter } from "./ready_writer.ts";
import { RefusedAcks } from "../admission/refused_acks.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";
import type { Outcome, OutcomeCallback, RunningShard } from "../common/running_shard.ts";
import { ShardClients } from "./shard_clients.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { ShardCounters } from "./shard_counters.ts";
import { ShardReconcilers } from "./shard_reconcilers.ts";
import { ShardPeers } from "./shard_peers.ts";
import { SnapshotInstaller } from "./snapshot_installer.ts";
import { ReplicaRepair, type SetAsideReplica } from "../snapshots/replica_repair.ts";
import { Scrubber } from "../snapshots/scrubber.ts";
import { SegmentRepair } from "../snapshots/segment_repair.ts";
import { SnapshotSpace } from "../snapshots/snapshot_space.ts";
import { type SnapshotEvents, SnapshotManager } from "../snapshots/snapshot_manager.ts";
import { StateHashes } from "../snapshots/state_hashes.ts";
import { ShardBackups } from "../backup/shard_backups.ts";
import { successorOf } from "../replication/successor.ts";
import { applyCommand, ApplyError, decodeEntry } from "../snapshots/apply_failure.ts";
import { haltedState } from "../replication/halted_state.ts";
import { PollGuard } from "../common/poll_guard.ts";
import { Admission } from "../admission/admission.ts";
import { Floor } from "../admission/floor.ts";
import { TransitBackpressure } from "../cluster/transit_backpressure.ts";

/** A turn yields after applying commands for this long, or once `PollGuard` pauses it. */
const APPLY_MS_MAX = 10;

/** About how fast entries are applied. An estimate saves reading the clock. */
const STEPS_PER_MS = 1_000;
const BYTES_PER_MS = 256 << 10;

const NO_ENTRIES: readonly Entry[] = [];

/**
 * A Raft group on this node. {@linkcode RunningShard} documents the members that other modules use.
 */
export class Shard implements RunningShard {
  readonly id: number;
  readonly store: ShardStore;
  readonly peers: ShardPeers;
  readonly clients: ShardClients;
  /** Converts elapsed time into Raft ticks. */
  readonly raftClock: RaftClock;
  readonly leaderSearch: LeaderSearch;
  /** Installs snapshots received from other nodes. */
  readonly installer: SnapshotInstaller;
  /** Holds requests back while a change to users or permissions is in flight. */
  readonly access: AccessGate;
  readonly authorizer: Authorizer;
  /** Message rates, while this node leads. */
  readonly flow: FlowMeter;
  /** Publish latency, rejected publishes and leader changes, for metrics. */
  readonly counters = new ShardCounters();
  readonly admission: Admission;
  readonly floor: Floor;
  readonly refusedAcks: RefusedAcks = new RefusedAcks(this);
  readonly transit: TransitBackpressure;
  readonly writer: ReadyWriter;
  /** Hashes the state at marks (tick commands with an ID) in the log, to compare replicas. */
  readonly hashes: StateHashes;
  readonly incidents: Incidents;
  /** State captures for backups. */
  readonly backups: ShardBackups;
  /** Background loops that run while this node leads. */
  readonly reconcilers: ShardReconcilers;
  /** Records cluster-wide facts in the log. */
  readonly clusterFacts: ClusterFacts;
  readonly deadlines: Deadlines;
  readonly pollGuard: PollGuard;
  readonly repair: SegmentRepair;
  readonly scrubber: Scrubber;
  /** Repairs the corrupt replica that this one replaces, until this one has joined. */
  replicaRepair: ReplicaRepair | undefined;
  readonly #host: ShardHost;
  #machine: ShardMachine;
  readonly #raft: Raft;
  readonly snapshotSpace: SnapshotSpace;
  readonly #snapshots: SnapshotManager;
  readonly #gate: LevelGate;
  readonly #time: LogTime;
  readonly #proposals: Proposals;
  readonly #commitDelay: CommitDelay;
  readonly #reads = new PendingReads();
  #scheduled = false;
  /**
   * Committed entries deferred to the start of the next turn, so that the disk write starts first.
   */
  #committed: readonly Entry[] = NO_ENTRIES;
  #closed = false;
  #failedEntry: FailedEntry | undefined;
  #leader: NodeId = 0;
  #leading = false;
  /** Whether this node leads, and has applied its `beginTerm` command. */
  #isTermApplied = false;
  #hasBegunTerm = false;
  /** Set when background work may be pending. */
  #hasBackgroundWork = false;
  /** See {@linkcode coarseMs}; -1 until it is read. */
  #coarseMs = -1;

  constructor(
    id: number,
    store: ShardStore,
    host: ShardHost,
    timings: RaftTimings,
    limits: ShardLimits,
    setAside?: SetAsideReplica,
    scrubShared?: () => Promise<string[]>,
  ) {
    this.id = id;
    this.store = store;
    this.#host = host;
    const { clock, observer } = host;
    const fail = (error: unknown) => this.#fail(error);
    this.#time = new LogTime(clock, host.clusterClock);
    this.deadlines = new Deadlines(this);
    this.pollGuard = PollGuard.of(clock);
    this.#machine = openMachine(id, store.readState(), limits.machine);
    const warning = invariantWarning(this.#machine);
    if (warning !== undefined) host.log.error(warning, { shard: id });
    loadLiveSet(this, clock)?.then(() => this.#reclaim(), fail);
    this.#proposals = new Proposals(limits.proposalBytesMax);
    this.#raft = openRaft(store, timings, limits, host.random);
    this.raftClock = new RaftClock(this.#raft, timings, host);
    this.leaderSearch = new LeaderSearch(this, this.#raft, host);
    this.installer = new SnapshotInstaller(this, this.#raft, fail);
    this.repair = new SegmentRepair(this, host);
    this.scrubber = new Scrubber(this, host, this.repair, limits.scrubIntervalMs, scrubShared);
    if (setAside !== undefined) {
      this.replicaRepair = new ReplicaRepair(this, host, this.repair.exchange, setAside);
      this.repair.exchange.readSetAside = (index) => this.replicaRepair?.entry(index);
    }
    // No snapshot can cover an entry that cannot be applied, so that needs a restart.
    store.onDamage = (error, index) => index <= this.#raft.appliedIndex && this.reportDamage(error);
    const isStandalone = () => host.members.nodes.length === 1 && host.shardCount() === 1;
    store.syncPolicy = new InlineSync(clock, isStandalone, (ms) => {
      this.#time.skip(ms);
      host.log.warn("A slow disk write blocked the node; check the disk", { ms: Math.round(ms) });
    });
    const space = this.snapshotSpace = new SnapshotSpace({
      disk: host.disk,
      memoryBytes: () => this.#machine.memory.bytes,
      freedBytes: () => store.freedBytes,
      deadBytes: () => this.reconcilers.diskShares.report?.unchargedBytes ?? 0,
    }, store.storedSnapshot?.bytes ?? 0);
    const events: SnapshotEvents = {
      taken: (index) => observer?.snapshotTaken?.(this, index),
      compacted: (firstIndex) => observer?.compacted?.(this, firstIndex),
      rewritten: (done) => observer?.rewritten?.(this, done),
      blocked: () =>
        host.log.error(
          "A snapshot does not fit on the disk, so the node cannot compact its log. " +
            blockedSnapshotFix(host.disk.freeBytes),
          { shard: id, snapshotBytes: space.bytes, freeBytes: host.disk.freeBytes },
        ),
      unloadable: (error) =>
        host.log.error("Discarded an unloadable snapshot", { shard: id, error }),
      skipped: (error) =>
        host.log.warn("Stopping without a complete snapshot", { shard: id, error }),
      failed: fail,
    };
    this.#snapshots = new SnapshotManager(
      store,
      this.#raft,
      clock,
      limits.snapshotBytes,
      events,
      space,
      this.repair,
    );
    this.#gate = new LevelGate(this, host, this.#snapshots);
    this.admission = new Admission(this, host);
    this.floor = new Floor(this, host);
    this.transit = new TransitBackpressure(this, host.clock);
    this.hashes = new StateHashes(clock);
    this.backups = new ShardBackups(this, host, () => this.#reclaim());
    this.flow = new FlowMeter(clock, host.clusterClock);
    this.incidents = new Incidents(this, host);
    this.peers = new ShardPeers(this, this.#raft, host, limits);
    this.writer = new ReadyWriter(this, this.#raft, host, limits, fail);
    this.#commitDelay = new CommitDelay(clock, this.writer.times, () => this.wake());
    this.clients = new ShardClients(this, host, limits.waitsMax);
    this.access = new AccessGate(this, store.lastIndex());
    this.authorizer = new Authorizer(this, host.clusterClock, host.peerLogin);
    this.reconcilers = new ShardReconcilers(this, host);
    this.clusterFacts = new ClusterFacts(this, host);
    observer?.opened(this);
  }

  get machine(): ShardMachine {
    return this.#machine;
  }

  get leading(): boolean {
    return this.#leading;
  }

  get isServing(): boolean {
    return this.#gate.isOpen;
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

  get failedEntry(): FailedEntry | undefined {
    return this.#failedEntry;
  }

  status(): RaftStatus {
    return this.#raft.status();
  }

  // Proposals and reads.

  /** The most bytes of requests that may wait for this shard. */
  get proposalBytesMax(): number {
    return this.#proposals.bytesMax;
  }

  /** The size of the proposals that are not in the log yet. */
  get proposalBytes(): number {
    return this.#proposals.bytes;
  }

  propose(command: Uint8Array, done?: OutcomeCallback): void {
    if (this.#closed) return done?.({ kind: "notLeader", leader: 0 });
    this.raftClock.idleTicks = 0;
    const { quarantine } = this.#machine;
    if (!quarantine.isEmpty && this.#rejectQuarantined(command, done)) return;
    if (this.#rejectAtFloor(command, done)) return;
    const ended = this.access.proposing(command);
    const releaseDisk = this.admission.holdDisk(command);
    this.#proposals.add(
      command,
      ended === undefined && releaseDisk === undefined ? done : (outcome) => {
        ended?.();
        releaseDisk?.();
        done?.(outcome);
      },
      // The command for a group may be paused.
      quarantine.isEmpty,
    );
    this.#host.disk.charge(command.length + recordHeaderBytes);
    this.#host.busy();
    this.wake();
  }

  /**
   * Keeps the retries of a command that would be rejected out of the log. Returns whether it is
   * one.
   */
  #rejectQuarantined(encoded: Uint8Array, done: OutcomeCallback | undefined): boolean {
    const command = decodeCommand(encoded);
    const reply = this.#machine.quarantineRejection(command);
    // A rejected tick still advances the time.
    if (reply === undefined || !this.#hasBegunTerm || command.kind === "tick") return false;
    const { term, appliedIndex: index } = this.#raft;
    return this.#reject({ kind: "applied", reply, index, term }, done);
  }

  /** Keeps a command from taking the last disk space. Returns whether it is rejected. */
  #rejectAtFloor(encoded: Uint8Array, done: OutcomeCallback | undefined): boolean {
    if (!this.#leading || !this.floor.isReachedBy(encoded.length)) return false;
    const command = decodeCommand(encoded);
    // Without these, the shard could not serve the consumers that free the disk.
    if (command.kind === "beginTerm" || command.kind === "raiseLevel" && !this.isServing) {
      return false;
    }
    const refusal = this.floor.draw(command, encoded.length, done !== undefined);
    if (refusal === undefined) return false;
    this.refusedAcks.addCommand(command);
    return this.#reject({ kind: "diskFull", refusal }, done);
  }

  #reject(outcome: Outcome, done: OutcomeCallback | undefined): true {
    if (done) this.#proposals.rejections.push(() => done(outcome));
    this.#host.busy();
    return true;
  }

  /**
   * Encodes a command and proposes it.
   *
   * @throws {MalformedFrameError} If the command cannot be decoded. In the log, it would halt
   *   the shard.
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
   * A linearizable read (Raft thesis, section 6.4). Calls `done(true)` once a quorum has confirmed
   * this leader and the state machine has caught up, or `done(false)` if this node is not the
   * leader or loses leadership.
   */
  read(done: ReadCallback): void {
    if (!this.#leading || this.#closed) return done(false);
    this.raftClock.idleTicks = 0;
    this.enter(() => {
      this.#reads.begin((context) => this.#raft.readIndex(context).kind === "accepted", done);
    });
  }

  /**
   * Whether so much is uncommitted that reading from clients should pause until
   * {@linkcode whenUncongested} resolves.
   */
  get congested(): boolean {
    return this.#proposals.isCongested;
  }

  /**
   * Whether the backlog is so large that client requests must be rejected. Backpressure stops
   * direct clients much earlier; only relayed clients can reach this limit.
   */
  get full(): boolean {
    return this.#proposals.isFull;
  }

  /** Resolves when proposals are accepted again. */
  whenUncongested(): Promise<void> {
    return this.#proposals.whenUncongested();
  }

  // Time.

  get nowMs(): number {
    return this.#time.now(this.#machine);
  }

  /**
   * The monotonic clock, read at most once before and once during each turn of the loop, for
   * metrics. Only for callers that propose a command or are called by the loop.
   */
  get coarseMs(): number {
    if (this.#coarseMs < 0) this.#coarseMs = this.#host.clock.monotonic();
    return this.#coarseMs;
  }

  get calendarMs(): number {
    return this.nowMs + this.#machine.calendarAheadMs;
  }

  dateOf(logMs: number): number {
    return Math.max(0, logMs + this.#machine.calendarAheadMs);
  }

  /** Advances Raft's clock, including skipped ticks, and runs whatever is due. */
  tick(): void {
    if (this.#closed) return;
    try {
      const { leader, term } = this.#raft;
      this.raftClock.tick();
      if (leader !== 0 && this.#raft.role === "preCandidate") this.leaderSearch.leaderSilent(term);
      if (!this.refusedAcks.isEmpty) this.refusedAcks.check(this.nowMs);
      if (!this.isServing) {
        if (this.#isTermApplied) this.#gate.raise();
        else if (!this.#leading) this.#gate.watchLeader();
      }
      this.deadlines.check();
      if (this.#raft.isQuiesced) this.flow.skipIdleTime();
      else if (this.#leading) this.flow.check(this.#machine);
      this.clients.retryDetaches();
      this.#proposals.sendRejections();
    } catch (error) {
      this.#fail(error);
    }
    this.#hasBackgroundWork = true;
    this.wake();
  }

  /** Whether the shard is quiesced: it has no work until a request arrives or a deadline passes. */
  get isQuiesced(): boolean {
    return this.#failedEntry !== undefined || this.#raft.isQuiesced && this.idleMs > 0;
  }

  /** How long ticks can be skipped unless an event arrives. */
  get idleMs(): number {
    if (this.#failedEntry !== undefined) return Infinity;
    if (!this.#proposals.isEmpty || this.#leading && !this.#hasBegunTerm) return 0;
    if (!this.isServing && this.#leader !== 0) return 0;
    if (this.#proposals.rejections.length > 0 || !this.refusedAcks.isEmpty) return 0;
    const { nowMs, raftClock: { idleMs } } = this;
    const deadlineMs = this.deadlines.nextMs(nowMs + idleMs) ?? Infinity;
    return Math.max(0, Math.min(idleMs, deadlineMs - nowMs));
  }

  /** Wakes a quiesced shard, so that it checks whether its leader is still alive. */
  unquiesce(): void {
    if (this.#raft.isQuiesced) this.enter(() => this.#raft.wake());
  }

  // The other replicas.

  step(message: Message): void {
    const wasQuiesced = this.#raft.isQuiesced;
    this.pollGuard.polled();
    this.#change(() => {
      this.#host.observer?.received?.(this, message);
      this.#raft.step(message);
      const { lostIndex, divergedIndex } = this.#raft;
      if (divergedIndex > 0) throw new DivergedLogError(this.id, divergedIndex);
      if (lostIndex > 0) {
        throw new ForgottenEntriesError(this.id, lostIndex, this.store.lastIndex());
      }
    });
    const isHeartbeat = message.kind === "heartbeat" || message.kind === "heartbeatResponse";
    // A heartbeat only postpones timeouts, so it does not mark the node as busy unless it wakes a
    // quiesced shard.
    if (!isHeartbeat || wasQuiesced && !this.#raft.isQuiesced) this.#host.busy();
  }

  /** While there is no leader: a committed index that this replica lacks, or 0. */
  get missingIndex(): number {
    return this.#leader === 0 ? this.#raft.missingCommit.index : 0;
  }

  /** Stores what is known to be committed, so that no leader can overwrite it after a crash. */
  noteCommit(): void {
    if (this.#closed) return;
    try {
      this.store.noteCommit(this.#raft.commitHint, this.#raft.missingCommit);
    } catch (error) {
      this.#fail(error);
    }
  }

  get isVoting(): boolean {
    return this.writer.isVoting;
  }

  transferLeadership(mayLead: (node: NodeId) => boolean = () => true): boolean {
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
    for (const error of this.store.damage) this.reportDamage(error);
    this.replicaRepair?.start();
    // Compact the log now, in case the node crashed between taking a snapshot and compacting.
    this.#reclaim();
    this.wake();
  }

  /**
   * Stops the loop, waits for the disk, and closes the log.
   *
   * @param snapshotSteps The replay that is worth a last snapshot: see `SnapshotManager.stop()`.
   */
  async close(snapshotSteps = Infinity): Promise<void> {
    this.noteCommit();
    // The state of a halted or failed replica is undefined.
    const takesSnapshot = !this.#closed && snapshotSteps < Infinity;
    this.#closed = true;
    this.installer.close();
    this.#endTasks();
    if (takesSnapshot) await this.#snapshots.stop(this.#machine, snapshotSteps);
    if (this.replicaRepair !== undefined) await this.replicaRepair.close();
    await this.store.close(this.#raft.commitHint).catch((error) => this.#fail(error));
  }

  /** Cancels timers and background tasks, and releases all waiting requests. */
  #endTasks(): void {
    this.pollGuard.polled();
    this.leaderSearch.stop();
    this.scrubber.close();
    this.repair.exchange.close();
    this.hashes.close();
    this.backups.close();
    this.#failPending();
    this.clients.longPolls.leadershipLost();
    this.clients.probes.clear();
    this.access.check();
    this.#proposals.notifyUncongested(true);
  }

  #reclaim(): void {
    if (!this.#closed) this.#snapshots.reclaim().catch((error) => this.#fail(error));
  }

  /** Stops all reconcilers and snapshot transfers permanently. */
  stopWork(): void {
    this.reconcilers.stop();
    this.peers.close();
  }

  entry(index: number): Entry {
    try {
      return this.store.entry(index);
    } catch (error) {
      this.failOnCorruption(error);
      throw error;
    }
  }

  intactEntry(index: number): Entry | undefined {
    try {
      return this.entry(index);
    } catch (error) {
      if (this.reportDamage(error)) return undefined;
      throw error;
    }
  }

  reportDamage(error: unknown): boolean {
    return !this.#closed && this.repair.report(error);
  }

  failOnCorruption(error: unknown): void {
    if (!this.#closed && !this.reportDamage(error)) this.#fail(this.store.deletion ?? error);
  }

  enter(work: () => void): void {
    this.#host.busy();
    this.#change(work);
  }

  /**
   * Runs an operation on the Raft core. An exception is a bug, and stops the node before it can do
   * damage.
   */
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
    const stopNode = () => this.#host.fail(asError(error), this);
    if (error instanceof DivergedLogError) {
      void this.peers.reportDivergence(error.index).then(stopNode);
    } else stopNode();
  }

  /** Stops this replica as if its node had crashed, and discards the undefined state. */
  #halt(error: ApplyError): void {
    const { entry, queue, cause } = error;
    const { index, term, command, partitionId: partition } = entry;
    this.#closed = true;
    this.#host.log.error("Shard halted by a bug; see flowmq cluster status", {
      ...{ shard: this.id, index, term, command, partition, queue },
      ...{ error: cause.message, stack: cause.stack },
    });
    try {
      this.#host.observer?.halted?.(this, error);
      this.#machine = haltedState(this.#machine, this.store, entry);
      this.#failedEntry = entry;
      this.#onLeadershipChange({ leader: 0, role: "follower" });
      this.stopWork();
      // Clears the congestion, which would pause the clients of all shards.
      this.#proposals.beginTurn();
      this.#endTasks();
      this.#host.halted?.();
    } catch (failure) {
      this.#fail(failure);
    }
  }

  /** Records the leader of the other replicas while halted, so that the node can relay to it. */
  followWhileHalted(leader: NodeId): void {
    this.#onLeadershipChange({ leader, role: "follower" });
  }

  wake(): void {
    if (this.#scheduled || this.#closed) return;
    this.#scheduled = true;
    soon(this.#run);
  }

  readonly #resume = (): void => this.wake();

  readonly #run = (): void => {
    this.#scheduled = false;
    if (this.#closed || this.pollGuard.pauses(this.#resume)) return;
    this.#coarseMs = -1;
    try {
      this.#applyAll(this.#committed);
      this.#committed = NO_ENTRIES;
      this.#proposals.beginTurn();
      const isDelayed = !this.#proposals.isEmpty && this.#knowsTime() && !this.#propose();
      let endMs: number | undefined;
      while (this.#raft.hasReady()) {
        const ready = this.#raft.ready();
        this.#handle(ready);
        if (ready.mustPersist && ready.committedEntries.length > 0) {
          this.#applyLater(ready.committedEntries);
          break;
        }
        this.#applyAll(ready.committedEntries);
        // Most turns end here, without reading the clock.
        if (!this.#raft.hasReady() || this.pollGuard.pauses(this.#resume)) break;
        const nowMs = this.#host.clock.monotonic();
        endMs ??= nowMs + APPLY_MS_MAX;
        if (nowMs > endMs) break;
      }
      if (!this.isServing) this.#serveIfReady();
      if (!isDelayed && !this.#proposals.isEmpty && !this.congested && this.#knowsTime()) {
        this.wake();
      }
      this.access.check();
      this.#reads.serve(this.#raft.appliedIndex);
      // A node that is catching up has a lot to apply, so yield to other work in between.
      if (!this.#scheduled && this.#raft.hasReady()) {
        this.#host.clock.setTimeout(() => this.wake(), 0);
      }
      this.clients.deliveries.flush();
      // A follower does not read applied entries again. Cached, they would be promoted to old
      // space.
      this.store.setApplied(this.#raft.appliedIndex, this.#leading ? undefined : 0);
      if (this.#hasBackgroundWork) soon(this.#runBackgroundChecks);
    } catch (error) {
      if (error instanceof ApplyError) this.#halt(error);
      else this.#fail(error);
    }
    this.#coarseMs = -1;
    this.#proposals.notifyUncongested();
  };

  /**
   * Takes a snapshot if one is due, and runs the reconcilers. Shard 0 also passes its member list
   * to the node.
   */
  readonly #runBackgroundChecks = (): void => {
    this.#hasBackgroundWork = false;
    if (this.#closed) return;
    try {
      if (this.id === 0) this.#host.members.follow(this.#machine.members);
      this.#snapshots.check(
        this.#machine,
        this.#host.disk.isLow,
        this.reconcilers.diskShares.isTight,
      );
      if (!this.isServing) return this.#serveIfReady();
      this.scrubber.check();
      for (const reconciler of this.reconcilers.all) reconciler.check();
    } catch (error) {
      this.#fail(error);
    }
  };

  /** Passes the waiting proposals to Raft. Returns `false` if they are delayed to share a sync. */
  #propose(): boolean {
    const unapplied = this.store.lastIndex() - this.#raft.appliedIndex;
    if (this.#leading && this.#commitDelay.delays(this.#proposals, unapplied)) return false;
    this.#proposals.proposeTo(this.#raft, this.nowMs);
    return true;
  }

  /** Applies entries in a separate turn, right after the sends and the disk write have started. */
  #applyLater(entries: readonly Entry[]): void {
    this.#committed = entries;
    this.#scheduled = true;
    // The log's write also awaits `afterSends()` and registered earlier, so it starts before this
    // turn.
    void afterSends().then(this.#run);
  }

  /**
   * Whether proposals can be timestamped, which a new leader can do only once it has initialized
   * log time. Always true on a follower, where Raft rejects them anyway.
   */
  #knowsTime(): boolean {
    if (this.#raft.role !== "leader" || this.#time.hasBegun) return true;
    return this.#time.tryToBegin(this.#raft.appliedIndex, this.store.lastIndex(), this.#machine);
  }

  #handle(ready: Ready): void {
    this.#host.observer?.ready(this, ready);
    if (ready.snapshot === undefined) this.installer.discard();
    else this.#installSnapshot(ready.snapshot, ready.hardState);
    this.access.appended(ready.entries);
    this.writer.take(ready);
    if (ready.leadership !== undefined) this.#onLeadershipChange(ready.leadership);
    for (const { index, context } of ready.readStates) this.#reads.confirmed(index, context);
  }

  /** Switches to another node's snapshot and log. The writer waits until they are durable. */
  #installSnapshot(snapshot: Snapshot, hardState: HardState | undefined): void {
    this.#machine = this.installer.install(snapshot, hardState);
    this.#snapshots.restored();
    this.#gate.loaded();
    this.#host.observer?.restored?.(this, snapshot.metadata.index);
  }

  #applyAll(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    let commands = 0;
    let bytes = 0;
    const stepsBefore = stepCount();
    for (const entry of entries) {
      commands += this.#apply(entry);
      bytes += entry.data.length;
    }
    const { index } = entries.at(-1)!;
    this.#raft.applied(index);
    const steps = stepsSince(stepsBefore);
    this.#snapshots.applied(commands, bytes, steps);
    this.pollGuard.count((steps + commands) / STEPS_PER_MS + bytes / BYTES_PER_MS);
  }

  /** Returns the number of commands in the entry, as a measure of the work. */
  #apply(entry: Entry): number {
    const { index, term } = entry;
    const { observer } = this.#host;
    if (entry.kind !== EntryKind.command || entry.data.length === 0) {
      observer?.applied(this, entry, undefined);
      return 1;
    }
    const command = decodeEntry(this.#machine, entry);
    const timestampMs = commandTimestampMs(entry.data);
    // Only the leader needs a command's effects, but a test observer also compares what each
    // replica would deliver.
    const isWatched = this.#leading || observer !== undefined;
    if (!this.isServing) this.#gate.applying(command, index);
    const reply = applyCommand(this.#machine, { index, term, timestampMs }, command, isWatched);
    // Publishes and acks make up most of the log. Reconcilers can ignore them unless the outbox has
    // messages.
    const isPlain = command.kind === "publish" || command.kind === "settle" ||
      command.kind === "settleGroup" || command.kind === "settleAndPublish";
    if (!isPlain || this.#machine.outbox.size > 0) this.#hasBackgroundWork = true;
    observer?.applied(this, entry, reply);
    if (command.kind === "tick" && command.mark !== undefined) {
      this.hashes.applied(command.mark, index, term, this.#machine);
      this.backups.applied(command.mark);
    }
    // Calls the proposer's callback, which responds to the client.
    this.#proposals.applied(index, term, reply);
    if (this.#leading) this.clients.execute(this.#machine.effects);
    return command.kind === "settleGroup" ? command.settles.length : 1;
  }

  // Leadership.

  #onLeadershipChange({ leader: replica, role }: Omit<Leadership, "term">): void {
    const { log } = this.#host;
    const leader = nodeOf(replica);
    const led = this.#leading;
    const leads = role === "leader";
    if (leader === this.#leader && leads === led) return;
    this.#leader = leader;
    this.counters.leaderIs(leader);
    if (led && !leads) this.#failPending();
    this.#leading = leads;
    this.#isTermApplied &&= leads;
    this.#hasBegunTerm &&= leads;
    this.access.leadershipChanged();
    if (!leads) this.#time.stopWaiting();
    if (leads && !led) this.#beginTerm();
    const fields = { shard: this.id, leader, term: this.term };
    log.info(
      leads ? "Leading" : leader === 0 ? "Leader changed: none is known" : "Leader changed",
      fields,
    );
    if (led && !leads) this.clients.leadershipLost();
    if (!leads) this.flow.end(this.#machine);
    if (leader !== 0) this.#host.leaderMoved(this.id, leader);
    if (!leads) this.reconcilers.setLeading(false);
  }

  #beginTerm(): void {
    this.proposeOwn({ kind: "beginTerm" }, ({ kind }) => {
      if (kind !== "applied") return;
      this.#isTermApplied = true;
      this.#gate.raise();
      this.#serveIfReady();
    });
  }

  /** Opens the level gate if possible. A leader that waited for it then begins its work. */
  #serveIfReady(): void {
    if (!this.#gate.check() || !this.#isTermApplied) return;
    this.#hasBegunTerm = true;
    this.flow.begin(this.#machine);
    this.clusterFacts.raiseLevel();
    this.reconcilers.setLeading(true);
  }

  #failPending(): void {
    this.#commitDelay.cancel();
    this.#proposals.failAll(this.#leader);
    this.#reads.failAll();
  }
}
