/**
 * Test fixtures: an in-process cluster, and a client that speaks the raw protocol.
 *
 * @module
 */

import {
  type ClientRequest,
  decodeReply,
  encodeFrame,
  encodeRequest,
  type Frame,
  FrameWriter,
  readFrames,
  type ReplyOf,
  ReplyType,
  type ServerReply,
} from "../../lib/wire/mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { formatAddress } from "../../lib/runtime/address.ts";
import { localStreams } from "../../lib/runtime/local_streams.ts";
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import type { Address, ByteStream, ClientRuntime, NodeRuntime } from "../../lib/runtime/runtime.ts";
import { realSleep } from "../../testing/real_time.ts";
import { type Client, connect, type ConnectOptions } from "../../mod.ts";
import { type NodeConfig, type RunningNode, startNode } from "../../server/broker/mod.ts";
import { until } from "../waiting.ts";
import { ClusterClock } from "./cluster_clock.ts";

/**
 * The time limit for a test's use of a cluster. It far exceeds the longest test, even on a busy
 * machine.
 */
const CLUSTER_SECONDS_MAX = 300;

/** When a disk is full, publishes are rejected as on a real node. */
const DISK_BYTES = 64 * 2 ** 30;

/** The data directory on each in-memory disk. */
const MEMORY_PATH = "/data";

/** The step of `advance()`, which is well below the election timeout. */
const STEP_MS = 50;

/** A single node has no elections. Its clients only have to keep their sessions. */
const SINGLE_NODE_STEP_MS = 500;

/** How far `fastForward()` moves the clock between two pauses. */
const FAST_FORWARD_MS = 1_000;

/**
 * An election timeout of 2 to 4 s, for nodes on the system clock. They share one thread, so on a
 * busy machine a heartbeat round can exceed the default, and then no leader lasts. A node that
 * stops is still replaced at once, because its peers see the disconnect.
 */
const ON_DISK_TIMINGS = { electionTicks: 100 };

/** Returns a node's additional settings, given its host. */
type SettingsFor = (host: string) => Promise<Partial<NodeConfig>>;

function needsDisk({ threads = 1, dataDirectory = MEMORY_PATH }: Partial<NodeConfig>): boolean {
  return threads > 1 || dataDirectory !== MEMORY_PATH;
}

/**
 * An in-process cluster. Like the test broker, its nodes have in-memory disks and a clock that can
 * jump. They also listen on loopback addresses, for commands and for the clients of other
 * protocols.
 */
export class TestCluster implements AsyncDisposable {
  readonly nodes = new Map<number, RunningNode>();
  /** The resident size that nodes in memory report. */
  residentBytes = 1;
  readonly #configs = new Map<number, NodeConfig>();
  readonly #clock = new ClusterClock(Date.now());
  readonly #disks = new Map<number, SimulatedDisk>();
  /** The parent of the data directories; `undefined` if the disks are in memory. */
  readonly #directory: string | undefined;
  /** Fails a test that hangs, for example while waiting for a message. */
  readonly #deadline: ReturnType<typeof setTimeout>;

