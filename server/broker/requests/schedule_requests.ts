/**
 * Serves schedule requests on the shard's leader. The leader computes the due times, and the state
 * machine stores them.
 *
 * @module
 */

import {
  type CommandOf,
  isSameSchedule,
  type QueueSettings,
  type Schedule,
  type ScheduleInfo,
  type ScheduleTiming,
  scheduleTimingProblem,
} from "../../queue/mod.ts";
import { VERBS } from "../../../format/rules/permissions.ts";
import { scheduleBytes } from "../../queue/tables/schedule_table.ts";
import { ROUTING_KEY_HEADER } from "../../../format/topic.ts";
import { encodeHeaders, measureMessage, type RequestOf } from "../../../lib/wire/mod.ts";
import type { scheduleRequests } from "../../../lib/wire/messages/schedule_messages.ts";
import { readTiming } from "../time/schedule_dialects.ts";
import { ScheduleError, ScheduleTimes } from "../time/schedule_times.ts";
import type { Shard } from "../shard/shard.ts";
import type { Declarations } from "./declaration.ts";
import type { ShardCall } from "./shard_call.ts";

/** The most partitions in one `exportSchedules`, and the approximate size of its pages. */
const EXPORT_PARTITIONS_MAX = 10_000;
const EXPORT_PAGE_BYTES = 512 << 10;

export const scheduleDeclarations: Declarations<keyof typeof scheduleRequests> = {
  addSchedule: {
    permission: ["partition", "publish"],
    isAudited: true,
    serve: addSchedule,
  },
  ensureSchedule: {
    permission: ["partition", "publish"],
    isAudited: true,
    serve: addSchedule,
  },
  removeSchedule: {
    permission: ["partition", "publish", "manage"],
    isAudited: true,
    serve: proposeSchedule,
  },
  pauseSchedule: {
    permission: ["partition", "publish", "manage"],
    isAudited: true,
    serve: proposeSchedule,
  },
  resumeSchedule: {
    permission: ["partition", "publish", "manage"],
    isAudited: true,
    serve: resumeSchedule,
  },
  listSchedules: {
    permission: ["partition", ...VERBS],
    readsQuarantined: true,
    serve: listSchedules,
  },
  exportSchedules: {
    permission: ["login"],
    serve: exportSchedules,
  },
};

/**
 * Adds a schedule unless an identical one exists. `ensureSchedule` also updates an existing one.
 */
export function addSchedule(
  call: ShardCall,
  request: RequestOf<"addSchedule" | "ensureSchedule">,
): void {
  const identity = call.shard.machine.identity(request.partitionId);
  const problem = identity &&
    scheduleSizeProblem(identity.queueName, identity.settings, request.message);
  if (problem !== undefined) return call.reject("messageTooLarge", problem);
  withNextMs(call, () => timingOf(call.shard, request), (nextMs, timing) => {
    proposeSchedule(call, { ...request, kind: "addSchedule", timing, nextMs });
  });
}

/**
 * Checks the message against the queue's size limit now, because no client would see the error when
 * the schedule fires.
 */
export function scheduleSizeProblem(
  queueName: string,
  { messageBytesMax: bytesMax }: QueueSettings,
  { body, key, headers }: Schedule["message"],
): string | undefined {
  const encoded = Object.keys(headers).length === 0 ? undefined : encodeHeaders(headers);
  const bytes = measureMessage(body, key, encoded, bytesMax);
  if (bytesMax === 0 || bytes <= bytesMax) return undefined;
  return `Queue ${JSON.stringify(queueName)} accepts messages of at most ${bytesMax} bytes: ` +
    `the scheduled message has ${bytes}`;
}

/** Resumes a paused schedule from its next future due time. */
function resumeSchedule(call: ShardCall, request: RequestOf<"resumeSchedule">): void {
  call.read(() => {
    const schedule = call.shard.machine.schedules.find(request.partitionId, request.id);
    // Let the state machine produce the error for a missing schedule.
    if (schedule === undefined) return proposeSchedule(call, { ...request, number: 0, nextMs: 0 });
    const { number, timing } = schedule;
    withNextMs(call, () => timing, (nextMs) => {
      proposeSchedule(call, { ...request, number, nextMs });
    });
  });
}

function listSchedules(
  call: ShardCall,
  { partitionId }: RequestOf<"listSchedules">,
): void {
  call.read(() => {
    const { machine } = call.shard;
    if (machine.identity(partitionId) === undefined) return call.rejectNoPartition(partitionId);
    call.respond({
      kind: "scheduleList",
      schedules: machine.schedulesOf(partitionId).map(infoOf),
      routesKeys: true,
    });
  });
}

