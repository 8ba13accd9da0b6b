/**
 * A cluster node: opens its data directory, runs its shards, and connects them to peers and
 * clients.
 *
 * Shards run independently (`shard.ts`). The node routes client requests (`request_handler.ts`) and
 * peer frames to them. `shard_host.ts` defines what they need from the node.
 *
 * @module
 */

import type { NodeId } from "../../raft/mod.ts";
import { DataDirectory, DataDirectoryMismatchError, readMeta } from "../../storage/mod.ts";
import { decodePeerState, type Frame, type NodeStatus, PeerFrameType } from "../../wire/mod.ts";
import { formatAddress } from "../../runtime/address.ts";
import type { AcceptedStream, Address, Listener, NodeRuntime } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";
import { ADMIN_CHECK_MS, Admins } from "./admins.ts";
import { BootstrapGuard, SecondClusterError } from "../cluster/bootstrap_guard.ts";
import { ClusterIdentity } from "../cluster/cluster_identity.ts";
import { Bootstrap, waitForBootstrap } from "../cluster/bootstrap.ts";
import { Members } from "../cluster/members.ts";
import { checkConfig, clusterIdsOf, type NodeConfig } from "../common/config.ts";
import { listenOn } from "../common/listen_error.ts";
import { type Logger, silentLogger } from "../common/logger.ts";
import type { ReplicaId, ReplicaName } from "../common/replica_id.ts";
import { version } from "../common/version.ts";
import { advertisedAddress } from "../connections/advertise.ts";
import type { PortConnection, PortMeasures, Protocol } from "../listeners/port.ts";
import type { OpenPort, PortOptions } from "../listeners/ports.ts";
import type { ClientLogins, Logins } from "../connections/logins.ts";
import type { Relays } from "../connections/relay.ts";
import { ClusterSplit, PROBE_MS } from "./cluster_split.ts";
import { checkNotCopy, formerEntry, probe } from "./copy_check.ts";
import { findMembers } from "./join.ts";
import { JoinCheck } from "./join_check.ts";
import { BALANCE_CHECK_MS, LeaderBalancer } from "./leader_balancer.ts";
import { lockRetry } from "./lock_retry.ts";
import type { NodeReport } from "./node_report.ts";
import { NodeRequests } from "./node_requests.ts";
import { LocalMembership, ownPeerAddress } from "./local_membership.ts";
import { LocalLevel } from "./local_level.ts";
import { LocalShards } from "./local_shards.ts";
import type { LocalNodeState } from "../peers/node_state_announcer.ts";
import { DuplicateNodeError } from "../peers/duplicates.ts";
import { peerDialer, peerProofs } from "../peers/peer_dialer.ts";
import { PeerNetwork } from "../peers/peer_network.ts";
import { PeerAddresses } from "../peers/peer_addresses.ts";
import { lastEntryAtMs } from "../recovery/survivor.ts";
import { DivergedLogError, DivergedNodeError } from "../replication/divergence.ts";
import { StaleReplicaError } from "../replication/replacement.ts";
import { whenServing } from "../shard/readiness.ts";
import { isCorruption } from "../shard/replica_opener.ts";
import type { Shard } from "../shard/shard.ts";
import type { MeasureRequest } from "../shard/shard_measures.ts";
import type { PeerEvent } from "../shard/shard_runner.ts";
import { NodeThread, type ThreadMeasures } from "../threads/node_thread.ts";
import { type ShardProxy, ShardThreads } from "../threads/shard_threads.ts";
import { betweenThreads } from "../threads/thread_connection.ts";

/** How long a stopping node waits for leadership transfers. */
const HAND_OVER_MS_MAX = 500;

/** How often the node sends its clock reading to its peers. */
const CLOCK_ANNOUNCE_MS = 10_000;

/** How often the node checks that the member list is correct. */
const LIST_CHECK_MS = 1_000;

/** How often an idle node releases memory that it only needs under load. */
const RELEASE_MEMORY_MS = 10_000;

