/**
 * The form in which every check reports a problem of the cluster.
 *
 * @module
 */

import type { Verdict } from "../../format/resources.ts";

/** One problem. */
export interface Finding {
  readonly kind:
    | "split"
    | "dataLoss"
    | "dataLossReported"
    | "replicasDiffer"
    | "commitMissing"
    | "bootstrap"
    | "halted"
    | "partialRepair"
    | "quarantined"
    | "noLeader"
    | "noQuorum"
    | "unreachable"
    | "disconnected"
    | "catchingUp"
    | "blocked"
    | "quotasScaled"
    | "diskLow"
    | "diskFull"
    | "diskNearlyFull"
    | "memoryFull"
    | "memoryNearlyFull"
    | "corruptSegment"
    | "jobRecordsNearlyFull"
    | "transitBlocked"
    | "schedulesLate"
    | "clock"
    | "certificate";
  /**
   * `critical`: something is failing, or is about to expire. `warning`: the cluster works, but is
   * at risk.
   */
  readonly severity: "critical" | "warning";
  /** One or more complete sentences. */
  readonly message: string;
  /** With `blocked`: the owner, and the limit that it has reached. */
  readonly verdict?: Verdict;
}

export function critical(kind: Finding["kind"], message: string): Finding {
  return { kind, severity: "critical", message };
}

export function warning(kind: Finding["kind"], message: string): Finding {
  return { kind, severity: "warning", message };
}
