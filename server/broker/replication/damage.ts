/**
 * Classifies the errors that a replica's own data causes. Other nodes may have intact copies.
 *
 * @module
 */

import {
  CorruptFileError,
  CorruptRecordError,
  ForgottenEntriesError,
  ForgottenTermError,
  isUnreadable,
} from "../../../storage/mod.ts";
import { type Remedy, ThreadError } from "../common/thread_error.ts";
import { StaleReplicaError } from "./replacement.ts";

/** Whether the replica is corrupt or outdated. */
export function isCorruption(error: unknown): error is Error {
  return error instanceof CorruptRecordError || error instanceof CorruptFileError ||
    error instanceof ForgottenEntriesError || error instanceof ForgottenTermError ||
    error instanceof StaleReplicaError;
}

/** The remedy for an error of a running replica; `undefined` unless its data is the cause. */
export function remedyFor(error: Error): Remedy | undefined {
  if (error instanceof ThreadError) return error.remedy;
  // The next start finds the damage again, and can repair it. Setting the replica aside now would
  // separate it from its writes in the journal.
  if (error instanceof CorruptRecordError || isUnreadable(error)) return "restart";
  return isCorruption(error) ? "discard" : undefined;
}