  private constructor(directory: string | undefined) {
    this.#directory = directory;
    // Created here so that the stack trace names the test that started the cluster.
    const error = new Error(`A test has used its cluster for more than ${CLUSTER_SECONDS_MAX} s`);
    this.#deadline = setTimeout(() => {
      throw error;
    }, CLUSTER_SECONDS_MAX * 1_000);
  }

  /**
   * Starts `count` nodes, numbered from 1. They are in memory, unless `settings` names a data
   * directory or several threads, which cannot share a disk in memory.
   */
  static start(
    count = 1,
    settings: Partial<NodeConfig> = {},
    settingsFor?: SettingsFor,
  ): Promise<TestCluster> {
    if (needsDisk(settings)) return TestCluster.startOnDisk(count, settings, settingsFor);
    return new TestCluster(undefined).#start(count, settings, settingsFor);
  }

  /**
   * Starts nodes with real files and the system clock, which `connect()` reaches through sockets.
   * For tests of storage or sockets, and for benchmarks.
   */
  static startOnDisk(
    count: number,
    settings: Partial<NodeConfig> = {},
    settingsFor?: SettingsFor,
  ): Promise<TestCluster> {
    const directory = Deno.makeTempDirSync({ prefix: "flowmq-test-" });
    const raft = { ...ON_DISK_TIMINGS, ...settings.raft };
    return new TestCluster(directory).#start(count, { ...settings, raft }, settingsFor);
  }

  async #start(
    count: number,
    settings: Partial<NodeConfig>,
    settingsFor: SettingsFor | undefined,
  ): Promise<TestCluster> {
    const { hosts, ports } = allocateAddresses(count);
    const members = hosts.map((hostname, i) => ({
      id: i + 1,
      peerAddress: { hostname, port: ports[i]!.peer },
    }));
    try {
      for (const { id, peerAddress } of members) {
        this.#configs.set(id, {
          nodeId: id,
          cluster: members,
          dataDirectory: this.#directory === undefined
            ? MEMORY_PATH
            : `${this.#directory}/node-${id}`,
          listen: { hostname: peerAddress.hostname, port: 0 },
          peerListen: peerAddress,
          ...settings,
          ...await settingsFor?.(peerAddress.hostname),
        });
      }
      await Promise.all(members.map(({ id }) => this.startNode(id)));
      return this;
    } catch (error) {
      await this[Symbol.asyncDispose]();
      throw error;
    }
  }

  /**
   * Starts a node. `settings` overrides its previous settings. It keeps its client address, or a
   * client would find it again only through a node that was up in between.
   */
  async startNode(id: number, settings: Partial<NodeConfig> = {}): Promise<RunningNode> {
    const config = { ...this.#configs.get(id)!, ...settings };
    const node = await startNode(config, this.#runtimeOf(id, config));
    this.#configs.set(id, { ...this.#configs.get(id)!, listen: node.clientAddress });
    this.nodes.set(id, node);
    return node;
  }

  #runtimeOf(id: number, config: NodeConfig): NodeRuntime {
    if (this.#directory !== undefined) return denoNodeRuntime();
    if (needsDisk(config)) {
      throw new Error(`Node ${id} sets threads or dataDirectory: use TestCluster.startOnDisk()`);
    }
    const clock = this.#clock.forNode;
    const files = this.#disks.get(id) ?? new SimulatedDisk({
      clock,
      random: Math.random,
      syncMsMin: 0,
      syncMsMax: 0,
      capacityBytes: DISK_BYTES,
    });
    this.#disks.set(id, files);
    // The process's memory is shared with other nodes and tests, so a node neither measures it nor
    // spends time on shrinking it.
    const { collectGarbage: _collect, giveBackMemory: _giveBack, ...runtime } = denoNodeRuntime();
    return { ...runtime, clock, files, memoryBytes: () => this.residentBytes };
  }

  async stopNode(id: number): Promise<void> {
    const node = this.nodes.get(id);
    this.nodes.delete(id);
    await node?.stop();
  }

  /** Restarts a node at the same addresses with an empty disk. */
  async recreateNode(id: number): Promise<void> {
    await this.stopNode(id);
    if (!this.#disks.delete(id)) {
      await Deno.remove(this.#configs.get(id)!.dataDirectory, { recursive: true });
    }
    await this.startNode(id);
  }

  /** The runtime for a node's HTTP or AMQP port, with the nodes' clock. */
  get portRuntime(): Pick<NodeRuntime, "clock" | "random" | "secureRandom"> {
    const runtime = denoNodeRuntime();
    return this.#directory === undefined ? { ...runtime, clock: this.#clock.forNode } : runtime;
  }

  /** The nodes' time, in milliseconds since the epoch. */
  now(): number {
    return this.#clock.now();
  }

  /**
   * Stops the clock whenever the machine stalls, so that short timeouts, leases and TTLs are safe
   * to use. `now()` then falls behind `Date.now()`. Only clients from `connect()` share the clock.
   */
  ignoreStalls(): void {
    this.#checkInMemory();
    this.#clock.ignoreStalls();
  }

  /** Resolves after `ms` on the nodes' clock. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.forNode.setTimeout(resolve, ms));
  }

  /**
   * Moves the clock of the nodes, and of the clients from `connect()`, forward. Resolves when the
   * timers that became due have run. A test that moves the clock depends on it, so stalls are
   * ignored from then on.
   */
  async advance(ms: number): Promise<void> {
    this.ignoreStalls();
    // Small steps let heartbeats through, so that the jump is not mistaken for an outage.
    const stepMs = this.#configs.size === 1 ? SINGLE_NODE_STEP_MS : STEP_MS;
    for (let leftMs = ms; leftMs > 0;) {
      leftMs -= this.#clock.step(Math.min(leftMs, stepMs));
      await this.#clock.whenQuiet();
      // Deno polls sockets when it waits for a timer, but rarely between calls of setImmediate().
      await realSleep(0);
    }
  }

  /** Like `until()`, but advances the clock by `stepMs` after each failed check. */
  advanceUntil(
    what: string,
    condition: () => boolean | Promise<boolean>,
    stepMs = STEP_MS,
  ): Promise<void> {
    this.ignoreStalls();
    return until(what, async () => await condition() || this.advance(stepMs).then(() => false));
  }

  /**
   * Advances the clock until a promise settles. For operations that end by a timeout or a delay.
   */
  async advanceDuring<T>(operation: PromiseLike<T>, stepMs = STEP_MS): Promise<T> {
    let isSettled = false;
    const settle = () => isSettled = true;
    operation.then(settle, settle);
    await this.advanceUntil("the operation has ended", () => isSettled, stepMs);
    return await operation;
  }

  /**
   * Like `advanceDuring()`, with the same steps, but hardly pauses between them. For operations
   * that wait for many seconds, and use neither sockets nor the system clock.
   */
  async fastForward<T>(operation: PromiseLike<T>): Promise<T> {
    let isSettled = false;
    const settle = () => isSettled = true;
    operation.then(settle, settle);
    await until("the operation has ended", async () => {
      for (let ms = 0; !isSettled && ms < FAST_FORWARD_MS; ms += STEP_MS) {
        await this.advance(STEP_MS);
      }
      return isSettled;
    });
    return await operation;
  }

  /** The in-memory disk of a node. */
  disk(id: number): SimulatedDisk {
    return this.#disks.get(id)!;
  }

  #checkInMemory(): void {
    if (this.#directory !== undefined) throw new Error("Nodes on disk use the system clock");
  }

  /** A node's client address. */
  address(id: number): Address {
    return this.nodes.get(id)!.clientAddress;
  }

  /** A node's client address as a string, for commands. */
  server(id = 1): string {
    return formatAddress(this.address(id));
  }

  /** Connects a client to a node. */
  connect(id = 1, name = "test", options: ConnectOptions = {}): Promise<Client> {
    const runtime: ClientRuntime = {
      clock: this.#clock.forClients,
      dialer: { connect: (address) => this.#dial(address) },
      random: Math.random,
    };
    return connect(this.server(id), {
      name,
      requestTimeoutMs: 20_000,
      ...(this.#directory === undefined && { runtime }),
      ...options,
    });
  }

  #dial(address: Address): Promise<ByteStream> {
    const server = formatAddress(address);
    const node = this.nodes.values().find((node) => formatAddress(node.clientAddress) === server);
    if (node === undefined) return Promise.reject(new Error("Connection refused"));
    const [clientEnd, nodeEnd] = localStreams(server);
    void node.serveClient(nodeEnd);
    return Promise.resolve(clientEnd);
  }

  /** Waits until all nodes know the leader of shard 0. @returns The leader's node ID. */
  async leader(): Promise<number> {
    let leader = 0;
    await until("all nodes know the leader", async () => {
      const leaders = new Set<number>();
      for (const id of this.nodes.keys()) {
        using client = await TestClient.connect(this.address(id));
        leaders.add((await client.ask({ kind: "metadata" }, "metadataReply")).shards[0]!.leader);
      }
      [leader = 0] = leaders;
      return leaders.size === 1 && leader !== 0;
    });
    return leader;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.nodes.keys()].map((id) => this.stopNode(id)));
    clearTimeout(this.#deadline);
    await this.#clock.close();
    if (this.#directory !== undefined) Deno.removeSync(this.#directory, { recursive: true });
  }
}

/**
 * A raw protocol connection that records the frames it receives. It does not reconnect, and an
 * election closes it if its requests are relayed. Use `ignoreStalls()` to prevent those.
 */
export class TestClient implements Disposable {
  readonly pushes: Frame[] = [];
  /** Resolves when the broker has closed the connection. */
  readonly ended: Promise<void>;
  /** The last error frame that did not belong to a request. */
  rejection: ReplyOf<"error"> | undefined;
  readonly #connection: Deno.TcpConn;
  readonly #writer: FrameWriter;
  readonly #waiting = new Map<number, (reply: ServerReply) => void>();
  #correlationId = 0;
  #closed = false;

  private constructor(connection: Deno.TcpConn) {
    this.#connection = connection;
    connection.setNoDelay(true);
    this.#writer = new FrameWriter(connection);
    this.ended = readFrames(connection, (frame) => this.#receive(frame)).catch(() => {});
  }

  /** Connects without a handshake. */
  static async connectSilently(address: Address): Promise<TestClient> {
    return new TestClient(await Deno.connect({ ...address }));
  }

  /** Connects and sends `hello`. */
  static async connect(address: Address): Promise<TestClient> {
    const client = await TestClient.connectSilently(address);
    await client.ask({ kind: "hello", protocol: 1, clientName: "test" }, "welcome");
    return client;
  }

  /** Sends a request. @returns The response, of any kind. */
  request(request: ClientRequest, shard = 0): Promise<ServerReply> {
    this.#writer.send(encodeRequest(request, shard, ++this.#correlationId));
    return this.#response();
  }

  /** Sends a request with a raw payload. @returns The response, of any kind. */
  requestBytes(type: number, payload: Uint8Array): Promise<ServerReply> {
    this.sendFrame(type, payload);
    return this.#response();
  }

  /**
   * Sends a request, and retries while the cluster has no leader. @returns The response, which must
   * be of the given kind.
   */
  async ask<K extends ServerReply["kind"]>(
    request: ClientRequest,
    kind: K,
    shard = 0,
  ): Promise<ReplyOf<K>> {
    let reply: ServerReply | undefined;
    await until(`shard ${shard} has a leader`, async () => {
      reply = await this.request(request, shard);
      if (reply.kind === kind) return true;
      if (reply.kind === "error" && reply.code >= 10 && reply.code <= 12) return false;
      throw new Error(`Wanted ${kind}, got ${JSON.stringify(reply)}`);
    });
    return reply as ReplyOf<K>;
  }

  sendFrame(type: number, payload: Uint8Array): void {
    this.#writer.send(encodeFrame(type, 0, ++this.#correlationId, payload));
  }

  sendBytes(bytes: Uint8Array): void {
    this.#writer.send(bytes);
  }

  [Symbol.dispose](): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#connection.close();
  }

  /** Waits for the response to the last request. Fails if the node closes the connection first. */
  #response(): Promise<ServerReply> {
    // Created here so that the stack trace names the request.
    const error = new Error("The node closed the connection without a response");
    const { promise, resolve, reject } = Promise.withResolvers<ServerReply>();
    this.#waiting.set(this.#correlationId, resolve);
    void this.ended.then(() => this.#closed || reject(error));
    // A test that expects the close does not await the response.
    promise.catch(() => {});
    return promise;
  }

  #receive(frame: Frame): void {
    if (frame.type < ReplyType.error && frame.type >= 200) {
      this.pushes.push(frame);
      return;
    }
    const reply = decodeReply(frame.type, frame.payload);
    if (frame.correlationId === 0 && reply.kind === "error") this.rejection = reply;
    const resolve = this.#waiting.get(frame.correlationId);
    this.#waiting.delete(frame.correlationId);
    resolve?.(reply);
  }
}
