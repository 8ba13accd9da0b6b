/**
 * The HTTP server of a node: passes requests from its connections to the handlers, and counts and
 * logs them.
 *
 * @module
 */

import type { Logger, PortConnection, RunningNode } from "../../broker/mod.ts";
import type { Renewable } from "../../../lib/runtime/renewable.ts";
import type {
  Address,
  Clock,
  NodeRuntime,
  ServerTls,
  TimerId,
} from "../../../lib/runtime/runtime.ts";
import { Scheduler } from "../../../lib/runtime/scheduler.ts";
import { withTimeout } from "../../../lib/runtime/waiting.ts";
import { defaultLimits } from "../../../lib/wire/format/limits.ts";
import { Clients, tokenOf } from "./clients.ts";
import { OriginGuard } from "./guard.ts";
import { createHandler } from "./handler.ts";
import { type Handler, type HttpRequest, pathOf } from "./common/host.ts";
import { defaultTimeouts, httpLimits, type Timeouts } from "./common/limits.ts";
import {
  describeProblem,
  LimitError,
  problemResponse,
  RequestError,
  SHUTTING_DOWN,
} from "./common/problem.ts";
import { type HttpStats, increment } from "./common/stats.ts";
import {
  DISCONNECTED,
  type Exchange,
  type HttpConnection,
  type Transport,
} from "./transport/exchange.ts";
import { Http1Connection } from "./transport/http1.ts";
import { Http2Connection } from "./transport/http2.ts";
import { MemoryLimit } from "./transport/memory.ts";
import type { HttpResponse } from "./common/response.ts";

/** Settings of the port. */
export interface HttpOptions {
  readonly listen: Address;
  readonly tls?: Renewable<ServerTls> | undefined;
  /** The allowed browser origins, in addition to the port's own. */
  readonly origins?: readonly string[] | undefined;
  /** The host names of the node. */
  readonly names?: readonly string[] | undefined;
  readonly messageBytesMax?: number | undefined;
  /** The memory that all requests and responses may hold together. */
  readonly bufferBytes?: number | undefined;
  /** Whether each request is logged. */
  readonly hasAccessLog?: boolean | undefined;
  readonly timeouts?: Partial<Timeouts> | undefined;
  /** Measures the AMQP port for `/metrics`, if it is open. */
  readonly measureAmqp?: HttpStats["measureAmqp"];
  readonly log: Logger;
}

/** A listening HTTP server. */
export interface HttpServer {
  readonly address: Address;
  /** Stops listening, gives in-flight requests a grace period, and closes all connections. */
  close(): Promise<void>;
}

type Runtime = Pick<NodeRuntime, "clock" | "random" | "secureRandom">;

/**
 * The grace period for requests at shutdown, or when an operator closes their connection, in
 * milliseconds.
 */
const CLOSE_MS = 2_000;

/** How often the time limits are checked, in milliseconds. */
const CHECK_MS = 500;

/**
 * The memory limit is at least this many times the maximum message size. One user's share has to
 * fit the largest request: an SQS form, which can be nine times the size of its message.
 */
const BUFFERED_MESSAGES_MIN = 16;

/**
 * Limits the unsent bytes in each socket. Otherwise the kernel buffers megabytes for each client
 * that does not read, and the port cannot see whether it makes progress.
 */
const UNSENT_BYTES_MAX = 128 * 1024;

/**
 * Paths that need no client certificate, because probes of Kubernetes and load balancers cannot
 * present one.
 */
const PROBE_PATHS: ReadonlySet<string> = new Set(["/livez", "/readyz"]);

/**
 * Opens the port of a node.
 *
 * @throws {ListenError} If the address cannot be bound.
 */
export function serveHttp(node: RunningNode, runtime: Runtime, options: HttpOptions): HttpServer {
  return new Server(node, runtime, options);
}

class Server implements HttpServer, Transport {
  readonly address: Address;
  readonly clock: Clock;
  readonly timeouts: Timeouts;
  readonly memory: MemoryLimit;
  readonly scheduler: Scheduler;
  readonly #options: HttpOptions;
  readonly #stats: HttpStats;
  readonly #clients: Clients;
  readonly #handler: Handler<HttpResponse>;
  readonly #closing = new AbortController();
  readonly #closePort: () => Promise<void>;
  /** Open connections, each with a promise that resolves when it closes. */
  readonly #connections = new Map<HttpConnection, Promise<unknown>>();
  #timer: TimerId | undefined;

