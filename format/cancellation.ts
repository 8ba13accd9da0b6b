/**
 * Job cancellation as plain data: see `server/queue/features/cancellations.ts`.
 *
 * @module
 */

export const CANCELLATION_BOUNDS = {
  /** How long a partition remembers a cancellation, from the end of the message's lease. */
  retentionMs: 600_000,
  /** How many cancellations it remembers of delivered messages, and as many of undelivered ones. */
  countMax: 4_096,
} as const;

/**
 * What a `cancelJob` command found.
 *
 * - `waiting`, `running`: this request canceled the job in that state, now or in an earlier
 *   attempt.
 * - `alreadyCanceled`: another request canceled it.
 * - `finished`: it has ended, and no cancellation is on record.
 */
export type CancelOutcome = "waiting" | "running" | "alreadyCanceled" | "finished";

/** The reply to a `cancelJob` command. */
export interface CancelReply {
  readonly kind: "cancellation";
  readonly outcome: CancelOutcome;
  /** With `finished`: the record of a recent cancellation may have been evicted. */
  readonly isUncertain?: true;
}

/**
 * Marks the dead letter that notifies the requester of a canceled request. A worker cannot reject a
 * message that was never delivered.
 */
export const CANCELED_REQUEST = {
  reason: "rejected",
  deliveryCount: 0,
  detail: "The job was canceled",
} as const;
