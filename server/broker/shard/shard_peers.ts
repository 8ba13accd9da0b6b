/**
 * The traffic between a shard's replicas: Raft messages with log records, snapshots, and notices
 * about replaced, rolled-back and diverged replicas.
 *
 * @module
 */

import {
  type AppendRequest,
  type Entry,
  members,
  type Message,
  type NodeId,
  type Raft,
} from "../../../raft/mod.ts";
import {
  decodeRecords,
  encodeRecords,
  ForgottenEntriesError,
  ForgottenTermError,
  RecordEntry,
} from "../../../storage/mod.ts";
import {
  decodeEntriesRequest,
  decodeEntriesResponse,
  decodeRaftMessage,
  decodeReplicaFrame,
  decodeReplicaNotice,
  decodeSnapshotAbort,
  decodeSnapshotAck,
  decodeSnapshotBegin,
  decodeSnapshotChunk,
  decodeTermRegression,
  encodeRaftMessage,
  encodeReplicaFrame,
  encodeReplicaNotice,
  encodeTermRegression,
  type Frame,
  MalformedFrameError,
  PeerFrameType,
  previousChecksumOf,
  type ReplicaNotice,
} from "../../../lib/wire/mod.ts";
import { sleep } from "../../../lib/runtime/waiting.ts";
import { Abstention } from "../replication/abstention.ts";
import type { ShardLimits } from "../common/config.ts";
import { DivergedLogError } from "../replication/divergence.ts";
import { LogCheck } from "../replication/log_check.ts";
import { ReplicaComparison } from "../replication/replica_comparison.ts";
import { laterReplica } from "../replication/replacement.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";
import type { Shard } from "./shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { SnapshotReceiver } from "../snapshots/snapshot_receiver.ts";
import { SnapshotSender } from "../snapshots/snapshot_sender.ts";
import { TermMemory } from "../replication/term_memory.ts";

const REPORT_ATTEMPTS = 20;
const REPORT_PAUSE_MS = 100;

export class ShardPeers {
  /** The terms seen in messages from other replicas. */
  readonly terms = new TermMemory();
  readonly comparison: ReplicaComparison;
  readonly #logCheck: LogCheck;
  readonly #shard: Shard;
  readonly #raft: Raft;
  readonly #host: ShardHost;
  readonly #abstention = new Abstention();
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  /** The nodes whose replicas have not skipped the entry that this one has. */
  readonly #unrepaired = new Set<NodeId>();
  #isClosed = false;

  constructor(shard: Shard, raft: Raft, host: ShardHost, limits: ShardLimits) {
    this.#shard = shard;
    this.#raft = raft;
    this.#host = host;
    this.#sender = new SnapshotSender(shard, host, limits.snapshotChunkBytes);
    this.#logCheck = new LogCheck(shard);
    const notify = (to: NodeId, notice: ReplicaNotice) => this.#notify(to, notice);
    this.comparison = new ReplicaComparison(shard, host, notify, limits.compareMs);
    this.#receiver = new SnapshotReceiver(shard, host);
  }

