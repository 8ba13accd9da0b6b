/**
 * Tracks the running jobs of a test broker's clients. A job counts as running while a worker or a
 * consumer extends its lease.
 *
 * @module
 */

import type { LeaseHolder } from "../client/consume/lease_holder.ts";
import { realMs } from "./real_time.ts";
import type { TestClock } from "./test_clock.ts";

/** The longest lease that a consumer can request. */
export const LEASE_MS_MAX = 86_400_000;

export interface RunningJob {
  readonly holder: LeaseHolder;
  readonly deliveryCount: number;
  /** When the job was first seen, on the test clock. */
  readonly sinceMs: number;
  /** The same, in real time. */
  readonly sinceRealMs: number;
}

export class RunningJobs {
  readonly #clock: TestClock;
  /** The jobs of the last `list()`, by offset. */
  readonly #holders = new Map<LeaseHolder, ReadonlyMap<number, RunningJob>>();
  #pruneAtSize = 64;

  constructor(clock: TestClock) {
    this.#clock = clock;
  }

  watch(holder: LeaseHolder): void {
    if (this.#holders.size >= this.#pruneAtSize) {
      this.#prune();
      this.#pruneAtSize = 64 + 2 * this.#holders.size;
    }
    this.#holders.set(holder, new Map());
  }

  list(): RunningJob[] {
    this.#prune();
    const [nowMs, nowRealMs] = [this.#clock.monotonic(), realMs()];
    const running: RunningJob[] = [];
    for (const [holder, before] of this.#holders) {
      const isExtended = (job: RunningJob) => nowMs < job.sinceMs + holder.extendForMs;
      const jobs = new Map<number, RunningJob>();
      for (const [offset, deliveryCount] of holder.held) {
        let job = before.get(offset);
        if (job?.deliveryCount !== deliveryCount) {
          // A consumer that let a lease expire will not settle the redelivery either, so the wait
          // for it does not restart.
          const sinceRealMs = job === undefined || isExtended(job) ? nowRealMs : job.sinceRealMs;
          job = { holder, deliveryCount, sinceMs: nowMs, sinceRealMs };
        }
        jobs.set(offset, job);
        if (isExtended(job)) running.push(job);
      }
      this.#holders.set(holder, jobs);
    }
    return running;
  }

  #prune(): void {
    for (const holder of this.#holders.keys()) if (holder.isClosed()) this.#holders.delete(holder);
  }
}

/** Renews the leases of these jobs for about a day. Returns a function that undoes it. */
export function lengthenLeases(jobs: readonly RunningJob[]): () => void {
  const holders = new Set(jobs.map(({ holder }) => holder));
  for (const holder of holders) {
    // Only a change of the duration renews the leases.
    holder.setLeaseMs(holder.leaseMs() === LEASE_MS_MAX ? LEASE_MS_MAX - 1 : LEASE_MS_MAX);
  }
  return () => holders.forEach((holder) => holder.setLeaseMs());
}
