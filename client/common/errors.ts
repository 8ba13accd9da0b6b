/**
 * The client's error classes. Distinguish them by `code` or `instanceof`; the message is only for
 * humans. `maybeApplied` reports whether the failed request may have taken effect.
 *
 * @module
 */

import type { Resource } from "../../format/resources.ts";
import { messageOf } from "../../lib/runtime/thrown.ts";
import { ErrorCode, type ErrorReply, isRetryable } from "../../lib/wire/mod.ts";

/** Options for the {@linkcode FlowMQError} constructor. */
export interface FlowMQErrorOptions {
  /** See the table of error codes in docs/internals/protocol.md. */
  readonly code: number;
  /** Whether the request may have taken effect despite the error. @default {false} */
  readonly maybeApplied?: boolean;
  /** The resource whose limit refused the request. By default, that of `cause`. */
  readonly resource?: Resource | undefined;
  /** The underlying error. */
  readonly cause?: unknown;
}

/** The cluster rejected a request or did not respond. The base class of the client's errors. */
export class FlowMQError extends Error {
  /** A stable number; see the table of error codes in docs/internals/protocol.md. */
  readonly code: number;
  /** `true` if the request may have taken effect, `false` if it definitely did not. */
  readonly maybeApplied: boolean;
  /**
   * The resource whose limit refused the request, such as `memory` or `disk`, which share the code
   * `diskFull`. Later versions may add values.
   */
  declare readonly resource?: Resource;

  /**
   * Creates the error.
   *
   * @param message A human-readable description.
   * @param options The code, `maybeApplied` and `cause`.
   */
  constructor(message: string, options: FlowMQErrorOptions) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = "FlowMQError";
    this.code = options.code;
    this.maybeApplied = options.maybeApplied ?? false;
    const { cause, resource = cause instanceof FlowMQError ? cause.resource : undefined } = options;
    if (resource !== undefined) this.resource = resource;
  }
}

/** The queue does not exist. */
export class QueueNotFoundError extends FlowMQError {
  /** The queue name. */
  readonly queue: string;

  /**
   * Creates the error.
   *
   * @param queue The queue name.
   * @param options Whether the request may have taken effect before the queue was deleted, the
   *   cause, and text to append to the message.
   */
  constructor(
    queue: string,
    { detail, ...options }: Omit<FlowMQErrorOptions, "code"> & { readonly detail?: string } = {},
  ) {
    super(
      `Queue ${JSON.stringify(queue)} not found${detail === undefined ? "" : `: ${detail}`}`,
      {
        code: ErrorCode.queueNotFound,
        ...options,
      },
    );
    this.name = "QueueNotFoundError";
    this.queue = queue;
  }
}

/** A request timed out. */
export class RequestTimeoutError extends FlowMQError {
  /** How long the client waited. */
  readonly timeoutMs: number;

  /**
   * Creates the error.
   *
   * @param what The operation, as in "publish to queue orders".
   * @param timeoutMs How long the client waited.
   * @param options Whether the request may have taken effect, the cause, and text to append to the
   *   message.
   */
  constructor(
    what: string,
    timeoutMs: number,
    { detail, ...options }: {
      readonly maybeApplied: boolean;
      readonly cause?: unknown;
      readonly detail?: string | undefined;
    },
  ) {
    const { cause } = options;
    if (cause instanceof FlowMQError && cause.resource !== undefined) detail ??= cause.message;
    const message = `Cannot ${what} within ${timeoutMs} ms${detail ? `: ${detail}` : ""}`;
    super(message, { code: ErrorCode.requestTimeout, ...options });
    this.name = "RequestTimeoutError";
    this.timeoutMs = timeoutMs;
  }
}

/** The connection was lost or could not be established. */
export class ConnectionLostError extends FlowMQError {
  /**
   * Creates the error.
   *
   * @param message A human-readable description.
   * @param options Whether the request may have taken effect, the cause, and a code.
   */
  constructor(message: string, options: Partial<FlowMQErrorOptions> = {}) {
    super(message, { code: ErrorCode.connectionLost, ...options });
    this.name = "ConnectionLostError";
  }
}

/**
 * The node is not the leader of the shard. This error is rare, because the client follows redirects
 * automatically.
 */
export class NotLeaderError extends FlowMQError {
  /** The leader's node id, or 0 if unknown. */
  readonly leaderHint: number;

  /**
   * Creates the error.
   *
   * @param message A human-readable description.
   * @param leaderHint The leader's node id, or 0.
   */
  constructor(message: string, leaderHint: number) {
    super(message, { code: ErrorCode.notLeader });
    this.name = "NotLeaderError";
    this.leaderHint = leaderHint;
  }
}

/**
 * The lease of a delivery expired or was released, so the message is available to other consumers.
 */
export class LeaseExpiredError extends FlowMQError {
  /** The queue. */
  readonly queue: string;
  /** The partition, from 0. */
  readonly partition: number;
  /** The message's offset in the partition. */
  readonly offset: number;

  /**
   * Creates the error.
   *
   * @param queue The queue.
   * @param partition The partition, from 0.
   * @param offset The message's offset.
   * @param options Whether the ack may have taken effect, the cause, and text to append to the
   *   message.
   */
  constructor(
    queue: string,
    partition: number,
    offset: number,
    { detail, ...options }: Omit<FlowMQErrorOptions, "code"> & {
      readonly detail?: string | undefined;
    } = {},
  ) {
    super(
      `Cannot settle message ${queue}/${partition}/${offset}: ` +
        "its lease has expired or was released" +
        (detail === undefined ? "" : ` (${detail})`),
      { code: ErrorCode.leaseLost, ...options },
    );
    this.name = "LeaseExpiredError";
    this.queue = queue;
    this.partition = partition;
    this.offset = offset;
  }
}

