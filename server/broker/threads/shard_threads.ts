/**
 * Thread 0's view of the other threads. They run shards, and use thread 0's connections to peers
 * and clients where they have none of their own. See `shard_thread.ts`.
 *
 * @module
 */

import type { Verdict } from "../../../format/resources.ts";
import type { Policy } from "../../../format/queue_info.ts";
import type { NodeId } from "../../../raft/mod.ts";
import type { NodeRuntime, ThreadPort } from "../../../lib/runtime/runtime.ts";
import type { Frame, PeerState, ReplicaTerm, ShardStatus } from "../../../lib/wire/mod.ts";
import type { ClockDifference } from "../cluster/cluster_clock.ts";
import type { KnownMembers } from "../cluster/members.ts";
import type { NodeConfig } from "../common/config.ts";
import type { Logger } from "../common/logger.ts";
import type { ReplicaId, ReplicaName } from "../common/replica_id.ts";
import type { LocalNodeState } from "../peers/node_state_announcer.ts";
import type { MeasureRequest } from "../shard/shard_measures.ts";
import type { PeerEvent } from "../shard/shard_runner.ts";
import { UNOPENED } from "../shard/shard_status.ts";
import type { ThreadMeasures } from "./node_thread.ts";
import { PEER_FRAME, unwrapPeerFrame, wrapPeerFrame } from "./thread_frames.ts";
import type {
  MessageFromShards,
  MessageToShards,
  ShardUpdate,
  ThreadConfig,
  ThreadKeys,
  ThreadPorts,
} from "./thread_messages.ts";
import { ThreadError } from "../common/thread_error.ts";
import { ThreadConnection } from "./thread_connection.ts";

type OpenMessage = MessageToShards & { readonly kind: "open" };

/** The entry module of a shard thread. */
const workerUrl = (): string => import.meta.resolve("./shard_worker.ts");

/** A proxy for a shard in another thread, as of its last report. */
export class ShardProxy {
  readonly id: number;
  /** The number of its thread. */
  readonly thread: number;
  readonly #unquiesce: () => void;
  #latest: ShardUpdate;
  readonly #capacityWaiters: (() => void)[] = [];

