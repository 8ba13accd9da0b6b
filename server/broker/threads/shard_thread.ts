/**
 * A thread of a node that runs some of its shards.
 *
 * A shard's log, Raft core, state machine and deliveries live in one thread, and share nothing.
 * Clients of these shards connect to this thread directly, as does the same thread of each peer
 * (`thread_peers.ts`). Where that is impossible, thread 0 (`node.ts`) relays their frames, as one
 * node does for another. This thread learns the cluster state from the same announcements as thread
 * 0.
 *
 * @module
 */

import type { NodeId } from "../../../raft/mod.ts";
import { DataDirectory } from "../../../storage/mod.ts";
import { Renewable } from "../../../lib/runtime/renewable.ts";
import type {
  Address,
  Listener,
  NodeRuntime,
  ServerTls,
  ThreadPort,
} from "../../../lib/runtime/runtime.ts";
import type { JobMemory } from "../../queue/mod.ts";
import { asError, messageOf } from "../../../lib/runtime/thrown.ts";
import { decodePeerState, type Frame, PeerFrameType } from "../../../lib/wire/mod.ts";
import { rejectNotLeader, rejectRequest } from "../clients/responses.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { Members } from "../cluster/members.ts";
import type { NodeConfig } from "../common/config.ts";
import type { Logger } from "../common/logger.ts";
import type { ShardObserver } from "../common/observer.ts";
import type { ReplicaName } from "../common/replica_id.ts";
import type { Relays } from "../connections/relay.ts";
import type { LocalNodeState } from "../peers/node_state_announcer.ts";
import { ConnectionHandler } from "../dispatch/connection_handler.ts";
import { isForNode, readRequest } from "../dispatch/request_handler.ts";
import { REQUESTS } from "../dispatch/request_table.ts";
import { remedyFor } from "../replication/damage.ts";
import type { Shard } from "../shard/shard.ts";
import type { PeerEvent } from "../shard/shard_runner.ts";
import { statusOf } from "../shard/shard_status.ts";
import { NodeThread } from "./node_thread.ts";
import { betweenThreads, ThreadConnection } from "./thread_connection.ts";
import { unwrapPeerFrame } from "./thread_frames.ts";
import type {
  MessageFromShards,
  MessageToShards,
  ShardUpdate,
  ThreadKeys,
  ThreadPorts,
} from "./thread_messages.ts";
import { ThreadPeers } from "./thread_peers.ts";

/** Thread 0, which can reach all nodes and threads. */
const FIRST = 0;

/**
 * A placeholder ID that matches no relay target. Passing it as the new leader ends all of a shard's
 * relays.
 */
const HERE = -1;

/** How often this thread reports changes in its shards. */
const UPDATE_MS = 20;

/** Measuring job memory can visit every partition, which is too slow for every update. */
const JOB_MEMORY_MS = 500;

type OpenMessage = MessageToShards & { readonly kind: "open" };
type NextMessage = Exclude<MessageToShards, OpenMessage>;

/**
 * Runs shards under the control of thread 0.
 *
 * @param observer Observes shard internals.
 */
export function runShardThread(
  port: ThreadPort,
  runtime: NodeRuntime,
  observer?: ShardObserver,
): void {
  let thread: ShardThread | undefined;
  /** Messages that arrived before the first `open`. */
  const early: NextMessage[] = [];
  port.listen((message) => {
    const command = message as MessageToShards;
    if (command.kind === "open") {
      thread ??= new ShardThread(port, runtime, observer, command);
      for (const one of early.splice(0)) thread.onMessage(one);
      thread.open(command);
    } else if (thread !== undefined) {
      thread.onMessage(command);
    } else if (command.kind === "close") {
      port.post({ kind: "closed" } satisfies MessageFromShards);
    } else {
      early.push(command);
    }
  }, () => {});
}

