/**
 * The client's view of the cluster: the nodes, the shard leaders, and the connections.
 *
 * A request goes directly to the leader of its shard. If the leader is unreachable, another node
 * relays it. The view can be stale at any time, so the client refetches the cluster map (the nodes
 * and shard leaders) when a leader rejects a request, a connection is lost, or a response is
 * overdue. After a lost connection it dials all other nodes at once, and uses the first that
 * responds.
 *
 * The client rejects nodes of another cluster, unless that cluster has replaced its own. It assumes
 * so when a configured server that belonged to the old cluster now belongs to another, and no known
 * address leads to the old cluster. A new cluster with the same members has the same id, and is
 * detected by a log index that went backward. In both cases the client first discards all its
 * state, because session and partition ids mean something else in the new cluster.
 *
 * @module
 */

import {
  type ClusterMetadata,
  ErrorCode,
  type Frame,
  MalformedFrameError,
  type NodeInfo,
} from "../../lib/wire/mod.ts";
import type { Address, ClientRuntime, Clock } from "../../lib/runtime/runtime.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { TlsError } from "../../lib/runtime/tls_failure.ts";
import {
  anyWithGracePeriod,
  Backoff,
  sleep,
  untilAborted,
  withTimeout,
} from "../../lib/runtime/waiting.ts";
import { NoWebSocketError } from "../../lib/runtime/web_socket.ts";
import { ServerNames } from "./server_names.ts";
import { Connection, type ConnectionEvents } from "./connection.ts";
import {
  ClientClosedError,
  ConnectionLostError,
  FlowMQError,
  hasCode,
  isForbidden,
} from "../common/errors.ts";
import { EventLoop } from "./event_loop.ts";
import { Leaders } from "./leaders.ts";
import { clientLimits, type ClientSettings } from "../common/options.ts";
import { parseServer } from "./servers.ts";
import { ThreadConnections } from "./thread_connections.ts";

/** Receives the pushes of all connections: frames that answer no request, such as deliveries. */
export type PushListener = (connection: Connection, frame: Frame) => void;

/**
 * How long a client that knows its cluster's uid avoids nodes that report none. Such a node may
 * belong to that cluster, and only not have caught up yet.
 */
const UID_WAIT_MS = 2_000;

/** Nodes, leaders and connections of one client. */
export class Cluster {
  readonly leaders: Leaders = new Leaders();
  readonly #onPush: PushListener;
  readonly #eventLoop: EventLoop;
  readonly #closing = new AbortController();
  #isClosed = false;
  /** The configured servers, plus the addresses that nodes have advertised. */
  readonly #addresses = new Map<string, Address>();
  /** The advertised client address of each node. */
  readonly #nodeAddress = new Map<number, string>();
  /** The nodes for which the last map had an address. */
  #mappedNodes: readonly NodeInfo[] = [];
  readonly #connections = new Map<number, Connection>();
  readonly #threads: ThreadConnections;
  /**
   * Addresses whose dial failed slowly, and until when to avoid them. An address that refuses the
   * connection is not avoided, because redialing it costs no time.
   */
  readonly #avoidedUntilMs = new Map<string, number>();
  readonly #dials = new Map<string, Promise<Connection>>();
  /** The number of consecutive dials that have timed out, by address. */
  readonly #dialTimeouts = new Map<string, number>();
  /** The pending map request of each connection. */
  readonly #mapRequests = new Map<Connection, Promise<ClusterMetadata>>();
  /** The configured servers. */
  readonly #servers: ReadonlyMap<string, Address>;
  readonly #names: ServerNames;
  /** Addresses at which a node of this cluster has responded. */
  readonly #memberAddresses = new Set<string>();
  /**
   * Addresses at which a dial has failed or reached another cluster. Cleared when the last
   * connection ends, so that only fresh failures suggest that the cluster was replaced.
   */
  readonly #lostAddresses = new Set<string>();
  /** A cached authentication failure, and until when not to retry. */
  #authFailure: { readonly error: FlowMQError; readonly untilMs: number } | undefined;
  #clusterId: string | undefined;
  /** Distinguishes clusters with the same id; empty until a node has reported it. */
  #uid = "";
  /** Since when only nodes that lack a uid have accepted a dial, although the cluster has one. */
  #uidMissingSinceMs: number | undefined;
  #incarnation = 1;
  #messageBytesMax = 0;
  /**
   * Set after a rollback until a publish has failed, so that an idle publisher learns of it too.
   */
  unreportedLoss: string | undefined;
  #onReplaced: ((error: FlowMQError) => void) | undefined;
  #refreshing: Promise<void> | undefined;
  /** When the last cluster map arrived, or `sweep()` last requested one. */
  #mapMs: number;
  /**
   * The connection to a node whose last map left a shard without a known leader. That node may be
   * cut off from the others, so they are queried first.
   */
  #leaderlessNode: Connection | undefined;

