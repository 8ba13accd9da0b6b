/**
 * When a certificate or a token that nobody has renewed makes `flowmq cluster status` fail.
 *
 * @module
 */

const OVERDUE_MS = 7 * 86_400_000;

/** Short-lived credentials are renewed by automation, which gets until this fraction is left. */
const OVERDUE_FRACTION = 1 / 8;

/** The time from which the renewal is overdue; `Infinity` without an expiry. */
export function overdueAtMs(startsAtMs: number, endsAtMs: number): number {
  return Math.floor(endsAtMs - Math.min(OVERDUE_MS, OVERDUE_FRACTION * (endsAtMs - startsAtMs)));
}
