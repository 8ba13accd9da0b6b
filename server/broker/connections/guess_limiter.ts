/**
 * Rate limits the guessing of passwords (`docs/internals/design/security.md`).
 *
 * Only users who have a password get an entry, and each entry is bounded, so a guesser cannot grow
 * the table or evict the counts of another user.
 *
 * @module
 */

import type { Clock } from "../../../lib/runtime/runtime.ts";

export const GUESS_LIMITS = {
  windowMs: 60_000,
  /** Different wrong passwords for one user from one host, per window. */
  perHost: 10,
  /** The same from all hosts that are not trusted, together. */
  perUser: 100,
  /** How many of the hosts from which a user has logged in are trusted. */
  trustedHosts: 256,
} as const;

const HOSTS_MAX = GUESS_LIMITS.perUser + GUESS_LIMITS.trustedHosts;

interface Guesses {
  /** The hosts from which the user has logged in, least recent first. */
  readonly trusted: Set<string>;
  windowEndMs: number;
  /** By host: the fingerprints of the wrong passwords of this window. */
  readonly wrong: Map<string, Set<string>>;
  /** The wrong passwords of this window from hosts that were not trusted. */
  untrustedCount: number;
}

export class GuessLimiter {
  readonly #clock: Clock;
  readonly #users = new Map<string, Guesses>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Records a login attempt. Returns whether its outcome may be used; if not, it must be rejected
   * like a wrong password, even if it is correct.
   *
   * @param fingerprint Identifies the password, so that a repeated one counts once.
   */
  admits(user: string, host: string, fingerprint: string, isCorrect: boolean): boolean {
    const guesses = this.#guessesOf(user);
    const { trusted, wrong } = guesses;
    const ofHost = wrong.get(host) ?? new Set<string>();
    if (!ofHost.has(fingerprint)) {
      const isTrusted = trusted.has(host);
      if (ofHost.size >= GUESS_LIMITS.perHost) return false;
      // Reachable only if trusted hosts come and go within a window.
      if (!wrong.has(host) && wrong.size >= HOSTS_MAX) return false;
      if (!isTrusted && guesses.untrustedCount >= GUESS_LIMITS.perUser) return false;
      if (!isCorrect) {
        wrong.set(host, ofHost.add(fingerprint));
        if (!isTrusted) guesses.untrustedCount++;
      }
    }
    if (isCorrect) {
      trusted.delete(host);
      trusted.add(host);
      if (trusted.size > GUESS_LIMITS.trustedHosts) trusted.delete(trusted.values().next().value!);
    }
    return true;
  }

  /** Drops the entries of other users. */
  retain(hasPassword: (user: string) => boolean): void {
    for (const user of this.#users.keys()) if (!hasPassword(user)) this.#users.delete(user);
  }

  #guessesOf(user: string): Guesses {
    let guesses = this.#users.get(user);
    if (guesses === undefined) {
      guesses = { trusted: new Set(), windowEndMs: -Infinity, wrong: new Map(), untrustedCount: 0 };
      this.#users.set(user, guesses);
    }
    const nowMs = this.#clock.monotonic();
    if (nowMs >= guesses.windowEndMs) {
      guesses.windowEndMs = nowMs + GUESS_LIMITS.windowMs;
      guesses.wrong.clear();
      guesses.untrustedCount = 0;
    }
    return guesses;
  }
}