  /**
   * Sends a Raft message. If the peer is unreachable, the message is dropped and Raft retries
   * later.
   */
  send(message: Message): void {
    if (message.kind === "installSnapshot") return this.#sender.begin(message);
    const to = nodeOf(message.to);
    const records = message.kind === "appendRequest" ? this.#recordsOf(message.entries) : [];
    let recordsBytes = 0;
    for (const block of records) recordsBytes += block.length;
    const checksum = message.kind === "appendRequest" ? this.#logCheck.checksumFor(message) : 0;
    const head = encodeRaftMessage(this.#shard.id, message, recordsBytes, checksum);
    if (!this.#host.send(to, [head, ...records])) this.#reportUnreachable(to);
  }

  /** Sends a peer the highest known commit, so that it helps to elect no leader without it. */
  shareCommit(to: NodeId): void {
    const { index, term } = this.#raft.knownCommit;
    if (index === 0) return;
    this.#notify(to, { kind: "committed", index, term, source: this.#logCheck.sourceOf(term) });
  }

  /**
   * Reports to the other nodes why this replica stops, so that they raise the alert. A node that
   * has just started may not be connected to them yet.
   */
  async reportDivergence(index: number): Promise<void> {
    const { members, clock } = this.#host;
    const notice = { kind: "diverged", replica: this.#shard.replica, index } as const;
    for (let attempt = 0; attempt < REPORT_ATTEMPTS && !this.#isClosed; attempt++) {
      const sent = members.others.map((to) => this.#notify(to, notice));
      await sleep(clock, REPORT_PAUSE_MS);
      if (!sent.includes(false)) return;
    }
  }

  #notify(to: NodeId, notice: ReplicaNotice): boolean {
    return this.#host.levels.of(to) !== undefined &&
      this.#host.send(to, [encodeReplicaNotice(this.#shard.id, notice)]);
  }

  /** Entries in their on-disk encoding, which a follower writes unchanged. */
  #recordsOf(entries: readonly Entry[]): Uint8Array[] {
    const first = entries[0];
    if (first === undefined) return [];
    // Entries read from disk for a lagging follower already carry their encoding.
    if (first instanceof RecordEntry && entries.at(-1) instanceof RecordEntry) {
      return [encodeRecords(entries)];
    }
    return this.#shard.store.records(first.index, first.index + entries.length, Infinity);
  }

  /**
   * Handles a frame from a peer.
   *
   * @throws {MalformedFrameError} If it is not a valid shard frame.
   */
  receive(from: NodeId, { type, payload }: Frame): void {
    const isAny = type === PeerFrameType.anyEntriesRequest;
    if (this.#shard.failedEntry !== undefined && type !== PeerFrameType.entriesRequest && !isAny) {
      if (type === PeerFrameType.raft) this.#receiveWhileHalted(from, payload);
      return;
    }
    switch (type) {
      case PeerFrameType.raft:
        return this.#receiveRaft(from, payload);
      case PeerFrameType.join:
        return this.#receiveJoin(from, decodeReplicaFrame(payload));
      case PeerFrameType.stale:
        return this.#receiveStale(decodeReplicaFrame(payload));
      case PeerFrameType.forgot: {
        const { replica, term } = decodeTermRegression(payload);
        // A peer has seen this replica with a later term, so this node's disk was rolled back.
        if (replica !== this.#shard.replica) return;
        return this.#host.fail(new ForgottenTermError(this.#shard.id, term), this.#shard);
      }
      case PeerFrameType.notice:
        return this.#receiveNotice(from, decodeReplicaNotice(payload));
      case PeerFrameType.snapshotBegin: {
        const begin = decodeSnapshotBegin(payload);
        if (this.#isForUs(from, begin.message)) this.#receiver.begin(from, begin);
        return;
      }
      case PeerFrameType.snapshotChunk:
        return this.#receiver.chunk(from, decodeSnapshotChunk(payload));
      case PeerFrameType.snapshotAck:
        return this.#sender.acknowledged(from, decodeSnapshotAck(payload));
      case PeerFrameType.snapshotAbort:
        return this.#sender.aborted(from, decodeSnapshotAbort(payload));
      case PeerFrameType.entriesRequest:
      case PeerFrameType.anyEntriesRequest:
        return this.#shard.repair.exchange.requested(from, decodeEntriesRequest(payload), isAny);
      case PeerFrameType.anyEntriesResponse:
        return this.#shard.repair.exchange.responded(from, decodeEntriesResponse(payload), true);
      case PeerFrameType.entriesResponse:
        return this.#shard.repair.exchange.responded(from, decodeEntriesResponse(payload));
      default:
        throw new MalformedFrameError(`A peer sent a frame of unknown type ${type}`);
    }
  }

  /** Call when the outgoing stream to a peer breaks. The latest frames may have been lost. */
  sendingLost(to: NodeId): void {
    this.#sender.lost(to);
    this.#shard.repair.exchange.lost(to);
    this.comparison.invalidate();
    for (const replica of members(this.#raft.configuration)) {
      if (nodeOf(replica) === to) this.#logCheck.forget(replica);
    }
    this.#reportUnreachable(to);
  }

  /** Call when a frame for a peer was dropped, so that Raft resends what the peer lacks. */
  dropped(to: NodeId): void {
    this.#reportUnreachable(to);
  }

  /**
   * Call when the incoming stream from a peer breaks. Aborts snapshot transfers with the peer, and
   * starts an election if it was the leader.
   */
  receivingLost(from: NodeId): void {
    this.#sender.lost(from);
    this.#receiver.lost(from);
    this.#shard.repair.exchange.lost(from);
    this.stopped(from);
  }

  /**
   * Call when a peer's replica is unreachable or halted. Starts an election if it was the leader.
   */
  stopped(node: NodeId): void {
    const shard = this.#shard;
    if (shard.failedEntry === undefined) shard.leaderSearch.disconnected(node);
    else if (shard.leader === node) shard.followWhileHalted(0);
  }

  /**
   * Tells Raft that a peer is alive while a large frame from it delays its heartbeats and
   * responses.
   */
  receiving(from: NodeId): void {
    const replica = this.#replicaOf(from);
    if (replica === undefined || this.#shard.isClosed) return;
    this.#shard.raftClock.catchUp();
    this.#raft.reportReceiving(replica);
  }

  /**
   * Tells Raft that a follower is alive while a large frame to it delays the heartbeats behind it.
   */
  taking(to: NodeId): void {
    const replica = this.#replicaOf(to);
    if (replica !== undefined && !this.#shard.isClosed) this.#raft.reportFollowerReceiving(replica);
  }

  /** A peer is unresponsive. Wakes a quiesced shard, so that Raft detects a failure. */
  silent(to: NodeId): void {
    if (this.#replicaOf(to) !== undefined) this.#shard.unquiesce();
  }

  close(): void {
    this.#isClosed = true;
    this.#sender.close();
    this.#receiver.close();
  }

  #replicaOf(node: NodeId): ReplicaId | undefined {
    return members(this.#raft.configuration).find((replica) => nodeOf(replica) === node);
  }

  #reportUnreachable(node: NodeId): void {
    this.#shard.enter(() => {
      for (const replica of members(this.#raft.configuration)) {
        if (nodeOf(replica) === node) this.#raft.reportUnreachable(replica);
      }
    });
  }

  #receiveWhileHalted(from: NodeId, payload: Uint8Array): void {
    const kind = decodeRaftMessage(payload).message.kind;
    if (kind === "heartbeat" || kind === "appendRequest") this.#shard.followWhileHalted(from);
  }

  #receiveRaft(from: NodeId, payload: Uint8Array): void {
    const { message, records } = decodeRaftMessage(payload);
    if (!this.#isForUs(from, message)) {
      // `flowmq log skip` renames all replicas, so one that missed it uses their former IDs. Only
      // a leader proves that a majority has made the repair.
      if (message.kind === "preVoteRequest" && this.#shard.hasBegunTerm) {
        this.#notifyIfStale(from, message.from);
      }
      return this.#noteIfUnrepaired(from, message);
    }
    if (this.#unrepaired.size > 0) this.#unrepaired.delete(from);
    if (message.kind === "installSnapshot") {
      throw new MalformedFrameError("Received a snapshot message without its state");
    }
    if (message.kind === "preVoteRequest" && this.#notifyIfStale(from, message.from)) return;
    this.terms.record(message);
    if (message.kind === "appendResponse") this.#logCheck.acknowledged(message);
    if (message.kind !== "appendRequest") return this.#shard.step(message);
    const checksum = previousChecksumOf(payload);
    if (records.length === 0) return this.#receiveAppend(message, checksum);
    // Drop the entries as if they were lost in transit. The leader resends them.
    if (this.#abstains(message.commit, records.length)) return;
    this.#receiveAppend({ ...message, entries: decodeRecords(records) }, checksum);
  }

  /** While there is no leader: the nodes that `flowmq log skip` has separated this replica from. */
  get unrepairedPeers(): NodeId[] {
    return this.#shard.leader === 0 ? [...this.#unrepaired].sort((a, b) => a - b) : [];
  }

  /** Only a repair renames the sender and the recipient of a message by the same amount. */
  #noteIfUnrepaired(from: NodeId, message: Message): void {
    const { id: shard, replica, leader } = this.#shard;
    const renamedBy = replica - message.to;
    if (renamedBy <= 0 || leader !== 0 || this.#unrepaired.has(from)) return;
    if (!members(this.#raft.configuration).includes(message.from + renamedBy)) return;
    this.#unrepaired.add(from);
    this.#host.log.error(
      "This replica is isolated: flowmq log skip was run here, but not on a peer. If the shard " +
        "is halted, run the same command on the other nodes. If they still serve it, stop this " +
        `node, move shard-${shard} out of its data directory, and start it`,
      { shard, peer: from },
    );
  }

  #receiveAppend(message: AppendRequest, checksum: number): void {
    const shard = this.#shard;
    if (shard.isClosed) return;
    try {
      this.#logCheck.receiving(message);
      const index = this.#logCheck.conflictIn(message, checksum);
      if (index > 0) return this.#rejectConflict(message, index);
    } catch (error) {
      return shard.failOnCorruption(error);
    }
    shard.step(message);
  }

  /** @throws {DivergedLogError} Unless the leader can be stopped before it commits the entry. */
  #rejectConflict({ from: replica, term, commit }: AppendRequest, index: number): void {
    const { id, store } = this.#shard;
    // A leader that contradicts its own entries was resumed from a memory snapshot.
    const isResumed = this.#logCheck.sourceOf(store.term(index)!) === replica;
    if (!isResumed || commit >= index) throw new DivergedLogError(id, index);
    this.#host.send(nodeOf(replica), [encodeTermRegression(id, { replica, term })]);
  }

  #receiveCommit(from: NodeId, notice: ReplicaNotice<"committed">): void {
    const { id, leader, leading, replica } = this.#shard;
    const { term, lastIndex } = this.#raft;
    if (leading && notice.source === replica && notice.term === term && notice.index > lastIndex) {
      return this.#shard.failOnCorruption(new ForgottenEntriesError(id, notice.index, lastIndex));
    }
    // Once there is a leader, a commit that it lacks can no longer be saved by an election.
    if (leader === 0 || leader === from) this.#raft.reportCommit(notice);
  }

  #receiveNotice(from: NodeId, notice: ReplicaNotice | undefined): void {
    if (notice === undefined || this.#shard.isClosed) return;
    if ("replica" in notice && nodeOf(notice.replica) !== from) {
      throw new MalformedFrameError(`Node ${from} sent a notice for replica ${notice.replica}`);
    }
    switch (notice.kind) {
      case "committed":
        return this.#receiveCommit(from, notice);
      case "diverged":
        return this.#shard.incidents.record("lostEntries", notice.replica, notice.index);
      case "compare":
        return this.comparison.onRequest(from, notice);
      case "hash":
        return this.comparison.onResponse(from, notice);
    }
  }

  /**
   * Whether a message is addressed to this node's current replica.
   *
   * @throws {MalformedFrameError} If the sender or recipient is the wrong node.
   */
  #isForUs(from: NodeId, message: Message): boolean {
    const { nodeId } = this.#host;
    if (nodeOf(message.from) !== from || nodeOf(message.to) !== nodeId) {
      throw new MalformedFrameError(
        `Node ${nodeId} got a message for ${message.to} from ${message.from} via node ${from}`,
      );
    }
    return message.to === this.#shard.replica;
  }

  /**
   * Whether to drop appends, because the disk is almost full and the shard can commit without this
   * node.
   */
  #abstains(commit: number, recordsBytes: number): boolean {
    const { nodeId, disk, capacity, clock } = this.#host;
    if (!disk.isScarce(recordsBytes)) return false;
    const isBehind = commit > this.#shard.store.lastIndex();
    if (!capacity.canCommitWithout(this.#shard.configuration, nodeId, isBehind)) return false;
    return this.#abstention.mayAbstain(commit, isBehind, clock.monotonic());
  }

  /** Handles a new replica's request to join the group. */
  #receiveJoin(from: NodeId, replica: ReplicaId): void {
    if (nodeOf(replica) !== from) {
      throw new MalformedFrameError(
        `Node ${from} sent a join request for another node's replica ${replica}`,
      );
    }
    const { id: shard } = this.#shard;
    this.#host.joinRequested(shard, from);
    if (!this.#notifyIfStale(from, replica)) this.#shard.reconcilers.members.onJoinRequest(replica);
  }

  /**
   * If a node's replica has been replaced by a newer one, notifies that node and returns `true`.
   */
  #notifyIfStale(node: NodeId, replica: ReplicaId): boolean {
    const later = laterReplica(this.#raft.configuration, replica);
    if (later === 0) return false;
    this.#host.send(node, [encodeReplicaFrame("stale", this.#shard.id, later)]);
    return true;
  }

  /**
   * Handles a peer's notice that this node once had a newer replica, which means that its disk was
   * rolled back.
   */
  #receiveStale(later: ReplicaId): void {
    if (nodeOf(later) !== this.#host.nodeId) {
      throw new MalformedFrameError(
        `Replica ${later} does not belong to node ${this.#host.nodeId}`,
      );
    }
    if (later > this.#shard.replica) this.#host.replaced(this.#shard, later);
  }
}
