/**
 * Runs the shards of one thread: opens them, ticks them, forwards peer events to them, and closes
 * them.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import type { DataDirectory } from "../../../storage/mod.ts";
import type { NodeRuntime } from "../../../lib/runtime/runtime.ts";
import type { Frame, PeerState, ReplicaTerm } from "../../../lib/wire/mod.ts";
import { DEFAULT_LIMITS, DEFAULT_TIMINGS, type NodeConfig } from "../common/config.ts";
import { isSettled } from "../replication/replacement.ts";
import { mayLead } from "../replication/successor.ts";
import { JOIN_MS, Joining } from "./joining.ts";
import { Reminders } from "./reminders.ts";
import { ReplicaOpener } from "./replica_opener.ts";
import type { Rounds } from "../common/rounds.ts";
import type { Shard } from "./shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { ReplicaName } from "../common/replica_id.ts";

/** How often a leader with a nearly full or slow disk tries to transfer leadership. */
const SHED_LEADERSHIP_MS = 1_000;

/** How often cluster-wide facts are recorded in the logs. */
const CLUSTER_FACTS_MS = 1_000;

/** How often a changed commit index is written, without a sync. */
const NOTE_COMMIT_MS = 100;

/** An event on the connections to a peer. */
export type PeerEvent =
  /**
   * Frames can now be sent to the peer. This node's hello has been sent, but may not have arrived.
   */
  | "connected"
  /** Part of a frame has arrived. */
  | "receiving"
  /** The peer reports that it has received part of a frame. */
  | "taking"
  /** The peer has not responded to the last ping. */
  | "silent"
  /** The outgoing stream broke, so the latest frames may be lost. */
  | "sendingLost"
  /** The incoming stream broke. Nothing arrives until the peer redials. */
  | "receivingLost";

export interface RunnerHost extends Omit<ShardHost, "joinRequested"> {
  readonly directory: DataDirectory;
}

export class ShardRunner {
  readonly #config: NodeConfig;
  readonly #host: RunnerHost;
  readonly #opener: ReplicaOpener;
  readonly #joining: Joining;
  readonly #shards = new Map<number, Shard>();
  /** Shards that are open but not started. */
  readonly #waiting: Shard[] = [];
  readonly #reminders: Reminders;
  #sharesSyncs = false;

