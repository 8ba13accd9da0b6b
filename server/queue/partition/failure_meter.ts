/**
 * Counts the failed attempts of a partition, and detects jobs that keep failing.
 *
 * This is not replicated state, and no command depends on it: it starts anew when a node loads the
 * partition from a snapshot. An ack costs it nothing.
 *
 * @module
 */

/** A queue is reported as failing while one of its unfinished jobs has failed this many times. */
const JOB_FAILURES_MIN = 5;

/** A queue is also reported as failing if its recent failures outnumber its acks by this many. */
const EXCESS_MIN = 10;

/** Caps the excess of failures over acks, so that a few acks clear it even after a long outage. */
const EXCESS_MAX = 20;

/** The number of retrying jobs that one check examines. */
const CHECKED_MAX = 64;

/** The jobs of a partition. */
interface Jobs {
  /** The failed attempts of a job; 0 if it has ended. */
  failuresOf(offset: number): number;
  readonly messages: { retries(countMax: number): Iterable<number> };
}

export class FailureMeter {
  /** The number of failed attempts. */
  count = 0;
  /** The failures minus the acks, at the last failure. */
  #excess = 0;
  /** The partition's total of acks at the last failure. */
  #ackedAtLastFailure = 0;
  /**
   * The offset of the last job that reached `JOB_FAILURES_MIN`, or -1. It is stored because the job
   * is not among the retries while its next attempt runs.
   */
  #failingOffset = -1;

  /** @param acked The partition's total of acks. */
  record(offset: number, failures: number, acked: number): void {
    this.count++;
    this.#excess = Math.min(EXCESS_MAX, this.#excessAt(acked) + 1);
    this.#ackedAtLastFailure = acked;
    if (failures >= JOB_FAILURES_MIN) this.#failingOffset = offset;
  }

  /** Whether most recent attempts have failed, or an unfinished job keeps failing. */
  isFailing(jobs: Jobs | undefined, acked: number): boolean {
    if (this.#excessAt(acked) >= EXCESS_MIN) return true;
    if (jobs === undefined) return false;
    if (this.#failingOffset >= 0 && jobs.failuresOf(this.#failingOffset) >= JOB_FAILURES_MIN) {
      return true;
    }
    // Another job may be in a long backoff, possibly since before a restart.
    for (const offset of jobs.messages.retries(CHECKED_MAX)) {
      if (jobs.failuresOf(offset) < JOB_FAILURES_MIN) continue;
      this.#failingOffset = offset;
      return true;
    }
    return false;
  }

  #excessAt(acked: number): number {
    return Math.max(0, this.#excess - (acked - this.#ackedAtLastFailure));
  }
}
