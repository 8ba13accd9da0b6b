/**
 * The error for a feature that the cluster has not enabled yet.
 *
 * @module
 */

import { ErrorCode } from "../../wire/mod.ts";
import { FlowMQError } from "./errors.ts";

/** Whether a deferred upgrade caused an error. The protocol reports that only in the message. */
export function isUpgradeDeferred({ code, message }: FlowMQError): boolean {
  return code === ErrorCode.unknownRequest && message.includes("(--hold-upgrade)");
}

/**
 * Explains why the cluster rejected a request as unknown.
 *
 * @param what For the message: "Cannot {what} …".
 * @param version The first version with the feature.
 */
export function upgradeError(what: string, version: string, cause: FlowMQError): FlowMQError {
  const message = isUpgradeDeferred(cause)
    ? `Cannot ${what}: this needs FlowMQ ${version}, but a node defers the upgrade ` +
      "(--hold-upgrade). Finalize it with: flowmq cluster upgrade finish"
    : `Cannot ${what} until all nodes run FlowMQ ${version} or later ` +
      "(flowmq cluster status shows what blocks the upgrade)";
  const { maybeApplied } = cause;
  return new FlowMQError(message, { code: ErrorCode.unknownRequest, maybeApplied, cause });
}
