/**
 * An in-memory network of fake brokers, for tests.
 *
 * @module
 */

import {
  type ClientRequest,
  commandPartitionId,
  defaultLimits,
  type QueueInfo,
  queueSettings,
  type ServerReply,
} from "../lib/wire/mod.ts";
import type { Address, ByteStream, ClientRuntime, Dialer } from "../lib/runtime/runtime.ts";
import { formatAddress } from "../lib/runtime/address.ts";
import { ManualClock } from "../lib/runtime/_testing.ts";
import { FakeServer, Pipe, ServerConnection } from "./_server_testing.ts";
import type { Client } from "./client.ts";
import { connect } from "./connect.ts";
import type { ConnectOptions } from "./common/options.ts";

/** The fake brokers of a cluster, and their common state. */
export class FakeNetwork {
  readonly clock = new ManualClock();
  readonly servers: FakeServer[];
  readonly queues = new Map<string, QueueInfo>();
  readonly nextOffset = new Map<number, number>();
  readonly leaders: number[];
  /** The addresses that were dialed, in order. */
  readonly dials: string[] = [];
  clusterId = "cluster-1";
  uid: string | undefined;
  term = 1;
  shardCount: number;
  messageBytesMax = defaultLimits.messageBytesMax;
  nextSessionId = 1_001;
  publishCount = 0;
  /** The log index that the next `openSession` or `attachSession` response reports. */
  nextIndex = 1_000;
  /** Counts all queues ever created, so that no id is reused. */
  #queueCount = 0;

  constructor(serverCount: number, shardCount = 1) {
    this.servers = Array.from({ length: serverCount }, (_, i) => new FakeServer(this, i + 1));
    this.shardCount = shardCount;
    this.leaders = new Array(shardCount).fill(1);
  }

  get runtime(): ClientRuntime {
    let seed = 1;
    // Seeded, so that runs are reproducible.
    const random = () => (seed = (seed * 48_271) % 0x7fff_ffff) / 0x7fff_ffff;
    const dialer: Dialer = { connect: (address, signal) => this.#dial(address, signal) };
    return { clock: this.clock, dialer, random };
  }

  /** Creates a queue, with its partitions spread across the shards, or returns the existing one. */
  addQueue(name: string, partitionCount = 1): QueueInfo {
    const existing = this.queues.get(name);
    if (existing !== undefined) return existing;
    const id = ++this.#queueCount;
    const partitions = Array.from({ length: partitionCount }, (_, number) => ({
      id: id * 100 + number,
      number,
      shard: number % this.shardCount,
    }));
    const settings = queueSettings({ partitions: partitionCount });
    const queue: QueueInfo = {
      id,
      name,
      settings,
      paused: false,
      revision: 0,
      partitions,
      state: "ready",
    };
    this.queues.set(name, queue);
    return queue;
  }

  /** Adds partitions to a queue. */
  growQueue(name: string, partitionCount: number): QueueInfo {
    const { partitions: known, ...rest } = this.queues.get(name)!;
    const partitions = Array.from({ length: partitionCount }, (_, number) => ({
      id: rest.id * 100 + number,
      number,
      shard: number % this.shardCount,
    }));
    const queue: QueueInfo = {
      ...rest,
      settings: queueSettings({ partitions: partitionCount }),
      partitions,
      growingFrom: known.length,
    };
    this.queues.set(name, queue);
    return queue;
  }

  /** Moves all partitions of a queue to another shard. */
  moveQueue(name: string, shard: number): void {
    const queue = this.queues.get(name)!;
    const partitions = queue.partitions.map((one) => ({ ...one, shard }));
    this.queues.set(name, { ...queue, partitions });
  }

  /**
   * The shard that currently owns a request's partition, or `undefined` if the request names no
   * known partition.
   */
  currentShardOf(request: ClientRequest): number | undefined {
    const id = "command" in request
      ? commandPartitionId(request.command)
      : "partitionId" in request
      ? request.partitionId
      : undefined;
    return [...this.queues.values()].flatMap(({ partitions }) => partitions)
      .find((one) => one.id === id)?.shard;
  }

  /** Connects a client to the first server. */
  connect(options: ConnectOptions = {}): Promise<Client> {
    return connect(formatAddress(this.servers[0]!.address), { runtime: this.runtime, ...options });
  }

  /** Makes a node the leader of all shards. */
  elect(nodeId: number): void {
    this.term++;
    this.leaders.fill(nodeId);
  }

  /** Whether the node that leads a shard is up. */
  hasLeader(shard: number): boolean {
    return this.servers.some(({ nodeId, isUp }) => isUp && nodeId === this.leaders[shard]);
  }

  metadata(nodeId: number): Omit<Extract<ServerReply, { kind: "metadataReply" }>, "kind"> {
    return {
      clusterId: this.clusterId,
      nodeId,
      nodes: this.servers.map((server) => ({
        id: server.nodeId,
        address: formatAddress(server.address),
        connected: server.isUp,
      })),
      shards: this.leaders.map((leader, id) =>
        this.servers[nodeId - 1]!.isPartitioned
          ? { id, leader: 0, term: this.term + 5 }
          : { id, leader, term: this.term }
      ),
    };
  }

  #dial(address: Address, signal?: AbortSignal): Promise<ByteStream> {
    const text = formatAddress(address);
    this.dials.push(text);
    const server = this.servers.find((one) => formatAddress(one.address) === text);
    if (!server?.isUp || !server.isReachable) {
      return Promise.reject(new Error("connection refused"));
    }
    signal?.throwIfAborted();
    const toServer = new Pipe();
    const toClient = new Pipe();
    const connection = new ServerConnection(server, toServer, toClient);
    server.connections.push(connection);
    return Promise.resolve({
      remoteAddress: text,
      read: (buffer) => toClient.read(buffer),
      write: (bytes) => {
        try {
          toServer.write(bytes);
          return Promise.resolve(bytes.length);
        } catch (error) {
          return Promise.reject(error);
        }
      },
      close: () => connection.close(),
    });
  }
}

/** Connects a client to fake brokers that have a queue "orders"; `server` is the first of them. */
export async function startClient(
  { servers: serverCount = 1, shards = 1, partitions = 1, ...options }: ConnectOptions & {
    readonly servers?: number;
    readonly shards?: number;
    readonly partitions?: number;
  } = {},
) {
  const network = new FakeNetwork(serverCount, shards);
  network.addQueue("orders", partitions);
  const client = await network.connect(options);
  const { servers } = network;
  return { network, servers, server: servers[0]!, client, queue: client.queue("orders") };
}

/** Captures the console warnings that are logged during `work`. */
export async function captureWarnings(
  work: (warnings: readonly string[]) => unknown,
): Promise<string[]> {
  const { warn } = console;
  const warnings: string[] = [];
  console.warn = (text: string) => warnings.push(text);
  try {
    await work(warnings);
  } finally {
    console.warn = warn;
  }
  return warnings;
}
