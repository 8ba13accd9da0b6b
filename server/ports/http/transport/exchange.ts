/**
 * One request and its response, with the limits on memory and time that hold for every version of
 * HTTP.
 *
 * @module
 */

import type { PortConnection } from "../../../broker/mod.ts";
import { RESERVES } from "../../../../lib/runtime/fair_share.ts";
import type { Clock } from "../../../../lib/runtime/runtime.ts";
import { sleep } from "../../../../lib/runtime/waiting.ts";
import type { HttpRequest, ReadLimits, RequestHeaders, Sender, Upgrade } from "../common/host.ts";
import type { Timeouts } from "../common/limits.ts";
import { LimitError, problemResponse, requestProblem } from "../common/problem.ts";
import { type Claim, type MemoryAccount, type MemoryLimit, UNVERIFIED } from "./memory.ts";
import type { Scheduler } from "../../../../lib/runtime/scheduler.ts";
import { type HttpResponse, TextResponse } from "../common/response.ts";

/** State shared by all connections of a port. */
export interface Transport {
  readonly clock: Clock;
  readonly timeouts: Timeouts;
  readonly memory: MemoryLimit;
  readonly scheduler: Scheduler;
  /** Handles a request and sends its response. Never rejects. */
  serve(exchange: Exchange): Promise<void>;
  /**
   * Counts a rejection that happened outside a handler, such as a malformed head or an evicted
   * connection.
   */
  rejected(error: LimitError): void;
}

/** A connection, as its port controls it. */
export interface HttpConnection {
  /** Enforces the time limits; called about twice a second. */
  check(nowMs: number): void;
  /** Stops reading, and closes the connection when its current requests are answered. */
  drain(reason: Error): void;
  destroy(): void;
}

/** Bytes of a response body. A string has only ASCII, and is encoded together with the head. */
export type Payload = Uint8Array | string;

/**
 * The HTTP/1.1 or HTTP/2 I/O of one request. Reads and writes reject once the client has
 * disconnected.
 */
export interface Channel {
  /** The next part of the request body; `null` at its end. */
  read(): Promise<Uint8Array | null>;
  /** See `HttpRequest.takeBody()`. */
  takeBody?(): Uint8Array | undefined;
  /**
   * Begins the response, which is sent with the first `write()`.
   *
   * @param length The length of the response body; `undefined` for a stream.
   */
  start(response: HttpResponse, length: number | undefined): void;
  write(bytes: Payload, isLast: boolean): Promise<void>;
  /** Aborts the response, so that the client cannot mistake it for a complete one. */
  destroy(): void;
}

/**
 * The parsed head of a request. Header names are in lower case, and values have one character for
 * each byte.
 */
export interface RequestHead {
  readonly method: string;
  readonly url: string;
  readonly headers: ReadonlyMap<string, string>;
  readonly hasBody: boolean;
  /** The memory to charge for the head, in bytes. */
  readonly bytes: number;
}

/**
 * Responses are written in pieces of this size, so that a slow reader shows progress with each
 * piece and does not time out.
 */
const PIECE_BYTES = 64 * 1024;

/**
 * An upload stops waiting for memory when no upload on the port has been admitted for `RESERVE_MS`,
 * or at the latest after `RESERVE_MS_MAX`.
 */
const RESERVE_MS = 3_000;
const RESERVE_MS_MAX = 20_000;
const RESERVE_RETRY_MS = 100;

/** The URLs of monitoring and administration: metrics, health, and the API without its messages. */
const MANAGEMENT_URL =
  /^\w+:\/\/[^/]*\/(metrics|livez|readyz|v1\/(?!\w+\/[^/]*\/(messages|requests|jobs|batches)))/;

/** The dashboard's files, which browsers load without a token. */
const FILE_URL = /^\w+:\/\/[^/]*\/(dashboard\/|$)/;

const NO_BYTES = new Uint8Array();

/** The abort reason and read error when the client disconnects. */
export const DISCONNECTED: Error = new DOMException("The client has disconnected", "AbortError");

