/**
 * An HTTP/1.1 connection: reads requests one at a time, only as fast as their handlers take them,
 * and writes responses.
 *
 * `Deno.serve()` accepts any number of connections and buffers without limits. So the port reads
 * its own sockets, and a library parses chunked bodies and every head that `common_head.ts` does
 * not accept.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { isAmqp } from "../../../../lib/wire/format/frame.ts";
import HttpParser from "npm:bare-http-parser@2.1.4";
import type { PortConnection } from "../../../broker/mod.ts";
import type { AcceptedStream, TimerId } from "../../../../lib/runtime/runtime.ts";
import { messageOf } from "../../../../lib/runtime/thrown.ts";
import { newBytes } from "../../../../lib/wire/format/new_bytes.ts";
import { Collector } from "../common/body.ts";
import { LimitError, problemResponse, requestProblem } from "../common/problem.ts";
import { httpLimits } from "../common/limits.ts";
import {
  type Channel,
  DISCONNECTED,
  Exchange,
  headerMap,
  type HttpConnection,
  type Payload,
  type Transport,
} from "./exchange.ts";
import { encodeLatin1, repairHead, requestUrl, statusLine } from "./head.ts";
import type { MemoryAccount } from "./memory.ts";
import type { HttpResponse } from "../common/response.ts";
import { parseCommonHead, type ParsedHead } from "./common_head.ts";

/** A parser event. Only a request head has `method`, and only a body chunk has `data`. */
interface ParserEvent {
  readonly method?: string;
  readonly url: string;
  readonly version: string;
  readonly headers: Record<string, string>;
  readonly data?: Uint8Array;
}

/**
 * Read buffer sizes. A connection starts with the small buffer, and uses the large one while reads
 * fill it completely.
 */
const READ_BYTES = { small: 4 * 1024, large: 64 * 1024 } as const;

/** At shutdown, a connection is closed once it has been idle for this many milliseconds. */
const DRAIN_MS = 50;

/** The first byte of a TLS client. */
const TLS_HANDSHAKE = 0x16;

const LF = 10;
const CR = 13;

const HTTP2_PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\n");
const NO_BYTES = new Uint8Array();

/** Serves the requests of one connection. */
export class Http1Connection implements HttpConnection, Channel {
  readonly #connection: PortConnection;
  readonly #stream: AcceptedStream;
  readonly #transport: Transport;
  /**
   * The memory account for the read buffer, a partly received head, and the WebSocket after an
   * upgrade.
   */
  readonly #account: MemoryAccount;
  #buffer = new Uint8Array(READ_BYTES.small);
  /** Bytes that were read but not yet parsed. */
  #input: Uint8Array = NO_BYTES;
  #reading: Promise<void> | undefined;
  #isNew = true;
  #isEnded = false;
  #isDraining = false;
  #drainTimer: TimerId | undefined;
  /** When the connection is closed, unless a request is being handled. */
  #deadlineMs: number;
  #hasPartialHead = false;
  #exchange: Exchange | undefined;

  // The current request.
  #isHttp10 = false;
  #keepsAlive = true;
  #hasUnreadBody = false;
  /** The unread bytes of a body with a `Content-Length`. */
  #bodyBytesLeft = 0;
  /** Set while a chunked body is read. */
  #parser: HttpParser | undefined;
  #events: Iterator<ParserEvent> | undefined;
  #awaitsContinue = false;
  #lastBodyRead: Promise<unknown> | undefined;
  #isChunked = false;
  #unsentHead = "";

  constructor(connection: PortConnection, transport: Transport) {
    this.#connection = connection;
    this.#stream = connection.stream;
    this.#transport = transport;
    this.#account = transport.memory.open((error) => this.#abandon(error));
    this.#deadlineMs = transport.clock.monotonic() + transport.timeouts.headMs;
    connection.onEvicted = (reason) => this.#abandon(new LimitError("connections", reason));
  }

  /** Why reading has failed, such as a TLS error. */
  failure: unknown;

  /**
   * Serves requests until the connection ends. Never rejects.
   *
   * @returns The stream from its first byte on, if the client speaks HTTP/2.
   */
  async run(): Promise<AcceptedStream | undefined> {
    try {
      for (let isFirst = true; this.#keepsAlive; isFirst = false) {
        const head = await this.#readHead();
        if (isFirst && head.length === HTTP2_PREFACE.length && HTTP2_PREFACE.equals(head)) {
          this.#input = Buffer.concat([head, this.#input]);
          this.#account.close();
          return this.#handOver();
        }
        await this.#serve(this.#begin(head));
      }
      await this.#linger();
    } catch (error) {
      if (error instanceof LimitError) await this.#reject(error);
    }
    this.destroy();
    this.#account.close();
    return undefined;
  }

