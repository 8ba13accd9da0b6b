/**
 * Runs the shards of one thread: opens them, lets time pass for them, tells them what becomes of the other nodes, and
 * closes them.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import type { DataDirectory } from "../../storage/mod.ts";
import type { NodeRuntime } from "../../runtime/runtime.ts";
import type { Frame, PeerStanding, ReplicaTerm } from "../../wire/mod.ts";
import { DEFAULT_TIMINGS, type NodeConfig } from "../common/config.ts";
import type { DiskSpace } from "../common/disk_space.ts";
import { isSettled } from "../replication/replacement.ts";
import { mayLead } from "../replication/successor.ts";
import { JOIN_MS, Joining } from "./joining.ts";
import type { PublishRoom } from "../cluster/publish_room.ts";
import { Reminders } from "./reminders.ts";
import { ReplicaOpener } from "./replica_opener.ts";
import type { Rounds } from "../common/rounds.ts";
import type { Shard } from "./shard.ts";
import type { ShardHost } from "../cluster/shard_host.ts";
import type { ReplicaName } from "../common/replica_id.ts";
import { hasFeature } from "../../queue/mod.ts";

/** How often a leader whose disk is nearly full, or too slow, tries to hand over, in milliseconds. */
const RELIEVE_MS = 1_000;

/** How often what all nodes agree on is put into the logs, in milliseconds. */
const AGREE_MS = 1_000;

/** What can become of the connections to another node. */
export type PeerEvent =
  /** Frames can be sent to it; this node's hello is on the way. */
  | "connected"
  /** A part of a frame has come. */
  | "receiving"
  /** The other node says that it has got a part of a frame. */
  | "taking"
  /** It has not answered the last ping yet. */
  | "silent"
  /** The stream to it broke: what was sent last may be lost. */
  | "sendingLost"
  /** The stream from it broke: nothing more comes until it dials again. */
  | "receivingLost";

/** The node, as the runner sees it. */
export interface RunnerHost extends Omit<ShardHost, "askedForVote"> {
  readonly directory: DataDirectory;
  readonly disk: DiskSpace;
  readonly room: PublishRoom;
}

/** The shards that run in this thread. */
export class ShardRunner {
  readonly #config: NodeConfig;
  readonly #host: RunnerHost;
  readonly #opener: ReplicaOpener;
  readonly #joining: Joining;
  readonly #shards = new Map<number, Shard>();
  /** Those that are open, and do not run yet. */
  readonly #waiting: Shard[] = [];
  readonly #reminders: Reminders;
  #sharesSyncs = false;

