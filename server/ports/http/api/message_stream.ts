/**
 * Bulk publishing: one message per line of JSON, and one receipt per line in the same order.
 *
 * The publish stops at its first rejected line. The response is delayed so that this can be an
 * error status: it starts after the last line, unless the sender pauses, streams its lines or has
 * nearly filled the result buffer. A response that has started ends with the error and is aborted.
 * Behind a proxy, a request with a `Content-Length` is never answered early, because nginx stops
 * forwarding a request once its response has started.
 *
 * @module
 */

import type { Client, PublishMessageOptions, Receipt } from "../../../../client/mod.ts";
import { decodeText, InvalidTextError } from "../../../../lib/text/decode_text.ts";
import type { HttpHost, HttpRequest } from "../common/host.ts";
import { httpLimits } from "../common/limits.ts";
import { describeProblem, problemResponse, RequestError } from "../common/problem.ts";
import type { Problem } from "../common/shapes.ts";
import { publishedMessage, withProperties } from "../common/published_message.ts";
import { isProxied } from "../common/public_url.ts";
import { parseJsonPart, readLines } from "../common/body.ts";
import { type LineProblem, LineResults } from "../common/line_results.ts";
import { streamedResponse } from "./operation.ts";
import type { HttpResponse } from "../common/response.ts";

/** Selects the queue or topic to publish to. */
export type Destination = (client: Client) => {
  publish(body: Uint8Array, options: PublishMessageOptions): Promise<Receipt>;
};

/** A line that was read, and its outcome once it is known. */
interface Line {
  readonly number: number;
  readonly bytes: number;
  receipt?: object;
  error?: Problem;
}

/** A sender that pauses or streams for this long may be waiting for the response. */
const PAUSE_MS = 1_000;

/**
 * How long a failed response waits for the end of the upload before it is aborted. Many clients
 * read a response only after they have sent the whole request, and would miss the error.
 */
const LINGER_MS = 10_000;

/** An estimate of the objects that each unconfirmed line holds besides its bytes. */
const PENDING_LINE_BYTES = 512;

/** Publishes each line of a request. */
export function publishLines(
  request: HttpRequest,
  host: HttpHost,
  destination: Destination,
  options: PublishMessageOptions,
): Promise<HttpResponse> {
  return new MessageStream(request, host, destination, options).start();
}

class MessageStream {
  readonly #response = Promise.withResolvers<HttpResponse>();
  #hasResponded = false;
  readonly #results = new LineResults();
  /** Lines whose outcomes have not been collected yet, in order. */
  readonly #pending: Line[] = [];
  #pendingBytes = 0;
  #reservedBytes = 0;
  #lineCount = 0;
  #stored = 0;
  /** Set when any line is rejected, even while earlier lines are pending. */
  #isStopped = false;
  /** The first rejected line, followed by the lines that had been sent before its rejection. */
  readonly #sinceRejection: Line[] = [];
  #failedAtMs = Infinity;
  #isFinished = false;
  #isCancelled = false;
  #wakePublisher: (() => void) | undefined;
  #wakeReader: (() => void) | undefined;

  constructor(
    readonly request: HttpRequest,
    readonly host: HttpHost,
    readonly destination: Destination,
    readonly options: PublishMessageOptions,
  ) {}

  start(): Promise<HttpResponse> {
    this.#run().catch(this.#response.reject);
    return this.#response.promise;
  }

