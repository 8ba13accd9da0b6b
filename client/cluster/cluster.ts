/**
 * The cluster as a client sees it: the nodes, who leads which shard, and the connections.
 *
 * A request goes straight to the leader of its shard. If the leader cannot be reached, another node relays
 * the request. What the client knows may be out of date at any time. So it asks for the map again when a
 * leader refuses, when a connection is lost, and when a connection owes an answer for too long. After a lost
 * connection it dials all other nodes at once, and uses the first that answers.
 *
 * The client refuses nodes of another cluster, unless its own cluster is lost and a new one has taken its
 * place. It believes that when two things hold: a server that the caller named was a node of the old cluster
 * and now is one of another, and no known address leads to the old cluster any more. A new cluster with the
 * same members has the same id; the client recognises it by a log that went back. In both cases the client
 * first forgets all it knew: the old numbers of sessions and partitions mean others in the new cluster.
 *
 * @module
 */

import {
  type ClusterMetadata,
  ErrorCode,
  type Frame,
  MalformedFrameError,
  type NodeInfo,
} from "../../wire/mod.ts";
import type { Address, ClientRuntime } from "../../runtime/runtime.ts";
import { formatAddress } from "../../runtime/address.ts";
import { TlsError } from "../../runtime/tls_failure.ts";
import { Backoff, firstOf, inTime, sleep, untilAborted } from "../../runtime/waiting.ts";
import { NoWebSocketError } from "../../runtime/web_socket.ts";
import { Connection } from "./connection.ts";
import {
  ClientClosedError,
  ConnectionLostError,
  FlowMQError,
  hasCode,
  isForbidden,
} from "../common/errors.ts";
import { Leaders } from "./leaders.ts";
import { clientLimits, type ClientSettings } from "../common/options.ts";
import { parseServer } from "./servers.ts";
import { ThreadConnections } from "./thread_connections.ts";

/** Gets the frames that answer no request, of all connections. */
export type PushListener = (connection: Connection, frame: Frame) => void;

/** Nodes, leaders and connections of one client. */
export class Cluster {
  /** Who leads which shard. */
  readonly leaders: Leaders = new Leaders();
  readonly #onPush: PushListener;
  readonly #closing = new AbortController();
  /** Where to look for nodes: the caller's servers, and the addresses that nodes have told. */
  readonly #addresses = new Map<string, Address>();
  /** Where each node says that it takes clients. */
  readonly #nodeAddress = new Map<number, string>();
  readonly #connections = new Map<number, Connection>();
  readonly #threads: ThreadConnections;
  /**
   * Addresses that let a dial wait in vain, and until when to avoid them. A refusal costs nothing and does
   * not count.
   */
  readonly #hopelessUntilMs = new Map<string, number>();
  readonly #dials = new Map<string, Promise<Connection>>();
  /** The servers that the caller named. */
  readonly #servers: ReadonlyMap<string, Address>;
  /** Addresses where a node of this cluster has answered. */
  readonly #homes = new Set<string>();
  /** Addresses where no node of this cluster answered since the last connection ended. */
  readonly #deserted = new Set<string>();
  /** Why the cluster does not let this client in, and until when it is not asked again. */
  #refusal: { readonly error: FlowMQError; readonly untilMs: number } | undefined;
  #clusterId: string | undefined;
  #life = 1;
  #messageBytesMax = 0;
  #onNewCluster: ((error: FlowMQError) => void) | undefined;
  #refreshing: Promise<void> | undefined;
  /** When the last map came. */
  #mapMs: number;
  /** This node's last map had a shard without a leader. The node may be cut off, so ask others first. */
  #uninformed: Connection | undefined;

