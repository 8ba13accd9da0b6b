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
 */
export function firstToExpire(
  leaf: Validity,
  issuers: readonly Validity[],
  clientCas: readonly Validity[],
): Validity {
  const latest = (all: readonly Validity[]): Validity[] =>
    all.toSorted((a, b) => b.endsAtMs - a.endsAtMs).slice(0, 1);
  const chain = new Set([leaf]);
  for (const { issuer } of chain) {
    for (const one of latest(issuers.filter(({ subject }) => subject === issuer))) chain.add(one);
  }
  return [...chain, ...latest(clientCas)].reduce((a, b) => b.endsAtMs <= a.endsAtMs ? b : a);
}
