/**
 * The schedules of a shard, indexed by due time.
 *
 * @module
 */

import { DeadlineHeap } from "../structures/deadline_heap.ts";
import { invariant } from "../structures/invariant.ts";
import type { MachineLimits } from "../../../format/limits.ts";
import type { Schedule } from "../../../format/schedule.ts";
import { Counts } from "../structures/counts.ts";

export class ScheduleTable {
  readonly #limits: MachineLimits;
  /** By number, in order of creation or arrival. */
  readonly #schedules = new Map<number, Schedule>();
  /** Schedule numbers, by partition and then by schedule id. */
  readonly #numbers = new Map<number, Map<string, number>>();
  /** The due times, by schedule number. */
  readonly #due = new DeadlineHeap();
  /** By partition: the memory of its schedules. */
  readonly charges = new Counts<number>();

  constructor(limits: MachineLimits) {
    this.#limits = limits;
  }

  get size(): number {
    return this.#schedules.size;
  }

  sizeOf(partitionId: number): number {
    return this.#numbers.get(partitionId)?.size ?? 0;
  }

  /** The earliest due time, if any. */
  get firstDueMs(): number | undefined {
    return this.#due.firstDeadlineMs;
  }

  /** The limit that prevents another schedule for a partition, if any. */
  fullAt(partitionId: number): { readonly what: string; readonly limit: number } | undefined {
    const { schedulesPerPartition, schedulesPerShard } = this.#limits;
    if ((this.#numbers.get(partitionId)?.size ?? 0) >= schedulesPerPartition) {
      return { what: "schedules per queue", limit: schedulesPerPartition };
    }
    if (this.#schedules.size >= schedulesPerShard) {
      return { what: "schedules per shard", limit: schedulesPerShard };
    }
    return undefined;
  }

  /** Looks up a schedule by its user-chosen id. */
  find(partitionId: number, id: string): Schedule | undefined {
    const number = this.#numbers.get(partitionId)?.get(id);
    return number === undefined ? undefined : this.#schedules.get(number);
  }

  /** Looks up a schedule by its number. */
  get(number: number): Schedule | undefined {
    return this.#schedules.get(number);
  }

  /** The schedules of a partition, in creation order. */
  list(partitionId: number): Schedule[] {
    const numbers = [...this.#numbers.get(partitionId)?.values() ?? []];
    return numbers.map((number) => this.#schedules.get(number)!);
  }

  /** Yields the due schedules in creation order. Scans all schedules if any is due. */
  *dueBy(nowMs: number): Generator<Schedule, void> {
    if ((this.firstDueMs ?? Infinity) > nowMs) return;
    for (const schedule of this.#schedules.values()) {
      if ((dueMsOf(schedule) ?? Infinity) <= nowMs) yield schedule;
    }
  }

  /** Adds or replaces a schedule. */
  put(schedule: Schedule): void {
    const { partitionId, id, number } = schedule;
    let numbers = this.#numbers.get(partitionId);
    if (numbers === undefined) this.#numbers.set(partitionId, numbers = new Map());
    const current = numbers.get(id);
    invariant(current === undefined || current === number, "An id identifies one schedule");
    numbers.set(id, number);
    this.#recharge(partitionId, this.#schedules.get(number), schedule);
    this.#schedules.set(number, schedule);
    const dueMs = dueMsOf(schedule);
    if (dueMs === undefined) this.#due.delete(number);
    else this.#due.set(number, dueMs);
  }

  /**
   * Marks schedules as stale after the wall clock was set back: they may be due before their
   * `nextMs`.
   */
  markStale(isAffected: (schedule: Schedule) => boolean = () => true): void {
    for (const schedule of this.capture()) {
      if (!schedule.paused && isAffected(schedule)) this.put({ ...schedule, isStale: true });
    }
  }

  remove({ partitionId, id, number }: Schedule): void {
    const numbers = this.#numbers.get(partitionId);
    numbers?.delete(id);
    if (numbers?.size === 0) this.#numbers.delete(partitionId);
    this.#recharge(partitionId, this.#schedules.get(number), undefined);
    this.#schedules.delete(number);
    this.#due.delete(number);
  }

  deletePartition(partitionId: number): void {
    for (const schedule of this.list(partitionId)) this.remove(schedule);
  }

  /** All schedules, in order of creation or arrival. */
  capture(): Schedule[] {
    return [...this.#schedules.values()];
  }

  checkInvariants(isLocal: (partitionId: number) => boolean): void {
    this.#due.checkInvariants();
    let due = 0;
    for (const [number, schedule] of this.#schedules) {
      const { partitionId, id } = schedule;
      const isDue = dueMsOf(schedule) !== undefined;
      invariant(number === schedule.number, "A schedule is indexed by its number");
      invariant(isLocal(partitionId), "A schedule belongs to a local partition");
      invariant(this.find(partitionId, id) === schedule, "A schedule is indexed by its id");
      invariant(
        this.#due.has(number) === isDue,
        "A schedule is in the heap exactly if it has a due time",
      );
      if (isDue) due++;
    }
    invariant(due === this.#due.size, "The heap of due times has no stale entries");
    let ids = 0;
    for (const numbers of this.#numbers.values()) ids += numbers.size;
    invariant(ids === this.#schedules.size, "The index of schedule ids has no stale entries");
  }

  #recharge(partitionId: number, old: Schedule | undefined, now: Schedule | undefined): void {
    if (old?.message === now?.message) return;
    const change = (now ? scheduleBytes(now.message) : 0) - (old ? scheduleBytes(old.message) : 0);
    this.charges.add(partitionId, change);
  }
}

/** The memory of a schedule with this message. */
export function scheduleBytes({ key = "", headers, body }: Schedule["message"]): number {
  const texts = [key, ...Object.entries(headers).flat()];
  return texts.reduce((bytes, text) => bytes + 40 + text.length, 1_000 + body.length);
}

/** When the reconciler must next process a schedule, if ever. */
export function dueMsOf({ paused, nextMs, isStale }: Schedule): number | undefined {
  if (paused) return undefined;
  return isStale ? 0 : nextMs || undefined;
}
