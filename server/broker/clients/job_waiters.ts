/**
 * Clients that wait for jobs to finish. Like long polls, they are not replicated: after a failover
 * or a move, each client repeats its request.
 *
 * @module
 */

import { ANY_JOB } from "../../queue/mod.ts";
import type { Clock, TimerId } from "../../../lib/runtime/runtime.ts";
import type { ClientLink } from "../cluster/client_link.ts";
import { Counts } from "../../queue/structures/counts.ts";

/** The maximum duration of one wait. */
const WAIT_MS_MAX = 60_000;

/** The maximum number of waiters per shard. */
const WAITERS_MAX = 100_000;

export interface JobWaiter {
  readonly link: ClientLink;
  readonly partitionId: number;
  readonly offset: number;
  /** Called once: the job may have finished, the wait is over, or this node has lost leadership. */
  wake(isLeader: boolean): void;
  /** Ends its charge. Called however the wait ends. */
  release?(): void;
}

/** The job waiters of one shard. */
export class JobWaiters {
  readonly #clock: Clock;
  readonly #timers = new Map<JobWaiter, TimerId>();
  /** By partition, then by offset. */
  readonly #byJob = new Map<number, Map<number, Set<JobWaiter>>>();
  /** By partition. */
  readonly #counts = new Counts<number>();
  readonly #byLink = new Map<ClientLink, Set<JobWaiter>>();
  readonly #capacity: number;

  constructor(clock: Clock, capacity = WAITERS_MAX) {
    this.#capacity = capacity;
    this.#clock = clock;
  }

  get use(): readonly [rows: number, capacity: number] {
    return [this.#timers.size, this.#capacity];
  }

  countOf(partitionId: number): number {
    return this.#counts.of(partitionId);
  }

  add(waiter: JobWaiter, waitMs: number): void {
    const { link, partitionId, offset } = waiter;
    this.#counts.add(partitionId, 1);
    const wake = () => this.#wake(waiter);
    this.#timers.set(waiter, this.#clock.setTimeout(wake, Math.min(waitMs, WAIT_MS_MAX)));
    this.#byJob.getOrInsert(partitionId, new Map()).getOrInsert(offset, new Set()).add(waiter);
    this.#byLink.getOrInsert(link, new Set()).add(waiter);
  }

  /** Wakes the waiters of finished jobs: see `Effects.jobsEnded`. */
  notify(ended: readonly number[]): void {
    for (let at = 0; at < ended.length && this.#timers.size > 0; at += 2) {
      const jobs = this.#byJob.get(ended[at]!);
      if (jobs === undefined) continue;
      const offset = ended[at + 1]!;
      for (const waiters of offset === ANY_JOB ? jobs.values() : [jobs.get(offset) ?? []]) {
        for (const waiter of waiters) this.#wake(waiter);
      }
    }
  }

  linkClosed(link: ClientLink): void {
    for (const waiter of this.#byLink.get(link) ?? []) this.#remove(waiter);
  }

  leadershipLost(): void {
    for (const waiter of this.#timers.keys()) this.#wake(waiter, false);
  }

  #wake(waiter: JobWaiter, isLeader = true): void {
    this.#remove(waiter);
    waiter.wake(isLeader);
  }

  #remove(waiter: JobWaiter): void {
    const { link, partitionId, offset } = waiter;
    this.#clock.clearTimeout(this.#timers.get(waiter)!);
    this.#timers.delete(waiter);
    waiter.release?.();
    this.#counts.add(partitionId, -1);
    const jobs = this.#byJob.get(partitionId)!;
    removeFrom(jobs, offset, waiter);
    if (jobs.size === 0) this.#byJob.delete(partitionId);
    removeFrom(this.#byLink, link, waiter);
  }
}

function removeFrom<Key>(sets: Map<Key, Set<JobWaiter>>, key: Key, waiter: JobWaiter): void {
  const set = sets.get(key)!;
  set.delete(waiter);
  if (set.size === 0) sets.delete(key);
}
