/**
 * HTTP error responses as `application/problem+json` (RFC 9457).
 *
 * @module
 */

import type { Logger } from "../../../broker/mod.ts";
import { FlowMQError } from "../../../../client/basics.ts";
import { messageOf } from "../../../../lib/runtime/thrown.ts";
import { InvalidTextError } from "../../../../lib/text/decode_text.ts";
import { isArgumentError } from "../../../../lib/wire/format/argument_errors.ts";
import { ErrorCode, type ErrorName, errorName } from "../../../../lib/wire/format/error_codes.ts";
import { errorMessageLengthMax } from "../../../../lib/wire/format/limits.ts";
import { type HttpRequest, pathOf } from "./host.ts";
import type { Problem } from "./shapes.ts";

/** RFC 9457 titles: the reason phrases of the status codes. */
export const TITLES: Readonly<Record<number, string>> = {
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  408: "Request Timeout",
  409: "Conflict",
  410: "Gone",
  413: "Content Too Large",
  415: "Unsupported Media Type",
  422: "Unprocessable Content",
  426: "Upgrade Required",
  429: "Too Many Requests",
  431: "Request Header Fields Too Large",
  499: "Client Closed Request",
  500: "Internal Server Error",
  502: "Bad Gateway",
  503: "Service Unavailable",
  504: "Gateway Timeout",
};

/** Status codes by error name. An unlisted error is a bug and returns 500. */
const STATUS: Readonly<Partial<Record<ErrorName, number>>> = {
  queueNameInvalid: 400,
  settingsInvalid: 400,
  invalidArgument: 400,
  unknownRequest: 400,
  loginRequired: 401,
  loginFailed: 401,
  permissionDenied: 403,
  queueNotFound: 404,
  partitionNotFound: 404,
  messageNotFound: 404,
  scheduleNotFound: 404,
  redriveNotFound: 404,
  batchNotFound: 404,
  userNotFound: 404,
  tokenNotFound: 404,
  topicNotFound: 404,
  policyNotFound: 404,
  connectionNotFound: 404,
  policyViolation: 409,
  queueExists: 409,
  topicExists: 409,
  topicInUse: 409,
  queueLocked: 409,
  queueNotEmpty: 409,
  queueInUse: 409,
  queueProtected: 409,
  dataLoss: 409,
  leaseLost: 409,
  jobCanceled: 409,
  messageLeased: 409,
  messageGone: 409,
  messageReady: 409,
  messageBlocked: 409,
  noHistory: 409,
  jobNotFound: 404,
  jobRecordExpired: 410,
  noJobRecords: 409,
  jobRecordsFull: 503,
  jobInTransit: 503,
  queueGrowing: 409,
  queueMoving: 409,
  scheduleExists: 409,
  redriveRunning: 409,
  batchSealed: 409,
  batchRunning: 409,
  exclusiveConsumer: 409,
  batchInDoubt: 409,
  batchFailed: 409,
  debounceUnsupported: 409,
  userExists: 409,
  uniqueConflict: 422,
  messageTooLarge: 413,
  frameTooLarge: 413,
  queueFull: 429,
  limitReached: 429,
  notLeader: 503,
  noLeader: 503,
  shardHalted: 503,
  messageCorrupt: 503,
  leadershipLost: 503,
  overloaded: 503,
  shuttingDown: 503,
  requestTimeout: 503,
  connectionLost: 503,
  clientClosed: 503,
  diskFull: 503,
  requestFailed: 502,
  queueDeleting: 503,
  sessionConflict: 503,
};

/** The `Retry-After` value for 429 and 503, in seconds. */
export const RETRY_AFTER_S = 1;

/**
 * An invalid request. The error message is returned to the caller.
 *
 * It has no stack trace: none is ever logged, and a client could make the node capture thousands
 * per second.
 */
export class RequestError extends Error {
  override readonly name = "RequestError";

