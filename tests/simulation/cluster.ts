/**
 * The nodes of a simulated cluster: real brokers on simulated machines. They can be killed or
 * paused, and can lose power or disks.
 *
 * @module
 */

import {
  type NodeConfig,
  type RaftTimings,
  RaftTrace,
  RestartError,
  type RunningNode,
  type ShardLimits,
  startNode,
} from "../../server/broker/mod.ts";
import { joinCluster } from "../../server/broker/node/join.ts";
import { DuplicateNodeError } from "../../server/broker/peers/duplicates.ts";
import { inspectExcluded, undoRecovery } from "../../server/broker/recovery/undo_recovery.ts";
import { INCIDENT_LOG_MESSAGES } from "../../server/broker/replication/incidents.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import type { Address, NodeRuntime } from "../../lib/runtime/runtime.ts";
import {
  type AdminRequest,
  clusterIdOf,
  type StorageLimits,
} from "../../server/broker/common/config.ts";
import type { ShardObserver } from "../../server/broker/common/observer.ts";
import type { Shard } from "../../server/broker/shard/shard.ts";
import { runShardThread } from "../../server/broker/threads/shard_thread.ts";
import {
  CorruptFileError,
  type DataDirectoryMeta,
  LeftOutNodeError,
  readMeta,
} from "../../storage/mod.ts";
import { RemovedNodeError } from "../../storage/files/errors.ts";
import { isJournal } from "../../storage/log/journal_recovery.ts";
import type { Logger } from "../../server/broker/common/logger.ts";
import { hashToken } from "../../lib/wire/mod.ts";
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import type { DiskCounts } from "../../lib/runtime/memory/disk_state.ts";
import { damage, type DiskLocation, isDurable, pickDurableByte } from "./world/disk_rot.ts";
import { BoundsChecker } from "./checkers/bounds_checker.ts";
import { Network } from "./world/network.ts";
import { PagedReadChecker } from "./checkers/paged_read_checker.ts";
import { QueueChecker } from "./checkers/queue_checker.ts";
import { RaftChecker } from "./checkers/raft_checker.ts";
import { Random } from "./world/random.ts";
import { TimeChecker } from "./checkers/time_checker.ts";
import { startThread } from "./world/threads.ts";
import { Machine, type Process, type World } from "./world/world.ts";

/** The configuration of a simulated cluster. */
export interface ClusterSettings {
  readonly nodes: number;
  /** The initial number of shards. */
  readonly shards: number;
  /** The final number of shards. @default {no more} */
  readonly shardsLater?: number;
  /** Threads per node. @default {1} */
  readonly threads?: number;
  readonly storage: StorageLimits;
  readonly raft: Partial<RaftTimings>;
  readonly limits: Partial<ShardLimits>;
  /** Disk space kept free. @default {a few messages} */
  readonly diskReserveBytes?: number;
  /** @default {1 GiB} */
  readonly memoryLimitBytes?: number;
  /** Whether clients and nodes must authenticate. @default {false} */
  readonly isSecured?: boolean;
  /** Whether nodes authenticate, so that a test can add the first user. @default {isSecured} */
  readonly hasPeerSecret?: boolean;
  /** Whether a checker reads every replica's log out of order. @default {false} */
  readonly probesLogs?: boolean;
  /**
   * Whether the queue model follows the log. It identifies messages by their bodies, so it cannot
   * follow a front end that publishes one body to several queues. @default {true}
   */
  readonly hasQueueModel?: boolean;
  /** Whether the test plants an exception in the state machine. @default {false} */
  readonly allowsHalts?: boolean;
  /** Opens further ports each time a node has started. */
  readonly onStarted?: (node: RunningNode, runtime: NodeRuntime, log: Logger) => void;
}

/** The token of the first admin in a secured cluster. */
export const ADMIN_TOKEN = "admin";

/** Maximum number of shards per cluster. */
export const SHARDS_MAX = 6;

const CLIENT_PORT = 7400;
const PEER_PORT = 7402;
/** Disk space that nodes keep free: enough for a few messages. */
const DISK_RESERVE_BYTES = 3_000;

