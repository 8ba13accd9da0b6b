/**
 * The schedules of the reference model: a list that every query scans.
 *
 * @module
 */

import type { RejectionReason } from "../../../format/replies.ts";
import type { ScheduleCommand } from "../../../format/commands.ts";
import type { Schedule } from "../../../format/schedule.ts";

/** The result of a command. For `fire`, the model must publish the message. */
export type ScheduleVerdict =
  | { kind: "ok" | "fire" }
  | { kind: "refused"; reason: RejectionReason }
  | { kind: "schedule"; schedule: Schedule; created: boolean };

export class ScheduleListModel {
  all: Schedule[] = [];

  of(partitionId: number): Schedule[] {
    return this.all.filter((schedule) => schedule.partitionId === partitionId);
  }

  nextMs(): number | undefined {
    const due = this.all.filter(({ paused, nextMs, isStale }) =>
      !paused && (isStale || nextMs > 0)
    );
    return due.length === 0
      ? undefined
      : Math.min(...due.map(({ nextMs, isStale }) => isStale ? 0 : nextMs));
  }

  /** Marks schedules as stale after the wall clock was set back. */
  markStale(isMeant: (schedule: Schedule) => boolean = () => true): void {
    this.all = this.all.map((one) => one.paused || !isMeant(one) ? one : { ...one, isStale: true });
  }

  countSkipped(number: number): void {
    this.all = this.all.map((one) =>
      one.number === number ? { ...one, skipped: (one.skipped ?? 0) + 1 } : one
    );
  }

  forgetPartition(partitionId: number): void {
    this.all = this.all.filter((schedule) => schedule.partitionId !== partitionId);
  }

  /** Applies a command for an existing partition. `nowMs` is wall-clock time. */
  apply(
    index: number,
    nowMs: number,
    aheadMs: number,
    level: number,
    command: ScheduleCommand,
  ): ScheduleVerdict {
    const { partitionId } = command;
    const schedule = this.of(partitionId).find((one) =>
      "id" in command ? one.id === command.id : one.number === command.number
    );
    if (command.kind === "addSchedule") {
      const { id, timing, message, nextMs, publisher } = command;
      const addedBy = publisher === undefined ? {} : { publisher };
      if (schedule !== undefined) {
        const isSame = JSON.stringify([schedule.timing, schedule.message]) ===
          JSON.stringify([timing, message]);
        if (isSame) {
          const same = { ...schedule, ...addedBy };
          this.all = this.all.map((one) => one === schedule ? same : one);
          return { kind: "schedule", schedule: same, created: false };
        }
        if (!command.replace || level < 2) return { kind: "refused", reason: "scheduleExists" };
        const replaced = { ...schedule, ...addedBy, number: index, timing, message };
        if (JSON.stringify(schedule.timing) !== JSON.stringify(timing)) {
          Object.assign(replaced, { nextMs, ...(nextMs <= schedule.lastMs && { isStale: true }) });
        }
        this.all = [...this.all.filter((one) => one !== schedule), replaced];
        return { kind: "schedule", schedule: replaced, created: false };
      }
      const fresh = { paused: false, nextMs, lastMs: 0, fired: 0 };
      const added = { partitionId, id, number: index, timing, message, ...fresh, ...addedBy };
      this.all.push(added);
      return { kind: "schedule", schedule: added, created: true };
    }
    if (schedule === undefined) return { kind: "refused", reason: "scheduleNotFound" };
    const change = (to: Partial<Schedule>): ScheduleVerdict => {
      const changed = { ...schedule, ...to };
      // A new due time is not stale.
      if (to.nextMs !== undefined) delete changed.isStale;
      this.all = this.all.map((one) => one === schedule ? changed : one);
      return { kind: "schedule", schedule: changed, created: false };
    };
    switch (command.kind) {
      case "removeSchedule":
        this.all = this.all.filter((one) => one !== schedule);
        return { kind: "ok" };
      case "pauseSchedule":
        return change({ paused: true });
      case "resumeSchedule": {
        const { number, nextMs } = command;
        if (number !== schedule.number) return { kind: "refused", reason: "scheduleNotFound" };
        const lastMs = level < 2 ? schedule.lastMs : Math.min(schedule.lastMs, nowMs);
        if (nextMs !== 0 && nextMs <= lastMs) {
          return { kind: "refused", reason: "invalidArgument" };
        }
        return change(schedule.paused ? { paused: false, nextMs } : {});
      }
      case "fireSchedule": {
        const { dueMs, nextMs } = command;
        const { paused, nextMs: waitsFor, fired, isStale } = schedule;
        const isDue = !paused && !isStale && waitsFor > 0 && waitsFor <= dueMs && dueMs <= nowMs &&
          (nextMs === 0 || nextMs > dueMs);
        if (!isDue) return { kind: "refused", reason: "invalidArgument" };
        change({ nextMs, lastMs: dueMs, fired: fired + 1 });
        return { kind: "fire" };
      }
      case "planSchedule": {
        const { fromMs, nextMs } = command;
        const isCurrent = fromMs === schedule.nextMs && command.aheadMs === aheadMs;
        if (schedule.paused || !isCurrent || level < 2) {
          return { kind: "refused", reason: "invalidArgument" };
        }
        return change({ nextMs });
      }
    }
  }
}