  /**
   * @param servers Where to look for the first node.
   * @param onPush Gets the frames that answer no request.
   */
  constructor(
    servers: readonly Address[],
    readonly settings: ClientSettings,
    readonly runtime: ClientRuntime,
    onPush: PushListener,
  ) {
    this.#onPush = onPush;
    this.#mapMs = runtime.clock.monotonic();
    const toThread = (address: Address, nodeId: number) => this.#openThread(address, nodeId);
    this.#threads = new ThreadConnections(runtime.clock, toThread);
    this.#servers = new Map(servers.map((server) => [formatAddress(server), server]));
    for (const [text, server] of this.#servers) this.#addresses.set(text, server);
  }

  /** Goes up each time the cluster is found to be a new one. */
  get life(): number {
    return this.#life;
  }

  /** The limit for key, headers and body of a message together. */
  get messageBytesMax(): number {
    return this.#messageBytesMax;
  }

  /** A signal that is aborted when the client closes. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /**
   * Waits for a connection that can serve a shard: to its leader, or to a node that relays.
   *
   * @throws {FlowMQError} when the cluster does not let the client in.
   * @throws {ClientClosedError} when the cluster is closed, and the signal's reason.
   */
  async acquire(shard: number, signal?: AbortSignal): Promise<Connection> {
    const backoff = new Backoff(clientLimits.backoff, this.runtime.random);
    for (;;) {
      this.#closing.signal.throwIfAborted();
      signal?.throwIfAborted();
      this.#throwIfRefused();
      const connection = await untilAborted(this.#find(shard), signal);
      if (connection !== undefined) return connection;
      await this.#pause(backoff, signal);
    }
  }

  /**
   * Waits for a connection to any node.
   *
   * @throws {ConnectionLostError} when the signal is aborted; its cause is the last failed attempt. At once
   *   when all nodes refuse for a reason that will not pass.
   */
  async acquireAny(signal?: AbortSignal): Promise<Connection> {
    const backoff = new Backoff(clientLimits.backoff, this.runtime.random);
    let lastError: unknown;
    for (;;) {
      this.#closing.signal.throwIfAborted();
      try {
        return this.#anyConnection() ?? await untilAborted(this.#dialAny(), signal);
      } catch (error) {
        const refusal = refusalIn(error);
        if (refusal !== undefined) throw refusal;
        // The error of the dial says more than the reason of the signal.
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

  #throwIfRefused(): void {
    // A node that hears of a new user late may refuse while others let the client in.
    if (this.#refusal === undefined || this.#connections.size > 0) return;
    if (this.runtime.clock.monotonic() < this.#refusal.untilMs) throw this.#refusal.error;
    this.#refusal = undefined;
  }

  /** Connects to the node at an address; rejects with a `ConnectionLostError` if nobody answers. */
  connectTo(address: Address): Promise<Connection> {
    for (const connection of this.#connections.values()) {
      if (formatAddress(connection.address) === formatAddress(address)) {
        return Promise.resolve(connection);
      }
    }
    return this.#dial(address);
  }

  /** Sets a callback for when the cluster is found to be a new one. It runs before the new one is asked anything. */
  whenNew(callback: (error: FlowMQError) => void): void {
    this.#onNewCluster = callback;
  }

  /**
   * Asks a node for the map of the cluster. While no answer comes, it asks one more node after the other, so
   * that a silent node does not hold up the rest.
   *
   * @param avoid Ask this node only if there is no other.
   * @throws {ConnectionLostError} when no node responds.
   */
  async metadata(avoid?: Connection): Promise<ClusterMetadata> {
    const asked = new Set(avoid === undefined ? [] : [avoid]);
    const answers: Promise<ClusterMetadata>[] = [];
    let next = this.#anyConnection(asked);
    while (next !== undefined) {
      asked.add(next);
      answers.push(this.#askFor(next));
      const map = await this.#inTime(Promise.any(answers), clientLimits.mapPatienceMs);
      if (map !== undefined) return map;
      next = this.#anyConnection(asked);
    }
    answers.push(this.#dialAny(asked).then((connection) => this.#askFor(connection)));
    try {
      return await Promise.any(answers);
    } catch (error) {
      throw error instanceof AggregateError ? error.errors.at(-1) : error;
    }
  }

  /** Asks a node for the map, and learns from it. */
  async #askFor(connection: Connection): Promise<ClusterMetadata> {
    const map = await connection.request({ kind: "metadata" }, 0);
    this.#learn(map, connection);
    if (map.shards.some(({ id }) => this.leaders.of(id) === 0)) this.#uninformed = connection;
    else if (this.#uninformed === connection) this.#uninformed = undefined;
    return map;
  }

  /** Waits for a promise, but not for long; `undefined` if it takes longer, or rejects. */
  #inTime<T>(promise: Promise<T>, ms: number): Promise<T | undefined> {
    return inTime(promise.catch(() => undefined), this.runtime.clock, ms, undefined);
  }

  /** Finds silent connections, and keeps up with nodes that come and go; runs with every sweep. */
  sweep(nowMs: number): void {
    for (const connection of this.#all) {
      if (connection.checkAlive(nowMs, this.settings)) void this.#suspect(connection);
    }
    if (nowMs - this.#mapMs < clientLimits.mapAgeMsMax || this.#connections.size === 0) return;
    this.#mapMs = nowMs;
    void this.#refresh();
  }

  /** Ends all connections. */
  close(): void {
    if (this.#closing.signal.aborted) return;
    const reason = new ClientClosedError();
    this.#closing.abort(reason);
    for (const connection of this.#all) connection.close(reason);
  }

  get #all(): Connection[] {
    return [...this.#connections.values(), ...this.#threads.list()];
  }

  async #pause(backoff: Backoff, signal?: AbortSignal): Promise<void> {
    const pause = sleep(this.runtime.clock, backoff.next(), this.#closing.signal);
    await untilAborted(pause, signal);
  }

  /** One attempt to find a connection for a shard. */
  async #find(shard: number): Promise<Connection | undefined> {
    if (this.leaders.of(shard) === 0) await this.#refresh(this.#uninformed);
    const leader = this.leaders.of(shard);
    if (leader === 0) return undefined;
    const address = this.#nodeAddress.get(leader);
    if (address !== undefined && !this.#isHopeless(address)) {
      const atThread = await this.#threads.find(leader, parseServer(address), shard);
      if (atThread !== undefined) return atThread;
    }
    const direct = this.#connections.get(leader);
    if (direct !== undefined) return direct;
    if (address !== undefined && !this.#isHopeless(address)) {
      const dialled = await this.#tryDial(address);
      if (dialled instanceof Connection) return dialled;
      // The next map may name another leader.
      this.leaders.note(shard, 0);
      // No answer yet: the dial goes on, and meanwhile the nodes may elect another leader. Do not ask others
      // to relay to a node that may be dead, unless it was out of our reach before.
      if (dialled === "pending" && !this.#hopelessUntilMs.has(address)) return undefined;
    }
    // Out of our reach: anyone can relay.
    const relay = this.#anyConnection();
    // With no connection left, asking who leads makes the client dial all nodes.
    if (relay === undefined) this.leaders.note(shard, 0);
    return relay;
  }

  /** Dials, and waits for the answer a short while only. */
  async #tryDial(address: string): Promise<Connection | "failed" | "pending"> {
    const { clock } = this.runtime;
    const startMs = clock.monotonic();
    const dialled = this.#dial(parseServer(address)).then((connection) => {
      this.#hopelessUntilMs.delete(address);
      return connection;
    }, () => {
      const nowMs = clock.monotonic();
      if (nowMs - startMs > clientLimits.stallMs) {
        this.#hopelessUntilMs.set(address, nowMs + clientLimits.hopelessMs);
      }
      return "failed" as const;
    });
    return await inTime(dialled, clock, clientLimits.dialPatienceMs, "pending");
  }

  /** Whether a dial to this address has waited in vain a short while ago. */
  #isHopeless(address: string): boolean {
    const untilMs = this.#hopelessUntilMs.get(address);
    return untilMs !== undefined && this.runtime.clock.monotonic() < untilMs;
  }

  /** Asks for the map. Callers at the same time share one question. */
  async #refresh(avoid?: Connection): Promise<void> {
    this.#refreshing ??= this.#ask(avoid).finally(() => this.#refreshing = undefined);
    await this.#refreshing;
  }

  /**
   * Asks other nodes than `avoid` for the map first, then all. By then `avoid` may know more, too. The client
   * also learns from answers that come after this has ended. Never rejects.
   */
  async #ask(avoid: Connection | undefined): Promise<void> {
    const { mapPatienceMs, mapRoundMs } = clientLimits;
    if (avoid !== undefined) {
      const map = await this.#inTime(this.metadata(avoid), mapPatienceMs);
      if (map !== undefined) return;
    }
    await this.#inTime(this.metadata(), mapRoundMs);
  }

  /** A connection owes an answer: closes it if other nodes say that its node leads no longer. */
  async #suspect(connection: Connection): Promise<void> {
    const nodeId = connection.welcome.nodeId;
    const led = this.leaders.ledBy(nodeId);
    await this.#refresh(connection);
    const isDeposed = led.some((shard) => ![nodeId, 0].includes(this.leaders.of(shard)));
    if (isDeposed) connection.close(new Error("it is silent, and another node leads"));
  }

  #learn(map: ClusterMetadata, from: Connection): void {
    this.#mapMs = this.runtime.clock.monotonic();
    const { staysWithServers, isHttp = false } = this.runtime.dialer;
    const places = new Map(map.nodes.map((node) => [node.id, placeOf(node, isHttp)]));
    // Behind a proxy, the addresses of nodes are of no use.
    const isDirect = !isHttp || places.get(map.nodeId) === formatAddress(from.address);
    for (const { id, ports } of map.nodes) {
      const place = places.get(id);
      if (place === undefined || staysWithServers || !isDirect) continue;
      if (!isHttp) this.#threads.learn(id, ports);
      this.#addresses.set(place, parseServer(place));
      this.#nodeAddress.set(id, place);
    }
    this.leaders.learn(map.shards);
  }

  #anyConnection(avoid?: ReadonlySet<Connection>): Connection | undefined {
    const usable = [...this.#connections.values()].filter((one) => !avoid?.has(one));
    return usable[Math.floor(this.runtime.random() * usable.length)];
  }

  /**
   * Dials all nodes that have no connection, and returns the first that answers; the others stay connected.
   * Once a dial has failed, it does not wait long for the rest: those dials go on, and the caller asks again.
   */
  async #dialAny(avoid: ReadonlySet<Connection> = new Set()): Promise<Connection> {
    const known = new Set(Array.from(avoid, ({ address }) => formatAddress(address)));
    const addresses = [...this.#addresses.values()]
      .filter((address) => !known.has(formatAddress(address)));
    const silent = new Set(addresses.map(formatAddress));
    const dials = addresses.map((address) =>
      this.connectTo(address).finally(() => silent.delete(formatAddress(address)))
    );
    try {
      return await firstOf(dials, this.runtime.clock, clientLimits.dialPatienceMs);
    } catch (error) {
      const errors: Error[] = error instanceof AggregateError ? error.errors : [error];
      const refusals = errors.map(refusalIn);
      const forbidden = refusals.find(isForbidden);
      if (forbidden !== undefined) throw forbidden;
      if (silent.size === 0 && dials.length > 0 && !refusals.includes(undefined)) throw refusals[0];
      if (dials.length === 0) {
        throw new ConnectionLostError("Cannot connect as there is no other node");
      }
      if (dials.length === 1) throw errors[0];
      const reasons = [
        ...errors.map(({ message }) => message),
        ...Array.from(silent, (address) => `${address} has not answered yet`),
      ];
      throw new ConnectionLostError(`Cannot connect to any node: ${reasons.join("; ")}`);
    }
  }

  /** Dials an address. Callers at the same time share one dial. */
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
      `There is no thread of node ${nodeId} at ${address.port} any more`,
    );
  }

