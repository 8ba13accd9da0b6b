/**
 * Fires schedules when they are due.
 *
 * For each due schedule, the reconciler proposes a `fireSchedule` with the message and the next due
 * time. The state machine never fires a due time twice
 * (`server/queue/machine/schedule_commands.ts`). If several due times passed while there was no
 * leader, only the latest is fired.
 *
 * Due schedules take turns by tenant and queue, so an overload delays the schedules that cause it.
 *
 * If the cluster clock is corrected backward, stored due times are too far ahead. The state machine
 * marks those schedules as stale, and the reconciler proposes new due times (`planSchedule`).
 *
 * @module
 */

import type { Schedule, ScheduleTiming } from "../../queue/mod.ts";
import { dueMsOf } from "../../queue/tables/schedule_table.ts";
import { encodeCommand, encodeFireSchedule, type ShardStatus } from "../../../lib/wire/mod.ts";
import { ScheduleError, ScheduleTimes } from "../time/schedule_times.ts";
import { Reconciler } from "./reconciler.ts";
import { TableTurns } from "../common/turns.ts";

/**
 * How many schedules are fired at a time. Computing their next due times takes a millisecond or
 * two.
 */
const ROUND_MAX = 8;

const ROUND_KEY = "round";

/** The retry delay while the shard cannot accept messages. */
const BLOCKED_RETRY_MS = 1_000;

/** The longest wait between two reads of the cluster clock, which may jump. */
const CLOCK_POLL_MS = 10_000;

/**
 * Schedules are reported as late only when some have been due for this long without a break, so
 * that catching up after a failover or a clock jump is no finding.
 */
const BEHIND_MS = 10_000;
const LATE_MS = 1_000;
const LATE_QUEUES_MAX = 5;

/** Counting late schedules reads the whole table, and a thread reads its status very often. */
const LATE_CACHE_MS = 1_000;

