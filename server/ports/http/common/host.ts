/**
 * The interfaces between the HTTP port and its handlers.
 *
 * @module
 */

import type { BufferPool, Logger, PortConnection, RunningNode } from "../../../broker/mod.ts";
import type { Client } from "../../../../client/mod.ts";
import type { AcceptedStream, Clock } from "../../../../lib/runtime/runtime.ts";
import type { HttpStats } from "./stats.ts";
import type { HttpResponse } from "./response.ts";

/** The node that the port belongs to. */
export interface HttpHost {
  readonly node: RunningNode;
  readonly clock: Clock;
  readonly log: Logger;
  /** The maximum total size of a message's key, headers and body. */
  readonly messageBytesMax: number;
  /** The memory that all requests and responses may hold together. */
  readonly bufferBytes: number;
  /** Aborted when the port closes, which ends long-running responses. */
  readonly closed: AbortSignal;
  readonly stats: HttpStats;
  /**
   * A client authenticated with the request's token. It is shared, and stays open at least until
   * the response has ended.
   *
   * @throws {FlowMQError} With code `loginRequired` or `loginFailed`.
   */
  clientFor(request: HttpRequest): Promise<Client>;
  /** Like `clientFor()`, with an explicit token. An empty string means no token. */
  clientOf(token: string, request: HttpRequest): Promise<Client>;
  /** Exchanges a user's name and password for a token. See `Clients.tokenOfLogin()`. */
  tokenOfLogin(name: string, password: string, request: HttpRequest): Promise<string>;
  /**
   * A private client, which the caller closes. Administrative operations need one: its connection
   * has the request's remote address, which the audit log records.
   *
   * @param token Defaults to the request's bearer token.
   */
  ownClientFor(request: HttpRequest, token?: string): Promise<Client>;
}

/** The headers of a request, by their names in lower case. */
export interface RequestHeaders {
  get(name: string): string | null;
  has(name: string): boolean;
  keys(): Iterable<string>;
}

/**
 * Which timeouts apply while the body is read: for a whole body, for one line of a stream, or none
 * between lines.
 */
export type ReadLimits = "body" | "line" | "none";

/**
 * An HTTP request. A standard `Request` satisfies this interface without enforcing any limits,
 * which is enough for tests.
 */
export interface HttpRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: RequestHeaders;
  /** Read it with the functions of `body.ts`, which apply the limits. */
  readonly body: AsyncIterable<Uint8Array> | null;
  /**
   * Aborted when the client disconnects, or the port evicts the request to free its memory or
   * connection.
   */
  readonly signal: AbortSignal;
  /**
   * Accounts for memory that the handler holds; a negative number releases memory. All of it is
   * released when the response ends.
   *
   * @throws {LimitError} If the port's memory limit would be exceeded.
   */
  hold?(bytes: number): void;
  /** Like `hold()`, but waits up to 20 seconds for other requests to release memory. */
  reserve?(bytes: number): Promise<void>;
  /**
   * Set by the handler. Called if its response does not fit into memory, and is replaced by an
   * error or cut off.
   */
  onRejected?: (() => void) | undefined;
  /**
   * Set by a handler whose protocol has its own error format (SQS). Formats the error that replaces
   * a response that does not fit into memory.
   */
  errorResponse?: ((error: Error) => HttpResponse) | undefined;
  /** Set by the SQS handler, for the list of connections. */
  protocol?: "http" | "sqs";
  /**
   * Charges an upload whose signature cannot be verified yet. It shares memory neither with other
   * users nor with this user's verified requests, because an access key's id is no secret.
   */
  claimUser?(user: string): void;
  /** Takes the whole body, if all of it has arrived and none has been read. */
  takeBody?(): Uint8Array | undefined;
  limitRead?(limits: ReadLimits): void;
  /**
   * For loops that wait for no I/O: returns a promise to await when they have to yield to the event
   * loop.
   */
  step?(): Promise<void> | undefined;
}

/** The memory account of a connection that was upgraded to WebSocket. */
export interface ConnectionMemory {
  /** See `HttpRequest.hold()`. */
  hold(bytes: number): void;
  owner: string;
  readonly pool: BufferPool;
}

/**
 * Serves a connection after the `101 Switching Protocols` response, and resolves when the
 * connection closes.
 */
export type Upgrade = (
  stream: AcceptedStream,
  memory: ConnectionMemory,
  connection: PortConnection,
) => Promise<unknown>;

/** The connection that a request came from. */
export interface Sender {
  /** The remote address, as `host:port`. */
  readonly remoteAddress: string;
  /** Set by a handler that responds with 101. */
  upgrade?: Upgrade | undefined;
}

/** A request handler. */
export type Handler<Result extends HttpResponse = Response> = (
  request: HttpRequest,
  from: Sender,
) => Result | Promise<Result>;

/** The path of a request, as it was sent. */
export function pathOf({ url }: HttpRequest): string {
  const start = url.indexOf("/", url.indexOf("//") + 2);
  const end = url.indexOf("?", start);
  return url.slice(start, end === -1 ? undefined : end);
}
