/**
 * SQS errors. SDKs retry 5xx responses, so caller errors return 400.
 *
 * @module
 */

import type { HttpRequest } from "../../common/host.ts";
import type { Logger } from "../../../../broker/mod.ts";
import { inPortTerms, type PortTerms } from "../../../../../lib/text/policy_terms.ts";
import type { ErrorName } from "../../../../../lib/wire/format/error_codes.ts";
import { abridged, describeProblem } from "../../common/problem.ts";

/** The names in the JSON protocol of the error codes that differ from the query protocol. */
const JSON_TYPES: Readonly<Record<string, string>> = {
  "AWS.SimpleQueueService.NonExistentQueue": "QueueDoesNotExist",
  QueueAlreadyExists: "QueueNameExists",
  InvalidParameterValue: "InvalidParameterValueException",
  MissingParameter: "MissingRequiredParameterException",
};

/** SDKs retry this code regardless of the status. */
const THROTTLED = "ThrottlingException";

/** Maps FlowMQ errors to SQS codes and statuses. */
const CODES: Readonly<Partial<Record<ErrorName, readonly [code: string, status: number]>>> = {
  queueNotFound: ["AWS.SimpleQueueService.NonExistentQueue", 400],
  partitionNotFound: ["AWS.SimpleQueueService.NonExistentQueue", 400],
  queueExists: ["QueueAlreadyExists", 400],
  queueDeleting: ["AWS.SimpleQueueService.QueueDeletedRecently", 400],
  permissionDenied: ["AccessDenied", 403],
  loginRequired: ["MissingAuthenticationToken", 403],
  loginFailed: ["InvalidClientTokenId", 403],
  queueFull: [THROTTLED, 400],
  limitReached: [THROTTLED, 400],
  policyViolation: ["OverLimit", 403],
};

const toSeconds = (ms: number): number => ms / 1_000;

const ATTRIBUTES: PortTerms = {
  ttlMs: ["MessageRetentionPeriod", toSeconds],
  leaseMs: ["VisibilityTimeout", toSeconds],
  delayMs: ["DelaySeconds", toSeconds],
  receiveWaitMs: ["ReceiveMessageWaitTimeSeconds", toSeconds],
  maxDeliveries: ["maxReceiveCount"],
};

/** An error with an SQS error code. */
export class SqsError extends Error {
  override readonly name = "SqsError";

  constructor(
    readonly code: string,
    message: string,
    readonly status = 400,
    /** The message in the query protocol. */
    readonly queryMessage: string = abridged(message),
  ) {
    super(abridged(message));
  }

  /** The code in the JSON protocol. */
  get jsonType(): string {
    return JSON_TYPES[this.code] ?? this.code.replace("AWS.SimpleQueueService.", "");
  }

  /** Whether the caller is at fault, so that a retry cannot help. */
  get isSenderFault(): boolean {
    return this.status < 500 && this.code !== THROTTLED;
  }
}

/** The error for an invalid parameter value. */
export function badValue(message: string): SqsError {
  return new SqsError("InvalidParameterValue", message);
}

/** The error for a missing parameter. */
export function missing(parameter: string): SqsError {
  return new SqsError("MissingParameter", `The request must contain the parameter ${parameter}.`);
}

/** The error for a nonexistent queue. */
export function noSuchQueue(): SqsError {
  return new SqsError(
    "AWS.SimpleQueueService.NonExistentQueue",
    "The specified queue does not exist.",
    400,
    "The specified queue does not exist for this wsdl version.",
  );
}

/** Converts any error to an SQS error. Bugs are logged. */
export function sqsErrorOf(error: unknown, request: HttpRequest, log: Logger): SqsError {
  if (error instanceof SqsError) return error;
  const { name, detail, status } = describeProblem(error, request, log);
  if (name === "queueNotFound") return noSuchQueue();
  const [code, sqsStatus] = CODES[name as ErrorName] ??
    (status >= 500
      ? ["ServiceUnavailable", status === 500 ? 500 : 503]
      : ["InvalidParameterValue", 400]);
  const message = name === "policyViolation" ? inPortTerms(detail, ATTRIBUTES) : detail;
  return new SqsError(code, message, sqsStatus);
}