  /**
   * @param servers The seed addresses.
   * @param onPush Receives push frames.
   */
  constructor(
    servers: readonly Address[],
    readonly settings: ClientSettings,
    readonly runtime: ClientRuntime,
    onPush: PushListener,
  ) {
    this.#onPush = onPush;
    this.#eventLoop = EventLoop.of(runtime.clock);
    this.#mapMs = runtime.clock.monotonic();
    const toThread = (address: Address, nodeId: number) => this.#openThread(address, nodeId);
    this.#threads = new ThreadConnections(runtime.clock, toThread);
    this.#servers = new Map(servers.map((server) => [formatAddress(server), server]));
    this.#names = new ServerNames(servers, runtime);
    for (const [text, server] of this.#servers) this.#addresses.set(text, server);
  }

  /**
   * The cluster's incarnation. Incremented each time the cluster turns out to have been replaced.
   */
  get incarnation(): number {
    return this.#incarnation;
  }

  /** Distinguishes this cluster from others. Without a uid, only from those with another id. */
  get identity(): string {
    return `${this.#clusterId}/${this.#uid}`;
  }

  /** False for a moment in a new cluster, and while a cluster has no member list. */
  get hasUid(): boolean {
    return this.#uid !== "";
  }

  /** The broker's size limit for a message: key, headers and body together. */
  get messageBytesMax(): number {
    return this.#messageBytesMax;
  }

  /** Checked for every message, for which `closed.aborted` is too slow. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** A signal that is aborted when the client closes. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /**
   * Waits for a connection that can serve a shard: to its leader, or to a node that relays.
   *
   * @throws {FlowMQError} when authentication fails.
   * @throws {ClientClosedError} when the client is closed, or the signal's reason when it is
   *   aborted.
   */
  async acquire(shard: number, signal?: AbortSignal): Promise<Connection> {
    const backoff = new Backoff(clientLimits.backoff, this.runtime.random);
    for (;;) {
      this.#closing.signal.throwIfAborted();
      signal?.throwIfAborted();
      this.#throwIfAuthFailed();
      const connection = await untilAborted(this.#find(shard), signal);
      if (connection !== undefined) return connection;
      await this.#pause(backoff, signal);
    }
  }

  /**
   * Waits for a connection to any node.
   *
   * @throws {ConnectionLostError} when the signal is aborted, with the last failed attempt. Thrown
   *   immediately if all nodes fail with a permanent error.
   */
  async acquireAny(signal?: AbortSignal): Promise<Connection> {
    const backoff = new Backoff(clientLimits.backoff, this.runtime.random);
    let lastError: unknown;
    for (;;) {
      this.#closing.signal.throwIfAborted();
      try {
        return this.#anyConnection() ?? await untilAborted(this.#dialAny(), signal);
      } catch (error) {
        const permanentError = permanentErrorIn(error);
        if (permanentError !== undefined) throw permanentError;
        // The dial error is more informative than the signal's reason.
        if (!signal?.aborted || lastError === undefined) lastError = error;
      }
      if (signal?.aborted) throw lastError;
      try {
        await this.#pause(backoff, signal);
      } catch (error) {
        throw this.#closing.signal.aborted ? error : lastError;
      }
    }
  }

  /** The open connections to nodes. */
  get connections(): Connection[] {
    return [...this.#connections.values()];
  }

  #throwIfAuthFailed(): void {
    // A node that has not learned of a new user yet may reject a client that other nodes accept.
    if (this.#authFailure === undefined || this.#connections.size > 0) return;
    if (this.runtime.clock.monotonic() < this.#authFailure.untilMs) throw this.#authFailure.error;
    this.#authFailure = undefined;
  }

  /**
   * Connects to the node at an address. Rejects with a `ConnectionLostError` if it does not
   * respond.
   */
  connectTo(address: Address): Promise<Connection> {
    for (const connection of this.#connections.values()) {
      if (formatAddress(connection.address) === formatAddress(address)) {
        return Promise.resolve(connection);
      }
    }
    return this.#dial(address);
  }

  /**
   * Sets the callback for a replaced cluster. It runs before any request is sent to the new one.
   */
  whenReplaced(callback: (error: FlowMQError) => void): void {
    this.#onReplaced = callback;
  }

  /**
   * Fetches the cluster map. The request is hedged: while no response arrives, more nodes are asked
   * one by one, so that an unresponsive node does not block it.
   *
   * @throws {ConnectionLostError} when no node responds.
   */
  metadata(): Promise<ClusterMetadata> {
    return this.#hedge((connection) => this.#fetchMapFrom(connection));
  }

  /**
   * Like {@linkcode metadata}, but shares pending requests, so that repeated lookups do not pile up
   * at a slow node.
   *
   * @param avoid A node not to ask.
   */
  #lookUp(avoid?: Connection): Promise<ClusterMetadata> {
    return this.#hedge((connection) => this.#sharedMapFrom(connection), avoid);
  }

  #sharedMapFrom(connection: Connection): Promise<ClusterMetadata> {
    let map = this.#mapRequests.get(connection);
    if (map === undefined) {
      map = this.#fetchMapFrom(connection).finally(() => this.#mapRequests.delete(connection));
      this.#mapRequests.set(connection, map);
    }
    return map;
  }

  /** Fetches the addresses of new and moved nodes while a node that knows them is still there. */
  #peersListed(connection: Connection, ids: readonly number[], addresses: readonly string[]): void {
    const mapped = this.#mappedNodes;
    const isCurrent = ids.every((id) => mapped.some((node) => node.id === id)) &&
      addresses.every((address) => mapped.some((node) => node.address === address));
    if (!isCurrent) this.#sharedMapFrom(connection).catch(() => {});
  }

  async #hedge(
    fetchFrom: (connection: Connection) => Promise<ClusterMetadata>,
    avoid?: Connection,
  ): Promise<ClusterMetadata> {
    const queried = new Set(avoid === undefined ? [] : [avoid]);
    const responses: Promise<ClusterMetadata>[] = [];
    let next = this.#anyConnection(queried);
    while (next !== undefined) {
      queried.add(next);
      responses.push(fetchFrom(next));
      const map = await resultWithin(
        Promise.any(responses),
        next.timeoutClock,
        clientLimits.mapHedgeMs,
      );
      if (map !== undefined) return map;
      next = this.#anyConnection(queried);
    }
    responses.push(this.#dialAny(queried).then(fetchFrom));
    try {
      return await Promise.any(responses);
    } catch (error) {
      throw error instanceof AggregateError ? error.errors.at(-1) : error;
    }
  }

  /** Fetches the map from one node, and updates the view. */
  async #fetchMapFrom(connection: Connection): Promise<ClusterMetadata> {
    const map = await connection.request({ kind: "metadata" }, 0);
    this.#applyMap(map, connection);
    if (map.shards.some(({ id }) => this.leaders.of(id) === 0)) this.#leaderlessNode = connection;
    else if (this.#leaderlessNode === connection) this.#leaderlessNode = undefined;
    return map;
  }

  /**
   * Detects unresponsive connections and refreshes an old map. Runs on every sweep, the client's
   * periodic check for timeouts.
   */
  sweep(nowMs: number): void {
    for (const connection of this.#connections.values()) this.#check(connection, nowMs);
    for (const connection of this.#threads.list()) this.#check(connection, nowMs);
    if (nowMs - this.#mapMs < clientLimits.mapAgeMsMax || this.#connections.size === 0) return;
    this.#mapMs = nowMs;
    void this.#refresh();
  }

  #check(connection: Connection, nowMs: number): void {
    if (connection.checkAlive(nowMs, this.settings)) void this.#checkLeadership(connection);
  }

  /** Closes all connections. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const reason = new ClientClosedError();
    this.#closing.abort(reason);
    for (const connection of [...this.#connections.values(), ...this.#threads.list()]) {
      connection.close(reason);
    }
  }

  async #pause(backoff: Backoff, signal?: AbortSignal): Promise<void> {
    const pause = sleep(this.runtime.clock, backoff.next(), this.#closing.signal);
    await untilAborted(pause, signal);
  }

  /** One attempt to find a connection for a shard. */
  async #find(shard: number): Promise<Connection | undefined> {
    if (this.leaders.of(shard) === 0) await this.#refresh(this.#leaderlessNode);
    const leader = this.leaders.of(shard);
    // Any node rejects a request for a halted shard, which is better than waiting for a leader.
    if (leader === 0) return this.leaders.isHalted(shard) ? this.#anyConnection() : undefined;
    const address = this.#nodeAddress.get(leader);
    if (address !== undefined && !this.#isAvoided(address)) {
      const atThread = await this.#threads.find(leader, parseServer(address), shard);
      if (atThread !== undefined) return atThread;
    }
    const direct = this.#connections.get(leader);
    if (direct !== undefined) return direct;
    if (address !== undefined && !this.#isAvoided(address)) {
      const dialed = await this.#tryDial(address);
      if (dialed instanceof Connection) return dialed;
      // Forget the leader, so that the next attempt refetches the map, which may name another.
      this.leaders.setHint(shard, 0);
      // The dial is still pending, and the nodes may elect another leader in the meantime. Do not
      // relay requests to a leader that may be dead, unless an earlier dial to it also timed out:
      // then probably only this client cannot reach it.
      if (dialed === "pending" && !this.#avoidedUntilMs.has(address)) return undefined;
    }
    // The leader is unreachable from here, so relay through any node.
    const relay = this.#anyConnection();
    // With no connection left, forget the leader, so that the next attempt looks it up and dials
    // all nodes.
    if (relay === undefined) this.leaders.setHint(shard, 0);
    return relay;
  }

  /** Dials, and waits only briefly for the result. */
  async #tryDial(address: string): Promise<Connection | "failed" | "pending"> {
    const clock = this.#eventLoop.timeoutClock(address);
    const startMs = clock.monotonic();
    const dialed = this.#dial(parseServer(address)).then((connection) => {
      this.#avoidedUntilMs.delete(address);
      return connection;
    }, () => {
      const nowMs = clock.monotonic();
      if (nowMs - startMs > clientLimits.stallMs) {
        this.#avoidedUntilMs.set(address, nowMs + clientLimits.cooldownMs);
      }
      return "failed" as const;
    });
    return await withTimeout(dialed, clock, clientLimits.dialWaitMs, "pending");
  }

