/**
 * Describes the errors that the cluster itself records for a failed attempt.
 *
 * @module
 */

const DESCRIPTIONS: ReadonlyMap<string, string> = new Map([
  ["leaseExpired", "The lease expired"],
  ["sessionTimedOut", "The consumer disconnected"],
]);

/** Returns `undefined` for the text of a consumer. */
export function describeAttemptError(error: string | undefined): string | undefined {
  return DESCRIPTIONS.get(error ?? "");
}
