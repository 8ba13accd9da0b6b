/**
 * Test fixtures: a cluster on loopback addresses, and a client that speaks the raw protocol.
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
} from "../../wire/mod.ts";
import { allocateAddresses } from "../loopback.ts";
import { formatAddress } from "../../runtime/address.ts";
import type { Address } from "../../runtime/runtime.ts";
import { type Client, connect } from "../../mod.ts";
import { type NodeConfig, type RunningNode, startNode } from "../../broker/mod.ts";
import { until } from "../waiting.ts";

/**
 * The time limit for a test's use of a cluster. It far exceeds the longest test, even on a busy
 * machine.
 */
const CLUSTER_SECONDS_MAX = 300;

/** An in-process cluster. Each node has its own data directory. */
export class TestCluster implements AsyncDisposable {
  readonly nodes = new Map<number, RunningNode>();
  readonly #configs = new Map<number, NodeConfig>();
  readonly #directory = Deno.makeTempDirSync({ prefix: "flowmq-test-" });
  /** Fails a test that hangs, for example while waiting for a message. */
  readonly #deadline: ReturnType<typeof setTimeout>;

  private constructor() {
    // Created here so that the stack trace names the test that started the cluster.
    const error = new Error(`A test has used its cluster for more than ${CLUSTER_SECONDS_MAX} s`);
    this.#deadline = setTimeout(() => {
      throw error;
    }, CLUSTER_SECONDS_MAX * 1_000);
  }

  /**
   * Starts `count` nodes, numbered from 1.
   *
   * @param settingsFor Returns a node's additional settings, given its host.
   */
  static async start(
    count: number,
    settings: Partial<NodeConfig> = {},
    settingsFor: (host: string) => Promise<Partial<NodeConfig>> = () => Promise.resolve({}),
  ): Promise<TestCluster> {
    const cluster = new TestCluster();
    const { hosts, ports } = allocateAddresses(count);
    const members = hosts.map((hostname, i) => ({
      id: i + 1,
      peerAddress: { hostname, port: ports[i]!.peer },
    }));
    for (const { id, peerAddress } of members) {
      cluster.#configs.set(id, {
        nodeId: id,
        cluster: members,
        dataDirectory: `${cluster.#directory}/node-${id}`,
        listen: { hostname: peerAddress.hostname, port: 0 },
        peerListen: peerAddress,
        ...settings,
        ...await settingsFor(peerAddress.hostname),
      });
    }
    await Promise.all(members.map(({ id }) => cluster.startNode(id)));
    return cluster;
  }

  /** Starts a node. `settings` overrides its previous settings. */
  async startNode(id: number, settings: Partial<NodeConfig> = {}): Promise<RunningNode> {
    const node = await startNode({ ...this.#configs.get(id)!, ...settings });
    this.nodes.set(id, node);
    return node;
  }

  async stopNode(id: number): Promise<void> {
    const node = this.nodes.get(id);
    this.nodes.delete(id);
    await node?.stop();
  }

  /** Restarts a node at the same addresses with an empty data directory. */
  async recreateNode(id: number): Promise<void> {
    const listen = this.address(id);
    await this.stopNode(id);
    await Deno.remove(this.#configs.get(id)!.dataDirectory, { recursive: true });
    await this.startNode(id, { listen });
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
  connect(id = 1, name = "test"): Promise<Client> {
    return connect(this.server(id), { name, requestTimeoutMs: 20_000 });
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
    Deno.removeSync(this.#directory, { recursive: true });
  }
}

/** A raw protocol connection that records the frames it receives. */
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
    const id = ++this.#correlationId;
    this.#writer.send(encodeRequest(request, shard, id));
    return new Promise((resolve) => this.#waiting.set(id, resolve));
  }

  /** Sends a request with a raw payload. @returns The response, of any kind. */
  requestBytes(type: number, payload: Uint8Array): Promise<ServerReply> {
    this.sendFrame(type, payload);
    return new Promise((resolve) => this.#waiting.set(this.#correlationId, resolve));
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
