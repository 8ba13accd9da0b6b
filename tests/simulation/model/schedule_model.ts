/**
 * Models a shard's schedules. A schedule fires once for each due time, in order and never early. It
 * may skip a due time only if there was no leader or the leader's disk was full. It publishes its
 * most recently declared message, and a redeclaration changes nothing else.
 *
 * The model supports `every`, and cron expressions of the form "every N seconds".
 *
 * @module
 */

import type { Entry } from "../../../raft/mod.ts";
import type { Reply, Schedule, ScheduleCommand } from "../../../server/queue/mod.ts";
import { decodeMessage, messageEnd, messageStart } from "../../../lib/wire/mod.ts";
import type { ShardHost } from "./shard_host.ts";

export interface ModelSchedule {
  readonly partitionId: number;
  readonly id: string;
  readonly everyMs: number;
  /** Its timing, as declared. */
  readonly timing: string;
  /** The body of its messages. */
  readonly body: string;
  /** Its next due time. */
  nextMs: number;
  paused: boolean;
  /** The virtual time at which the current leader's log first showed it to be due. */
  seenMs: number | undefined;
  /** The leader has had enough time to fire it, so this due time must not be skipped. */
  isLate: boolean;
}

/**
 * The virtual time that a leader gets to fire a due schedule. It fires immediately, but its disk
 * may be slow.
 */
const PATIENCE_MS = 2_000;

/**
 * After this long without an applied entry, the leader may have been cut off, and its earlier
 * proposals may be applied only now. The time allowed for firing then restarts.
 */
const SILENCE_MS = 1_000;

/**
 * If wrong clocks fired a due time early by at most this much, it is not fired again once they are
 * corrected.
 */
const EARLY_MS_MAX = 60_000;

const decoder = new TextDecoder();

/** All schedules of a shard. */
export class ScheduleModel {
  readonly #host: Pick<ShardHost, "violated">;
  /** By schedule number, which is unique within the shard. */
  readonly #schedules = new Map<number, ModelSchedule>();
  /** When the last entry was applied, in virtual time. */
  #heardMs = 0;

  constructor(host: Pick<ShardHost, "violated">) {
    this.#host = host;
  }