/** A message (key, headers and body) exceeds the size limit of the broker or the queue. */
export class MessageTooLargeError extends FlowMQError {
  /** The size of key, headers and body together. */
  readonly bytes: number;
  /** The limit. */
  readonly bytesMax: number;
  /** The queue that sets the limit, or `undefined` for the broker's limit. */
  readonly queue: string | undefined;

  /**
   * Creates the error.
   *
   * @param bytes The size of key, headers and body together.
   * @param bytesMax The limit.
   * @param queue The queue that sets the limit.
   */
  constructor(bytes: number, bytesMax: number, queue?: string) {
    const to = queue === undefined ? "" : ` to queue ${JSON.stringify(queue)}`;
    const command = queue === undefined
      ? "serve --message-bytes-max"
      : "queue edit --max-message-bytes";
    super(
      `Cannot publish a message over ${bytesMax} bytes${to}: its size is ${bytes} bytes ` +
        `(raise the limit with: flowmq ${command})`,
      { code: ErrorCode.messageTooLarge },
    );
    this.name = "MessageTooLargeError";
    this.bytes = bytes;
    this.bytesMax = bytesMax;
    this.queue = queue;
  }
}

/**
 * The broker rejected a batch because a message exceeds the queue's size limit, which the client's
 * cached settings did not show.
 */
export class QueueSizeLimitError extends FlowMQError {
  readonly bytesMax: number;

  constructor(message: string, bytesMax: number) {
    super(message, { code: ErrorCode.messageTooLarge });
    this.bytesMax = bytesMax;
  }
}

/** The client was closed before the operation completed. */
export class ClientClosedError extends FlowMQError {
  /**
   * Creates the error.
   *
   * @param options Whether the request may have taken effect.
   */
  constructor(options: { readonly maybeApplied?: boolean } = {}) {
    super("The client is closed", { code: ErrorCode.clientClosed, ...options });
    this.name = "ClientClosedError";
  }
}

export function errorOfReply(reply: ErrorReply): FlowMQError {
  if (reply.code === ErrorCode.notLeader) {
    return new NotLeaderError(reply.message, reply.leader ?? 0);
  }
  if (reply.bytesMax !== undefined) return new QueueSizeLimitError(reply.message, reply.bytesMax);
  const type = reply.isDeferred ? UpgradeDeferredError : FlowMQError;
  const { code, maybeApplied, resource } = reply;
  return new type(reply.message, { code, maybeApplied, resource });
}

/** A request needs a feature level that a node defers. Its `name` is that of the base class. */
class UpgradeDeferredError extends FlowMQError {}

/** Whether a deferred upgrade caused an error. */
export function isUpgradeDeferred(error: unknown): boolean {
  return error instanceof UpgradeDeferredError ||
    hasCode(error, ErrorCode.unknownRequest) && isUpgradeDeferred(error.cause);
}

/**
 * Returns a `FlowMQError` unchanged, and wraps any other thrown value in a `ConnectionLostError`.
 */
export function asFlowMQError(error: unknown): FlowMQError {
  if (error instanceof FlowMQError) return error;
  return new ConnectionLostError(messageOf(error), { cause: error });
}

/**
 * Marks an error as `maybeApplied` if an earlier attempt of the same request may have taken effect.
 */
export function withMaybeApplied(error: FlowMQError, maybeApplied: boolean): FlowMQError {
  if (!maybeApplied || error.maybeApplied) return error;
  return new FlowMQError(error.message, { code: error.code, maybeApplied: true, cause: error });
}

export function hasCode(error: unknown, ...codes: readonly number[]): error is FlowMQError {
  return error instanceof FlowMQError && codes.includes(error.code);
}

/** Whether an error is an authentication or authorization failure, which retrying cannot fix. */
export function isForbidden(error: unknown): error is FlowMQError {
  const { loginRequired, loginFailed, permissionDenied } = ErrorCode;
  return hasCode(error, loginRequired, loginFailed, permissionDenied);
}

/**
 * Replaces the denial of a preparatory request by one that names the permission which the whole
 * operation needs. Returns other errors unchanged.
 */
export function withPermission(
  error: unknown,
  action: string,
  verb: string,
  queue: string,
): unknown {
  if (!hasCode(error, ErrorCode.permissionDenied)) return error;
  return new FlowMQError(
    `Not allowed to ${action} ${
      JSON.stringify(queue)
    }: this requires the permission ${verb}=${queue}`,
    { code: error.code, cause: error },
  );
}

/** Whether a request can succeed once its session is attached again. */
export function needsAttach({ code }: FlowMQError): boolean {
  return isRetryable(code) || code === ErrorCode.sessionNotFound;
}

/** Awaits a request about a queue. Returns `none` if the queue does not exist. */
export async function ifQueueExists<T, N>(response: Promise<T>, none: N): Promise<T | N> {
  try {
    return await response;
  } catch (error) {
    if (!(error instanceof QueueNotFoundError)) throw error;
    return none;
  }
}

/**
 * Awaits a removal. Ignores "not found" if an earlier attempt, whose response was lost, may have
 * succeeded.
 *
 * @param notFound The error code that means "not found".
 */
export async function awaitRemoval(removal: Promise<unknown>, notFound: number): Promise<void> {
  try {
    await removal;
  } catch (error) {
    if (!hasCode(error, notFound) || !error.maybeApplied) throw error;
  }
}
