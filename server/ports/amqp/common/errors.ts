/**
 * Translates the client's errors to AMQP reply codes.
 *
 * @module
 */

import { ErrorCode, FlowMQError } from "../../../../client/mod.ts";
import { withoutSizes } from "../../../../lib/text/memory_use.ts";
import { inPortTerms, type PortTerms } from "../../../../lib/text/policy_terms.ts";
import { isArgumentError, isRetryable } from "../../../../lib/wire/mod.ts";
import { AmqpError } from "../codec/amqp_error.ts";

export { AmqpError };

const ARGUMENTS: PortTerms = {
  maxReady: ["x-max-length"],
  maxReadyBytes: ["x-max-length-bytes"],
  ttlMs: ["x-message-ttl"],
  removeUnusedMs: ["x-expires"],
  maxDeliveries: ["x-delivery-limit", (deliveries) => deliveries - 1],
};

/** The error to report for a thrown value. An unexpected one is an `INTERNAL_ERROR`. */
export function amqpErrorOf(error: unknown): AmqpError {
  if (error instanceof AmqpError) return error;
  if (isArgumentError(error)) return new AmqpError("PRECONDITION_FAILED", (error as Error).message);
  if (!(error instanceof FlowMQError)) {
    return new AmqpError("INTERNAL_ERROR", "unexpected error: see the node's log");
  }
  const { code, resource } = error;
  // A reply text ends after 255 bytes, which would cut off the advice.
  const message = resource === undefined ? error.message : withoutSizes(error.message);
  switch (code) {
    case ErrorCode.queueNotFound:
    case ErrorCode.topicNotFound:
      return new AmqpError("NOT_FOUND", message);
    case ErrorCode.policyViolation:
      return new AmqpError("PRECONDITION_FAILED", inPortTerms(message, ARGUMENTS));
    case ErrorCode.permissionDenied:
      return new AmqpError("ACCESS_REFUSED", message);
    case ErrorCode.loginRequired:
    case ErrorCode.loginFailed:
      return new AmqpError("ACCESS_REFUSED", message, "connection");
    case ErrorCode.requestTimeout:
    case ErrorCode.connectionLost:
    case ErrorCode.clientClosed:
    case ErrorCode.sessionNotFound:
      return new AmqpError("CONNECTION_FORCED", message);
    default:
      // Clients reconnect after 320, possibly to another node, but treat 406 as permanent.
      return new AmqpError(
        isRetryable(code) ? "CONNECTION_FORCED" : "PRECONDITION_FAILED",
        message,
      );
  }
}