  constructor(id: number, thread: number, unquiesce: () => void) {
    this.id = id;
    this.thread = thread;
    this.#unquiesce = unquiesce;
    this.#latest = {
      status: { id, ...UNOPENED },
      isLeading: false,
      isServing: false,
      hasBegunTerm: false,
      isCongested: false,
      isQuiesced: false,
    };
  }

  get leading(): boolean {
    return this.#latest.isLeading;
  }

  get isServing(): boolean {
    return this.#latest.isServing;
  }

  get hasBegunTerm(): boolean {
    return this.#latest.hasBegunTerm;
  }

  get leader(): NodeId {
    return this.#latest.status.leader;
  }

  get term(): number {
    return this.#latest.status.term;
  }

  get isQuiesced(): boolean {
    return this.#latest.isQuiesced;
  }

  get failedEntry(): ShardStatus["failedEntry"] {
    return this.#latest.status.failedEntry;
  }

  get congested(): boolean {
    return this.#latest.isCongested;
  }

  status(): ShardStatus {
    return this.#latest.status;
  }

  /** Resolves when the shard accepts client requests again. */
  whenUncongested(): Promise<void> {
    return new Promise((resolve) => this.#capacityWaiters.push(resolve));
  }

  /** Wakes the shard if it is quiesced. */
  unquiesce(): void {
    if (this.isQuiesced) this.#unquiesce();
  }

  update(update: ShardUpdate): void {
    this.#latest = update;
    if (!update.isCongested) { for (const resolve of this.#capacityWaiters.splice(0)) resolve(); }
  }
}

export interface ThreadsHost {
  readonly log: Logger;
  readonly members: KnownMembers;
  readonly stateCounters: Float64Array;
  readonly logCounters: Float64Array;
  /**
   * Handles a thread's relay frame: a request from its reconcilers, or a response from its shards.
   */
  relayed(thread: number, frame: Frame): void;
  /** Sends a frame to a peer, or drops it. Returns whether it was accepted. */
  send(to: NodeId, parts: readonly Uint8Array[]): boolean;
  /** Called when a shard's state changes, such as its leader or quiescence. */
  changed(shard: ShardProxy): void;
  nodeState(): LocalNodeState;
  /** Called when a thread's ports change. */
  portsChanged(): void;
  setNewestReplica(replica: ReplicaId): Promise<void>;
  replaced(shard: ReplicaName, later: ReplicaId): void;
  fail(error: Error, shard?: ReplicaName): void;
}

class Thread {
  readonly number: number;
  readonly connection: ThreadConnection;
  readonly #port: ThreadPort;
  readonly #host: ThreadsHost;
  readonly #shards = new Map<number, ShardProxy>();
  /** Resolves with the replicas' initial terms when the pending `open` completes. */
  #opening = Promise.withResolvers<ReadonlyMap<number, ReplicaTerm>>();
  /** Pending `measure` calls. */
  readonly #measuring: ((measures: ThreadMeasures) => void)[] = [];
  readonly #closed = Promise.withResolvers<void>();
  #isOpen = false;
  ports: ThreadPorts = { clientPort: 0, peerPort: 0, failedLogins: 0, blocked: [] };
  /** The shard count in the last `serve` message. */
  #servedShards = 0;

  constructor(number: number, port: ThreadPort, host: ThreadsHost) {
    this.number = number;
    this.#port = port;
    this.#host = host;
    this.connection = new ThreadConnection(port, (frame) => this.#received(frame));
    port.listen(
      (message) => this.#onMessage(message as MessageFromShards),
      (error) => this.#ended(error),
    );
  }

  /** Opens shards without starting them. Returns each replica's initial term, by shard. */
  async open(order: OpenMessage): Promise<ReadonlyMap<number, ReplicaTerm>> {
    this.post(order);
    const replicas = await this.#opening.promise;
    this.#opening = Promise.withResolvers();
    return replicas;
  }

  /** Starts the opened shards, and returns their proxies. */
  run(ids: readonly number[]): ShardProxy[] {
    const shards = ids.map((id) => {
      return new ShardProxy(id, this.number, () => this.post({ kind: "unquiesce", shard: id }));
    });
    for (const shard of shards) this.#shards.set(shard.id, shard);
    this.announce();
    return shards;
  }

  /** Makes the thread announce the current node state to its peers. */
  announce(): void {
    this.post({ kind: "run", nodeState: this.#host.nodeState() });
  }

  /** Lets the thread serve clients, once it runs a shard that they may use. */
  serve(shardCount: number): void {
    if (shardCount === this.#servedShards) return;
    if (!this.#shards.keys().some((id) => id < shardCount)) return;
    this.#servedShards = shardCount;
    this.post({ kind: "serve", shardCount });
  }

  /** Measures the shards. A thread that is stopping does not respond. */
  async measure(request: MeasureRequest): Promise<ThreadMeasures[]> {
    if (!this.#isOpen) return [];
    this.post({ kind: "measure", request });
    return [await new Promise((resolve) => this.#measuring.push(resolve))];
  }

  /** Closes the shards, and ends the thread. */
  async close(isClean: boolean): Promise<void> {
    this.post({ kind: "close", isClean });
    await this.#closed.promise;
    this.#port.close();
  }

  post(message: MessageToShards): void {
    // Preserve the order of frames and messages.
    this.connection.flush();
    this.#port.post(message);
  }

  #received(frame: Frame): void {
    if (frame.type !== PEER_FRAME) return this.#host.relayed(this.number, frame);
    const [to, inner] = unwrapPeerFrame(frame);
    if (this.#host.send(to, [inner.bytes])) return;
    this.post({ kind: "dropped", shard: inner.shard, node: to });
  }

  #onMessage(message: MessageFromShards): void {
    const host = this.#host;
    switch (message.kind) {
      case "frames":
        return this.connection.received(message);
      case "opened":
        this.#isOpen = true;
        return this.#opening.resolve(message.replicas);
      case "shardUpdates":
        for (const update of message.shards) {
          const shard = this.#shards.get(update.status.id)!;
          shard.update(update);
          host.changed(shard);
        }
        return;
      case "measured":
        return this.#measuring.shift()!(message.measures);
      case "ports": {
        const { clientPort, peerPort } = this.ports;
        const ports = this.ports = message.ports;
        if (clientPort !== ports.clientPort || peerPort !== ports.peerPort) host.portsChanged();
        return;
      }
      case "newestReplica":
        return void host.setNewestReplica(message.replica).then(
          () => this.post({ kind: "noted" }),
          // Fail the pending `open` too, because the thread may be waiting for this write while it
          // opens its shards.
          (error) => this.#failed(error),
        );
      case "replaced":
        return host.replaced(message.shard, message.later);
      case "log":
        return host.log[message.level](message.message, message.fields);
      case "failed":
        return this.#failed(
          new ThreadError(message.name, message.message, message.remedy),
          message.shard,
        );
      case "closed":
        return this.#closed.resolve();
    }
  }

  /** Handles an unexpected exit of the thread. */
  #ended(error: Error): void {
    const { stack } = error;
    this.#host.log.error("A thread crashed with an unexpected error (a bug)", { stack });
    this.#failed(error);
    this.#closed.resolve();
  }

  /** Handles a fatal error in the thread, which may keep writing until it reports `closed`. */
  #failed(error: Error, shard?: ReplicaName): void {
    if (this.#isOpen) this.#host.fail(error, shard);
    // There may be no pending `open` to handle the rejection.
    this.#opening.promise.catch(() => {});
    this.#opening.reject(error);
  }
}

/** Peer clock offsets are forwarded to the threads at least this often. */
const CLOCK_FORWARD_MS = 10_000;

/** A larger change in an offset is forwarded immediately. */
const CLOCK_CHANGE_MS = 100;

function differs(a: number | undefined, b: number | undefined): boolean {
  return a === undefined || b === undefined ? a !== b : Math.abs(a - b) > CLOCK_CHANGE_MS;
}

/** All threads except thread 0. A thread starts when there is a shard for it. */
export class ShardThreads {
  readonly #config: NodeConfig;
  readonly #runtime: NodeRuntime;
  readonly #host: ThreadsHost;
  readonly #threads = new Map<number, Thread>();
  readonly #shards = new Map<number, ShardProxy>();
  #policies: readonly Policy[] = [];
  /** Shards that are open but not started. */
  #waiting: readonly number[] = [];
  /** The peer state to replay to a new thread: connections, node states and clocks. */
  readonly #connected = new Set<NodeId>();
  readonly #nodeStates = new Map<NodeId, PeerState>();
  readonly #clocks = new Map<
    NodeId,
    { readonly difference: ClockDifference; readonly atMs: number; readonly ownMs: number }
  >();
  /** Unsubscribes from certificate renewals. */
  readonly #unsubscribes: readonly ((() => void) | undefined)[];

  /** @param shards The expected shard count, so that their threads can start early. */
  constructor(config: NodeConfig, runtime: NodeRuntime, shards: number, host: ThreadsHost) {
    this.#config = config;
    this.#runtime = runtime;
    this.#host = host;
    for (let id = 0; id < shards; id++) if (this.threadOf(id) > 0) this.#threadFor(id);
    const renewed = () => this.#broadcast({ kind: "renewed", keys: keysOf(config) });
    this.#unsubscribes = [config.tls?.watch(renewed), config.peerTls?.watch(renewed)];
    host.members.watch(() => this.#broadcast({ kind: "members", list: host.members.list! }));
  }

  /** The connection to a thread that has started. */
  connectionTo(thread: number): ThreadConnection {
    return this.#threads.get(thread)!.connection;
  }

  /** Which thread runs a shard. */
  threadOf(id: number): number {
    return id % this.#config.threads!;
  }

  /** The ephemeral ports of each thread; 0 where it has none of its own. */
  get ports(): Pick<PeerState, "clientPorts" | "peerPorts"> {
    const threads = Array.from({ length: this.#config.threads! }, (_, i) => this.#threads.get(i));
    return {
      clientPorts: threads.map((thread) => thread?.ports.clientPort ?? 0),
      peerPorts: threads.map((thread) => thread?.ports.peerPort ?? 0),
    };
  }

  /** The users that these threads refuse. */
  get blocked(): Verdict[] {
    return [...this.#threads.values()].flatMap(({ ports }) => ports.blocked);
  }

  /** Failed logins across these threads. */
  get failedLogins(): number {
    return this.#threads.values().reduce((sum, thread) => sum + thread.ports.failedLogins, 0);
  }

  /** Lets all threads serve clients for the first `shardCount` shards. */
  serve(shardCount: number): void {
    for (const thread of this.#threads.values()) thread.serve(shardCount);
  }

  /** Measures the shards of all threads. */
  async measure(request: MeasureRequest): Promise<ThreadMeasures[]> {
    const threads = Array.from(this.#threads.values(), (thread) => thread.measure(request));
    return (await Promise.all(threads)).flat();
  }

  #threadFor(id: number): Thread {
    const number = this.threadOf(id);
    let thread = this.#threads.get(number);
    if (thread === undefined) {
      thread = new Thread(number, this.#runtime.startThread!(workerUrl()), this.#host);
      this.#threads.set(number, thread);
      this.#replayPeerState(thread);
      if (this.#policies.length > 0) thread.post({ kind: "policies", policies: this.#policies });
    }
    return thread;
  }

  #replayPeerState(thread: Thread): void {
    for (const node of this.#connected) thread.post({ kind: "peer", event: "connected", node });
    for (const [node, nodeState] of this.#nodeStates) {
      thread.post({ kind: "nodeState", node, nodeState });
    }
    for (const [node, { difference, ownMs }] of this.#clocks) {
      // The offset is relative to this machine's clock, which may have been set since.
      const setByMs = this.#ownMs - ownMs;
      thread.post({ kind: "clock", node, difference: shiftOffsets(difference, setByMs) });
    }
  }

  setPolicies(policies: readonly Policy[]): void {
    if (policies.length + this.#policies.length === 0) return;
    this.#policies = policies;
    this.#broadcast({ kind: "policies", policies });
  }

  /** A shard that another thread runs. */
  get(id: number): ShardProxy | undefined {
    return this.#shards.get(id);
  }

  /** The running shards. */
  list(): MapIterator<ShardProxy> {
    return this.#shards.values();
  }

  /** Opens shards without starting them. Returns each replica's initial term, by shard. */
  async open(
    ids: readonly number[],
    order: Omit<
      OpenMessage,
      "kind" | "thread" | "config" | "keys" | "members" | "shards" | "stateCounters" | "logCounters"
    >,
  ): Promise<Map<number, ReplicaTerm>> {
    const config = threadConfig(this.#config);
    const keys = keysOf(this.#config);
    const members = this.#host.members.list;
    const byThread = Map.groupBy(ids, (id) => this.#threadFor(id));
    const opened = await Promise.all(
      Array.from(byThread, ([thread, shards]) => {
        const { number } = thread;
        return thread.open({
          kind: "open",
          thread: number,
          config,
          keys,
          members,
          shards,
          stateCounters: this.#host.stateCounters,
          logCounters: this.#host.logCounters,
          ...order,
        });
      }),
    );
    this.#waiting = ids;
    return new Map(opened.flatMap((replicas) => [...replicas]));
  }

  /** Starts the opened shards. */
  run(): void {
    for (const [thread, ids] of Map.groupBy(this.#waiting, (id) => this.#threadFor(id))) {
      for (const shard of thread.run(ids)) this.#shards.set(shard.id, shard);
    }
    this.#waiting = [];
  }

  /** Makes all threads that run shards announce the current node state. */
  announce(): void {
    const running = new Set(Array.from(this.#shards.values(), ({ thread }) => thread));
    for (const number of running) this.#threads.get(number)!.announce();
  }

  /**
   * Forwards a peer's frame to its shard's thread. Returns `false` if no other thread runs the
   * shard.
   */
  receive(from: NodeId, frame: Frame): boolean {
    const shard = this.#shards.get(frame.shard);
    if (shard === undefined) return false;
    this.connectionTo(shard.thread).send(wrapPeerFrame(from, [frame.bytes]));
    return true;
  }

  /** Forwards a peer's node state. */
  onNodeState(node: NodeId, nodeState: PeerState): void {
    this.#nodeStates.set(node, nodeState);
    this.#broadcast({ kind: "nodeState", node, nodeState });
  }

  /** Forwards a peer's clock offsets, skipping small changes. */
  onClockOffsets(node: NodeId, difference: ClockDifference): void {
    const nowMs = this.#runtime.clock.monotonic();
    const known = this.#clocks.get(node);
    const hasChanged = known === undefined || nowMs - known.atMs > CLOCK_FORWARD_MS ||
      differs(known.difference.clockMs, difference.clockMs) ||
      differs(known.difference.calendarMs, difference.calendarMs);
    if (!hasChanged) return;
    this.#clocks.set(node, { difference, atMs: nowMs, ownMs: this.#ownMs });
    this.#broadcast({ kind: "clock", node, difference });
  }

  /** Forwards a peer connection event. */
  onPeerEvent(event: PeerEvent, node: NodeId): void {
    if (event === "connected") this.#connected.add(node);
    else if (event === "sendingLost") this.#connected.delete(node);
    else if (event === "receivingLost") this.#nodeStates.delete(node);
    if (event === "sendingLost" || event === "receivingLost") this.#clocks.delete(node);
    this.#broadcast({ kind: "peer", event, node });
  }

  handOver(): void {
    this.#broadcast({ kind: "handOver" });
  }

  /** Moves the leadership of a shard to another node, if one of the threads leads it. */
  transferLeader(shard: number, to: NodeId): void {
    this.#broadcast({ kind: "transferLeader", shard, to });
  }

  async close(isClean: boolean): Promise<void> {
    for (const forget of this.#unsubscribes) forget?.();
    await Promise.all(Array.from(this.#threads.values(), (thread) => thread.close(isClean)));
  }

  /** How far the clock of this machine is ahead of its monotonic time. */
  get #ownMs(): number {
    const { clock } = this.#runtime;
    return clock.now() - clock.monotonic();
  }

  #broadcast(message: MessageToShards): void {
    for (const thread of this.#threads.values()) thread.post(message);
  }
}

/** The same offsets, relative to a local clock that was set forward by `ms`. */
function shiftOffsets({ clockMs, calendarMs }: ClockDifference, ms: number): ClockDifference {
  return {
    clockMs: clockMs - ms,
    ...(calendarMs === undefined ? {} : { calendarMs: calendarMs - ms }),
  };
}

function threadConfig(config: NodeConfig): ThreadConfig {
  const { log: _, waitsFor: _1, adminRequest: _2, tls: _3, peerTls: _4, observer: _5, ...plain } =
    config;
  return plain;
}

function keysOf({ tls, peerTls }: NodeConfig): ThreadKeys {
  return { tls: tls?.current, peerTls: peerTls?.current };
}
