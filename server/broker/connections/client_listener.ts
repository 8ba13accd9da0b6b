/**
 * Serves the client protocol on the client port, and on other streams such as WebSockets and
 * in-process connections.
 *
 * @module
 */

import { ErrorCode, type Welcome } from "../../../lib/wire/mod.ts";
import type { AcceptedStream, Clock, Listener } from "../../../lib/runtime/runtime.ts";
import { ClientConnection, type ConnectionEvents } from "./client_connection.ts";
import { FrameBudget } from "./frame_budget.ts";
import { LogThrottle } from "../common/log_throttle.ts";
import type { WhenCollected } from "../common/node_memory.ts";
import type { Logger } from "../common/logger.ts";
import { type BufferMeasures, BufferPool } from "../listeners/buffer_pool.ts";
import { hostOf, type PortConnection } from "../listeners/port.ts";
import type { OpenPort, Ports } from "../listeners/ports.ts";

/** The fraction of the buffers for frames on their way to the HTTP and AMQP ports. */
const IN_PROCESS_FRACTION = 1 / 8;

export interface ClientListenerHost extends ConnectionEvents {
  readonly welcome: Welcome;
  readonly ports: Ports;
  /** The memory for the buffers of all ports. */
  readonly bufferBytes: number;
  readonly whenCollected?: WhenCollected;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The connections of all clients of a node. */
export class ClientListener {
  /** The buffers that wait for clients, on any port. */
  readonly buffers: BufferPool;
  readonly #host: ClientListenerHost;
  readonly #frameBudget: FrameBudget;
  /** Clients within this process read at once, so they never wait for those that do not. */
  readonly #inProcess: BufferPool;
  readonly #throttle: LogThrottle;
  readonly #connections = new Set<ClientConnection>();
  #port: OpenPort | undefined;
  #isClosed = false;

  constructor(host: ClientListenerHost) {
    const buffers = this.buffers = new BufferPool(host.bufferBytes * (1 - IN_PROCESS_FRACTION));
    buffers.whenCollected = host.whenCollected;
    this.#host = host;
    this.#frameBudget = new FrameBudget(buffers.bytesMax / 2, buffers);
    this.#inProcess = new BufferPool(host.bufferBytes * IN_PROCESS_FRACTION);
    this.#throttle = new LogThrottle(host.clock);
  }

  get count(): number {
    return this.#connections.size;
  }

  measureBuffers(): BufferMeasures {
    const [a, b] = [this.buffers, this.#inProcess];
    return { bytes: a.bytes + b.bytes, bytesMax: a.bytesMax + b.bytesMax };
  }

  /** Starts accepting connections. */
  open(listener: Listener): void {
    this.#port = this.#host.ports.open("client", listener, (via) => this.serve(via.stream, via));
  }

  /**
   * Serves a client until its connection ends, and resolves with the error that ended it, if any.
   *
   * @param via The port connection that carries the stream; `undefined` for a client within this
   *   process.
   * @param buffers The pool of that connection's port.
   */
  async serve(
    stream: AcceptedStream,
    via?: PortConnection,
    buffers = via === undefined ? this.#inProcess : this.buffers,
  ): Promise<unknown> {
    if (this.#isClosed) return stream.close();
    const { welcome, clock, log } = this.#host;
    // Any unauthenticated client can cause these warnings, so each host gets one per minute.
    const warn: Logger["warn"] = (message, fields) => {
      if (this.#throttle.allows(`${hostOf(stream.remoteAddress)} ${message}`)) {
        log.warn(message, fields);
      }
    };
    const connection = new ClientConnection(
      stream,
      welcome,
      this.#host,
      this.#frameBudget,
      buffers.open(),
      clock,
      { warn, debug: log.debug.bind(log), error: log.error.bind(log) },
      via,
    );
    this.#connections.add(connection);
    const failure = via?.rejection === undefined
      ? await connection.run()
      : await this.#reject(connection, via.rejection);
    this.#connections.delete(connection);
    return failure;
  }

  /** Closes connections that are dead or no longer authenticated. Call periodically. */
  check(): void {
    for (const connection of [...this.#connections]) connection.check();
  }

  /** Stops accepting connections, and keeps the open ones. */
  stop(): void {
    this.#isClosed = true;
    void this.#port?.close();
  }

  /** Closes all connections. Clients can reconnect. */
  disconnect(): void {
    for (const connection of [...this.#connections]) connection.close();
  }

  /** Closes everything, and waits until the listen address is released. */
  async close(): Promise<void> {
    this.stop();
    this.disconnect();
    await this.#port?.close();
  }

  #reject(connection: ClientConnection, reason: string): Promise<void> {
    const client = hostOf(connection.name);
    if (this.#throttle.allows(`${client} ${reason}`)) {
      this.#host.log.warn("Rejected a client connection", { client, reason });
    }
    return connection.reject(ErrorCode.loginFailed, reason);
  }
}
