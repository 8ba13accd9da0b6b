/**
 * The errors that a caller may want to tell apart. Compare `code`, or use `instanceof`; the message is for
 * people. `maybeApplied` answers the question that matters after a failure: did surely nothing happen?
 *
 * @module
 */

import { messageOf } from "../../runtime/thrown.ts";
import { ErrorCode, type ErrorReply, isRetryable } from "../../wire/mod.ts";

/** What an error says besides its message. */
export interface FlowMQErrorOptions {
  /** See the table of error codes in docs/PROTOCOL.md. */
  readonly code: number;
  /** Whether the cluster may have carried out the request all the same. @default {false} */
  readonly maybeApplied?: boolean;
  /** The error behind this one. */
  readonly cause?: unknown;
}

/** The cluster refused a request, or did not answer it. */
export class FlowMQError extends Error {
  /** A stable number; see the table of error codes in docs/PROTOCOL.md. */
  readonly code: number;
  /** `false`: surely nothing happened. `true`: the cluster may have carried out the request. */
  readonly maybeApplied: boolean;

  /**
   * Makes the error.
   *
   * @param message For people.
   * @param options For programs.
   */
  constructor(message: string, options: FlowMQErrorOptions) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = "FlowMQError";
    this.code = options.code;
    this.maybeApplied = options.maybeApplied ?? false;
  }
}

/** There is no queue with this name. */
export class QueueNotFoundError extends FlowMQError {
  /** The name. */
  readonly queue: string;

  /**
   * Makes the error.
   *
   * @param queue The name.
   * @param options Whether the request may have been carried out before the queue was deleted, the error
   *   behind this one, and a detail for the message.
   */
  constructor(
    queue: string,
    { detail, ...options }: Omit<FlowMQErrorOptions, "code"> & { readonly detail?: string } = {},
  ) {
    super(
      `Cannot find queue ${JSON.stringify(queue)}${detail === undefined ? "" : `, ${detail}`}`,
      {
        code: ErrorCode.queueNotFound,
        ...options,
      },
    );
    this.name = "QueueNotFoundError";
    this.queue = queue;
  }
}

/** No answer came in time. */
export class RequestTimeoutError extends FlowMQError {
  /** How long the client waited. */
  readonly timeoutMs: number;

  /**
   * Makes the error.
   *
   * @param what What the client asked for, as in "publish to queue orders".
   * @param timeoutMs How long it waited.
   * @param options Whether the request may have been carried out, the error behind this one, and text to append.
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
    const message = `Cannot ${what} within ${timeoutMs} ms${detail ? `: ${detail}` : ""}`;
    super(message, { code: ErrorCode.requestTimeout, ...options });
    this.name = "RequestTimeoutError";
    this.timeoutMs = timeoutMs;
  }
}

/** The connection was lost, or none could be made. */
export class ConnectionLostError extends FlowMQError {
  /**
   * Makes the error.
   *
   * @param message For people.
   * @param options Whether the request may have been carried out, the error behind this one, and a code.
   */
  constructor(message: string, options: Partial<FlowMQErrorOptions> = {}) {
    super(message, { code: ErrorCode.connectionLost, ...options });
    this.name = "ConnectionLostError";
  }
}

/** The node does not lead the shard. The client finds the leader by itself, so you hardly ever see this error. */
export class NotLeaderError extends FlowMQError {
  /** The node that leads, or 0 if that is not known. */
  readonly leaderHint: number;

  /**
   * Makes the error.
   *
   * @param message For people.
   * @param leaderHint The node that leads, or 0.
   */
  constructor(message: string, leaderHint: number) {
    super(message, { code: ErrorCode.notLeader });
    this.name = "NotLeaderError";
    this.leaderHint = leaderHint;
  }
}

/** The lease of a delivery is over: it expired or was given back, and the message goes to another consumer. */
export class LeaseExpiredError extends FlowMQError {
  /** The queue. */
  readonly queue: string;
  /** The partition, from 0. */
  readonly partition: number;
  /** The message's offset in the partition. */
  readonly offset: number;