  constructor(
    message: string,
    readonly errorName: ErrorName = "invalidArgument",
    readonly status = 400,
    readonly resource?: Problem["resource"],
  ) {
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super(message);
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/**
 * The error name and status code for each limit. The keys are the values of the rejection metric's
 * `reason` label.
 */
export const REJECTIONS = {
  connections: ["overloaded", 503],
  memory: ["overloaded", 503],
  header_size: ["frameTooLarge", 431],
  body_size: ["messageTooLarge", 413],
  header_timeout: ["requestTimeout", 408],
  body_timeout: ["requestTimeout", 408],
  write_timeout: ["requestTimeout", 408],
  malformed: ["invalidArgument", 400],
} as const;

export type Rejection = keyof typeof REJECTIONS;

/** A request was rejected by the port itself, not by the cluster. */
export class LimitError extends RequestError {
  constructor(readonly reason: Rejection, message: string) {
    const resource = reason === "connections" || reason === "memory" ? reason : undefined;
    super(message, REJECTIONS[reason][0], REJECTIONS[reason][1], resource);
  }
}

/** The reason for requests that a stopping node ends. */
export const SHUTTING_DOWN = "The node is shutting down: retry on another node";

/**
 * Converts an error to a problem. For a bug, the details are logged and left out of the response.
 */
export function describeProblem(error: unknown, request: HttpRequest, log: Logger): Problem {
  const known = knownProblem(error);
  if (known !== undefined) return known;
  // A body read that is still pending when the response ends also fails with `AbortError`.
  if (request.signal.aborted || error instanceof DOMException && error.name === "AbortError") {
    log.debug("An HTTP client disconnected", { path: pathOf(request), reason: messageOf(error) });
    return DISCONNECTED;
  }
  log.error("Internal error while handling an HTTP request", {
    request: `${request.method} ${pathOf(request)}`,
    error: messageOf(error),
    stack: (error as Partial<Error>).stack,
  });
  return BUG;
}

function knownProblem(error: unknown): Problem | undefined {
  if (error instanceof RequestError) return requestProblem(error);
  if (isArgumentError(error) || error instanceof InvalidTextError) {
    return problem(400, "invalidArgument", error.message);
  }
  if (!(error instanceof FlowMQError)) return undefined;
  const name = errorName(error.code) ?? "internal";
  const status = STATUS[name];
  if (status === undefined) return undefined;
  // `clientClosed` refers to the node's internal client, not the caller's, so report it as a
  // shutdown.
  const detail = name === "clientClosed" ? SHUTTING_DOWN : detailOf(name, error.message);
  const { maybeApplied, resource } = error;
  return {
    ...problem(status, name, detail),
    ...maybeApplied && { maybeApplied },
    ...resource && { resource },
  };
}

/**
 * The cluster's authentication errors name a command-line flag, which does not help an HTTP caller.
 */
function detailOf(name: ErrorName, message: string): string {
  // A timeout that ends with its duration has no known cause.
  if (name === "requestTimeout" && message.endsWith(" ms")) {
    return `${message}. The cluster may be overloaded, or have lost its quorum: check /readyz?verbose, or raise timeout`;
  }
  if (STATUS[name] !== 401 || !message.includes("FLOWMQ_TOKEN")) return message;
  return name === "loginRequired"
    ? "This cluster requires a token. Send it in the header Authorization: Bearer TOKEN"
    : "The token is unknown, expired or revoked. Send a valid one in the header Authorization: Bearer TOKEN";
}

export function requestProblem({ status, errorName, message, resource }: RequestError): Problem {
  return { ...problem(status, errorName, message), ...resource && { resource } };
}

function problem(status: number, name: ErrorName, detail: string): Problem {
  return { title: TITLES[status]!, status, detail: abridged(detail), code: ErrorCode[name], name };
}

/** Cuts the middle out of a long error message, where it quotes input. The reason is at an end. */
export function abridged(message: string): string {
  if (message.length <= errorMessageLengthMax) return message;
  const kept = errorMessageLengthMax / 8;
  return `${message.slice(0, kept)}…${message.slice(-kept)}`.toWellFormed();
}

/**
 * For a client that has disconnected, so it is only logged and counted. 499 is nginx's status for
 * this case.
 */
const DISCONNECTED: Problem = problem(499, "connectionLost", "The client closed the connection");

const BUG: Problem = problem(
  500,
  "internal",
  "Internal error. See the node's log for details",
);

/** Builds a problem response. */
export function problemResponse(
  described: Problem,
  headers: Record<string, string> = {},
): Response {
  const { status, name } = described;
  // RFC 6750, section 3.1: no error code if the request had no token.
  const challenge = name === "loginFailed" ? 'Bearer error="invalid_token"' : "Bearer";
  return new Response(`${JSON.stringify(described)}\n`, {
    status,
    headers: {
      "content-type": "application/problem+json",
      ...(status === 429 || status === 503 ? { "retry-after": `${RETRY_AFTER_S}` } : {}),
      ...(status === 401 ? { "www-authenticate": challenge } : {}),
      ...headers,
    },
  });
}

/** Builds a response that rejects a request. */
export function rejectionResponse(
  status: number,
  name: ErrorName,
  detail: string,
  headers?: Record<string, string>,
): Response {
  return problemResponse(problem(status, name, detail), headers);
}

/**
 * Builds a 409 response for a request whose work was not all done.
 *
 * @param outcome The members that a successful response has, which tell what was done.
 */
export function incompleteResponse(name: ErrorName, detail: string, outcome: object): Response {
  return problemResponse({ ...problem(409, name, detail), ...outcome });
}

/** Builds a 405 response for a path that can only be read. */
export function onlyGetAllowed(path = "this path"): Response {
  const detail = `Only GET and HEAD are allowed for ${path}`;
  return rejectionResponse(405, "unknownRequest", detail, { allow: "GET, HEAD" });
}

/** Builds a 404 response for a path. */
export function notFound(path: string): Response {
  const detail = `Path ${path} not found. /openapi.json lists all endpoints`;
  return rejectionResponse(404, "unknownRequest", detail);
}
