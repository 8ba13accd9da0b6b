/**
 * The AMQP port of a node: accepts connections, checks them periodically, and shuts them down.
 *
 * @module
 */

import type { OpenPort, PortOptions } from "../../broker/listeners/ports.ts";
import type { Logger, PortConnection, RunningNode } from "../../broker/mod.ts";
import type { Renewable } from "../../../lib/runtime/renewable.ts";
import { ClosingTurns } from "./common/closing_turns.ts";
import type { Address, Clock, ServerTls, TimerId } from "../../../lib/runtime/runtime.ts";
import { Scheduler } from "../../../lib/runtime/scheduler.ts";
import { defaultLimits } from "../../../lib/wire/format/limits.ts";
import type { NodeStatus } from "../../../lib/wire/mod.ts";
import { AmqpError } from "./codec/mod.ts";
import { AmqpCounters } from "./common/counters.ts";
import { Connection } from "./connection/connection.ts";
import type { AmqpRuntime, ConnectionHost } from "./connection/host.ts";
import { amqpLimits, type AmqpTimeouts, defaultTimeouts } from "./connection/limits.ts";
import { PortMemory } from "./connection/port_memory.ts";

/** Settings of the port. */
export interface AmqpOptions {
  /** The address that uses `tls`, if there is any. */
  readonly listen?: Address | undefined;
  /** An address without TLS. It shares the limits and metrics of `listen`. */
  readonly listenPlaintext?: Address | undefined;
  /** @default {that of the client port} */
  readonly tls?: Renewable<ServerTls> | undefined;
  readonly messageBytesMax?: number | undefined;
  /** The memory that all connections may hold together. */
  readonly bufferBytes?: number | undefined;
  readonly timeouts?: Partial<AmqpTimeouts> | undefined;
  /** Replaces `setImmediate()`, for a virtual clock. */
  readonly afterTurn?: ((callback: () => void) => void) | undefined;
  readonly log: Logger;
}

/** The state of the port, for metrics. */
export interface AmqpMeasures extends Readonly<AmqpCounters> {
  readonly channels: number;
  readonly bufferedBytes: number;
  readonly bufferedBytesMax: number;
}

/** A listening AMQP server. */
export interface AmqpServer {
  /** The bound address of `listen`, or without it that of `listenPlaintext`. */
  readonly address: Address;
  readonly plaintextAddress: Address | undefined;
  measure(): AmqpMeasures;
  /** Stops listening, confirms pending publishes, and closes all connections with code 320. */
  close(): Promise<void>;
}

/** The memory limit is at least this many times the maximum message size. */
const BUFFERED_MESSAGES_MIN = 16;

/**
 * Without a limit, the kernel buffers megabytes of deliveries for each client that does not read.
 */
const UNSENT_BYTES_MAX = 256 * 1024;

/**
 * Opens the AMQP port of a node that has started.
 *
 * @throws {ListenError} If an address cannot be bound.
 */
export function serveAmqp(
  node: RunningNode,
  runtime: AmqpRuntime,
  options: AmqpOptions,
): AmqpServer {
  return new Server(node, runtime, options);
}

class Server implements AmqpServer, ConnectionHost {
  readonly address: Address;
  readonly plaintextAddress: Address | undefined;
  readonly node: RunningNode;
  readonly runtime: AmqpRuntime;
  readonly clock: Clock;
  readonly log: Logger;
  readonly counters = new AmqpCounters();
  readonly messageBytesMax: number;
  readonly timeouts: AmqpTimeouts;
  readonly memory: PortMemory;
  readonly scheduler: Scheduler;
  unavailable: AmqpError | undefined;
  readonly #listeners: OpenPort[] = [];
  /** Open connections, each with a promise that resolves when it has ended. */
  readonly closingTurns: ClosingTurns = new ClosingTurns();
  readonly #connections = new Map<Connection, Promise<unknown>>();
  #timer: TimerId | undefined;
  /** How long the node has been without any leader, counted in checks. */
  #isolatedMs = 0;
  #isClosed = false;

