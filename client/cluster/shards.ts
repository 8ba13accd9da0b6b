/**
 * Sends requests to shards, with retries.
 *
 * @module
 */

import {
  type ClientRequest,
  ErrorCode,
  isReadOnly,
  isRetryable,
  type ReplyTo,
  type RequestKind,
  type TypedRequest,
} from "../../lib/wire/mod.ts";
import { Backoff, sleep, untilAborted } from "../../lib/runtime/waiting.ts";
import { checkRequest } from "../common/check_request.ts";
import type { Cluster } from "./cluster.ts";
import { Deadline, timeoutReason } from "../common/deadline.ts";
import {
  asFlowMQError,
  ClientClosedError,
  FlowMQError,
  NotLeaderError,
  QueueNotFoundError,
  RequestTimeoutError,
  withMaybeApplied,
} from "../common/errors.ts";
import type { KeepAlive } from "./keep_alive.ts";
import { checkOptionNames } from "../common/option_names.ts";
import { clientLimits, positiveMs, waitOptionNames, type WaitOptions } from "../common/options.ts";
import { retryClockOf } from "../common/retry_clock.ts";

/** The abort reason for a timeout. */
const timedOut = timeoutReason();

/** Optional callbacks for {@linkcode Shards.request}. */
export interface RequestEvents<Reply> {
  /** Called before the retry of an attempt that may have taken effect. */
  retriedInDoubt?(): void;
  /** Called when the response shows that the request's partition has moved to another shard. */
  moved?(): void;
  /**
   * Called with a response that arrives after the caller has stopped waiting, or after the request
   * was retried at a new leader.
   */
  readonly late?: (reply: Reply) => void;
}

export class Shards {
  /** A port limits the reads in flight, because one of its requests can cause one per partition. */
  readsMax = Infinity;
  #reads = 0;
  #refusal: Promise<never> | undefined;
  readonly #cluster: Cluster;
  readonly #keepAlive: KeepAlive;

  constructor(cluster: Cluster, keepAlive: KeepAlive) {
    this.#cluster = cluster;
    this.#keepAlive = keepAlive;
  }

  /**
   * Sends a request to a shard. Transient errors are retried at the current leader until the
   * timeout.
   *
   * @param what The operation, as in "Cannot {what} within 500 ms".
   * @param shard The partition's shard. Shard 0 handles all requests that are not about a
   *   partition.
   * @throws {TypeError} when a value in the request has the wrong type.
   * @throws {QueueNotFoundError} when the queue named in the request does not exist.
   * @throws {FlowMQError} on any other error, or on timeout.
   */
  request<K extends RequestKind>(
    what: string,
    request: TypedRequest<K>,
    options: WaitOptions = {},
    shard = 0,
    events: RequestEvents<ReplyTo<K>> = {},
  ): Promise<ReplyTo<K>> {
    if (this.#reads >= this.readsMax && isPromptRead(request)) {
      // A stack trace for each would take longer than the reads.
      this.#refusal ??= Promise.reject(
        new FlowMQError(
          `This token has ${this.#reads} reads of partitions in flight. Retry with fewer concurrent requests`,
          { code: ErrorCode.overloaded, resource: "waits" },
        ),
      );
      return this.#refusal;
    }
    return this.#keepAlive.during(() =>
      this.#requestWithRetries(what, request, options, shard, events)
    );
  }

  async #requestWithRetries<K extends RequestKind>(
    what: string,
    request: TypedRequest<K>,
    options: WaitOptions,
    shard: number,
    events: RequestEvents<ReplyTo<K>>,
  ): Promise<ReplyTo<K>> {
    if (this.#cluster.closed.aborted) throw new ClientClosedError();
    const isChange = !isReadOnly(request.kind);
    checkOptionNames(what, options, waitOptionNames);
    if (!PREVALIDATED.has(request.kind)) checkRequest(what, request);
    const { closed, incarnation, runtime: { clock, random }, settings } = this.#cluster;
    const timeoutMs = positiveMs("timeoutMs", options.timeoutMs ?? settings.requestTimeoutMs);
    const reads = Number(isPromptRead(request));
    const deadline = new Deadline(clock, timeoutMs, timedOut, closed, options.signal);
    const { signal } = deadline;
    const backoff = new Backoff(clientLimits.backoff, random);
    // Only a write can have taken effect when its response is lost.
    let maybeApplied = false;
    let lastError: FlowMQError | undefined;
    this.#reads += reads;
    try {
      for (;;) {
        try {
          const connection = await this.#cluster.acquire(shard, signal);
          if (this.#cluster.incarnation !== incarnation && namesPartition(request)) {
            // In the new cluster, this partition id may belong to another queue.
            const code = ErrorCode.partitionNotFound;
            const message = "The partition no longer exists: the cluster was replaced by a new one";
            throw new FlowMQError(message, { code });
          }
          const reply = connection.request(request, shard, (_, from) => {
            if (from !== shard) events.moved?.();
          }, events.late);
          try {
            return await untilAborted(reply, signal);
          } catch (error) {
            if (signal.aborted) reply.then((late) => events.late?.(late), () => {});
            throw error;
          }
        } catch (error) {
          if (signal.aborted) throw error;
          lastError = asFlowMQError(error);
          if (!isRetryable(lastError.code)) {
            throw specificErrorOf(request, withMaybeApplied(lastError, maybeApplied));
          }
          if (isChange && lastError.maybeApplied) {
            maybeApplied = true;
            events.retriedInDoubt?.();
          }
          this.#updateLeaderHint(shard, lastError);
        }
        await sleep(retryClockOf(this.#cluster.runtime), backoff.next(), signal);
      }
    } catch (error) {
      if (error instanceof ClientClosedError) {
        throw new ClientClosedError({ maybeApplied: isChange });
      }
      if (error !== timedOut) throw error;
      const detail = this.#cluster.leaders.of(shard) === 0
        ? "no leader is reachable, so a majority of the nodes may be down"
        : undefined;
      throw new RequestTimeoutError(what, timeoutMs, {
        maybeApplied: isChange,
        cause: lastError,
        detail,
      });
    } finally {
      this.#reads -= reads;
      deadline.end();
    }
  }

  #updateLeaderHint(shard: number, error: FlowMQError): void {
    if (error instanceof NotLeaderError) this.#cluster.leaders.setHint(shard, error.leaderHint);
    else if (error.code === ErrorCode.noLeader) this.#cluster.leaders.setHint(shard, 0);
  }
}

/** Converts a rejection into a specific error class. */
function specificErrorOf(request: ClientRequest, error: FlowMQError): FlowMQError {
  const { code, maybeApplied } = error;
  if (code === ErrorCode.queueNotFound && "name" in request) {
    return new QueueNotFoundError(request.name, { maybeApplied, cause: error });
  }
  return error;
}

/**
 * Frequent requests that skip `checkRequest`, because the client has validated or generated their
 * values.
 */
const PREVALIDATED: ReadonlySet<ClientRequest["kind"]> = new Set([
  "receive",
  "awaitMessages",
  "endWait",
  "settle",
  "settleAndPublish",
]);

/** The leader charges long polls and waits. */
function isPromptRead(request: { readonly kind: RequestKind }): boolean {
  return isReadOnly(request.kind) && !("waitMs" in request);
}

function namesPartition(request: ClientRequest): boolean {
  return "partitionId" in request || "partitionIds" in request || "partitions" in request ||
    "command" in request;
}