  constructor(node: RunningNode, runtime: Runtime, options: HttpOptions) {
    const { listen, tls, origins = [], names = [], log } = options;
    const { messageBytesMax = defaultLimits.messageBytesMax } = options;
    const { bufferBytes = Math.min(httpLimits.bufferBytesDefault, node.buffers.bytesMax) } =
      options;
    const { clock } = runtime;
    this.#options = options;
    this.clock = clock;
    this.timeouts = { ...defaultTimeouts, ...options.timeouts };
    const bytesMax = Math.max(bufferBytes, BUFFERED_MESSAGES_MIN * messageBytesMax);
    this.memory = new MemoryLimit(node.buffers.forPort(bytesMax), clock);
    const isCongested = () => this.memory.isCongested;
    this.scheduler = new Scheduler(clock, undefined, isCongested);
    this.#stats = {
      responses: new Map(),
      rejections: new Map(),
      inFlight: 0,
      sampledQueues: 0,
      memory: this.memory,
      measureAmqp: options.measureAmqp,
    };
    const clients = this.#clients = new Clients(node, runtime, isCongested);
    // The cast is safe, because handlers pass back the `Exchange` that they were given.
    const exchangeOf = (request: HttpRequest) => request as Exchange;
    this.#handler = createHandler({
      node,
      clock,
      log,
      messageBytesMax,
      bufferBytes: bytesMax,
      closed: this.#closing.signal,
      stats: this.#stats,
      clientFor: (request) => clients.of(tokenOf(request), exchangeOf(request)),
      clientOf: (token, request) => clients.of(token, exchangeOf(request)),
      tokenOfLogin: (name, password, request) =>
        clients.tokenOfLogin(name, password, exchangeOf(request)),
      ownClientFor: (request, token = tokenOf(request)) => clients.open(token, exchangeOf(request)),
    }, new OriginGuard({ origins, names, isOpen: () => node.isOpen }));
    const port = node.listen("http", listen, (connection) => this.#serveConnection(connection), {
      tls,
      alpnProtocols: ["http/1.1", "h2"],
      unsentBytesMax: UNSENT_BYTES_MAX,
    });
    this.address = port.address;
    this.#closePort = () => port.close();
    node.announceHttpPort(port.address.port);
  }

  async close(): Promise<void> {
    const closed = this.#closePort();
    this.#closing.abort();
    for (const connection of this.#connections.keys()) {
      connection.drain(new RequestError(SHUTTING_DOWN, "shuttingDown", 503));
    }
    const ended = Promise.all([
      closed,
      // Leave most of the grace period for sending the results of the aborted requests.
      this.#clients.close(CLOSE_MS / 4),
      ...this.#connections.values(),
    ]);
    await withTimeout(ended, this.clock, CLOSE_MS, undefined);
    for (const connection of this.#connections.keys()) connection.destroy();
    if (this.#timer !== undefined) this.clock.clearTimeout(this.#timer);
  }

  async serve(exchange: Exchange): Promise<void> {
    const { log, hasAccessLog } = this.#options;
    const startMs = hasAccessLog ? this.clock.monotonic() : 0;
    this.#stats.inFlight++;
    let response: HttpResponse;
    try {
      const { rejection } = exchange.connection;
      if (
        rejection !== undefined &&
        (!PROBE_PATHS.has(pathOf(exchange)) || exchange.url.includes("?"))
      ) {
        throw new RequestError(rejection, "permissionDenied", 403);
      }
      exchange.hold(exchange.headBytes);
      response = await this.#handler(exchange, exchange);
    } catch (error) {
      response = problemResponse(describeProblem(error, exchange, log));
    }
    const hasLeft = exchange.failure === DISCONNECTED && response.status >= 400;
    await exchange.respond(response);
    this.#stats.inFlight--;
    const status = hasLeft ? 499 : exchange.status!;
    increment(this.#stats.responses, status);
    if (exchange.failure instanceof LimitError) this.rejected(exchange.failure);
    else if (status === 413) increment(this.#stats.rejections, "body_size");
    if (!hasAccessLog) return;
    // The query is not logged, because it may contain lease ids or the signature of a presigned
    // URL.
    const forwardedFor = exchange.headers.get("x-forwarded-for");
    const action = exchange.headers.get("x-amz-target");
    log.info("HTTP request", {
      client: exchange.remoteAddress,
      ...(forwardedFor !== null && { forwardedFor: forwardedFor.slice(0, 256) }),
      ...(exchange.user !== undefined && { user: exchange.user }),
      method: exchange.method,
      path: pathOf(exchange).slice(0, 1_024),
      ...(action !== null && { action: action.slice(0, 256) }),
      status,
      bytes: exchange.sentBytes,
      durationMs: Math.round(this.clock.monotonic() - startMs),
      ...(exchange.failure instanceof LimitError && { limit: exchange.failure.reason }),
    });
  }

  rejected({ reason }: LimitError): void {
    increment(this.#stats.rejections, reason);
  }

  async #serveConnection(connection: PortConnection): Promise<unknown> {
    if (this.#closing.signal.aborted) return connection.stream.close();
    const http1 = new Http1Connection(connection, this);
    const stream = await this.#track(connection, http1, http1.run());
    if (stream === undefined) return http1.failure;
    const http2 = new Http2Connection(stream, connection, this);
    return await this.#track(connection, http2, http2.run());
  }

  async #track<T>(
    socket: PortConnection,
    connection: HttpConnection,
    ended: Promise<T>,
  ): Promise<T> {
    let graceTimer: TimerId | undefined;
    socket.onCloseRequest = (reason) => {
      graceTimer = this.clock.setTimeout(() => connection.destroy(), CLOSE_MS);
      connection.drain(new RequestError(reason, "connectionLost", 503));
    };
    this.#connections.set(connection, ended);
    this.#timer ??= this.clock.setTimeout(this.#check, CHECK_MS);
    try {
      return await ended;
    } finally {
      this.#connections.delete(connection);
      if (graceTimer !== undefined) this.clock.clearTimeout(graceTimer);
    }
  }

  readonly #check = (): void => {
    const nowMs = this.clock.monotonic();
    for (const connection of this.#connections.keys()) connection.check(nowMs);
    const isIdle = this.#connections.size === 0;
    this.#timer = isIdle ? undefined : this.clock.setTimeout(this.#check, CHECK_MS);
  };
}