/** How often a node that defers an upgrade checks whether it has been finalized. */
const LEVEL_CHECK_MS = 250;

/** A node that has been started. */
export interface RunningNode {
  readonly nodeId: NodeId;
  /** The FlowMQ version. */
  readonly version: string;
  readonly clusterId: string;
  /** The cluster's shard count, as known to this node. */
  readonly shardCount: number;
  /** The client address, with the bound port. */
  readonly clientAddress: Address;
  /** The peer address, with the bound port. */
  readonly peerAddress: Address;
  /** Whether authentication is off, as known to this node. */
  readonly isOpen: boolean;
  /** Authenticates the clients of every port. */
  readonly logins: ClientLogins & Pick<Logins, "findKey" | "rejectSignature">;
  /**
   * Resolves with the reason after a fatal error: a disk failure or a violated invariant. Nothing
   * is acknowledged after that; the process should exit.
   */
  readonly failed: Promise<Error>;
  /** The client address that a node has announced. */
  clientAddressOf(node: NodeId): string | undefined;
  /** The status that `flowmq cluster status` shows. */
  status(): NodeStatus;
  /**
   * Measures the shards of all threads. During startup or shutdown, the result may be incomplete or
   * never arrive.
   */
  measure(request: MeasureRequest): Promise<readonly ThreadMeasures[]>;
  /**
   * Opens a port for another protocol, with the TLS settings of the client port and within the node's connection limits.
   *
   * @throws {ListenError} If the address cannot be bound.
   */
  listen(name: string, address: Address, protocol: Protocol, options?: PortOptions): OpenPort;
  /** The connections of the ports of the first thread. */
  measurePorts(): readonly PortMeasures[];
  /**
   * Serves the client protocol over a stream. Resolves when the connection ends.
   *
   * @param via The connection that carries the stream; none for a client within this process.
   */
  serveClient(stream: AcceptedStream, via?: PortConnection): Promise<unknown>;
  /**
   * Closes a session for a client within this process, which cannot do so once its token is
   * invalid. No permission is checked, so the id must never come from the network.
   */
  closeSession(shardId: number, sessionId: number): Promise<void>;
  /** Records this node's HTTP port and announces it to its peers. */
  announceHttpPort(port: number): void;
  /** Resolves when requests can be served without delay: see `readiness.ts`. */
  whenServing(): Promise<void>;
  /** Transfers leadership, closes all connections, and closes the data directory. */
  stop(): Promise<void>;
}

/**
 * Starts a node.
 *
 * The first start of a cluster waits for all initial members (`bootstrap.ts`).
 *
 * @param config The node's identity, addresses and settings.
 * @param runtime The I/O and clock implementation.
 * @param signal Aborts the wait for the initial members of a new cluster.
 * @param onListening Called once clients can request the node's status, before the shards are opened.
 * @throws {TypeError} If the configuration is inconsistent.
 * @throws {RangeError} If a setting is out of its range.
 * @throws {DataDirectoryLockedError} If another process uses the data directory.
 * @throws {DataDirectoryMismatchError} If the directory belongs to another cluster or node.
 * @throws {CorruptRecordError} If the log is corrupt, and there is no other node to repair it from.
 * @throws {DuplicateNodeError} If the directory is a copy of a running node's.
 * @throws {SecondClusterError} If the directory was bootstrapped at the address of another cluster's member.
 * @throws {DivergedNodeError} If the directory has committed entries that the cluster has lost.
 * @throws {ListenError} If an address cannot be bound.
 */