  constructor(config: NodeConfig, runtime: NodeRuntime, host: RunnerHost) {
    this.#config = config;
    this.#host = host;
    const joinRequested = (shard: number, node: NodeId) =>
      this.#joining.recordJoinRequest(shard, node);
    const shardHost: ShardHost = { ...host, joinRequested };
    const { directory } = host;
    this.#opener = new ReplicaOpener(config, runtime, directory, shardHost);
    this.#reminders = new Reminders((to, parts) => host.send(to, parts));
    this.#joining = new Joining({
      ...host,
      joined: (shard) => {
        shard.replicaRepair = undefined;
        host.directory.deleteDiscarded(shard.id).catch((error) => host.fail(error, shard));
      },
    });
  }

  /** The running shards. */
  list(): Iterable<Shard> {
    return this.#shards.values();
  }

  get(id: number): Shard | undefined {
    return this.#shards.get(id);
  }

  /**
   * Opens replicas without starting them. Returns each replica's initial term, by shard.
   *
   * @param sharing How many shards share the memory of the node.
   */
  async open(
    ids: Iterable<number>,
    isInitialMember: boolean,
    sharing: number,
  ): Promise<Map<number, ReplicaTerm>> {
    for (const id of ids) this.#waiting.push(await this.#opener.open(id, isInitialMember, sharing));
    return new Map(this.#waiting.map(({ id, replica, term }) => [id, { replica, term }]));
  }

  /** Starts the opened shards. */
  run(): void {
    const { directory } = this.#host;
    for (const shard of this.#waiting.splice(0)) {
      this.#shards.set(shard.id, shard);
      const hasJoined = isSettled(shard.configuration, shard.replica);
      if (!hasJoined || directory.hasDiscarded(shard.id)) this.#joining.add(shard);
      shard.start();
    }
  }

  /** Starts the timers and the shards. */
  start(rounds: Rounds): void {
    const { tickMs } = { ...DEFAULT_TIMINGS, ...this.#config.raft };
    rounds.every(tickMs, () => {
      for (const shard of this.list()) shard.tick();
      this.#shareSyncs();
    });
    rounds.every(CLUSTER_FACTS_MS, () => {
      for (const shard of this.list()) shard.clusterFacts.proposeChanges();
      for (const shard of this.list()) shard.peers.comparison.check();
    });
    rounds.every(NOTE_COMMIT_MS, () => {
      for (const shard of this.list()) shard.noteCommit();
    });
    rounds.every(SHED_LEADERSHIP_MS, () => this.#shedLeadership());
    rounds.every(JOIN_MS, () => this.#joining.check());
    this.run();
  }

  /**
   * Enables the journal once all shards serve or have halted. Until then, the version that wrote
   * the logs may still return, and may not read a journal.
   */
  #shareSyncs(): void {
    if (this.#sharesSyncs || this.#shards.size < 2) return;
    for (const { isServing, isClosed } of this.list()) if (!isServing && !isClosed) return;
    this.#sharesSyncs = true;
    this.#opener.shareSyncs();
  }

  /** How long all shards stay idle unless a request arrives. */
  get idleMs(): number {
    let idleMs = Infinity;
    for (const shard of this.list()) idleMs = Math.min(idleMs, shard.idleMs);
    return idleMs;
  }

  /** How many bytes the shards have accepted, and have yet to write. */
  get unwrittenBytes(): number {
    let bytes = 0;
    for (const { store, proposalBytes } of this.list()) bytes += store.pendingBytes + proposalBytes;
    return bytes;
  }

  /**
   * Passes a peer's frame to its shard. A frame for a shard that this node does not have yet is
   * dropped; the peer retries.
   *
   * @throws {MalformedFrameError} If it is not a valid shard frame.
   */
  receive(from: NodeId, frame: Frame): void {
    this.#shards.get(frame.shard)?.peers.receive(from, frame);
  }

  onPeerEvent(event: PeerEvent, node: NodeId): void {
    if (event === "connected") this.#reminders.remind(node);
    for (const { leaderSearch, peers } of this.list()) {
      if (event === "connected") {
        peers.shareCommit(node);
        leaderSearch.connected();
      } else {
        peers[event](node);
      }
    }
  }

  /** Checks a peer's node state for signs of a rolled-back disk: see `reminders.ts`. */
  onNodeState(from: NodeId, nodeState: PeerState): void {
    this.#reminders.onNodeState(from, nodeState, this.list());
    for (const { peers } of this.list()) peers.shareCommit(from);
    for (const id of nodeState.haltedShards ?? []) this.get(id)?.peers.stopped(from);
  }

  /** Deletes spare segments to free disk space. */
  releaseSpares(): void {
    for (const shard of this.list()) {
      try {
        shard.store.removeSpares();
      } catch (error) {
        this.#host.fail(error as Error, shard);
      }
    }
  }

  /**
   * If this node's disk is nearly full or too slow, transfers leadership to a node with free space.
   */
  #shedLeadership(): void {
    const { disk, capacity, members } = this.#host;
    for (const shard of this.list()) {
      if (disk.isLow || shard.writer.lagsBehind) {
        shard.transferLeadership((node) => capacity.hasSpace(node) && mayLead(members.list, node));
      }
    }
  }

  /** Transfers leadership, so that the other nodes continue without an election. */
  transferLeadership(): void {
    for (const shard of this.list()) shard.transferLeadership();
  }

  /** Discards the replica of a shard, so that no later start uses it. */
  discard(shard: ReplicaName): Promise<void> {
    return this.#opener.discard(shard);
  }

  /** Stops all leader work. */
  stopWork(): void {
    for (const shard of this.list()) shard.stopWork();
  }

  /**
   * Closes the shards once their writes are durable.
   *
   * @param isClean Whether the node stops without a failure, and may take last snapshots.
   */
  async close(isClean: boolean): Promise<void> {
    // A journal failure is already reported to each shard that it affects, so it is ignored here.
    await this.#opener.endSharing().catch(() => {});
    const { stopSnapshotSteps } = { ...DEFAULT_LIMITS, ...this.#config.limits };
    // The shards close concurrently, so that their time limits do not add up.
    const shards = [...this.list(), ...this.#waiting];
    await Promise.all(shards.map((shard) => shard.close(isClean ? stopSnapshotSteps : Infinity)));
  }
}
