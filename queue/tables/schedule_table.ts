/**
 * The schedules of a shard, and which of them is due first.
 *
 * @module
 */

import { DeadlineHeap } from "../structures/deadline_heap.ts";
import { invariant } from "../structures/invariant.ts";
import type { MachineLimits } from "../format/limits.ts";
import type { Schedule } from "../format/schedule.ts";

export class ScheduleTable {
  readonly #limits: MachineLimits;
  /** By number, in the order in which they were made, or came from other shards. */
  readonly #schedules = new Map<number, Schedule>();
  /** Numbers by partition and id. */
  readonly #numbers = new Map<number, Map<string, number>>();
  /** The schedules that will be due, by number. */
  readonly #due = new DeadlineHeap();

  constructor(limits: MachineLimits) {
    this.#limits = limits;
  }

  /** When the first schedule is due, `undefined` for never. */
  get firstDueMs(): number | undefined {
    return this.#due.firstDeadlineMs;
  }

  /** Tells which limit allows no more schedules of a partition, if one is reached. */
  fullAt(partitionId: number): { readonly what: string; readonly limit: number } | undefined {
    const { schedulesPerPartition, schedulesPerShard } = this.#limits;
    if ((this.#numbers.get(partitionId)?.size ?? 0) >= schedulesPerPartition) {
      return { what: "schedules of a queue", limit: schedulesPerPartition };
    }
    if (this.#schedules.size >= schedulesPerShard) {
      return { what: "schedules of a shard", limit: schedulesPerShard };
    }
    return undefined;
  }

  /** Finds a schedule by its id, which people chose. */
  find(partitionId: number, id: string): Schedule | undefined {
    const number = this.#numbers.get(partitionId)?.get(id);
    return number === undefined ? undefined : this.#schedules.get(number);
  }

  /** Finds a schedule by its number. */
  get(number: number): Schedule | undefined {
    return this.#schedules.get(number);
  }

  /** Lists the schedules of a partition, in the order in which they were made. */
  list(partitionId: number): Schedule[] {
    const numbers = [...this.#numbers.get(partitionId)?.values() ?? []];
    return numbers.map((number) => this.#schedules.get(number)!);
  }

  /**
   * Goes over the schedules that are due, in the order in which they were made. Costs as much as
   * there are schedules, if any is due.
   */
  *dueBy(nowMs: number): Generator<Schedule, void> {
    if ((this.firstDueMs ?? Infinity) > nowMs) return;
    for (const schedule of this.#schedules.values()) {
      if ((dueMsOf(schedule) ?? Infinity) <= nowMs) yield schedule;
    }
  }

  /** Adds a schedule, or replaces it. */
  put(schedule: Schedule): void {
    const { partitionId, id, number } = schedule;
    let numbers = this.#numbers.get(partitionId);
    if (numbers === undefined) this.#numbers.set(partitionId, numbers = new Map());
    const current = numbers.get(id);
    invariant(current === undefined || current === number, "An id stands for one schedule");
    numbers.set(id, number);
    this.#schedules.set(number, schedule);
    const dueMs = dueMsOf(schedule);
    if (dueMs === undefined) this.#due.delete(number);
    else this.#due.set(number, dueMs);
  }

  /** The calendar has gone back: schedules may be due earlier than they wait for. */
  doubt(isMeant: (schedule: Schedule) => boolean = () => true): void {
    for (const schedule of this.capture()) {
      if (!schedule.paused && isMeant(schedule)) this.put({ ...schedule, isStale: true });
    }
  }

  remove({ partitionId, id, number }: Schedule): void {
    const numbers = this.#numbers.get(partitionId);
    numbers?.delete(id);
    if (numbers?.size === 0) this.#numbers.delete(partitionId);
    this.#schedules.delete(number);
    this.#due.delete(number);
  }

  forgetPartition(partitionId: number): void {
    for (const schedule of this.list(partitionId)) this.remove(schedule);
  }

  /** Lists all schedules, in the order in which they came. */
  capture(): Schedule[] {
    return [...this.#schedules.values()];
  }

  /** Checks the schedules and what is due. */
  checkInvariants(lives: (partitionId: number) => boolean): void {
    this.#due.checkInvariants();
    let due = 0;
    for (const [number, schedule] of this.#schedules) {
      const { partitionId, id } = schedule;
      const isDue = dueMsOf(schedule) !== undefined;
      invariant(number === schedule.number, "A schedule is found by its number");
      invariant(lives(partitionId), "A schedule belongs to a partition that lives here");
      invariant(this.find(partitionId, id) === schedule, "A schedule is found by its id");
      invariant(this.#due.has(number) === isDue, "What will be due is waited for");
      if (isDue) due++;
    }
    invariant(due === this.#due.size, "Only schedules are waited for");
    let ids = 0;
    for (const numbers of this.#numbers.values()) ids += numbers.size;
    invariant(ids === this.#schedules.size, "Only schedules have an id");
  }
}

/** When the keeper has to see to a schedule, `undefined` for never. */
function dueMsOf({ paused, nextMs, isStale }: Schedule): number | undefined {
  if (paused) return undefined;
  return isStale ? 0 : nextMs || undefined;
}
