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
import { SimulatedDisk } from "../../lib/runtime/memory/disk.ts";
import { denoClientRuntime } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import { denoNodeRuntime } from "../../lib/runtime/platforms/deno_node_runtime.ts";
import type { Address, NodeRuntime } from "../../lib/runtime/runtime.ts";
import { type Client, connect, type ConnectOptions } from "../../mod.ts";
import { type NodeConfig, type RunningNode, startNode } from "../../server/broker/mod.ts";
import { VirtualWorld, type Visit } from "../virtual/virtual_world.ts";
import { until, waitSeconds } from "../waiting.ts";

/** When a disk is full, publishes are rejected as on a real node. */
const DISK_BYTES = 64 * 2 ** 30;

/** The data directory on each in-memory disk. */
const MEMORY_PATH = "/data";

/** How far `advanceUntil()` moves the clock between two checks, by default. */
const STEP_MS = 50;

const ADVANCE_SECONDS_MAX = 900;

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

/** The parts of the real world that a cluster uses. */
type Reality = "nothing" | "sockets" | "everything";

/**
 * An in-process cluster on the simulator's clock, network and disks. While it exists, the whole
 * process has virtual time, and reaches the nodes at their addresses as if those were real
 * (`tests/virtual/`). The clock moves whenever everything waits, so a test takes the same course on
 * any machine.
 */
export class TestCluster implements AsyncDisposable {
  readonly nodes = new Map<number, RunningNode>();
  /** The resident size that nodes in memory report. */
  residentBytes = 1;
  readonly #configs = new Map<number, NodeConfig>();
  readonly #disks = new Map<number, SimulatedDisk>();
  readonly #hasSockets: boolean;
  /** `undefined` if the nodes have real files and the system clock. */
  readonly #visit: Visit | undefined;
  /** The parent of the data directories; `undefined` if the disks are in memory. */
  readonly #directory: string | undefined;

  private constructor(real: Reality) {
    this.#hasSockets = real !== "nothing";
    if (real === "everything") this.#directory = Deno.makeTempDirSync({ prefix: "flowmq-test-" });
    else this.#visit = VirtualWorld.enter();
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
    return new TestCluster("nothing").#start(count, settings, settingsFor);
  }

  /**
   * Starts nodes in memory that listen on real sockets, for tests of TLS, WebSocket, the transport,
   * or other processes. The clock then follows real time, and skips the machine's stalls.
   */
  static startOnSockets(
    count = 1,
    settings: Partial<NodeConfig> = {},
    settingsFor?: SettingsFor,
  ): Promise<TestCluster> {
    return new TestCluster("sockets").#start(count, settings, settingsFor);
  }

  /**
   * Starts nodes with real files, real sockets and the system clock. For tests of storage or
   * threads, and for benchmarks.
   */
  static startOnDisk(
    count: number,
    settings: Partial<NodeConfig> = {},
    settingsFor?: SettingsFor,
  ): Promise<TestCluster> {
    const raft = { ...ON_DISK_TIMINGS, ...settings.raft };
    return new TestCluster("everything").#start(count, { ...settings, raft }, settingsFor);
  }

  async #start(
    count: number,
    settings: Partial<NodeConfig>,
    settingsFor: SettingsFor | undefined,
  ): Promise<TestCluster> {
    const members = this.#peerAddresses(count).map((peerAddress, i) => ({
      id: i + 1,
      peerAddress,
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

  #peerAddresses(count: number): Address[] {
    if (!this.#hasSockets) {
      return Array.from({ length: count }, () => ({ hostname: this.#world.newHost(), port: 7402 }));
    }
    const { hosts, ports } = allocateAddresses(count);
    return hosts.map((hostname, i) => ({ hostname, port: ports[i]!.peer }));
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
    const world = this.#world;
    const { clock, random } = world;
    const files = this.#disks.get(id) ?? new SimulatedDisk({
      clock,
      random,
      syncMsMin: 0,
      syncMsMax: 0,
      capacityBytes: DISK_BYTES,
    });
    this.#disks.set(id, files);
    // The process's memory is shared with other nodes and tests, so a node neither measures it nor
    // spends time on shrinking it.
    const { collectGarbage: _collect, giveBackMemory: _giveBack, ...runtime } = denoNodeRuntime();
    const network = this.#hasSockets ? {} : world.networkOf(config.peerListen!.hostname);
    return { ...runtime, ...network, clock, random, files, memoryBytes: () => this.residentBytes };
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
    const { clock, random } = this.#visit?.world ?? runtime;
    return { ...runtime, clock, random };
  }

  /** The nodes' time, in milliseconds since the epoch. */
  now(): number {
    return Date.now();
  }

  /** Resolves after `ms` on the nodes' clock, for a handler that takes time. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => setTimeout(resolve, ms));
  }

  /**
   * Waits until the nodes and their clients have finished all work that needs no periodic timer or
   * timeout. Use it before asserting that something has not happened.
   */
  async idle(): Promise<void> {
    if (this.#hasSockets) throw new Error("Real sockets hide what is in flight. Use until()");
    if (await this.#world.driver.idle(waitSeconds * 1_000)) return;
    throw new Error(`The cluster was not idle for ${waitSeconds} s`);
  }

  /** Lets `ms` pass, and then the work of the timers that became due. */
  async advance(ms: number): Promise<void> {
    const { driver } = this.#world;
    await driver.hurry(driver.sleep(ms));
    await driver.idle(STEP_MS);
  }

  /** Like `until()`, for a condition that takes minutes. It is checked every `stepMs`. */
  async advanceUntil(
    what: string,
    condition: () => boolean | Promise<boolean>,
    stepMs = STEP_MS,
  ): Promise<void> {
    const endMs = this.now() + ADVANCE_SECONDS_MAX * 1_000;
    while (!await condition()) {
      if (this.now() > endMs) {
        throw new Error(`Timed out after ${ADVANCE_SECONDS_MAX} s waiting until ${what}`);
      }
      await this.advance(stepMs);
    }
  }

  /**
   * Keeps the clock fast although a real operation is pending, such as a read from a socket or a
   * child process. Without one, just await the operation.
   */
  advanceDuring<T>(operation: PromiseLike<T>): Promise<T> {
    return this.#world.driver.hurry(operation);
  }

  /** See {@linkcode VirtualWorld.spend}. */
  spend(ms: number): void {
    this.#world.spend(ms);
  }

  /** The in-memory disk of a node. */
  disk(id: number): SimulatedDisk {
    return this.#disks.get(id)!;
  }

  get #world(): VirtualWorld {
    if (this.#visit === undefined) throw new Error("Nodes on disk use the system clock");
    return this.#visit.world;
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
    const random = this.#visit?.world.random;
    return connect(this.server(id), {
      name,
      requestTimeoutMs: 20_000,
      ...(random && { runtime: { ...denoClientRuntime(), random } }),
      ...options,
    });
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
    await this.#visit?.[Symbol.asyncDispose]();
    if (this.#directory !== undefined) Deno.removeSync(this.#directory, { recursive: true });
  }
}

/**
 * A raw protocol connection that records the frames it receives. It does not reconnect, and an
 * election closes it if its requests are relayed.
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