  /** Called when a leader begins its term or becomes reachable again. */
  beginTerm(): void {
    for (const schedule of this.#schedules.values()) schedule.seenMs = undefined;
  }

  /**
   * Called after an entry is applied at cluster clock time `nowMs`. All disks have had free space
   * since `roomSinceMs`. Time before that is not counted, because schedules do not fire on a full
   * disk.
   */
  passed(nowMs: number, virtualMs: number, roomSinceMs: number): void {
    if (virtualMs - this.#heardMs > SILENCE_MS) this.beginTerm();
    this.#heardMs = virtualMs;
    for (const schedule of this.#schedules.values()) {
      if (schedule.paused || nowMs < schedule.nextMs) continue;
      schedule.seenMs ??= virtualMs;
      const sinceMs = Math.max(schedule.seenMs, roomSinceMs);
      if (virtualMs >= sinceMs + PATIENCE_MS) schedule.isLate = true;
    }
  }

  /** Forgets a partition. Returns its schedules, by number. */
  forgetPartition(partitionId: number): [number, ModelSchedule][] {
    const own = [...this.#schedules].filter(([, one]) => one.partitionId === partitionId);
    for (const [number] of own) this.#schedules.delete(number);
    return own;
  }

  /** Imports a schedule of a partition that is moving to this shard. */
  follow(number: number, schedule: ModelSchedule): void {
    this.#schedules.set(number, { ...schedule, seenMs: undefined, isLate: false });
  }

  /** Applies a command that was not rejected. */
  apply(entry: Entry, command: ScheduleCommand, reply: Reply, nowMs: number): void {
    switch (command.kind) {
      case "addSchedule": {
        const schedule = this.#scheduleOf(entry, reply);
        const { partitionId, id, nextMs, paused, number } = schedule;
        if (this.#schedules.has(number)) return;
        const timing = JSON.stringify(command.timing);
        const told = {
          partitionId,
          id,
          everyMs: "everyMs" in command.timing
            ? command.timing.everyMs
            : secondsOf(command.timing.cron) * 1_000,
          timing,
          body: decoder.decode(command.message.body),
        };
        const before = this.#take(partitionId, id);
        const isChanged = before !== undefined && (
          paused !== before.paused || before.timing === timing && nextMs !== before.nextMs
        );
        if (isChanged || (before === undefined) !== (reply as { created?: boolean }).created) {
          const what = `${JSON.stringify(before)} became ${JSON.stringify(schedule)}`;
          this.#host.violated("redeclaring a schedule changes nothing else", entry, what);
        }
        const isSeen = before?.timing === timing;
        const { seenMs, isLate } = isSeen ? before : { seenMs: undefined, isLate: false };
        this.#schedules.set(number, { ...told, nextMs, paused, seenMs, isLate });
        return;
      }
      case "removeSchedule":
        this.#take(command.partitionId, command.id);
        return;
      case "pauseSchedule":
        this.#schedules.get(this.#scheduleOf(entry, reply).number)!.paused = true;
        return;
      case "resumeSchedule": {
        const { number, nextMs } = this.#scheduleOf(entry, reply);
        const schedule = this.#schedules.get(number)!;
        if (!schedule.paused) return;
        schedule.paused = false;
        schedule.nextMs = nextMs;
        schedule.seenMs = undefined;
        schedule.isLate = false;
        return;
      }
      case "planSchedule": {
        const schedule = this.#schedules.get(command.number)!;
        this.#plan(entry, schedule, this.#scheduleOf(entry, reply).nextMs, nowMs);
        return;
      }
      case "fireSchedule": {
        const schedule = this.#schedules.get(command.number);
        if (schedule === undefined) {
          this.#host.violated("only schedules are fired", entry, "it is gone");
        }
        const { data } = entry;
        const { body } = decodeMessage(data, messageStart(data, 0), messageEnd(data, 0));
        if (decoder.decode(body) !== schedule.body) {
          const what = `${decoder.decode(body)} for ${schedule.body}`;
          this.#host.violated("a schedule publishes its latest message", entry, what);
        }
        this.#fire(entry, schedule, command.dueMs, nowMs);
        return;
      }
      default:
        command satisfies never;
    }
  }

  /** Removes and returns the schedule with this id, if any. */
  #take(partitionId: number, id: string): ModelSchedule | undefined {
    for (const [number, schedule] of this.#schedules) {
      if (schedule.partitionId !== partitionId || schedule.id !== id) continue;
      this.#schedules.delete(number);
      return schedule;
    }
    return undefined;
  }

  /**
   * Checks a schedule's new due time after the cluster clock went back: it must be aligned to the
   * interval and not far in the future.
   */
  #plan(entry: Entry, schedule: ModelSchedule, dueMs: number, nowMs: number): void {
    const { id, everyMs, nextMs } = schedule;
    const what = `schedule ${id}, for ${dueMs} at ${nowMs}, after ${nextMs}, every ${everyMs} ms`;
    if ((dueMs - nextMs) % everyMs !== 0) {
      this.#host.violated("due times are aligned to the interval", entry, what);
    }
    if (dueMs > nowMs + EARLY_MS_MAX + 2 * everyMs) {
      this.#host.violated("schedules keep firing", entry, what);
    }
    schedule.nextMs = dueMs;
    schedule.seenMs = undefined;
    schedule.isLate = false;
  }

  #fire(entry: Entry, schedule: ModelSchedule, dueMs: number, nowMs: number): void {
    const { id, everyMs, nextMs, paused, isLate } = schedule;
    const what = `schedule ${id}, for ${dueMs}, after which comes ${nextMs}, every ${everyMs} ms`;
    if (paused) this.#host.violated("a paused schedule does not fire", entry, what);
    if (dueMs > nowMs) {
      this.#host.violated("a schedule is not fired early", entry, `${what}: ${nowMs}`);
    }
    if (dueMs < nextMs) this.#host.violated("a due time is fired once", entry, what);
    if ((dueMs - nextMs) % everyMs !== 0) {
      this.#host.violated("due times are aligned to the interval", entry, what);
    }
    if (dueMs > nextMs && isLate) this.#host.violated("no due time is skipped", entry, what);
    schedule.nextMs = dueMs + everyMs;
    schedule.seenMs = undefined;
    schedule.isLate = false;
  }

  #scheduleOf(entry: Entry, reply: Reply): Schedule {
    if (reply.kind === "schedule") return reply.schedule;
    return this.#host.violated(
      "a schedule command returns the schedule",
      entry,
      JSON.stringify(reply),
    );
  }
}

/** Parses the supported expressions: every N seconds, where N divides 60. */
function secondsOf(cron: string): number {
  return Number(/^\*\/(\d+) \* \* \* \* \*$/.exec(cron)![1]);
}