function exportSchedules(call: ShardCall, request: RequestOf<"exportSchedules">): void {
  const { partitionIds, after = 0 } = request;
  if (partitionIds.length > EXPORT_PARTITIONS_MAX) {
    return call.reject(
      "invalidArgument",
      `Cannot export the schedules of more than ${EXPORT_PARTITIONS_MAX} partitions at once: ` +
        `current count is ${partitionIds.length}`,
    );
  }
  call.read(() => {
    const { machine, authorizer } = call.shard;
    const wanted = new Set(partitionIds);
    // A partition that is frozen for a move has an identity here, but no schedules.
    const present = call.visible([...wanted])
      .filter((id) => machine.identity(id) !== undefined && machine.locationOf(id) !== "closed");
    const remaining = present.flatMap((id) => machine.schedulesOf(id))
      .filter(({ number }) => number > after).sort((a, b) => a.number - b.number);
    let bytes = 0;
    const page = remaining.filter(({ message }, at) =>
      (bytes += scheduleBytes(message)) <= EXPORT_PAGE_BYTES || at === 0
    );
    call.respond({
      kind: "scheduleExport",
      schedules: page.map(({ partitionId, id, timing, message }) => {
        const { queueName } = machine.identity(partitionId)!;
        const mayRead = authorizer.allows(call.link, "consume", queueName);
        return { partitionId, id, timing, ...(mayRead && { message }) };
      }),
      missing: wanted.size - present.length,
      ...(page.length < remaining.length && { next: page.at(-1)!.number }),
    });
  });
}

/** Proposes a schedule command, and responds with the resulting schedule. */
function proposeSchedule(
  call: ShardCall,
  command: CommandOf<"addSchedule" | "removeSchedule" | "pauseSchedule" | "resumeSchedule">,
): void {
  call.propose(command, (done) => {
    const { reply } = done;
    if (reply.kind === "ok") return call.respondDone(done);
    if (reply.kind !== "schedule") return call.rejectWithReply(reply);
    const { schedule, created } = reply;
    const duplicate = created && command.kind === "addSchedule"
      ? call.shard.machine.schedules.list(command.partitionId)
        .find((one) => one.id !== command.id && isSameSchedule(one, command))
      : undefined;
    call.respond({
      kind: "scheduleReply",
      schedule: infoOf(schedule),
      created,
      ...(duplicate === undefined ? {} : { sameAs: duplicate.id }),
    });
  });
}

/** Normalizes a new schedule's timing to a form that all nodes support. */
function timingOf(
  shard: Shard,
  { partitionId, id, timing }: RequestOf<"addSchedule" | "ensureSchedule">,
): ScheduleTiming {
  // First reject a timing that is too long for the log or too expensive to evaluate.
  const problem = scheduleTimingProblem(timing);
  if (problem !== undefined) throw new ScheduleError(problem);
  const existing = shard.machine.schedules.find(partitionId, id)?.timing;
  const isUnchanged = existing !== undefined && "cron" in existing && "cron" in timing &&
    existing.cron === timing.cron && existing.timeZone === timing.timeZone;
  // An earlier version may have accepted an expression that is now invalid. It can still be
  // redeclared unchanged.
  return isUnchanged ? existing : readTiming(timing);
}

/** Calls `next` with the next future due time, or rejects the request if there is none. */
function withNextMs(
  call: ShardCall,
  read: () => ScheduleTiming,
  next: (nextMs: number, timing: ScheduleTiming) => void,
): void {
  try {
    const timing = read();
    const nextMs = new ScheduleTimes(timing).after(call.shard.calendarMs);
    if (nextMs > 0) return next(nextMs, timing);
    call.reject("invalidArgument", "The schedule has no future due time");
  } catch (error) {
    if (!(error instanceof ScheduleError)) throw error;
    call.reject("invalidArgument", error.message);
  }
}

function infoOf(schedule: Schedule): ScheduleInfo {
  const { id, timing, message, paused, nextMs, lastMs, fired, skipped } = schedule;
  const { headers, body, priority = 0, ...asked } = message;
  const routingKey = headers[ROUTING_KEY_HEADER];
  return {
    id,
    timing,
    ...asked,
    ...(routingKey === undefined ? {} : { routingKey }),
    bodyBytes: body.length,
    ...(priority === 0 ? {} : { priority }),
    paused,
    nextMs,
    lastMs,
    fired,
    ...(skipped === undefined ? {} : { skipped }),
  };
}
