/**
 * The fields of an audit line, shared by the node and the offline commands. See "Audit log" in
 * docs/operations/security.md.
 *
 * @module
 */

import type { LogFields, Logger } from "./logger.ts";

/** `unknown`: the action may or may not have taken effect. */
export type AuditOutcome = "success" | "denied" | "failed" | "unknown";

/** One administrative action. */
export interface AuditEntry {
  /** `null` if the caller is not authenticated. */
  readonly user: string | null;
  /** The caller's address, or `local` for a command that works on a data directory. */
  readonly client: string;
  readonly action: string;
  /** `cluster`, or a type and a name, such as `queue:jobs`. */
  readonly target: string;
  readonly outcome: AuditOutcome;
}

/** The message of every audit line. */
export const AUDIT_MESSAGE = "audit";

/**
 * Writes one audit line. Text from callers is only ever a field value, which the logger escapes.
 */
export function logAudit(
  log: Pick<Logger, "info">,
  { user, client, action, target, outcome }: AuditEntry,
  ...details: LogFields[]
): void {
  const fields: LogFields = { user, client, action, target, outcome };
  for (const part of details) {
    for (const name in part) if (part[name] !== undefined) fields[name] = part[name];
  }
  log.info(AUDIT_MESSAGE, fields);
}
