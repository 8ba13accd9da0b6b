/**
 * A node that is low on disk space abstains from a shard's log: it drops incoming entries as long
 * as the others commit without it. It saves its remaining space for a snapshot, which may free
 * more.
 *
 * Reachable peers with free space do not prove progress: they may not reach each other, or one may
 * have lost its replica. The proof is a commit index beyond the end of this node's log. If that
 * does not appear in time, the node accepts entries again, and tries abstaining later.
 *
 * @module
 */

/**
 * How long the other nodes may take to commit an entry that this node dropped. If one of them is
 * down, that has been detected by then, and publishes that would fill this disk are rejected.
 */
const COMMIT_MS_MAX = 5_000;

/** How long a node accepts all entries after the others failed to commit without it. */
const NEEDED_MS = 20_000;

/** Whether a node may abstain from the log of one shard. */
export class Abstention {
  /**
   * The leader's commit index when this node began dropping entries, or -1. `#sinceMs` is the time
   * of that.
   */
  #commit = -1;
  #sinceMs = 0;
  #neededUntilMs = 0;

  /**
   * Whether to drop the entries that have just arrived.
   *
   * @param isBehind Whether the others have committed more than this node's log has.
   */
  mayAbstain(commit: number, isBehind: boolean, nowMs: number): boolean {
    if (isBehind) {
      this.#commit = -1;
      this.#neededUntilMs = 0;
      return true;
    }
    if (nowMs < this.#neededUntilMs) return false;
    if (commit !== this.#commit) {
      this.#commit = commit;
      this.#sinceMs = nowMs;
    }
    if (nowMs - this.#sinceMs < COMMIT_MS_MAX) return true;
    this.#commit = -1;
    this.#neededUntilMs = nowMs + NEEDED_MS;
    return false;
  }
}
