/**
 * Bulk publishing: one message per line of JSON, and one result per line in the same order.
 *
 * The response status is delayed so that a request that stores nothing gets an error status. A
 * chunked request may be interactive: its response starts with the first stored message, or when
 * the sender pauses. With a `Content-Length` the response starts after the last line, or earlier if
 * the sender pauses or the result buffer is nearly full. Behind a proxy it never starts early,
 * because nginx stops forwarding a request once its response has started.
 *
 * @module
 */

import type { Client, PublishMessageOptions, Receipt } from "../../../../client/mod.ts";
import type { HttpHost, HttpRequest } from "../common/host.ts";
import { httpLimits } from "../common/limits.ts";
import {
  describeProblem,
  problemResponse,
  rejectionResponse,
  RequestError,
} from "../common/problem.ts";
import type { Problem } from "../common/shapes.ts";
import { publishedMessage, withProperties } from "../common/published_message.ts";
import { isProxied } from "../common/public_url.ts";
import { readLines } from "../common/body.ts";
import { LineResults } from "../common/line_results.ts";
import { streamedResponse } from "./operation.ts";
import type { Warn } from "./warnings.ts";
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

/** A sender that pauses this long may be waiting for the response. */
const PAUSE_MS = 1_000;

/** An estimate of the objects that each unconfirmed line holds besides its bytes. */
const PENDING_LINE_BYTES = 512;

/**
 * The statuses of errors that concern only one line. Any other error would also fail the lines
 * after it.
 */
const LINE_STATUSES: ReadonlySet<number> = new Set([400, 413, 422]);

const utf8 = new TextDecoder("utf-8", { fatal: true });

/** Publishes each line of a request. */
export function publishLines(
  request: HttpRequest,
  host: HttpHost,
  destination: Destination,
  options: PublishMessageOptions,
  warn: Warn,
): Promise<HttpResponse> {
  return new MessageStream(request, host, destination, options, warn).start();
}

class MessageStream {
  readonly #response = Promise.withResolvers<HttpResponse>();
  #hasResponded = false;
  readonly #results = new LineResults();
  /** Lines whose results are not in `#results` yet, in order. */
  readonly #pending: Line[] = [];
  #pendingBytes = 0;
  #reservedBytes = 0;
  #lineCount = 0;
  #stored = 0;
  #rejected = 0;
  #firstRejected: Line | undefined;
  /** The first error that is not about a single line. */
  #requestError: Problem | undefined;
  #maybeApplied = false;
  #isUploaded = false;
  #hasUnreadLines = false;
  #isFinished = false;
  #isCancelled = false;
  #wakePublisher: (() => void) | undefined;
  #wakeReader: (() => void) | undefined;

  constructor(
    readonly request: HttpRequest,
    readonly host: HttpHost,
    readonly destination: Destination,
    readonly options: PublishMessageOptions,
    readonly warn: Warn,
  ) {}

  start(): Promise<HttpResponse> {
    this.#run().catch(this.#response.reject);
    return this.#response.promise;
  }

