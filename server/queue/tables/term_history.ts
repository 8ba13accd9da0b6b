/**
 * The last applied index of each recent Raft term of a shard. A snapshot replaces the log that
 * would show whether a replica has the same history as its leader, so the state keeps enough to
 * compare the two.
 *
 * @module
 */

import type { CommandMeta } from "../../../format/commands.ts";
import type { TermEnd } from "../../../format/machine_snapshot.ts";

const TERMS_MAX = 64;

export class TermHistory {
  /** Oldest first. */
  #ends: (TermEnd & { lastIndex: number })[] = [];

  applied({ term, index, timestampMs }: CommandMeta, recordsStart = false): void {
    const newest = this.#ends.at(-1);
    if (newest?.term === term) {
      newest.lastIndex = index;
      return;
    }
    const end = { term, lastIndex: index, ...(recordsStart && { startedAtMs: timestampMs }) };
    if (this.#ends.push(end) > TERMS_MAX) this.#ends.shift();
  }

  /**
   * Whether `later` is certain to lack the last command of this history, although it has gone past
   * its index.
   */
  isMissingFrom(later: TermHistory): boolean {
    const own = this.#ends.at(-1);
    if (own === undefined || (later.#ends.at(-1)?.lastIndex ?? 0) < own.lastIndex) return false;
    const other = later.#ends.findLast(({ term }) => term <= own.term);
    if (other === undefined) return false;
    // After a rollback, a second leader can reuse a term, but it begins at another time.
    return other.lastIndex < own.lastIndex ||
      other.term === own.term && other.startedAtMs !== own.startedAtMs;
  }

  capture(): TermEnd[] {
    return this.#ends.map((end) => ({ ...end }));
  }

  restore(ends: readonly TermEnd[]): void {
    this.#ends = ends.map((end) => ({ ...end }));
  }
}
