/**
 * An HTTP/2 connection, for clients that support only HTTP/2. `node:http2` does the framing and
 * flow control, and each stream is an exchange with the same limits as a request over HTTP/1.1.
 *
 * @module
 */

import type { IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from "node:http2";
import type { PortConnection } from "../../../broker/mod.ts";
import type { AcceptedStream } from "../../../../lib/runtime/runtime.ts";
import { LimitError } from "../common/problem.ts";
import { httpLimits } from "../common/limits.ts";
import {
  type Channel,
  DISCONNECTED,
  Exchange,
  headerMap,
  type HttpConnection,
  type Transport,
} from "./exchange.ts";
import { requestUrl } from "./head.ts";

/** The limit of concurrent streams per connection. */
const STREAMS_MAX = 200;

/**
 * What `node:http2` may buffer for a session. Each stream may also buffer its flow control window,
 * `WINDOW_BYTES`.
 */
const SESSION_MEGABYTES_MAX = 1;
const SESSION_BYTES = 128 * 1024;
const WINDOW_BYTES = 64 * 1024;

const READ_BYTES = 16 * 1024;

/** Serves the streams of one connection. */
export class Http2Connection implements HttpConnection {
  readonly #stream: AcceptedStream;
  readonly #connection: PortConnection;
  readonly #transport: Transport;
  readonly #exchanges = new Map<Exchange, Promise<void>>();
  readonly #ended = Promise.withResolvers<void>();
  #session: ServerHttp2Session | undefined;
  #deadlineMs: number;

  constructor(stream: AcceptedStream, connection: PortConnection, transport: Transport) {
    this.#stream = stream;
    this.#connection = connection;
    this.#transport = transport;
    this.#deadlineMs = transport.clock.monotonic() + transport.timeouts.headMs;
    connection.onEvicted = () => this.destroy();
  }

  /** Serves requests until the connection ends. Never rejects. */
  async run(): Promise<void> {
    const account = this.#transport.memory.open(() => this.destroy());
    account.waitingSinceMs = Infinity;
    try {
      account.hold(SESSION_BYTES);
      // From its login on, the session is charged with the connection instead of the buffers.
      this.#connection.charge.set(SESSION_BYTES);
      await this.#open(() => this.#connection.owner && account.close());
      await this.#ended.promise;
    } catch (error) {
      if (error instanceof LimitError) this.#transport.rejected(error);
    }
    this.destroy();
    await Promise.all(this.#exchanges.values());
    account.close();
  }

  check(nowMs: number): void {
    if (this.#exchanges.size === 0 && nowMs > this.#deadlineMs) this.destroy();
    for (const exchange of this.#exchanges.keys()) exchange.check(nowMs);
  }

  drain(reason: Error): void {
    if (this.#exchanges.size === 0) return this.destroy();
    for (const exchange of this.#exchanges.keys()) exchange.stopReading(reason);
    this.#session?.close();
  }

  destroy(): void {
    this.#session?.destroy();
    this.#stream.close();
    for (const exchange of this.#exchanges.keys()) exchange.fail(DISCONNECTED);
    this.#ended.resolve();
  }

  async #open(onServed: () => void): Promise<void> {
    // Loaded on demand: few nodes ever need them.
    const [{ createServer }, { Duplex }] = await Promise.all([
      import("node:http2"),
      import("node:stream"),
    ]);
    const stream = this.#stream;
    const end = () => this.destroy();
    const socket = new Duplex({
      read() {
        const buffer = new Uint8Array(READ_BYTES);
        stream.read(buffer).then((count) =>
          count === null ? end() : this.push(buffer.slice(0, count))
        ).catch(end);
      },
      async write(bytes: Uint8Array, _encoding, done) {
        try {
          for (let at = 0; at < bytes.length;) at += await stream.write(bytes.subarray(at));
          done();
        } catch {
          end();
        }
      },
    }).on("error", end).on("close", end);
    const server = createServer({
      maxSessionMemory: SESSION_MEGABYTES_MAX,
      maxHeaderListPairs: httpLimits.headersMax,
      settings: { maxConcurrentStreams: STREAMS_MAX, maxHeaderListSize: httpLimits.headBytesMax },
    });
    server.on("session", (session) => {
      this.#session = session.on("error", end).on("close", end);
      // The connection window must cover all stream windows, or one stream whose body is not read
      // would block the others.
      session.setLocalWindowSize(STREAMS_MAX * WINDOW_BYTES);
    });
    server.on(
      "stream",
      (stream, headers) => void this.#serve(stream as ServerHttp2Stream, headers).then(onServed),
    );
    server.emit("connection", socket);
  }

  async #serve(stream: ServerHttp2Stream, all: IncomingHttpHeaders): Promise<void> {
    const { clock, timeouts } = this.#transport;
    stream.on("error", () => {});
    const { ":method": method = "", ":path": path = "", ":authority": host = all.host } = all;
    let url: string;
    try {
      url = requestUrl(host, path, this.#stream);
    } catch (error) {
      this.#transport.rejected(error as LimitError);
      return stream.respond({ ":status": 400 }, { endStream: true });
    }
    const hasBody = !stream.endAfterHeaders;
    // The connection limit does not bound the number of streams, so each is charged enough to count
    // against the memory limit.
    const bytes = JSON.stringify(all).length + (hasBody ? WINDOW_BYTES : READ_BYTES);
    const head = { method, url, headers: headerMap(all), hasBody, bytes };
    const exchange = new Exchange(head, channelOf(stream), this.#connection, this.#transport);
    stream.on("close", () => exchange.fail(DISCONNECTED));
    const served = this.#transport.serve(exchange);
    this.#exchanges.set(exchange, served);
    await served;
    this.#exchanges.delete(exchange);
    // Tells a client that is still uploading to stop.
    if (!stream.destroyed && !stream.state.remoteClose) stream.resume().close();
    this.#deadlineMs = clock.monotonic() + timeouts.idleMs;
    if (this.#exchanges.size === 0) this.#connection.waitingSinceMs = clock.monotonic();
  }
}

function channelOf(stream: ServerHttp2Stream): Channel {
  let chunks: AsyncIterator<Uint8Array> | undefined;
  return {
    async read() {
      chunks ??= stream.iterator({ destroyOnReturn: false });
      const next = await chunks.next().catch(() => undefined);
      // The iterator of a reset stream ends like that of a complete one, so check `aborted`: a
      // partial body must never be published.
      if (next === undefined || next.done && stream.aborted) throw DISCONNECTED;
      return next.done ? null : next.value;
    },
    start({ status, headers }, length) {
      const sent = [...headers].filter(([name]) =>
        !/^(connection|transfer-encoding|upgrade)$/.test(name)
      );
      const size = length === undefined || status === 204 || status === 304
        ? {}
        : { "content-length": length };
      stream.respond({ ...Object.fromEntries(sent), ...size, ":status": status });
    },
    write(bytes, isLast) {
      // A response to HEAD, or with the status 204, has ended with its headers.
      if (stream.writableEnded || bytes.length === 0 && !isLast) return Promise.resolve();
      return new Promise((resolve, reject) => {
        const fail = () => reject(DISCONNECTED);
        const done = (error?: Error | null) => {
          stream.off("close", fail);
          if (error) fail();
          else resolve();
        };
        stream.once("close", fail);
        if (isLast) stream.end(bytes, done);
        else stream.write(bytes, done);
      });
    },
    destroy: () => void stream.destroy(DISCONNECTED),
  };
}
