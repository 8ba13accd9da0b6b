/**
 * A scriptable fake broker for tests.
 *
 * @module
 */

import {
  checkPublishCommand,
  checkSettleCommand,
  type ClientRequest,
  decodeCommand,
  decodeMessage,
  decodeRequest,
  defaultLimits,
  DeliverBuilder,
  encodePush,
  encodeReply,
  ErrorCode,
  type Frame,
  FrameParser,
  type Message,
  messageEnd,
  type MessageHeaders,
  type MessageOptions,
  messageStart,
  type PublishCommand,
  type ServerReply,
  type SettleCommand,
} from "../lib/wire/mod.ts";
import { encodePublishCommand } from "../lib/wire/commands/_publish_command.ts";
import type { Address } from "../lib/runtime/runtime.ts";
import type { FakeNetwork } from "./_testing.ts";

/** One direction of a connection. */
export class Pipe {
  #chunks: Uint8Array[] = [];
  #wake: (() => void) | undefined;
  #isClosed = false;

  write(bytes: Uint8Array): void {
    if (this.#isClosed) throw new Error("broken pipe");
    this.#chunks.push(bytes.slice());
    this.#wake?.();
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    while (this.#chunks.length === 0) {
      if (this.#isClosed) return null;
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    const chunk = this.#chunks[0]!;
    const count = Math.min(chunk.length, buffer.length);
    buffer.set(chunk.subarray(0, count));
    if (count === chunk.length) this.#chunks.shift();
    else this.#chunks[0] = chunk.subarray(count);
    return count;
  }

  close(): void {
    this.#isClosed = true;
    this.#wake?.();
  }
}

/** The broker's end of a connection. */
export class ServerConnection {
  readonly server: FakeServer;
  readonly #toClient: Pipe;
  readonly #fromClient: Pipe;
  isClosed = false;

  constructor(server: FakeServer, fromClient: Pipe, toClient: Pipe) {
    this.server = server;
    this.#fromClient = fromClient;
    this.#toClient = toClient;
    void this.#run();
  }

  /** Sends a frame, unless the connection is closed. */
  send(frame: Uint8Array): void {
    if (!this.isClosed) this.#toClient.write(frame);
  }

  /** Closes both directions. */
  close(): void {
    this.isClosed = true;
    this.#toClient.close();
    this.#fromClient.close();
  }

  async #run(): Promise<void> {
    const parser = new FrameParser((frame) => this.server.received(this, frame));
    const buffer = new Uint8Array(64 * 1024);
    for (;;) {
      const count = await this.#fromClient.read(buffer);
      if (count === null || this.isClosed) return;
      parser.push(buffer.subarray(0, count));
    }
  }
}

/** A request that a fake broker received. */
export interface ReceivedRequest {
  readonly connection: ServerConnection;
  readonly request: ClientRequest;
  readonly shard: number;
  readonly correlationId: number;
}

export interface ReceivedPublish extends ReceivedRequest {
  readonly command: PublishCommand;
  readonly messages: Message[];
  readonly bodies: string[];
  readonly bytes: Uint8Array;
}

export interface ReceivedSettle extends ReceivedRequest {
  readonly command: SettleCommand;
}

type Reply = ServerReply | "silence";

/** A fake broker's responses. Tests override the ones that they need. */
export interface Behavior {
  publish(received: ReceivedPublish): Reply;
  settle(received: ReceivedSettle): Reply;
  attachConsumer(received: ReceivedRequest): Reply;
  openSession(received: ReceivedRequest): Reply;
  attachSession(received: ReceivedRequest): Reply;
  findQueue(received: ReceivedRequest): Reply;
  createQueue(received: ReceivedRequest): Reply;
  other(received: ReceivedRequest): Reply | undefined;
}

/** The requests that only a leader can handle. */
const needsLeader: ReadonlySet<string> = new Set([
  "openSession",
  "attachSession",
  "publish",
  "settle",
  "attachConsumer",
  "detachConsumer",
  "createQueue",
  "findQueue",
]);

const done: ServerReply = { kind: "done", term: 1, index: 1 };

/** A broker that stores nothing, and responds as the test specifies. */
export class FakeServer {
  readonly address: Address;
  readonly network: FakeNetwork;
  readonly nodeId: number;
  readonly connections: ServerConnection[] = [];
  /** All requests but pings, in order. */
  readonly requests: ReceivedRequest[] = [];
  readonly publishes: ReceivedPublish[] = [];
  readonly settles: ReceivedSettle[] = [];
  /** Whether the server accepts connections and responds. */
  isUp = true;
  /** Whether clients can reach the server. Other nodes always can. */
  isReachable = true;
  /**
   * Whether the server is cut off from the other nodes. It then reports no leader and a higher Raft
   * term.
   */
  isPartitioned = false;
  /** Whether the server accepts connections and bytes but never responds, like a paused process. */
  isPaused = false;
  /** The `leftMs` of the `leaseNotice` before each delivery. `undefined` sends none. */
  leaseLeftMs: number | undefined = 86_400_000;
  version = "test";
  readonly behavior: Behavior;

  constructor(network: FakeNetwork, nodeId: number) {
    this.network = network;
    this.nodeId = nodeId;
    this.address = { hostname: "10.0.0." + nodeId, port: 7400 };
    this.behavior = {
      publish: (received) => this.published(received),
      settle: ({ command }) => ({
        kind: "settled",
        partitionId: command.partitionId,
        term: 1,
        index: 9,
        statuses: new Uint8Array(command.offsets.length),
      }),
      attachConsumer: () => done,
      openSession: () => ({
        kind: "sessionOpened",
        sessionId: network.nextSessionId++,
        term: 1,
        index: network.nextIndex++,
      }),
      attachSession: () => ({ kind: "done", term: 1, index: network.nextIndex++ }),
      findQueue: ({ request }) => {
        const name = request.kind === "findQueue" ? request.name : "";
        const queue = network.queues.get(name);
        return queue === undefined
          ? errorReply(ErrorCode.queueNotFound, "no such queue")
          : { kind: "queueReply", queue, created: false };
      },
      createQueue: ({ request }) => {
        if (request.kind !== "createQueue") throw new TypeError("not a createQueue");
        return {
          kind: "queueReply",
          queue: network.addQueue(request.name, request.settings.partitions),
          created: true,
        };
      },
      other: () => undefined,
    };
  }

  /** The default response to a publish, which assigns the partition's next offsets. */
  published({ command }: ReceivedPublish, duplicate = false): ServerReply {
    const { partitionId, count } = command;
    const firstOffset = this.network.nextOffset.get(partitionId) ?? 0;
    this.network.nextOffset.set(partitionId, firstOffset + count);
    return {
      kind: "published",
      partitionId,
      count,
      firstOffset,
      term: 3,
      index: 100 + this.network.publishCount++,
      duplicate,
      publishedAtMs: 1_700_000_000_000,
    };
  }

  /** Closes all connections and refuses new ones until {@linkcode start}. */
  stop(): void {
    this.isUp = false;
    for (const connection of this.connections.splice(0)) connection.close();
  }

  /** Accepts connections again. */
  start(): void {
    this.isUp = true;
  }

  /** Closes all connections, but accepts new ones. */
  dropConnections(): void {
    for (const connection of this.connections.splice(0)) connection.close();
  }

  /** Sends a push (a frame that answers no request) to all clients. */
  push(frame: Uint8Array): void {
    for (const connection of this.connections) connection.send(frame);
  }

  /** Delivers messages to a consumer. */
  deliver(
    consumerId: number,
    partitionId: number,
    messages: readonly {
      readonly offset: number;
      readonly deliveryCount?: number;
      readonly body: string | Uint8Array;
      readonly key?: string;
      readonly headers?: MessageHeaders;
      readonly options?: MessageOptions;
    }[],
    shard: number = this.#shardOf(consumerId),
  ): void {
    const { term } = this.network;
    const builder = new DeliverBuilder({ shard, term, consumerId, partitionId });
    for (const message of messages) {
      const source = encodePublishCommand(
        { sessionId: 1, partitionId, baseSequence: 0 },
        [message],
      );
      const end = messageEnd(source, 0);
      const { offset, deliveryCount = 1 } = message;
      builder.add(
        offset,
        deliveryCount,
        3,
        50,
        1_700_000_000_000,
        source,
        messageStart(source, 0),
        end,
      );
    }
    const { leaseLeftMs: leftMs } = this;
    if (leftMs !== undefined) {
      this.push(encodePush({ kind: "leaseNotice", consumerId, partitionId, leftMs }, shard));
    }
    this.push(builder.finish());
  }

  /** Notifies a consumer that its partition has no more ready messages for it. */
  drained(consumerId: number, partitionId: number): void {
    const { term } = this.network;
    const push = { kind: "drained", term, consumerId, partitionId } as const;
    this.push(encodePush(push, this.#shardOf(consumerId)));
  }

  /** Notifies a consumer that its partition was deleted. */
  endConsumer(consumerId: number, partitionId: number): void {
    const push = {
      kind: "consumerEnded",
      consumerId,
      partitionId,
      reason: "queueDeleted",
    } as const;
    this.push(encodePush(push, this.#shardOf(consumerId)));
  }

  /** Notifies a consumer that its queue has more partitions. */
  queueGrown(consumerId: number, partitionId: number, partitionCount: number): void {
    const push = { kind: "queueGrown", consumerId, partitionId, partitionCount } as const;
    this.push(encodePush(push, this.#shardOf(consumerId)));
  }

  /** Notifies a client that its session has ended. */
  endSession(sessionId: number, reason: string, shard = 0): void {
    this.push(encodePush({ kind: "sessionEnded", sessionId, reason }, shard));
  }

  /** The requests of one kind, in order. */
  requestsOf<K extends ClientRequest["kind"]>(kind: K): Extract<ClientRequest, { kind: K }>[] {
    return this.requests.map(({ request }) => request).filter((request) =>
      request.kind === kind
    ) as Extract<ClientRequest, { kind: K }>[];
  }

  received(connection: ServerConnection, frame: Frame): void {
    if (this.isPaused) return;
    const request = decodeRequest(frame.type, frame.payload);
    if (request === undefined) throw new TypeError(`unknown request type ${frame.type}`);
    const { shard, correlationId } = frame;
    const received: ReceivedRequest = { connection, request, shard, correlationId };
    if (!request.kind.startsWith("ping")) this.requests.push(received);
    const reply = this.#replyTo(received);
    this.respond(received, reply);
  }

  /** Responds to a request, which may be one that was left pending earlier. */
  respond({ connection, request, shard, correlationId }: ReceivedRequest, reply: Reply): void {
    if (reply === "silence") return;
    // If the request's partition has moved, the response names the new shard, as a real broker's
    // does.
    const home = this.network.currentShardOf(request) ?? shard;
    connection.send(encodeReply(reply, home, correlationId));
  }

  /** The shard in which a consumer last attached. */
  #shardOf(consumerId: number): number {
    return this.requests.findLast(({ request }) =>
      request.kind === "attachConsumer" && request.consumerId === consumerId
    )?.shard ?? 0;
  }

  #replyTo(received: ReceivedRequest): Reply {
    const { request } = received;
    const special = this.behavior.other(received);
    if (special !== undefined) return special;
    if (needsLeader.has(request.kind) && !this.network.hasLeader(received.shard)) {
      return errorReply(ErrorCode.noLeader, "no leader");
    }
    switch (request.kind) {
      case "hello":
        return {
          kind: "welcome",
          protocol: 1,
          version: this.version,
          clusterId: this.network.clusterId,
          ...(this.network.uid === undefined ? {} : { uid: this.network.uid }),
          nodeId: this.nodeId,
          limits: { ...defaultLimits, messageBytesMax: this.network.messageBytesMax },
          shardCount: this.network.shardCount,
        };
      case "transit":
        return { kind: "transitReply", queues: [] };
      case "incoming":
        return { kind: "incomingReply", total: 0, messages: [] };
      case "ping":
        return { kind: "pong", ...(this.network.uid ? { uid: this.network.uid } : {}) };
      case "metadata":
        return { kind: "metadataReply", ...this.network.metadata(this.nodeId) };
      case "publish": {
        checkPublishCommand(request.command, defaultLimits);
        const command = decodeCommand(request.command) as PublishCommand;
        const messages = Array.from({ length: command.count }, (_, i) => {
          const start = messageStart(request.command, i);
          return decodeMessage(request.command, start, messageEnd(request.command, i));
        });
        const bodies = messages.map(({ body }) => new TextDecoder().decode(body));
        const publish = { ...received, command, messages, bodies, bytes: request.command };
        this.publishes.push(publish);
        return this.behavior.publish(publish);
      }
      case "settle": {
        checkSettleCommand(request.command);
        const command = decodeCommand(request.command) as SettleCommand;
        const settles = { ...received, command };
        this.settles.push(settles);
        return this.behavior.settle(settles);
      }
      case "attachConsumer":
        return this.behavior.attachConsumer(received);
      case "controlConsumer":
        return { kind: "consumerControlled", ready: 0, pulled: false };
      case "openSession":
        return this.behavior.openSession(received);
      case "attachSession":
        return this.behavior.attachSession(received);
      case "findQueue":
        return this.behavior.findQueue(received);
      case "createQueue":
        return this.behavior.createQueue(received);
      case "listQueues": {
        const { after = "" } = request;
        const remaining = [...this.network.queues.values()].filter(({ name }) => name > after)
          .sort((a, b) => a.name < b.name ? -1 : 1);
        // Two queues per page.
        const next = remaining.length > 2 ? { next: remaining[1]!.name } : {};
        return { kind: "queueList", queues: remaining.slice(0, 2), ...next };
      }
      case "pingLeader":
        return { kind: "pong" };
      case "queueStats":
        return { kind: "queueStatsReply", partitions: [] };
      default:
        return done;
    }
  }
}

export function errorReply(
  code: number,
  message: string,
  extra: { readonly maybeApplied?: boolean; readonly leader?: number } = {},
): ServerReply {
  return { kind: "error", code, name: "test", message, maybeApplied: false, ...extra };
}

/**
 * Makes a broker accept only batches with the session's next sequence number. Returns the stored
 * bodies.
 */
export function takeInOrder(server: FakeServer, next: Map<number, number>): string[] {
  const stored: string[] = [];
  server.behavior.publish = (received) => {
    const { sessionId, baseSequence, count } = received.command;
    if (baseSequence !== (next.get(sessionId) ?? 0)) {
      return errorReply(ErrorCode.sequenceGap, "a batch before is missing");
    }
    next.set(sessionId, baseSequence + count);
    stored.push(...received.bodies);
    return server.published(received);
  };
  return stored;
}
