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

/** The names and times of a certificate. */
export interface Validity {
  readonly subject: string;
  readonly issuer: string;
  readonly startsAtMs: number;
  readonly endsAtMs: number;
}

/**
 * The certificate whose expiry ends a server's connections. Files also hold unrelated and replaced
 * CAs, so only the last to expire counts for each issuer's name, and among the CAs of clients. A CA
 * wins a tie, because a renewal cannot outlast it.
 *
 * @param roots The CAs that verify the leaf. If they are unknown, only its direct issuer counts: a
 *   public CA's chain may continue with an expired cross-signature that clients do not need.
 */
export function firstToExpire(
  leaf: Validity,
  intermediates: readonly Validity[],
  roots: readonly Validity[],
  clientCas: readonly Validity[],
): Validity {
  const latest = (all: readonly Validity[]): Validity[] =>
    all.toSorted((a, b) => b.endsAtMs - a.endsAtMs).slice(0, 1);
  const issuers = [...intermediates, ...roots];
  const chain = new Set([leaf]);
  for (const { subject, issuer } of chain) {
    if (subject === issuer) break;
    for (const one of latest(issuers.filter((one) => one.subject === issuer))) chain.add(one);
    if (roots.length === 0) break;
  }
  return [...chain, ...latest(clientCas)].reduce((a, b) => b.endsAtMs <= a.endsAtMs ? b : a);
}