export async function startNodeOn(
  config: NodeConfig,
  runtime: NodeRuntime,
  signal?: AbortSignal,
  onListening?: (node: RunningNode) => Promise<void>,
): Promise<RunningNode> {
  checkConfig(config);
  const listeners: Listener[] = [];
  let node: Node | undefined;
  let directory: DataDirectory | undefined;
  try {
    listeners.push(listenOn(runtime, config.listen, config.tls));
    listeners.push(listenOn(runtime, config.peerListen, config.peerTls));
    directory = await openDirectory(config, runtime, signal);
    const { divergedShard = null } = directory.meta;
    if (divergedShard !== null) throw new DivergedNodeError(directory.path, divergedShard);
    const avoided = await checkNotCopy(config, runtime, directory);
    node = new Node(config, runtime, directory, listeners as [Listener, Listener], avoided);
    await node.start(signal, onListening);
    return node;
  } catch (error) {
    for (const listener of listeners) listener.close();
    if (node === undefined) directory?.close();
    await node?.release();
    throw error;
  }
}

async function openDirectory(
  config: NodeConfig,
  runtime: NodeRuntime,
  signal: AbortSignal | undefined,
): Promise<DataDirectory> {
  const { dataDirectory: path } = config;
  try {
    return await DataDirectory.open(runtime.files, path, {
      clusterIds: clusterIdsOf(config.cluster),
      nodeId: config.nodeId,
      pid: runtime.processId,
      random: runtime.random,
      replaceable: config.cluster.length > 1,
      whenLocked: lockRetry(runtime.clock, signal),
    });
  } catch (error) {
    if (!(error instanceof DataDirectoryMismatchError)) throw error;
    // The node was restarted with its original flags, but the directory still holds the cluster
    // that it bootstrapped by mistake.
    const contested = readMeta(runtime.files, path)?.contestedAddress;
    throw contested === undefined ? error : new SecondClusterError(path, contested);
  }
}

/**
 * This node's replica of a shard was corrupt or rolled back, and has been discarded. The next start
 * rebuilds it from the other nodes.
 */
export class ReplicaLostError extends Error {
  override readonly name = "ReplicaLostError";

  constructor(shard: number, cause: Error) {
    super(`The replica of shard ${shard} on this node is lost: ${cause.message}`, { cause });
  }
}

class Node implements RunningNode {
  readonly nodeId: NodeId;
  readonly version = version;
  readonly clientAddress: Address;
  readonly peerAddress: Address;
  readonly failed: Promise<Error>;
  #reportFailure!: (error: Error) => void;
  #hasFailed = false;
  #isStopping = false;
  #isReleased = false;
  #stopped: Promise<void> | undefined;
  /** Set once the shards are open and running. */
  #isReady = false;
  #httpPort: number | undefined;

  readonly #config: NodeConfig;
  readonly #runtime: NodeRuntime;
  readonly #log: Logger;
  readonly #directory: DataDirectory;
  readonly #clientListener: Listener;
  readonly #ownShards: LocalShards;
  readonly #admins: Admins;
  readonly #report: NodeReport;

  readonly #level: LocalLevel;

  readonly #thread: NodeThread;
  readonly #threads: ShardThreads | undefined;
  readonly #threadRelays: Relays | undefined;

  // Peers and membership.
  readonly #members: Members;
  readonly #membership: LocalMembership;
  readonly #split: ClusterSplit;
  readonly #identity: ClusterIdentity;
  readonly #addresses: PeerAddresses;
  readonly #joinCheck: JoinCheck;
  readonly #peers: PeerNetwork;
  readonly #nodeRelays: Relays;
  /** Decides how a new cluster is bootstrapped. */
  readonly #bootstrap: Bootstrap;
  /** An ID that changes with each start of this node, and the terms of its replicas at startup. */
  #start: Pick<LocalNodeState, "life" | "replicas"> = { life: 0, replicas: [] };

