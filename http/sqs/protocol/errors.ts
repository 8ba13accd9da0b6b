/**
 * Errors as the SQS API tells them. SDKs try again after a 5xx answer, so what the caller has done wrong is a 400.
 *
 * @module
 */

import type { HttpRequest } from "../../common/host.ts";
import type { Logger } from "../../../broker/mod.ts";
import type { ErrorName } from "../../../wire/format/error_codes.ts";
import { describeProblem } from "../../common/problem.ts";

/** Codes that JSON and older SDKs write in different ways. */
const JSON_TYPES: Readonly<Record<string, string>> = {
  "AWS.SimpleQueueService.NonExistentQueue": "QueueDoesNotExist",
  QueueAlreadyExists: "QueueNameExists",
  InvalidParameterValue: "InvalidParameterValueException",
  MissingParameter: "MissingRequiredParameterException",
};

/** SDKs try again after this code, whatever the status. */
const FULL = "ThrottlingException";

/** What FlowMQ calls an error, and what SQS does. */
const CODES: Readonly<Partial<Record<ErrorName, readonly [code: string, status: number]>>> = {
  queueNotFound: ["AWS.SimpleQueueService.NonExistentQueue", 400],
  partitionNotFound: ["AWS.SimpleQueueService.NonExistentQueue", 400],
  queueExists: ["QueueAlreadyExists", 400],
  queueDeleting: ["AWS.SimpleQueueService.QueueDeletedRecently", 400],
  permissionDenied: ["AccessDenied", 403],
  loginRequired: ["MissingAuthenticationToken", 403],
  loginFailed: ["InvalidClientTokenId", 403],
  queueFull: [FULL, 400],
  // The nodes are being upgraded.
  unknownRequest: ["ServiceUnavailable", 503],
  limitReached: [FULL, 400],
};

/** An error with the code that programs compare. */
export class SqsError extends Error {
  override readonly name = "SqsError";

  constructor(
    readonly code: string,
    message: string,
    readonly status = 400,
    /** What the query protocol says instead. */
    readonly queryMessage: string = message,
  ) {
    super(message);
  }

  /** The code as JSON has it. */
  get jsonType(): string {
    return JSON_TYPES[this.code] ?? this.code.replace("AWS.SimpleQueueService.", "");
  }

  /** Whether the caller has to change something, and not only to come again. */
  get isOfSender(): boolean {
    return this.status < 500 && this.code !== FULL;
  }
}

/** A value that cannot be. */
export function badValue(message: string): SqsError {
  return new SqsError("InvalidParameterValue", message);
}

/** The error for a request that does not say all. */
export function missing(parameter: string): SqsError {
  return new SqsError("MissingParameter", `The request must contain the parameter ${parameter}.`);
}

/** The error for a queue that is not there. */
export function noSuchQueue(): SqsError {
  return new SqsError(
    "AWS.SimpleQueueService.NonExistentQueue",
    "The specified queue does not exist.",
    400,
    "The specified queue does not exist for this wsdl version.",
  );
}

/** Says in the words of SQS what went wrong. A bug goes into the log of the node. */
export function sqsErrorOf(error: unknown, request: HttpRequest, log: Logger): SqsError {
  if (error instanceof SqsError) return error;
  const { name, detail, status } = describeProblem(error, request, log);
  if (name === "queueNotFound") return noSuchQueue();
  const [code, sqsStatus] = CODES[name as ErrorName] ??
    (status >= 500
      ? ["ServiceUnavailable", status === 500 ? 500 : 503]
      : ["InvalidParameterValue", 400]);
  return new SqsError(code, detail, sqsStatus);
}