/** A request, from its head to the last byte of its response. */
export class Exchange implements HttpRequest, Sender {
  readonly method: string;
  readonly url: string;
  readonly headers: RequestHeaders;
  readonly headBytes: number;
  readonly connection: PortConnection;
  readonly account: MemoryAccount;
  protocol: "http" | "sqs" = "http";
  /** The authenticated user. */
  user: string | undefined;
  /** The response status, once the response has started. */
  status: number | undefined;
  sentBytes = 0;
  /** The first limit or error that the request has met, or `DISCONNECTED`. */
  failure: Error | undefined;
  upgrade: Upgrade | undefined;
  onRejected: (() => void) | undefined;
  errorResponse: ((error: Error) => HttpResponse) | undefined;
  readonly #transport: Transport;
  readonly #channel: Channel;
  readonly #hasBody: boolean;
  #abort: AbortController | undefined;
  #isAborted = false;
  /** Why reading the body has stopped. */
  #readError: Error | undefined;
  #failRead: ((error: Error) => void) | undefined;
  #readEndMs = Infinity;
  #readStallMsMax = Infinity;
  #hasReserved = false;
  #isCharged = false;
  #isWriting = false;
  #isEnded = false;
  #onEnd: (() => void)[] | undefined;

  constructor(
    head: RequestHead,
    channel: Channel,
    connection: PortConnection,
    transport: Transport,
  ) {
    this.method = head.method;
    this.url = head.url;
    this.headers = new ParsedHeaders(head.headers);
    this.headBytes = head.bytes;
    this.connection = connection;
    this.account = transport.memory.open((error) => this.fail(error));
    this.#transport = transport;
    this.#channel = channel;
    this.#hasBody = head.hasBody;
    if (!head.hasBody && FILE_URL.test(head.url)) this.account.owner = RESERVES.files;
  }

  get isManagement(): boolean {
    return MANAGEMENT_URL.test(this.url);
  }

  get remoteAddress(): string {
    return this.connection.stream.remoteAddress;
  }

  get clientName(): string {
    return this.headers.get("user-agent") ?? "";
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#isAborted) this.#abort.abort(DISCONNECTED);
    return this.#abort.signal;
  }