  constructor(config: NodeConfig, runtime: NodeRuntime, host: RunnerHost) {
    this.#config = config;
    this.#host = host;
    const askedForVote = (shard: number, node: NodeId) => this.#joining.noteAsked(shard, node);
    const shardHost: ShardHost = { ...host, askedForVote };
    const { directory, disk } = host;
    this.#opener = new ReplicaOpener(config, runtime, directory, shardHost, disk.whenFull);
    this.#reminders = new Reminders((to, parts) => host.send(to, parts));
    this.#joining = new Joining({
      clock: host.clock,
      log: host.log,
      members: host.members,
      send: (to, parts) => host.send(to, parts),
      joined: (shard) => {
        host.directory.discardLost(shard.id).catch((error) => host.fail(error, shard));
      },
      fail: (error, shard) => host.fail(error, shard),
    });
  }

  /** The shards that run. */
  list(): Iterable<Shard> {
    return this.#shards.values();
  }

  /** A shard that runs here. */
  get(id: number): Shard | undefined {
    return this.#shards.get(id);
  }

  /**
   * Opens the replicas of some shards, which do not run yet. Returns by shard what each knew.
   *
   * @param sharing How many shards share the memory of the node.
   */
  async open(
    ids: Iterable<number>,
    isFounder: boolean,
    sharing: number,
  ): Promise<Map<number, ReplicaTerm>> {
    for (const id of ids) this.#waiting.push(await this.#opener.open(id, isFounder, sharing));
    return new Map(this.#waiting.map(({ id, replica, term }) => [id, { replica, term }]));
  }

  /** Lets the shards run that are open. */
  run(): void {
    const { directory } = this.#host;
    for (const shard of this.#waiting.splice(0)) {
      this.#shards.set(shard.id, shard);
      const hasPlace = isSettled(shard.configuration, shard.replica);
      if (!hasPlace || directory.hasLost(shard.id)) this.#joining.add(shard);
      shard.start();
    }
  }

  /** Lets time pass from now on, and the shards run. */
  start(rounds: Rounds): void {
    const { tickMs } = { ...DEFAULT_TIMINGS, ...this.#config.raft };
    rounds.every(tickMs, () => {
      for (const shard of this.list()) shard.tick();
      this.#shareSyncs();
    });
    rounds.every(AGREE_MS, () => {
      for (const shard of this.list()) shard.agreements.note();
    });
    rounds.every(RELIEVE_MS, () => this.#relieve());
    rounds.every(JOIN_MS, () => this.#joining.check());
    this.run();
  }

  /** Version 0.1.0 knows no journal. It does not open the logs any more that have feature level 1. */
  #shareSyncs(): void {
    if (this.#sharesSyncs || this.#shards.size < 2) return;
    for (const { machine } of this.list()) if (!hasFeature(machine.level, "sharedSyncs")) return;
    this.#sharesSyncs = true;
    this.#opener.shareSyncs();
  }

  /** How long the shards have nothing to do unless somebody asks for something, in milliseconds. */
  get restMs(): number {
    let restMs = Infinity;
    for (const shard of this.list()) restMs = Math.min(restMs, shard.restMs);
    return restMs;
  }

  /** How many bytes the shards have yet to write. */
  get unwrittenBytes(): number {
    let bytes = 0;
    for (const { store } of this.list()) bytes += store.pendingBytes;
    return bytes;
  }

  /**
   * Takes a frame of another node about a shard. That node may have a new shard first: what it says is repeated.
   *
   * @throws {MalformedFrameError} If it is none.
   */
  receive(from: NodeId, frame: Frame): void {
    this.#shards.get(frame.shard)?.peers.receive(from, frame);
  }

  /** Something has become of the connections to another node. */
  notice(event: PeerEvent, node: NodeId): void {
    if (event === "connected") this.#reminders.remind(node);
    for (const { leaderSearch, peers } of this.list()) {
      if (event === "connected") leaderSearch.connected();
      else peers[event](node);
    }
  }

  /** Another node has told its standing. */
  heard(from: NodeId, standing: PeerStanding): void {
    this.#reminders.heard(from, standing, this.list());
  }

  /** The disk is nearly full: gives back what is only kept to be written again. */
  giveBackSpares(): void {
    for (const shard of this.list()) {
      try {
        shard.store.giveBackSpares();
      } catch (error) {
        this.#host.fail(error as Error, shard);
      }
    }
  }

  /** If this node's disk has hardly any room, or is too slow for what it leads, lets a node lead that has room. */
  #relieve(): void {
    const { disk, room, members } = this.#host;
    for (const shard of this.list()) {
      if (disk.isLow || shard.writer.lagsBehind) {
        shard.handOver((node) => room.hasRoom(node) && mayLead(members.list, node));
      }
    }
  }

  /** Gives leadership away, so that the others need no election to go on. */
  handOver(): void {
    for (const shard of this.list()) shard.handOver();
  }

  /** Gives up the replica of a shard: no later start will use it. */
  giveUp(shard: ReplicaName): Promise<void> {
    return this.#opener.giveUp(shard);
  }

  /** Ends all that this node does as a leader. */
  stopWork(): void {
    for (const shard of this.list()) shard.stopWork();
  }

  /** Closes the shards once their disk has taken everything. */
  async close(): Promise<void> {
    // If that fails, each shard hears of it that needed it.
    await this.#opener.endSharing().catch(() => {});
    for (const shard of [...this.list(), ...this.#waiting]) await shard.close();
  }
}