  get #isChunked(): boolean {
    return !this.request.headers.has("content-length");
  }

  async #run(): Promise<void> {
    let seen = 0;
    const { clock } = this.host;
    const check = (): void => {
      timer = clock.setTimeout(check, PAUSE_MS);
      const isPaused = seen === this.#lineCount && this.#pending.length === 0;
      seen = this.#lineCount;
      const hasStored = this.#stored > 0;
      if (this.#isChunked ? isPaused || hasStored : isPaused && hasStored) this.#respondEarly();
      if (clock.monotonic() - this.#failedAtMs >= LINGER_MS) this.#finish();
    };
    let timer = clock.setTimeout(check, PAUSE_MS);
    try {
      await this.#publishAll();
    } catch (error) {
      if (!this.#isStopped) this.#reject(this.#add(++this.#lineCount, 0), error);
    }
    clock.clearTimeout(timer);
    while (this.#pending.length > 0) await this.#progress();
    this.#startResults();
    this.#finish();
  }

  async #publishAll(): Promise<void> {
    const { unconfirmedMax, unconfirmedBytesMax } = httpLimits;
    // Escapes and Base64 make a line longer than its message.
    const lineBytesMax = 2 * this.host.messageBytesMax + httpLimits.jsonBytesMax;
    for await (const line of readLines(this.request, lineBytesMax)) {
      if (this.#isCancelled) return;
      const client = await this.host.clientFor(this.request);
      if (!this.#isStopped) this.#publish(client, line);
      // Skipped and blank lines wait for no I/O, and would starve the event loop.
      const pause = this.request.step?.();
      if (pause !== undefined) await pause;
      while (
        this.#pending.length >= unconfirmedMax || this.#pendingBytes >= unconfirmedBytesMax ||
        this.#isStopped && this.#pending.length > 0
      ) await this.#progress();
    }
  }

  /**
   * Counts the unconfirmed lines, the unread results and `lineBytes` for the next line against the
   * port's memory limit.
   */
  #hold(lineBytes: number): void {
    const bytes = this.#pendingBytes + lineBytes + this.#pending.length * PENDING_LINE_BYTES +
      this.#results.bytes;
    // A call without a new line only releases memory, so it cannot throw. If results are larger
    // than their lines, the growth is counted with the next line.
    if (lineBytes === 0 && bytes > this.#reservedBytes) return;
    this.request.hold?.(bytes - this.#reservedBytes);
    this.#reservedBytes = bytes;
  }

  #publish(client: Client, bytes: Uint8Array): void {
    this.#hold(bytes.length);
    const number = ++this.#lineCount;
    try {
      // Lines are split at bytes, so only the first line of UTF-16 could be decoded.
      if (bytes[0]! >= 0xfe) throw new InvalidTextError("the line", "is UTF-16");
      const text = decodeText(bytes, "the line");
      if (text.trim() === "") return;
      const message = publishedMessage(parseJsonPart(text, "the line"));
      const options = withProperties(message, this.options);
      void this.#store(client, this.#add(number, bytes.length), message.body, options);
    } catch (error) {
      const reason = `Invalid message: ${(error as Error).message}`;
      const hint = number === 1 ? ". To store the body as one message, add lines=false" : "";
      this.#reject(this.#add(number, bytes.length), new RequestError(reason + hint));
    }
  }

  async #store(
    client: Client,
    line: Line,
    body: Uint8Array,
    options: PublishMessageOptions,
  ): Promise<void> {
    try {
      line.receipt = await this.destination(client).publish(body, options);
      this.#settled(line);
    } catch (error) {
      this.#reject(line, error);
    }
  }

  #add(number: number, bytes: number): Line {
    const line: Line = { number, bytes };
    this.#pending.push(line);
    this.#pendingBytes += bytes;
    return line;
  }

  #reject(line: Line, error: unknown): void {
    this.#isStopped = true;
    line.error = describeProblem(error, this.request, this.host.log);
    this.#settled(line);
  }

  #settled(line: Line): void {
    // Messages are confirmed in batches. Deferring to a microtask collects the results of a whole
    // batch in one step.
    if (line === this.#pending[0]) queueMicrotask(() => this.#collect());
  }

  #collect(): void {
    let count = 0;
    for (const line of this.#pending) {
      const { receipt, error } = line;
      if (receipt === undefined && error === undefined) break;
      if (receipt !== undefined) this.#stored++;
      if (receipt !== undefined && this.#sinceRejection.length === 0) this.#results.add(receipt);
      else this.#sinceRejection.push(line);
      this.#pendingBytes -= line.bytes;
      count++;
    }
    this.#pending.splice(0, count);
    this.#hold(0);
    if (this.#isStopped && this.#pending.length === 0) this.#fail();
    if (this.#results.isNearlyFull) this.#respondEarly();
    this.#wakePublisher?.();
    this.#wakeReader?.();
  }

  #progress(): Promise<void> {
    return new Promise((resolve) => this.#wakePublisher = resolve);
  }

  #respondEarly(): void {
    if (this.#isStopped) return;
    if (this.#isChunked || !isProxied(this.request.headers)) this.#startResults();
  }

  #startResults(): void {
    if (this.#hasResponded) return;
    this.#hasResponded = true;
    this.#response.resolve(streamedResponse("application/jsonl", {
      pull: async (controller) => {
        while (!this.#isCancelled) {
          const chunk = this.#results.take();
          if (chunk !== undefined) return controller.enqueue(chunk);
          if (this.#isFinished && this.#isStopped) throw new RequestError("A line was rejected");
          if (this.#isFinished) return controller.close();
          await new Promise<void>((resolve) => this.#wakeReader = resolve);
        }
      },
      cancel: () => void (this.#isCancelled = true),
    }));
  }

  #finish(): void {
    this.#isFinished = true;
    this.#wakeReader?.();
  }

  /** Reports the first rejected line, once the outcome of every line that was sent is known. */
  #fail(): void {
    if (this.#failedAtMs !== Infinity) return;
    this.#failedAtMs = this.host.clock.monotonic();
    const error = lineProblem(this.#sinceRejection, this.#stored);
    if (this.#hasResponded) return this.#results.end({ error });
    this.#hasResponded = this.#isCancelled = true;
    this.#response.resolve(problemResponse(error));
  }
}

/** Describes the rejection of `lines[0]`, with all that the caller needs to resume. */
function lineProblem(lines: readonly Line[], storedCount: number): LineProblem {
  const { number: line, error } = lines[0]!;
  const storedLines = lines.filter((one) => one.receipt).map((one) => one.number);
  const maybeStoredLines = lines.filter((one) => one.error?.maybeApplied).map((one) => one.number);
  const maybeApplied = storedCount + maybeStoredLines.length > 0;
  const outcome = maybeApplied
    ? `Earlier lines are stored: resume at line ${line}, and skip the storedLines`
    : "No line was stored";
  const detail = `Line ${line}: ${error!.detail}. ${outcome}`;
  return { ...error!, detail, maybeApplied, line, storedLines, maybeStoredLines };
}