  constructor(node: RunningNode, runtime: AmqpRuntime, options: AmqpOptions) {
    const { listen, listenPlaintext, tls } = options;
    const { bufferBytes = Math.min(amqpLimits.bufferBytesDefault, node.buffers.bytesMax) } =
      options;
    this.node = node;
    this.runtime = runtime;
    this.clock = runtime.clock;
    this.log = options.log;
    this.messageBytesMax = options.messageBytesMax ?? defaultLimits.messageBytesMax;
    this.timeouts = { ...defaultTimeouts, ...options.timeouts };
    const bytesMax = Math.max(bufferBytes, BUFFERED_MESSAGES_MIN * this.messageBytesMax);
    this.memory = new PortMemory(node.buffers.forPort(bytesMax), this.clock);
    this.scheduler = new Scheduler(this.clock, options.afterTurn);
    try {
      const bound = listen && this.#listen(listen, tls);
      this.plaintextAddress = listenPlaintext && this.#listen(listenPlaintext, "off");
      const address = bound ?? this.plaintextAddress;
      if (address === undefined) throw new TypeError("The AMQP port needs an address");
      this.address = address;
    } catch (error) {
      void this.close();
      throw error;
    }
  }

  uniqueName(prefix: string): string {
    const bytes = this.runtime.secureRandom(16);
    return prefix + bytes.toBase64({ alphabet: "base64url", omitPadding: true });
  }

  measure(): AmqpMeasures {
    let channels = 0;
    for (const { channelCount } of this.#connections.keys()) channels += channelCount;
    const { bytes, bytesMax } = this.memory.pool;
    return { ...this.counters, channels, bufferedBytes: bytes, bufferedBytesMax: bytesMax };
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.unavailable = new AmqpError(
      "CONNECTION_FORCED",
      `node ${this.node.nodeId} is shutting down`,
    );
    const closed = this.#listeners.map((listener) => listener.close());
    for (const connection of this.#connections.keys()) connection.fail(this.unavailable);
    await Promise.all([...closed, ...this.#connections.values()]);
    if (this.#timer !== undefined) this.clock.clearTimeout(this.#timer);
  }

  #listen(address: Address, tls: PortOptions["tls"]): Address {
    const listener = this.node.listen("amqp", address, this.#protocol, {
      tls,
      unsentBytesMax: UNSENT_BYTES_MAX,
      // Without heartbeats, a client whose host has died would keep its unacked messages forever.
      keepAliveSeconds: amqpLimits.heartbeatSeconds,
    });
    this.#listeners.push(listener);
    return listener.address;
  }

  readonly #protocol = (socket: PortConnection): Promise<unknown> => this.#serve(socket);

  async #serve(socket: PortConnection): Promise<unknown> {
    if (this.#isClosed) return socket.stream.close();
    const connection = new Connection(socket, this);
    const ended = connection.run();
    this.#connections.set(connection, ended);
    this.#timer ??= this.clock.setTimeout(this.#check, this.timeouts.checkMs);
    const failure = await ended;
    this.#connections.delete(connection);
    return failure;
  }

  readonly #check = (): void => {
    if (!this.#isClosed) this.#checkIsolation();
    const nowMs = this.clock.monotonic();
    for (const connection of this.#connections.keys()) connection.check(nowMs);
    this.memory.check();
    const isIdle = this.#connections.size === 0 && this.#isolatedMs === 0;
    this.#timer = isIdle ? undefined : this.clock.setTimeout(this.#check, this.timeouts.checkMs);
  };

  /** AMQP clients fail over only when their connection ends, and heartbeats would keep it open. */
  #checkIsolation(): void {
    const { checkMs, isolatedMs } = this.timeouts;
    this.#isolatedMs = reachesAnyLeader(this.node.status()) ? 0 : this.#isolatedMs + checkMs;
    if (this.#isolatedMs <= isolatedMs) this.unavailable = undefined;
    else if (this.unavailable === undefined) {
      const reason = `node ${this.node.nodeId} has reached no leader for ${isolatedMs} ms`;
      this.log.warn("Closing AMQP connections, so that clients fail over", { reason });
      this.unavailable = new AmqpError("CONNECTION_FORCED", `${reason}: connect to another node`);
    }
  }
}

function reachesAnyLeader({ shards, peers }: NodeStatus): boolean {
  return shards.some(({ leader }) =>
    leader !== 0 && peers.find(({ nodeId }) => nodeId === leader)?.isConnected !== false
  );
}