  /** Whether a dial to this address has recently timed out. */
  #isAvoided(address: string): boolean {
    const untilMs = this.#avoidedUntilMs.get(address);
    return untilMs !== undefined && this.runtime.clock.monotonic() < untilMs;
  }

  /** Refreshes the map. Concurrent callers share one request. */
  async #refresh(avoid?: Connection): Promise<void> {
    this.#refreshing ??= this.#fetchMap(avoid).finally(() => this.#refreshing = undefined);
    await this.#refreshing;
  }

  /**
   * Requests the map from nodes other than `avoid` first, then from all, since `avoid` may have
   * caught up by then. Responses that arrive after this returns still update the view. Never
   * rejects.
   */
  async #fetchMap(avoid: Connection | undefined): Promise<void> {
    const clock = this.#eventLoop.timeoutClock();
    if (avoid !== undefined) {
      const map = await resultWithin(this.#lookUp(avoid), clock, clientLimits.mapHedgeMs);
      if (map !== undefined) return;
    }
    await resultWithin(this.#lookUp(), clock, clientLimits.mapRoundMs);
  }

  /**
   * Handles an overdue response: stops waiting for the shards that, according to other nodes, the
   * connection's node no longer leads. While requests are pending, only their shards count.
   */
  async #checkLeadership(connection: Connection): Promise<void> {
    const nodeId = connection.welcome.nodeId;
    const led = this.leaders.ledBy(nodeId);
    await this.#refresh(connection);
    const { awaitedShards } = connection;
    const shards = awaitedShards.length > 0 ? awaitedShards : led;
    const lost = shards.filter((shard) => ![nodeId, 0].includes(this.leaders.of(shard)));
    if (lost.length > 0) connection.leave([...new Set(lost)]);
  }

  #applyMap(map: ClusterMetadata, from: Connection): void {
    this.#mapMs = this.runtime.clock.monotonic();
    this.#mappedNodes = map.nodes.filter(({ address }) => address !== null);
    const { staysWithServers, isHttp = false } = this.runtime.dialer;
    const advertised = new Map(
      map.nodes.map((node) => [node.id, advertisedAddressOf(node, isHttp)]),
    );
    // If the node was reached over HTTP at another address than it advertises, there is probably a
    // proxy in between, so the advertised addresses are ignored.
    const isDirect = !isHttp || advertised.get(map.nodeId) === formatAddress(from.address);
    for (const { id, ports } of map.nodes) {
      const addressText = advertised.get(id);
      if (addressText === undefined || staysWithServers || !isDirect) continue;
      if (!isHttp) this.#threads.setPorts(id, ports);
      this.#addresses.set(addressText, parseServer(addressText));
      this.#nodeAddress.set(id, addressText);
    }
    this.leaders.applyMap(map.shards);
  }

  #anyConnection(avoid?: ReadonlySet<Connection>): Connection | undefined {
    const usable = [...this.#connections.values()].filter((one) => !avoid?.has(one));
    return usable[Math.floor(this.runtime.random() * usable.length)];
  }

  /**
   * Dials all unconnected nodes and returns the first that responds. The others stay connected.
   * Once one dial has failed, it waits only briefly for the rest: they continue, and the caller
   * retries.
   */
  async #dialAny(avoid: ReadonlySet<Connection> = new Set()): Promise<Connection> {
    const known = new Set(Array.from(avoid, ({ address }) => formatAddress(address)));
    // The caller retries, so the next round dials what this lookup finds.
    void this.#names.refresh();
    const addresses = [...this.#addresses.values(), ...this.#names.addresses]
      .filter((address) => !known.has(formatAddress(address)));
    if (addresses.length === 0) {
      throw new ConnectionLostError("Cannot connect: no other node is known");
    }
    const pendingAddresses = new Set(addresses.map(formatAddress));
    const dials = addresses.map((address) =>
      this.connectTo(address).finally(() => pendingAddresses.delete(formatAddress(address)))
    );
    try {
      return await anyWithGracePeriod(
        dials,
        this.#eventLoop.timeoutClock(),
        clientLimits.dialWaitMs,
      );
    } catch (error) {
      const errors: Error[] = error instanceof AggregateError ? error.errors : [error];
      const permanentErrors = errors.map(permanentErrorIn);
      const forbidden = permanentErrors.find(isForbidden);
      if (forbidden !== undefined) throw forbidden;
      if (pendingAddresses.size === 0 && !permanentErrors.includes(undefined)) {
        throw permanentErrors[0];
      }
      if (dials.length === 1) throw errors[0];
      const reasons = [
        ...errors.map(({ message }) => message),
        ...Array.from(pendingAddresses, (address) => `${address} has not responded yet`),
      ];
      throw new ConnectionLostError(`Cannot connect to any node: ${reasons.join("; ")}`);
    }
  }

  /** Dials an address. Concurrent callers share one dial. */
  #dial(address: Address): Promise<Connection> {
    const text = formatAddress(address);
    let dial = this.#dials.get(text);
    if (dial === undefined) {
      dial = this.#open(address).finally(() => this.#dials.delete(text));
      this.#dials.set(text, dial);
    }
    return dial;
  }

  /** Connects to a thread of a node that belongs to this cluster. */
  async #openThread(address: Address, nodeId: number): Promise<Connection> {
    const connection = await this.#connect(address);
    const { welcome } = connection;
    if (welcome.nodeId === nodeId && welcome.clusterId === this.#clusterId) return connection;
    connection.close();
    throw new ConnectionLostError(
      `Node ${nodeId} no longer has a thread on port ${address.port}`,
    );
  }

  async #connect(address: Address): Promise<Connection> {
    const events: ConnectionEvents = {
      leaderOf: (shard) => this.leaders.of(shard),
      pushed: this.#onPush,
      peersListed: (connection, ids, addresses) => this.#peersListed(connection, ids, addresses),
      uidReported: (connection, uid) => this.#uidReported(connection, uid),
      ended: (connection) => this.#ended(connection),
    };
    const { signal } = this.#closing;
    const addressText = formatAddress(address);
    const timeouts = this.#dialTimeouts.get(addressText) ?? 0;
    this.#dialTimeouts.delete(addressText);
    const timeoutMs = this.#eventLoop.dialTimeoutMs(timeouts);
    const startMs = this.runtime.clock.monotonic();
    try {
      return await Connection.open(address, this.settings, this.runtime, events, timeoutMs, signal);
    } catch (error) {
      // A timer may fire slightly early, and a refusal that is this slow also indicates lag.
      const isTimeout = this.runtime.clock.monotonic() - startMs > timeoutMs / 2;
      if (isTimeout) this.#dialTimeouts.set(addressText, timeouts + 1);
      throw error;
    }
  }

  async #open(address: Address): Promise<Connection> {
    const addressText = formatAddress(address);
    const connection = await this.#connect(address).catch((error) => {
      const permanentError = permanentErrorIn(error);
      if (isForbidden(permanentError)) {
        const untilMs = this.runtime.clock.monotonic() + clientLimits.cooldownMs;
        this.#authFailure = { error: permanentError, untilMs };
      }
      this.#lostAddresses.add(addressText);
      throw error;
    });
    const { nodeId, clusterId, limits, isNew = false, uid = "" } = connection.welcome;
    if (this.#mustWaitForUid(connection.welcome.uid)) {
      connection.close();
      throw new ConnectionLostError(
        `Cannot use node ${nodeId} at ${addressText} yet: it is new, and has not joined a cluster`,
      );
    }
    // A new node's cluster id is provisional: it may still learn a different one from its peers.
    if (!isNew) this.#clusterId ??= clusterId;
    const known = this.#clusterId ?? clusterId;
    if (clusterId !== known || this.#isOtherUid(uid)) {
      this.#lostAddresses.add(addressText);
      if (isNew || !this.#isReplacedAt(addressText)) {
        connection.close();
        const difference = clusterId === known
          ? `uid ${uid}, expected ${this.#uid}`
          : `cluster id ${clusterId}, expected ${known}`;
        throw new ConnectionLostError(
          `Cannot use node ${nodeId} at ${addressText}: it belongs to another cluster (${difference})`,
        );
      }
      this.#clusterId = clusterId;
      this.resetForNewCluster();
    }
    this.#uid ||= uid;
    this.#memberAddresses.add(addressText);
    this.#lostAddresses.delete(addressText);
    const existing = this.#connections.get(nodeId);
    if (existing !== undefined && !existing.isEnded) {
      // The node is already connected, for example through another of its addresses.
      connection.close();
      return existing;
    }
    if (this.#closing.signal.aborted) connection.close(this.#closing.signal.reason);
    if (connection.isEnded) {
      throw new ConnectionLostError("Lost the connection after the handshake");
    }
    this.#connections.set(nodeId, connection);
    this.#messageBytesMax = limits.messageBytesMax;
    return connection;
  }

  /**
   * Whether a node may belong to a recreated cluster that has no uid yet. It gets one as soon as
   * it has a quorum, which may never happen, so the wait is limited. While another node is
   * connected, the cluster still exists, and this node has only not caught up.
   */
  #mustWaitForUid(uid: string | undefined): boolean {
    if (uid !== "" || this.#uid === "" || this.#connections.size > 0) {
      this.#uidMissingSinceMs = undefined;
      return false;
    }
    const nowMs = this.runtime.clock.monotonic();
    return nowMs - (this.#uidMissingSinceMs ??= nowMs) < UID_WAIT_MS;
  }

  #isOtherUid(uid: string): boolean {
    return uid !== "" && this.#uid !== "" && uid !== this.#uid;
  }

  /** Drops a connection that turns out to lead to another cluster. The next dial handles that. */
  #uidReported(connection: Connection, uid: string): void {
    if (this.#isOtherUid(uid)) connection.close();
    else this.#uid = uid;
  }

  /**
   * Whether the cluster at this address has replaced ours: a configured server has changed
   * clusters, and no known address leads to the old one.
   */
  #isReplacedAt(addressText: string): boolean {
    return this.#servers.has(addressText) && this.#memberAddresses.has(addressText) &&
      this.#connections.size === 0 &&
      [...this.#addresses.keys()].every((address) => this.#lostAddresses.has(address));
  }

  /** Discards all state, because the cluster was replaced by one without the old data. */
  resetForNewCluster(reason = "The cluster was replaced by a new one without the old data"): void {
    const error = new FlowMQError(reason, {
      code: ErrorCode.partitionNotFound,
      maybeApplied: true,
    });
    this.#incarnation++;
    this.#uid = "";
    this.#addresses.clear();
    for (const [text, server] of this.#servers) this.#addresses.set(text, server);
    this.#nodeAddress.clear();
    this.#mappedNodes = [];
    this.leaders.clear();
    this.#lostAddresses.clear();
    this.#onReplaced?.(error);
  }

  #ended(connection: Connection): void {
    // The node may have died, so forget which shards it leads.
    if (this.#threads.ended(connection)) this.leaders.forget(connection.welcome.nodeId);
    if (this.#leaderlessNode === connection) this.#leaderlessNode = undefined;
    for (const [nodeId, other] of this.#connections) {
      if (other !== connection) continue;
      this.#connections.delete(nodeId);
      if (this.#connections.size === 0) this.#lostAddresses.clear();
      this.leaders.forget(nodeId);
    }
  }
}

/** Waits up to `ms` for a promise. Returns `undefined` on timeout or rejection. */
function resultWithin<T>(promise: Promise<T>, clock: Clock, ms: number): Promise<T | undefined> {
  return withTimeout(promise.catch(() => undefined), clock, ms, undefined);
}

/**
 * The address that a node advertises to clients, with its HTTP port if `isHttp`; `undefined` if it
 * has none.
 */
function advertisedAddressOf(
  { id, address, httpPort }: NodeInfo,
  isHttp: boolean,
): string | undefined {
  if (address === null || isHttp && httpPort === undefined) return undefined;
  try {
    const { hostname } = parseServer(address);
    return isHttp ? formatAddress({ hostname, port: httpPort! }) : address;
  } catch (error) {
    const message = `Cannot use the address of node ${id}`;
    throw new MalformedFrameError(message, undefined, { cause: error });
  }
}

/**
 * Finds a cause that retrying cannot fix: failed authentication, too many clients, an invalid
 * certificate, a peer that does not speak the protocol, or no network permission.
 */
function permanentErrorIn(error: unknown): FlowMQError | undefined {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (isForbidden(cause)) return cause;
    if (hasCode(cause, ErrorCode.limitReached, ErrorCode.unsupportedProtocol)) {
      return new ConnectionLostError(cause.message, { code: cause.code, cause: error });
    }
    // Return the outer error, which includes the cause's message. For `NotCapable`, that message
    // names the Deno permission flag that is missing.
    const isFinal = cause.name === "NotCapable" || cause instanceof MalformedFrameError ||
      cause instanceof NoWebSocketError ||
      cause instanceof TlsError && !cause.isTransient;
    if (isFinal) return error as ConnectionLostError;
  }
  return undefined;
}