const DATA_DIRECTORY = "data";

/** Selects the random number stream for nodes that are added later. */
const LATER_NODES = 1;
/** Selects the random number stream for the reads of `PagedReadChecker`. */
const LOG_PROBES = 4;

/** A simulated machine with its disk and its broker process. */
export class SimulatedNode {
  readonly id: number;
  readonly machine: Machine;
  readonly #cluster: SimulatedCluster;
  readonly #random: Random;
  #incarnations = 0;
  /** Its disk has been damaged, or was replaced. */
  isForgetful = false;
  /** Its disk was rolled back to an older state. */
  isRolledBack = false;
  /** Its process has reached its memory limit. */
  isMemoryFull = false;
  /** Its removal has been requested. */
  isLeaving = false;
  /** It has exited because it was removed from the cluster. */
  isGone = false;
  /** It will never start again. */
  isDead = false;
  /** Whether it is an initial member. */
  readonly #isInitialMember: boolean;
  /** The broker has started at least once, so it is a cluster member. */
  hasRun = false;
  /** The hash of a new admin token that an operator has placed on the machine. */
  newAdminHash: string | undefined;
  /** The disk's counts of failed syncs and disk-full errors when the current process started. */
  #failedSyncs = 0;
  #refusedWrites = 0;
  #process: Process | undefined;
  #running: RunningNode | undefined;
  disk: SimulatedDisk;
  /** Whether a bit is due to rot in the next page that its broker reads. */
  rotsNextPage = false;

  constructor(cluster: SimulatedCluster, id: number, random: Random) {
    const { world, network } = cluster;
    this.id = id;
    this.#isInitialMember = id <= cluster.settings.nodes;
    this.#cluster = cluster;
    this.#random = random;
    const wallOffsetMs = random.between(-50, 50);
    this.machine = new Machine(world, `10.0.0.${id}`, wallOffsetMs, random.between(0.99, 1.01));
    network.add(this.machine);
    this.disk = this.#newDisk();
  }

  /** Whether it is started with `--hold-upgrade`. */
  holdsUpgrade = false;
  /** See `NodeConfig`. */
  heldLevel: number | undefined;
  /**
   * Whether it is started with the initial members in `--cluster` even after a disk replacement.
   */
  keepsFirstCluster = false;
  /** The `--cluster` of its last start. */
  #startedWith: NodeConfig["cluster"] = [];
  /**
   * The cluster id that the flags of its last start imply. It uses that id if its disk is empty.
   */
  #assumedClusterId: string | undefined;
  /** The nodes that an operator has added to its `--cluster`. */
  readonly #introduced = new Set<SimulatedNode>();
  /** How long it waits for an existing cluster when its disk is empty, in milliseconds. */
  bootstrapDelayMs = 0;
  /** A graceful shutdown has begun. */
  isStopping = false;
  /**
   * Whether its machine is running a mistakenly recovered copy of it (see `mistaken_recovery.ts`).
   * It cannot start meanwhile.
   */
  isRecovered = false;

