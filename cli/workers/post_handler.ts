/**
 * The handler of `sub --post`: sends each message to an HTTP endpoint, and settles it by the
 * response.
 *
 * @module
 */

import { type Client, UnrecoverableError } from "../../mod.ts";
import { coreOf, Deadline, reasonOf } from "../../client/internal.ts";
import { denoClock } from "../../lib/runtime/platforms/deno_client_runtime.ts";
import type { Clock } from "../../lib/runtime/runtime.ts";
import { writeDuration } from "../../lib/text/times.ts";
import type { Output, Terminal } from "../terminal/terminal.ts";
import { sleep } from "../terminal/waiting.ts";
import { CircuitBreaker } from "./circuit_breaker.ts";
import { type Endpoint, redactor } from "./endpoint.ts";
import { type JobHandler, type JobRun, ReleaseError } from "./job_handler.ts";
import { requestHeaders } from "./post_request.ts";
import { describeResponse, discardBody, readResult, releaseDelayMs } from "./post_response.ts";
import { untracedFetch } from "./untraced_fetch.ts";

/** The upper end of the range that Standard Webhooks recommends. */
export const postTimeoutMsDefault = 30_000;

/** Statuses with which a gateway reports that the endpoint is down or overloaded. */
const unavailableStatuses: readonly number[] = [502, 503, 504];

/**
 * How long a first delivery keeps its concurrency slot after a sign of overload, so that the worker
 * does not race through a backlog. Redeliveries do not pause: their own delay has paced them, and
 * they could otherwise occupy every slot.
 */
const overloadPauseMs = 100;

/** How long to wait for the uid of a new cluster. */
const uidWaitMs = 2_000;

export class PostHandler implements JobHandler, Disposable {
  readonly unit = "request";
  readonly #client: Client;
  readonly #endpoint: Endpoint;
  /** Not the worker's job timeout, which would include the wait for the circuit breaker. */
  readonly #requestTimeoutMs: number;
  readonly #stderr: Pick<Output, "line">;
  readonly #http: Deno.HttpClient;
  readonly #redact: (text: string) => string;
  readonly #clock: Clock;
  readonly #breaker: CircuitBreaker;
  #uidAwaited: Promise<void> | undefined;

  constructor(
    client: Client,
    endpoint: Endpoint,
    timeoutMs: number,
    { stderr, clock = denoClock }: Pick<Terminal, "stderr" | "clock">,
  ) {
    this.#client = client;
    this.#endpoint = endpoint;
    this.#requestTimeoutMs = timeoutMs;
    this.#stderr = stderr;
    this.#clock = clock;
    this.#breaker = new CircuitBreaker(clock, Math.random);
    this.#http = Deno.createHttpClient({ caCerts: endpoint.caCerts });
    this.#redact = redactor(endpoint);
  }

  [Symbol.dispose](): void {
    this.#http.close();
  }

  async run(run: JobRun): Promise<unknown> {
    const { job, signal, stopping } = run;
    await (this.#uidAwaited ??= this.#awaitUid());
    if (!await this.#breaker.admit(signal, stopping)) {
      signal.throwIfAborted();
      throw new ReleaseError("not sent, because the worker is shutting down", {});
    }
    // The process may have stalled while the circuit breaker was open.
    await job.confirmLease(signal, () => {});
    const headers = requestHeaders(
      job,
      coreOf(this.#client).cluster.identity,
      this.#endpoint,
      (text) => this.#stderr.line(`flowmq: ${job.id}: ${text}`),
    );
    const request = new Deadline(this.#clock, this.#requestTimeoutMs, undefined, signal);
    try {
      return await this.#post(run, headers, request.signal);
    } catch (error) {
      signal.throwIfAborted();
      const isOutcome = error instanceof StatusError || error instanceof ReleaseError ||
        error instanceof UnrecoverableError;
      if (isOutcome) throw error;
      const reason = this.#describeNetworkError(error, request.signal.aborted);
      if (isConnectError(error)) this.#breaker.open();
      else {
        this.#breaker.close();
        await pauseAfterOverload(run);
      }
      throw new Error(reason);
    } finally {
      request.end();
    }
  }

  async #post(
    run: JobRun,
    headers: Record<string, string>,
    signal: AbortSignal,
  ): Promise<unknown> {
    const { job, output } = run;
    const response = await untracedFetch(this.#endpoint.url, {
      method: "POST",
      headers,
      body: job.body as Uint8Array<ArrayBuffer>,
      // A redirect would send the body and its signature to a host that the user did not choose.
      redirect: "manual",
      client: this.#http,
      signal,
    });
    this.#breaker.close();
    if (response.ok) {
      return await (output === undefined ? discardBody(response) : readResult(response, output));
    }
    const delayMs = releaseDelayMs(response, job.deliveryCount, Date.now());
    const reason = await describeResponse(response, this.#redact);
    const { cooldown } = this.#endpoint;
    if (cooldown !== undefined && delayMs !== undefined && [429, 503].includes(response.status)) {
      // A cooldown lets other keys pass, so it need not extend a short `Retry-After`.
      const attempt = response.headers.has("retry-after") ? 1 : job.deliveryCount;
      const delayMs = releaseDelayMs(response, attempt, Date.now())!;
      throw new ReleaseError(reason, { delayMs, cooldown });
    }
    if (delayMs !== undefined || unavailableStatuses.includes(response.status)) {
      await pauseAfterOverload(run);
    }
    throw delayMs === undefined ? new StatusError(reason) : new ReleaseError(reason, { delayMs });
  }

  /** Names only the host, because the rest of the URL may be a credential. */
  #describeNetworkError(error: unknown, isTimeout: boolean): string {
    const { host } = this.#endpoint.url;
    if (isTimeout) {
      return `no complete response from ${host} within ` +
        `${writeDuration(this.#requestTimeoutMs)}: --job-timeout allows more time`;
    }
    const detail = (reasonOf(error) ?? "").replace(
      /^.*?\bfor (url \()?https?:\/\/\S+( \(\S+\))?: /,
      "",
    )
      .replaceAll(/https?:\/\/\S+/g, "(URL)");
    const hint = detail.includes("CaUsedAsEndEntity")
      ? ". The server's certificate is a CA certificate: create it with " +
        "openssl req -addext basicConstraints=critical,CA:FALSE"
      : "";
    return `the request to ${host} failed: ${this.#redact(detail)}${hint}`;
  }

  /** The uid is part of every `webhook-id`, which must not change between attempts. */
  async #awaitUid(): Promise<void> {
    const { cluster } = coreOf(this.#client);
    const untilMs = this.#clock.monotonic() + uidWaitMs;
    while (!cluster.hasUid && this.#clock.monotonic() < untilMs) await sleep(20);
  }
}

async function pauseAfterOverload({ job, stopping }: JobRun): Promise<void> {
  if (job.deliveryCount === 1) await sleep(overloadPauseMs, stopping);
}

/** Whether DNS, TCP, the proxy or TLS failed, before any part of the message was sent. */
function isConnectError(error: unknown): boolean {
  // `fetch` has no error codes.
  return reasonOf(error)?.includes("client error (Connect)") ?? false;
}

/** The endpoint has responded with a status that counts as a failed attempt. */
class StatusError extends Error {}