  check(nowMs: number): void {
    if (this.#exchange !== undefined) return this.#exchange.check(nowMs);
    if (nowMs <= this.#deadlineMs) return;
    if (!this.#hasPartialHead) return this.destroy();
    const { headMs } = this.#transport.timeouts;
    const message =
      `Timed out after ${headMs} ms reading the request line and headers. Send them without pauses`;
    this.#abandon(new LimitError("header_timeout", message));
  }

  drain(reason: Error): void {
    this.#isDraining = true;
    if (this.#exchange !== undefined) {
      this.#keepsAlive = false;
      return this.#exchange.stopReading(reason);
    }
    const { clock } = this.#transport;
    const idleMs = clock.monotonic() - (this.#connection.waitingSinceMs ?? -Infinity);
    if (idleMs >= DRAIN_MS) return this.destroy();
    // A recently active client may already have sent its next request. Wait briefly, so that it
    // gets a 503, which it can retry, instead of a reset.
    this.#drainTimer = clock.setTimeout(() => this.#exchange ?? this.destroy(), DRAIN_MS - idleMs);
  }

  destroy(): void {
    if (this.#drainTimer !== undefined) this.#transport.clock.clearTimeout(this.#drainTimer);
    this.#keepsAlive = false;
    this.#stream.close();
    this.#end();
  }

  read(): Promise<Uint8Array | null> {
    return this.#lastBodyRead = this.#readBody();
  }

  async #readBody(): Promise<Uint8Array | null> {
    if (this.#awaitsContinue) {
      this.#awaitsContinue = false;
      await this.#writeAll(Buffer.from("HTTP/1.1 100 Continue\r\n\r\n"));
    }
    while (this.#hasUnreadBody) {
      const part = this.#parser === undefined ? this.#nextBytes() : this.#nextChunk(this.#parser);
      if (part === undefined) await this.#waitForInput();
      else if (part !== null) return part;
      else this.#endRequest();
    }
    return null;
  }

  takeBody(): Uint8Array | undefined {
    const isUnread = this.#lastBodyRead === undefined && !this.#awaitsContinue;
    const left = this.#bodyBytesLeft;
    if (!isUnread || left === 0 || this.#input.length < left) return undefined;
    const body = this.#nextBytes()!;
    this.#endRequest();
    return body;
  }

  start({ status, headers }: HttpResponse, length: number | undefined): void {
    let head = statusLine(status, this.#transport.clock.now());
    // A streamed response can start before the request body is read. Without `100 Continue`, the
    // client would never send the body.
    if (this.#awaitsContinue && length === undefined) head = `HTTP/1.1 100 Continue\r\n\r\n${head}`;
    else if (this.#awaitsContinue) this.#keepsAlive = false;
    this.#awaitsContinue = false;
    if (this.#exchange?.failure !== undefined && this.#hasUnreadBody) this.#keepsAlive = false;
    for (const [name, value] of headers) {
      if (name !== "transfer-encoding" && name !== "content-length") {
        head += `${name}: ${value}\r\n`;
      }
    }
    const hasBody = status >= 200 && status !== 204 && status !== 304;
    this.#isChunked = false;
    if (length !== undefined) head += hasBody ? `content-length: ${length}\r\n` : "";
    else if (this.#isHttp10) this.#keepsAlive = false;
    else {
      head += "transfer-encoding: chunked\r\n";
      this.#isChunked = this.#exchange?.method !== "HEAD";
    }
    if (status === 101) this.#keepsAlive = true;
    else if (!this.#keepsAlive) head += "connection: close\r\n";
    else if (this.#isHttp10) head += "connection: keep-alive\r\n";
    this.#unsentHead = `${head}\r\n`;
  }

  write(bytes: Payload, isLast: boolean): Promise<void> {
    return this.#writeAll(this.#framed(bytes, isLast));
  }

  /** Joins the unsent head and a part of the body, so that they take one system call. */
  #framed(bytes: Payload, isLast: boolean): Uint8Array {
    const isChunk = this.#isChunked && bytes.length > 0;
    const before = this.#unsentHead + (isChunk ? `${bytes.length.toString(16)}\r\n` : "");
    const after = (isChunk ? "\r\n" : "") + (this.#isChunked && isLast ? "0\r\n\r\n" : "");
    this.#unsentHead = "";
    if (typeof bytes === "string") return encodeLatin1(before + bytes + after);
    if (before === "" && after === "") return bytes;
    const all = newBytes(before.length + bytes.length + after.length);
    for (let i = 0; i < before.length; i++) all[i] = before.charCodeAt(i);
    all.set(bytes, before.length);
    for (let i = 0; i < after.length; i++) all[all.length - after.length + i] = after.charCodeAt(i);
    return all;
  }

  async #writeAll(bytes: Uint8Array): Promise<void> {
    try {
      for (let at = 0; at < bytes.length;) {
        at += await this.#stream.write(at === 0 ? bytes : bytes.subarray(at));
      }
    } catch {
      throw DISCONNECTED;
    }
  }

  /**
   * Buffers the head up to the empty line, because the parser would use eight bytes of memory for
   * each byte of a partial head.
   */
  async #readHead(): Promise<Uint8Array> {
    const { clock, timeouts, scheduler } = this.#transport;
    const { headBytesMax } = httpLimits;
    this.#connection.waitingSinceMs = this.#account.waitingSinceMs = clock.monotonic();
    // Pipelined requests need no read, so they would never yield to the event loop.
    if (this.#input.length > 0) await scheduler.step(this.#account.owner);
    for (let partial: Collector | undefined;; await this.#waitForInput()) {
      if (this.#input.length === 0) continue;
      const searched = partial?.bytes.length ?? 0;
      const count = Math.min(this.#input.length, headBytesMax - searched);
      partial?.add(this.#input.subarray(0, count));
      const input = partial?.bytes ?? this.#input;
      const end = headEnd(input, searched, searched + count);
      if (end !== -1) {
        this.#hasPartialHead = false;
        this.#connection.waitingSinceMs = this.#account.waitingSinceMs = undefined;
        const lastPart = this.#take(end - searched);
        return partial?.take().subarray(0, end) ?? lastPart;
      }
      if (input[0] === TLS_HANDSHAKE) {
        throw malformed("the client uses TLS, but this port expects http://");
      }
      if (isAmqp(input)) {
        throw malformed("the client uses AMQP, but this port serves HTTP. Use the port of --amqp");
      }
      // FlowMQ's first frame starts with its length, a small number in four bytes.
      if (input.subarray(0, 4).includes(0)) {
        throw malformed("the client uses FlowMQ's protocol, but this port serves HTTP");
      }
      if (searched + count >= headBytesMax) {
        const message = `The request line and headers exceed the limit of ${headBytesMax} bytes`;
        throw new LimitError("header_size", message);
      }
      this.#input = NO_BYTES;
      if (partial === undefined) {
        partial = new Collector(this.#account, headBytesMax);
        partial.add(input);
        this.#hasPartialHead = true;
        this.#deadlineMs = Math.min(this.#deadlineMs, clock.monotonic() + timeouts.headMs);
      }
    }
  }

  #begin(bytes: Uint8Array): Exchange {
    const { method, target, version, headers } = parseCommonHead(bytes) ??
      this.#parseHead(bufferOf(bytes));
    const url = requestUrl(headers.get("host"), target, this.#stream);
    const options = headers.get("connection")?.toLowerCase() ?? "";
    const coding = headers.get("transfer-encoding");
    if (coding !== undefined && coding.toLowerCase() !== "chunked") {
      throw malformed(`Transfer-Encoding is "${coding}", and only "chunked" is supported`);
    }
    if (coding === undefined) this.#parser = this.#events = undefined;
    this.#bodyBytesLeft = Number(headers.get("content-length") ?? 0);
    const hasBody = coding !== undefined || this.#bodyBytesLeft > 0;
    this.#isHttp10 = version === "HTTP/1.0";
    this.#keepsAlive = !this.#isDraining &&
      (this.#isHttp10 ? options.includes("keep-alive") : !options.includes("close"));
    this.#awaitsContinue = hasBody && !this.#isHttp10 &&
      headers.get("expect")?.toLowerCase() === "100-continue";
    this.#hasUnreadBody = true;
    this.#lastBodyRead = undefined;
    if (hasBody) this.#watchForEnd();
    else this.#endRequest();
    const head = { method, url, headers, hasBody, bytes: bytes.length };
    return new Exchange(head, this, this.#connection, this.#transport);
  }

  #parseHead(bytes: Buffer, isRepaired = false): ParsedHead {
    let event: ParserEvent | undefined;
    try {
      this.#parser = newParser();
      this.#events = this.#parser.push(bytes) as Iterator<ParserEvent>;
      event = this.#events.next().value;
    } catch (error) {
      if (isRepaired) throw malformed(messageOf(error));
      return this.#parseHead(repairHead(bytes), true);
    }
    if (event?.method === undefined || event.method === "CONNECT") {
      throw malformed("the request line is missing or unsupported");
    }
    const { method, url, version, headers } = event;
    return { method, target: url, version, headers: headerMap(headers) };
  }

  async #serve(exchange: Exchange): Promise<void> {
    const { clock, timeouts } = this.#transport;
    this.#exchange = exchange;
    if (this.#isEnded) exchange.fail(DISCONNECTED);
    await this.#transport.serve(exchange);
    this.#exchange = undefined;
    if (this.#connection.owner !== undefined) this.#account.owner = this.#connection.owner;
    if (exchange.upgrade !== undefined && exchange.status === 101 && !this.#isEnded) {
      this.#deadlineMs = Infinity;
      this.#connection.onEvicted = undefined;
      // With `Infinity`, the upgraded connection can be evicted for its memory at any time, but
      // never counts as stalled.
      this.#account.waitingSinceMs = Infinity;
      await exchange.upgrade(this.#handOver(), this.#account, this.#connection)
        .catch((error) => error instanceof LimitError && this.#transport.rejected(error));
      return this.destroy();
    }
    if (this.#keepsAlive && this.#hasUnreadBody) {
      // Read and discard the rest of the body, because many clients read the response only after
      // sending all of it.
      this.#deadlineMs = clock.monotonic() + timeouts.headMs;
      this.#connection.waitingSinceMs = this.#account.waitingSinceMs = clock.monotonic();
      // A read that the handler has abandoned must end first, or it could take bytes of the next
      // request.
      await this.#lastBodyRead?.catch(() => this.#keepsAlive = false);
      while (this.#keepsAlive && this.#hasUnreadBody) {
        await this.read().catch(() => this.#keepsAlive = false);
      }
    }
    this.#deadlineMs = clock.monotonic() + timeouts.idleMs;
  }

  /** Removes bytes from the start of the input. */
  #take(count: number): Uint8Array {
    const input = this.#input;
    const isAll = count === input.length;
    this.#input = isAll ? NO_BYTES : input.subarray(count);
    return isAll ? input : input.subarray(0, count);
  }

  /** The next part of a body with a length: `null` at its end, `undefined` if none has arrived. */
  #nextBytes(): Uint8Array | null | undefined {
    if (this.#bodyBytesLeft === 0) return null;
    const count = Math.min(this.#bodyBytesLeft, this.#input.length);
    this.#bodyBytesLeft -= count;
    return count === 0 ? undefined : this.#take(count);
  }

  /** Like `#nextBytes()`, for a chunked body. */
  #nextChunk(parser: HttpParser): Uint8Array | null | undefined {
    try {
      for (;;) {
        const next = this.#events?.next();
        if (next?.done === false) return next.value.data ?? null;
        this.#events = undefined;
        if (this.#input.length === 0) return undefined;
        this.#events = parser.push(bufferOf(this.#input)) as Iterator<ParserEvent>;
        this.#input = NO_BYTES;
      }
    } catch (error) {
      throw malformed(messageOf(error));
    }
  }

  /**
   * Finishes reading a request, and moves any bytes of the next one from the parser back to
   * `#input`.
   */
  #endRequest(): void {
    const rest: Uint8Array = this.#parser?.drain() ?? NO_BYTES;
    if (rest.length > 0) this.#input = Buffer.concat([rest, this.#input]);
    this.#parser = this.#events = undefined;
    this.#hasUnreadBody = false;
    this.#watchForEnd();
  }

  /** Keeps a read pending while a request is handled: that is how a disconnect is noticed. */
  #watchForEnd(): void {
    if (!this.#isEnded && this.#input.length < READ_BYTES.small) this.#reading ??= this.#readMore();
  }

  /** @throws {Error} `DISCONNECTED`, at the end of the stream. */
  async #waitForInput(): Promise<void> {
    const { length } = this.#input;
    if (!this.#isEnded) await (this.#reading ??= this.#readMore());
    if (this.#input.length === length) throw DISCONNECTED;
    // The first read skips the scheduler, because a new connection is evicted unless it logs in
    // soon. The rate of accepted connections bounds this extra work.
    if (this.#isNew) return void (this.#isNew = false);
    await this.#transport.scheduler.step(this.#exchange?.account.owner ?? this.#account.owner);
  }

  async #readMore(): Promise<void> {
    try {
      const buffer = this.#buffer;
      const count = await this.#stream.read(buffer);
      if (count === null) return this.#end();
      const input = newBytes(this.#input.length + count);
      if (this.#input.length > 0) input.set(this.#input);
      input.set(buffer.subarray(0, count), this.#input.length);
      this.#input = input;
      this.#resizeBuffer(count === buffer.length ? READ_BYTES.large : READ_BYTES.small);
    } catch (error) {
      if (!this.#isEnded) this.failure = error;
      this.#end();
    } finally {
      this.#reading = undefined;
    }
  }

  #resizeBuffer(bytes: number): void {
    if (bytes === this.#buffer.length) return;
    const growth = bytes - this.#buffer.length;
    const owner = this.#account.owner = this.#exchange?.account.owner ?? this.#account.owner;
    if (growth > 0 && !this.#transport.memory.hasSpare(growth, owner)) return;
    if (this.#account.tryHold(growth)) this.#buffer = new Uint8Array(bytes);
  }

  #end(): void {
    this.#isEnded = true;
    this.#exchange?.fail(DISCONNECTED);
  }

  /** Responds with an error without calling a handler, and closes the connection. */
  async #reject(error: LimitError): Promise<void> {
    this.#transport.rejected(error);
    this.#deadlineMs = this.#transport.clock.monotonic() + this.#transport.timeouts.headMs;
    this.#hasPartialHead = false;
    this.#hasUnreadBody = true;
    await this.#writeAll(this.#lastResponse(error)).then(() => this.#linger(), () => {});
  }

  /**
   * Closes the connection now, because it timed out or its file descriptor or memory is needed. A
   * request whose response has not started gets an error response, if the write succeeds.
   */
  #abandon(error: LimitError): void {
    const exchange = this.#exchange;
    // An idle connection is closed without a response, which the client could mistake for the
    // response to its next request.
    const isInRequest = exchange === undefined
      ? this.#hasPartialHead
      : exchange.status === undefined;
    if (isInRequest) this.#stream.write(this.#lastResponse(error)).catch(() => {});
    if (exchange !== undefined) exchange.fail(error);
    else if (isInRequest || error.reason === "memory") this.#transport.rejected(error);
    this.destroy();
  }

  #lastResponse(error: LimitError): Uint8Array {
    const problem = requestProblem(error);
    const body = Buffer.from(`${JSON.stringify(problem)}\n`);
    this.#keepsAlive = this.#awaitsContinue = false;
    this.start(problemResponse(problem), body.length);
    return this.#framed(body, true);
  }

  /**
   * Discards what the client still sends: closing a socket with unread bytes would drop the last
   * response.
   */
  async #linger(): Promise<void> {
    if (!this.#hasUnreadBody && this.#input.length === 0) return;
    const { clock, timeouts } = this.#transport;
    this.#deadlineMs = clock.monotonic() + timeouts.headMs;
    this.#connection.waitingSinceMs = this.#account.waitingSinceMs = clock.monotonic();
    this.#parser = this.#events = undefined;
    try {
      // Not awaited: over TLS it waits for the client.
      this.#stream.closeWrite?.().catch(() => {});
      for (;;) {
        this.#input = NO_BYTES;
        await this.#waitForInput();
      }
    } catch {
      // The client has closed its side, or the deadline has passed.
    }
  }

  /** The stream for another protocol, which begins with the bytes that were read ahead. */
  #handOver(): AcceptedStream {
    const stream = this.#stream;
    return {
      ...stream,
      read: async (buffer) => {
        await this.#reading;
        await this.#transport.scheduler.step(this.#connection.owner ?? "");
        if (this.#input.length === 0) return await stream.read(buffer);
        const count = Math.min(this.#input.length, buffer.length);
        buffer.set(this.#take(count));
        return count;
      },
    };
  }
}

/** The position after the first empty line that ends in this range, or -1. */
function headEnd(input: Uint8Array, from: number, to: number): number {
  for (let at = Math.max(1, from); at < to; at++) {
    if (input[at] !== LF) continue;
    if (input[at - 1] === LF || input[at - 1] === CR && input[at - 2] === LF) return at + 1;
  }
  return -1;
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

function newParser(): HttpParser {
  // The size of a head is checked as it arrives. This limit is for trailers, and for heads that
  // grow by repair.
  return new HttpParser({
    maxHeaderSize: httpLimits.headBytesMax,
    maxHeadersCount: httpLimits.headersMax,
  });
}

function malformed(reason: string): LimitError {
  return new LimitError("malformed", `The request is not valid HTTP/1.1: ${reason}`);
}