  #newDisk(): SimulatedDisk {
    return new SimulatedDisk({
      clock: {
        setTimeout: (callback, ms) => this.#process!.clock.setTimeout(callback, ms),
      },
      random: this.#random.fork().next,
      syncMsMin: 0.2,
      syncMsMax: 2,
    });
  }

  /** Whether it has left the cluster permanently. */
  get hasLeft(): boolean {
    return this.isGone || this.isDead;
  }

  /**
   * Whether no node can tell it that it was removed, for example because all it knows have left.
   */
  get isForgotten(): boolean {
    const { nodes, settings } = this.#cluster;
    // A removal notice is signed with the cluster id.
    const cannotVerify = settings.isSecured === true && this.#isBlank &&
      nodes.every(({ meta }) => meta?.clusterId !== this.#assumedClusterId);
    if (cannotVerify) return true;
    // A removed node with an empty disk is recognized only by its address in an initial member's
    // --cluster.
    const isThis = ({ id, peerAddress }: NodeConfig["cluster"][number]): boolean =>
      id === this.id && peerAddress.hostname === this.machine.name;
    const known = this.meta?.members?.nodes ??
      this.#told.filter((node) => node.#isInitialMember && node.#startedWith.some(isThis));
    return known.every(({ id }) => id === this.id || nodes[id - 1]!.hasLeft);
  }

  /**
   * An initial member without data is known only by its address. If no peer has that, this restarts
   * one with the address in `--cluster`, as the manual tells an operator to. Returns whether it
   * did.
   */
  introduce(): boolean {
    const isWaiting = this.#isInitialMember && this.isForgetful && this.alive && !this.isLeaving;
    if (!isWaiting || !this.#isBlank) return false;
    const peers = this.#cluster.nodes.filter((node) =>
      node.alive && !node.isLeaving && node.meta?.members !== undefined
    );
    const address = formatAddress(this.peerAddress);
    const knowsAddress = (peer: SimulatedNode): boolean =>
      peer.meta!.members!.nodes.some((one) => one.id === this.id && one.peerAddress === address) ||
      peer.#startedWith.some((one) =>
        one.id === this.id && formatAddress(one.peerAddress) === address
      );
    const peer = peers.at(-1);
    if (peer === undefined || peers.some(knowsAddress)) return false;
    this.#cluster.world.note(`OPERATOR node ${peer.id} gets the address of node ${this.id}`);
    peer.#introduced.add(this);
    peer.kill();
    peer.start();
    return true;
  }

  /** Whether its process runs, paused or not. */
  get alive(): boolean {
    return this.#process !== undefined;
  }

  get paused(): boolean {
    return this.#process?.paused ?? false;
  }

  /** The broker, once it has started. */
  get running(): RunningNode | undefined {
    return this.#running;
  }

  /**
   * Starts the broker.
   *
   * @param shards The configured number of shards, which matters only for a new cluster.
   */
  start(shards?: number): void {
    if (this.#process !== undefined || this.isDead || this.isRecovered) return;
    const { world, network, settings } = this.#cluster;
    this.machine.poweredOn = true;
    network.poweredOn();
    world.note(`node ${this.id} starts`);
    const random = this.#random.fork();
    this.#incarnations++;
    world.counters.add("disk: journals at startup", this.journalCount);
    this.#failedSyncs = this.disk.counts.failedSyncs;
    this.#refusedWrites = this.disk.counts.fullErrors;
    const process = this.machine.spawn(`node ${this.id}`, random.fork());
    this.#process = process;
    const { memoryLimitBytes = 2 ** 30 } = settings;
    const runtime: NodeRuntime = {
      clock: process.clock,
      dialer: network.dialer(process),
      random: random.next,
      secureRandom: (length) => Uint8Array.from({ length }, () => random.next() * 256),
      listen: (address) => network.listen(process, address),
      files: this.disk,
      processId: this.#incarnations,
      memoryBytes: () => this.isMemoryFull ? memoryLimitBytes : 0,
      memoryBytesMax: memoryLimitBytes,
      giveBackMemory: () => world.counters.add("memory: released by an idle node"),
      startThread: () => startThread(process, (port) => runShardThread(port, runtime, observer)),
    };
    const observer = this.#cluster.observer(this.id);
    this.#startedWith = this.#told.map(({ id, peerAddress }) => ({ id, peerAddress }));
    const shardCount = shards ?? this.#shardsSaid(random);
    this.#assumedClusterId = clusterIdOf(this.#startedWith, shardCount);
    const config: NodeConfig = {
      nodeId: this.id,
      cluster: this.#startedWith,
      dataDirectory: DATA_DIRECTORY,
      listen: { hostname: this.machine.name, port: CLIENT_PORT },
      peerListen: { hostname: this.machine.name, port: PEER_PORT },
      // The simulated network has no TLS.
      insecure: true,
      shards: shardCount,
      threads: this.#threads(random),
      storage: settings.storage,
      raft: settings.raft,
      limits: settings.limits,
      diskReserveBytes: settings.diskReserveBytes ?? DISK_RESERVE_BYTES,
      ...(settings.isSecured && { adminTokenHash: hashToken(ADMIN_TOKEN) }),
      ...((settings.hasPeerSecret ?? settings.isSecured) && { peerSecret: "secret" }),
      holdsUpgrade: this.holdsUpgrade,
      ...(this.heldLevel !== undefined && { heldLevel: this.heldLevel }),
      bootstrapDelayMs: this.bootstrapDelayMs,
      adminRequest: () => this.#adminRequest,
      log: traceLogger(world, this.id),
      observer,
    };
    const prepared = this.#cluster.wasSplit && this.meta?.split?.isStopped
      ? undoRecovery(runtime, inspectExcluded(this.disk, DATA_DIRECTORY))
      : this.#isInitialMember
      ? Promise.resolve()
      : this.#join(runtime);
    prepared.then(() => startNode(config, runtime)).then((running) => {
      if (this.#process !== process) return;
      this.#running = running;
      this.hasRun = true;
      settings.onStarted?.(running, runtime, config.log!);
      void running.failed.then((error) => this.#failed(process, error));
    }, (error) => {
      const isOutdated = config.cluster.some(({ id, peerAddress }) => {
        return peerAddress.hostname !== this.#cluster.nodes[id - 1]!.machine.name;
      });
      if (this.#process !== process || !(error instanceof DuplicateNodeError && isOutdated)) {
        return this.#failed(process, error);
      }
      // Addresses were swapped during the start, so the node looks like a copy. The operator
      // follows the error's advice.
      world.note(`node ${this.id} starts again with a corrected --cluster`);
      this.kill();
      this.start();
    });
  }

  /** The metadata of its data directory, or `undefined` if that is damaged or missing. */
  get meta(): DataDirectoryMeta | undefined {
    if (!this.disk.exists(DATA_DIRECTORY)) return undefined;
    try {
      return readMeta(this.disk, DATA_DIRECTORY);
    } catch (error) {
      if (error instanceof CorruptFileError) return undefined;
      throw error;
    }
  }

  /** Whether its disk has no readable cluster id. */
  get #isBlank(): boolean {
    return (this.meta?.clusterId ?? null) === null;
  }

  /**
   * The nodes to list in its `--cluster`: usually the initial members, or the current members if
   * its disk is empty. A node that joined later lists only itself, unless others were introduced.
   */
  get #told(): SimulatedNode[] {
    const { nodes } = this.#cluster;
    if (!this.#isInitialMember) return [this, ...this.#introduced];
    const initialMembers = nodes.filter((node) => node.#isInitialMember);
    if (this.keepsFirstCluster) return initialMembers;
    if (nodes.length === initialMembers.length || !this.#isBlank) return initialMembers;
    return nodes.filter((node) => node === this || node.hasRun && !node.hasLeft);
  }

  /** Joins the cluster to obtain a node id, unless its disk already belongs to the cluster. */
  async #join(runtime: NodeRuntime): Promise<void> {
    const { world, nodes, settings } = this.#cluster;
    if (!this.#isBlank) return;
    const members = nodes.filter((node) => node !== this && !node.hasLeft);
    await joinCluster({
      dataDirectory: DATA_DIRECTORY,
      members: members.map(({ machine }) => ({ hostname: machine.name, port: CLIENT_PORT })),
      peerAddress: this.peerAddress,
      ...(settings.isSecured === true ? { login: ADMIN_TOKEN } : {}),
      log: traceLogger(world, this.id),
    }, runtime);
    const { nodeId } = this.meta!;
    if (nodeId !== this.id) {
      world.violated("node ids are assigned in order", `node ${this.id} got id ${nodeId}`);
    }
    world.counters.add("members: nodes joined");
  }

  get peerAddress(): Address {
    return { hostname: this.machine.name, port: PEER_PORT };
  }

  get #adminRequest(): AdminRequest | undefined {
    const tokenHash = this.newAdminHash;
    if (tokenHash === undefined) return undefined;
    return {
      tokenHash,
      done: () => {
        this.newAdminHash = undefined;
        return Promise.resolve();
      },
    };
  }

  /** Number of journals: one for each thread whose shards have shared syncs. */
  get journalCount(): number {
    if (!this.disk.exists(DATA_DIRECTORY)) return 0;
    return this.disk.list(DATA_DIRECTORY).filter(({ name }) => isJournal(name)).length;
  }

  /** Draws a thread count, usually the same as on the other nodes. */
  #threads(random: Random): number {
    const { threads = 1, shards } = this.#cluster.settings;
    return threads > 1 && random.chance(0.2) ? random.integer(1, shards + 1) : threads;
  }

  /**
   * The shard count to configure. Once any node has run, it is sometimes random, because an
   * existing cluster must ignore it.
   */
  #shardsSaid(random: Random): number {
    const { nodes, settings: { shards } } = this.#cluster;
    const isNew = nodes.every(({ hasRun }) => !hasRun);
    return isNew || random.chance(0.7) ? shards : random.integer(1, SHARDS_MAX);
  }

  /** Kills the process. The machine keeps running. */
  kill(): void {
    // After a failed sync, the page cache has data that the disk lacks, so reboot the machine to
    // discard it.
    if (this.disk.counts.failedSyncs > this.#failedSyncs) return this.losePower();
    this.#end("killed");
    this.disk = this.disk.kill();
  }

  /** Cuts the machine's power. */
  losePower(): void {
    this.machine.poweredOn = false;
    this.#end("powerLost");
    this.disk = this.disk.crash();
  }

  /** Destroys the machine and its data permanently. */
  destroy(): void {
    if (this.alive) this.losePower();
    this.isDead = true;
    this.#cluster.world.counters.add("members: machines lost permanently");
  }

  /** The machine comes back with an empty disk. */
  replaceDisk(): void {
    if (this.alive) this.losePower();
    this.disk = this.#newDisk();
    this.isForgetful = true;
  }

  /** Damages synced data, and returns how and where, or `undefined` if nothing is synced yet. */
  rot(random: Random): string | undefined {
    const place = pickDurableByte(this.disk, DATA_DIRECTORY, this.id % 2 === 0 ? "b" : "a", random);
    if (place === undefined) return undefined;
    this.isForgetful = true;
    return `${damage(this.disk, place, random.below(8))} in ${place.path} at ${place.offset}`;
  }

  /** Flips a bit in a page that the broker has just read, if one is due. Returns whether it did. */
  rotPage(place: DiskLocation): boolean {
    if (!this.rotsNextPage || !isDurable(this.disk, DATA_DIRECTORY, place)) return false;
    this.rotsNextPage = false;
    this.isForgetful = true;
    this.#cluster.world.note(`a bit rots on node ${this.id}: ${place.path} at ${place.offset}`);
    this.disk.flipBit(place.path, place.offset, 0);
    return true;
  }

  /** Stops the broker gracefully. */
  stop(): void {
    const process = this.#process;
    const running = this.#running;
    if (process === undefined || running === undefined) return;
    this.isStopping = true;
    running.stop().then(() => {
      if (this.#process === process) this.kill();
    }, (error) => this.#failed(process, error));
  }

  pause(): void {
    this.#process?.pause();
  }

  resume(): void {
    this.#process?.resume();
  }

  #end(cause: "killed" | "powerLost"): void {
    this.#process?.die(cause);
    this.#cluster.raftChecker.ended(this.id);
    this.#process = undefined;
    this.#running = undefined;
    this.isStopping = false;
  }

  /**
   * Handles a broker that exited by itself. That is a violation unless a disk fault, its removal or
   * a mistaken recovery explains it.
   */
  #failed(process: Process, error: Error): void {
    if (this.#process !== process) return;
    const { world } = this.#cluster;
    const { failedSyncs, fullErrors } = this.disk.counts;
    if (error instanceof LeftOutNodeError && this.#cluster.wasSplit) {
      world.note(`node ${this.id} is left out, and starts again after recover --undo`);
      world.counters.add("recovery: nodes left out");
      this.kill();
      return this.start();
    }
    if (error instanceof RemovedNodeError && this.isLeaving) {
      world.note(`node ${this.id} is gone`);
      if (!this.isGone) world.counters.add("members: nodes gone");
      this.isGone = true;
      return this.kill();
    }
    if (error instanceof RestartError && this.isForgetful) {
      world.note(`node ${this.id} starts again: ${error.message}`);
      world.counters.add("replica: found lost while running");
      this.kill();
      return this.start();
    }
    if (failedSyncs === this.#failedSyncs && fullErrors === this.#refusedWrites) {
      world.violated("nodes do not fail without a fault", `node ${this.id}: ${error.stack}`);
      return;
    }
    world.note(`node ${this.id} ends itself: ${error.message}`);
    world.counters.add("fault: node exited");
    this.losePower();
  }
}

/** All nodes, and the checkers that watch them. */
export class SimulatedCluster {
  readonly world: World;
  readonly network: Network;
  readonly settings: ClusterSettings;
  readonly nodes: SimulatedNode[] = [];
  readonly raftChecker: RaftChecker;
  readonly queueChecker: QueueChecker;
  readonly boundsChecker: BoundsChecker;
  readonly timeChecker: TimeChecker;
  readonly #pagedReadChecker: PagedReadChecker;
  /** Whether a mistaken recovery has happened. */
  wasSplit = false;
  /** The random source for nodes that are added later. */
  readonly #random: Random;

  constructor(world: World, settings: ClusterSettings, random: Random) {
    this.world = world;
    this.#random = new Random(world.seed, LATER_NODES);
    this.settings = settings;
    this.network = new Network(world, random.fork(), PEER_PORT);
    const ids = Array.from({ length: settings.nodes }, (_, i) => i + 1);
    for (const id of ids) this.nodes.push(new SimulatedNode(this, id, random.fork()));
    this.raftChecker = new RaftChecker(world, settings.shards, ids);
    this.queueChecker = new QueueChecker(world, SHARDS_MAX);
    this.boundsChecker = new BoundsChecker(world, settings);
    this.timeChecker = new TimeChecker(world, settings.nodes);
    const probes = settings.probesLogs ? new Random(world.seed, LOG_PROBES) : undefined;
    this.#pagedReadChecker = new PagedReadChecker(world, probes);
  }

  /** Adds a machine, whose node joins the cluster when it starts. */
  addNode(): SimulatedNode {
    const node = new SimulatedNode(this, this.nodes.length + 1, this.#random.fork());
    this.nodes.push(node);
    this.raftChecker.addNode(node.id);
    return node;
  }

  /** The addresses that clients connect to. */
  get servers(): string[] {
    return this.nodes.filter(({ id, hasRun, hasLeft }) =>
      !hasLeft && (hasRun || id <= this.settings.nodes)
    ).map(({ machine }) => `${machine.name}:${CLIENT_PORT}`);
  }

  /** The nodes that consider themselves the leader of a shard. */
  get leaders(): SimulatedNode[] {
    return this.nodes.filter(({ id, alive }) => alive && this.raftChecker.leads(id));
  }

  /** Returns an observer that reports a node's actions to the checkers, from its next start on. */
  observer(node: number): ShardObserver {
    const { raftChecker, queueChecker, boundsChecker, timeChecker, world, nodes } = this;
    const pagedReadChecker = this.#pagedReadChecker;
    const { hasQueueModel = true, allowsHalts = false } = this.settings;
    const trace = world.raftTrace && new RaftTrace(() => world.nowMs, world.raftTrace);
    return {
      halted(_shard, error) {
        // Stops the node, which fails the simulation.
        if (!allowsHalts) throw error.cause;
      },
      opened(shard: Shard) {
        trace?.opened(shard);
        pagedReadChecker.opened(nodes[node - 1]!, shard);
        raftChecker.opened(node, shard, nodes[node - 1]!);
        queueChecker.stepped(node, shard, raftChecker.appliedBy(node, shard.id));
      },
      received(shard: Shard, message) {
        trace?.received(shard, message);
        raftChecker.received(node, shard, message);
      },
      ready(shard: Shard, ready) {
        trace?.ready(shard, ready);
        raftChecker.ready(node, shard, ready);
        boundsChecker.ready(node, shard, ready);
        timeChecker.ready(node, shard, ready);
        if (hasQueueModel) queueChecker.leases.ready(shard, ready);
        pagedReadChecker.ready(nodes[node - 1]!, shard, ready);
      },
      durable(shard: Shard, ready) {
        trace?.durable(shard, ready);
        raftChecker.durable(node, shard, ready);
        pagedReadChecker.durable(nodes[node - 1]!, shard);
      },
      snapshotTaken: (shard: Shard, index) => raftChecker.snapshotTaken(node, shard, index),
      compacted: (shard: Shard, firstIndex) => raftChecker.compacted(node, shard, firstIndex),
      rewritten: (shard: Shard, done) => raftChecker.rewritten(node, shard, done),
      restored(shard: Shard, index) {
        raftChecker.restored(node, shard, index);
        queueChecker.stepped(node, shard, index);
      },
      applied(shard: Shard, entry, reply) {
        trace?.applied(shard, entry);
        if (raftChecker.applied(node, shard, entry)) {
          boundsChecker.applied(shard, entry);
          if (hasQueueModel) queueChecker.applied(shard, entry, reply);
        }
        queueChecker.stepped(node, shard, entry.index);
      },
    };
  }

  /** Whether every node has applied every entry that any node has applied. */
  get converged(): boolean {
    for (let shard = 0; shard < this.raftChecker.shardCount; shard++) {
      const last = this.raftChecker.lastApplied(shard);
      for (const { id, alive, hasLeft } of this.nodes) {
        if (hasLeft) continue;
        if (!alive || !this.raftChecker.hasOpened(id, shard)) return false;
        if (this.raftChecker.appliedBy(id, shard) !== last) return false;
      }
    }
    return true;
  }

  /** Whether every replica has a recent enough snapshot, so that its log stays bounded. */
  get logsAreShort(): boolean {
    const { raftChecker, boundsChecker, nodes } = this;
    return Array.from({ length: raftChecker.shardCount }, (_, id) => {
      return raftChecker.shards(id).filter((_, i) => !nodes[i]!.hasLeft);
    }).every((shards) => boundsChecker.logsAreShort(shards));
  }

  /** Adds the disk counters to those of the run. */
  countDisks(): void {
    const names: [string, keyof DiskCounts][] = [
      ["disk: syncs", "syncs"],
      ["disk: syncs failed", "failedSyncs"],
      ["disk: writes rejected, disk full", "fullErrors"],
      ["disk: short writes", "shortWrites"],
      ["disk: unsynced writes kept at a power cut", "changesKept"],
      ["disk: unsynced writes torn at a power cut", "changesTorn"],
      ["disk: unsynced writes lost at a power cut", "changesLost"],
      ["disk: unsynced names lost at a power cut", "namesLost"],
      ["disk: segments recycled", "filesReused"],
    ];
    for (const { disk } of this.nodes) {
      for (const [name, field] of names) this.world.counters.add(name, disk.counts[field]);
    }
  }
}

/** Maps broker log messages to the counters that they increment. */
const COUNTED_MESSAGES = new Map([
  ["Sending a snapshot", "snapshot: transfers started"],
  ["Resuming a snapshot transfer", "snapshot: transfers resumed"],
  ["Failed to send a snapshot", "snapshot: transfers aborted"],
  ["Rejected a snapshot", "snapshot: transfers rejected"],
  ["Bootstrapping new shards", "shards: bootstrapped later"],
  ["Joining added shards", "shards: joined later"],
]);

const INCIDENT_MESSAGES = new Set<string>(Object.values(INCIDENT_LOG_MESSAGES));

function traceLogger(world: World, node: number): Logger {
  const write = (level: string) => (message: string, fields?: Record<string, unknown>) => {
    const counter = COUNTED_MESSAGES.get(message);
    if (counter !== undefined) world.counters.add(counter);
    if (INCIDENT_MESSAGES.has(message)) {
      world.violated(
        "no false alarm of data loss",
        `node ${node}: ${message} ${JSON.stringify(fields)}`,
      );
    }
    world.trace(() => `node ${node} ${level}: ${message} ${JSON.stringify(fields ?? {})}`);
  };
  return { debug: write("debug"), info: write("info"), warn: write("warn"), error: write("error") };
}
