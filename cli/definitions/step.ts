/**
 * One step of a plan: a change as the user sees it, and the request that makes it.
 *
 * @module
 */

import { isSameSetting } from "../../format/settings.ts";
import type { RequestOf } from "../../lib/wire/mod.ts";
import { type Mapping, withUnit } from "./file_values.ts";
import type { Path } from "./model.ts";

/** A change, as `--json` prints it. It never contains a secret. */
export interface Change {
  readonly action: "create" | "update" | "delete";
  readonly kind:
    | "policy"
    | "queue"
    | "topic"
    | "subscription"
    | "schedule"
    | "user"
    | "token"
    | "password";
  /** For a subscription its target, for a token its id, and for a password its user. */
  readonly name: string;
  /** The topic of a subscription, the queue of a schedule, or the user of a token. */
  readonly of?: string;
  readonly fields?: readonly FieldChange[];
  /** How the change can lose data, or why it cannot be undone. */
  readonly warnings?: readonly string[];
  /** For an update of a queue: how many of its messages it can delete. Absent if none. */
  readonly messagesAtRisk?: number;
  /** The same for the stored results of its jobs. */
  readonly resultsAtRisk?: number;
}

/** Values have their form in a file. Both are absent if they may be secret. */
export interface FieldChange {
  readonly field: string;
  readonly from?: unknown;
  readonly to?: unknown;
}

export type StepRequest = RequestOf<
  | "setPolicy"
  | "setPolicyWithQuotas"
  | "deletePolicy"
  | "createQueue"
  | "editQueue"
  | "deleteQueue"
  | "createTopic"
  | "deleteTopic"
  | "subscribe"
  | "unsubscribe"
  | "ensureSchedule"
  | "removeSchedule"
  | "setUser"
  | "setUserWithKey"
  | "setUserWithLimits"
  | "setUserWithPassword"
  | "removeUser"
>;

export interface Step {
  readonly change: Change;
  /** For a schedule, `partitionId` is a placeholder for the first partition of `change.of`. */
  readonly request: StepRequest;
  readonly path: Path | undefined;
  /** For the deletion of a queue: it must still be empty. */
  readonly ifEmpty?: boolean;
  /** For the first user of a cluster: the token with which the client continues. */
  readonly token?: string;
}

/** The fields whose values differ. */
export function fieldChanges(before: Mapping, after: Mapping): FieldChange[] {
  return Object.keys({ ...after, ...before })
    .filter((field) => !isSameSetting(before[field] as never, after[field] as never))
    .map((field) => ({
      field,
      ...(before[field] !== undefined && { from: withUnit(field, before[field]) }),
      ...(after[field] !== undefined && { to: withUnit(field, after[field]) }),
    }));
}
