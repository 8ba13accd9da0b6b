/**
 * Fires schedules when they are due.
 *
 * For each due schedule, the reconciler proposes a `fireSchedule` with the message and the next due
 * time. The state machine never fires a due time twice (`server/queue/machine/schedule_commands.ts`). If
 * several due times passed while there was no leader, only the latest is fired.
 *
 * If the cluster clock is corrected backward, stored due times are too far ahead. The state machine
 * marks those schedules as stale, and the reconciler proposes new due times (`planSchedule`).
 *
 * @module
 */

import type { Schedule, ScheduleTiming } from "../../queue/mod.ts";
import { encodeCommand, encodeFireSchedule } from "../../../lib/wire/mod.ts";
import { ScheduleError, ScheduleTimes } from "../time/schedule_times.ts";
import { Reconciler } from "./reconciler.ts";

/**
 * How many schedules are fired at a time. Computing their next due times takes a millisecond or
 * two.
 */
const ROUND_MAX = 8;

/** The retry delay while the shard cannot accept messages. */
const BLOCKED_RETRY_MS = 1_000;

/** The longest wait between two reads of the cluster clock, which may jump. */
const CLOCK_POLL_MS = 10_000;

/** Has a single task: to fire the next due schedules. */
export class ScheduleReconciler extends Reconciler<"fire"> {
  protected override readonly failureMessage = "Failed to fire schedules; retrying";
  /** Caches the parsed timings; `undefined` if this node cannot evaluate one. */
  readonly #times = new WeakMap<ScheduleTiming, ScheduleTimes | undefined>();

  protected override tasks(): readonly "fire"[] {
    const dueMs = this.shard.machine.schedules.firstDueMs;
    if (dueMs === undefined) return [];
    const waitMs = dueMs - this.shard.calendarMs;
    if (waitMs <= 0 && !this.#firable().next().done) return ["fire"];
    this.checkIn(waitMs > 0 ? Math.min(waitMs, CLOCK_POLL_MS) : BLOCKED_RETRY_MS);
    return [];
  }

  protected override async execute(): Promise<void> {
    const { calendarMs: nowMs } = this.shard;
    const round = this.#firable()
      .filter((schedule) => this.#timesOf(schedule) !== undefined).take(ROUND_MAX).toArray();
    if (round.length === 0) throw new Error("This node cannot evaluate the due schedules");
    const failures = await Promise.all(round.map((schedule) => this.#fire(schedule, nowMs)));
    const failure = failures.find((one) => one !== undefined);
    if (failure !== undefined) throw new Error(failure);
  }

  /** The due schedules, except those that must wait for capacity. */
  #firable(): IteratorObject<Schedule, undefined> {
    const { machine, calendarMs } = this.shard;
    return machine.schedules.dueBy(calendarMs)
      .filter(({ partitionId }) =>
        !this.shard.admission.admit({ source: "firing", partitionId, count: 1, hasOptions: true })
      );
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