class ShardThread {
  readonly #config: NodeConfig;
  readonly #runtime: NodeRuntime;
  readonly #log: Logger;
  readonly #port: ThreadPort;
  readonly #members: Members;
  readonly #first: ThreadConnection;
  readonly #thread: NodeThread;
  readonly #peers: ThreadPeers;
  readonly #relays: Relays;
  readonly #connections: ConnectionHandler;
  readonly #jobMemories = new WeakMap<Shard, { memory: JobMemory; atMs: number }>();
  /** The node state from thread 0; `undefined` until the shards may run. */
  #nodeState: LocalNodeState | undefined;
  /** How many shards clients may use; 0 until this thread may accept clients. */
  #openShards = 0;
  /** Set once this thread has opened its client port, or must no longer open one. */
  #hasListened = false;
  #clientPort = 0;
  #acceptsPeers = false;
  #peerPort = 0;
  /** Callbacks that wait for thread 0 to update the data directory's meta file. */
  readonly #metaWaiters: (() => void)[] = [];
  /** By shard: the last reported state. */
  readonly #reported = new Map<number, string>();
  #reportedPorts: ThreadPorts = { clientPort: 0, peerPort: 0, failedLogins: 0, blocked: [] };

  constructor(
    port: ThreadPort,
    runtime: NodeRuntime,
    observer: ShardObserver | undefined,
    open: OpenMessage,
  ) {
    const { thread, config: plain, keys, cluster: hello, meta, members: list, firstShards } = open;
    const { tls, peerTls } = keys;
    const config: NodeConfig = {
      ...plain,
      ...(observer === undefined ? {} : { observer }),
      ...(tls === undefined ? {} : { tls: new Renewable(tls) }),
      ...(peerTls === undefined ? {} : { peerTls: new Renewable(peerTls) }),
    };
    const { nodeId, cluster, dataDirectory, listen } = config;
    this.#config = config;
    this.#runtime = runtime;
    this.#port = port;
    this.#log = this.#logger();
    const members = new Members(nodeId, cluster, list);
    this.#members = members;
    const first = new ThreadConnection(port, (frame) => this.#received(frame));
    this.#first = first;
    const peers = new ThreadPeers(config, members, runtime, thread, hello, {
      received: (from, frame) => this.#receive(from, frame),
      connectionChanged: (event, node) => {
        // Send the node state at once: peers need this node's feature level and its replicas'
        // initial terms (`reminders.ts`).
        if (event === "connected") this.#thread.announcer.sendTo(node);
        this.#onPeerEvent(event, node);
      },
    }, first);
    this.#peers = peers;
    this.#thread = new NodeThread(config, runtime, {
      thread,
      log: this.#log,
      listen,
      peers,
      directory: DataDirectory.share(runtime.files, dataDirectory, meta, (changed) => {
        this.#post({ kind: "newestReplica", replica: changed.newestReplica ?? 0 });
        return new Promise((resolve) => this.#metaWaiters.push(resolve));
      }),
      cluster: { hello },
      stateCounters: open.stateCounters,
      logCounters: open.logCounters,
      members,
      shardCount: () => Math.max(firstShards, this.#openShards),
      level: () => this.#nodeState?.level ?? 0,
      nodeState: () => this.#nodeState,
      passOn: (link, frame, shard) => this.#route(link, frame, shard),
      leaderMoved: (shard, leader) => {
        // This node now leads, so disconnect the clients that were relayed through thread 0 to the
        // old leader, or they could wait forever.
        if (leader === nodeId) this.#relays.outgoing.leaderMoved(shard, HERE);
        // Report the new leader at once, because thread 0 ends the other relays.
        this.#sendUpdates();
      },
      replaced: ({ id, replica }, later) => {
        this.#post({ kind: "replaced", shard: { id, replica }, later });
      },
      fail: (error, shard) => this.#fail(error, shard),
    });
    this.#relays = this.#thread.relay({ ...betweenThreads(() => first), isLastHop: true });
    this.#connections = new ConnectionHandler(config, runtime, {
      thread,
      registry: this.#thread.ports.registry,
      logins: this.#thread.logins,
    });
    this.#acceptPeers();
    members.watch(() => this.#acceptPeers());
  }

