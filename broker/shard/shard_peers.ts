/**
 * The traffic between a shard's replicas: Raft messages with log records, snapshots, and notices
 * about replaced replicas.
 *
 * @module
 */

import { type Entry, members, type Message, type NodeId, type Raft } from "../../raft/mod.ts";
import {
  decodeRecords,
  encodeRecords,
  ForgottenTermError,
  RecordEntry,
} from "../../storage/mod.ts";
import {
  decodeEntriesRequest,
  decodeEntriesResponse,
  decodeRaftMessage,
  decodeReplicaFrame,
  decodeSnapshotAbort,
  decodeSnapshotAck,
  decodeSnapshotBegin,
  decodeSnapshotChunk,
  decodeTermRegression,
  encodeRaftMessage,
  encodeReplicaFrame,
  type Frame,
  MalformedFrameError,
  PeerFrameType,
} from "../../wire/mod.ts";
import { Abstention } from "../replication/abstention.ts";
import { laterReplica } from "../replication/replacement.ts";
import { nodeOf, type ReplicaId } from "../common/replica_id.ts";
import type { Shard } from "./shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import { SnapshotReceiver } from "../snapshots/snapshot_receiver.ts";
import { SnapshotSender } from "../snapshots/snapshot_sender.ts";
import { TermMemory } from "../replication/term_memory.ts";

export class ShardPeers {
  /** The terms seen in messages from other replicas. */
  readonly terms = new TermMemory();
  readonly #shard: Shard;
  readonly #raft: Raft;
  readonly #host: ShardHost;
  readonly #abstention = new Abstention();
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;

  constructor(shard: Shard, raft: Raft, host: ShardHost, snapshotChunkBytes: number) {
    this.#shard = shard;
    this.#raft = raft;
    this.#host = host;
    this.#sender = new SnapshotSender(shard, host, snapshotChunkBytes);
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
    const head = encodeRaftMessage(this.#shard.id, message, recordsBytes);
    if (!this.#host.send(to, [head, ...records])) this.#reportUnreachable(to);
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
        return this.#shard.repair.exchange.requested(from, decodeEntriesRequest(payload));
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
    this.#shard.leaderSearch.disconnected(from);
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

  #receiveRaft(from: NodeId, payload: Uint8Array): void {
    const received = decodeRaftMessage(payload);
    if (received === undefined) return;
    const { message, records } = received;
    if (!this.#isForUs(from, message)) return;
    if (message.kind === "installSnapshot") {
      throw new MalformedFrameError("Received a snapshot message without its state");
    }
    if (message.kind === "preVoteRequest" && this.#notifyIfStale(from, message.from)) return;
    this.terms.record(message);
    if (message.kind !== "appendRequest" || records.length === 0) return this.#shard.step(message);
    // Drop the entries as if they were lost in transit. The leader resends them.
    if (this.#abstains(message.commit, records.length)) return;
    this.#shard.step({ ...message, entries: decodeRecords(records) });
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
