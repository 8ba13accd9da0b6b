/**
 * Serves the requests about schedules, on the node that leads their shard. This node works out when they are due;
 * the machine keeps the result.
 *
 * @module
 */

import { hasFeature } from "../../queue/mod.ts";
import {
  type CommandOf,
  FEATURES,
  isSameWork,
  levelOfScheduled,
  type Schedule,
  type ScheduleInfo,
  type ScheduleTiming,
  scheduleTimingProblem,
} from "../../queue/mod.ts";
import { type ClientRequest, encodeHeaders, measureMessage } from "../../wire/mod.ts";
import { readTiming } from "../time/schedule_dialects.ts";
import { ScheduleError, ScheduleTimes } from "../time/schedule_times.ts";
import type { Shard } from "../shard/shard.ts";
import { refuseUnknown, type ShardCall } from "./shard_call.ts";

type RequestOf<Kind extends ClientRequest["kind"]> = Extract<ClientRequest, { kind: Kind }>;

/** Adds a schedule, unless there is the same one already; or gives the one that there is these values. */
export function addSchedule(
  call: ShardCall,
  request: RequestOf<"addSchedule" | "ensureSchedule">,
): void {
  const level = request.kind === "ensureSchedule"
    ? FEATURES.scheduleUpdates
    : levelOfScheduled(request.message);
  if (call.shard.machine.level < level) {
    return refuseUnknown(call.link, call.frame, call.shard, "scheduleUpdates");
  }
  const problem = sizeProblem(call.shard, request);
  if (problem !== undefined) return call.refuse("messageTooLarge", problem);
  withNextMs(call, () => timingOf(call.shard, request), (nextMs, timing) => {
    proposeSchedule(call, { ...request, kind: "addSchedule", timing, nextMs });
  });
}

/** Says that the message of a schedule is too large for its queue. Later nobody would hear of that. */
function sizeProblem(
  { machine }: Shard,
  { partitionId, message: { body, key, headers } }: RequestOf<"addSchedule" | "ensureSchedule">,
): string | undefined {
  const { queueName, settings } = machine.identity(partitionId) ?? {};
  const bytesMax = settings?.messageBytesMax ?? 0;
  const encoded = Object.keys(headers).length === 0 ? undefined : encodeHeaders(headers);
  const bytes = measureMessage(body, key, encoded, bytesMax);
  if (bytesMax === 0 || bytes <= bytesMax) return undefined;
  return `Queue ${JSON.stringify(queueName)} takes messages of ${bytesMax} bytes at most: ` +
    `that of the schedule has ${bytes}`;
}

/** Lets a paused schedule go on with the first due time that is still to come. */
export function resumeSchedule(call: ShardCall, request: RequestOf<"resumeSchedule">): void {
  call.read(() => {
    const schedule = call.shard.machine.schedules.find(request.partitionId, request.id);
    // The machine knows what to say of a schedule that is not there.
    if (schedule === undefined) return proposeSchedule(call, { ...request, number: 0, nextMs: 0 });
    const { number, timing } = schedule;
    withNextMs(call, () => timing, (nextMs) => {
      proposeSchedule(call, { ...request, number, nextMs });
    });
  });
}

/** Lists the schedules of a partition. */
export function listSchedules(
  call: ShardCall,
  { partitionId }: RequestOf<"listSchedules">,
): void {
  call.read(() => {
    const { machine } = call.shard;
    if (machine.identity(partitionId) === undefined) {
      const message = `There is no partition ${partitionId} in this shard`;
      return call.refuse("partitionNotFound", message);
    }
    call.answer({
      kind: "scheduleList",
      schedules: machine.schedules.list(partitionId).map(infoOf),
      ...(hasFeature(machine.level, "keyRouting") ? { routesKeys: true } : {}),
    });
  });
}

/** Proposes a command about a schedule, and answers with what the schedule is then. */
export function proposeSchedule(
  call: ShardCall,
  command: CommandOf<"addSchedule" | "removeSchedule" | "pauseSchedule" | "resumeSchedule">,
): void {
  call.propose(command, (done) => {
    const { reply } = done;
    if (reply.kind === "ok") return call.answerDone(done);
    if (reply.kind !== "schedule") return call.refuseReply(reply);
    const { schedule, created } = reply;
    const twin = created && command.kind === "addSchedule"
      ? call.shard.machine.schedules.list(command.partitionId)
        .find((one) => one.id !== command.id && isSameWork(one, command))
      : undefined;
    call.answer({
      kind: "scheduleReply",
      schedule: infoOf(schedule),
      created,
      ...(twin === undefined ? {} : { sameAs: twin.id }),
    });
  });
}

/** When a new schedule is to be due, in words that all nodes understand. */
function timingOf(
  shard: Shard,
  { partitionId, id, timing }: RequestOf<"addSchedule" | "ensureSchedule">,
): ScheduleTiming {
  // A timing that is too long for the log, or takes too long to work out, is refused before anything else.
  const problem = scheduleTimingProblem(timing);
  if (problem !== undefined) throw new ScheduleError(problem);
  const there = shard.machine.schedules.find(partitionId, id)?.timing;
  const isThere = there !== undefined && "cron" in there && "cron" in timing &&
    there.cron === timing.cron && there.timeZone === timing.timeZone;
  // An earlier version may have accepted an expression that is refused now: it stays, and can be asked for again.
  return isThere ? there : readTiming(timing);
}

/** Goes on with the first due time that is still to come; if there is none, refuses. */
function withNextMs(
  call: ShardCall,
  read: () => ScheduleTiming,
  next: (nextMs: number, timing: ScheduleTiming) => void,
): void {
  try {
    const timing = read();
    const nextMs = new ScheduleTimes(timing).after(call.shard.calendarMs);
    if (nextMs > 0) return next(nextMs, timing);
    call.refuse("invalidArgument", "A schedule that is never due cannot be made");
  } catch (error) {
    if (!(error instanceof ScheduleError)) throw error;
    call.refuse("invalidArgument", error.message);
  }
}

function infoOf(schedule: Schedule): ScheduleInfo {
  const { id, timing, message, paused, nextMs, lastMs, fired } = schedule;
  const { headers: _, body, priority = 0, ...asked } = message;
  return {
    id,
    timing,
    ...asked,
    bodyBytes: body.length,
    ...(priority === 0 ? {} : { priority }),
    paused,
    nextMs,
    lastMs,
    fired,
  };
}