  /**
   * Makes the error.
   *
   * @param queue The queue.
   * @param partition The partition, from 0.
   * @param offset The message's offset.
   * @param options Whether the ack may have been carried out, the error behind this one, and a detail for the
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
      `Cannot settle message ${offset} of queue ${
        JSON.stringify(queue)
      }, partition ${partition}, ` +
        `as its lease is over${detail === undefined ? "" : `: ${detail}`}`,
      { code: ErrorCode.leaseLost, ...options },
    );
    this.name = "LeaseExpiredError";
    this.queue = queue;
    this.partition = partition;
    this.offset = offset;
  }
}

/** Key, headers and body of a message are over the limit of the broker or of the queue. */
export class MessageTooLargeError extends FlowMQError {
  /** The size of key, headers and body together. */
  readonly bytes: number;
  /** The limit. */
  readonly bytesMax: number;
  /** The queue whose limit it is; `undefined` if it is the broker's. */
  readonly queue: string | undefined;

  /**
   * Makes the error.
   *
   * @param bytes The size of key, headers and body together.
   * @param bytesMax The limit.
   * @param queue The queue whose limit it is.
   */
  constructor(bytes: number, bytesMax: number, queue?: string) {
    const to = queue === undefined ? "" : ` to queue ${JSON.stringify(queue)}`;
    super(`Cannot publish a message over ${bytesMax} bytes${to}: its size is ${bytes}`, {
      code: ErrorCode.messageTooLarge,
    });
    this.name = "MessageTooLargeError";
    this.bytes = bytes;
    this.bytesMax = bytesMax;
    this.queue = queue;
  }
}

/** The broker has refused messages: some are over the limit of their queue, which the client did not know. */
export class SmallerLimitError extends FlowMQError {
  /** The limit. */
  readonly bytesMax: number;

  constructor(message: string, bytesMax: number) {
    super(message, { code: ErrorCode.messageTooLarge });
    this.bytesMax = bytesMax;
  }
}

/** The client was closed before it could answer. */
export class ClientClosedError extends FlowMQError {
  /**
   * Makes the error.
   *
   * @param options Whether the request may have been carried out.
   */
  constructor(options: { readonly maybeApplied?: boolean } = {}) {
    super("Cannot go on as the client is closed", { code: ErrorCode.clientClosed, ...options });
    this.name = "ClientClosedError";
  }
}

/** The error of a broker's reply. */
export function errorOfReply(reply: ErrorReply): FlowMQError {
  if (reply.code === ErrorCode.notLeader) {
    return new NotLeaderError(reply.message, reply.leader ?? 0);
  }
  if (reply.bytesMax !== undefined) return new SmallerLimitError(reply.message, reply.bytesMax);
  return new FlowMQError(reply.message, { code: reply.code, maybeApplied: reply.maybeApplied });
}

/** Makes a FlowMQError of whatever was thrown; one that is a FlowMQError already stays as it is. */
export function asFlowMQError(error: unknown): FlowMQError {
  if (error instanceof FlowMQError) return error;
  return new ConnectionLostError(messageOf(error), { cause: error });
}

/** Marks an error as `maybeApplied` if an earlier attempt of the same request may have been carried out. */
export function withDoubt(error: FlowMQError, maybeApplied: boolean): FlowMQError {
  if (!maybeApplied || error.maybeApplied) return error;
  return new FlowMQError(error.message, { code: error.code, maybeApplied: true, cause: error });
}

/** Whether something was refused, or failed, with one of these codes. */
export function hasCode(error: unknown, ...codes: readonly number[]): error is FlowMQError {
  return error instanceof FlowMQError && codes.includes(error.code);
}

/** Whether the cluster lets a client in, or a user do something, only once somebody has changed that. */
export function isForbidden(error: unknown): error is FlowMQError {
  const { loginRequired, loginFailed, permissionDenied } = ErrorCode;
  return hasCode(error, loginRequired, loginFailed, permissionDenied);
}

/** Whether a request can succeed once its session is attached again. */
export function needsAttach({ code }: FlowMQError): boolean {
  return isRetryable(code) || code === ErrorCode.sessionNotFound;
}

/**
 * Waits until something is removed. If there was none, an earlier attempt may have removed it, whose answer was lost.
 *
 * @param notFound The code of the error if there was none.
 */
export async function removed(removal: Promise<unknown>, notFound: number): Promise<void> {
  try {
    await removal;
  } catch (error) {
    if (!hasCode(error, notFound) || !error.maybeApplied) throw error;
  }
}