  #connect(address: Address): Promise<Connection> {
    const ended = (connection: Connection) => this.#ended(connection);
    const events = { pushed: this.#onPush, ended };
    const { signal } = this.#closing;
    return Connection.open(address, this.settings, this.runtime, events, signal);
  }

  async #open(address: Address): Promise<Connection> {
    const place = formatAddress(address);
    const connection = await this.#connect(address).catch((error) => {
      const refusal = refusalIn(error);
      if (isForbidden(refusal)) {
        const untilMs = this.runtime.clock.monotonic() + clientLimits.hopelessMs;
        this.#refusal = { error: refusal, untilMs };
      }
      this.#deserted.add(place);
      throw error;
    });
    const { nodeId, clusterId, limits, isNew = false } = connection.welcome;
    // A new node may learn from the others that it belongs to another cluster than it says.
    if (!isNew) this.#clusterId ??= clusterId;
    const known = this.#clusterId ?? clusterId;
    if (clusterId !== known) {
      this.#deserted.add(place);
      if (!isNew && this.#isSucceededAt(place)) {
        this.#clusterId = clusterId;
        this.beginAnew();
      }
    }
    if (clusterId !== (this.#clusterId ?? clusterId)) {
      connection.close();
      throw new ConnectionLostError(
        `Cannot use node ${nodeId} at ${place} as it belongs to another cluster: ` +
          `its cluster id is ${clusterId}, ours is ${this.#clusterId}`,
      );
    }
    this.#homes.add(place);
    this.#deserted.delete(place);
    const existing = this.#connections.get(nodeId);
    if (existing !== undefined && !existing.isEnded) {
      // One node has two addresses.
      connection.close();
      return existing;
    }
    if (this.#closing.signal.aborted) connection.close(this.#closing.signal.reason);
    if (connection.isEnded) throw new ConnectionLostError("Lost the connection after the hello");
    this.#connections.set(nodeId, connection);
    this.#messageBytesMax = limits.messageBytesMax;
    return connection;
  }

  /** Whether our cluster is lost, and the one at this address has taken its place. See the module comment. */
  #isSucceededAt(place: string): boolean {
    return this.#servers.has(place) && this.#homes.has(place) && this.#connections.size === 0 &&
      [...this.#addresses.keys()].every((address) => this.#deserted.has(address));
  }

  /** Forgets all that was known: the cluster is a new one, without the old data. */
  beginAnew(): void {
    const error = new FlowMQError("The cluster began anew, without the data that it had", {
      code: ErrorCode.partitionNotFound,
      maybeApplied: true,
    });
    this.#life++;
    this.#addresses.clear();
    for (const [text, server] of this.#servers) this.#addresses.set(text, server);
    this.#nodeAddress.clear();
    this.leaders.clear();
    this.#deserted.clear();
    this.#onNewCluster?.(error);
  }

  #ended(connection: Connection): void {
    // The node may have died.
    if (this.#threads.ended(connection)) this.leaders.forget(connection.welcome.nodeId);
    if (this.#uninformed === connection) this.#uninformed = undefined;
    for (const [nodeId, other] of this.#connections) {
      if (other !== connection) continue;
      this.#connections.delete(nodeId);
      if (this.#connections.size === 0) this.#deserted.clear();
      this.leaders.forget(nodeId);
    }
  }
}

/** Where a node says that it can be reached. */
function placeOf({ id, address, httpPort }: NodeInfo, isHttp: boolean): string | undefined {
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
 * The cause of an error that waiting does not mend: no login, too many clients, a wrong certificate, somebody who does
 * not speak our protocol, or no permission to dial.
 */
function refusalIn(error: unknown): FlowMQError | undefined {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (isForbidden(cause)) return cause;
    if (hasCode(cause, ErrorCode.limitReached)) {
      return new ConnectionLostError(cause.message, { code: cause.code, cause: error });
    }
    // Deno's message names the flag to run the program with.
    const isFinal = cause.name === "NotCapable" || cause instanceof MalformedFrameError ||
      cause instanceof NoWebSocketError ||
      cause instanceof TlsError && !cause.mayPass;
    if (isFinal) return error as ConnectionLostError;
  }
  return undefined;
}