  get #isChunked(): boolean {
    return !this.request.headers.has("content-length");
  }

  get #mayRespondEarly(): boolean {
    return this.#isChunked || !isProxied(this.request.headers);
  }

  /** Whether to fail the request without reading the rest of it. */
  get #isFailing(): boolean {
    return !this.#hasResponded && this.#stored === 0 &&
      (this.#requestError !== undefined || this.#results.isNearlyFull);
  }

  async #run(): Promise<void> {
    let seen = 0;
    const { clock } = this.host;
    const checkPause = (): void => {
      pauseTimer = clock.setTimeout(checkPause, PAUSE_MS);
      const isPaused = seen === this.#lineCount && this.#pending.length === 0;
      seen = this.#lineCount;
      if (isPaused && this.#mayRespondEarly && (this.#isChunked || this.#stored > 0)) {
        this.#startResults();
      }
    };
    let pauseTimer = clock.setTimeout(checkPause, PAUSE_MS);
    try {
      await this.#publishAll();
    } catch (error) {
      this.#lineCount++;
      this.#hasUnreadLines = true;
      const line = this.#add(0);
      this.#reject(line, error);
      line.error = { ...line.error!, detail: `${line.error!.detail}. No later line was read` };
    }
    clock.clearTimeout(pauseTimer);
    this.#isUploaded = true;
    while (this.#pending.length > 0) await this.#progress();
    if (this.#stored + this.#rejected === 0) this.warn("nothing-stored", "The body has no lines");
    if (this.#stored === 0 && this.#rejected > 0) this.#fail();
    else this.#startResults();
    this.#isFinished = true;
    this.#wakeReader?.();
  }

  async #publishAll(): Promise<void> {
    const { unconfirmedMax, unconfirmedBytesMax } = httpLimits;
    // Escapes and Base64 make a line longer than its message.
    const lineBytesMax = 2 * this.host.messageBytesMax + httpLimits.jsonBytesMax;
    for await (const line of readLines(this.request, lineBytesMax)) {
      if (this.#isCancelled) return;
      this.#lineCount++;
      this.#hold(line.length);
      this.#publish(line);
      // Rejected and blank lines wait for no I/O, and would starve the event loop.
      const pause = this.request.step?.();
      if (pause !== undefined) await pause;
      while (
        this.#pending.length >= unconfirmedMax || this.#pendingBytes >= unconfirmedBytesMax ||
        this.#isFailing && this.#pending.length > 0
      ) await this.#progress();
      if (this.#isFailing) return;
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

  #publish(bytes: Uint8Array): void {
    try {
      const text = utf8.decode(bytes);
      if (text.trim() === "") return;
      const message = publishedMessage(JSON.parse(text));
      void this.#store(
        this.#add(bytes.length),
        message.body,
        withProperties(message, this.options),
      );
    } catch (error) {
      const reason = `Invalid message: ${(error as Error).message}`;
      this.#reject(this.#add(bytes.length), new RequestError(reason));
    }
  }

  async #store(line: Line, body: Uint8Array, options: PublishMessageOptions): Promise<void> {
    try {
      const client = await this.host.clientFor(this.request);
      line.receipt = await this.destination(client).publish(body, options);
      this.#settled(line);
    } catch (error) {
      this.#reject(line, error);
    }
  }

  #add(bytes: number): Line {
    const line: Line = { number: this.#lineCount, bytes };
    this.#pending.push(line);
    this.#pendingBytes += bytes;
    return line;
  }

  #reject(line: Line, error: unknown): void {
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
      if (error === undefined) this.#stored++;
      else {
        this.#rejected++;
        this.#firstRejected ??= line;
        this.#maybeApplied ||= error.maybeApplied === true;
        if (!LINE_STATUSES.has(error.status)) this.#requestError ??= error;
      }
      // Blank lines have no result, so the position of a result does not identify its line.
      const result = receipt ??
        { error: { ...error, detail: `Line ${line.number}: ${error!.detail}` } };
      this.#results.add(result, error === undefined);
      this.#pendingBytes -= line.bytes;
      count++;
    }
    this.#pending.splice(0, count);
    this.#hold(0);
    if (!this.#hasResponded && !this.#isUploaded) {
      if (this.#stored > 0) {
        const isDue = this.#isChunked || this.#results.isNearlyFull;
        if (isDue && this.#mayRespondEarly) this.#startResults();
      } else if (this.#isFailing && this.#pending.length === 0) this.#fail();
    }
    this.#wakePublisher?.();
    this.#wakeReader?.();
  }

  #progress(): Promise<void> {
    return new Promise((resolve) => this.#wakePublisher = resolve);
  }

  #warnOfRejections(): void {
    if (this.#firstRejected === undefined) return;
    const { number, error } = this.#firstRejected;
    const counts = `${this.#rejected} of ${this.#rejected + this.#stored} lines were rejected` +
      (this.#hasUnreadLines ? ", and the rest was not read" : "");
    this.warn("partial-failure", `${counts}. Line ${number}: ${error!.detail}`);
  }

  #startResults(): void {
    this.#warnOfRejections();
    if (this.#hasResponded) return;
    this.#hasResponded = true;
    if (this.#stored === 0) {
      this.warn(
        "nothing-stored",
        "No line was stored before the response started: check each result line",
      );
    }
    this.#response.resolve(streamedResponse("application/jsonl", {
      pull: async (controller) => {
        while (!this.#isCancelled) {
          const chunk = this.#results.take();
          if (chunk !== undefined) return controller.enqueue(chunk);
          if (this.#isFinished) return controller.close();
          await new Promise<void>((resolve) => this.#wakeReader = resolve);
        }
      },
      cancel: () => void (this.#isCancelled = true),
    }));
  }

  /** Responds that nothing was stored. */
  #fail(): void {
    if (this.#hasResponded) return this.#isCancelled ? undefined : this.#warnOfRejections();
    this.#hasResponded = this.#isCancelled = true;
    this.#response.resolve(this.#failure());
  }

  #failure(): HttpResponse {
    if (this.#requestError !== undefined) {
      const uncertainty = this.#maybeApplied ? { maybeApplied: true as const } : {};
      return problemResponse({ ...this.#requestError, ...uncertainty });
    }
    const { number, error } = this.#firstRejected!;
    const encoding = this.request.headers.get("content-encoding") ?? "identity";
    if (encoding !== "identity" && error!.status === 400) {
      const detail = `No line was stored: Content-Encoding ${encoding} is not supported for JSON ` +
        "Lines. Send them uncompressed, or add lines=false to store the body as one message";
      return rejectionResponse(415, "invalidArgument", detail, { "accept-encoding": "identity" });
    }
    const hint = error!.status === 400 ? ". To store the body as one message, add lines=false" : "";
    const detail = `No line was stored. Line ${number}: ${error!.detail}${hint}`;
    return problemResponse({ ...error!, detail });
  }
}