  /** Starts accepting peer connections, once the cluster has other nodes. */
  #acceptPeers(): void {
    if (this.#acceptsPeers || this.#members.others.length === 0) return;
    this.#acceptsPeers = true;
    const listener = this.#listen(this.#config.peerListen, this.#config.peerTls);
    if (listener === undefined) return;
    this.#peerPort = listener.address.port;
    this.#peers.start(listener);
  }

  /** Opens shards without starting them. */
  open({ shards, isInitialMember, sharing }: OpenMessage): void {
    this.#thread.runner.open(shards, isInitialMember, sharing).then(
      (replicas) => this.#post({ kind: "opened", replicas }),
      (error) => this.#fail(asError(error)),
    );
  }

  /** Handles a message from thread 0. */
  onMessage(message: NextMessage): void {
    const { clients, clusterView: known, runner } = this.#thread;
    switch (message.kind) {
      case "frames":
        return this.#first.received(message);
      case "run":
        return this.#run(message.nodeState);
      case "renewed":
        return this.#renew(message.keys);
      case "serve":
        this.#openShards = message.shardCount;
        return;
      case "policies":
        return this.#thread.memory.setPolicies(message.policies);
      case "members":
        return this.#members.follow(message.list);
      case "nodeState":
        this.#peers.onNodeState(message.node, message.nodeState);
        return this.#thread.onNodeState(message.node, message.nodeState);
      case "clock":
        return known.clusterClock.recordOffsets(message.node, message.difference);
      case "peer":
        this.#peers.onPeerEvent(message.event, message.node);
        return this.#onPeerEvent(message.event, message.node);
      case "dropped":
        return runner.get(message.shard)?.peers.dropped(message.node);
      case "unquiesce":
        return runner.get(message.shard)?.unquiesce();
      case "measure":
        return this.#post({ kind: "measured", measures: this.#thread.measure(message.request) });
      case "noted":
        return this.#metaWaiters.shift()!();
      case "handOver":
        this.#hasListened = true;
        clients.stop();
        return runner.transferLeadership();
      case "transferLeader":
        return void runner.get(message.shard)?.transferLeadership((node) => node === message.to);
      case "close":
        return void this.#close(message.isClean);
    }
  }

  /** Handles a peer connection event from this thread or thread 0. */
  #onPeerEvent(event: PeerEvent, node: NodeId): void {
    if (event === "receivingLost" && !this.#peers.hasIncoming(node)) {
      this.#thread.clusterView.lost(node);
    }
    this.#thread.runner.onPeerEvent(event, node);
  }

  /** Starts the opened shards. */
  #run(nodeState: LocalNodeState): void {
    const thread = this.#thread;
    const isFirst = this.#nodeState === undefined;
    this.#nodeState = nodeState;
    thread.announcer.announce();
    if (!isFirst) return thread.runner.run();
    thread.watchCapacity();
    thread.watchConnections(() => this.#acceptClients());
    thread.start();
    thread.rounds.every(UPDATE_MS, () => this.#sendUpdates());
  }

  #renew({ tls, peerTls }: ThreadKeys): void {
    if (tls !== undefined) this.#config.tls!.renew(tls);
    if (peerTls !== undefined) this.#config.peerTls!.renew(peerTls);
  }

  /** Starts accepting clients once this thread can authenticate them. */
  #acceptClients(): void {
    const { clients, logins } = this.#thread;
    if (this.#hasListened || this.#openShards === 0 || !logins.isCurrent) return;
    this.#hasListened = true;
    const listener = this.#listen(this.#config.listen, this.#config.tls);
    if (listener === undefined) return;
    this.#clientPort = listener.address.port;
    clients.open(listener);
  }

  /** Listens on an ephemeral port on the node's host. If that fails, thread 0 relays. */
  #listen({ hostname }: Address, tls: Renewable<ServerTls> | undefined): Listener | undefined {
    try {
      return this.#runtime.listen({ hostname, port: 0 }, tls);
    } catch (error) {
      const reason = messageOf(error);
      this.#log.warn("A thread failed to open its own port; relaying through thread 0", { reason });
      return undefined;
    }
  }

  /** Handles a frame from thread 0, which may originate from a peer. */
  #received(frame: Frame): void {
    if (this.#relays.receive(FIRST, frame)) return;
    this.#thread.runner.receive(...unwrapPeerFrame(frame));
  }

  /** Handles a frame that a peer sent directly to this thread. */
  #receive(from: NodeId, frame: Frame): void {
    if (frame.type !== PeerFrameType.standing) return this.#thread.runner.receive(from, frame);
    const nodeState = decodePeerState(frame.payload);
    const tooOld = this.#thread.whyTooOld(from, nodeState);
    if (tooOld === undefined) this.#thread.onNodeState(from, nodeState);
    else this.#peers.rejectPeer(from, tooOld);
  }

  /**
   * Relays a request to thread 0, which knows all leaders. A request that came from thread 0 is not
   * relayed again.
   */
  #route(link: ClientLink, frame: Frame, shard: Shard | undefined): void {
    if (!link.relayed) {
      if (this.#relays.outgoing.forward(link, FIRST, frame)) return;
      return rejectRequest(link, frame, "overloaded", "Thread 0 of this node is overloaded");
    }
    const request = isForNode(frame) ? readRequest(link, frame) : undefined;
    if (request?.kind === "listConnections" || request?.kind === "closeConnection") {
      return this.#connections.serve(link, frame, request);
    }
    if (shard === undefined) throw new Error(`Shard ${frame.shard} does not run in this thread`);
    if (!isForNode(frame)) return rejectNotLeader(link, frame, shard.leader);
    if (request !== undefined) REQUESTS[request.kind].serveReplica?.(link, frame, shard, request);
  }

  /** Reports changes to thread 0. */
  #sendUpdates(): void {
    const shards = [...this.#thread.runner.list()].map((shard) =>
      updateOf(shard, this.#jobMemoryOf(shard))
    ).filter((update) => {
      const text = JSON.stringify(update);
      if (this.#reported.get(update.status.id) === text) return false;
      this.#reported.set(update.status.id, text);
      return true;
    });
    if (shards.length > 0) this.#post({ kind: "shardUpdates", shards });
    const { failed: failedLogins } = this.#thread.logins;
    const blocked = this.#thread.connections.blocked();
    const ports = { clientPort: this.#clientPort, peerPort: this.#peerPort, failedLogins, blocked };
    if (JSON.stringify(ports) === JSON.stringify(this.#reportedPorts)) return;
    this.#reportedPorts = ports;
    this.#post({ kind: "ports", ports });
  }

  #jobMemoryOf(shard: Shard): JobMemory | undefined {
    const atMs = this.#runtime.clock.monotonic();
    const last = this.#jobMemories.get(shard);
    if (last !== undefined && atMs - last.atMs < JOB_MEMORY_MS) return last.memory;
    const memory = shard.admission.jobMemory();
    if (memory !== undefined) this.#jobMemories.set(shard, { memory, atMs });
    return memory;
  }

  #post(message: MessageFromShards): void {
    // Preserve the order of frames and messages.
    this.#first.flush();
    this.#port.post(message);
  }

  #fail(error: Error, shard?: ReplicaName): void {
    const { name, message } = error;
    const failed = shard && { id: shard.id, replica: shard.replica };
    this.#post({ kind: "failed", name, message, remedy: remedyFor(error), shard: failed });
  }

  #logger(): Logger {
    const at = (level: keyof Logger): Logger["info"] => (message, fields) => {
      this.#post({ kind: "log", level, message, fields });
    };
    return { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
  }

  async #close(isClean: boolean): Promise<void> {
    await Promise.all([this.#thread.stop(), this.#thread.runner.close(isClean)]);
    this.#post({ kind: "closed" });
  }
}

function updateOf(shard: Shard, jobMemory: JobMemory | undefined): ShardUpdate {
  return {
    status: statusOf(shard, jobMemory),
    isLeading: shard.leading,
    isServing: shard.isServing,
    hasBegunTerm: shard.hasBegunTerm,
    isCongested: shard.congested,
    isQuiesced: shard.isQuiesced,
  };
}