  get body(): AsyncIterable<Uint8Array> | null {
    if (!this.#hasBody) return null;
    return { [Symbol.asyncIterator]: () => ({ next: () => this.#read() }) };
  }

  takeBody(): Uint8Array | undefined {
    return this.#readError === undefined ? this.#channel.takeBody?.() : undefined;
  }

  step(): Promise<void> | undefined {
    return this.#transport.scheduler.step(this.account.owner);
  }

  hold(bytes: number, claim?: Claim): void {
    try {
      this.account.hold(bytes, claim);
    } catch (error) {
      this.failure ??= error as LimitError;
      throw error;
    }
  }

  async reserve(bytes: number): Promise<void> {
    const { clock, memory } = this.#transport;
    const startMs = clock.monotonic();
    this.#hasReserved = true;
    for (let waitedMs = 0; waitedMs < RESERVE_MS_MAX; waitedMs = clock.monotonic() - startMs) {
      if (this.#readError !== undefined) throw this.#readError;
      const isPatient = waitedMs < RESERVE_MS;
      if (this.account.tryHold(bytes, isPatient ? "patient upload" : "upload")) return;
      if (!isPatient && clock.monotonic() - memory.uploadAdmittedAtMs >= RESERVE_MS) break;
      await sleep(clock, RESERVE_RETRY_MS);
    }
    this.hold(bytes, "upload");
  }

  limitRead(limits: ReadLimits): void {
    const { clock, timeouts } = this.#transport;
    this.#readEndMs = limits === "none" ? Infinity : clock.monotonic() + timeouts.bodyMs;
    this.#readStallMsMax = limits === "body" ? timeouts.stallMs : Infinity;
  }

  claimUser(user: string): void {
    this.account.owner = UNVERIFIED + user;
  }

  /**
   * Charges the connection and the request's memory to a user.
   *
   * @throws {LimitError} If either exceeds that user's share.
   */
  logIn(user: string | undefined): void {
    const rejection = this.connection.logIn(user, this);
    if (rejection !== undefined) throw this.failure = new LimitError("connections", rejection);
    this.user = user;
    const { account, connection } = this;
    const isOperator = this.isManagement && connection.charge.ledger.isOperator(user);
    const owner = isOperator ? RESERVES.operators : connection.owner!;
    // A signed request is authenticated after its upload, which must still fit its user's share.
    const moved = this.#hasReserved && account.owner !== owner ? account.bytes : 0;
    account.hold(-moved);
    account.owner = owner;
    this.hold(moved, "upload");
  }

  /** Runs a callback when the response has ended. */
  defer(callback: () => void): void {
    if (this.#isEnded) callback();
    else (this.#onEnd ??= []).push(callback);
  }

  /** Makes reads of the body throw. The handler still responds. */
  stopReading(error: Error): void {
    this.#readError ??= error;
    this.#failRead?.(error);
  }

  /** Ends the request early. If its response has not begun, the handler's error is the response. */
  fail(error: Error): void {
    if (this.#isEnded || this.#isAborted) return;
    this.failure ??= error;
    this.#isAborted = true;
    this.stopReading(error);
    this.#abort?.abort(DISCONNECTED);
    if (this.status !== undefined) this.#channel.destroy();
  }

  /** Enforces the time limits, and charges a request that has lasted until this check. */
  check(nowMs: number): void {
    if (!this.#isCharged) this.defer(this.connection.charge.holdRequest());
    this.#isCharged = true;
    const { stallMs, bodyMs } = this.#transport.timeouts;
    const stalledMs = nowMs - (this.account.waitingSinceMs ?? nowMs);
    if (this.#isWriting && stalledMs > stallMs) {
      const message = `The client has not read from the response for ${stallMs} ms`;
      return this.fail(new LimitError("write_timeout", message));
    }
    const isStalled = stalledMs > this.#readStallMsMax;
    if (this.#failRead === undefined || !isStalled && nowMs <= this.#readEndMs) return;
    const message = isStalled
      ? `The request body has stalled for ${stallMs} ms. Send it without long pauses`
      : `Timed out after ${bodyMs} ms reading the request body, or one line of it. Send it faster`;
    this.stopReading(this.failure = new LimitError("body_timeout", message));
  }

  /** Sends the response, and releases all that the request holds. Never rejects. */
  async respond(response: HttpResponse): Promise<void> {
    try {
      if (response instanceof TextResponse) await this.#send(response, payloadOf(response));
      else if (response.status === 101) await this.#send(response, NO_BYTES);
      else if (isStreamed(response)) await this.#stream(response);
      else await this.#send(response, await response.bytes());
    } catch (error) {
      this.status ??= response.status;
      this.fail(error instanceof LimitError ? error : DISCONNECTED);
      this.#channel.destroy();
      if (this.failure instanceof LimitError && this.failure.reason === "memory") {
        this.#notifyRejected();
      }
    }
    this.#isEnded = true;
    this.stopReading(DISCONNECTED);
    this.account.close();
    if (this.#onEnd !== undefined) { for (const callback of this.#onEnd) callback(); }
  }

  #send(response: HttpResponse, bytes: Payload): Promise<void> {
    try {
      // The handler has returned, so replace the charge for the request body with that for the
      // response.
      this.hold(bytes.length - this.account.bytes);
    } catch (error) {
      // Replacing the response with an error hides no confirmed write, because only reads and
      // receives have large responses.
      return this.#sendRejection(error as LimitError);
    }
    this.#start(response, bytes.length);
    return this.#write(this.method === "HEAD" ? NO_BYTES : bytes, true);
  }

  async #sendRejection(limit: LimitError): Promise<void> {
    this.#notifyRejected();
    const response = this.errorResponse?.(limit) ?? problemResponse(requestProblem(limit));
    const bytes = response instanceof TextResponse ? payloadOf(response) : await response.bytes();
    await this.#send(response, bytes);
  }

  async #stream(response: Response): Promise<void> {
    const reader = response.body!.getReader();
    const cancel = () => void reader.cancel().catch(() => {});
    this.defer(cancel);
    this.#start(response, undefined);
    if (this.method === "HEAD") return await this.#write(NO_BYTES, true);
    this.signal.throwIfAborted();
    this.signal.addEventListener("abort", cancel);
    // The stream may fail while a write waits for the client.
    reader.closed.catch((error) => this.fail(error));
    await this.#write(NO_BYTES, false);
    for (;;) {
      await this.step();
      const { value, done } = await reader.read();
      this.signal.throwIfAborted();
      if (done) return await this.#write(NO_BYTES, true);
      this.hold(value.length);
      await this.#write(value, false);
      this.hold(-value.length);
    }
  }

  #notifyRejected(): void {
    this.onRejected?.();
    this.onRejected = undefined;
  }

  #start(response: HttpResponse, length: number | undefined): void {
    this.status = response.status;
    this.account.isResponding = true;
    this.#channel.start(response, length);
  }

  async #write(bytes: Payload, isLast: boolean): Promise<void> {
    this.#isWriting = true;
    for (let at = 0;; at += PIECE_BYTES) {
      const isEnd = at + PIECE_BYTES >= bytes.length;
      const piece = typeof bytes === "string"
        ? bytes.slice(at, at + PIECE_BYTES)
        : bytes.subarray(at, at + PIECE_BYTES);
      this.#noteProgress();
      await this.#channel.write(piece, isLast && isEnd);
      this.sentBytes += piece.length;
      if (isEnd) break;
      await this.step();
    }
    this.#isWriting = false;
    this.#noteProgress();
  }

  #read(): Promise<IteratorResult<Uint8Array, undefined>> {
    if (this.#readError !== undefined) return Promise.reject(this.#readError);
    return new Promise((resolve, reject) => {
      const end = () => {
        this.#failRead = undefined;
        this.#noteProgress();
      };
      const fail = this.#failRead = (error: Error) => {
        end();
        reject(error);
      };
      this.#noteProgress();
      this.#channel.read().then((value) => {
        if (this.#failRead !== fail) return;
        end();
        resolve(value === null ? { done: true, value: undefined } : { done: false, value });
      }, (error) => {
        if (this.#failRead !== fail) return;
        this.failure ??= error;
        this.stopReading(error);
      });
    });
  }

  /**
   * Progress in either direction counts: some clients read a response only after sending all of a
   * long request.
   */
  #noteProgress(): void {
    const isWaiting = this.#isWriting || this.#failRead !== undefined;
    const sinceMs = isWaiting ? this.#transport.clock.monotonic() : undefined;
    this.account.waitingSinceMs = sinceMs;
    this.connection.waitingSinceMs = sinceMs;
  }
}

const encoder = new TextEncoder();
const NOT_ASCII = /[\x80-\uffff]/;

function isStreamed({ headers }: Response): boolean {
  return headers.get("transfer-encoding") === "chunked";
}

function payloadOf({ text }: TextResponse): Payload {
  return NOT_ASCII.test(text) ? encoder.encode(text) : text;
}

/** Converts headers from the form in which `node:http2` and the parser library report them. */
export function headerMap(
  headers: Readonly<Record<string, string | string[] | undefined>>,
): Map<string, string> {
  const map = new Map<string, string>();
  for (const [name, value] of Object.entries(headers)) {
    if (value === undefined || name.startsWith(":")) continue;
    map.set(name, Array.isArray(value) ? value.join(", ") : value);
  }
  return map;
}

/**
 * A view of the parsed headers. Copying them into a standard `Headers` object would take longer
 * than parsing them.
 */
class ParsedHeaders implements RequestHeaders {
  readonly #values: RequestHead["headers"];

  constructor(values: RequestHead["headers"]) {
    this.#values = values;
  }

  get(name: string): string | null {
    return this.#values.get(name) ?? null;
  }

  has(name: string): boolean {
    return this.#values.has(name);
  }

  keys(): Iterable<string> {
    return this.#values.keys();
  }
}