/** A task is a round of due schedules, and one round runs at a time. */
export class ScheduleReconciler extends Reconciler<readonly Schedule[]> {
  protected override readonly failureMessage = "Failed to fire schedules; retrying";
  /** Caches the parsed timings; `undefined` if this node cannot evaluate one. */
  readonly #times = new WeakMap<ScheduleTiming, ScheduleTimes | undefined>();
  /** By partition: whether it can accept a message. Valid while one round is selected. */
  readonly #admitted = new Map<number, boolean>();
  readonly #turns = new TableTurns<Schedule>({
    scan: () => this.shard.machine.schedules.dueBy(this.shard.calendarMs),
    keyOf: ({ number }) => number,
    queueOf: (schedule) => {
      const { partitionId } = schedule;
      const isReady = this.#current(schedule) !== undefined && this.#isAdmitted(partitionId);
      return isReady ? this.shard.machine.identity(partitionId)!.queueName : undefined;
    },
    tenantOf: (queue) => this.host.memory.tenants.of(queue),
  });
  /** Since when schedules have been due without a break, in monotonic time. */
  #behindSinceMs: number | undefined;
  #firedLateAtMs = -Infinity;
  #late: { readonly report: ShardStatus["lateSchedules"]; readonly atMs: number } | undefined;

  /** For the shard's status; `undefined` while the schedules fire on time. */
  get late(): ShardStatus["lateSchedules"] {
    const nowMs = this.host.clock.monotonic();
    if (nowMs - (this.#behindSinceMs ?? Infinity) < BEHIND_MS) return undefined;
    if (this.#late === undefined || nowMs - this.#late.atMs >= LATE_CACHE_MS) {
      this.#late = { report: this.#countLate(nowMs), atMs: nowMs };
    }
    return this.#late.report;
  }

  #countLate(nowMs: number): ShardStatus["lateSchedules"] {
    const { machine, calendarMs } = this.shard;
    const late = machine.schedules.dueBy(calendarMs).filter(({ isStale }) => !isStale).toArray();
    const lateMs = late.reduce((most, { nextMs }) => Math.max(most, calendarMs - nextMs), 0);
    // A mild overload skips runs, although at most moments no schedule is a whole second late.
    if (late.length === 0 || lateMs < LATE_MS && nowMs - this.#firedLateAtMs >= BEHIND_MS) {
      return undefined;
    }
    const queues = [...Map.groupBy(late, ({ partitionId }) => partitionId)]
      .sort(([, a], [, b]) => b.length - a.length).slice(0, LATE_QUEUES_MAX)
      .map(([partitionId]) => machine.identity(partitionId)!.queueName);
    return { count: late.length, lateMs: Math.ceil(lateMs), queues };
  }

  protected override reset(): void {
    this.#behindSinceMs = undefined;
    this.#turns.clear();
  }

  protected override tasks(): readonly (readonly Schedule[])[] {
    const waitMs = (this.shard.machine.schedules.firstDueMs ?? Infinity) - this.shard.calendarMs;
    if (waitMs > 0) {
      this.#behindSinceMs = undefined;
      this.#turns.clear();
      if (waitMs < Infinity) this.checkIn(Math.min(waitMs, CLOCK_POLL_MS));
      return [];
    }
    this.#behindSinceMs ??= this.host.clock.monotonic();
    if (this.isBusy(ROUND_KEY)) return [];
    const round = this.#nextRound();
    if (round !== undefined) return [round];
    this.checkIn(BLOCKED_RETRY_MS);
    return [];
  }

  protected override keyOf(): string {
    return ROUND_KEY;
  }

  protected override async execute(round: readonly Schedule[]): Promise<void> {
    if (round.length === 0) throw new Error("This node cannot evaluate the due schedules");
    const { calendarMs: nowMs } = this.shard;
    const failures = await Promise.all(round.map((schedule) => this.#fire(schedule, nowMs)));
    const failure = failures.find((one) => one !== undefined);
    if (failure !== undefined) throw new Error(failure);
  }

  /**
   * The due schedules whose turn it is, without those that this node cannot evaluate. Returns
   * `undefined` if all due schedules must wait for capacity.
   */
  #nextRound(): Schedule[] | undefined {
    let round: Set<Schedule> | undefined;
    for (const waiting of this.#turns.take()) {
      const schedule = this.#current(waiting)!;
      round ??= new Set();
      if (this.#timesOf(schedule) !== undefined) round.add(schedule);
      if (round.size === ROUND_MAX) break;
    }
    this.#admitted.clear();
    return round && [...round];
  }

  /** A schedule may change while it waits for its turn. Returns it as it is now, if it is due. */
  #current({ partitionId, id }: Schedule): Schedule | undefined {
    const schedule = this.shard.machine.schedules.find(partitionId, id);
    const isDue = schedule && (dueMsOf(schedule) ?? Infinity) <= this.shard.calendarMs;
    return isDue ? schedule : undefined;
  }

  #isAdmitted(partitionId: number): boolean {
    let isAdmitted = this.#admitted.get(partitionId);
    if (isAdmitted === undefined) {
      const demand = { source: "firing", partitionId, count: 1, hasOptions: true } as const;
      isAdmitted = !this.shard.admission.admit(demand);
      this.#admitted.set(partitionId, isAdmitted);
    }
    return isAdmitted;
  }

  /** Fires or replans a schedule. Returns the reason if that fails. */
  #fire(schedule: Schedule, nowMs: number): Promise<string | undefined> {
    return new Promise((resolve) => {
      this.shard.propose(this.#commandFor(schedule, nowMs), (outcome) => {
        if (outcome.kind !== "applied") return resolve(outcome.kind);
        const { reply } = outcome;
        resolve(reply.kind === "refused" ? reply.message : undefined);
      });
    });
  }

  #commandFor(schedule: Schedule, nowMs: number): Uint8Array {
    const times = this.#timesOf(schedule)!;
    if (schedule.isStale) return this.#plan(schedule, times.replan(schedule, nowMs));
    const { dueMs, nextMs } = times.upTo(schedule.nextMs, nowMs);
    if (nowMs - schedule.nextMs >= LATE_MS) this.#firedLateAtMs = this.host.clock.monotonic();
    // This due time was already fired before the cluster clock went back.
    if (dueMs === schedule.lastMs) return this.#plan(schedule, nextMs);
    return encodeFireSchedule(schedule, dueMs, nextMs);
  }

  #plan({ partitionId, number, nextMs: fromMs }: Schedule, nextMs: number): Uint8Array {
    const { calendarAheadMs: aheadMs } = this.shard.machine;
    return encodeCommand({
      kind: "planSchedule",
      partitionId,
      number,
      fromMs,
      aheadMs,
      nextMs,
    });
  }

  #timesOf({ id: schedule, timing }: Schedule): ScheduleTimes | undefined {
    if (this.#times.has(timing)) return this.#times.get(timing);
    let times: ScheduleTimes | undefined;
    try {
      times = new ScheduleTimes(timing);
    } catch (error) {
      // The schedule may use a time zone that the accepting node supports and this one does not.
      if (!(error instanceof ScheduleError)) throw error;
      this.host.log.debug("Failed to parse a schedule", { schedule, error: error.message });
    }
    this.#times.set(timing, times);
    return times;
  }
}