  constructor(
    config: NodeConfig,
    runtime: NodeRuntime,
    directory: DataDirectory,
    [clientListener, peerListener]: [Listener, Listener],
    avoided: readonly Address[],
  ) {
    const { nodeId, cluster, log = silentLogger } = config;
    const { clock } = runtime;
    const listen = clientListener.address;
    this.nodeId = nodeId;
    this.clientAddress = listen;
    this.peerAddress = peerListener.address;
    this.failed = new Promise((resolve) => this.#reportFailure = resolve);
    this.#config = config;
    this.#runtime = runtime;
    this.#log = log;
    this.#directory = directory;
    this.#clientListener = clientListener;

    const guard = new BootstrapGuard(config, directory, clock);
    const members = new Members(nodeId, cluster, directory.meta.members);
    this.#members = members;
    // If the node adopts a different cluster ID, disconnect its clients: with the old ID they would
    // avoid this node.
    const identity = new ClusterIdentity(
      config,
      members,
      directory,
      () => this.#thread.clients.disconnect(),
    );
    this.#identity = identity;
    const announce = () => this.#thread.announcer.announce();
    this.#bootstrap = new Bootstrap(nodeId, members.ids, directory, identity, announce, {
      clock,
      ms: config.bootstrapDelayMs ?? 0,
    });
    const addresses = new PeerAddresses(members, cluster, avoided);
    this.#addresses = addresses;
    this.#joinCheck = new JoinCheck({
      members,
      clock,
      log,
      find: () => findMembers(config, runtime),
    });
    const ownAddress = ownPeerAddress(config, peerListener.address);
    const peers = new PeerNetwork(
      {
        nodeId,
        cluster: identity,
        clientAddress: formatAddress(advertisedAddress(config, listen)),
        peerAddress: ownAddress,
        clock: () => this.#thread.clusterView.clusterClock.reading,
      },
      { ...runtime, dialer: peerDialer(config, runtime) },
      {
        received: (from, frame) => this.#receive(from, frame),
        connectionChanged: (event, node) => this.#onPeerEvent(event, node),
        told: (from, clock, askedMs) => {
          const difference = this.#thread.clusterView.clusterClock.onReading(from, askedMs, clock);
          if (difference !== undefined) this.#threads?.onClockOffsets(from, difference);
        },
        moved: (peer, peerAddress) => {
          if (addresses.recordAnnounced(peer, peerAddress)) peers.moved(peer);
        },
        hinted: (peer, peerAddress) => this.#hint(peer, peerAddress),
        reached: (peer) => {
          const listed = members.nodes.find(({ id }) => id === peer)?.peerAddress;
          const { address } = peers.reached.find(({ node }) => node === peer) ?? {};
          if (listed !== undefined && formatAddress(listed) !== address) announce();
        },
        calledByMember: () => this.#bootstrap.calledByMember(),
        calledByOtherCluster: (peer, peerAddress) => {
          if (this.#hasFailed || !guard.isArmed) return;
          this.#hasFailed = true;
          void guard.trip(peer, peerAddress).then(this.#reportFailure);
        },
        duplicated: (reason) => void this.#stopAsDuplicate(reason),
        removed: (peer, notice) => this.#split.onRemovalNotice(peer, notice),
        formerMemberCalled: (hello) => this.#split.onFormerMemberHello(hello),
        probed: (node, hello) => this.#split.probed(node, hello),
      },
      log,
      peerProofs(config, runtime),
    );
    this.#peers = peers;

    const fail = (error: Error, shard?: ReplicaName) => this.#fail(error, shard);
    const replaced = (shard: ReplicaName, later: ReplicaId) => this.#replaced(shard, later);
    const leaderMoved = (shard: number, leader: NodeId) => {
      this.#nodeRelays.outgoing.leaderMoved(shard, leader);
    };
    if ((config.threads ?? 1) > 1) {
      const { shards = identity.firstShards } = directory.meta;
      this.#threads = new ShardThreads(config, runtime, shards, {
        log,
        members,
        relayed: (thread, frame) => this.#threadRelays!.receive(thread, frame),
        send: (to, parts) => peers.sendRaft(to, parts),
        changed: ({ id, leader, isQuiesced }) => {
          if (leader !== 0) leaderMoved(id, leader);
          if (!isQuiesced) this.#thread.rounds.wake();
        },
        nodeState: () => this.#nodeState,
        portsChanged: announce,
        setNewestReplica: (replica) => directory.setNewestReplica(replica),
        replaced,
        fail,
      });
    }
    const threads = this.#threads;
    const ownShards = new LocalShards({
      directory,
      identity,
      members,
      runner: () => this.#thread.runner,
      threads,
      fail,
    });
    this.#ownShards = ownShards;
    const shardCount = () => ownShards.activeCount;
    const level = new LocalLevel(
      config.holdsUpgrade === true,
      () => this.#levels(),
      config.heldLevel,
    );
    this.#level = level;
    const thread = new NodeThread(config, runtime, {
      thread: 0,
      log,
      level: () => level.announced.level,
      listen,
      cluster: identity,
      members,
      peers,
      directory,
      ownShards,
      shardCount,
      nodeState: () => this.#nodeState,
      diskChanged: announce,
      isBusy: () => !this.#isReady || threads?.list().some((shard) => !shard.isQuiesced) === true,
      otherThreadsBackpressure: () =>
        threads?.list().find((shard) => shard.congested)?.whenUncongested(),
      passOn: (link, frame, shard) => requests.route(link, frame, shard),
      leaderMoved,
      replaced,
      fail,
    });
    this.#thread = thread;
    const { logins, internal: client, clusterView: { clusterClock, levels } } = thread;
    this.#nodeRelays = thread.relay({ connections: peers, levels, isLastHop: true });
    this.#threadRelays = threads && thread.relay({
      ...betweenThreads((to) => threads.connectionTo(to)),
      isLastHop: false,
    });
    const requests = new NodeRequests({
      config,
      runtime,
      cluster: identity,
      members,
      thread,
      threads,
      peers,
      toNodes: this.#nodeRelays.outgoing,
      toThreads: this.#threadRelays?.outgoing,
      listen,
      peerListen: peerListener.address,
      shardCount,
      waitsFor: () => this.#missingNodes,
      level: () => level.announced.level,
      httpPort: () => this.#httpPort,
      split: () => this.#split.report,
    });
    this.#report = requests.report;
    const userShard = () => thread.userShard;
    this.#admins = new Admins({ ...config, userShard, logins, client, clusterClock, clock, log });
    const end = (reason: Error) => {
      this.#hasFailed = true;
      this.#reportFailure(reason);
    };
    this.#split = new ClusterSplit({
      nodeId,
      members,
      directory,
      clock,
      log,
      hasLeader: () => this.#shards.some(({ leader }) => leader !== 0),
      lastEntryAtMs: () => lastEntryAtMs(runtime.files, directory.path),
      configured: cluster,
      probe: (member, abort) => probe(config, runtime, directory.meta, member, abort),
      removed: () => this.#membership.removed(),
      end,
    });
    this.#membership = new LocalMembership({
      nodeId,
      address: ownAddress,
      members,
      directory,
      identity,
      client,
      clock,
      log,
      isConnected: (node) => peers.connected(node),
      fetchMembers: () => this.#joinCheck.findOwn(),
      end,
    });
    // If this node now has another member's listed address, the two may have swapped, so also dial
    // that member at this node's former address.
    const former = formerEntry(config, directory.meta)?.peerAddress;
    const displaced = members.nodes.find(({ peerAddress }) => {
      return formatAddress(peerAddress) === formatAddress(ownAddress);
    });
    if (former && displaced) addresses.hint(displaced.id, formatAddress(former));
    peers.start(peerListener, members, (id) => addresses.of(id));
  }

  /** Waits for bootstrap, then opens and starts the shards. */
  async start(
    signal?: AbortSignal,
    onListening?: (node: RunningNode) => Promise<void>,
  ): Promise<void> {
    const { clock, random } = this.#runtime;
    const { clients, logins, rounds, announcer } = this.#thread;
    const { damage } = this.#directory;
    if (damage !== undefined) {
      this.#log.error("Discarded all local data", { reason: damage.message });
    }
    // From here on, clients can query what the node is waiting for.
    clients.open(this.#clientListener);
    await onListening?.(this);
    rounds.every(ADMIN_CHECK_MS, () => this.#admins.check());
    this.#thread.watchConnections(() => {
      logins.warnIfOpen();
      if (this.#isReady) this.#threads?.serve(this.shardCount);
    });
    // A blank disk may belong to a removed node. Peers report that, and the wait must then be
    // aborted.
    const onFailure = new AbortController();
    void this.failed.then((error) => onFailure.abort(error));
    const ended = signal === undefined
      ? onFailure.signal
      : AbortSignal.any([signal, onFailure.signal]);
    const isInitialMember = await waitForBootstrap(this.#bootstrap, clock, (missing) => {
      if (missing.length === 0) return;
      const reasons = new Set(missing.flatMap((id) => this.#peers.connectionError(id) ?? []));
      this.#log.info("Waiting for all initial members to bootstrap the cluster", {
        missing: missing.join(", "),
        ...(reasons.size > 0 && { reason: [...reasons].join("; ") }),
      });
      this.#config.waitsFor?.(missing);
    }, ended);
    const { listen, peerListen, lookAt } = this.#config;
    await this.#directory.setOrigin({
      isPeerOnListenHost: listen.hostname === peerListen.hostname,
    });
    const replicas = await this.#ownShards.open(isInitialMember);
    this.#warnIfShardsIgnored();

    this.#isReady = true;
    this.#membership.begin(this.#config.cluster);
    this.#thread.watchDisk();
    this.#start = { life: 1 + Math.floor(random() * 2 ** 48), replicas };
    announcer.announce();
    rounds.every(RELEASE_MEMORY_MS, () => {
      if (this.#shards.every((shard) => shard.isQuiesced)) this.#runtime.giveBackMemory?.();
    });
    rounds.every(LIST_CHECK_MS, () => this.#membership.check());
    const balancer = this.#newBalancer();
    rounds.every(BALANCE_CHECK_MS, () => balancer.check());
    rounds.every(LIST_CHECK_MS, () => this.#split.check());
    rounds.every(PROBE_MS, () => this.#split.probeFormerMembers());
    if (lookAt !== undefined) rounds.every(LIST_CHECK_MS, () => void this.#joinCheck.check());
    rounds.every(CLOCK_ANNOUNCE_MS, () => announcer.announce());
    if (this.#config.holdsUpgrade === true) rounds.every(LEVEL_CHECK_MS, () => this.#checkLevel());
    this.#thread.start();
    this.#threads?.run();
  }

  get clusterId(): string {
    return this.#identity.clusterId;
  }

  get shardCount(): number {
    return this.#ownShards.activeCount;
  }

  get isOpen(): boolean {
    return this.#thread.logins.accepts(undefined);
  }

  get logins(): Logins {
    return this.#thread.logins;
  }

  closeSession(shardId: number, sessionId: number): Promise<void> {
    return this.#thread.internal.closeSession(shardId, sessionId);
  }

  /** Warns that `--shards` has no effect on an existing cluster. */
  #warnIfShardsIgnored(): void {
    const { shards: wanted = 0 } = this.#config;
    const count = Math.max(this.shardCount, this.#ownShards.count);
    if (wanted <= count) return;
    this.#log.warn(
      `--shards ${wanted} only applies to a new cluster, and this one has ${count}. ` +
        `Add shards with: flowmq cluster edit --shards ${wanted}`,
    );
  }

  /** The shards of all threads. */
  get #shards(): (Shard | ShardProxy)[] {
    return [...this.#thread.runner.list(), ...this.#threads?.list() ?? []];
  }

  #newBalancer(): LeaderBalancer {
    const { runner, clusterView: known } = this.#thread;
    return new LeaderBalancer({
      nodeId: this.nodeId,
      members: this.#members,
      clock: this.#runtime.clock,
      log: this.#log,
      leaders: () => this.#shards.sort((a, b) => a.id - b.id).map(({ leader }) => leader),
      followersOf: (shard) => this.#report.shardStatus(shard).followers ?? [],
      hasRoom: (node) => known.diskCapacity.hasSpace(node),
      transfer: (shard, to) => {
        runner.get(shard)?.transferLeadership((node) => node === to);
        this.#threads?.transferLeader(shard, to);
      },
    });
  }

  /** The feature levels of all shards. */
  *#levels(): Generator<number> {
    for (const { machine } of this.#thread.runner.list()) yield machine.level;
    for (const shard of this.#threads?.list() ?? []) yield shard.status().featureLevel ?? 0;
  }

  /** Once the upgrade is finalized, announces that this node no longer defers it. */
  #checkLevel(): void {
    if (!this.#level.check()) return;
    this.#thread.announcer.announce();
    this.#threads?.announce();
  }

  clientAddressOf(node: NodeId): string | undefined {
    return this.#peers.clientAddress(node);
  }

  status(): NodeStatus {
    return this.#report.status({});
  }

  async measure(request: MeasureRequest): Promise<readonly ThreadMeasures[]> {
    const others = this.#threads?.measure(request) ?? [];
    return [this.#thread.measure(request), ...await others];
  }

  listen(name: string, address: Address, protocol: Protocol, options: PortOptions = {}): OpenPort {
    const listener = listenOn(this.#runtime, address, options.tls ?? this.#config.tls, options);
    return this.#thread.ports.open(name, listener, protocol);
  }

  measurePorts(): readonly PortMeasures[] {
    return this.#thread.ports.measure();
  }

  serveClient(stream: AcceptedStream, via?: PortConnection): Promise<unknown> {
    return this.#thread.clients.serve(stream, via);
  }

  announceHttpPort(port: number): void {
    this.#httpPort = port;
    this.#thread.announcer.announce();
  }

  whenServing(): Promise<void> {
    return whenServing({
      clock: this.#runtime.clock,
      shards: this.#shards,
      hasPeers: this.#members.others.length > 0,
      isStopping: () => this.#isStopping,
    });
  }

  stop(): Promise<void> {
    return this.#stopped ??= this.#stop();
  }

  async #stop(): Promise<void> {
    this.#isStopping = true;
    this.#thread.clients.stop();
    const wasServing = this.#shards.some(({ leader }) => leader !== 0);
    await this.#handOver();
    if (!this.#hasFailed && this.#members.others.length > 0) {
      // A failed write is ignored: without this record, a later address change is only checked more
      // strictly (`copy_check.ts`).
      await this.#directory.setOrigin({
        stoppedProcess: this.#peers.process,
        // A directory that has served at the listed address has replaced its original, so it no
        // longer counts as a copy.
        ...(wasServing && { isCopy: false }),
      }).catch(() => {});
    }
    await this.release();
  }

  /** Transfers leadership, so that the other nodes continue without an election. */
  async #handOver(): Promise<void> {
    if (this.#hasFailed || this.#members.others.length === 0) return;
    this.#thread.runner.transferLeadership();
    this.#threads?.handOver();
    const { clock } = this.#runtime;
    const endMs = clock.monotonic() + HAND_OVER_MS_MAX;
    while (this.#shards.some((shard) => shard.leading) && clock.monotonic() < endMs) {
      await sleep(clock, 10);
    }
  }

  /** Releases all resources. Afterwards, a node can start with the same addresses and directory. */
  async release(): Promise<void> {
    this.#isStopping = true;
    this.#isReleased = true;
    const stopped = this.#thread.stop();
    await Promise.all([this.#ownShards.close(), this.#membership.close(), this.#split.close()]);
    await Promise.all([stopped, this.#thread.runner.close(), this.#threads?.close()]);
    this.#directory.close();
  }

  /** Stops the node after a fatal error. Discards a corrupt replica if other nodes have copies. */
  #fail(error: Error, shard?: ReplicaName): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.#log.error("Fatal error; the node is stopping", { error: error.message });
    if (shard !== undefined && error.name === DivergedLogError.NAME) {
      const failure = new DivergedNodeError(this.#directory.path, shard.id);
      const report = () => this.#reportFailure(failure);
      return void this.#directory.setOrigin({ divergedShard: shard.id }).then(report, report);
    }
    if (shard === undefined || !this.#members.hasCopies || !isCorruption(error)) {
      return this.#reportFailure(error);
    }
    this.#thread.runner.discard(shard).then(
      () => this.#reportFailure(new ReplicaLostError(shard.id, error)),
      (failure) => this.#reportFailure(failure),
    );
  }

  /** Stops this node, because its peers are connected to another process with the same identity. */
  async #stopAsDuplicate(reason: string): Promise<void> {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    if (formerEntry(this.#config, this.#directory.meta) !== undefined) {
      await this.#directory.setOrigin({ isCopy: true }).catch(() => {});
    }
    this.#reportFailure(new DuplicateNodeError(reason));
  }

  #hint(peer: NodeId, address: string): void {
    if (!this.#peers.hasIncoming(peer) && this.#addresses.hint(peer, address)) {
      this.#peers.redialNow(peer);
    }
  }

  /**
   * Stops the node and discards a replica that peers report as replaced, which means that the disk
   * was rolled back.
   */
  #replaced(shard: ReplicaName, later: ReplicaId): void {
    if (this.#hasFailed) return;
    this.#directory.setNewestReplica(later).then(
      () => this.#fail(new StaleReplicaError(shard.replica, later), shard),
      (error) => this.#fail(error),
    );
  }

  /** The nodes that this one needs in order to start; `undefined` once it serves. */
  get #missingNodes(): readonly NodeId[] | undefined {
    if (this.#isReady) return undefined;
    return this.#directory.meta.standing === "blank" ? this.#bootstrap.missing : [];
  }

  /** The node state that all threads announce to peers. */
  get #nodeState(): LocalNodeState {
    return {
      ...this.#bootstrap.state,
      ...(this.#members.list && { members: this.#members.list }),
      reached: this.#peers.reached,
      ...this.#level.announced,
      ...this.#split.announced,
      ...this.#start,
      ...this.#threads?.ports,
      ...(this.#httpPort === undefined ? {} : { httpPort: this.#httpPort }),
    };
  }

  /** Handles a change in the connections to a peer. */
  #onPeerEvent(event: PeerEvent, node: NodeId): void {
    const { clusterView: known, runner, announcer } = this.#thread;
    if (event === "connected") announcer.sendTo(node);
    if (event === "sendingLost") known.clusterClock.lost(node);
    if (event === "receivingLost") {
      this.#bootstrap.lost(node);
      this.#split.lost(node);
      known.lost(node);
    }
    if (event === "sendingLost" || event === "receivingLost") this.#nodeRelays.endAll(node);
    runner.onPeerEvent(event, node);
    this.#threads?.onPeerEvent(event, node);
  }

  #receive(from: NodeId, frame: Frame): void {
    if (this.#isReleased) return;
    if (frame.type === PeerFrameType.standing) return this.#onNodeState(from, frame);
    // Drop other frames until the shards are open. Their sender has not yet noticed that this node
    // restarted.
    if (!this.#isReady) return;
    if (this.#nodeRelays.receive(from, frame)) return;
    if (this.#threads?.receive(from, frame)) return;
    this.#thread.runner.receive(from, frame);
  }

  /** Handles a peer's node state. */
  #onNodeState(from: NodeId, { payload }: Frame): void {
    const nodeState = decodePeerState(payload);
    const tooOld = this.#level.whyTooOld(from, nodeState);
    if (tooOld !== undefined && this.#peers.rejectPeer(from, tooOld)) return;
    this.#bootstrap.onNodeState(from, nodeState);
    this.#members.adoptIfNewer(nodeState.members);
    for (const { node, address } of nodeState.reached ?? []) this.#hint(node, address);
    this.#split.onNodeState(from, nodeState);
    this.#thread.onNodeState(from, nodeState);
    this.#threads?.onNodeState(from, nodeState);
  }
}
