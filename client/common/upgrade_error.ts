/**
 * The error for a feature that the cluster has not enabled yet.
 *
 * @module
 */

import { ErrorCode } from "../../lib/wire/mod.ts";
import { FlowMQError, hasCode, UpgradeDeferredError } from "./errors.ts";

/** Whether a deferred upgrade caused an error. */
export function isUpgradeDeferred(error: unknown): boolean {
  return error instanceof UpgradeDeferredError ||
    hasCode(error, ErrorCode.unknownRequest) && isUpgradeDeferred(error.cause);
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
